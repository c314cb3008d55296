//! The journal of the engines that do not write ZooKeeper's files, such as Raft.
//!
//! One stream of records keeps everything that an engine must not forget: entries of the order,
//! truncations of them, registers (a term and a vote), texts, and what it knows of its last
//! checkpoint. Nothing is overwritten: a later record replaces an earlier one. The stream is cut
//! into segments:
//!
//! ```text
//! journal.7   header | what is kept | entry 41 | entry 42 | term = 3 | mark | entry 43 | ...
//! journal.8   header | what is kept, term = 3 among it | entry 58 | ...
//! ```
//! Each segment begins with what is kept besides entries, so old segments can be removed when a
//! snapshot holds their entries. `docs/internals/journal.md` has every field.
//!
//! # What is guaranteed
//! - A record that [`Journal::end_sync`] or [`Journal::commit`] has reported durable is there after
//!   every crash, in its order. What is recovered is always a beginning of what was appended.
//! - A tail that a crash has torn is cut and reported. Damage to what was durable is refused, with
//!   the file, the position and what to do. *Marks* tell the two apart: each says up to where the
//!   segment was durable when the mark was written.
//! - After a failed write or sync nothing more is written.
//!
//! Memory holds one batch, a window of a file, and a sparse index.

mod batch;
mod compact;
mod entries;
mod format;
mod header;
mod index;
mod reader;
mod record;
mod recover;
mod refusal;
mod state;
#[cfg(test)]
mod tests;
mod window;
mod writer;

pub use compact::Removal;
pub use entries::Entries;
pub use header::{FORMAT_VERSION, Identity, MAGIC, SegmentHeader};
pub use reader::{Item, Survey, read_journal};
pub use record::{
    Checkpoint, NAME_SIZE_MAX, NAMES_MAX, RECORD_SIZE_MAX, Record, STATE_SIZE_MAX, TEXT_SIZE_MAX,
};
pub use recover::{Segment, list_segments};
pub use refusal::{Refusal, TornTail};
pub use state::Kept;
pub use writer::{Journal, Options, Recovered};
