//! The clients of the agents, and the checks of what they see.

use super::process::{AgentProcess, send_http_request, with_agent};
use crate::gossip::GossipCluster;
use crate::gossip::host::address;
use base::{Rng, Time};
use registry::Registry;
use registry::model::{API_OWNER, Status};
use registry::view::MEMBER_CHECK;
use sim_kit::Violation;
use std::time::Duration;

/// The service providers on all hosts, and the clients that register external services.
#[derive(Debug)]
pub(super) struct RegistryWorkload {
    /// The true health of each host's services.
    pub(super) health: Vec<Status>,
    /// For each host, the last acknowledged report of its TTL check.
    pub(super) last_ttl_reports: Vec<Option<(Time, Status)>>,
    /// The external nodes. Each is named after its index in this list.
    external: Vec<ExternalService>,
    pub(super) guard_active_count: u64,
}

#[derive(Clone, Copy, Debug)]
struct ExternalService {
    is_registered: bool,
    /// Whether the first host has seen the last write to this node. Until it has, wiping a disk may
    /// lose the write.
    is_safe: bool,
    /// Whether the first host has ever had this node's record. Only then does a missing record
    /// prove that the node was removed.
    was_known: bool,
}

type AgentCluster = GossipCluster<AgentProcess>;

/// Queries the registry of an agent that is running.
pub(super) fn query_registry<T>(
    cluster: &mut AgentCluster,
    at: usize,
    query: impl FnOnce(&mut Registry) -> T,
) -> Option<T> {
    with_agent(cluster, at, |agent, now, _| agent.query_registry(now, query))
}

impl RegistryWorkload {
    pub(super) fn new(hosts: usize) -> RegistryWorkload {
        RegistryWorkload {
            health: vec![Status::Passing; hosts],
            last_ttl_reports: vec![None; hosts],
            external: Vec::new(),
            guard_active_count: 0,
        }
    }

    /// The number of external services that were registered.
    pub(super) fn external_service_count(&self) -> u64 {
        self.external.len() as u64
    }

    /// Makes a host's service providers report their health. They register again if their agent has
    /// lost their registration.
    pub(super) fn report_health(&mut self, cluster: &mut AgentCluster, at: usize, saves_all: bool) {
        let status = self.health[at];
        let verb = if status == Status::Passing { "pass" } else { "fail" };
        if send_http_request(cluster, at, "PUT", &format!("/v1/agent/check/{verb}/alive"), "")
            .is_some()
        {
            self.last_ttl_reports[at] = Some((cluster.now, status));
        }
        if query_registry(cluster, at, |registry| registry.own_records().count())
            .is_some_and(|own| own < 5)
        {
            let job = r#"{"Name":"job","Check":{"TCP":"localhost:1","Interval":"3s"}}"#;
            send_http_request(cluster, at, "PUT", "/v1/agent/service/register", job);
        }
        with_agent(cluster, at, |agent, now, out| agent.tick(now, status, saves_all, out));
    }

    /// Registers a new external service through a random agent, or deregisters one.
    pub(super) fn change_external_service(&mut self, cluster: &mut AgentCluster, rng: &mut Rng) {
        let at = rng.below(cluster.hosts.len() as u64) as usize;
        let number = rng.below(2 * self.external.len() as u64 + 1) as usize;
        if let Some(external) = self.external.get_mut(number) {
            if query_registry(cluster, at, |registry| has_external_service(registry, number))
                == Some(true)
            {
                send_http_request(
                    cluster,
                    at,
                    "PUT",
                    "/v1/catalog/deregister",
                    &format!(r#"{{"Node":"x{number}"}}"#),
                );
                let was_known = external.was_known;
                *external = ExternalService { is_registered: false, is_safe: false, was_known };
            }
            return;
        }
        let node = self.external.len();
        let body = format!(r#"{{"Node":"x{node}","Address":"h","Service":{{"Service":"db"}}}}"#);
        if send_http_request(cluster, at, "PUT", "/v1/catalog/register", &body).is_some() {
            self.external.push(ExternalService {
                is_registered: true,
                is_safe: false,
                was_known: false,
            });
        }
    }

    /// Checks the invariants that hold at all times.
    pub(super) fn check_invariants(&mut self, cluster: &mut AgentCluster) -> Result<(), Violation> {
        for at in 0..cluster.hosts.len() {
            let views = query_registry(cluster, at, |registry| {
                ["web", "job"].map(|it| registry.service(it))
            });
            for view in views.iter().flatten() {
                self.guard_active_count += u64::from(view.guard.is_some());
                for instance in view.offered_instances() {
                    let mut own = instance.checks.iter().filter(|it| it.id != MEMBER_CHECK);
                    if own.any(|it| it.check.status == Status::Critical) {
                        let (service, node) = (&view.name, &instance.node.name);
                        return Err(Violation::new(
                            "guard",
                            format!("host {at} offers {service} on {node}"),
                        ));
                    }
                }
            }
        }
        let found = query_registry(cluster, 0, |registry| {
            (0..self.external.len())
                .map(|it| has_external_service(registry, it))
                .collect::<Vec<_>>()
        });
        for (number, (external, exists)) in
            self.external.iter_mut().zip(found.into_iter().flatten()).enumerate()
        {
            if external.is_safe && exists != external.is_registered {
                return Err(Violation::new("external", format!("x{number} exists: {exists}")));
            }
            external.was_known |= exists;
            external.is_safe |= external.was_known && exists == external.is_registered;
        }
        Ok(())
    }

    /// Checks the status of a host's TTL check right after a restart from its disk.
    pub(super) fn check_ttl_after_restart(
        &self,
        cluster: &mut AgentCluster,
        at: usize,
    ) -> Result<(), Violation> {
        let Some((when, Status::Passing)) = self.last_ttl_reports[at] else { return Ok(()) };
        let answer = send_http_request(cluster, at, "GET", "/v1/agent/health/service/id/web", "");
        let (is_passing, age) =
            (answer.is_some_and(|it| it.status == 200), cluster.now.since(when));
        if is_passing != (age < Duration::from_secs(15)) {
            return Err(Violation::new(
                "restart",
                format!("host {at} passes after {age:?}: {is_passing}"),
            ));
        }
        Ok(())
    }

    /// The first difference between an agent's registry and the true state of the hosts.
    pub(super) fn find_registry_mismatch(&self, cluster: &mut AgentCluster) -> Option<String> {
        let running: Vec<usize> = cluster.running_hosts().collect();
        let truth: Vec<_> = running
            .iter()
            .map(|at| {
                (cluster.hosts[*at].name.clone(), address(*at).ip().to_string(), self.health[*at])
            })
            .collect();
        let external = |registry: &mut Registry| {
            registry
                .service("db")
                .offered_instances()
                .map(|it| it.node.name.clone())
                .collect::<Vec<_>>()
        };
        let expected = query_registry(cluster, 0, |registry| (registry.hash(), external(registry)));
        running.into_iter().find_map(|at| {
            let found = query_registry(cluster, at, |registry| {
                let wrong = truth.iter().find(|(name, address, status)| {
                    let instances = registry.node(name).1.map_or_default(|host| host.instances);
                    instances
                        .iter()
                        .filter(|it| it.owner != API_OWNER)
                        .filter(|it| it.address() == address && it.status == *status)
                        .count()
                        != 2
                });
                (wrong, Some((registry.hash(), external(registry))))
            });
            match found {
                Some((None, state)) if state == expected => None,
                Some((Some(wrong), _)) => Some(format!("host {at} does not list {wrong:?}")),
                other => Some(format!("host {at} has {other:?}, and host 0 has {expected:?}")),
            }
        })
    }
}

fn has_external_service(registry: &mut Registry, number: usize) -> bool {
    registry.node(&format!("x{number}")).1.is_some_and(|host| !host.instances.is_empty())
}
