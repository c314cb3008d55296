//! Runs many seeds on several threads, and collects the reports of those that fail.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// The report of one seed's run.
pub trait Ran: Send {
    /// The sum of what many runs have reached.
    type Sum: Default + Send;
    /// The seed.
    fn seed(&self) -> u64;
    /// A hash of all inputs and outputs. Two runs of one seed must have the same.
    fn hash(&self) -> u64;
    /// Whether the run broke a rule.
    fn has_failed(&self) -> bool;
    /// Adds what the run has reached to the sum.
    fn add_to(&self, sum: &mut Self::Sum);
    /// The same report, as one that has failed because two runs of the seed differ.
    #[must_use]
    fn differing(self) -> Self;
}

/// A campaign with more seeds than this reports its progress, each time that as many are done.
const PROGRESS: u64 = 5_000;

/// Which seeds to run, and how.
#[derive(Clone, Debug)]
pub struct Campaign {
    /// The first seed.
    pub from: u64,
    /// The number of seeds.
    pub seeds: u64,
    /// The number of seeds that run at the same time.
    pub threads: usize,
    /// One seed in this many runs twice, to check that both runs have the same hash.
    pub twice: u64,
    /// After this many failures no more seeds are begun.
    pub failures_max: usize,
}

impl Campaign {
    /// Runs the seeds. Returns what all of them have reached, and the reports of those that failed.
    ///
    /// A long campaign writes to stderr how far it is, and each seed that fails as soon as it does.
    #[must_use]
    pub fn run<R: Ran>(&self, run: impl Fn(u64) -> R + Sync) -> (R::Sum, Vec<R>) {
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
        failed.sort_by_key(Ran::seed);
        (sum, failed)
    }
}
