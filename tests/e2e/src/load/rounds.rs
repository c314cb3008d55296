//! Runs the load on an ensemble in rounds, with workers whose sessions move between servers.
//!
//! In each round a fault is injected while the workers send their bursts. Then every session moves
//! to a new connection to a random server. After that, a client syncs and reads the tree to find
//! out which unanswered writes were applied. The sessions move before this read, so that no request
//! from an old connection can be applied after the read.

use super::{BurstEnding, WriteLoad, read_synced_tree};
use crate::ensemble::Ensemble;
use crate::raw;
use crate::tree;
use anyhow::{Context, Result, ensure};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

/// The node that every server writes for itself when it starts.
pub(crate) const OWN_NODE: &str = "/zookeeper/config";
/// The maximum number of digest mismatches that a ZooKeeper server may report. When a ZooKeeper
/// learner loses its leader, one of its threads applies the tail of the log while another thread is
/// still applying commits. Because of this race, a few digests may be wrong and some entries may be
/// applied twice.
const RACED_DIGESTS_MAX: u64 = 20;
/// The longest time for which a server that has lost its leader may refuse to serve.
const READ_TIME_MAX: Duration = Duration::from_secs(35);
/// The time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The percentage of rounds in which a worker closes its session.
const CLOSES_PERCENT: u64 = 15;

impl WriteLoad {
    /// Makes every worker send a burst. Reads at most `replies_max` replies, calls `happening` to
    /// inject the fault, and then reads the remaining replies. After that each worker moves to a
    /// random running server. Finally the tree is read to find out which writes were applied.
    ///
    /// # Errors
    /// If a reply is wrong, or a session or an acknowledged write is lost.
    pub fn run_round(
        &mut self,
        ensemble: &mut Ensemble,
        writes: usize,
        replies_max: u64,
        happening: impl FnOnce(&mut Ensemble) -> Result<()>,
    ) -> Result<()> {
        self.send_bursts(writes, BurstEnding::KeepsSession);
        self.read_some_replies(replies_max)?;
        happening(ensemble)?;
        for worker in &mut self.workers {
            worker.finish_burst().with_context(|| worker.base.clone())?;
        }
        self.collect_results()?;
        self.move_workers_to(&ensemble.addresses())?;
        let address = *self.rng.pick(&trusted_addresses(ensemble)?);
        let tree = with_retries(|| read_synced_tree(address))?;
        self.check_after_restart(&tree)?;
        with_retries(|| self.check_next_sequence_number(address))?;
        for worker in &mut self.workers {
            if self.rng.percent(CLOSES_PERCENT) {
                worker.close().with_context(|| worker.base.clone())?;
            }
        }
        self.move_workers_to(&ensemble.addresses())
    }

    /// Moves every worker to a random one of these servers.
    ///
    /// # Errors
    /// If a session is lost.
    pub fn move_workers_to(&mut self, addresses: &[SocketAddr]) -> Result<()> {
        for worker in &mut self.workers {
            worker.move_to(addresses).with_context(|| worker.base.clone())?;
        }
        Ok(())
    }

    /// Compares the members while there is no load. Every running member must have the same tree,
    /// and that tree must include all acknowledged writes. Every running member must also know
    /// every session, and report no digest mismatch.
    ///
    /// # Errors
    /// If a member fails one of these checks.
    pub fn check_members(&mut self, ensemble: &Ensemble) -> Result<()> {
        self.check_trees(&trusted_addresses(ensemble)?)?;
        for n in ensemble.running_members() {
            // ZooKeeper also writes its wrong digests to snapshots. So a Quorate server that later
            // starts from those snapshots reports digest mismatches too.
            let most = if ensemble.has_run_zookeeper(n) { RACED_DIGESTS_MAX } else { 0 };
            let count = raw::digest_mismatches(ensemble.address(n))?;
            ensure!(count <= most, "member {}: {count} digests do not match", n + 1);
        }
        Ok(())
    }

    fn check_trees(&mut self, addresses: &[SocketAddr]) -> Result<()> {
        let mut first = with_retries(|| read_synced_tree(addresses[0]))?;
        self.check_after_restart(&first)?;
        first.remove(OWN_NODE);
        for address in addresses {
            let mut tree = with_retries(|| read_synced_tree(*address))?;
            tree.remove(OWN_NODE);
            tree::check_equal(&first, &tree)
                .with_context(|| format!("{} and {address}", addresses[0]))?;
            self.move_workers_to(&[*address]).with_context(|| format!("to {address}"))?;
        }
        Ok(())
    }
}

/// The addresses of the running members whose trees can be trusted. ZooKeeper servers that report
/// digest mismatches are excluded.
fn trusted_addresses(ensemble: &Ensemble) -> Result<Vec<SocketAddr>> {
    let mut addresses = Vec::new();
    for n in ensemble.running_members() {
        let address = ensemble.address(n);
        if ensemble.kind(n).is_ours() || with_retries(|| raw::digest_mismatches(address))? == 0 {
            addresses.push(address);
        }
    }
    ensure!(!addresses.is_empty(), "every member reports wrong digests");
    Ok(addresses)
}

/// Retries an attempt until it succeeds or [`READ_TIME_MAX`] has passed.
pub(crate) fn with_retries<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + READ_TIME_MAX;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => thread::sleep(RETRY_INTERVAL),
            outcome => return outcome,
        }
    }
}
