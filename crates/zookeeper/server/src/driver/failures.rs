//! How the driver handles a write that has failed, and a member that cannot continue.

use super::MemberDriver;
use crate::status::disk_failure::DiskFailure;
use node::Input;

impl MemberDriver {
    /// Handles a snapshot that could not be written, before the member learns of it.
    ///
    /// If the snapshot holds a state received from another member, this member cannot continue
    /// without it. Fetching that state again would only fill the disk again, so the member waits
    /// for space as after a failed log write.
    pub(crate) fn snapshot_failed(&mut self, error: &storage::Error) {
        if self.is_installing
            && self.journal.is_some()
            && DiskFailure::from_error(error).full_dir.is_some()
        {
            self.disk_failed(error);
            self.peers.flush();
        }
    }

    /// Stops driving the member, and tells the program that runs the server.
    pub(super) fn stop_with_failure(&mut self, reason: String) {
        if self.has_stopped {
            return;
        }
        tracing::error!(reason, "stopping: the member cannot continue");
        if self.member.is_tree_discarded() && self.journal.is_some() {
            self.failure.mark_transient();
        }
        self.stop_member();
        self.failure.report(reason);
    }

    /// Stops the member for good: it writes nothing more.
    pub(super) fn stop_member(&mut self) {
        self.has_stopped = true;
        self.stop_writing();
    }

    fn stop_writing(&mut self) {
        // Dropping an earlier failed journal here could block on the disk.
        self.failed_journal = self.failed_journal.take().or(self.journal.take());
        self.log_waiter = None;
    }

    /// Stops writing, and tells the member.
    pub(super) fn disk_failed(&mut self, error: &storage::Error) {
        self.stop_writing();
        self.update_counters(|counters| counters.unrecoverable_error_count += 1);
        let mut failure = DiskFailure::from_error(error);
        if self.member.keeper().diverged_at().is_some() {
            // The mark that keeps a restart from using the diverged tree may not have been written.
            failure.full_dir = None;
            failure.reason.push_str(", and the tree differs from the ensemble's");
        }
        failure.publish(&self.published);
        self.handle_input(Input::DiskFailed { reason: error.to_string() });
    }
}
