//! Holds back frames until the records that they depend on are durable, preserving the order on
//! each link. Without this, a member could acknowledge a write and then lose it in a crash.

use base::Lsn;
use broadcast::LinkId;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// Frames that wait for a record to become durable. Later frames on the same link are queued here
/// too.
#[derive(Debug, Default)]
pub(crate) struct SendsAwaitingSync {
    waiting: BTreeMap<LinkId, VecDeque<(Lsn, QueuedSend)>>,
}

/// An item to send on a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueuedSend {
    /// A frame from the engine.
    Frame(Bytes),
    /// The whole tree, in its state at the time of sending.
    State,
}

impl SendsAwaitingSync {
    /// Returns the frame if it may be sent now, and queues it otherwise.
    pub(crate) fn push(
        &mut self,
        link: LinkId,
        frame: Bytes,
        after: Lsn,
        durable: Lsn,
    ) -> Option<Bytes> {
        if self.waiting.is_empty() && after <= durable {
            return Some(frame);
        }
        match self.waiting.get_mut(&link) {
            Some(waiting) => waiting.push_back((after, QueuedSend::Frame(frame))),
            None if after <= durable => return Some(frame),
            None => {
                self.waiting.insert(link, VecDeque::from([(after, QueuedSend::Frame(frame))]));
            }
        }
        None
    }

    /// Whether the tree may be sent now. If not, it is queued until everything before it on the
    /// link has been sent.
    pub(crate) fn push_tree_transfer(&mut self, link: LinkId) -> bool {
        let waiting = self.waiting.get_mut(&link);
        waiting.is_none_or(|waiting| {
            waiting.push_back((Lsn::ZERO, QueuedSend::State));
            false
        })
    }

    /// Drops the queue of a closed link.
    pub(crate) fn forget_link(&mut self, link: LinkId) {
        self.waiting.remove(&link);
    }

    /// Calls `leave` for every queued frame or tree that may be sent now, preserving the order on
    /// each link.
    pub(crate) fn release_durable(
        &mut self,
        durable: Lsn,
        mut leave: impl FnMut(LinkId, QueuedSend),
    ) {
        self.waiting.retain(|&link, waiting| {
            while let Some((_, frame)) = waiting.pop_front_if(|(after, _)| *after <= durable) {
                leave(link, frame);
            }
            !waiting.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::{QueuedSend, SendsAwaitingSync};
    use base::Lsn;
    use broadcast::LinkId;
    use bytes::Bytes;

    #[test]
    fn frames_keep_their_order_behind_a_gate() {
        let mut sends = SendsAwaitingSync::default();
        let frame = |n: u8| Bytes::copy_from_slice(&[n]);
        let (one, other) = (LinkId(1), LinkId(2));
        assert!(sends.push(one, frame(1), Lsn(0), Lsn(0)).is_some());
        assert!(sends.push(one, frame(2), Lsn(5), Lsn(0)).is_none());
        assert!(sends.push(one, frame(3), Lsn(0), Lsn(0)).is_none(), "behind what waits");
        assert!(sends.push(other, frame(4), Lsn(0), Lsn(0)).is_some(), "another link");
        assert!(sends.push(one, frame(5), Lsn(6), Lsn(0)).is_none());
        assert!(
            !sends.push_tree_transfer(one) && sends.push_tree_transfer(other),
            "a state keeps its place, too"
        );
        assert!(sends.push(one, frame(6), Lsn(0), Lsn(0)).is_none());
        let mut left = Vec::new();
        sends.release_durable(Lsn(5), |link, send| left.push((link, send)));
        let send = |n| (one, QueuedSend::Frame(frame(n)));
        assert_eq!(left, [send(2), send(3)]);
        sends.release_durable(Lsn(6), |link, send| left.push((link, send)));
        assert_eq!(left[2..], [send(5), (one, QueuedSend::State), send(6)]);
    }
}
