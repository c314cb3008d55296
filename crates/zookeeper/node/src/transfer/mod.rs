//! State transfer: sends a whole tree to another member, as the byte stream that follows
//! ZooKeeper's SNAP packet.
//!
//! The stream equals the part of a snapshot file between its header and its first checksum: the
//! sessions, the ACLs, the nodes (each parent before its children), and the end marker "/". A
//! signature follows. If the engine orders requests, the tree's zxid follows the signature.
//! [`SnapshotSender`] walks a tree that may change concurrently, and [`SnapshotReceiver`] builds a
//! tree from bytes that may be split anywhere. Neither holds a second copy of the tree, and neither
//! does any I/O.

mod receiver;
mod sender;
#[cfg(test)]
mod tests;

pub use receiver::{SnapshotError, SnapshotErrorKind, SnapshotProgress, SnapshotReceiver};
pub use sender::SnapshotSender;

/// Marks the end of the nodes.
const END_MARK: &str = "/";
/// Marks the end of the stream.
const END_SIGNATURE: &str = "BenWasHere";
