//! The invariants about what a member applies before its own disk has it.
//!
//! A member may do that only with transactions that a quorum has on disk, which `check_applied`
//! verifies, and only for a limited time. No snapshot may get ahead of the log.

use crate::events::{Step, World};
use sim_kit::checker::Violation;

impl World {
    /// The last entry that the member has applied while it served, if it is not durable there.
    pub(crate) fn unsynced_entry(&self, member: usize, applied: i64) -> Option<i64> {
        let site = &self.sites[member];
        let entry = self.ledger.entry_in(applied, site.tip);
        Some(entry).filter(|entry| *entry > site.durable && applied as u32 != 0)
    }

    /// Checks that the member does not apply more than it may. Otherwise a client could see a write
    /// that a crash then undoes, or be served by a member that stores nothing.
    pub(crate) fn check_gate(&mut self, member: usize) -> Step {
        let Some(applied) = self.sites[member].host.as_ref().map(super::Host::last) else {
            return Ok(());
        };
        let entry = self.unsynced_entry(member, applied).filter(|_| self.sites[member].serves());
        let (now, (time_max, _)) = (self.local(member), self.options.run_ahead());
        let needs_own_disk = self.options.ensemble.is_none() || self.options.orders_requests();
        let site = &mut self.sites[member];
        let Some(host) = &mut site.host else { return Ok(()) };
        host.ahead_since.take_if(|(oldest, _)| entry.is_none() || *oldest <= site.durable);
        let Some(entry) = entry.filter(|_| applied != host.seen) else { return Ok(()) };
        let (_, since) = *host.ahead_since.get_or_insert((entry, now));
        self.reached.applied_before_sync += 1;
        let rule = match needs_own_disk {
            true => "gate",
            false if now.since(since) > time_max => "gate.limit",
            false => return Ok(()),
        };
        let what =
            format!("{} has applied {applied:#x}, durable is {:#x}", site.node.0, site.durable);
        Err(Violation::new(rule, what))
    }

    /// Checks a snapshot that is being finished. `unsynced` is the last entry that it may have, if
    /// that was not durable when the tree was read.
    pub(crate) fn check_snapshot_end(&self, member: usize, unsynced: Option<i64>) -> Step {
        let site = &self.sites[member];
        let Some(entry) = unsynced.filter(|entry| *entry > site.durable) else { return Ok(()) };
        let what =
            format!("a snapshot of {} may have {entry:#x}, which its log lacks", site.node.0);
        Err(Violation::new("gate.snapshot", what))
    }
}
