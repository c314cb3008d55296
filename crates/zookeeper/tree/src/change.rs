//! The outcome of a transaction: results for the requesting client, and changes for watchers.

use wire::{Acl, EventType, Stat};

/// A change of one node, for its watchers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeChangeEvent<'a> {
    /// The kind of the change.
    pub event: EventType,
    /// The path of the node; "/" for the root.
    pub path: &'a str,
    /// The ACL that decides which watchers may be notified: the node's ACL at the time of the
    /// change, or its last ACL if it was deleted. `None` is the open ACL.
    pub acl: Option<&'a [Acl]>,
}

/// The outcome of one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpResult {
    /// The opcode; -1 for an error transaction, and for every part of a failed multi.
    pub op: i32,
    /// The error code; 0 for success.
    pub err: i32,
    /// The node's stat immediately afterwards, for the operations whose replies carry one: create2,
    /// createContainer, createTTL, setData and setACL.
    pub stat: Option<Stat>,
}

/// The outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TxnResults {
    /// The result of a single operation.
    One(OpResult),
    /// The result of each operation of a multi.
    Multi(Vec<OpResult>),
}

impl TxnResults {
    /// The first error, or 0.
    #[must_use]
    #[inline]
    pub fn err(&self) -> i32 {
        self.ops().iter().map(|result| result.err).find(|err| *err != 0).unwrap_or(0)
    }

    /// The results as a slice, of length one for a single operation.
    #[must_use]
    pub fn ops(&self) -> &[OpResult] {
        match self {
            TxnResults::One(result) => std::slice::from_ref(result),
            TxnResults::Multi(results) => results,
        }
    }
}

/// The tree's digest differs from the one that the proposer or a snapshot recorded, so this replica
/// has diverged from the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestMismatch {
    /// The recorded digest.
    pub expected: u64,
    /// The digest of this tree.
    pub actual: u64,
}

/// The outcome of applying a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyOutcome {
    /// The results, from which the reply is built.
    pub results: TxnResults,
    /// Set if this replica differs from the proposer. The transaction is applied regardless.
    pub digest_mismatch: Option<DigestMismatch>,
}
