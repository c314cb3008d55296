//! Runs many seeds on several threads, and collects the reports of the seeds that fail.

use sorted::StableSort;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// The report of one seed's run.
pub trait SeedReport: Send {
    /// The totals of the counters of many runs.
    type Sum: Default + Send;
    /// The seed.
    fn seed(&self) -> u64;
    /// A hash of all inputs and outputs. Two runs of one seed must have the same hash.
    fn hash(&self) -> u64;
    /// Whether the run violated an invariant.
    fn has_failed(&self) -> bool;
    /// Adds the run's counters to the totals.
    fn add_to(&self, sum: &mut Self::Sum);
    /// Marks the report as failed because two runs of the seed differ.
    #[must_use]
    fn differing(self) -> Self;
}

/// A long campaign reports its progress each time it has run this many seeds.
const PROGRESS: u64 = 5_000;

/// Which seeds to run, and how.
#[derive(Clone, Debug)]
pub struct Campaign {
    /// The first seed.
    pub from: u64,
    /// The number of seeds.
    pub seeds: u64,
    /// The number of seeds that run in parallel.
    pub threads: usize,
    /// Each seed that is a multiple of this number runs twice, to check that both runs have the
    /// same hash. With 0 or 1, every seed runs twice.
    pub twice: u64,
    /// No more seeds are started after this many failures.
    pub failures_max: usize,
}

impl Campaign {
    /// Runs the seeds. Returns the totals of their counters, and the reports of the seeds that
    /// failed.
    ///
    /// A long campaign writes its progress to stderr, and reports each failing seed there
    /// immediately.
    #[must_use]
    pub fn run<R: SeedReport>(&self, run: impl Fn(u64) -> R + Sync) -> (R::Sum, Vec<R>) {
        let next = AtomicU64::new(self.from);
        let found = Mutex::new((R::Sum::default(), Vec::new(), 0_u64));
        let work = || {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed >= self.from + self.seeds {
                    break;
                }
                let mut report = run(seed);
                if seed.is_multiple_of(self.twice.max(1)) && run(seed).hash() != report.hash() {
                    report = report.differing();
                }
                let mut found = found.lock().unwrap_or_else(PoisonError::into_inner);
                let (sum, failed, done) = &mut *found;
                report.add_to(sum);
                if report.has_failed() {
                    if self.seeds > PROGRESS {
                        eprintln!("sim: seed {seed} failed");
                    }
                    failed.push(report);
                }
                *done += 1;
                if done.is_multiple_of(PROGRESS) && *done < self.seeds {
                    eprintln!("sim: {done} of {} seeds, {} failed", self.seeds, failed.len());
                }
                if failed.len() >= self.failures_max {
                    next.store(self.from + self.seeds, Ordering::Relaxed);
                }
            }
        };
        std::thread::scope(|scope| {
            for _ in 1..self.threads.max(1) {
                scope.spawn(work);
            }
            work();
        });
        let (sum, mut failed, _) = found.into_inner().unwrap_or_else(PoisonError::into_inner);
        failed.stable_sort_by_key(SeedReport::seed);
        (sum, failed)
    }
}
