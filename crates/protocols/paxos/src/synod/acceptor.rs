//! The acceptor: it promises and votes, and persists both.
//!
//! Invariants: the promised ballot only increases, and the ballot of the vote is never higher than
//! the promised one.
//! Source: Lamport, "Paxos Made Simple", 2001, section 2.2, phases 1(b) and 2(b).

use super::{DurableRecord, Message, Output, Vote};
use crate::Ballot;
use base::Lsn;

#[derive(Clone, Debug, Hash)]
pub(super) struct Acceptor {
    /// The latest record, which may not be durable yet.
    record: DurableRecord,
    /// The last record that was given to the host.
    pub(super) lsn: Lsn,
}

impl Acceptor {
    pub(super) fn new(record: DurableRecord) -> Acceptor {
        Acceptor { record, lsn: Lsn::ZERO }
    }

    /// Whether this member has lost its disk, and so is no longer an acceptor.
    pub(super) fn has_lost_disk(&self) -> bool {
        self.record == DurableRecord::Lost
    }

    /// The highest ballot that it has promised or voted in.
    pub(super) fn promised(&self) -> Ballot {
        match self.record {
            DurableRecord::Acceptor { promised, .. } => promised,
            DurableRecord::Lost => Ballot::ZERO,
        }
    }

    /// Its last vote.
    pub(super) fn last_vote(&self) -> Option<Vote> {
        match &self.record {
            DurableRecord::Acceptor { vote, .. } => vote.clone(),
            DurableRecord::Lost => None,
        }
    }

    /// Phase 1: promises, or refuses. A repeated `Prepare` gets the same promise again.
    pub(super) fn prepare(&mut self, ballot: Ballot, out: &mut Vec<Output>) -> Message {
        if self.is_below_promise(ballot) {
            return Message::Nack { promised: self.promised() };
        }
        let vote = self.last_vote();
        if ballot > self.promised() {
            self.persist(DurableRecord::Acceptor { promised: ballot, vote: vote.clone() }, out);
        }
        Message::Promise { ballot, vote }
    }

    /// Phase 2: votes at most once per ballot, or refuses. No preceding `Prepare` is required,
    /// because messages can be reordered.
    pub(super) fn accept(&mut self, vote: Vote, out: &mut Vec<Output>) -> Message {
        if self.is_below_promise(vote.ballot) {
            return Message::Nack { promised: self.promised() };
        }
        if let Some(cast) = self.last_vote().filter(|cast| cast.ballot == vote.ballot) {
            return Message::Accepted(cast);
        }
        self.persist(
            DurableRecord::Acceptor { promised: vote.ballot, vote: Some(vote.clone()) },
            out,
        );
        Message::Accepted(vote)
    }

    /// Whether it has promised not to vote in this ballot.
    fn is_below_promise(&self, ballot: Ballot) -> bool {
        ballot < self.promised()
    }

    /// Persists that the disk was lost, for the next start.
    pub(super) fn persist_disk_loss(&mut self, out: &mut Vec<Output>) {
        if self.has_lost_disk() && self.lsn == Lsn::ZERO {
            self.persist(DurableRecord::Lost, out);
        }
    }

    fn persist(&mut self, record: DurableRecord, out: &mut Vec<Output>) {
        self.lsn = Lsn(self.lsn.0 + 1);
        self.record = record.clone();
        out.push(Output::Persist { lsn: self.lsn, record });
    }
}
