//! Thresholds: how many runs in a row it takes to change a status.
//!
//! The first run decides alone, and so do those after it until one contradicts them. A warning is a
//! success: the service works. Deviation from Consul: a run that fails never makes a status better.

use crate::Definition;
use registry::model::Status;

/// How many runs in a row have had the same outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Streak {
    /// No run has ended yet.
    New,
    Successes(u32),
    Failures(u32),
}

impl Streak {
    /// Counts a run, and returns the status that follows, given the one until now.
    pub(crate) fn judge(&mut self, check: &Definition, status: Status, found: Status) -> Status {
        let is_first = *self == Streak::New;
        match found {
            Status::Passing | Status::Warning => {
                let count = if let Streak::Successes(count) = *self { count } else { 0 };
                let count = if is_first { u32::MAX } else { count.saturating_add(1) };
                *self = Streak::Successes(count);
                if count >= check.successes { found } else { status }
            }
            Status::Critical => {
                let count = if let Streak::Failures(count) = *self { count } else { 0 };
                let count = if is_first { u32::MAX } else { count.saturating_add(1) };
                *self = Streak::Failures(count);
                if count >= check.failures {
                    Status::Critical
                } else if count >= check.failures_before_warning {
                    status.max(Status::Warning)
                } else {
                    status
                }
            }
        }
    }
}
