//! How the service's items get into the log.
//!
//! Items that the service proposes together share one ring message. On every member, that message
//! becomes one log entry. The overhead of the log, the journal and the journal's checksums is thus
//! paid once per batch.

use super::epochs::EpochPhase;
use super::{Replica, frames};
use crate::{DeliveryGuarantee, contract};
use base::{Machine, NodeId, Time};
use broadcast::{ItemBatch, Output, Proposal, RequestTag};
use bytes::Bytes;
use replication::log::EntryPayload;

impl Replica {
    /// Submits the service's proposals to the ring. Outside an epoch they are dropped, and the
    /// service proposes them again in the next one.
    pub(super) fn propose(&mut self, now: Time, mut proposals: &[Proposal]) {
        let EpochPhase::Primary(epoch) = &self.phase else { return };
        let mut messages = Vec::new();
        while let Some(first) = proposals.first() {
            let (count, size) = next_batch_size(proposals);
            let (batch, rest) = proposals.split_at(count);
            let mut message = Vec::with_capacity(size + HEADERS_MAX);
            frames::put_proposed_header(&mut message, epoch.number);
            let start = message.len();
            ItemBatch::put(batch.iter().map(|proposal| &proposal.item), &mut message);
            let message = Bytes::from(message);
            let items =
                ItemBatch::read(message.slice(start..)).expect("they were written just now");
            self.proposed.push_back((first.context, items));
            messages.push((message, DeliveryGuarantee::Safe));
            proposals = rest;
        }
        self.ring.handle(now, contract::Input::Submitted(messages), &mut self.ring_outputs);
    }

    /// Appends a member's proposal that the ring has delivered.
    pub(super) fn append_delivered_proposal(
        &mut self,
        sender: NodeId,
        epoch: u64,
        items: ItemBatch,
        out: &mut Vec<Output>,
    ) {
        if !self.is_in_epoch(epoch) {
            return; // its service proposes them again
        }
        let own = self.proposed.pop_front_if(|_| sender == self.config.me);
        self.append_entry(epoch, EntryPayload::Items(items), own.map(|(tag, _)| tag), out);
    }

    /// Recovers the `RequestTag` of an entry in the epoch's history, if this member proposed the
    /// entry. This case arises if other members delivered the entry before the last ring broke, but
    /// this member did not. The service must learn that the entry is in the log, or it would
    /// propose the items again. A ring preserves each sender's order, so only the oldest pending
    /// proposal can match.
    pub(super) fn recover_own_context(&mut self, payload: &EntryPayload) -> Option<RequestTag> {
        let EntryPayload::Items(items) = payload else { return None };
        let own = self.proposed.pop_front_if(|(_, proposed)| proposed == items)?;
        Some(own.0)
    }
}

/// How many proposals from the start of the list share one entry, and their size in bytes. An entry
/// stores only the `RequestTag` of its first item, so the contexts must be consecutive.
fn next_batch_size(proposals: &[Proposal]) -> (usize, usize) {
    let (mut count, mut size) = (0, 0);
    for proposal in proposals {
        let more = proposal.item.len() + ItemBatch::OVERHEAD;
        let follows = proposal.context.0.checked_sub(proposals[0].context.0) == Some(count as u64);
        if count > 0 && (!follows || size + more > BATCH_BYTES_MAX) {
            break;
        }
        count += 1;
        size += more;
    }
    (count, size)
}

/// The maximum size of a batch, in bytes. A larger item gets an entry of its own.
pub(super) const BATCH_BYTES_MAX: usize = 16 << 10;
/// An upper bound on the headers before a message's first item, in bytes.
const HEADERS_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::{BATCH_BYTES_MAX, next_batch_size};
    use base::Zxid;
    use broadcast::{Proposal, RequestTag};

    #[test]
    fn batch_ends_at_its_size_limit_and_at_a_gap_in_the_contexts() {
        let count = |proposals: &[(u64, usize)]| {
            let proposal = |(mark, size): &(u64, usize)| {
                let (tag, item) = (RequestTag(*mark), vec![0; *size].into());
                Proposal { context: tag, at: Zxid::ZERO, item }
            };
            next_batch_size(&proposals.iter().map(proposal).collect::<Vec<_>>()).0
        };
        assert_eq!(count(&[(5, 1), (6, 0), (7, 9)]), 3);
        assert_eq!(count(&[(5, 1), (6, 1), (8, 1), (9, 1)]), 2);
        assert_eq!(count(&[(5, 1), (4, 1)]), 1);
        assert_eq!(count(&[(5, 1), (6, BATCH_BYTES_MAX)]), 1);
        assert_eq!(count(&[(5, 2 * BATCH_BYTES_MAX), (6, 1)]), 1);
    }
}
