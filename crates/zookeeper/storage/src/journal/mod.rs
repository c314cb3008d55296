//! The journal for engines such as Raft, which do not write ZooKeeper's files.
//!
//! A single append-only stream of records holds all of an engine's persistent state: log entries,
//! truncations, registers (such as a term and a vote), texts, and the metadata of its last
//! checkpoint. Nothing is overwritten: a later record supersedes an earlier one. Registers, texts
//! and the checkpoint together are the *retained state* ([`EngineMetadata`]). The stream is split
//! into segments:
//!
//! ```text
//! journal.7   header | retained state | entry 41 | entry 42 | term = 3 | mark | entry 43 | ...
//! journal.8   header | retained state, with term = 3 | entry 58 | ...
//! ```
//! Each segment begins with a copy of the retained state, so old segments can be removed once a
//! snapshot covers their entries. `docs/internals/journal.md` describes every field.
//!
//! # Guarantees
//! - Records that [`Journal::end_sync`] or [`Journal::commit`] has reported durable survive any
//!   crash, and keep their order. The recovered records are always a prefix of the appended
//!   records.
//! - A tail torn by a crash is truncated and reported. Corruption of durable records is an error
//!   that states the file, the offset and what to do. *Marks* distinguish the two cases: each mark
//!   records the offset up to which the segment was durable when the mark was written.
//! - After a failed write or sync nothing more is written.
//!
//! The journal keeps only one batch, one read window of a file, and a sparse index in memory.

mod archive;
mod batch;
mod compact;
mod dropped_backup;
mod entries;
mod format;
mod header;
mod index;
mod reader;
mod record;
mod recover;
mod recovery_error;
mod state;
#[cfg(test)]
mod tests;
mod window;
mod writer;

pub use archive::{archived_up_to, read_with_archive};
pub use compact::SegmentRemovalJob;
pub use entries::EntryReader;
pub use header::{FORMAT_VERSION, JournalOwner, MAGIC, SegmentHeader};
pub use reader::{PositionedRecord, ScannedJournal, read_journal};
pub use record::{
    Checkpoint, NAME_SIZE_MAX, NAMES_MAX, RECORD_SIZE_MAX, Record, STATE_SIZE_MAX, TEXT_SIZE_MAX,
};
pub use recover::{SegmentFile, list_segments};
pub use recovery_error::{JournalRecoveryError, TornTail};
pub use state::EngineMetadata;
pub use writer::{Journal, Options, RecoveredJournal};
