//! The outcome of a transaction: results for the client that asked, and changes for watchers.

use wire::{Acl, EventType, Stat};

/// A change of one node, for its watchers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change<'a> {
    /// The kind of the change.
    pub event: EventType,
    /// The path of the node; "/" for the root.
    pub path: &'a str,
    /// The access list by which watchers may be notified: that of the node at the time, for a
    /// deleted node the one that it had. `None` is the open list.
    pub acl: Option<&'a [Acl]>,
}

/// The outcome of one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpResult {
    /// Its number; -1 for an error's transaction, and for every part of a multi that failed.
    pub op: i32,
    /// 0, or the number of an error code.
    pub err: i32,
    /// The node's stat right afterwards, for the operations whose replies carry one: create2 and
    /// its kin, setData, setACL.
    pub stat: Option<Stat>,
}

/// The outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Results {
    /// Of a single operation.
    One(OpResult),
    /// Of each operation of a multi.
    Multi(Vec<OpResult>),
}

impl Results {
    /// The first error, or 0.
    #[must_use]
    #[inline]
    pub fn err(&self) -> i32 {
        self.ops().iter().map(|result| result.err).find(|err| *err != 0).unwrap_or(0)
    }

    /// The results as a slice: one of a single operation.
    #[must_use]
    pub fn ops(&self) -> &[OpResult] {
        match self {
            Results::One(result) => std::slice::from_ref(result),
            Results::Multi(results) => results,
        }
    }
}

/// The digest of the tree is not the one that the proposer, or a snapshot, has named. So this
/// replica differs from others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestMismatch {
    /// The digest that was named.
    pub expected: u64,
    /// The digest of this tree.
    pub actual: u64,
}

/// The outcome of applying a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The results, from which the reply is made.
    pub results: Results,
    /// Set if this replica differs from the proposer. It goes on all the same.
    pub digest_mismatch: Option<DigestMismatch>,
}
