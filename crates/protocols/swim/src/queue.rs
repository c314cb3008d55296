//! The queue of updates to gossip. The update that has been sent least often goes first. If several
//! have been sent equally often, the newest goes first.
//!
//! Invariant: at most [`QUEUE_MAX`] updates are kept, one per subject, and each is removed when it
//! reaches the retransmit limit.

use crate::id::MemberId;
use crate::record::RecordVersion;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// What an update is about. A newer update replaces an older one with the same `UpdateSubject`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UpdateSubject {
    /// A member's state.
    Member(MemberId),
    /// A host's rumour, by origin and subject.
    Rumour(MemberId, u64),
}

/// An update, ready to be appended to a datagram.
#[derive(Clone, Debug)]
pub(crate) struct EncodedUpdate {
    pub(crate) subject: UpdateSubject,
    pub(crate) version: RecordVersion,
    pub(crate) bytes: Vec<u8>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct GossipQueue {
    items: BTreeMap<UpdateSubject, QueuedUpdate>,
    order: BTreeSet<(SendOrder, UpdateSubject)>,
    count: u64,
}

#[derive(Clone, Debug)]
struct QueuedUpdate {
    send_order: SendOrder,
    version: RecordVersion,
    bytes: Vec<u8>,
}

/// The sort key: how often the update was sent, and when it was queued.
type SendOrder = (u32, Reverse<u64>);

impl GossipQueue {
    /// Queues an update, unless a newer one on the same subject is queued.
    pub(crate) fn put(&mut self, subject: UpdateSubject, version: RecordVersion, bytes: Vec<u8>) {
        self.put_sent(EncodedUpdate { subject, version, bytes }, 0);
    }

    /// Like `put`, for an update that has already been sent this often.
    pub(crate) fn put_sent(&mut self, update: EncodedUpdate, sent: u32) {
        let EncodedUpdate { subject, version, bytes } = update;
        if self.items.get(&subject).is_some_and(|update| update.version > version) {
            return;
        }
        self.count += 1;
        self.insert_item(
            subject,
            QueuedUpdate { send_order: (sent, Reverse(self.count)), version, bytes },
        );
        if self.items.len() > QUEUE_MAX
            && let Some((_, last)) = self.order.pop_last()
        {
            self.items.remove(&last);
        }
    }

    fn insert_item(&mut self, subject: UpdateSubject, update: QueuedUpdate) {
        self.order.insert((update.send_order, subject));
        if let Some(before) = self.items.insert(subject, update) {
            self.order.remove(&(before.send_order, subject));
        }
    }

    pub(crate) fn has(&self, subject: UpdateSubject) -> bool {
        self.items.contains_key(&subject)
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Whether the queue holds an update that has never been sent.
    pub(crate) fn has_unsent(&self) -> bool {
        self.order.first().is_some_and(|((sent, _), _)| *sent == 0)
    }

    /// Appends as many updates to a datagram as fit in `budget` bytes. An update is removed once it
    /// has been sent `sent_max` times.
    pub(crate) fn fill_datagram(&mut self, datagram: &mut Vec<u8>, budget: usize, sent_max: u32) {
        let (mut taken, mut skipped) = (Vec::new(), 0);
        for (_, subject) in &self.order {
            let update = self.items.get(subject).expect("the order has what the items have");
            let bytes = update.bytes.as_slice();
            if datagram.len() + bytes.len() <= budget {
                datagram.extend_from_slice(bytes);
                taken.push(*subject);
            } else if datagram.len() + UPDATE_MIN > budget || skipped == SKIPPED_MAX {
                break;
            } else {
                skipped += 1;
            }
        }
        for subject in taken {
            let update = self.items.get_mut(&subject).expect("it was just there");
            self.order.remove(&(update.send_order, subject));
            update.send_order.0 += 1;
            if update.send_order.0 < sent_max {
                self.order.insert((update.send_order, subject));
            } else {
                self.items.remove(&subject);
            }
        }
    }
}

/// Maximum number of queued updates. It exceeds the number of members that a cluster should have.
/// On overflow, the update that has been sent most often is dropped.
pub(crate) const QUEUE_MAX: usize = 16_384;
/// How many updates that do not fit are passed over in search of a smaller one. Without a limit,
/// each datagram would cost a scan of the whole queue, which is longest when the member is busiest.
const SKIPPED_MAX: usize = 8;
/// Lower bound on the size of an update, in bytes.
const UPDATE_MIN: usize = 24;

#[cfg(test)]
mod tests {
    use super::{GossipQueue, QUEUE_MAX, SKIPPED_MAX, UpdateSubject};
    use crate::id::MemberId;

    fn subject(number: u64) -> UpdateSubject {
        UpdateSubject::Member(MemberId(number))
    }

    /// The first byte of each update in the next datagram.
    fn next(queue: &mut GossipQueue, budget: usize) -> Vec<u8> {
        let mut datagram = Vec::new();
        queue.fill_datagram(&mut datagram, budget, 3);
        assert!(datagram.len() <= budget);
        datagram.chunks(100).map(|update| update[0]).collect()
    }

    #[test]
    fn least_sent_update_goes_first_then_the_newest() {
        let mut queue = GossipQueue::default();
        (1..=3).for_each(|n| queue.put(subject(n), (0, 0), vec![n as u8; 100]));
        assert_eq!(next(&mut queue, 210), [3, 2]);
        assert_eq!(next(&mut queue, 210), [1, 3]);
        queue.put(subject(2), (0, 1), vec![9; 100]);
        queue.put(subject(2), (0, 0), vec![8; 100]);
        assert_eq!(next(&mut queue, 100), [9]);
        assert_eq!((0..9).map(|_| next(&mut queue, 100).len()).sum::<usize>(), 5);
        assert!(queue.is_empty() && queue.order.is_empty());
    }

    #[test]
    fn the_search_for_an_update_that_fits_is_bounded() {
        for (large, expected) in [(SKIPPED_MAX, vec![1]), (SKIPPED_MAX + 1, vec![])] {
            let mut queue = GossipQueue::default();
            queue.put(subject(0), (0, 0), vec![1; 100]);
            (1..=large as u64).for_each(|n| queue.put(subject(n), (0, 0), vec![2; 200]));
            assert_eq!(next(&mut queue, 150), expected);
        }
    }

    #[test]
    fn queue_size_is_bounded() {
        let mut queue = GossipQueue::default();
        let last = QUEUE_MAX as u64 + 10;
        (0..=last).for_each(|n| queue.put(subject(n), (0, 0), vec![0; 30]));
        assert_eq!((queue.items.len(), queue.order.len()), (QUEUE_MAX, QUEUE_MAX));
        assert!(queue.has(subject(last)) && !queue.has(subject(0)));
    }
}
