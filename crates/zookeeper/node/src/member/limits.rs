//! The limits that a host sets on a member, according to its memory.

use super::Member;
use crate::backlog::LogSinceSnapshot;
use crate::engines::MemberEngine;
use crate::shared::SharedTreeAccess;
use broadcast::LogSlot;
use keeper::WriteLimits;

impl<S: SharedTreeAccess> Member<S> {
    /// Sets the limits on the writes that this member proposes.
    pub fn set_write_limits(&mut self, limits: WriteLimits) {
        self.keeper.set_write_limits(limits);
    }

    /// Limits the bytes of log that no snapshot covers, which the next start must load or replay.
    /// The member takes a snapshot at half the limit. The host must enforce the limit itself:
    /// see [`Member::is_log_full`]. By default there is no limit.
    pub fn set_log_backlog_max(&mut self, bytes_max: u64) {
        self.backlog.set_bytes_max(bytes_max);
    }

    /// Has the member take an interim snapshot after at most this many bytes of log, so that the
    /// host can remove older log from a small disk. By default there is no such limit.
    pub fn set_snapshot_interval_max(&mut self, bytes_max: u64) {
        self.backlog.set_interval_max(bytes_max);
    }

    /// Whether the host should delay large writes until a snapshot is complete.
    #[must_use]
    pub fn is_log_full(&self) -> bool {
        self.backlog.is_full()
    }

    /// Whether the host should also delay the messages of other members until then.
    #[must_use]
    pub fn is_log_overfull(&self) -> bool {
        self.backlog.is_overfull()
    }
}

/// The backlog of a member that starts with these slots.
pub(super) fn initial_log_backlog(
    slots: Vec<LogSlot>,
    engine: &dyn MemberEngine,
) -> LogSinceSnapshot {
    let mut backlog = LogSinceSnapshot::new();
    for slot in slots {
        engine.each_item(&slot, &mut |_, item| backlog.record_logged(item.len() as u64));
        backlog.slot_logged(slot.index);
    }
    backlog
}
