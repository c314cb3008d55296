//! When a read may run that must see everything that was committed, or even proposed, before it.
//!
//! A linearizable read notes the commit index when it arrives. Then a round of heartbeats must be
//! answered by a quorum: so no other leader can have committed more before the read arrived. The
//! read may run where the noted index is applied.
//!
//! ```text
//! commit index is 7 | a read arrives: notes 7, begins round 12
//!                   | two more arrive: note 7, and wait for round 13, which they share
//! a quorum answers round 12: the first may run once entry 7 is applied; round 13 begins
//! ```
//! - A new leader first commits an entry of its own, since it does not know before what earlier
//!   leaders have committed.
//! - A read that must see what was *proposed* waits until that is committed, and is linearizable
//!   then.
//! - With a lease there is no round: for so long after the last one the voters elect nobody else.
//!
//! Source: Ongaro, "Consensus: bridging theory and practice", 2014, section 6.4.

use base::{Time, Zxid};
use std::collections::VecDeque;
use std::time::Duration;

/// The reads that are not answered yet, each in the queue of what it waits for, and the rounds of
/// heartbeats. `A` says who gets the answer. Invariant: answered <= round, and each queue is in the
/// order in which it will empty.
#[derive(Clone, Debug, Hash)]
pub struct Reads<A> {
    /// Linearizable reads that wait until an entry of this leader is committed.
    early: VecDeque<A>,
    /// Reads that must see what was proposed: they wait until this index is committed, and are then
    /// linearizable ones.
    proposed: VecDeque<(A, u64)>,
    /// Linearizable reads that wait until a quorum has answered this round, with the zxid that was
    /// committed when they arrived.
    rounds: VecDeque<(A, Zxid, u64)>,
    /// The last round that was sent; each heartbeat is one.
    round: u64,
    /// The last round that was sent because reads waited for it. The next such one begins when this
    /// is answered, so that reads under load share rounds.
    for_reads: u64,
    /// The last round that a quorum has answered.
    answered: u64,
    /// When that round began: the lease runs from then on.
    confirmed: Option<Time>,
    /// When the rounds after that began, oldest first.
    began: VecDeque<(u64, Time)>,
}

/// What the leader knows when it looks at its reads.
#[derive(Clone, Copy, Debug)]
pub struct Standing {
    /// The last index that is committed.
    pub committed: u64,
    /// The zxid up to there.
    pub at: Zxid,
    /// The leader's own first entry.
    pub first: u64,
    /// How long a lease lasts from the beginning of its round, if the leader may count on one.
    pub lease: Option<Duration>,
}

impl<A> Default for Reads<A> {
    fn default() -> Self {
        Reads {
            early: VecDeque::new(),
            proposed: VecDeque::new(),
            rounds: VecDeque::new(),
            round: 0,
            for_reads: 0,
            answered: 0,
            confirmed: None,
            began: VecDeque::new(),
        }
    }
}

impl<A> Reads<A> {
    /// A round of heartbeats is sent; returns its number.
    pub fn begin_round(&mut self, now: Time) -> u64 {
        self.round += 1;
        self.began.push_back((self.round, now));
        if self.began.len() > ROUNDS_MAX {
            self.began.pop_front();
        }
        self.round
    }

    /// The last round that was sent.
    #[must_use]
    pub fn round(&self) -> u64 {
        self.round
    }

    /// Takes a read that must see all that is proposed, which is everything up to this index.
    pub fn ask_behind(&mut self, asker: A, index: u64) {
        self.proposed.push_back((asker, index));
    }

    /// Takes a linearizable read. With a lease it is `ready` at once.
    pub fn ask(&mut self, asker: A, standing: &Standing, now: Time, ready: &mut Vec<(A, Zxid)>) {
        if standing.committed < standing.first {
            return self.early.push_back(asker);
        }
        let holds = |began: Time| standing.lease.is_some_and(|lasts| now.since(began) < lasts);
        if self.confirmed.is_some_and(holds) {
            return ready.push((asker, standing.at));
        }
        self.rounds.push_back((asker, standing.at, self.round + 1));
    }

    /// Lets reads go on that waited for something to be committed.
    pub fn settle(&mut self, standing: &Standing, now: Time, ready: &mut Vec<(A, Zxid)>) {
        if standing.committed >= standing.first {
            for asker in std::mem::take(&mut self.early) {
                self.ask(asker, standing, now, ready);
            }
        }
        let committed = standing.committed;
        while let Some((asker, _)) = self.proposed.pop_front_if(|(_, index)| *index <= committed) {
            self.ask(asker, standing, now, ready);
        }
    }

    /// Whether no read waits, and every round is answered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.is_idle() && self.early.is_empty() && self.proposed.is_empty()
    }

    /// Whether nobody waits for an answer to a round.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.began.is_empty() && self.rounds.is_empty()
    }

    /// A quorum has answered everything up to this round.
    pub fn answered(&mut self, round: u64, ready: &mut Vec<(A, Zxid)>) {
        self.answered = self.answered.max(round);
        let answered = self.answered;
        while let Some((_, began)) = self.began.pop_front_if(|(round, _)| *round <= answered) {
            self.confirmed = Some(began);
        }
        while let Some((asker, at, _)) =
            self.rounds.pop_front_if(|(_, _, round)| *round <= answered)
        {
            ready.push((asker, at));
        }
    }

    /// Whether a round must begin now for the reads that wait. It is then to be sent, and the next
    /// one for reads waits for its answer.
    pub fn wants_round(&mut self) -> bool {
        let waits = self.rounds.back().is_some_and(|(_, _, round)| *round > self.round);
        let begins = waits && self.for_reads <= self.answered;
        if begins {
            self.for_reads = self.round + 1;
        }
        begins
    }
}

/// The beginnings of so many rounds are remembered: the lease of an older one would be over.
const ROUNDS_MAX: usize = 1024;
