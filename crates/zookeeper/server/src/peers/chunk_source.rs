//! Data that is too large to queue. It is produced piece by piece; see [`super::spool`].

use bytes::Bytes;

/// Produces a stream in chunks. An implementation holds no lock between chunks.
pub(crate) trait ChunkSource: Send {
    /// The next chunk, of at most roughly `size_max` bytes; `None` at the end.
    ///
    /// # Errors
    /// If the stream cannot continue. The link is then closed with this reason.
    fn next_chunk(&mut self, size_max: usize) -> Result<Option<Bytes>, String>;

    /// About the size of the whole stream, in bytes.
    fn expected_bytes(&self) -> u64;

    /// Whether to pause after each chunk, for as long as the chunk took to produce. Clients have to
    /// wait while the sender produces a chunk and while the receiver loads it, so a stream that is
    /// not urgent asks for these pauses.
    fn pauses_between_chunks(&self) -> bool;

    /// Whether the source needs more memory the longer it lasts. It is then read as fast as the
    /// disk allows, instead of as fast as the link does.
    fn holds_memory(&self) -> bool;
}
