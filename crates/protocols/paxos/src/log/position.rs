//! Log positions whose votes may already be compacted away.

use crate::ballot::Ballot;
use crate::members::MembersAndQuorums;
use crate::value::{SlotPayload, SlotValue, read_ballot, read_bounded_numbers};
use base::Zxid;
use broadcast::LogBase;
use bytes::Bytes;
use replication::Configuration;
use replication::frames::read_u8;

/// A position in the delivery order, with enough information to decide whether the next value is
/// void.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct DeliveryPosition {
    /// The zxid of the last item that is not void.
    pub at: Zxid,
    /// The ballot that first proposed the value at this position; `None` if the value is void.
    pub origin: Option<Ballot>,
}

impl DeliveryPosition {
    /// Advances over the next slot's value. Returns false if the value is void.
    pub(crate) fn advance<I>(&mut self, value: &SlotValue<I>) -> bool {
        let follows = self.origin == Some(value.origin);
        let counts = match value.payload {
            SlotPayload::NoOp => true,
            SlotPayload::Quorum(_) => follows,
            SlotPayload::Item(_) => {
                follows && (value.at == self.at.next() || value.at == Zxid::ZERO)
            }
        };
        self.origin = counts.then_some(value.origin);
        if counts && value.item().is_some() {
            self.at = value.at;
        }
        counts
    }
}

/// The encoded base for a log that begins with an imported state.
///
/// That state occupies slot 1. No member can send that slot as a value, so a member with an empty
/// log receives a snapshot.
#[must_use]
pub fn imported_state_base(configuration: Configuration) -> Bytes {
    let members = MembersAndQuorums { configuration, accept: 0 };
    SlotPosition { slot: 1, ..SlotPosition::default() }.encode(0, &members).configuration
}

/// A slot and its position in the order, which together can serve as a log base.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct SlotPosition {
    /// The log continues after this slot.
    pub slot: u64,
    /// The position in the order at this slot.
    pub delivery: DeliveryPosition,
}

impl SlotPosition {
    /// Advances by one slot, which holds this value.
    pub(crate) fn advance<I>(&mut self, value: &SlotValue<I>) {
        self.slot += 1;
        self.delivery.advance(value);
    }

    /// The round of the slot's value, as stored in journal records.
    pub(crate) fn ballot_round(&self) -> u64 {
        self.delivery.origin.map_or(0, |origin| origin.round)
    }

    /// Encodes the base for an on-disk log whose records start after record number `index`.
    pub(crate) fn encode(&self, index: u64, members: &MembersAndQuorums) -> LogBase {
        let mut state = Vec::new();
        self.put(&mut state);
        members.encode(&mut state);
        LogBase {
            index,
            period: self.ballot_round(),
            at: self.delivery.at,
            configuration: state.into(),
        }
    }

    /// Decodes a base of this engine's journal.
    ///
    /// # Errors
    /// If the base is malformed, for example because another engine wrote it.
    pub fn decode(base: &LogBase) -> Result<(SlotPosition, MembersAndQuorums), String> {
        let mut rest = &base.configuration[..];
        let position = SlotPosition::read(&mut rest, base.at).map_err(str::to_owned)?;
        Ok((position, MembersAndQuorums::decode(rest).map_err(|error| error.to_string())?))
    }

    /// Appends the slot and the origin; the zxid is stored separately.
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        let origin = self.delivery.origin.unwrap_or_default();
        out.push(u8::from(self.delivery.origin.is_some()));
        replication::frames::put_words(out, &[self.slot, origin.round, origin.node.0]);
    }

    pub(crate) fn read(bytes: &mut &[u8], at: Zxid) -> Result<SlotPosition, &'static str> {
        let counts = read_u8(bytes)? != 0;
        let [slot] = read_bounded_numbers(bytes)?;
        let ballot = read_ballot(bytes)?;
        let origin = counts.then_some(ballot);
        Ok(SlotPosition { slot, delivery: DeliveryPosition { at, origin } })
    }
}
