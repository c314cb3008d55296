//! The operations that clients perform on keys, in Consul's terms.

use crate::kv::restore::RestoreStep;
use bytes::Bytes;
use std::time::Duration;
use thiserror::Error;

/// One operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Writes a value.
    Set {
        /// The key.
        key: String,
        /// Its new value.
        value: Bytes,
        /// An opaque number for the client's own use.
        flags: u64,
        /// The modify index that the key must have. 0 means that the key must not exist, and `None`
        /// accepts any index.
        index: Option<u64>,
    },
    /// Writes a value if the session acquires the lock or already holds it.
    Lock {
        /// The key.
        key: String,
        /// Its new value.
        value: Bytes,
        /// An opaque number for the client's own use.
        flags: u64,
        /// The session that acquires the lock.
        session: String,
    },
    /// Writes a value and releases the lock, if the session holds it.
    Unlock {
        /// The key.
        key: String,
        /// Its new value.
        value: Bytes,
        /// An opaque number for the client's own use.
        flags: u64,
        /// The session that holds the lock.
        session: String,
    },
    /// Reads a key.
    Get(String),
    /// Reads a key. A missing key gives an entry without a value, whose indexes are 0.
    GetOrEmpty(String),
    /// Reads all keys with a prefix.
    List(String),
    /// Reads only the names of the keys with a prefix.
    Names(String),
    /// Deletes a key.
    Delete {
        /// The key.
        key: String,
        /// The modify index that the key must have if it exists, or `None` for any.
        index: Option<u64>,
    },
    /// Deletes all keys with a prefix.
    DeleteAll {
        /// The prefix.
        prefix: String,
        /// Whether to delete only as many keys as fit in one request. The outcome then lists the
        /// names of the deleted keys.
        is_stepwise: bool,
    },
    /// Requires that a key has this modify index.
    CheckIndex(String, u64),
    /// Requires that this session holds a key. An empty id requires that the key is unlocked.
    CheckSession(String, String),
    /// Requires that the key does not exist.
    CheckAbsent(String),
    /// Releases a key's lock after this session has ended, provided that the session still holds
    /// the lock.
    Free {
        /// The key.
        key: String,
        /// The session.
        session: String,
        /// The lock delay, during which no session may lock the key.
        delay: Duration,
        /// Whether the key is deleted with the session.
        deletes: bool,
    },
    /// Restores some keys of a snapshot.
    Restore(RestoreStep),
}

impl Operation {
    /// Whether the operation may write.
    #[must_use]
    pub fn is_write(&self) -> bool {
        match self {
            Operation::Set { .. }
            | Operation::Lock { .. }
            | Operation::Unlock { .. }
            | Operation::Delete { .. }
            | Operation::DeleteAll { .. }
            | Operation::Free { .. }
            | Operation::Restore(_) => true,
            Operation::Get(_)
            | Operation::GetOrEmpty(_)
            | Operation::List(_)
            | Operation::Names(_)
            | Operation::CheckIndex(..)
            | Operation::CheckSession(..)
            | Operation::CheckAbsent(_) => false,
        }
    }

    /// Whether the operation reads more than one key.
    pub(crate) fn reads_many_keys(&self) -> bool {
        matches!(self, Operation::List(_) | Operation::Names(_) | Operation::DeleteAll { .. })
    }
}

/// A key with its value and metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyValueEntry {
    /// The key's name.
    pub key: String,
    /// The value. Empty if the operation does not return it.
    pub value: Bytes,
    /// An opaque number for the client's own use.
    pub flags: u64,
    /// How many times a new holder has acquired the lock.
    pub locks: u64,
    /// The session that holds the lock. Empty if the key is unlocked.
    pub session: String,
    /// The index of its creation.
    pub created: u64,
    /// The index of its last change.
    pub modified: u64,
}

/// Why an operation failed. The messages are Consul's, since clients match on them.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum OperationError {
    /// The key is not in the required state.
    #[error("{0}")]
    Refused(String),
    /// The operation is invalid.
    #[error("{0}")]
    Invalid(String),
    /// A restore has written only some of the keys that the operation lists.
    #[error(
        "these keys are only partly restored from a snapshot: wait for the restore, or run it \
         again if it has failed"
    )]
    HalfRestored,
}
