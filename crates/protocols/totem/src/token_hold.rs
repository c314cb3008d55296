//! Token holding: which member keeps the token while no member needs it, and how another member
//! then obtains it.
//!
//! An idle token stays (*rests*) with the last sender, because that member is the most likely to
//! send next. A sole sender keeps sending without passing the token on, and flags this in its
//! packets. Each of the other members reports directly to that sender the packet up to which it has
//! stored everything (its *stored mark*). The sender responds with the packet up to which all
//! members have stored everything (the *safe mark*). A sole sender's message therefore costs no
//! more than in a leader-based protocol, and the sender can be any member.
//!
//! Any other member that has something to send requests the token. No request is needed while the
//! token is moving, because a moving token visits all other members before it can rest with the
//! last sender. If a datagram such as the request is lost, the token still arrives after
//! [`RingTimeouts::hold`](crate::RingTimeouts).

use crate::contract::Output;
use crate::message::{DataPacket, DataPacketKind, Message, Token};
use crate::ring::{Ring, TimerKind};
use crate::ring_state::TokenVisitOutcome;
use base::{NodeId, Time};

/// A member's knowledge of the resting token.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct IdleTokenState {
    /// The member that holds the token, or that will hold the token before this member gets it.
    holder: Option<NodeId>,
    /// Whether `holder` is sending without passing the token on.
    is_lone: bool,
    /// Whether this member has requested the token from `holder`.
    has_asked: bool,
    /// Whether another member has requested the token from this member.
    is_wanted: bool,
    /// The latest time until which this member holds the token.
    until: Option<Time>,
}

impl IdleTokenState {
    /// Records a new packet.
    pub(crate) fn record_packet(&mut self, packet: &DataPacket) {
        self.is_lone = packet.kind == DataPacketKind::Lone;
        self.holder = self.is_lone.then_some(packet.sender);
    }

    /// Records a visit of the token. Returns whether another member has requested the token.
    pub(crate) fn take_release_request(&mut self) -> bool {
        self.has_asked = false;
        std::mem::take(&mut self.is_wanted)
    }

    /// Records that the token is being passed on.
    fn record_token_passed(&mut self, me: NodeId, token: &Token) {
        self.holder = Some(token.last_sender).filter(|speaker| *speaker != me);
        (self.is_lone, self.until) = (false, None);
    }
}

impl Ring {
    /// Whether this member is the only recent sender, and no other member has a backlog. Always
    /// false if the members do not store messages, because such members do not report their
    /// progress directly to the sender.
    pub(crate) fn is_sole_sender(&self, token: &Token) -> bool {
        self.config.stores
            && token.last_sender == self.config.me
            && token.wanted.is_empty()
            && token.aru.upto == token.seq
            && !self.installed_ring.others_have_backlog(token)
            && self.installed_ring.bytes_sent_in_hold(token) < self.config.limits.window as u64
            && !self.confirmations.need_token()
    }

    /// Whether this member keeps the token after a visit. `is_lone` is true if this member has just
    /// sent packets as the sole sender.
    pub(crate) fn should_hold_token(
        &self,
        token: &Token,
        visit: &TokenVisitOutcome,
        is_lone: bool,
    ) -> bool {
        // If members do not report stored marks, only the token tells them which packets are safe.
        let is_safe_known = self.config.stores || visit.is_safe_known;
        token.last_sender == self.config.me
            && self.send_queue.is_empty()
            && !self.confirmations.need_token()
            && (is_lone || visit.is_quiet && is_safe_known)
    }

    pub(crate) fn hold_token(
        &mut self,
        now: Time,
        token: Token,
        is_safe_known: bool,
        out: &mut Vec<Output>,
    ) {
        self.held_token = Some(token);
        self.last_sent_token = None;
        self.timers.clear(TimerKind::TokenLoss);
        self.timers.clear(TimerKind::Retransmit);
        if self.token_hold.until.is_none() && !is_safe_known {
            self.broadcast_safe_mark(out);
        }
        let until = *self.token_hold.until.get_or_insert(now + self.config.timing.hold);
        self.timers.set(TimerKind::Hold, until);
    }

    /// Passes the token on.
    pub(crate) fn forward_token(
        &mut self,
        now: Time,
        mut token: Token,
        next: NodeId,
        out: &mut Vec<Output>,
    ) {
        token.hop += 1;
        self.token_passed_at = now;
        self.token_hold.record_token_passed(self.config.me, &token);
        self.send_token(now, next, Message::Token(token).encode(), out);
    }

    /// Releases the token, because the hold time has expired or another member has requested the
    /// token.
    pub(crate) fn release_token(&mut self, now: Time, out: &mut Vec<Output>) {
        self.token_hold.is_wanted = true;
        self.resume_held_token(now, out);
    }

    fn resume_held_token(&mut self, now: Time, out: &mut Vec<Output>) {
        if let Some(token) = self.held_token.take() {
            self.timers.clear(TimerKind::Hold);
            self.handle_token_visit(now, token, out);
        }
    }

    /// Obtains the token for this member. If another member may be holding the token, sends that
    /// member a request.
    pub(crate) fn acquire_token(&mut self, now: Time, out: &mut Vec<Output>) {
        if !self.is_operational() {
            return;
        }
        if self.held_token.is_some() {
            return self.resume_held_token(now, out);
        }
        if let Some(to) = self.token_hold.holder
            && !std::mem::replace(&mut self.token_hold.has_asked, true)
        {
            let datagram = Message::Release(self.installed_ring.id).encode();
            out.push(Output::Send { to, datagram });
        }
    }

    /// Reports newly stored packets directly, so that the other members need not wait for the
    /// token.
    pub(crate) fn send_stored_mark(&mut self, out: &mut Vec<Output>) {
        let upto = self.installed_ring.stored_seq();
        if self.is_operational() && self.held_token.is_none() && upto > self.reported_stored {
            self.reported_stored = upto;
            let datagram = Message::Stored(self.installed_ring.id, upto).encode();
            out.push(match self.token_hold.holder {
                Some(to) if self.token_hold.is_lone => Output::Send { to, datagram },
                Some(_) | None => Output::Cast { datagram },
            });
        }
        self.advance_safe_mark(out);
    }

    /// If the safe mark has advanced, reports it to the host. A token holder also broadcasts the
    /// safe mark, because the other members have sent their stored marks only to the holder.
    pub(crate) fn advance_safe_mark(&mut self, out: &mut Vec<Output>) {
        if !self.is_operational() {
            return; // the installed ring is broken, or none exists yet
        }
        let safe = self.installed_ring.safe_seq(self.config.me);
        if safe <= self.safe {
            return;
        }
        self.safe = safe;
        if self.held_token.is_some() {
            self.broadcast_safe_mark(out);
        }
        out.push(Output::Safe { seq: safe });
        self.emit_confirmations(out);
    }

    fn broadcast_safe_mark(&self, out: &mut Vec<Output>) {
        if self.installed_ring.members.len() > 1 {
            let datagram = Message::Safe(self.installed_ring.id, self.safe).encode();
            out.push(Output::Cast { datagram });
        }
    }
}
