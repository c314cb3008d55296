//! Whose turn it is: which checks wait for their time, for a place among the runs, or run.
//!
//! Invariants: a check has one turn at most, so it never runs twice at the same time. Who waits the
//! longest for a place gets the next one, so slow checks delay others and never keep them from
//! running.

use crate::RunId;
use base::Time;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A check's id.
pub(crate) type Id = Arc<str>;

/// What a check waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// Its time.
    Sleeps(Time),
    /// A place, since then.
    Queues(Time),
    /// The end of its run, until then at the latest.
    Runs(RunId, Time),
}

/// The turns of all checks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns {
    turns: BTreeMap<Id, Turn>,
    /// Those that sleep or run, by when that is over.
    alarms: BTreeSet<(Time, Id)>,
    /// Those that queue, the first one first.
    queue: BTreeSet<(Time, Id)>,
    runs: BTreeMap<RunId, Id>,
}

impl Turns {
    /// Gives a check this turn, and returns the one that it had.
    pub(crate) fn set(&mut self, id: &Id, turn: Turn) -> Option<Turn> {
        let old = self.clear(id);
        match turn {
            Turn::Sleeps(until) => {
                self.alarms.insert((until, Arc::clone(id)));
            }
            Turn::Queues(since) => {
                self.queue.insert((since, Arc::clone(id)));
            }
            Turn::Runs(run, until) => {
                self.alarms.insert((until, Arc::clone(id)));
                self.runs.insert(run, Arc::clone(id));
            }
        }
        self.turns.insert(Arc::clone(id), turn);
        old
    }

    /// Takes a check's turn away.
    pub(crate) fn clear(&mut self, id: &Id) -> Option<Turn> {
        let old = self.turns.remove(id)?;
        match old {
            Turn::Sleeps(until) => {
                self.alarms.remove(&(until, Arc::clone(id)));
            }
            Turn::Queues(since) => {
                self.queue.remove(&(since, Arc::clone(id)));
            }
            Turn::Runs(run, until) => {
                self.alarms.remove(&(until, Arc::clone(id)));
                self.runs.remove(&run);
            }
        }
        Some(old)
    }

    /// The check that this run is of, if it is still under way.
    pub(crate) fn runs(&self, run: RunId) -> Option<Id> {
        self.runs.get(&run).cloned()
    }

    /// How many run.
    pub(crate) fn running(&self) -> usize {
        self.runs.len()
    }

    /// The check that waits the longest for a place.
    pub(crate) fn next(&self) -> Option<Id> {
        self.queue.first().map(|(_, id)| Arc::clone(id))
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        self.alarms.first().map(|(at, _)| *at)
    }

    /// Takes the first turn that is over at `now` because of the time.
    pub(crate) fn expired(&mut self, now: Time) -> Option<(Id, Turn)> {
        let (_, id) = self.alarms.first().filter(|(at, _)| *at <= now)?;
        let id = Arc::clone(id);
        self.clear(&id).map(|turn| (id, turn))
    }
}
