//! The workload.

use bytes::Bytes;

/// The items to order, and how many of them are in flight at a time.
#[derive(Clone, Debug)]
pub struct Load {
    /// The items, as slices of one buffer, like requests that a server has read from a socket.
    pub items: Vec<Bytes>,
    /// The number of items that are proposed but not yet applied on the proposing member.
    pub window: usize,
}

impl Load {
    /// Creates `count` items of `size` bytes each. `size` must be at least 8.
    #[must_use]
    pub fn new(count: usize, size: usize, window: usize) -> Load {
        let mut bytes = vec![7; count * size];
        for (number, item) in bytes.chunks_exact_mut(size).enumerate() {
            item[..8].copy_from_slice(&(number as u64).to_le_bytes());
        }
        let bytes = Bytes::from(bytes);
        let items = (0..count).map(|at| bytes.slice(at * size..(at + 1) * size)).collect();
        Load { items, window }
    }
}
