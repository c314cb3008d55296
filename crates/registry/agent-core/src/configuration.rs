//! The part of an agent's configuration that a reload changes.

use crate::machine::{AgentCore, Output, PendingOutputs, StartupSettings};
use crate::saved_state::SavedAgentState;
use crate::startup::ExpectedPeers;
use base::{Rng, Time, WallTime};
use consul::acl::TokenStore;
use consul::{ApiRequest, ResponseOrWait};
use registry::AvailabilityPolicy;
use registry::model::{Node, RecordKey, RecordValue};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// The host's description, its services and checks, and the rules for clients.
#[derive(Clone, Debug, Default)]
pub struct ReloadableConfig {
    /// The host's metadata.
    pub meta: BTreeMap<String, String>,
    /// The host's addresses by tag, which override the default ones.
    pub tagged_addresses: BTreeMap<String, String>,
    /// The service definitions, followed by the definitions of standalone checks.
    pub definitions: Vec<FileRegistration>,
    /// Whether checks in `definitions` may run programs. Checks that API clients define may never
    /// run programs.
    pub runs_programs: bool,
    /// The rules that decide which instances are offered to clients.
    pub health: AvailabilityPolicy,
    /// The tokens of clients.
    pub acl: Arc<TokenStore>,
}

/// A definition from a file, in the form of the request that a client would send. Because of this
/// form, files and the API accept the same fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileRegistration {
    /// The file and line, for error messages.
    pub origin: String,
    /// Whether it defines a service. Otherwise it defines a check.
    pub is_service: bool,
    /// The JSON body of the request.
    pub body: String,
}

impl ReloadableConfig {
    /// Validates the configuration by applying it to an empty agent with this name.
    ///
    /// # Errors
    /// The first definition that is rejected, with its origin and the reason.
    pub fn validate(&self, name: &str) -> Result<(), String> {
        self.defined_keys(name, &[]).map(drop)
    }

    /// The keys of the services and checks that the configuration defines. The configured checks
    /// may also refer to the instances in `given`.
    fn defined_keys(
        &self,
        name: &str,
        given: &[(RecordKey, RecordValue)],
    ) -> Result<BTreeSet<RecordKey>, String> {
        let settings = StartupSettings {
            swim: swim::Config::lan(""),
            registry: registry::Config::new(name, 0),
            address: SocketAddr::from(([0; 4], 0)),
            tags: BTreeMap::new(),
            datacenter: String::new(),
            id: String::new(),
            expected_peers: ExpectedPeers::default(),
        };
        let mut trial =
            AgentCore::new(settings, SavedAgentState::default(), WallTime(0), Rng::new(0));
        let (now, out) = (Time::ZERO, &mut Vec::new());
        trial.register_definitions(now, self, &[], out, |it| it.is_service)?;
        let services: BTreeSet<RecordKey> =
            trial.registry.own_records().map(|(key, _)| key).collect();
        let given: Vec<_> =
            given.iter().filter(|(key, _)| !services.contains(key)).cloned().collect();
        trial.register_definitions(now, self, &given, out, |it| !it.is_service)?;
        let keys = trial.registry.own_records().map(|(key, _)| key);
        let given: BTreeSet<&RecordKey> = given.iter().map(|(key, _)| key).collect();
        let is_defined =
            |key: &RecordKey| !matches!(key, RecordKey::Node(_)) && !given.contains(key);
        Ok(keys.filter(is_defined).collect())
    }
}

impl AgentCore {
    /// Applies a configuration, at the start or for a reload. Checks that stay defined keep their
    /// status, and records that clients have registered are not affected.
    ///
    /// # Errors
    /// The same errors as [`ReloadableConfig::validate`]. After an error, nothing has changed.
    pub fn configure(
        &mut self,
        now: Time,
        config: &ReloadableConfig,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let old = &self.local_checks.local.configured;
        let own =
            self.registry.own_records().filter(|(key, _)| matches!(key, RecordKey::Service(..)));
        let (from_files, by_clients): (Vec<_>, Vec<_>) =
            own.partition(|(key, _)| old.contains(key));
        let keys = config.defined_keys(&self.agent_info.name, &by_clients)?;
        let mut pending = PendingOutputs::new(now, out);
        for key in std::mem::replace(&mut self.local_checks.local.configured, keys) {
            let is_taken_over = matches!(&key, RecordKey::Check(_, id) if self.local_checks.client_definitions.contains_key(id));
            if !self.local_checks.local.configured.contains(&key) && !is_taken_over {
                self.deregister_local(&key, &mut pending);
            }
        }
        self.local_checks.versions.local += 1;
        self.configure_access(&config.acl, &mut pending);
        self.registry.set_availability_policy(now, config.health.clone(), &mut pending.commands);
        self.drain_layer_outputs(pending);
        let defined = self
            .register_definitions(now, config, &[], out, |it| it.is_service)
            .and_then(|()| self.register_definitions(now, config, &[], out, |it| !it.is_service));
        let mut pending = PendingOutputs::new(now, out);
        if !std::mem::replace(&mut self.is_configured, true) {
            self.keep_overridden_tags(from_files, &mut pending);
        }
        self.resume_checks(&mut pending);
        self.drain_layer_outputs(pending);
        out.push(Output::Save);
        defined
    }

    /// Registers only the services of a configuration, so that checks can be added to them before
    /// [`AgentCore::configure`] turns on the ACLs.
    ///
    /// # Errors
    /// The first service that is rejected, with its origin and the reason.
    pub fn register_configured_services(
        &mut self,
        now: Time,
        config: &ReloadableConfig,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        self.register_definitions(now, config, &[], out, |it| it.is_service)
    }

    /// Registers only the standalone checks of a configuration, so that they can get a status
    /// before [`AgentCore::configure`] turns on the ACLs.
    ///
    /// # Errors
    /// The first check that is rejected, with its origin and the reason.
    pub fn register_configured_checks(
        &mut self,
        now: Time,
        config: &ReloadableConfig,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        self.register_definitions(now, config, &[], out, |it| !it.is_service)
    }

    /// As in Consul, tags that clients may override survive a restart, but not a reload.
    fn keep_overridden_tags(
        &mut self,
        saved: Vec<(RecordKey, RecordValue)>,
        pending: &mut PendingOutputs<'_>,
    ) {
        for (key, saved) in saved {
            if let (RecordValue::Service(saved), Some(RecordValue::Service(new))) =
                (saved, self.registry.own_record(&key))
                && saved.enable_tag_override
                && new.enable_tag_override
            {
                let record = (
                    key,
                    RecordValue::Service(registry::model::ServiceInstance {
                        tags: saved.tags,
                        ..new
                    }),
                );
                // If the old tags make the record too large, those of the file stay.
                drop(self.registry.register(pending.now, &[record], &mut pending.commands));
            }
        }
    }

    /// Registers the host itself, the records in `given`, and the definitions for which
    /// `is_selected` returns true.
    fn register_definitions(
        &mut self,
        now: Time,
        config: &ReloadableConfig,
        given: &[(RecordKey, RecordValue)],
        out: &mut Vec<Output>,
        is_selected: fn(&FileRegistration) -> bool,
    ) -> Result<(), String> {
        self.local_checks.runs_programs = config.runs_programs;
        let node = (
            RecordKey::Node(self.agent_info.name.clone()),
            RecordValue::Node(self.own_node_record(config)),
        );
        let records = [&[node], given].concat();
        let registered =
            self.with_registry(now, out, |registry, out| registry.register(now, &records, out));
        registered.map_err(|error| format!("this node: {error}"))?;
        for definition in config.definitions.iter().filter(|it| is_selected(it)) {
            let target = if definition.is_service {
                "/v1/agent/service/register"
            } else {
                "/v1/agent/check/register"
            };
            let request = ApiRequest::new("PUT", target, definition.body.as_bytes())
                .expect("the path is valid");
            let request = ApiRequest { is_from_config: true, ..request };
            if let ResponseOrWait::Now(answer) =
                self.handle_api_request(now, &request, &mut Vec::new(), out)
                && answer.status != 200
            {
                return Err(format!(
                    "{}: {}",
                    definition.origin,
                    String::from_utf8_lossy(&answer.body)
                ));
            }
        }
        Ok(())
    }

    fn own_node_record(&self, config: &ReloadableConfig) -> Node {
        let address = &self.agent_info.address;
        // Consul clients may look up the address under any of these tags, so set them all.
        let family = if matches!(address.parse(), Ok(IpAddr::V6(_))) { "ipv6" } else { "ipv4" };
        let tags = ["lan", "wan"].map(|area| [area.to_owned(), format!("{area}_{family}")]);
        let tagged = tags.into_iter().flatten().map(|tag| (tag, address.clone()));
        let tagged_addresses = tagged.chain(config.tagged_addresses.clone()).collect();
        Node {
            id: self.agent_info.id.clone(),
            address: address.clone(),
            tagged_addresses,
            meta: config.meta.clone(),
            api: self.agent_info.api,
        }
    }
}
