//! One seeded run. Faults are injected, and the agents must converge. Then an agent starts under a
//! duplicate name, and a failed agent is pruned.

use super::acl_run::CrossDatacenterDenyRun;
use super::blocking_queries;
use super::clients::{RegistryWorkload, query_registry};
use super::forwarding_run::ForwardingRun;
use super::process::{AgentProcess, send_http_request};
use super::servers::{simulate_servers, trace_servers};
use super::sessions::SessionStoreModel;
use super::token_run::StoredTokenRun;
use crate::gossip::host::{GossipProgram, HostStatus, address};
use crate::gossip::{GossipCluster, NotificationKind};
use base::{Rng, Time};
use registry::model::Status;
use sim_kit::packets::PacketNet;
use sim_kit::{
    Command, CoverageCounters, Fault, RunContext, Simulation, Trace, Violation, fault_schedule,
};
use std::fmt;
use std::time::Duration;
use swim::{Config, Input, MemberEvent};

/// The result of one seed.
pub type SeedReport = sim_kit::Report<Coverage>;

/// Coverage counters, which show that the rare cases do occur.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// The number of runs.
    pub runs: u64,
    /// The number of faults injected.
    pub faults: u64,
    /// The number of restarts from disk.
    pub restarts: u64,
    /// How often a client found the mass-failure guard active.
    pub guarded: u64,
    /// The number of external services.
    pub external: u64,
    /// How often the response to a blocking query has changed.
    pub woken: u64,
    /// The number of sessions created.
    pub sessions: u64,
    /// The number of sessions that an agent has ended.
    pub ended: u64,
    /// How often a client met an agent that denied only because its cluster does.
    pub inherited: u64,
    /// How often an agent refused a query because it lacked the catalog.
    pub without_catalog: u64,
    /// How often a stored token worked on an agent that could not reach the ensemble.
    pub without_quorum: u64,
    /// How often an agent that forwards has moved to another server.
    pub server_changes: u64,
    /// The number of dead voters that a leader has removed.
    pub dead_voters: u64,
    /// How often a server has set a member aside, and joined again.
    pub rejoins: u64,
    /// How often a server has given up a proposal of founders.
    pub withdrawals: u64,
    /// How often a server has crashed right after a file operation.
    pub write_crashes: u64,
}

impl CoverageCounters for Coverage {
    fn add(&mut self, other: &Coverage) {
        sim_kit::add_fields!(self, other: runs faults restarts guarded external woken sessions ended inherited without_catalog without_quorum server_changes dead_voters rejoins withdrawals write_crashes);
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Coverage { faults, restarts, guarded, external, sessions, ended, inherited, .. } = self;
        write!(f, "faults {faults}, restarts from disk {restarts}, guarded results {guarded}, ")?;
        write!(f, "external services {external}, sessions {sessions}, of which ended {ended}, ")?;
        write!(f, "woken queries {}, ", self.woken)?;
        write!(f, "inherited defaults {inherited}, ")?;
        write!(f, "queries without a catalog {}, ", self.without_catalog)?;
        write!(f, "reads without a quorum {}, ", self.without_quorum)?;
        write!(f, "changes of the server {}, ", self.server_changes)?;
        write!(f, "dead voters removed {}, rejoins {}, ", self.dead_voters, self.rejoins)?;
        write!(f, "withdrawn proposals {}, ", self.withdrawals)?;
        write!(f, "crashes after a write {}", self.write_crashes)
    }
}

/// Performs a run.
#[must_use]
pub fn simulate(mut input: RunContext) -> SeedReport {
    let mut rng = Rng::new(input.seed);
    // The last host is the twin: it has the same name as the third host.
    let agents = rng.between(4, 7) as usize;
    let names = (0..agents).chain([DUPLICATED_HOST]).map(|number| format!("a{number}"));
    let mut cluster = GossipCluster::<AgentProcess>::new(Config::lan("dc1"), names, rng.next_u64());
    for host in cluster.hosts.iter_mut().skip(1).step_by(2) {
        host.stored.has_guard = true;
    }
    input.parameters = format!("{agents} agents");
    input.trace.name = |host| format!("host {host}");
    cluster.trace = std::mem::take(&mut input.trace);
    let starts =
        (0..agents).map(|host| (cluster.now + Duration::from_millis(100) * host as u32, host));
    let (scheduled_starts, workload) = (starts.collect(), RegistryWorkload::new(agents + 1));
    let (model, coverage, next_tick) =
        (SessionStoreModel::default(), Coverage::default(), cluster.now);
    let mut simulation = AgentSimulation {
        rng,
        cluster,
        clients: workload,
        ensemble: model,
        scheduled_starts,
        next_tick,
        has_load: true,
        coverage,
    };
    let violation = simulation.run_phases(&mut input).err();
    let AgentSimulation {
        mut rng, cluster, clients: workload, ensemble: model, mut coverage, ..
    } = simulation;
    let (seed, mut trace) = (rng.next_u64(), cluster.trace);
    let mut datacenters = CrossDatacenterDenyRun::new(seed, Trace::default());
    let violation = violation.or_else(|| {
        datacenters.run().err()?;
        // These agents have a clock of their own, so a trace shows them only if they fail.
        let mut traced = CrossDatacenterDenyRun::new(seed, std::mem::take(&mut trace));
        let violation = traced.run().err();
        trace = traced.east.trace;
        violation
    });
    let mut tokens = StoredTokenRun::new(seed, Trace::default());
    let violation = violation.or_else(|| {
        tokens.run().err()?;
        let mut traced = StoredTokenRun::new(seed, std::mem::take(&mut trace));
        let violation = traced.run().err();
        trace = traced.cluster.trace;
        violation
    });
    let mut forwarding = ForwardingRun::new(seed);
    let violation = violation.or_else(|| forwarding.run().err());
    let violation = violation.or_else(|| run_servers(&mut rng, &mut trace, &mut coverage));
    let CrossDatacenterDenyRun { east, inherited_deny_count, .. } = datacenters;
    let (guarded, external) = (workload.guard_active_count, workload.external_service_count());
    let (sessions, ended) = (model.created, model.ended);
    input.trace = trace;
    let coverage = Coverage {
        runs: 1,
        guarded,
        external,
        sessions,
        ended,
        inherited: inherited_deny_count,
        without_catalog: tokens.catalog_refusals,
        without_quorum: tokens.offline_reads,
        server_changes: forwarding.failovers,
        ..coverage
    };
    input.into_report(
        cluster.now + east.now.since(Time::ZERO),
        cluster.hash ^ east.hash ^ tokens.cluster.hash,
        violation,
        coverage,
    )
}

/// These runs have clocks of their own, so the trace shows only one that fails.
fn run_servers(rng: &mut Rng, trace: &mut Trace, coverage: &mut Coverage) -> Option<Violation> {
    for _ in 0..SERVER_RUNS {
        let seed = rng.next_u64();
        let report = simulate_servers(RunContext::new(seed));
        coverage.add(&report.counts);
        if report.violation.is_some() {
            *trace = trace_servers(seed, std::mem::take(trace));
            return report.violation;
        }
    }
    None
}

struct AgentSimulation {
    rng: Rng,
    cluster: GossipCluster<AgentProcess>,
    clients: RegistryWorkload,
    ensemble: SessionStoreModel,
    /// When hosts start.
    scheduled_starts: Vec<(Time, usize)>,
    next_tick: Time,
    /// Whether clients create sessions and external services.
    has_load: bool,
    coverage: Coverage,
}

type InvariantResult = Result<(), Violation>;

impl AgentSimulation {
    fn run_phases(&mut self, input: &mut RunContext) -> InvariantResult {
        let (begin, second) = (self.cluster.now + 3 * SECOND, SECOND.as_nanos() as u64);
        let mut plan = fault_schedule::draw(&mut self.rng, &FAULTS, 4 * second, 60 * second);
        input.filter_faults(&mut plan);
        for strike in plan {
            self.advance_time((begin + Duration::from_nanos(strike.at.0)).since(self.cluster.now))?;
            self.coverage.faults += 1;
            self.inject_fault(strike.fault, strike.seed)?;
        }
        self.has_load = false;
        self.cluster.net.loss = 0;
        self.advance_time(LASTS_MAX + 2 * SECOND)?;
        self.cluster.net = PacketNet::default();
        self.expect_resolved_within("convergence", 90, |simulation| {
            simulation.clients.find_registry_mismatch(&mut simulation.cluster)
        })?;
        self.start_duplicate_name()?;
        self.prune_failed_agent()
    }

    /// Advances time. Clients act and are checked once a second.
    fn advance_time(&mut self, time: Duration) -> InvariantResult {
        let until = self.cluster.now + time;
        loop {
            let next = self
                .scheduled_starts
                .iter()
                .map(|(at, _)| *at)
                .chain([self.next_tick, until])
                .min();
            let next = next.unwrap_or(until).max(self.cluster.now);
            while self.cluster.step(next) {}
            for (_, host) in
                self.scheduled_starts.extract_if(.., |(at, _)| *at <= next).collect::<Vec<_>>()
            {
                self.start_agent(host)?;
            }
            if self.next_tick <= next {
                self.next_tick = next + SECOND;
                self.tick()?;
            }
            if next == until {
                return Ok(());
            }
        }
    }

    fn start_agent(&mut self, host: usize) -> InvariantResult {
        if self.cluster.hosts[host].swim.is_some() {
            return Ok(());
        }
        AgentProcess::start(&mut self.cluster, host);
        self.coverage.restarts += u64::from(self.clients.last_ttl_reports[host].is_some());
        self.clients.check_ttl_after_restart(&mut self.cluster, host)
    }

    fn tick(&mut self) -> InvariantResult {
        let AgentSimulation { rng, cluster, clients: workload, ensemble: model, .. } = self;
        // The session keepers act first, so that they see the check status that a restart has
        // restored.
        model.tick(cluster, &workload.last_ttl_reports)?;
        for host in 0..cluster.hosts.len() {
            workload.report_health(cluster, host, rng.one_in(10));
        }
        if self.has_load {
            workload.change_external_service(cluster, rng);
            self.coverage.woken += blocking_queries::change_and_check(cluster, rng)?;
            model.create_random_session(cluster, rng);
        }
        for host in 0..cluster.hosts.len() {
            self.coverage.woken += blocking_queries::check(cluster, host)?;
        }
        workload.check_invariants(cluster)
    }

    fn inject_fault(&mut self, fault: Fault, seed: u64) -> InvariantResult {
        let (mut rng, twin) = (Rng::new(seed), self.cluster.hosts.len() - 1);
        let member = rng.between(1, twin as u64 - 1) as usize;
        let longest = if rng.one_in(2) { 2 * SECOND } else { LASTS_MAX };
        let lasts = Duration::from_millis(rng.between(1, longest.as_millis() as u64));
        let (now, name) = (self.cluster.now, self.cluster.hosts[member].name.clone());
        if NETWORK_FAULTS.contains(&fault) {
            return self.cluster.apply(Command::Inject { fault, member, lasts, seed }).map(drop);
        }
        self.cluster.trace.record(now, || sim_kit::Event::Fault { fault, member });
        #[expect(clippy::wildcard_enum_match_arm, reason = "only `FAULTS` occur")]
        match fault {
            Fault::Kill => self.cluster.stop(member, HostStatus::NoProcess),
            Fault::PowerLoss => self.cluster.stop(member, HostStatus::Off),
            Fault::Wipe => {
                self.cluster.stop(member, HostStatus::Off);
                (self.cluster.hosts[member].stored, self.clients.last_ttl_reports[member]) =
                    Default::default();
                self.ensemble.mark_check_maybe_failed(&name, "alive");
            }
            Fault::Leave if self.cluster.hosts[member].is_running() => {
                self.cluster.feed_input(member, Input::Leave)
            }
            Fault::Pause => self.cluster.stall(member, lasts),
            Fault::PacketLoss => self.cluster.net.loss = rng.below(200),
            Fault::FailingChecks => {
                let share = rng.below(101);
                let status =
                    |_| if rng.percent(share as _) { Status::Critical } else { Status::Passing };
                self.clients.health = (0..=twin).map(status).collect();
            }
            Fault::DuplicateName => {
                // The twin lacks the checks that the sessions depend on, so those sessions may end
                // if the twin takes the name over.
                self.scheduled_starts.push((now, twin));
                self.ensemble.mark_checks_unreliable(&self.cluster.hosts[twin].name);
            }
            _ => {}
        }
        self.scheduled_starts
            .push((now + lasts + SECOND * u32::from(fault == Fault::Leave), member));
        Ok(())
    }

    /// Fails if `problem` still finds something after this many seconds.
    fn expect_resolved_within(
        &mut self,
        rule: &'static str,
        seconds: u32,
        problem: impl Fn(&mut AgentSimulation) -> Option<String>,
    ) -> InvariantResult {
        let until = self.cluster.now + seconds * SECOND;
        while let Some(problem) = problem(self) {
            if self.cluster.now >= until {
                return Err(Violation::new(rule, problem));
            }
            self.advance_time(SECOND)?;
        }
        Ok(())
    }

    /// Starts whichever of the two hosts with the same name is down.
    fn start_duplicate_name(&mut self) -> InvariantResult {
        let mut pair = [DUPLICATED_HOST, self.cluster.hosts.len() - 1];
        pair.sort_by_key(|host| self.cluster.hosts[*host].swim.is_none());
        let ([first, second], name) = (pair, self.cluster.hosts[DUPLICATED_HOST].name.clone());
        self.start_agent(first)?;
        self.expect_resolved_within("convergence", 30, |simulation| {
            simulation.clients.find_registry_mismatch(&mut simulation.cluster)
        })?;
        self.advance_time(2 * SECOND)?;
        self.cluster.notifications.clear();
        self.start_agent(second)?;
        let expected = address(first).ip().to_string();
        for _ in 0..20 {
            self.advance_time(SECOND / 5)?;
            for host in (0..self.cluster.hosts.len()).filter(|host| *host != second) {
                let node =
                    query_registry(&mut self.cluster, host, |registry| registry.node(&name).1);
                if node.is_some_and(|it| it.is_none_or(|it| it.node.node.address != expected)) {
                    return Err(Violation::new("name", format!("host {host} has changed {name}")));
                }
            }
        }
        let reports = |host| {
            let mut said = self.cluster.notifications.iter().filter(|said| said.by == host);
            said.any(|said| {
                matches!(said.what, NotificationKind::Event(MemberEvent::Conflict { .. }))
            })
        };
        // An agent reports each rival's address only once.
        let has_reported = reports(second)
            && (reports(first)
                || self.cluster.hosts[second].start_count > 1
                || first != DUPLICATED_HOST);
        let runs = pair.map(|host| self.cluster.hosts[host].swim.is_some());
        if !has_reported || runs != [true, false] {
            return Err(Violation::new(
                "name",
                format!("running: {runs:?}, reported: {has_reported}"),
            ));
        }
        Ok(())
    }

    /// Prunes a failed agent at a time when one of the other agents is down.
    fn prune_failed_agent(&mut self) -> InvariantResult {
        let (absent, pruned) = (1, 3);
        [absent, pruned].into_iter().for_each(|host| self.cluster.stop(host, HostStatus::Off));
        self.advance_time(8 * SECOND)?;
        self.expect_resolved_within("dead", 5, |simulation| {
            let web = query_registry(&mut simulation.cluster, 0, |it| it.service("web"))?;
            let dead = web.offered_instances().find(|it| ["a1", "a3"].contains(&&*it.node.name))?;
            Some(format!("host 0 offers web on {}", dead.node.name))
        })?;
        send_http_request(&mut self.cluster, 0, "PUT", "/v1/agent/force-leave/a3?prune", "");
        self.start_agent(absent)?;
        self.expect_resolved_within("prune", 10, |simulation| {
            let lists = |host: &usize| {
                let mut get = |path| {
                    send_http_request(&mut simulation.cluster, *host, "GET", path, "")
                        .map(|it| it.body)
                };
                let bodies = ["/v1/agent/members", "/v1/catalog/nodes"].map(&mut get);
                bodies.iter().flatten().any(|body| String::from_utf8_lossy(body).contains("a3"))
            };
            (0..simulation.clients.health.len())
                .find(lists)
                .map(|host| format!("host {host} lists it"))
        })?;
        self.expect_resolved_within("convergence", 30, |simulation| {
            simulation.clients.find_registry_mismatch(&mut simulation.cluster)
        })
    }
}

/// The index of the host whose name is duplicated by the last host (the twin).
const DUPLICATED_HOST: usize = 2;
const SERVER_RUNS: usize = 8;
const SECOND: Duration = Duration::from_secs(1);
/// The maximum duration of a fault. It exceeds the TTL of checks and the grace period of sessions.
const LASTS_MAX: Duration = Duration::from_secs(35);
const NETWORK_FAULTS: [Fault; 3] = [Fault::Isolate, Fault::Halves, Fault::OneLink];
const FAULTS: [Fault; 11] = [
    Fault::Isolate,
    Fault::Halves,
    Fault::OneLink,
    Fault::PacketLoss,
    Fault::Kill,
    Fault::PowerLoss,
    Fault::Wipe,
    Fault::Leave,
    Fault::Pause,
    Fault::FailingChecks,
    Fault::DuplicateName,
];
