//! Injects faults into an ensemble under load: members are killed, paused and restarted, possibly
//! as another kind of server.
//!
//! Guarantee: a quorum of members is running and has caught up before the next fault begins. Any
//! session that can survive an election therefore stays alive.

use crate::ensemble::Ensemble;
use crate::generate::CommonRequestSet;
use crate::load::{self, WriteLoad};
use crate::servers::{Config, ServerKind};
use anyhow::{Context, Result};
use base::Rng;
use std::time::Duration;
use std::{fmt, thread};
use wire::quorum::PeerType;

/// The fault injected in a round. Members are identified by index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// No fault.
    None,
    /// The member gets SIGKILL.
    Kill(usize),
    /// The leader logs writes that no other member receives, and is killed. It has to discard those
    /// writes when it rejoins.
    LeaveBehind(usize),
    /// The member gets SIGSTOP.
    Pause(usize),
    /// The paused member gets SIGCONT.
    Resume(usize),
    /// The killed member restarts as this kind of server.
    Start(usize, ServerKind),
}

/// An ensemble, its load, and the faults so far.
#[derive(Debug)]
pub struct FaultCampaign {
    /// The ensemble into which faults are injected.
    pub ensemble: Ensemble,
    /// The clients, which check the members' responses.
    pub load: WriteLoad,
    /// The faults so far, in order.
    pub injected_faults: Vec<Fault>,
    /// The kinds of server that a member may restart as. If empty, members keep their kind.
    kinds: Vec<ServerKind>,
    rng: Rng,
}

/// The number of clients.
const WORKERS: usize = 5;
/// The number of writes that each client sends in a round.
const WRITES_PER_ROUND: usize = 500;
/// The maximum number of replies read before the fault. The servers have executed many more writes
/// by then.
const REPLIES_MAX: u64 = 100;
/// How long a leader runs after the other members were killed. This is long enough for the leader
/// to log writes, but too short for it to notice that the others are down.
const ALONE_TIME: Duration = Duration::from_millis(100);

/// The configuration of ensembles under test. Members time out on a silent leader or follower after
/// two seconds. In about half of the cases, a returning member can catch up from the transactions
/// in the leader's memory. In the other cases it is too far behind for that.
#[must_use]
pub fn config() -> Config {
    load::config(&[
        "tickTime=500",
        "initLimit=20",
        "syncLimit=4",
        "snapCount=1500",
        "commitLogCount=6000",
    ])
}

/// Like [`config`], for ensembles whose members all run the same kind of server. With Raft the
/// leader timeout is a fraction of a tick, so a longer tick is configured.
#[must_use]
pub fn single_kind_config(kind: &ServerKind) -> Config {
    let mut config = config();
    if !kind.uses_zookeeper_protocol() {
        config.lines.retain(|line| !line.starts_with("tickTime="));
        config.lines.extend(["tickTime=2000", "minSessionTimeout=1000"].map(str::to_owned));
    }
    config
}

/// Like [`single_kind_config`], for tests that neither pause nor partition members. Timeouts
/// between members are ten times as long, so that a busy machine does not cause an election.
#[must_use]
pub fn long_timeout_config(kind: &ServerKind) -> Config {
    let mut config = single_kind_config(kind);
    config.lines.retain(|line| !line.starts_with("syncLimit="));
    config.lines.push("syncLimit=40".to_owned());
    config
}

impl FaultCampaign {
    /// Starts an ensemble with a load. The last of the voters leads. Members may restart as any of
    /// `kinds`, or keep their kind if `kinds` is empty.
    ///
    /// # Errors
    /// If the ensemble does not serve.
    pub fn start(
        members: &[(ServerKind, PeerType)],
        kinds: &[ServerKind],
        seed: u64,
    ) -> Result<FaultCampaign> {
        let mut rng = Rng::new(seed);
        let config = members.first().map_or_else(config, |(kind, _)| single_kind_config(kind));
        let mut ensemble = Ensemble::with_roles(members, config)?;
        let ours =
            members.iter().all(|(kind, _)| kind.is_ours()) && kinds.iter().all(ServerKind::is_ours);
        let request_set = if ours { CommonRequestSet::Since39 } else { CommonRequestSet::Since38 };
        let load = ensemble
            .start_led_by_last_voter()
            .and_then(|()| {
                WriteLoad::start(ensemble.address(0), rng.next_u64(), WORKERS, request_set)
            })
            .with_context(|| ensemble.keep_logs())?;
        Ok(FaultCampaign {
            ensemble,
            load,
            injected_faults: Vec::new(),
            kinds: kinds.to_vec(),
            rng,
        })
    }

    /// Runs a round of the load with a random fault.
    ///
    /// # Errors
    /// If a guarantee to clients was violated. The message says where the logs are.
    pub fn run_random_round(&mut self) -> Result<()> {
        let fault = self.choose_fault();
        self.run_round(fault)
    }

    /// Runs a round of the load with this fault.
    ///
    /// # Errors
    /// As for [`FaultCampaign::run_random_round`].
    pub fn run_round(&mut self, fault: Fault) -> Result<()> {
        if matches!(fault, Fault::Kill(_) | Fault::Pause(_) | Fault::LeaveBehind(_)) {
            self.ensemble.wait_until_all_serve().with_context(|| self.describe_faults())?;
        }
        self.injected_faults.push(fault.clone());
        let is_left = matches!(fault, Fault::LeaveBehind(_));
        let replies_max = if is_left { 0 } else { REPLIES_MAX };
        let happening = |ensemble: &mut Ensemble| match fault {
            Fault::None => Ok(()),
            Fault::Kill(n) => ensemble.kill(n),
            Fault::LeaveBehind(n) => leave_uncommitted_writes(ensemble, n),
            Fault::Pause(n) => ensemble.pause(n),
            Fault::Resume(n) => ensemble.resume(n),
            Fault::Start(n, kind) => ensemble.start_as(n, kind),
        };
        let outcome =
            self.load.run_round(&mut self.ensemble, WRITES_PER_ROUND, replies_max, happening);
        outcome.with_context(|| self.describe_faults())
    }

    /// Restarts or resumes all members that are not running, and compares the trees of all members.
    ///
    /// # Errors
    /// If the trees differ, or an acknowledged write is lost.
    pub fn finish(&mut self) -> Result<()> {
        for n in 0..self.ensemble.size() {
            if !self.ensemble.is_up(n) {
                self.ensemble.start(n)?;
            } else if !self.ensemble.running_members().contains(&n) {
                self.ensemble.resume(n)?;
            }
        }
        self.ensemble.wait_until_all_serve().with_context(|| self.describe_faults())?;
        self.load.check_members(&self.ensemble).with_context(|| self.describe_faults())
    }

    /// Waits for a leader and returns it.
    ///
    /// # Errors
    /// If no leader is elected in time.
    pub fn leader(&self) -> Result<usize> {
        self.ensemble.wait_for_leader().with_context(|| self.describe_faults())
    }

    fn choose_fault(&mut self) -> Fault {
        let away: Vec<usize> = (0..self.ensemble.size())
            .filter(|n| !self.ensemble.running_members().contains(n))
            .collect();
        let most = (self.ensemble.size() - 1) / 2;
        let returns = self.rng.percent(if away.len() < most { 30 } else { 80 });
        if !away.is_empty() && returns {
            let n = *self.rng.pick(&away);
            return self.restore_member(n);
        }
        if away.len() >= most || self.rng.percent(10) {
            return Fault::None;
        }
        let random = *self.rng.pick(&self.ensemble.running_members());
        let leader = self.ensemble.leader().filter(|_| self.rng.one_in(2));
        if let Some(leader) = leader
            && self.rng.percent(30)
        {
            return Fault::LeaveBehind(leader);
        }
        let n = leader.unwrap_or(random);
        if self.rng.percent(70) { Fault::Kill(n) } else { Fault::Pause(n) }
    }

    fn restore_member(&mut self, n: usize) -> Fault {
        if self.ensemble.is_up(n) {
            return Fault::Resume(n);
        }
        let same = self.ensemble.kind(n).clone();
        let kind = if self.kinds.is_empty() { same } else { self.rng.pick(&self.kinds).clone() };
        Fault::Start(n, kind)
    }

    fn describe_faults(&self) -> String {
        let happened: Vec<String> = self.injected_faults.iter().map(ToString::to_string).collect();
        format!("{}; {}", self.ensemble.keep_logs(), happened.join(", "))
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::None => f.write_str("nothing"),
            Fault::Kill(n) => write!(f, "kill {}", n + 1),
            Fault::LeaveBehind(n) => write!(f, "leave {} behind", n + 1),
            Fault::Pause(n) => write!(f, "pause {}", n + 1),
            Fault::Resume(n) => write!(f, "resume {}", n + 1),
            Fault::Start(n, kind) => write!(f, "start {} as {kind}", n + 1),
        }
    }
}

/// Kills the other members, lets the leader log writes alone, and then kills it. Pausing the others
/// would not work: they would later read the leader's proposals from their socket buffers.
fn leave_uncommitted_writes(ensemble: &mut Ensemble, n: usize) -> Result<()> {
    let others: Vec<usize> =
        ensemble.running_members().into_iter().filter(|other| *other != n).collect();
    others.iter().try_for_each(|other| ensemble.kill(*other))?;
    thread::sleep(ALONE_TIME);
    ensemble.kill(n)?;
    others.iter().try_for_each(|other| ensemble.start(*other))
}
