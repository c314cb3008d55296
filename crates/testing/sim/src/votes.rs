//! The log of a member over Paxos, as the world knows it: the transactions to which its votes lead.

use crate::ledger::Ledger;
use broadcast::{Base, Slot};
use protocol_sim::engines::{Counted, Votes};
use std::collections::VecDeque;

/// The votes of a member, and the keys of the transactions among them that count.
#[derive(Clone, Debug, Default)]
pub(crate) struct VotedLog {
    votes: Votes,
    keys: VecDeque<i64>,
    /// The key of the last transaction before the log.
    root: i64,
}

impl VotedLog {
    /// The log begins behind a state whose last transaction has this key. Returns the transactions
    /// that the votes behind it lead to; [`VotedLog::push`] takes their keys.
    pub(crate) fn begin(&mut self, base: &Base, root: i64) -> Vec<Counted> {
        self.root = root;
        self.keys.clear();
        self.votes.begin(base)
    }

    /// The log is shortened: its beginning has moved on to this base.
    pub(crate) fn shorten(&mut self, base: &Base) {
        let gone = self.keys.len() - self.votes.begin(base).len();
        self.root = self.keys.drain(..gone).next_back().unwrap_or(self.root);
    }

    /// Takes a record. Returns the last transaction that stays, and those that come behind it, whose
    /// keys [`VotedLog::push`] takes.
    pub(crate) fn take(&mut self, ledger: &Ledger, slot: &Slot) -> (i64, Vec<Counted>) {
        let (same, mut new) = self.votes.take(slot);
        // A vote for the same value in a later ballot changes nothing.
        let known = self.keys.iter().skip(same);
        let again =
            known.zip(&new).take_while(|(key, (term, at, _))| **key == ledger.key(*term, *at));
        let again = again.count();
        self.keys.truncate(same + again);
        new.drain(..again);
        (self.end(), new)
    }

    pub(crate) fn push(&mut self, key: i64) {
        self.keys.push_back(key);
    }

    /// The key of the last transaction.
    pub(crate) fn end(&self) -> i64 {
        self.keys.back().copied().unwrap_or(self.root)
    }
}
