//! A protocol-independent view of a member's state, for observers of a trace.

use base::Time;
use trace::view::RoleDescription;

/// A process as the laboratory (the browser view of a run) draws it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// A short label, such as `3`.
    pub id: String,
    /// The kind of process, such as `server`. The kind and the label together form the process's
    /// name.
    pub noun: &'static str,
    /// Whether it is a client of the protocol rather than a member.
    pub is_client: bool,
    /// Its role; `None` while it is down.
    pub role: Option<RoleDescription>,
    /// Whether it is paused.
    pub is_paused: bool,
    /// The last entries of its log, oldest first.
    pub log: Vec<LogEntryView>,
    /// When its next timer is due, in simulated time.
    pub timer: Option<Time>,
}

impl MemberView {
    /// A member that is not paused, and has no log and no timer.
    pub fn new(noun: &'static str, id: impl ToString, role: Option<RoleDescription>) -> MemberView {
        let (id, log) = (id.to_string(), Vec::new());
        MemberView { id, noun, is_client: false, role, is_paused: false, log, timer: None }
    }
}

/// An entry of a member's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntryView {
    /// A short label of its place in the order.
    pub position: String,
    /// Its content.
    pub text: String,
    /// The stage that the entry has reached on this member.
    pub progress: EntryProgress,
    /// The number of its term, epoch or ballot round, and a label unless `position` includes it.
    pub term: Option<(u64, String)>,
}

impl LogEntryView {
    /// An entry of a protocol that has no terms.
    pub fn new(position: impl ToString, text: impl Into<String>, progress: EntryProgress) -> Self {
        LogEntryView { position: position.to_string(), text: text.into(), progress, term: None }
    }
}

/// The progress of a log entry on one member. Each stage includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntryProgress {
    /// Written, but a power loss may still undo that.
    Logged,
    /// Synced to the disk.
    Durable,
    /// The member knows that the entry is final.
    Committed,
    /// Applied to the state that clients read.
    Applied,
}

/// The number of entries in [`MemberView::log`].
pub const LOG_ENTRIES_MAX: usize = 12;
