//! What a leader knows of each learner, or a follower of each observer that it serves.

use super::sync::Plan;
use crate::core::Core;
use crate::identity::Identity;
use base::{NodeId, Time, Zxid};
use broadcast::Inbound;
use broadcast::LinkId;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// One learner, from its connection on.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Learner {
    /// Its id; meaningless before the stage `Registered`.
    pub(crate) node: NodeId,
    pub(crate) stage: Stage,
    /// Bytes that came and do not make a whole packet yet.
    pub(crate) inbound: Inbound,
    /// Whether it has joined as an observer, and so acknowledges no proposals.
    pub(crate) observes: bool,
    /// The identity with which it came; `None` if it keeps none.
    pub(crate) identity: Option<Identity>,
    /// When it was last heard, or connected.
    pub(crate) heard: Time,
    /// Up to where it has the log on its disk, by its acknowledgements. It counts for decisions
    /// from the stage `Installed` on.
    pub(crate) acknowledged: Zxid,
    /// The end of the history that it was sent when it joined; its `Ack` of NEWLEADER covers that.
    pub(crate) synced_upto: Zxid,
    /// Whether it was sent the whole state then, which counts for another limit than a difference.
    pub(crate) is_sent_state: bool,
    /// The rounds of the pings that it has not answered, oldest first: answers come in order.
    pub(crate) pings: VecDeque<u64>,
    /// The round of the last ping that it has answered; see `reads`.
    pub(crate) ponged: u64,
    /// A proposal that it must acknowledge within `syncLimit`, and when that time began.
    pub(crate) mark: Option<(Zxid, Time)>,
}

/// The steps of a learner, in order. From `Synced` on it gets everything that is new.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Stage {
    /// It has connected, and not said who it is.
    Nameless,
    /// It has sent FOLLOWERINFO or OBSERVERINFO, and waits for the epoch.
    Registered,
    /// It was sent LEADERINFO, and has not promised the epoch yet.
    Offered,
    /// It has promised the epoch. Its history ends at this zxid, and it waits for what it lacks.
    Promised(Zxid),
    /// The same, while the host reads the log for it.
    ReadingLog(Zxid),
    /// It was sent what it lacks and NEWLEADER, and has not acknowledged that.
    Synced,
    /// It has the history and the epoch on its disk, and waits for UPTODATE.
    Installed,
    /// It serves clients.
    Active,
}

impl Learner {
    pub(crate) fn new(now: Time) -> Learner {
        Learner {
            node: NodeId(0),
            stage: Stage::Nameless,
            inbound: Inbound::default(),
            observes: false,
            identity: None,
            heard: now,
            acknowledged: Zxid::ZERO,
            synced_upto: Zxid::ZERO,
            is_sent_state: false,
            pings: VecDeque::new(),
            ponged: 0,
            mark: None,
        }
    }

    /// Whether it is sent everything that is proposed or decided from now on.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.stage >= Stage::Synced
    }

    /// Whether its acknowledgements count for decisions: it is a follower that has the initial
    /// history.
    pub(crate) fn counts(&self) -> bool {
        self.stage >= Stage::Installed && !self.observes
    }
}

/// All learners by link.
pub(crate) type Learners = BTreeMap<LinkId, Learner>;

/// The connection of a member.
pub(crate) fn link_of(learners: &Learners, node: NodeId) -> Option<LinkId> {
    let named = |learner: &Learner| learner.stage > Stage::Nameless && learner.node == node;
    learners.iter().find(|(_, learner)| named(learner)).map(|(link, _)| *link)
}

/// Whether as many learners as allowed are being sent a state, or a difference if that is the plan.
/// An observer must wait then.
pub(crate) fn is_full(core: &Core, learners: &Learners, plan: Plan) -> bool {
    let is_state = match plan {
        Plan::Snap => true,
        Plan::Diff { .. } | Plan::Trunc { .. } => false,
        Plan::ReadLog => return false, // the log decides which of the two it will be
    };
    let limits = &core.limits;
    let most = if is_state { limits.snapshots_max } else { limits.differences_max };
    let sent =
        |learner: &&Learner| learner.stage == Stage::Synced && learner.is_sent_state == is_state;
    learners.values().filter(sent).count() >= most
}

/// The old connection of a member that connects again; the new one replaces it.
///
/// # Errors
/// If another server uses this id: it is this member's own, or the old connection was heard within
/// the given time.
pub(crate) fn taken_over(
    core: &Core,
    learners: &Learners,
    who: NodeId,
    (now, within): (Time, Duration),
) -> Result<Option<LinkId>, String> {
    if who == core.me {
        return Err(format!("another server has the same id {}", who.0));
    }
    let Some(old) = link_of(learners, who) else { return Ok(None) };
    let heard = learners.get(&old).map_or(now, |learner| learner.heard);
    if now.since(heard) < within {
        return Err(format!("server {} already has a live connection", who.0));
    }
    Ok(Some(old))
}
