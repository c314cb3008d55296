//! What the adapter [`super::journal_adapter`] needs from Raft, Paxos and Totem.

#[cfg(doc)]
use super::MemberEngine;
use base::{NodeId, Time, Zxid};
use broadcast::{LinkId, LogSlot, OrderingMode, Output};
use replication::{Configuration, MeshEngine};
use std::collections::BTreeMap;
use std::fmt;
use trace::view::{LogEntryDescription, RoleDescription, SummarizeItem};

/// An engine with an elected leader, with the queries that the service needs beyond the contract.
pub(super) trait JournalEngine: MeshEngine + fmt::Debug + Send {
    /// Whether the engine orders transactions or requests.
    const ORDER: OrderingMode = OrderingMode::Transactions;

    /// Whether the journal records which of its entries are committed.
    const STORES_COMMIT_POSITION: bool = false;

    /// Notifies the engine that the service has applied a reconfiguration. Only needed by engines
    /// that cannot recognize a reconfiguration in a log entry.
    fn reconfigure(&mut self, target: Configuration) {
        let _ = target;
    }

    /// Withdraws the last [`JournalEngine::reconfigure`].
    fn cancel_reconfiguration(&mut self) {}

    /// Notifies the engine that the service has applied everything up to `at`.
    fn applied(&mut self, now: Time, at: Zxid, out: &mut Vec<Output>) {
        let _ = (now, at, out);
    }

    /// Whether the membership in effect consists of exactly these members. Only for engines that
    /// implement [`JournalEngine::reconfigure`].
    fn has_members(&self, named: &Configuration) -> bool {
        let _ = named;
        true
    }

    /// As [`MemberEngine::replica`].
    fn replica(&self) -> Option<&totem::replica::Replica> {
        None
    }

    /// As [`MemberEngine::replica_mut`].
    fn replica_mut(&mut self) -> Option<&mut totem::replica::Replica> {
        None
    }

    /// The member's current status. It copies the configuration.
    fn engine_status(&self) -> EngineStatus;

    /// As [`MemberEngine::view`].
    fn view(&self) -> RoleDescription;

    /// As [`MemberEngine::log_view`].
    fn log_view(&self, _count: u64, _: SummarizeItem) -> Option<Vec<LogEntryDescription>> {
        None
    }

    /// The leader, if the member knows one. This may be the member itself.
    fn leader(&self) -> Option<NodeId>;

    /// The last zxid that the member knows to be decided.
    fn committed_zxid(&self) -> Zxid;

    /// The follower on this connection, and the zxid up to which the follower's log matches this
    /// leader's.
    fn learner(&self, link: LinkId) -> Option<(NodeId, Zxid)>;

    /// See [`MemberEngine::peer`].
    fn peer(&self, link: LinkId) -> Option<NodeId> {
        self.learner(link).map(|(node, _)| node)
    }

    /// Whether the log has no change of members after this position, which was delivered last. Only
    /// for engines that recognize a reconfiguration in a log entry.
    fn has_delivered_members(&self, delivered: Zxid) -> bool {
        self.committed_zxid() == delivered
    }

    /// Whether a reconfiguration is possible now.
    fn may_reconfigure(&self) -> bool;

    /// Calls `take` for each transaction that a journal record holds.
    fn each_item(record: &LogSlot, take: &mut dyn FnMut(Zxid, &[u8])) {
        record.entries().for_each(|(at, item)| take(at, item));
    }
}

/// The engine-independent status of a member.
#[derive(Clone, Debug)]
pub(super) struct EngineStatus {
    pub(super) role: EngineRole,
    /// Whether its service may serve clients.
    pub(super) serving: bool,
    /// The configuration in effect according to the log.
    pub(super) configuration: Configuration,
    /// On a leader: each other member's progress, and whether it is in sync.
    pub(super) followers: BTreeMap<NodeId, (u64, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EngineRole {
    Leader,
    Follower,
    /// The member is a candidate in an election.
    Candidate,
    Silent,
}
