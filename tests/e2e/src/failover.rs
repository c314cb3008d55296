//! Measures how long clients wait for their writes when an ensemble member fails.
//!
//! Each client writes in a loop on a connection to one member, and reconnects immediately after an
//! error. What is measured depends on the failure. If the leader fails without warning, each client
//! of the remaining members measures the time from the failure until a new write is acknowledged.
//! If the leader is stopped with SIGTERM, or a follower fails and returns, a client measures the
//! longest gap between two acknowledged writes.

use crate::ensemble::Ensemble;
use crate::load::create_open_znode;
use crate::network::Network;
use crate::play::Client;
use crate::servers::{Config, ServerKind};
use crate::writers::{LoopingWriter, RETRY_INTERVAL, WritePace};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// How a member fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureMode {
    /// The leader gets SIGKILL.
    Killed,
    /// The leader gets SIGSTOP. Its connections stay open but silent.
    Paused,
    /// The network drops all packets between the leader and the other members.
    CutOff,
    /// The leader gets SIGTERM, and may transfer leadership before it exits.
    Stopped,
    /// A follower gets SIGKILL and restarts a second later.
    Follower,
}

impl FailureMode {
    /// All kinds of failure, with their names on the command line.
    pub const ALL: [(&str, FailureMode); 5] = [
        ("kill", FailureMode::Killed),
        ("pause", FailureMode::Paused),
        ("cut", FailureMode::CutOff),
        ("stop", FailureMode::Stopped),
        ("follower", FailureMode::Follower),
    ];

    /// The kind of failure with this name on the command line.
    ///
    /// # Errors
    /// If no kind has this name.
    pub fn parse(name: &str) -> Result<FailureMode> {
        let found = FailureMode::ALL.iter().find(|(known, _)| *known == name);
        found
            .map(|(_, mode)| *mode)
            .with_context(|| format!("{name} is none of {:?}", FailureMode::ALL))
    }
}

impl fmt::Display for FailureMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FailureMode::Killed => "leader killed",
            FailureMode::Paused => "leader stopped",
            FailureMode::CutOff => "leader cut off",
            FailureMode::Stopped => "leader terminated",
            FailureMode::Follower => "follower killed, back",
        })
    }
}

/// A three-member ensemble in network namespaces, whose members are repeatedly made to fail.
#[derive(Debug)]
pub struct FailoverEnsemble {
    ensemble: Ensemble,
    // Declared after the ensemble, so that the processes have exited before their namespaces are
    // removed.
    network: Network,
    /// The number of clients at each member.
    clients: usize,
}

/// How long the load runs before a member fails.
const LOAD_TIME: Duration = Duration::from_millis(1000);
/// The maximum time for the other members to accept writes, or to agree on one leader.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(60);
/// How long a follower is down, and how long the load continues after it returns.
const AWAY_TIME: Duration = Duration::from_millis(1000);
/// The node that the clients write.
const PATH: &str = "/failover";

impl FailoverEnsemble {
    /// Starts three members of one kind, each with `clients` clients in every round.
    ///
    /// # Errors
    /// If they do not serve, or the namespaces cannot be made.
    pub fn start(kind: &ServerKind, config: Config, clients: usize) -> Result<FailoverEnsemble> {
        let kinds = vec![kind.clone(); 3];
        let network = Network::new(kinds.len())?;
        let mut ensemble = Ensemble::in_namespaces(&kinds, config, &network.namespaces)?;
        ensemble.start_all()?;
        let address = ensemble.address(0);
        ensemble
            .run_in_namespace(0, || create_open_znode(&mut Client::open(address)?, PATH, ""))?;
        Ok(FailoverEnsemble { ensemble, network, clients })
    }

    /// Makes a member fail under load, and then restores the member. Returns the clients' wait
    /// times, sorted.
    ///
    /// # Errors
    /// If the other members do not accept writes in time.
    pub fn measure_failover(&mut self, mode: FailureMode) -> Result<Vec<Duration>> {
        let leader = self.ensemble.wait_for_leader()?;
        let lost = if mode == FailureMode::Follower { (leader + 1) % 3 } else { leader };
        let stop = Arc::new(AtomicBool::new(false));
        let writers = self.start_writers(lost, &stop);
        thread::sleep(LOAD_TIME);
        let outcome = self.fail_member(mode, lost).and_then(|at| {
            self.wait_until_recovered(mode, lost, &writers, at)?;
            Ok(at)
        });
        stop.store(true, Ordering::SeqCst);
        writers.iter().for_each(LoopingWriter::join_thread);
        let at = outcome?;
        let time = |writer: &LoopingWriter| match mode {
            FailureMode::Stopped | FailureMode::Follower => writer.longest_wait(at),
            FailureMode::Killed | FailureMode::Paused | FailureMode::CutOff => {
                writer.recovery_time(at)
            }
        };
        let mut times = writers.iter().map(time).collect::<Option<Vec<_>>>().context("no write")?;
        times.sort();
        self.restore_member(mode, lost)?;
        Ok(times)
    }

    fn start_writers(&self, lost: usize, stop: &Arc<AtomicBool>) -> Vec<LoopingWriter> {
        let survivors = self.ensemble.running_members().into_iter().filter(|n| *n != lost);
        let members = survivors.flat_map(|n| vec![n; self.clients]);
        let start =
            |n| LoopingWriter::start(&self.ensemble, n, PATH, WritePace::AtOnce, Arc::clone(stop));
        members.map(start).collect()
    }

    /// Makes the member fail, and returns the time of the failure.
    fn fail_member(&mut self, mode: FailureMode, lost: usize) -> Result<Instant> {
        let before = Instant::now();
        match mode {
            FailureMode::Killed | FailureMode::Follower => {
                self.ensemble.kill(lost)?;
                return Ok(before);
            }
            FailureMode::Stopped => {
                self.ensemble.stop(lost)?;
                return Ok(before);
            }
            FailureMode::Paused => self.ensemble.pause(lost)?,
            FailureMode::CutOff => {
                let others = (0..self.ensemble.size()).filter(|n| *n != lost);
                let ways: BTreeSet<_> = others.flat_map(|n| [(n, lost), (lost, n)]).collect();
                self.network.set_blocked_pairs(&ways)?;
            }
        }
        // Take the time after the fault is in place, because until then the member may have
        // acknowledged writes.
        Ok(Instant::now())
    }

    fn wait_until_recovered(
        &mut self,
        mode: FailureMode,
        lost: usize,
        writers: &[LoopingWriter],
        at: Instant,
    ) -> Result<()> {
        if mode == FailureMode::Follower {
            thread::sleep(AWAY_TIME);
            self.ensemble.start(lost)?;
            self.ensemble.wait_until_serving(lost)?;
            thread::sleep(AWAY_TIME);
            return Ok(());
        }
        if mode == FailureMode::Stopped {
            thread::sleep(AWAY_TIME);
        }
        while !writers.iter().all(|writer| writer.recovery_time(at).is_some()) {
            ensure!(at.elapsed() < RECOVERY_TIME_MAX, "no writes after {RECOVERY_TIME_MAX:?}");
            thread::sleep(RETRY_INTERVAL);
        }
        Ok(())
    }

    fn restore_member(&mut self, mode: FailureMode, lost: usize) -> Result<()> {
        match mode {
            FailureMode::Killed | FailureMode::Stopped => self.ensemble.start(lost)?,
            FailureMode::Paused => self.ensemble.resume(lost)?,
            FailureMode::CutOff => self.network.heal()?,
            FailureMode::Follower => {}
        }
        // A leader that was paused or partitioned serves its old clients until it detects that it
        // has lost the quorum.
        let deadline = Instant::now() + RECOVERY_TIME_MAX;
        while self.ensemble.leaders().len() != 1 {
            ensure!(Instant::now() < deadline, "two lead after {RECOVERY_TIME_MAX:?}");
            thread::sleep(RETRY_INTERVAL);
        }
        self.ensemble.wait_until_all_serve()
    }
}
