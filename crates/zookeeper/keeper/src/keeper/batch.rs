//! Transactions under construction: one buffer for a whole batch.

use base::Zxid;
use broadcast::{Proposal, RequestTag};
use bytes::Bytes;

/// The transactions of a batch, concatenated in one buffer.
#[derive(Default)]
pub(super) struct ProposalBatch {
    pub(super) bytes: Vec<u8>,
    ends: Vec<(Zxid, usize)>,
}

impl ProposalBatch {
    /// Creates an empty batch with enough capacity for a batch of size `last`, to avoid repeated
    /// reallocation.
    pub(super) fn with_capacity_of(last: ProposalBatchSize) -> ProposalBatch {
        let ProposalBatchSize { bytes, ends } = last;
        ProposalBatch { bytes: Vec::with_capacity(bytes), ends: Vec::with_capacity(ends) }
    }

    pub(super) fn size(&self) -> ProposalBatchSize {
        let ProposalBatchSize { bytes, ends } = BATCH_SIZE_EXPECTED_MAX;
        ProposalBatchSize { bytes: self.bytes.len().min(bytes), ends: self.ends.len().min(ends) }
    }

    /// The number of transactions.
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Ends a transaction, which consists of all bytes appended since the previous one ended.
    pub(super) fn end_transaction(&mut self, at: Zxid) {
        self.ends.push((at, self.bytes.len()));
    }

    /// The transactions as slices of one allocation.
    pub(super) fn into_proposals(mut self) -> impl Iterator<Item = Proposal> {
        // Engines limit the entries that they keep by length, but an entry keeps the whole buffer.
        if self.bytes.capacity() > 2 * self.bytes.len() + UNUSED_BYTES_MAX {
            self.bytes.shrink_to_fit();
        }
        let all = Bytes::from(self.bytes);
        let mut start = 0;
        self.ends.into_iter().map(move |(at, end)| {
            let item = all.slice(start..end);
            start = end;
            Proposal { context: RequestTag(at.0.cast_unsigned()), at, item }
        })
    }
}

/// The size of a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProposalBatchSize {
    bytes: usize,
    ends: usize,
}

/// The upper limit for preallocation, so that a high estimate cannot tie up much memory.
const BATCH_SIZE_EXPECTED_MAX: ProposalBatchSize =
    ProposalBatchSize { bytes: 1 << 20, ends: 1 << 12 };
/// The unused capacity that the buffer of even a small batch may keep.
const UNUSED_BYTES_MAX: usize = 16 << 10;
