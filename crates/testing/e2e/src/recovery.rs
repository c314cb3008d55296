//! Measures how long clients wait for their writes when an ensemble member fails.
//!
//! Each client writes in a loop on a connection to one member, and reconnects immediately after an
//! error. What is measured depends on the failure. If the leader fails without warning, each client
//! of the remaining members measures the time from the failure until a new write is acknowledged.
//! If the leader is stopped with SIGTERM, or a follower fails and returns, a client measures the
//! longest gap between two acknowledged writes.

use crate::ensemble::Ensemble;
use crate::load::create;
use crate::network::Network;
use crate::play::Client;
use crate::servers::{Config, Kind};
use crate::writers::{Pace, RETRY_INTERVAL, Writer};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// How a member fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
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

impl Loss {
    /// All kinds of failure, with their names on the command line.
    pub const ALL: [(&str, Loss); 5] = [
        ("kill", Loss::Killed),
        ("pause", Loss::Paused),
        ("cut", Loss::CutOff),
        ("stop", Loss::Stopped),
        ("follower", Loss::Follower),
    ];

    /// The kind of failure with this name on the command line.
    ///
    /// # Errors
    /// If no kind has this name.
    pub fn parse(name: &str) -> Result<Loss> {
        let found = Loss::ALL.iter().find(|(known, _)| *known == name);
        found.map(|(_, loss)| *loss).with_context(|| format!("{name} is none of {:?}", Loss::ALL))
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Loss::Killed => "leader killed",
            Loss::Paused => "leader stopped",
            Loss::CutOff => "leader cut off",
            Loss::Stopped => "leader terminated",
            Loss::Follower => "follower killed, back",
        })
    }
}

/// A three-member ensemble in network namespaces, whose members are repeatedly made to fail.
#[derive(Debug)]
pub struct Subject {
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

impl Subject {
    /// Starts three members of one kind, each with `clients` clients in every round.
    ///
    /// # Errors
    /// If they do not serve, or the namespaces cannot be made.
    pub fn start(kind: &Kind, config: Config, clients: usize) -> Result<Subject> {
        let kinds = vec![kind.clone(); 3];
        let network = Network::new(kinds.len())?;
        let mut ensemble = Ensemble::in_spaces(&kinds, config, &network.spaces)?;
        ensemble.start_all()?;
        let address = ensemble.address(0);
        ensemble.inside(0, || create(&mut Client::open(address)?, PATH, ""))?;
        Ok(Subject { ensemble, network, clients })
    }

    /// Makes a member fail under load, and then restores the member. Returns the clients' wait
    /// times, sorted.
    ///
    /// # Errors
    /// If the other members do not accept writes in time.
    pub fn round(&mut self, loss: Loss) -> Result<Vec<Duration>> {
        let leader = self.ensemble.wait_for_leader()?;
        let lost = if loss == Loss::Follower { (leader + 1) % 3 } else { leader };
        let stop = Arc::new(AtomicBool::new(false));
        let writers = self.start_writers(lost, &stop);
        thread::sleep(LOAD_TIME);
        let outcome = self.lose(loss, lost).and_then(|at| {
            self.wait_until_recovered(loss, lost, &writers, at)?;
            Ok(at)
        });
        stop.store(true, Ordering::SeqCst);
        writers.iter().for_each(Writer::end);
        let at = outcome?;
        let time = |writer: &Writer| match loss {
            Loss::Stopped | Loss::Follower => writer.longest_wait(at),
            Loss::Killed | Loss::Paused | Loss::CutOff => writer.recovered(at),
        };
        let mut times = writers.iter().map(time).collect::<Option<Vec<_>>>().context("no write")?;
        times.sort();
        self.bring_back(loss, lost)?;
        Ok(times)
    }

    fn start_writers(&self, lost: usize, stop: &Arc<AtomicBool>) -> Vec<Writer> {
        let survivors = self.ensemble.running().into_iter().filter(|n| *n != lost);
        let members = survivors.flat_map(|n| vec![n; self.clients]);
        let start = |n| Writer::start(&self.ensemble, n, PATH, Pace::AtOnce, Arc::clone(stop));
        members.map(start).collect()
    }

    /// Makes the member fail, and returns the time of the failure.
    fn lose(&mut self, loss: Loss, lost: usize) -> Result<Instant> {
        let before = Instant::now();
        match loss {
            Loss::Killed | Loss::Follower => {
                self.ensemble.kill(lost)?;
                return Ok(before);
            }
            Loss::Stopped => {
                self.ensemble.stop(lost)?;
                return Ok(before);
            }
            Loss::Paused => self.ensemble.pause(lost)?,
            Loss::CutOff => {
                let others = (0..self.ensemble.size()).filter(|n| *n != lost);
                let ways: BTreeSet<_> = others.flat_map(|n| [(n, lost), (lost, n)]).collect();
                self.network.cut(&ways)?;
            }
        }
        // Take the time after the fault is in place, because until then the member may have
        // acknowledged writes.
        Ok(Instant::now())
    }

    fn wait_until_recovered(
        &mut self,
        loss: Loss,
        lost: usize,
        writers: &[Writer],
        at: Instant,
    ) -> Result<()> {
        if loss == Loss::Follower {
            thread::sleep(AWAY_TIME);
            self.ensemble.start(lost)?;
            self.ensemble.wait_for(lost)?;
            thread::sleep(AWAY_TIME);
            return Ok(());
        }
        if loss == Loss::Stopped {
            thread::sleep(AWAY_TIME);
        }
        while !writers.iter().all(|writer| writer.recovered(at).is_some()) {
            ensure!(at.elapsed() < RECOVERY_TIME_MAX, "no writes after {RECOVERY_TIME_MAX:?}");
            thread::sleep(RETRY_INTERVAL);
        }
        Ok(())
    }

    fn bring_back(&mut self, loss: Loss, lost: usize) -> Result<()> {
        match loss {
            Loss::Killed | Loss::Stopped => self.ensemble.start(lost)?,
            Loss::Paused => self.ensemble.resume(lost)?,
            Loss::CutOff => self.network.heal()?,
            Loss::Follower => {}
        }
        // A leader that was paused or partitioned serves its old clients until it detects that it
        // has lost the quorum.
        let deadline = Instant::now() + RECOVERY_TIME_MAX;
        while self.ensemble.leaders().len() != 1 {
            ensure!(Instant::now() < deadline, "two lead after {RECOVERY_TIME_MAX:?}");
            thread::sleep(RETRY_INTERVAL);
        }
        self.ensemble.wait_for_all()
    }
}
