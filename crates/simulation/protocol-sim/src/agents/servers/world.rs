//! The hosts, gossip and the ensemble of one run, and what it means that they have converged.

use super::ensemble::EnsembleModel;
use super::host::{MemberDirectory, ServerHost, ServerProcess, ServerSettings};
use crate::agents::Coverage;
use agent_core::servers::KnownServer;
use base::{Rng, Time};
use sim_kit::{Trace, Violation};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) struct ServerWorld {
    pub(super) rng: Rng,
    pub(super) now: Time,
    pub(super) settings: ServerSettings,
    pub(super) hosts: Vec<ServerHost>,
    /// The last record of each name.
    pub(super) gossip: BTreeMap<String, KnownServer>,
    pub(super) ensemble: EnsembleModel,
    /// The number of attempts to add a server.
    pub(super) additions: i64,
    pub(super) partition_ends_at: Time,
    /// How often a process crashes right after it has changed a file.
    pub(super) write_crash_percent: u64,
    pub(super) trace: Trace,
    pub(super) coverage: Coverage,
}

impl ServerWorld {
    pub(super) fn new(mut rng: Rng, trace: Trace) -> ServerWorld {
        let settings = ServerSettings {
            expected: *rng.pick(&[1, 3, 3, 3, 5]),
            min_quorum: *rng.pick(&[0, 0, 0, 4]),
            keeps_dead_servers: rng.one_in(6),
        };
        let mut world = ServerWorld {
            now: Time::ZERO,
            settings,
            hosts: Vec::new(),
            gossip: BTreeMap::new(),
            ensemble: EnsembleModel::default(),
            additions: 0,
            partition_ends_at: Time::ZERO,
            write_crash_percent: *rng.pick(&[0, 5, 20]),
            rng,
            trace,
            coverage: Coverage::default(),
        };
        (0..settings.expected).for_each(|_| world.add_host());
        world
    }

    pub(super) fn tick(&mut self) -> Result<(), Violation> {
        self.now += TICK;
        let now = self.now;
        for host in self.existing_hosts() {
            let ServerHost { process, starts_at, .. } = &self.hosts[host];
            if process.is_none() && starts_at.is_some_and(|at| at <= now) {
                self.start_process(host);
            }
            if self.hosts[host].is_active(now) {
                self.spread_gossip(host);
                self.step_process(host)?;
            }
        }
        self.run_ensemble()
    }

    /// What is still wrong, if anything.
    pub(super) fn find_problem(&self) -> Option<String> {
        let lines = &self.ensemble.lines;
        let hosts = self.existing_hosts();
        for at in &hosts {
            let host = &self.hosts[*at];
            let has_line =
                lines.named(&host.name).is_some_and(|it| Some(it.id) == host.member_id());
            if !has_line || !host.is_serving() || !self.has_vote(*at) {
                return Some(format!("host {at} does not vote as {} in {lines:?}", host.name));
            }
        }
        let has_successors = hosts.len() >= self.settings.voters_min();
        let mut removable = lines.members.iter().filter(|line| has_successors || !line.is_voter);
        let dead =
            removable.find(|line| hosts.iter().all(|at| self.hosts[*at].name != line.name))?;
        if self.settings.keeps_dead_servers {
            return None;
        }
        Some(format!("the dead server {} is still a member", dead.name))
    }

    pub(super) fn existing_hosts(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|host| self.hosts[*host].starts_at.is_some()).collect()
    }

    pub(super) fn random_host(&mut self) -> usize {
        self.rng.below(self.hosts.len() as u64) as usize
    }

    /// As often shorter than the timers of a supervisor as longer.
    pub(super) fn random_duration(&mut self) -> Duration {
        let longest_ms = *self.rng.pick(&[2_000, 40_000]);
        Duration::from_millis(self.rng.between(1, longest_ms))
    }

    pub(super) fn can_reach(&self, from: usize, to: usize) -> bool {
        let is_split = self.now < self.partition_ends_at
            && self.hosts[from].is_on_far_side != self.hosts[to].is_on_far_side;
        !is_split && self.hosts[from].is_active(self.now) && self.hosts[to].is_active(self.now)
    }

    pub(super) fn process_mut(&mut self, host: usize) -> &mut ServerProcess {
        self.hosts[host].process.as_mut().expect("the process runs")
    }

    /// A name that sorts anywhere among the others.
    pub(super) fn new_name(&mut self) -> String {
        format!("{:08x}", self.rng.next_u64() >> 32)
    }

    pub(super) fn add_host(&mut self) {
        let starts_at = Some(self.now + Duration::from_millis(self.rng.below(2_000)));
        let name = self.new_name();
        self.hosts.push(ServerHost { name, starts_at, ..ServerHost::default() });
    }

    pub(super) fn crash(&mut self, host: usize, downtime: Duration) {
        self.log(host, || format!("is down for {downtime:?}"));
        self.hosts[host].process = None;
        self.hosts[host].starts_at = Some(self.now + downtime);
    }

    /// Restarts a server with an empty data directory.
    pub(super) fn wipe(&mut self, host: usize) {
        self.log(host, || "loses its disk".to_owned());
        self.crash(host, TICK);
        self.hosts[host].directory = MemberDirectory::default();
        self.hosts[host].has_old_data = false;
    }

    pub(super) fn log(&mut self, host: usize, text: impl FnOnce() -> String) {
        let name = &self.hosts[host].name;
        self.trace.record_detail(self.now, || format!("host {host} ({name}) {}", text()));
    }
}

pub(super) const TICK: Duration = Duration::from_millis(100);
