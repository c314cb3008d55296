//! Votes and their order.

use crate::core::CommonMemberState;
use crate::ensemble::{to_node_id, to_server_id};
use crate::state::PeerHistoryReport;
use base::{NodeId, Zxid};
use bytes::Bytes;
use jute::Encode;
use wire::quorum::{NOTIFICATION_VERSION, Notification, ServerState};

/// A candidate for leader, with the last zxid and the epoch of its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Vote {
    pub(crate) leader: NodeId,
    pub(crate) zxid: Zxid,
    pub(crate) epoch: i64,
}

impl Vote {
    /// The placeholder for a member that has no vote. Every other vote is better.
    pub(crate) const NONE: Vote =
        Vote { leader: to_node_id(i64::MIN), zxid: Zxid(i64::MIN), epoch: i64::MIN };

    /// A member's vote for itself. A member has no vote if it is not a voter, if its state is
    /// unusable, or if it has lost its disk and thus its promises. Nor has it one if it may not
    /// found an ensemble, or its history conflicts with another voter's.
    pub(crate) fn for_self(state: &CommonMemberState) -> Vote {
        if !state.ensemble.am_voter() || state.wants_snapshot || state.is_lost() {
            return Vote::NONE;
        }
        if state.must_not_found() || state.has_history_conflict() {
            return Vote::NONE;
        }
        let (epoch, zxid) = state.history_rank();
        Vote { leader: state.me, zxid, epoch }
    }

    /// Whether this vote is better than `other`, comparing by epoch, then last zxid, then id. There
    /// are two exceptions. This vote never wins if its candidate has zero weight, or is missing
    /// from some voter's configuration file and from the lists in force. And this vote wins
    /// regardless of the ids if the histories are equal and only the other candidate is missing
    /// from a file.
    pub(crate) fn beats(&self, other: &Vote, state: &CommonMemberState) -> bool {
        let is_listed = |vote: &Vote| {
            state.ensemble.committed.is_voter(to_server_id(vote.leader))
                && state.peer_voter_lists.is_voter_in_all(vote.leader)
        };
        let is_in_force =
            state.ensemble.active_voter_lists().lists.iter().any(|it| it.contains(self.leader));
        let rank =
            |vote: &Vote| (vote.epoch, vote.zxid, is_listed(vote), to_server_id(vote.leader));
        state.ensemble.may_lead(self.leader)
            && (is_listed(self) || is_in_force)
            && rank(self) > rank(other)
    }
}

/// A vote received from another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ReceivedVote {
    pub(crate) vote: Vote,
    /// The sender's round. Votes of looking members are compared only within the same round.
    pub(crate) round: i64,
    pub(crate) state: ServerState,
    /// The message version. Members of old releases send 0, and the epochs in their votes cannot be
    /// compared.
    pub(crate) version: i32,
}

impl ReceivedVote {
    pub(crate) fn from_wire(notification: &Notification<'_>) -> ReceivedVote {
        ReceivedVote {
            vote: Vote {
                leader: to_node_id(notification.leader),
                zxid: Zxid(notification.zxid),
                epoch: notification.peer_epoch,
            },
            round: notification.election_epoch,
            state: notification.state,
            version: notification.version,
        }
    }

    pub(crate) fn is_looking(&self) -> bool {
        self.state == ServerState::Looking
    }

    /// What this vote shows about its sender, given the report that came with it. Without a report,
    /// only a vote for the sender itself shows its history.
    pub(crate) fn sender_report(
        &self,
        from: NodeId,
        sent: Option<PeerHistoryReport>,
    ) -> Option<PeerHistoryReport> {
        let Vote { leader, zxid, epoch } = self.vote;
        let report =
            sent.or_else(|| (leader == from).then(|| PeerHistoryReport::inferred(epoch, zxid)))?;
        Some(if self.state == ServerState::Leading { report.of_leader() } else { report })
    }

    /// Whether both votes count for the same leader. Votes of looking members must be equal.
    /// Members that already have a leader may have joined it at different times, so their zxids and
    /// rounds may differ.
    pub(crate) fn supports_same_leader(&self, other: &ReceivedVote) -> bool {
        if self.is_looking() || other.is_looking() {
            return self.vote == other.vote && self.round == other.round;
        }
        if (self.version == 0) != (other.version == 0) {
            return self.vote.leader == other.vote.leader;
        }
        self.vote.leader == other.vote.leader && self.vote.epoch == other.vote.epoch
    }
}

/// Encodes a notification with this vote and this member's configuration, report, settings and
/// identity.
pub(crate) fn encode_notification(
    member_state: &CommonMemberState,
    vote: &Vote,
    round: i64,
    state: ServerState,
) -> Bytes {
    let text = member_state.ensemble.committed.to_string();
    let notification = Notification {
        state,
        leader: to_server_id(vote.leader),
        zxid: vote.zxid.0,
        election_epoch: round,
        peer_epoch: vote.epoch,
        version: NOTIFICATION_VERSION,
        config: Some(&text),
    };
    let mut message = Vec::new();
    notification.encode(&mut message);
    member_state.put_history_report(&mut message);
    member_state.settings.append_suffix(&mut message);
    member_state.put_identity(&mut message);
    let mut frame = Vec::new();
    jute::put_buffer(&mut frame, Some(&message));
    Bytes::from(frame)
}
