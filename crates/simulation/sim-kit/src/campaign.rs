//! Runs many seeds on several threads, and collects the reports of the seeds that fail.

use crate::{CoverageCounters, Report, Violation};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// A long campaign reports its progress each time it has run this many seeds.
const SEEDS_PER_PROGRESS_LINE: u64 = 5_000;

/// Which seeds to run, and how.
#[derive(Clone, Debug)]
pub struct SeedCampaign {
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

impl SeedCampaign {
    /// Runs the seeds. Returns the totals of their counters, and the reports of the seeds that
    /// failed.
    ///
    /// A long campaign writes its progress to stderr, and reports each failing seed there
    /// immediately.
    #[must_use]
    pub fn run<C: CoverageCounters>(
        &self,
        run: impl Fn(u64) -> Report<C> + Sync,
    ) -> (C, Vec<Report<C>>) {
        let next = AtomicU64::new(self.from);
        let found = Mutex::new((C::default(), Vec::new(), 0_u64));
        let work = || {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed >= self.from + self.seeds {
                    break;
                }
                let mut report =
                    catch_unwind(AssertUnwindSafe(|| run(seed))).unwrap_or_else(|panic| {
                        eprintln!("sim: seed {seed} panicked");
                        resume_unwind(panic)
                    });
                if seed.is_multiple_of(self.twice.max(1)) && run(seed).hash != report.hash {
                    report.violation =
                        Some(Violation::new("determinism", "two runs of the seed differ"));
                }
                let mut found = found.lock().unwrap_or_else(PoisonError::into_inner);
                let (sum, failed, done) = &mut *found;
                sum.add(&report.counts);
                if report.violation.is_some() {
                    if self.seeds > SEEDS_PER_PROGRESS_LINE {
                        eprintln!("sim: seed {seed} failed");
                    }
                    failed.push(report);
                }
                *done += 1;
                if done.is_multiple_of(SEEDS_PER_PROGRESS_LINE) && *done < self.seeds {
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
        failed.sort_by_key(|report| report.seed);
        (sum, failed)
    }
}
