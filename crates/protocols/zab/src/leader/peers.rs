//! The state that a leader keeps per learner, and that a follower keeps per observer that it
//! serves.

use super::catch_up::CatchUpProgress;
use super::sync::SyncPlan;
use crate::core::CommonMemberState;
use crate::identity::EnsembleIdentity;
use base::{NodeId, Time, Zxid};
use broadcast::{InboundFrameBuffer, LinkId, Output};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The state of one learner connection.
#[derive(Clone, Debug, Hash)]
pub(crate) struct LearnerConnection {
    /// The learner's id. Meaningless before the stage `Registered`.
    pub(crate) node: NodeId,
    pub(crate) stage: LearnerStage,
    /// Received bytes that do not form a whole packet yet.
    pub(crate) inbound: InboundFrameBuffer,
    /// Whether it has joined as an observer, and so acknowledges no proposals.
    pub(crate) is_observer: bool,
    /// The ensemble identity that the learner sent; `None` if it keeps none.
    pub(crate) identity: Option<EnsembleIdentity>,
    /// Whether the learner has sent a report about its history.
    pub(crate) has_reported: bool,
    /// When the learner last sent data, or connected.
    pub(crate) last_contact: Time,
    /// The zxid up to which the learner has acknowledged that its log is on disk. This
    /// acknowledgement counts toward quorums once the learner reaches the stage `Installed`.
    pub(crate) acknowledged: Zxid,
    /// The end of the history that the learner was sent when it joined. Its `Ack` of NEWLEADER
    /// covers that history.
    pub(crate) synced_upto: Zxid,
    /// Whether the learner was sent a snapshot. Snapshots and DIFFs have separate concurrency
    /// limits.
    pub(crate) was_sent_snapshot: bool,
    /// The rounds of the outstanding pings, oldest first. Responses arrive in order.
    pub(crate) pings: VecDeque<u64>,
    /// The round of the last ping that the learner responded to. See `reads`.
    pub(crate) acked_ping_round: u64,
    /// A proposal that the learner must acknowledge within `syncLimit`, and the time at which that
    /// timeout started.
    pub(crate) awaited_ack: Option<(Zxid, Time)>,
    /// `None` unless the learner is catching up.
    pub(crate) catch_up: Option<CatchUpProgress>,
}

/// The stages of a learner, in order. From `Synced` on, it receives all new entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum LearnerStage {
    /// The learner has connected but not identified itself.
    Unidentified,
    /// It has sent FOLLOWERINFO or OBSERVERINFO, and waits for the epoch.
    Registered,
    /// It was sent LEADERINFO, and has not promised the epoch yet.
    EpochOffered,
    /// It has promised the epoch and waits for the missing entries. Its history ends at this zxid.
    Promised(Zxid),
    /// Like `Promised`, while the host reads the log for this learner.
    ReadingLog(Zxid),
    /// It was sent the missing entries and NEWLEADER, and has not acknowledged them yet.
    Synced,
    /// It has the history and the epoch on its disk, and waits for UPTODATE.
    Installed,
    /// It serves clients.
    Active,
}

impl LearnerConnection {
    fn new(now: Time) -> LearnerConnection {
        LearnerConnection {
            node: NodeId(0),
            stage: LearnerStage::Unidentified,
            inbound: InboundFrameBuffer::default(),
            is_observer: false,
            identity: None,
            has_reported: false,
            last_contact: now,
            acknowledged: Zxid::ZERO,
            synced_upto: Zxid::ZERO,
            was_sent_snapshot: false,
            pings: VecDeque::new(),
            acked_ping_round: 0,
            awaited_ack: None,
            catch_up: None,
        }
    }

    /// Whether the learner is sent everything that is proposed or committed from now on.
    pub(crate) fn receives_new_entries(&self) -> bool {
        self.stage >= LearnerStage::Synced
    }

    /// Warns if the learner is given up while it receives or stores the history.
    pub(crate) fn warn_if_sync_timed_out(&self, state: &CommonMemberState, out: &mut Vec<Output>) {
        if self.stage == LearnerStage::Synced {
            state.log_sync_timeout(self.node, out);
        }
    }

    /// Whether the learner's acknowledgements count toward quorums: it is a follower that has the
    /// initial history.
    pub(crate) fn counts_for_quorum(&self) -> bool {
        self.stage >= LearnerStage::Installed && !self.is_observer
    }
}

/// All learners by link.
pub(crate) type LearnersByLink = BTreeMap<LinkId, LearnerConnection>;

/// Adds a new connection, or closes it if there are too many.
pub(crate) fn accept_connection(
    learners: &mut LearnersByLink,
    link: LinkId,
    now: Time,
    out: &mut Vec<Output>,
) {
    if learners.len() >= LEARNERS_MAX {
        return out.push(Output::Close { link });
    }
    learners.insert(link, LearnerConnection::new(now));
}

/// The connections that have been silent for too long, each with the duration of its silence.
///
/// An observer master uses this function too. Its observers skip the stages `Registered` and
/// `Installed`, so none of them is exempt, and `syncLimit` applies once they are `Active`.
pub(crate) fn timed_out_links(
    state: &CommonMemberState,
    learners: &LearnersByLink,
    now: Time,
) -> Vec<(LinkId, Duration)> {
    let overdue = |(link, learner): (&LinkId, &LearnerConnection)| {
        let joined = learner.stage >= LearnerStage::Installed;
        let limit = if joined { state.limits.sync_time() } else { state.limits.init_time() };
        let silence = now.since(learner.last_contact);
        // A registered learner is exempt from the timeout: it has nothing to send until a quorum
        // has connected.
        (learner.stage != LearnerStage::Registered && silence > limit).then_some((*link, silence))
    };
    learners.iter().filter_map(overdue).collect()
}

/// The connection of a member.
fn link_of_member(learners: &LearnersByLink, node: NodeId) -> Option<LinkId> {
    let named = |learner: &LearnerConnection| {
        learner.stage > LearnerStage::Unidentified && learner.node == node
    };
    learners.iter().find(|(_, learner)| named(learner)).map(|(link, _)| *link)
}

/// Whether too many transfers of the kind that `plan` needs (snapshot or DIFF) are already in
/// progress. If so, an observer must wait.
pub(crate) fn has_too_many_syncs(
    state: &CommonMemberState,
    learners: &LearnersByLink,
    plan: SyncPlan,
) -> bool {
    let is_state = match plan {
        SyncPlan::Snap => true,
        SyncPlan::Diff { .. } | SyncPlan::Trunc { .. } => false,
        SyncPlan::ReadLog => return false, // which limit applies is known only after the log is read
    };
    let limits = &state.limits;
    let most = if is_state { limits.snapshots_max } else { limits.differences_max };
    let sent = |learner: &&LearnerConnection| {
        learner.stage == LearnerStage::Synced && learner.was_sent_snapshot == is_state
    };
    learners.values().filter(sent).count() >= most
}

/// Finds the old connection of a reconnecting member, which the new connection replaces.
///
/// # Errors
/// If another server uses the same id. That is the case if the id is this member's own, or if the
/// old connection received data within the given time.
pub(crate) fn replaced_link(
    state: &CommonMemberState,
    learners: &LearnersByLink,
    who: NodeId,
    (now, within): (Time, Duration),
) -> Result<Option<LinkId>, String> {
    if who == state.me {
        return Err(format!("another server has the same id {}", who.0));
    }
    let Some(old) = link_of_member(learners, who) else { return Ok(None) };
    let heard = learners.get(&old).map_or(now, |learner| learner.last_contact);
    if now.since(heard) < within {
        return Err(format!("server {} already has a live connection", who.0));
    }
    Ok(Some(old))
}

/// The maximum number of connections on the quorum port, and on the observer port.
const LEARNERS_MAX: usize = 1024;
