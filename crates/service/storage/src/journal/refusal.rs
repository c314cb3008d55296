//! Why a journal is refused, by what the operator can do about it.

use super::header::FORMAT_VERSION;
use super::recover::segment_name;
use crate::Damage;
use base::Zxid;
use std::path::PathBuf;

/// Why a journal is not recovered. Nothing was changed then.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// Damage that no crash of a writer can explain.
    #[error(
        "{}: {damage} at byte {offset}{}; recovery refuses to skip what may have been \
         acknowledged: restore the directory from a backup, or remove this member from its \
         ensemble and let it rejoin with an empty directory",
        path.display(), behind(*after)
    )]
    Corrupt {
        /// The segment.
        path: PathBuf,
        /// Where the damage begins, in bytes.
        offset: u64,
        /// The kind of the damage.
        damage: Damage,
        /// The zxid of the last good entry before it, if one is known.
        after: Option<Zxid>,
    },
    /// A later version has written it.
    #[error(
        "{}: journal format {version}, but this release supports {FORMAT_VERSION}: start the \
         release that wrote it, or a later one",
        path.display()
    )]
    /// A later version of Quorate has written it.
    Version {
        /// The segment.
        path: PathBuf,
        /// Its version.
        version: u32,
    },
    /// Another member's.
    #[error(
        "{}: belongs to member {found} of another directory or cluster, but this is member \
         {expected}: correct dataDir or myid, and never give a member another member's files",
        path.display()
    )]
    /// It belongs to another member.
    Foreign {
        /// The segment.
        path: PathBuf,
        /// The member to which it belongs.
        found: u64,
        /// This member.
        expected: u64,
    },
    /// The number in the header is not the one in the file's name.
    #[error(
        "{}: its header says that it is segment {number}: restore its original name", path.display()
    )]
    Misnamed {
        /// The segment.
        path: PathBuf,
        /// The number in the header.
        number: u64,
    },
    /// Two files have one number.
    #[error(
        "{} and {}: two segments have the same number: move away the one that does not belong here",
        first.display(), second.display()
    )]
    /// Two files have the same number.
    Duplicate {
        /// One of them.
        first: PathBuf,
        /// The other.
        second: PathBuf,
    },
    /// A segment is not there, and what it held is needed.
    #[error(
        "{}: missing ({why}); restore it, or remove this member from its ensemble and let it \
         rejoin with an empty directory",
        dir.join(segment_name(*number)).display()
    )]
    /// A segment is missing whose records are needed.
    Missing {
        /// The directory.
        dir: PathBuf,
        /// The number of the missing segment.
        number: u64,
        /// How it is known that there was one.
        why: &'static str,
    },
}

fn behind(entry: Option<Zxid>) -> String {
    entry.map_or_else(String::new, |at| format!(" (after entry {})", at.0))
}

/// The rest of a write that was not durable when the process or the machine ended. Recovery cuts
/// it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The segment: always the last one.
    pub path: PathBuf,
    /// The position at which it was cut, in bytes.
    pub offset: u64,
    /// How many bytes were cut.
    pub bytes: u64,
    /// The fault in the first of them.
    pub damage: Damage,
}
