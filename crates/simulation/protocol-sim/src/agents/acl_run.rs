//! Two datacenters that deny by default, and clients that try to read a secret service.
//!
//! In the east only the first host is sure to deny: the others have any ACL configuration, which an
//! operator keeps changing. The agents of the west have a default token that may do everything.
//! Requests between the two are passed on directly, with the token that the agents choose.

use super::process::{AgentFiles, AgentProcess, send_parsed_request, with_agent};
use crate::gossip::GossipCluster;
use crate::gossip::host::{GossipProgram, HostStatus};
use base::Rng;
use consul::acl::{AccessLevel, Policy, TokenStore};
use consul::{ApiRequest, ApiResponse};
use registry::model::Status;
use sim_kit::packets::PacketNet;
use sim_kit::{Command, Fault, Simulation, Trace, Violation};
use std::sync::Arc;
use std::time::Duration;
use swim::{Config, Input};

type AgentCluster = GossipCluster<AgentProcess>;
type InvariantResult = Result<(), Violation>;

pub(super) struct CrossDatacenterDenyRun {
    rng: Rng,
    pub(super) east: AgentCluster,
    west: AgentCluster,
    /// How often an agent denied by default only because its cluster does.
    pub(super) inherited_deny_count: u64,
}

impl CrossDatacenterDenyRun {
    pub(super) fn new(seed: u64, trace: Trace) -> CrossDatacenterDenyRun {
        let mut rng = Rng::new(seed);
        let mut cluster = |name, hosts| {
            GossipCluster::new(
                Config::lan(name),
                (0..hosts).map(|it| format!("a{it}")),
                rng.next_u64(),
            )
        };
        let (mut east, mut west): (AgentCluster, AgentCluster) =
            (cluster("east", HOST_COUNT), cluster("west", 1));
        east.trace = trace;
        for (at, host) in east.hosts.iter_mut().enumerate() {
            host.stored.acl = if at == 0 { build_acl(false, "web") } else { draw_acl(&mut rng) };
        }
        west.hosts[0].stored.acl = build_acl(false, ROOT_TOKEN);
        AgentProcess::start(&mut west, 0);
        CrossDatacenterDenyRun { rng, east, west, inherited_deny_count: 0 }
    }

    pub(super) fn run(&mut self) -> InvariantResult {
        for _ in 0..40 {
            self.inject_random_fault()?;
            self.run_one_second(CrossDatacenterDenyRun::check_secret_is_hidden)?;
        }
        self.east.net = PacketNet::default();
        self.run_until("access.default", |it| {
            it.east.running_hosts().count() == HOST_COUNT && it.denying_agent_count() == HOST_COUNT
        })?;
        for at in (0..HOST_COUNT).rev() {
            self.run_until("access.default", |it| it.sees_all_members(at))?;
            with_agent(&mut self.east, at, |agent, now, out| {
                agent.apply_config(now, Arc::default(), out)
            });
        }
        self.run_until("access.off", |it| it.denying_agent_count() == 0)
    }

    fn inject_random_fault(&mut self) -> InvariantResult {
        let (rng, east) = (&mut self.rng, &mut self.east);
        let (member, seed) = (rng.below(HOST_COUNT as u64) as usize, rng.next_u64());
        let lasts = Duration::from_secs(rng.between(1, 15));
        match rng.below(12) {
            0..3 => {
                let fault = *rng.pick(&[Fault::Isolate, Fault::Halves, Fault::OneLink]);
                east.apply(Command::Inject { fault, member, lasts, seed })?;
            }
            3 => east.net.loss = rng.below(200),
            4 => east.stop(member, HostStatus::Off),
            5 => {
                east.stop(member, HostStatus::NoProcess);
                let stored = &mut east.hosts[member].stored;
                let store = std::mem::take(stored).acl;
                *stored = AgentFiles::with_acl(store);
            }
            6 if east.hosts[member].is_running() => east.feed_input(member, Input::Leave),
            7 | 8 if member != 0 => {
                let store = draw_acl(rng);
                with_agent(east, member, |agent, now, out| agent.apply_config(now, store, out));
            }
            _ => {}
        }
        Ok(())
    }

    /// Starts some of the agents that are down, and lets a second pass with a few checks.
    fn run_one_second(
        &mut self,
        check: fn(&mut CrossDatacenterDenyRun) -> InvariantResult,
    ) -> InvariantResult {
        for at in 0..HOST_COUNT {
            if self.east.hosts[at].swim.is_none() && self.rng.one_in(3) {
                AgentProcess::start(&mut self.east, at);
            }
            let saves_all = self.rng.one_in(5);
            with_agent(&mut self.east, at, |it, now, out| {
                it.tick(now, Status::Passing, saves_all, out)
            });
            let alias =
                r#"{"Name":"web","ID":"spy","Check":{"AliasNode":"a0","AliasService":"x"}}"#;
            register_service(&mut self.east, at, "web", alias);
        }
        for cluster in [&mut self.east, &mut self.west] {
            register_service(
                cluster,
                0,
                ROOT_TOKEN,
                &format!(r#"{{"Name":"{SECRET_SERVICE}","ID":"x"}}"#),
            );
        }
        for _ in 0..4 {
            let until = self.east.now + Duration::from_millis(250);
            while self.east.step(until) {}
            while self.west.step(until) {}
            check(self)?;
        }
        Ok(())
    }

    fn check_secret_is_hidden(&mut self) -> InvariantResult {
        for at in self.east.running_hosts().collect::<Vec<_>>() {
            let (target, secret) =
                (*self.rng.pick(&QUERY_PATHS), *self.rng.pick(&UNPRIVILEGED_TOKENS));
            let request = ApiRequest::new("GET", target, b"").expect("the target is valid");
            let Some(agent) = &self.east.hosts[at].swim else { continue };
            self.inherited_deny_count += u64::from(agent.core.access_report().is_inherited);
            let store = Arc::clone(&agent.core.agent_info().acl);
            // A forwarded request without a token must gain no rights.
            let token = self.rng.one_in(2).then_some(store.effective_secret(secret));
            let far = send_parsed_request(&mut self.west, 0, &request.clone().forwarded(token));
            let near =
                send_parsed_request(&mut self.east, at, &ApiRequest { token: secret, ..request });
            for (rule, response) in [("access.read", near), ("access.forward", far)] {
                if response.is_some_and(|it| reveals_secret(&it)) {
                    let what = format!("host {at} answers {target} for the token {secret:?}");
                    return Err(Violation::new(rule, what));
                }
            }
        }
        Ok(())
    }

    fn run_until(
        &mut self,
        rule: &'static str,
        holds: impl Fn(&CrossDatacenterDenyRun) -> bool,
    ) -> InvariantResult {
        for _ in 0..120 {
            if holds(self) {
                return Ok(());
            }
            self.run_one_second(|_| Ok(()))?;
        }
        Err(Violation::new(
            rule,
            format!("{} of {HOST_COUNT} agents deny by default", self.denying_agent_count()),
        ))
    }

    fn denying_agent_count(&self) -> usize {
        let agents = self.east.hosts.iter().filter_map(|host| host.swim.as_ref());
        agents.filter(|agent| agent.core.agent_info().acl.denies_by_default()).count()
    }

    fn sees_all_members(&self, at: usize) -> bool {
        self.east.hosts[at]
            .swim
            .as_ref()
            .is_some_and(|agent| agent.swim().live_member_count() == HOST_COUNT)
    }
}

/// Whether a response has the secret service, or the health of its instance.
fn reveals_secret(response: &ApiResponse) -> bool {
    let body = String::from_utf8_lossy(&response.body);
    body.contains(SECRET_SERVICE) || body.contains("x is passing")
}

fn register_service(cluster: &mut AgentCluster, at: usize, token: &str, service: &str) {
    let request = ApiRequest::new("PUT", "/v1/agent/service/register", service.as_bytes());
    send_parsed_request(
        cluster,
        at,
        &ApiRequest { token: Some(token), ..request.expect("the target is valid") },
    );
}

fn draw_acl(rng: &mut Rng) -> Arc<TokenStore> {
    if rng.one_in(2) { Arc::default() } else { build_acl(rng.one_in(2), "web") }
}

fn build_acl(allows_by_default: bool, default_secret: &str) -> Arc<TokenStore> {
    let (mut store, mut web) = (TokenStore::new(allows_by_default), Policy::default());
    for (word, name, access) in [("service", "web", "write"), ("node_prefix", "", "read")] {
        web.add_rule(word, Some(name), access).expect("the rule is valid");
    }
    store.add_token(Some("web"), "web", &[("web", &web)]);
    store.add_token(
        Some(ROOT_TOKEN),
        ROOT_TOKEN,
        &[(ROOT_TOKEN, &Policy::for_all_resources(AccessLevel::Write))],
    );
    store.default_secret = Some(default_secret.to_owned());
    Arc::new(store)
}

const HOST_COUNT: usize = 5;
const ROOT_TOKEN: &str = "root";
/// The service that only the token [`ROOT_TOKEN`] may read.
const SECRET_SERVICE: &str = "vault";
const UNPRIVILEGED_TOKENS: [Option<&str>; 4] = [None, Some(""), Some("web"), Some("unknown")];
const QUERY_PATHS: [&str; 6] = [
    "/v1/catalog/services",
    "/v1/catalog/node/a0",
    "/v1/health/service/vault",
    "/v1/health/state/any",
    "/v1/agent/checks",
    "/v1/agent/services",
];
