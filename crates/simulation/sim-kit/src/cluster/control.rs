//! The actions and queries of tests.

use super::{Cluster, ClusterHarness, ClusterProtocol};
use base::NodeId;
use broadcast::{Input, RequestTag, ServingRole, UndeliveredOutcome};
use std::time::Duration;

impl<P: ClusterProtocol> Cluster<P> {
    /// The status that a member reports.
    #[must_use]
    pub fn status(&self, id: u64) -> P::Status {
        P::status(&self.members[&id].engine)
    }

    /// The member that claims to be primary in the latest period.
    pub fn primary(&self) -> Option<u64> {
        let primaries =
            self.members.iter().filter(|(_, m)| matches!(m.view, ServingRole::Primary { .. }));
        primaries.max_by_key(|(_, member)| P::period(&member.engine)).map(|(id, _)| *id)
    }

    /// Waits for a primary that all running members follow.
    pub fn wait_for_agreed_primary(&mut self) -> u64 {
        self.run_until("all serve", |cluster| {
            cluster.primary().is_some()
                && cluster.members.values().all(|m| P::is_serving(&m.engine))
        });
        self.primary().expect("there is a primary")
    }

    /// Waits for a primary.
    pub fn wait_for_primary(&mut self) -> u64 {
        self.run_until("a member is primary", |cluster| cluster.primary().is_some());
        self.primary().expect("there is a primary")
    }

    /// Waits for a primary, and transfers leadership to this member.
    pub fn make_primary(&mut self, id: u64) {
        let leader = self.wait_for_agreed_primary();
        if leader != id {
            self.feed_input(leader, Input::TransferRequested { to: NodeId(id) });
            self.run_until("it leads", |cluster| cluster.primary() == Some(id));
            self.wait_for_agreed_primary();
        }
    }

    /// The outcome of a proposal: `Some(None)` if it was delivered at the proposing member.
    pub fn proposal_outcome(&self, id: u64, tag: RequestTag) -> Option<Option<UndeliveredOutcome>> {
        self.members[&id].outcomes.get(&tag).copied()
    }

    /// The position that a read must wait for; `None` while the read is unanswered.
    pub fn read_position(&self, id: u64, tag: RequestTag) -> Option<i64> {
        self.members[&id].ready.get(&tag).map(|at| at.0)
    }

    /// The outcome of a refused read.
    pub fn refused_read(&self, id: u64, tag: RequestTag) -> Option<Option<UndeliveredOutcome>> {
        self.members[&id].refused.get(&tag).map(|outcome| Some(*outcome))
    }

    /// Removes and returns the events that a member has reported, as text.
    pub fn take_events(&mut self, id: u64) -> Vec<String> {
        let events = std::mem::take(&mut self.node_mut(id).events);
        events.into_iter().map(|event| trace::Event::Ensemble(event).to_string()).collect()
    }

    /// The reasons for which a member has refused connections.
    pub fn connection_refusals(&self, id: u64) -> Vec<&str> {
        let reasons = self.members[&id].events.iter().filter_map(|event| {
            let trace::EnsembleEvent::LinkRefused { reason, .. } = event else { return None };
            Some(reason.as_str())
        });
        reasons.collect()
    }

    /// Whether a member has refused a peer for this reason, or was refused for it.
    pub fn has_refusal(&self, id: u64, reason: trace::RefusalReason) -> bool {
        self.members[&id].events.iter().any(|event| {
            let trace::EnsembleEvent::Notice(notice) = event else { return false };
            let trace::OperatorNotice::Refused { refusal, .. } = notice else { return false };
            refusal.reason == reason
        })
    }

    /// Stops the automatic syncs of a disk.
    pub fn suspend_syncs(&mut self, id: u64) {
        self.disks.entry(id).or_default().syncs_suspended = true;
    }

    /// Syncs a disk and resumes its automatic syncs.
    pub fn resume_syncs(&mut self, id: u64) {
        self.disks.entry(id).or_default().syncs_suspended = false;
        self.run_until_idle();
    }

    /// Blocks both directions between two members. Packets are delayed, not lost.
    pub fn block_between(&mut self, one: u64, other: u64) {
        self.net.block(one, other);
        self.net.block(other, one);
    }

    /// Cuts a member off from all others.
    pub fn isolate(&mut self, id: u64) {
        let others: Vec<u64> = self.disks.keys().copied().filter(|other| *other != id).collect();
        others.into_iter().for_each(|other| self.block_between(id, other));
    }

    /// Removes all blocks and delivers the delayed packets.
    pub fn heal(&mut self) {
        self.net.unblock_all();
        self.run_until_idle();
    }

    /// Removes all blocks and resets all connections, so the delayed packets are lost.
    pub fn heal_and_reset_links(&mut self) {
        self.net.all_connections().into_iter().for_each(|conn| self.net.reset(conn));
        self.heal();
    }

    /// Pauses a member: its timers do not expire, and it receives nothing.
    pub fn pause(&mut self, id: u64) {
        self.node_mut(id).paused = true;
    }

    /// Resumes a paused member.
    pub fn resume(&mut self, id: u64) {
        self.node_mut(id).paused = false;
    }

    /// Expires the election timeout of this member only.
    pub fn expire_election_timeout(&mut self, id: u64) {
        let timeout = self.setup.election_timeout() * 2;
        self.advance_member_time(id, timeout);
    }

    /// Advances time, and runs the timers of this member only.
    pub fn advance_member_time(&mut self, id: u64, time: Duration) {
        self.now += time;
        self.feed_input(id, Input::TimerExpired);
    }
}
