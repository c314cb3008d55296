//! Planned faults: a seed decides which one comes when. Each has a seed of its own for its details,
//! so that it stays the same if others are left out.

use crate::chance::log_uniform;
use base::{Rng, Time};

/// One planned fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strike<F> {
    /// When the fault happens.
    pub at: Time,
    /// The kind of the fault.
    pub fault: F,
    /// The seed of the details, such as which member it hits and for how long.
    pub seed: u64,
}

/// Plans the faults of a run that takes `duration`. Each kind exists in half of all runs, and then
/// comes again after 1.5 to 40 `unit`s on average. Both are in nanoseconds.
pub fn draw<F: Copy>(rng: &mut Rng, all: &[F], unit: u64, duration: u64) -> Vec<Strike<F>> {
    let faults: Vec<F> = all.iter().copied().filter(|_| rng.percent(50)).collect();
    let mut strikes = Vec::new();
    for fault in faults {
        let mean = log_uniform(rng, unit * 3 / 2, unit * 40);
        let mut at = rng.between(0, mean * 2);
        while at < duration {
            strikes.push(Strike { at: Time(at), fault, seed: rng.next_u64() });
            at += rng.between(1, mean * 2);
        }
    }
    strikes.sort_by_key(|strike| strike.at);
    strikes
}

/// Looks for the fewest planned faults with which a run still fails. `fails` runs it with only the
/// faults of these indexes, and returns whether it fails in the same way.
///
/// Source: Zeller, Hildebrandt, "Simplifying and isolating failure-inducing input", 2002 (ddmin).
#[must_use]
pub fn minimize(mut strikes: Vec<usize>, mut fails: impl FnMut(&[usize]) -> bool) -> Vec<usize> {
    let mut chunk = strikes.len().div_ceil(2).max(1);
    let mut runs = 0;
    while !strikes.is_empty() && runs < RUNS_MAX {
        let mut at = 0;
        let before = strikes.len();
        while at < strikes.len() && runs < RUNS_MAX {
            let mut fewer = strikes.clone();
            fewer.drain(at..(at + chunk).min(strikes.len()));
            runs += 1;
            if fails(&fewer) {
                strikes = fewer;
            } else {
                at += chunk;
            }
        }
        if chunk == 1 && strikes.len() == before {
            break;
        }
        chunk = (chunk / 2).max(1);
    }
    strikes
}

/// The most runs after which the search ends, since each may take seconds.
const RUNS_MAX: u32 = 400;
