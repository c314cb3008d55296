//! Watch events and the numeric constants of the watch operations.

use crate::header::{ReplyHeader, xid};
use crate::numbered::numbered;
use jute::{Encode, put_int, put_string};

/// The kind of change that a watch event reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EventType {
    /// The znode was created.
    NodeCreated = 1,
    /// The znode was deleted.
    NodeDeleted = 2,
    /// The znode's data was set.
    NodeDataChanged = 3,
    /// A child was created or deleted.
    NodeChildrenChanged = 4,
}

/// The session state that every event of a server carries: connected.
const STATE_SYNC_CONNECTED: i32 = 3;

/// Appends the payload of an event frame (without the frame's length).
#[inline]
pub fn encode_event(out: &mut Vec<u8>, zxid: i64, event: EventType, path: &str) {
    ReplyHeader { xid: xid::NOTIFICATION, zxid, err: 0 }.encode(out);
    put_int(out, event as i32);
    put_int(out, STATE_SYNC_CONNECTED);
    put_string(out, path);
}

numbered! {
    /// The type of watch that a checkWatches or removeWatches request applies to.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum WatcherType {
        /// One-shot watches on children.
        Children = 1,
        /// One-shot watches on data and existence.
        Data = 2,
        /// All watches on a path.
        Any = 3,
        /// Persistent watches.
        Persistent = 4,
        /// Persistent recursive watches.
        PersistentRecursive = 5,
    }
}

numbered! {
    /// The modes of an addWatch request.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum AddWatchMode {
        /// A persistent watch on the znode only.
        Persistent = 0,
        /// A persistent watch on the znode and all its descendants.
        PersistentRecursive = 1,
    }
}
