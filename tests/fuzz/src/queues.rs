//! The data of queue items, which any program that uses Curator may have written.

use bytes::Bytes;
use client_core::{NamingScheme, decode_items};

/// The decoded items must be consecutive in the input, each with a 5-byte header. An end marker
/// must follow the last item.
pub(crate) fn items(data: &[u8]) {
    if let Ok(items) = decode_items(NamingScheme::Curator, &Bytes::copy_from_slice(data)) {
        let end: usize = 4 + items.iter().map(|item| 5 + item.len()).sum::<usize>();
        assert_eq!(data[end], 2);
    }
}
