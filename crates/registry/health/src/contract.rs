//! What a host tells its checks, and what they command.

use crate::Accepted;
use registry::model::Status;

/// Facts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The deadline has come.
    TimerExpired,
    /// A check is defined, for the first time or again. One that is defined again keeps its status
    /// until it has run. It goes on as if nothing had happened if it looks at the same thing, for the
    /// same instance and as often.
    Defined(Accepted),
    /// A check, by its id, is not wanted any more.
    Removed(String),
    /// A run has ended. Nothing happens if the run is not the check's current one.
    Ended {
        /// Which one.
        run: RunId,
        /// What it has found.
        finding: Finding,
    },
    /// The provider of a check with a TTL says how things are. Other checks take no reports.
    Reported {
        /// The check's id.
        check: String,
        /// What the provider says.
        finding: Finding,
    },
    /// How something is that checks may follow ([`Kind::Alias`](crate::Kind::Alias)).
    Seen {
        /// Who it is.
        subject: Subject,
        /// The worst of its checks and of its host's; `None` if there is no such subject.
        finding: Option<Finding>,
    },
}

/// Commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Runs a check now, and tells by [`Input::Ended`] what it has found.
    Run {
        /// Comes back with the finding.
        run: RunId,
        /// What to do.
        check: Accepted,
    },
    /// Ends a run at once. Nobody wants its finding any more.
    Cancel(RunId),
    /// How a check is now, for the registry. It comes after each run and report, since the output
    /// can be new although the status is not.
    Found {
        /// The check's id.
        check: String,
        /// The status by its thresholds, with the output of the last run.
        finding: Finding,
    },
    /// An instance was critical for too long, and is to be deregistered with all its checks. It is
    /// repeated after [`SWEEP`](crate::SWEEP) if that does not happen.
    Deregister {
        /// The instance's id.
        service: String,
        /// The check that says so.
        check: String,
    },
}

/// Names a run. No two runs of a [`Checks`](crate::Checks) have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId(pub u64);

/// What a run or a provider has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How things are.
    pub status: Status,
    /// For people. What goes beyond [`OUTPUT_MAX`](registry::model::OUTPUT_MAX) is cut off.
    pub output: String,
}

/// A host, or an instance on it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject {
    /// The host; `None` for this one.
    pub node: Option<String>,
    /// The instance; `None` for the host alone.
    pub service: Option<String>,
}
