//! The in-memory state of a server, all of which is lost in a crash.

use crate::connections::ServerSideConnection;
use crate::faulty_disk::FaultyDisk;
use crate::peers::PendingDiskRead;
use crate::session_expiry::LastSessionContact;
use crate::shared::SharedState;
use crate::snapshots::SnapshotProgress;
use crate::transfers::OutgoingStateTransfer;
use base::{ConnectionId, Time};
use broadcast::LinkId;
use keeper::SubmissionQueue;
use node::{Member, MemberJournal};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A running member, with everything that its server keeps in memory for it.
pub(crate) struct LiveServerState {
    pub(crate) shared: SharedState,
    pub(crate) member: Member<SharedState>,
    /// `None` once the journal has failed.
    pub(crate) journal: Option<MemberJournal<FaultyDisk>>,
    pub(crate) inbox: SubmissionQueue,
    /// Link events that have not been delivered to the member yet.
    pub(crate) link_events: VecDeque<sim_kit::net::MemberLinkEvent>,
    /// The snapshot in progress, and where the log ended at its previous step.
    pub(crate) snapshot: Option<(SnapshotProgress, i64)>,
    /// Lets the snapshot in progress replace interim ones.
    pub(crate) replacement: Option<storage::InterimReplacement>,
    /// The snapshots since the start that were not interim ones.
    pub(crate) permanent_snapshots: BTreeSet<base::Zxid>,
    /// State transfers in progress to other members.
    pub(crate) transfers: BTreeMap<LinkId, OutgoingStateTransfer>,
    /// When a slow disk began to write the snapshot of a received tree.
    pub(crate) install_began: Option<base::Time>,
    /// Disk reads that the member has requested.
    pub(crate) reads: VecDeque<PendingDiskRead>,
    pub(crate) server_ends: BTreeMap<ConnectionId, ServerSideConnection>,
    /// The number of accepted connections. Connection ids are derived from this count.
    pub(crate) accepted_count: u32,
    /// The time of the last contact with each session's client.
    pub(crate) contacts: BTreeMap<i64, LastSessionContact>,
    /// The sessions whose expiry was checked when the member decided it.
    pub(crate) checked_expiries: BTreeSet<i64>,
    /// Since when the member expires the ensemble's sessions, by its own clock.
    pub(crate) expires_sessions_since: Option<Time>,
    /// With an engine that orders requests: when the member last executed a request that opened or
    /// resumed each session, by its own clock.
    pub(crate) resumed_at: BTreeMap<i64, Time>,
    /// How many transactions in a row the member has applied that could have shown it that its tree
    /// was altered.
    pub(crate) missed_mismatches: usize,
    /// Whether an fsync of the journal is in progress.
    pub(crate) is_syncing: bool,
    /// The time of the scheduled cycle, if there is one.
    pub(crate) cycle_at: Option<Time>,
    pub(crate) disk_failed: bool,
    /// Whether a snapshot could not be written.
    pub(crate) snapshot_failed: bool,
    /// The last zxid that the simulator has checked against the decided order.
    pub(crate) last_checked_zxid: i64,
    /// Whether the member was serving clients when `last_checked_zxid` was checked.
    pub(super) served: bool,
    /// The oldest entry that the member has applied and not synced, and when it did that.
    pub(super) ahead_since: Option<(i64, Time)>,
}

impl LiveServerState {
    /// The host of a member that has just started.
    pub(crate) fn new(
        shared: SharedState,
        member: Member<SharedState>,
        journal: MemberJournal<FaultyDisk>,
        contacts: BTreeMap<i64, LastSessionContact>,
    ) -> LiveServerState {
        LiveServerState {
            shared,
            member,
            journal: Some(journal),
            inbox: SubmissionQueue::default(),
            link_events: VecDeque::new(),
            snapshot: None,
            replacement: None,
            permanent_snapshots: BTreeSet::new(),
            transfers: BTreeMap::new(),
            install_began: None,
            reads: VecDeque::new(),
            server_ends: BTreeMap::new(),
            accepted_count: 0,
            contacts,
            checked_expiries: BTreeSet::new(),
            expires_sessions_since: None,
            resumed_at: BTreeMap::new(),
            missed_mismatches: 0,
            is_syncing: false,
            cycle_at: None,
            disk_failed: false,
            snapshot_failed: false,
            last_checked_zxid: 0,
            served: false,
            ahead_since: None,
        }
    }

    /// The last zxid in the member's tree.
    pub(crate) fn last_zxid(&self) -> i64 {
        self.shared.0.borrow().tree.last_zxid().0
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.inbox.is_empty() && !self.is_syncing && self.snapshot.is_none()
    }
}
