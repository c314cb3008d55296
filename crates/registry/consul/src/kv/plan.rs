//! What operations on keys mean: reads first, then writes that are done together or not at all.

use crate::kv::draft::{Draft, State, Stop};
use crate::kv::layout::Layout;
use crate::kv::operation::{Entry, Failure, Operation};
use crate::kv::view::{Read, View};
use bytes::Bytes;

/// How to do operations, and what comes out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// To be done together, in this order. If one of them is refused, somebody was quicker: read
    /// everything anew, and make another plan.
    pub writes: Vec<Write>,
    /// If there are no writes, these nodes must still be there after all that was read, and as the
    /// transaction of this number has left them; `None` for any. Otherwise the answer mixes several
    /// states.
    pub proof: Vec<(String, Option<u64>)>,
    /// The folders of the writes, each behind the one above it. If a write finds no node, write
    /// [`Layout::folder_mark`], create those that are missing, and read everything anew.
    pub folders: Vec<String>,
    outcome: Outcome,
}

/// One write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Creates a node.
    Create(String, Bytes),
    /// Replaces a node's data, if it has this version; `None` for any.
    Set(String, Bytes, Option<i32>),
    /// Deletes a node, if it has this version; `None` for any.
    Delete(String, Option<i32>),
    /// Demands that a node has this version; `None` for any.
    Check(String, Option<i32>),
}

/// What has come out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The keys that were read or written.
    pub entries: Vec<Entry>,
    /// Only names.
    pub names: Vec<String>,
    /// Why operations could not be done, with their places. Then none was.
    pub failures: Vec<(usize, Failure)>,
    /// Of what was read: a later change has a higher one.
    pub index: u64,
}

impl Layout {
    /// Plans operations that are done together or not at all.
    ///
    /// # Errors
    /// What must be read first, in this order.
    pub fn plan(&self, operations: &[Operation], view: &View) -> Result<Plan, Vec<Read>> {
        let has_writes = operations.iter().any(Operation::is_write);
        let mut draft = Draft::new(self, view, has_writes);
        let mut outcome = Outcome::default();
        for (place, operation) in operations.iter().enumerate() {
            match draft.apply(operation, &mut outcome.names) {
                Ok(entries) => outcome.entries.extend(entries),
                Err(Stop::Unknown) => {}
                Err(Stop::Failed(failure)) => outcome.failures.push((place, failure)),
            }
        }
        let is_one_read = operations.len() == 1 && !operations[0].is_about_many();
        let (mut changes, index) = draft.finish(!outcome.failures.is_empty())?;
        outcome.index = index;
        if !outcome.failures.is_empty() {
            outcome.entries.clear();
        }
        if changes.writes.is_empty() && is_one_read {
            changes.proof.clear();
        }
        let folders = changes.folders.iter().cloned().collect();
        if changes.writes.is_empty() {
            let proof = changes.proof.into_iter();
            let proof = proof.map(|(path, state)| (path, state.map(|state| state.modified)));
            return Ok(Plan { writes: Vec::new(), proof: proof.collect(), folders, outcome });
        }
        // The checks come first: a later one would see what the writes have done.
        let check = |(path, state): (_, Option<State>)| {
            Write::Check(path, state.map(|state| state.version))
        };
        let checks = changes.proof.into_iter().map(check);
        let touches = changes
            .touched
            .into_iter()
            .chain(changes.folders)
            .map(|path| Write::Set(path, Bytes::new(), None));
        let writes = checks.chain(changes.writes).chain(touches).collect();
        Ok(Plan { writes, proof: Vec::new(), folders, outcome })
    }
}

impl Plan {
    /// What has come out, if the writes were done in this transaction.
    #[must_use]
    pub fn done(self, transaction: u64) -> Outcome {
        let mut outcome = self.outcome;
        let indexes = outcome.entries.iter_mut();
        for index in indexes.flat_map(|entry| [&mut entry.created, &mut entry.modified]) {
            if *index == NOW {
                *index = transaction;
            }
        }
        outcome
    }
}

/// The index of what the plan itself writes.
pub(crate) const NOW: u64 = u64::MAX;
