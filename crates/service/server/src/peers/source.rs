//! Data that is too large to queue, and is produced as fast as the socket accepts it.

use bytes::Bytes;

/// Produces a stream in chunks. The link's task requests a chunk once everything before it is
/// written, so only one is in memory. An implementation holds no lock between chunks.
pub(crate) trait Source: Send {
    /// The next chunk, of at most roughly `size_max` bytes; `None` at the end.
    ///
    /// # Errors
    /// If the stream cannot continue. The link is then closed with this reason.
    fn next_chunk(&mut self, size_max: usize) -> Result<Option<Bytes>, String>;

    /// Whether to pause after each chunk for as long as it took to produce. A stream that is not
    /// urgent pauses, because clients of both members wait while a chunk is produced or consumed.
    fn rests(&self) -> bool;
}
