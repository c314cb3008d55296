//! The smallest state machine that detects reordered and lost items.

/// A summary of the items that a member has applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The number of items.
    pub items: u64,
    /// An order-sensitive hash of all items.
    pub digest: u64,
}

impl Applied {
    /// Applies one item.
    pub fn apply(&mut self, item: &[u8]) {
        let head = item.first_chunk().map_or(0, |head| u64::from_le_bytes(*head));
        self.items += 1;
        self.digest = (self.digest ^ head).wrapping_mul(PRIME);
    }
}

/// The prime of FNV-1a.
const PRIME: u64 = 0x0000_0100_0000_01b3;
