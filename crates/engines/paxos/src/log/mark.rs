//! A position in the log whose votes need not be there any more, and what must be known of it.

use crate::ballot::Ballot;
use crate::members::Members;
use crate::value::{Payload, Value, numbers, read_ballot};
use base::Zxid;
use broadcast::Base;
use bytes::Bytes;
use replication::Configuration;
use replication::frames::byte;

/// What the order has come to with a slot: enough to say of the next value whether it counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Place {
    /// The zxid of the last item that counts.
    pub at: Zxid,
    /// The proposer of the value in that slot; `None` if that is void.
    pub origin: Option<Ballot>,
}

impl Place {
    /// The next slot holds this value. Returns whether it counts.
    pub(crate) fn take<I>(&mut self, value: &Value<I>) -> bool {
        let follows = self.origin == Some(value.origin);
        let counts = match value.payload {
            Payload::NoOp => true,
            Payload::Quorum(_) => follows,
            Payload::Item(_) => follows && (value.at == self.at.next() || value.at == Zxid::ZERO),
        };
        self.origin = counts.then_some(value.origin);
        if counts && value.item().is_some() {
            self.at = value.at;
        }
        counts
    }
}

/// What the engine writes where its log begins, for a log that begins with a state from elsewhere.
///
/// That state takes the place of slot 1. So a member whose log is empty lacks a slot that nobody can
/// send, and is given the state.
#[must_use]
pub fn beginning(configuration: Configuration) -> Bytes {
    let members = Members { configuration, accept: 0 };
    Mark { slot: 1, ..Mark::default() }.encode(0, &members).configuration
}

/// A slot, and what the order has come to there: where a log begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Mark {
    /// The log goes on behind it.
    pub slot: u64,
    /// What has come before.
    pub place: Place,
}

impl Mark {
    /// Goes on by one slot, which holds this value.
    pub(crate) fn advance<I>(&mut self, value: &Value<I>) {
        self.slot += 1;
        self.place.take(value);
    }

    /// The round of the slot's value, as records of the journal name it.
    pub(crate) fn period(&self) -> u64 {
        self.place.origin.map_or(0, |origin| origin.round)
    }

    /// Where the log on the disk begins: behind the record of this index.
    pub(crate) fn encode(&self, index: u64, members: &Members) -> Base {
        let mut state = Vec::new();
        self.put(&mut state);
        members.encode(&mut state);
        Base { index, period: self.period(), at: self.place.at, configuration: state.into() }
    }

    /// Reads a base of this engine's journal.
    ///
    /// # Errors
    /// If another engine has written it; the text says what is wrong with it.
    pub fn decode(base: &Base) -> Result<(Mark, Members), String> {
        let mut rest = &base.configuration[..];
        let mark = Mark::read(&mut rest, base.at).map_err(str::to_owned)?;
        Ok((mark, Members::decode(rest).map_err(|error| error.to_string())?))
    }

    /// Appends the slot and the origin; the zxid stands elsewhere.
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        let origin = self.place.origin.unwrap_or_default();
        out.push(u8::from(self.place.origin.is_some()));
        replication::frames::put_words(out, &[self.slot, origin.round, origin.node.0]);
    }

    pub(crate) fn read(bytes: &mut &[u8], at: Zxid) -> Result<Mark, &'static str> {
        let counts = byte(bytes)? != 0;
        let [slot] = numbers(bytes)?;
        let ballot = read_ballot(bytes)?;
        let origin = counts.then_some(ballot);
        Ok(Mark { slot, place: Place { at, origin } })
    }
}
