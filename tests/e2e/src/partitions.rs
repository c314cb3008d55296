//! Partitions, kills and pauses the members of an ensemble while clients record what they see. The
//! `checker` module then checks these histories.
//!
//! Each fault lasts for a while. Sometimes the next one begins before the ensemble has recovered.
//! The seed determines the faults and their durations, but the servers are real processes, so a
//! seed does not reproduce a run exactly.

use crate::ensemble::Ensemble;
use crate::network::Network;
use crate::registers::{RegisterLoad, RegisterLoadOptions};
use crate::servers::{Config, ServerKind};
use anyhow::{Context, Result, bail};
use base::Rng;
use sim_kit::checker::registers::{
    LinearizableReadScope, RegisterCoverage, RegisterHistory, check_registers,
};
use std::collections::BTreeSet;
use std::fmt;
use std::thread;
use std::time::{Duration, Instant};

/// A fault of the ensemble. Members are identified by index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// These members are partitioned from the rest.
    Split(BTreeSet<usize>),
    /// This member receives nothing, but what it sends arrives.
    Deaf(usize),
    /// Nothing that this member sends arrives, but it receives everything.
    Mute(usize),
    /// This member is the only bridge between two groups: the members with a lower index, and those
    /// with a higher index. The two groups cannot exchange packets, but both can still reach this
    /// member.
    Bridge(usize),
    /// Packets to and from this member are delayed or dropped.
    Narrow(usize),
    /// The member is killed and restarted.
    Kill(usize),
    /// All members are killed and restarted.
    KillAll,
    /// The member gets SIGSTOP, and SIGCONT later.
    Pause(usize),
}

impl Fault {
    /// The directions that the fault cuts in an ensemble of this size, as pairs of sender and
    /// receiver.
    #[must_use]
    pub fn blocked_pairs(&self, size: usize) -> BTreeSet<(usize, usize)> {
        let ways = (0..size).flat_map(|from| (0..size).map(move |to| (from, to)));
        let is_cut = |(from, to): &(usize, usize)| match self {
            Fault::Split(side) => side.contains(from) != side.contains(to),
            Fault::Deaf(n) => to == n && from != n,
            Fault::Mute(n) => from == n && to != n,
            Fault::Bridge(n) => (from < n && to > n) || (from > n && to < n),
            Fault::Narrow(_) | Fault::Kill(_) | Fault::KillAll | Fault::Pause(_) => false,
        };
        ways.filter(is_cut).collect()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Split(side) => {
                let side: Vec<_> = side.iter().map(|n| (n + 1).to_string()).collect();
                write!(f, "cut off {}", side.join("+"))
            }
            Fault::Deaf(n) => write!(f, "{} is deaf", n + 1),
            Fault::Mute(n) => write!(f, "{} is mute", n + 1),
            Fault::Bridge(n) => write!(f, "only {} reaches all", n + 1),
            Fault::Narrow(n) => write!(f, "{} has a narrow cable", n + 1),
            Fault::Kill(n) => write!(f, "kill {}", n + 1),
            Fault::KillAll => f.write_str("kill all"),
            Fault::Pause(n) => write!(f, "pause {}", n + 1),
        }
    }
}

/// The parameters of a run and the guarantees to check.
#[derive(Clone, Debug)]
pub struct PartitionTestOptions {
    /// The kind of server of each member.
    pub kinds: Vec<ServerKind>,
    /// Lines for `zoo.cfg` in addition to those of [`config`].
    pub lines: Vec<String>,
    /// The number of clients and the requests that they send.
    pub shape: RegisterLoadOptions,
    /// The seed of the faults and of the clients' requests.
    pub seed: u64,
    /// The minimum time for which faults are injected.
    pub time: Duration,
    /// The number of requests that must be answered before the run ends.
    pub operations: usize,
    /// The reads that must be linearizable.
    pub reads: LinearizableReadScope,
    /// The percentage of packets between members that are lost. This loss applies even while no
    /// fault is active.
    pub loss_percent: u8,
}

/// A checked history, and the faults injected while it was recorded.
#[derive(Clone, Debug)]
pub struct Report {
    /// What the clients requested and received.
    pub registers: RegisterHistory,
    /// Counts of what the checked history contains.
    pub coverage: RegisterCoverage,
    /// The faults, in order.
    pub faults: Vec<Fault>,
    /// How long it took to check the history.
    pub check_time: Duration,
}

/// How long a fault lasts. The shortest ones end before any member notices, and the longest ones
/// last longer than an election.
const FAULT_TIME_MS: (u64, u64) = (200, 2500);
/// The time between two faults.
const CALM_TIME_MS: (u64, u64) = (100, 1000);
/// A run fails if too few requests have been answered when it has lasted this many times its
/// planned duration.
const DURATION_FACTOR_MAX: u32 = 4;

/// A configuration in which members detect a silent peer within a second. Members also take
/// snapshots and discard old entries very often, so that lagging members use every method of
/// catching up.
#[must_use]
pub fn config() -> Config {
    Config::from_lines(&[
        "tickTime=200",
        "initLimit=25",
        "syncLimit=5",
        "maxSessionTimeout=120000",
        "maxClientCnxns=0",
        "4lw.commands.whitelist=*",
        "preAllocSize=64",
        "snapCount=3000",
        "commitLogCount=2000",
    ])
}

/// The members, their network, and the faults so far.
pub(crate) struct PartitionCampaign {
    pub(crate) ensemble: Ensemble,
    // Declared after the ensemble, so that the processes have exited before their namespaces are
    // removed.
    network: Network,
    pub(crate) rng: Rng,
    pub(crate) faults: Vec<Fault>,
}

/// Runs an ensemble as planned and checks the clients' history.
///
/// # Errors
/// If a guarantee was violated, or the ensemble does not serve again after a fault. The message
/// says what happened and where the logs are.
pub fn run(options: &PartitionTestOptions) -> Result<Report> {
    let mut config = config();
    config.lines.extend(options.lines.iter().cloned());
    let mut campaign = PartitionCampaign::new(&options.kinds, config, options.seed)?;
    if options.loss_percent > 0 {
        campaign.network.set_packet_loss(options.loss_percent)?;
    }
    let registers = campaign.run(options).with_context(|| campaign.describe_run(options.seed))?;
    let start = Instant::now();
    let coverage =
        check_registers(&registers, options.reads).map_err(|why| anyhow::anyhow!("{why}"));
    let coverage = coverage.with_context(|| campaign.describe_run(options.seed))?;
    let check_time = start.elapsed();
    Ok(Report { registers, coverage, faults: campaign.faults, check_time })
}

impl PartitionCampaign {
    /// Prepares the network and the members. No member runs yet.
    pub(crate) fn new(
        kinds: &[ServerKind],
        config: Config,
        seed: u64,
    ) -> Result<PartitionCampaign> {
        let network = Network::new(kinds.len())?;
        let ensemble = Ensemble::in_namespaces(kinds, config, &network.namespaces)?;
        Ok(PartitionCampaign { ensemble, network, rng: Rng::new(seed), faults: Vec::new() })
    }

    fn run(&mut self, options: &PartitionTestOptions) -> Result<RegisterHistory> {
        self.ensemble.start_all()?;
        let load = RegisterLoad::start(&self.ensemble, options.shape.clone(), self.rng.next_u64())?;
        let start = Instant::now();
        while start.elapsed() < options.time || load.answered_count() < options.operations {
            if start.elapsed() > options.time * DURATION_FACTOR_MAX {
                bail!(
                    "only {} calls were answered in {:?}",
                    load.answered_count(),
                    start.elapsed()
                );
            }
            let fault = self.choose_fault();
            self.inject(&fault)?;
        }
        self.ensemble.wait_until_all_serve()?;
        load.finish(&self.ensemble)
    }

    /// Runs a fault, and pauses afterwards.
    pub(crate) fn inject(&mut self, fault: &Fault) -> Result<()> {
        self.faults.push(fault.clone());
        self.run_fault(fault).with_context(|| fault.to_string())?;
        // In half of the cases the ensemble recovers before the next fault.
        if self.rng.one_in(2) {
            self.ensemble.wait_until_all_serve().with_context(|| format!("after: {fault}"))?;
        }
        self.sleep_randomly(CALM_TIME_MS);
        Ok(())
    }

    pub(crate) fn choose_fault(&mut self) -> Fault {
        let size = self.ensemble.size();
        let random = self.rng.below(size as u64) as usize;
        // In half of the cases the fault targets a member that considers itself the leader.
        let leaders = self.ensemble.leaders();
        let n = if self.rng.one_in(2) && !leaders.is_empty() {
            *self.rng.pick(&leaders)
        } else {
            random
        };
        match self.rng.below(100) {
            0..16 => Fault::Split(BTreeSet::from([n])),
            16..32 => {
                let side = (0..size).filter(|_| self.rng.one_in(2)).collect();
                Fault::Split(side)
            }
            32..41 => Fault::Deaf(n),
            41..50 => Fault::Mute(n),
            50..60 => Fault::Narrow(n),
            60..70 => Fault::Bridge(self.rng.between(1, size as u64 - 2) as usize),
            70..84 => Fault::Kill(n),
            84..86 => Fault::KillAll,
            _ => Fault::Pause(n),
        }
    }

    /// Begins a fault, waits, and ends it.
    fn run_fault(&mut self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::Split(_) | Fault::Deaf(_) | Fault::Mute(_) | Fault::Bridge(_) => {
                self.network.set_blocked_pairs(&fault.blocked_pairs(self.ensemble.size()))?;
                self.sleep_randomly(FAULT_TIME_MS);
                self.network.heal()
            }
            Fault::Narrow(n) => {
                self.network.throttle(*n)?;
                self.sleep_randomly(FAULT_TIME_MS);
                self.network.heal()
            }
            Fault::Kill(n) => {
                self.ensemble.kill(*n)?;
                self.sleep_randomly(FAULT_TIME_MS);
                self.ensemble.start(*n)
            }
            Fault::KillAll => {
                let all: Vec<usize> = (0..self.ensemble.size()).collect();
                all.iter().try_for_each(|n| self.ensemble.kill(*n))?;
                all.iter().try_for_each(|n| self.ensemble.start(*n))
            }
            Fault::Pause(n) => {
                self.ensemble.pause(*n)?;
                self.sleep_randomly(FAULT_TIME_MS);
                self.ensemble.resume(*n)
            }
        }
    }

    fn sleep_randomly(&mut self, (shortest, longest): (u64, u64)) {
        thread::sleep(Duration::from_millis(self.rng.between(shortest, longest)));
    }

    pub(crate) fn describe_run(&self, seed: u64) -> String {
        let faults: Vec<String> = self.faults.iter().map(ToString::to_string).collect();
        format!("seed {seed}; {}; {}", self.ensemble.keep_logs(), faults.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::Fault;
    use std::collections::BTreeSet;

    #[test]
    fn each_fault_cuts_the_expected_directions() {
        let cuts = |fault: Fault| fault.blocked_pairs(3).into_iter().collect::<Vec<_>>();
        let split = Fault::Split(BTreeSet::from([1]));
        assert_eq!(cuts(split), [(0, 1), (1, 0), (1, 2), (2, 1)]);
        assert_eq!(cuts(Fault::Deaf(0)), [(1, 0), (2, 0)]);
        assert_eq!(cuts(Fault::Mute(0)), [(0, 1), (0, 2)]);
        assert_eq!(cuts(Fault::Bridge(1)), [(0, 2), (2, 0)]);
        assert_eq!(cuts(Fault::Narrow(1)), []);
        assert_eq!(cuts(Fault::Kill(1)), []);
    }
}
