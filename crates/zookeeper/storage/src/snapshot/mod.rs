//! Snapshots: checksummed `snapshot.<zxid>` files of sessions, ACLs and nodes.
//!
//! A snapshot consists of a header, the sessions, the ACLs, the nodes in pre-order, "/" and a
//! checksum. The digest and the last zxid follow, each with its own checksum. Each checksum (a
//! `seal` in the code) is the Adler-32 of all preceding bytes, followed by "/". The whole stream
//! may be compressed.

mod check;
mod reader;
mod source;
#[cfg(test)]
mod tests;
mod writer;
mod xerial;

pub(crate) use check::is_removed;
pub(crate) use check::looks_complete;
pub use check::newest_valid;
pub use reader::{SnapshotItem, SnapshotReader};
pub use writer::{SnapshotWriter, WrittenSnapshot};

use base::Zxid;

/// A tree's digest, and the zxid at which it was computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotDigest {
    /// The last transaction applied before the digest was computed.
    pub zxid: Zxid,
    /// The digest algorithm's version, currently 2. Digests of older versions are text and cannot
    /// be compared.
    pub version: i32,
    /// The sum over all nodes; zero for a version below 2.
    pub tree: u64,
}

/// The fields that follow the nodes in a snapshot. Files written by old servers lack one or both of
/// them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotTrailer {
    /// The digest at the end of the tree traversal.
    pub digest: Option<SnapshotDigest>,
    /// The last transaction applied at the end of the tree traversal.
    pub last_zxid: Option<Zxid>,
}

impl SnapshotTrailer {
    /// The last transaction whose effects may be in the snapshot, if the trailer records it.
    pub(crate) fn last_included_zxid(&self) -> Option<Zxid> {
        self.last_zxid.max(self.digest.map(|digest| digest.zxid))
    }
}

/// The marker that follows every checksum and also ends the nodes.
const END_MARK: &str = "/";
