//! What clients want to do with keys. The words are Consul's.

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
        /// A number that means something to clients.
        flags: u64,
        /// The index that the key must have: 0 if it must not exist, `None` for any.
        index: Option<u64>,
    },
    /// Writes a value if the session gets the lock, or has it.
    Lock {
        /// The key.
        key: String,
        /// Its new value.
        value: Bytes,
        /// A number that means something to clients.
        flags: u64,
        /// Who wants to hold it.
        session: String,
    },
    /// Writes a value, and gives the lock back, if the session has it.
    Unlock {
        /// The key.
        key: String,
        /// Its new value.
        value: Bytes,
        /// A number that means something to clients.
        flags: u64,
        /// Who holds it.
        session: String,
    },
    /// Reads a key.
    Get(String),
    /// Reads all keys that begin with a text.
    List(String),
    /// Reads only the names of these.
    Names(String),
    /// Deletes a key.
    Delete {
        /// The key.
        key: String,
        /// The index that it must have, if it exists; `None` for any.
        index: Option<u64>,
    },
    /// Deletes all keys that begin with a text.
    DeleteAll {
        /// The text.
        prefix: String,
        /// Whether to delete only as many as fit in one step. Then the outcome has their names.
        is_stepwise: bool,
    },
    /// Demands that a key has this index.
    CheckIndex(String, u64),
    /// Demands that this session holds a key; empty for nobody.
    CheckSession(String, String),
    /// Demands that there is no such key.
    CheckAbsent(String),
    /// A session has ended that may have held a key.
    Free {
        /// The key.
        key: String,
        /// The session.
        session: String,
        /// For how long nobody may lock the key.
        delay: Duration,
        /// Whether the key is deleted with the session.
        deletes: bool,
    },
}

impl Operation {
    /// Whether it may change something.
    pub(crate) fn is_write(&self) -> bool {
        match self {
            Operation::Set { .. }
            | Operation::Lock { .. }
            | Operation::Unlock { .. }
            | Operation::Delete { .. }
            | Operation::DeleteAll { .. }
            | Operation::Free { .. } => true,
            Operation::Get(_)
            | Operation::List(_)
            | Operation::Names(_)
            | Operation::CheckIndex(..)
            | Operation::CheckSession(..)
            | Operation::CheckAbsent(_) => false,
        }
    }

    /// Whether it reads more than one key.
    pub(crate) fn is_about_many(&self) -> bool {
        matches!(self, Operation::List(_) | Operation::Names(_) | Operation::DeleteAll { .. })
    }
}

/// A key with all that belongs to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Its name.
    pub key: String,
    /// Its value; empty if the operation does not show it.
    pub value: Bytes,
    /// A number that means something to clients.
    pub flags: u64,
    /// How often it was locked by somebody new.
    pub locks: u64,
    /// Who holds it; empty for nobody.
    pub session: String,
    /// The index of its creation.
    pub created: u64,
    /// The index of its last change.
    pub modified: u64,
}

/// Why an operation cannot be done. The texts are Consul's, since clients look into them.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Failure {
    /// The key is not in the state that was asked for.
    #[error("{0}")]
    Refused(String),
    /// The operation means nothing.
    #[error("{0}")]
    Wrong(String),
}
