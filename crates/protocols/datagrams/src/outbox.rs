//! The queue of encoded datagrams waiting to be sent, and how they are batched.

use base::NodeId;
use std::ops::Range;

/// Datagrams stored contiguously, in the order in which they were encoded.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    pub(crate) bytes: Vec<u8>,
    datagrams: Vec<QueuedDatagram>,
}

#[derive(Clone, Copy, Debug)]
struct QueuedDatagram {
    to: Recipient,
    /// End offset. The datagram starts where the previous one ends.
    end: usize,
}

/// The recipient of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recipient {
    All,
    One(NodeId),
}

/// Datagrams that can be sent in one system call: all have the same length, except that the last
/// may be shorter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DatagramBatch {
    pub(crate) bytes: Range<usize>,
    /// Length of each datagram, in bytes.
    pub(crate) segment_len: usize,
}

impl Outbox {
    /// Registers the datagram that was just appended to `bytes`.
    pub(crate) fn add(&mut self, recipient: Recipient) {
        self.datagrams.push(QueuedDatagram { to: recipient, end: self.bytes.len() });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.datagrams.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
        self.datagrams.clear();
    }

    /// Whether a datagram addressed to this member alone is queued.
    pub(crate) fn has_unicast_to(&self, member: NodeId) -> bool {
        self.datagrams.iter().any(|datagram| datagram.to == Recipient::One(member))
    }

    /// Groups the datagrams selected by `is_wanted` into runs, in order.
    pub(crate) fn batches(
        &self,
        is_wanted: impl Fn(Recipient) -> bool,
    ) -> impl Iterator<Item = DatagramBatch> {
        let mut rest = self.datagrams.iter();
        let mut begin = 0;
        let mut next = move || {
            let datagram = rest.next()?;
            let bytes = begin..datagram.end;
            begin = datagram.end;
            Some((is_wanted(datagram.to), bytes))
        };
        let mut open: Option<DatagramBatch> = None;
        std::iter::from_fn(move || {
            loop {
                let Some((is_wanted, bytes)) = next() else { return open.take() };
                let done = match &mut open {
                    Some(batch) if is_wanted && batch.can_append(&bytes) => {
                        batch.bytes.end = bytes.end;
                        None
                    }
                    _ if is_wanted => {
                        open.replace(DatagramBatch { segment_len: bytes.len(), bytes })
                    }
                    _ => open.take(),
                };
                if done.is_some() {
                    return done;
                }
            }
        })
    }
}

impl DatagramBatch {
    fn can_append(&self, next: &Range<usize>) -> bool {
        let is_full = !self.bytes.len().is_multiple_of(self.segment_len);
        let count = self.bytes.len().div_ceil(self.segment_len);
        let is_next = self.bytes.end == next.start && next.len() <= self.segment_len;
        let is_small = next.end - self.bytes.start <= RUN_MAX_BYTES && count < RUN_MAX;
        !is_full && is_next && is_small
    }
}

/// The maximum number of datagrams that Linux sends in one call (`UDP_MAX_SEGMENTS`).
const RUN_MAX: usize = 64;
/// The maximum size of a run. Before segmentation, the kernel treats a run as a single datagram, so
/// the UDP size limit applies.
pub(crate) const RUN_MAX_BYTES: usize = 65_000;

#[cfg(test)]
mod tests {
    use super::{Outbox, Recipient};
    use base::NodeId;

    /// Returns the datagram lengths of each run for a member. `datagrams` lists `(recipient,
    /// length)`; recipient 0 means all members.
    fn runs(datagrams: &[(u64, usize)], member: u64) -> Vec<Vec<usize>> {
        let mut outbox = Outbox::default();
        for (to, length) in datagrams {
            outbox.bytes.resize(outbox.bytes.len() + length, *to as u8);
            outbox.add(if *to == 0 { Recipient::All } else { Recipient::One(NodeId(*to)) });
        }
        let wanted =
            |recipient| recipient == Recipient::All || recipient == Recipient::One(NodeId(member));
        let batches = outbox.batches(wanted).inspect(|batch| {
            let is_right = |byte: &u8| [0, member as u8].contains(byte);
            assert!(outbox.bytes[batch.bytes.clone()].iter().all(is_right));
        });
        batches
            .map(|batch| {
                outbox.bytes[batch.bytes].chunks(batch.segment_len).map(<[u8]>::len).collect()
            })
            .collect()
    }

    #[test]
    fn datagrams_of_one_length_go_together() {
        let full = (0, 1_400);
        assert_eq!(runs(&[full, full, full], 1), [[1_400; 3]]);
        assert_eq!(runs(&[full, full, (1, 90)], 1), [vec![1_400, 1_400, 90]], "with the token");
        assert_eq!(runs(&[full, full, (1, 90)], 2), [vec![1_400, 1_400]]);
        assert_eq!(runs(&[full, (1, 90), full], 1), [vec![1_400, 90], vec![1_400]]);
        assert_eq!(runs(&[full, (1, 90), full], 2), [vec![1_400], vec![1_400]]);
        assert_eq!(runs(&[(0, 90), full, (0, 1_401)], 1), [[90], [1_400], [1_401]]);
        assert_eq!(runs(&[(0, 60_000), (0, 60_000)], 1), [[60_000], [60_000]]);
        assert!(runs(&[(1, 90)], 2).is_empty());
        let many: Vec<usize> = runs(&[(0, 60); 130], 1).iter().map(Vec::len).collect();
        assert_eq!(many, [64, 64, 2]);
    }
}
