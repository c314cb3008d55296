//! Reasons to refuse a journal, classified by what the operator can do about them.

use super::header::FORMAT_VERSION;
use super::recover::segment_name;
use crate::CorruptionKind;
use base::Zxid;
use std::path::PathBuf;

/// Why a journal cannot be recovered. The files are left unchanged.
#[derive(Debug, thiserror::Error)]
pub enum JournalRecoveryError {
    /// Corruption that a writer's crash cannot explain.
    #[error(
        "{}: {damage} at byte {offset}{}; recovery refuses to skip what may have been \
         acknowledged: if the other members have a quorum, move all but myid out of dataDir and \
         dataLogDir, and let this one synchronize",
        path.display(), after_entry_suffix(*after)
    )]
    Corrupt {
        /// The segment.
        path: PathBuf,
        /// The offset at which the corruption begins, in bytes.
        offset: u64,
        /// The kind of corruption.
        damage: CorruptionKind,
        /// The zxid of the last valid entry before the corruption, if known.
        after: Option<Zxid>,
    },
    /// The format version is not supported.
    #[error(
        "{}: journal format {version}, but this release supports {FORMAT_VERSION}: start the \
         release that wrote it, or a later one",
        path.display()
    )]
    /// A later version of Quorate wrote the segment.
    Version {
        /// The segment.
        path: PathBuf,
        /// The segment's format version.
        version: u32,
    },
    /// The identity does not match.
    #[error(
        "{}: belongs to member {found} of another directory or cluster, but this is member \
         {expected}: correct dataDir or myid, and never give a member another member's files",
        path.display()
    )]
    /// The segment belongs to another member or cluster.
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
    /// A segment number is ambiguous.
    #[error(
        "{} and {}: two segments have the same number: move away the one that does not belong here",
        first.display(), second.display()
    )]
    /// Two files have the same number.
    Duplicate {
        /// The first file.
        first: PathBuf,
        /// The second file.
        second: PathBuf,
    },
    /// The journal is incomplete.
    #[error(
        "{}: missing ({why}); restore it, or remove this member from its ensemble and let it \
         rejoin with an empty directory",
        dir.join(segment_name(*number)).display()
    )]
    /// A segment whose records are needed is missing.
    Missing {
        /// The directory.
        dir: PathBuf,
        /// The number of the missing segment.
        number: u64,
        /// The evidence that the segment existed.
        why: &'static str,
    },
}

fn after_entry_suffix(entry: Option<Zxid>) -> String {
    entry.map_or_default(|at| format!(" (after entry {})", at.0))
}

/// The remains of a write that was not durable when the process or machine crashed. Recovery
/// truncates them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The segment: always the last one.
    pub path: PathBuf,
    /// The offset at which the segment was truncated, in bytes.
    pub offset: u64,
    /// How many bytes were removed.
    pub bytes: u64,
    /// What is wrong with the first invalid record.
    pub damage: CorruptionKind,
}
