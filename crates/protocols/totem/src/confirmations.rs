//! The host's requests to confirm that the ring is intact. A request is confirmed after a full
//! rotation of the token.

use std::collections::VecDeque;

/// The pending confirmation requests, oldest first.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct RingConfirmationQueue(VecDeque<RingConfirmationRequest>);

#[derive(Clone, Debug, Hash)]
struct RingConfirmationRequest {
    /// The host's id for the request.
    number: u64,
    /// The sequence number of the ring's last packet when the token first visited after the
    /// request.
    last: Option<u64>,
    /// Whether the token has made a full rotation since that first visit.
    has_token_rotated: bool,
}

impl RingConfirmationQueue {
    pub(crate) fn request(&mut self, number: u64) {
        self.0.push_back(RingConfirmationRequest { number, last: None, has_token_rotated: false });
    }

    /// Records a visit of the token. `seq` is the ring's last packet, and `is_back` says whether
    /// the token has made a full rotation.
    pub(crate) fn record_token_visit(&mut self, is_back: bool, seq: u64) {
        for question in &mut self.0 {
            question.has_token_rotated |= is_back && question.last.is_some();
            question.last.get_or_insert(seq);
        }
    }

    /// Whether any request still needs a visit of the token.
    pub(crate) fn need_token(&self) -> bool {
        self.0.back().is_some_and(|question| !question.has_token_rotated)
    }

    /// Removes the next confirmed request: the token has rotated, and all packets sent before the
    /// request are safe.
    pub(crate) fn pop_confirmed(&mut self, safe: u64) -> Option<u64> {
        let is_known = |question: &mut RingConfirmationRequest| {
            question.has_token_rotated && question.last.is_some_and(|last| last <= safe)
        };
        self.0.pop_front_if(is_known).map(|question| question.number)
    }
}
