//! Draws the parameters of a run from a seed: first which faults are enabled, then how often they
//! occur.

use crate::apps::AppOptions;
use crate::ensemble::EnsembleOptions;
use crate::greedy::GreedyOptions;
use base::Rng;
use sim_kit::Fault;
use sim_kit::distributions::log_uniform;
use std::fmt;
use std::time::Duration;

/// The parameters of a run. They are printed before the run starts, and a replay uses the same
/// parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The faults enabled for a standalone server. An ensemble has planned faults instead.
    pub faults: Vec<Fault>,
    /// The mean time between two faults.
    pub fault_every: Duration,
    /// The length of the phase in which faults are injected.
    pub duration: Duration,
    /// The number of clients.
    pub clients: u32,
    /// The maximum number of outstanding requests per client.
    pub window: u32,
    /// The mean time between two requests of a client.
    pub think: Duration,
    /// The base unit of the members' timeouts (`tickTime`).
    pub tick: Duration,
    /// The maximum number of transactions between two snapshots.
    pub snap_count: u64,
    /// The number of bytes by which a log file grows at a time.
    pub preallocation: u64,
    /// The size at which a log file is rolled.
    pub log_size: Option<u64>,
    /// Whether old snapshots are purged.
    pub purge: bool,
    /// Whether the tree is so large that writing a snapshot takes several batches.
    pub bulk: bool,
    /// Whether the member keeps working while an fsync is in progress.
    pub overlap: bool,
    /// Whether clients can create TTL znodes.
    pub ttl_nodes: bool,
    /// Whether some clients authenticate and use ACLs.
    pub auth: bool,
    /// The maximum size of a znode's data, in bytes.
    pub data_max: u64,
    /// Whether a crash can lose any unsynced directory change, as POSIX allows. Otherwise the
    /// changes survive in order, as on ext4.
    pub strict_names: bool,
    /// Whether members often lose power right after a state transfer. Random faults rarely hit
    /// those few steps.
    pub crashes_after_transfers: bool,
    /// The compression of snapshots: 0 for none, 1 for gzip, 2 for snappy.
    pub compression: u8,
    /// The parameters of an ensemble; `None` for a standalone server.
    pub ensemble: Option<EnsembleOptions>,
    /// The clients that run recipes, if there are any.
    pub apps: Option<AppOptions>,
    /// The small limits and the greedy clients, if the run has them.
    pub greedy: Option<GreedyOptions>,
}

impl Options {
    /// Draws the parameters for a standalone server.
    #[must_use]
    pub fn draw(rng: &mut Rng) -> Options {
        let mut faults: Vec<Fault> =
            crate::faults::STANDALONE_FAULTS.into_iter().filter(|_| rng.percent(50)).collect();
        // Most bit flips end the run, so keep them rare to leave time for other faults.
        if !rng.one_in(4) {
            faults.retain(|fault| *fault != Fault::BitFlip);
        }
        let ms =
            |rng: &mut Rng, low: u64, high: u64| Duration::from_millis(log_uniform(rng, low, high));
        Options {
            faults,
            fault_every: ms(rng, 100, 3000),
            duration: Duration::from_secs(rng.between(4, 12)),
            clients: rng.between(1, 6) as u32,
            window: log_uniform(rng, 1, 24) as u32,
            think: ms(rng, 4, 120),
            tick: ms(rng, 50, 1000),
            snap_count: log_uniform(rng, 2, 400),
            preallocation: *rng.pick(&[0, 4096, 8192, 65536]),
            log_size: rng.one_in(4).then_some(16384),
            purge: rng.percent(50),
            bulk: rng.one_in(8),
            overlap: rng.percent(50),
            ttl_nodes: rng.percent(50),
            auth: rng.percent(40),
            data_max: *rng.pick(&[8, 64, 2000]),
            strict_names: rng.percent(50),
            crashes_after_transfers: false,
            compression: rng.below(3) as u8,
            ensemble: None,
            apps: None,
            greedy: None,
        }
    }

    /// The journal's segment size. It is small so that a run has many segments.
    pub(crate) fn journal_options(&self) -> storage::journal::Options {
        storage::journal::Options { segment_size: 4096.max(self.preallocation) }
    }

    /// How long, and by how many bytes, a member may run ahead of its disk. Runs reach both limits.
    pub(crate) fn run_ahead_limits(&self) -> (Duration, usize) {
        (self.tick * 5 / 2, 8192 * self.window as usize)
    }

    /// Whether this fault can happen in the run.
    #[must_use]
    pub fn has_fault(&self, fault: Fault) -> bool {
        let mut planned = self.scheduled_faults().iter();
        self.faults.contains(&fault) || planned.any(|strike| strike.fault == fault)
    }
}

impl fmt::Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(EnsembleOptions { scheduled_faults, .. }) = &self.ensemble else {
            return write!(f, "{self:?}");
        };
        let mut others = self.clone();
        others.ensemble.iter_mut().for_each(|ensemble| ensemble.scheduled_faults = Vec::new());
        write!(f, "{others:?}, {} faults", scheduled_faults.len())
    }
}
