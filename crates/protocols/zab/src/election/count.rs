//! Vote counting: which members agree with a vote, and whether the leader that they report can be
//! followed.

use super::vote::ReceivedVote;
use crate::core::CommonMemberState;
use base::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use wire::quorum::ServerState;

/// The last vote received from each voter.
pub(crate) type VotesByVoter = BTreeMap<NodeId, ReceivedVote>;

/// The voters that agree with this vote.
pub(crate) fn supporters(votes: &VotesByVoter, heard: &ReceivedVote) -> BTreeSet<NodeId> {
    votes
        .iter()
        .filter(|(_, vote)| vote.supports_same_leader(heard))
        .map(|(node, _)| *node)
        .collect()
}

/// Whether `leader` itself confirms that it leads, as other members have reported. Without this
/// check, this member could follow a leader whose failure the others have not detected yet.
pub(crate) fn is_confirmed_by_leader(
    state: &CommonMemberState,
    votes: &VotesByVoter,
    leader: NodeId,
    round: i64,
) -> bool {
    if leader == state.me {
        return state.round == round;
    }
    votes.get(&leader).is_some_and(|vote| vote.state == ServerState::Leading)
}
