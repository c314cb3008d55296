//! The JSON of the registry view. The view shows the state of one agent; during a network
//! partition, other agents may have a different state.

use super::tree::DisplayValue;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

types! {
    /// Names an agent by its index in `About.agents`.
    #[derive(Deserialize)]
    struct AgentSelector {
        agent: usize,
    }

    /// Names a service, a host, a key, a key prefix or a session at an agent.
    #[derive(Deserialize)]
    struct NameAtAgent {
        agent: usize,
        name: String,
    }

    /// All services, sorted by name.
    #[derive(Serialize)]
    struct Services {
        services: Vec<ServiceSummary>,
    }

    /// A service with its instance counts.
    #[derive(Serialize, Deserialize)]
    struct ServiceSummary {
        name: String,
        tags: Vec<String>,
        instances: usize,
        /// The number of instances that are offered to clients.
        offered: usize,
        passing: usize,
        warning: usize,
        critical: usize,
        /// The number of overrides on the service and its instances.
        overrides: usize,
        /// Whether concurrent overrides conflict.
        has_conflict: bool,
    }

    /// A service with its instances.
    #[derive(Serialize)]
    struct ServiceDetail {
        overrides: OperatorOverrides,
        instances: Vec<Instance>,
    }

    /// An instance of a service.
    #[derive(Serialize)]
    struct Instance {
        host: String,
        id: String,
        address: String,
        tags: Vec<String>,
        meta: BTreeMap<String, String>,
        /// The worst status of its checks and its host's checks.
        status: CheckStatus,
        is_offered: bool,
        /// `healthy`, `guarded`, `last known`, `damped` or `failing`.
        standing: String,
        /// The answer of `quorate agent why`.
        reasons: Vec<AvailabilityReason>,
        checks: Vec<Check>,
        /// The weights in effect.
        weights: Weights,
        overrides: OperatorOverrides,
        is_in_maintenance: bool,
        /// The index of the agent that runs on the instance's host; `null` if the console was not
        /// started with that agent. `setMaintenance` needs this index.
        own_agent: Option<usize>,
    }

    /// The result of a check.
    #[derive(Copy, Eq, Serialize, Deserialize)]
    enum CheckStatus {
        Passing,
        Warning,
        Critical,
    }

    /// A reason why an instance is or is not offered.
    #[derive(Serialize)]
    struct AvailabilityReason {
        /// The agent that reports it.
        who: String,
        says: String,
        for_seconds: Option<u64>,
    }

    /// A health check.
    #[derive(Serialize)]
    struct Check {
        id: String,
        name: String,
        status: CheckStatus,
        output: String,
        /// The instance that it checks; `null` for a check of the host.
        instance: Option<String>,
    }

    /// The weights of an instance in DNS and load balancers, by its status.
    #[derive(Serialize, Deserialize)]
    struct Weights {
        passing: u16,
        warning: u16,
    }

    /// The overrides on a service or an instance. More than one override means a conflict.
    #[derive(Default, Serialize)]
    struct OperatorOverrides {
        all: Vec<OperatorOverride>,
        /// Identifies these overrides, so that `setOverride` replaces only what the user has seen.
        context: String,
    }

    /// An operator's override.
    #[derive(Serialize, Deserialize)]
    struct OperatorOverride {
        weights: Option<Weights>,
        /// Whether the instances are taken out of service.
        is_disabled: bool,
        text: String,
    }

    /// All hosts, which Consul calls nodes, sorted by name.
    #[derive(Serialize)]
    struct Hosts {
        /// The host of the agent that responded.
        own: String,
        hosts: Vec<Host>,
    }

    /// A host.
    #[derive(Serialize)]
    struct Host {
        name: String,
        address: String,
        /// `alive`, `leaving`, `left` or `failed`; `external` for a host without an agent.
        state: String,
        /// The worst status of all checks on it.
        status: CheckStatus,
        failing_checks: usize,
        is_in_maintenance: bool,
        /// As in `Instance`.
        own_agent: Option<usize>,
    }

    /// A host with its instances and checks.
    #[derive(Serialize)]
    struct HostDetail {
        host: Host,
        meta: BTreeMap<String, String>,
        instances: Vec<HostedInstance>,
        checks: Vec<Check>,
    }

    /// An instance on a host.
    #[derive(Serialize)]
    struct HostedInstance {
        service: String,
        id: String,
        port: u16,
    }

    /// One level of keys below a prefix, sorted. Those that end with a slash are prefixes.
    #[derive(Serialize)]
    struct KeyListing {
        keys: Vec<String>,
    }

    /// A key.
    #[derive(Serialize)]
    struct KvEntry {
        value: DisplayValue,
        flags: String,
        modify_index: String,
        /// The session that holds the key's lock.
        session: Option<String>,
    }

    /// The sessions of Consul's API.
    #[derive(Serialize)]
    struct AgentSessions {
        sessions: Vec<AgentSession>,
    }

    /// A session of Consul's API.
    #[derive(Serialize)]
    struct AgentSession {
        id: String,
        name: String,
        host: String,
        ttl: String,
        /// `release` or `delete`: what happens to its keys when it ends.
        behavior: String,
        checks: Vec<String>,
    }

    /// Starts or ends the maintenance of an agent's host, or of one of its instances.
    #[derive(Deserialize)]
    struct SetMaintenance {
        agent: usize,
        instance: Option<String>,
        is_on: bool,
        reason: String,
    }

    /// Replaces the overrides on a service, or on one of its instances.
    #[derive(Deserialize)]
    struct SetOverride {
        agent: usize,
        service: String,
        /// The instance's host and id.
        instance: Option<(String, String)>,
        /// `null` removes the overrides.
        value: Option<OperatorOverride>,
        context: String,
    }

    /// Writes or deletes a key, if its modify index is still `modifyIndex`.
    #[derive(Deserialize)]
    struct SetKey {
        agent: usize,
        name: String,
        /// `null` deletes the key.
        value: Option<DisplayValue>,
        flags: String,
        /// `0` creates the key.
        modify_index: String,
    }
}
