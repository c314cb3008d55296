//! Read index and leases: decides when a read may run. Depending on its level, a read must see all
//! earlier commits or all earlier proposals.
//!
//! A linearizable read records the commit index when it arrives. A quorum must then acknowledge a
//! heartbeat round. This proves that, when the read arrived, no other leader had committed later
//! entries. The read may run on any member that has applied the recorded index.
//!
//! ```text
//! commit index is 7 | a read arrives: notes 7, begins round 12
//!                   | two more arrive: note 7, and wait for round 13, which they share
//! a quorum answers round 12: the first may run once entry 7 is applied; round 13 begins
//! ```
//! - A new leader first commits an entry of its own, because until then it does not know what
//!   earlier leaders have committed.
//! - A read that must see earlier *proposals* waits until they are committed, and then proceeds as
//!   a linearizable read.
//! - A leader with a lease skips the heartbeat round, because the voters elect no other leader
//!   until the lease expires.
//!
//! Source: Ongaro, "Consensus: bridging theory and practice", 2014, section 6.4.

use crate::frames::{put_words, read_flags, read_words};
use crate::links::{EngineMessage, PeerLinks};
use base::{Lsn, Time, Zxid};
use broadcast::{LinkId, Output, ReadLevel, RequestTag};
use std::collections::VecDeque;
use std::time::Duration;

/// A leader's heartbeat rounds and pending reads. The reads are queued by the condition that they
/// wait for. Invariant: `answered <= round`, and the reads in each queue complete in queue order.
#[derive(Clone, Debug, Default, Hash)]
pub struct ReadQueue {
    /// Linearizable reads that wait until an entry of this leader is committed.
    awaiting_first_commit: VecDeque<ReadRequester>,
    /// Reads that must see earlier proposals. They wait until this index is committed, and then
    /// proceed as linearizable reads.
    awaiting_commit: VecDeque<(ReadRequester, u64)>,
    /// Linearizable reads that wait for a heartbeat round. Each is stored with the zxid that was
    /// committed when it arrived, and the round that a quorum must answer.
    awaiting_round: VecDeque<(ReadRequester, Zxid, u64)>,
    /// Confirmed reads. They stay here until [`ReadQueue::respond`] is called, while the same input
    /// is being handled.
    ready: Vec<(ReadRequester, Zxid)>,
    /// The last round that was sent. Each heartbeat starts a round.
    round: u64,
    /// The last round that was sent for pending reads. The next round for reads starts only after a
    /// quorum has acknowledged this one, so that many reads share a round under load.
    last_read_round: u64,
    /// The last round that a quorum has answered.
    acked_round: u64,
    /// When the round `answered` began. The lease runs from that time.
    lease_start: Option<Time>,
    /// The start times of the rounds after `answered`, oldest first.
    round_starts: VecDeque<(u64, Time)>,
}

/// The leader's commit position and lease, against which reads are evaluated.
#[derive(Clone, Copy, Debug)]
pub struct LeaderReadState {
    /// The last index that is committed.
    pub committed: u64,
    /// The zxid at that index.
    pub at: Zxid,
    /// The leader's own first entry.
    pub first: u64,
    /// How long a lease lasts from the start of its round, if the leader may use one.
    pub lease: Option<Duration>,
}

/// The requester of a read, to which the response is sent.
#[derive(Clone, Copy, Debug, Hash)]
pub enum ReadRequester {
    /// This member's service.
    Local(RequestTag),
    /// The follower on this connection, with the number of its request.
    Remote(LinkId, u64),
}

/// The messages by which a follower learns when a read may run. They carry no term or ballot, and
/// are valid on their connection only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadIndexMessage {
    /// From a follower to its leader. The follower sends it for each read of its service, and once
    /// after it has installed a snapshot.
    Request {
        /// Identifies the request; never reused.
        number: u64,
        /// Which writes the read must see.
        level: ReadLevel,
    },
    /// From the leader, once it has confirmed that it still leads.
    Response {
        /// The number of the request.
        number: u64,
        /// The read may run once this zxid is applied; `None` if the sender does not lead.
        at: Option<Zxid>,
    },
}

impl ReadIndexMessage {
    /// Appends the message. The caller passes the engine's two frame kinds: one for a request, and
    /// one for a response.
    #[inline]
    pub fn put(&self, [request, response]: [u8; 2], out: &mut Vec<u8>) {
        match *self {
            ReadIndexMessage::Request { number, level } => {
                out.extend([request, u8::from(level == ReadLevel::Linearizable)]);
                put_words(out, &[number]);
            }
            ReadIndexMessage::Response { number, at } => {
                out.extend([response, u8::from(at.is_some())]);
                put_words(out, &[number, at.unwrap_or_default().0.cast_unsigned()]);
            }
        }
    }

    /// Reads the fields of a request.
    ///
    /// # Errors
    /// If they are malformed.
    #[inline]
    pub fn read_request(body: &mut &[u8]) -> Result<ReadIndexMessage, &'static str> {
        let (is_linearizable, [number]) = (read_flags(body, 1)? == 1, read_words(body)?);
        let level = if is_linearizable { ReadLevel::Linearizable } else { ReadLevel::Proposed };
        Ok(ReadIndexMessage::Request { number, level })
    }

    /// Reads the fields of a response.
    ///
    /// # Errors
    /// If they are malformed.
    #[inline]
    pub fn read_response(body: &mut &[u8]) -> Result<ReadIndexMessage, &'static str> {
        let (is_leader, [number, at]) = (read_flags(body, 1)? == 1, read_words(body)?);
        Ok(ReadIndexMessage::Response { number, at: is_leader.then_some(Zxid(at.cast_signed())) })
    }
}

impl ReadQueue {
    /// Starts a heartbeat round and returns its number.
    #[inline]
    pub fn begin_round(&mut self, now: Time) -> u64 {
        self.round += 1;
        self.round_starts.push_back((self.round, now));
        if self.round_starts.len() > ROUNDS_MAX {
            self.round_starts.pop_front();
        }
        self.round
    }

    /// The last round that was sent.
    #[must_use]
    #[inline]
    pub fn round(&self) -> u64 {
        self.round
    }

    /// Queues a read that must see all proposals up to this index.
    pub fn queue_after_commit(&mut self, requester: ReadRequester, index: u64) {
        self.awaiting_commit.push_back((requester, index));
    }

    /// Accepts a linearizable read. If the leader holds a lease, the read is confirmed at once.
    pub fn queue_linearizable(
        &mut self,
        requester: ReadRequester,
        context: &LeaderReadState,
        now: Time,
    ) {
        if context.committed < context.first {
            return self.awaiting_first_commit.push_back(requester);
        }
        let holds = |began: Time| context.lease.is_some_and(|lasts| now.since(began) < lasts);
        if self.lease_start.is_some_and(holds) {
            return self.ready.push((requester, context.at));
        }
        self.awaiting_round.push_back((requester, context.at, self.round + 1));
    }

    /// Advances the reads that waited for a commit.
    pub fn advance_on_commit(&mut self, context: &LeaderReadState, now: Time) {
        if context.committed >= context.first {
            for requester in std::mem::take(&mut self.awaiting_first_commit) {
                self.queue_linearizable(requester, context, now);
            }
        }
        let committed = context.committed;
        while let Some((requester, _)) =
            self.awaiting_commit.pop_front_if(|(_, index)| *index <= committed)
        {
            self.queue_linearizable(requester, context, now);
        }
    }

    /// Whether no read waits, and every round is answered.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.is_idle() && self.awaiting_first_commit.is_empty() && self.awaiting_commit.is_empty()
    }

    /// Whether no round is outstanding and no read waits for one.
    #[must_use]
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.round_starts.is_empty() && self.awaiting_round.is_empty()
    }

    /// A quorum has answered everything up to this round.
    pub fn record_quorum_ack(&mut self, round: u64) {
        self.acked_round = self.acked_round.max(round);
        let answered = self.acked_round;
        while let Some((_, began)) = self.round_starts.pop_front_if(|(round, _)| *round <= answered)
        {
            self.lease_start = Some(began);
        }
        while let Some((requester, at, _)) =
            self.awaiting_round.pop_front_if(|(_, _, round)| *round <= answered)
        {
            self.ready.push((requester, at));
        }
    }

    /// Responds to the reads that are confirmed.
    pub fn respond<M: EngineMessage + From<ReadIndexMessage>>(
        &mut self,
        links: &mut PeerLinks,
        out: &mut Vec<Output>,
    ) {
        for (requester, at) in self.ready.drain(..) {
            match requester {
                ReadRequester::Local(tag) => {
                    out.push(Output::ReadReady { context: tag, at_least: at })
                }
                ReadRequester::Remote(link, number) => {
                    let response = ReadIndexMessage::Response { number, at: Some(at) };
                    links.send(link, &M::from(response), Lsn::ZERO, out);
                }
            }
        }
    }

    /// Whether pending reads need a new heartbeat round now. If so, the caller must send the round.
    /// No further round for reads starts until a quorum has acknowledged this one.
    #[inline]
    pub fn wants_round(&mut self) -> bool {
        let waits = self.awaiting_round.back().is_some_and(|(_, _, round)| *round > self.round);
        let begins = waits && self.last_read_round <= self.acked_round;
        if begins {
            self.last_read_round = self.round + 1;
        }
        begins
    }
}

/// How many round start times are kept. A lease based on an older round would already have expired.
const ROUNDS_MAX: usize = 1024;
