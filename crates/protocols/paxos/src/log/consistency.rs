//! The log comparison between connecting members: the initial configuration and the last chosen
//! value.

use super::Log;
use crate::ballot::Ballot;
use crate::members::MembersAndQuorums;
use broadcast::{Output, Record};
use bytes::Bytes;
use replication::JournalSequencer;
use std::sync::Arc;

impl Log {
    /// The log's initial members; `None` once the base has advanced.
    pub(crate) fn initial_members(&self) -> Option<Bytes> {
        let (_, members) = self.members.front().filter(|(slot, _)| *slot == 0)?;
        let mut bytes = Vec::new();
        members.encode(&mut bytes);
        Some(bytes.into())
    }

    /// Replaces the initial configuration of an empty log. Returns whether it did.
    pub(crate) fn set_initial_members(
        &mut self,
        origin: &[u8],
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) -> bool {
        let Some(members) =
            MembersAndQuorums::decode(origin).ok().filter(|_| self.last_slot() == 0)
        else {
            return false;
        };
        journal.persist(Record::Base(self.base.encode(0, &members)), out);
        self.members = [(0, Arc::new(members))].into();
        true
    }

    /// The ballot in which the value in this slot was first proposed; `None` if that is not known
    /// any more.
    pub(crate) fn origin_ballot_at(&self, slot: u64) -> Option<Ballot> {
        if slot <= self.base.slot {
            return self.base.delivery.origin.filter(|_| slot == self.base.slot);
        }
        self.votes.from(slot).next().map(|vote| vote.value.origin)
    }
}
