//! Readmission: how a leader restores the vote of a member that has lost its disk.
//!
//! 1. The member reports that it is *lost* (it has lost its disk). It follows the leader, but does
//!    not count for commits or reads.
//! 2. The leader appends a no-op, so that the log has an entry that was created after the disk was
//!    lost.
//! 3. When the other members have committed the no-op and the member has it too, the leader
//!    readmits the member.
//!
//! After step 3 the member holds every committed entry. A vote that the member cast before the loss
//! can no longer decide an election: the candidate that received the vote lacks the no-op, and
//! every quorum includes a voter that holds the no-op and so refuses that candidate.

use super::Leader;
use crate::core::CommonMemberState;
use crate::log::EntryPayload;
use crate::progress::ReadmissionStage;
use broadcast::Output;
use replication::AdmissionMessage;

impl Leader {
    /// Records which connected members report that they may vote.
    pub(super) fn refresh_voting_rights(&mut self, state: &CommonMemberState) {
        for (node, progress) in &mut self.peers {
            if let Some(link) = state.links.link_to(*node) {
                progress.votes = state.links.peer_may_vote(link);
            }
        }
    }

    /// Takes the next step for each connected member that is lost.
    pub(super) fn advance_readmissions(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        self.refresh_voting_rights(state);
        self.reviews_votes = false;
        for (node, progress) in &mut self.peers {
            let Some(link) = state.links.link_to(*node).filter(|_| !progress.votes) else {
                progress.readmission = ReadmissionStage::NotBegun;
                continue;
            };
            match progress.readmission {
                ReadmissionStage::NotBegun => {
                    state.append_control_entry(EntryPayload::NoOp, out);
                    progress.readmission = ReadmissionStage::Awaits(state.log.last_index());
                }
                ReadmissionStage::Awaits(index)
                    if index <= state.log.committed().min(progress.matched) =>
                {
                    state.links.send_note(
                        link,
                        AdmissionMessage::Readmission { period: state.term },
                        out,
                    );
                    progress.readmission = ReadmissionStage::Sent(index);
                }
                ReadmissionStage::Awaits(_) | ReadmissionStage::Sent(_) => {}
            }
            self.reviews_votes |= matches!(progress.readmission, ReadmissionStage::Awaits(_));
        }
    }
}
