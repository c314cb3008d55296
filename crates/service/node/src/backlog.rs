//! Limits the log that no snapshot covers, because a start may need as much memory as that log has.
//!
//! Raft, Paxos and Totem hold the log in memory, because they do not know yet which entries are
//! committed. ZAB and a standalone server apply it at once, but the deletes in it may free no usable
//! memory, because a loaded tree has another layout than the one that they were first applied to. A
//! member with too long a log could never start again. A snapshot is therefore due at half the
//! limit, and at the limit the host delays large writes until the snapshot is complete.

/// The size of the log since the start of the last complete snapshot.
#[derive(Debug)]
pub(crate) struct LogBacklog {
    /// The limit in bytes.
    pub(crate) bytes_max: u64,
    bytes: u64,
    /// The part of `bytes` that the snapshot in progress covers; `None` if there is no snapshot.
    covered: Option<u64>,
    /// Whether the last snapshot failed. The next one then waits for its usual turn.
    has_failed: bool,
}

impl LogBacklog {
    /// A backlog without a limit.
    pub(crate) fn new() -> LogBacklog {
        LogBacklog { bytes_max: u64::MAX, bytes: 0, covered: None, has_failed: false }
    }

    /// Counts a transaction or request of this size.
    #[inline]
    pub(crate) fn logged(&mut self, size: u64) {
        self.bytes += size + ENTRY_OVERHEAD;
    }

    /// Whether a snapshot must begin now, however recent the last one is.
    #[inline]
    pub(crate) fn needs_snapshot(&self) -> bool {
        self.bytes >= self.bytes_max / 2 && self.covered.is_none() && !self.has_failed
    }

    /// Whether large writes must wait for the snapshot in progress.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= self.bytes_max && self.covered.is_some()
    }

    pub(crate) fn snapshot_began(&mut self) {
        self.covered = Some(self.bytes);
    }

    pub(crate) fn snapshot_taken(&mut self) {
        self.bytes -= self.covered.take().unwrap_or(0);
        self.has_failed = false;
    }

    pub(crate) fn snapshot_failed(&mut self) {
        (self.covered, self.has_failed) = (None, true);
    }
}

/// The memory of a loaded entry apart from its bytes.
const ENTRY_OVERHEAD: u64 = 128;

#[cfg(test)]
mod tests {
    use super::LogBacklog;

    #[test]
    fn snapshot_is_due_at_half_the_limit_and_writes_wait_only_while_it_runs() {
        let mut backlog = LogBacklog { bytes_max: 10_000, ..LogBacklog::new() };
        let state = |backlog: &LogBacklog| (backlog.needs_snapshot(), backlog.is_full());
        backlog.logged(4000);
        assert_eq!(state(&backlog), (false, false));
        backlog.logged(1000);
        assert_eq!(state(&backlog), (true, false));
        backlog.snapshot_began();
        backlog.logged(6000);
        assert_eq!(state(&backlog), (false, true));
        backlog.snapshot_taken();
        assert_eq!(state(&backlog), (true, false), "the later writes are not covered");
        backlog.snapshot_began();
        backlog.logged(6000);
        backlog.snapshot_failed();
        assert_eq!(state(&backlog), (false, false), "no loop of attempts, and no endless wait");
    }
}
