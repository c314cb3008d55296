//! Tests of plans on an in-memory ensemble, with and without concurrent writers.

mod interleaving;
mod meaning;
mod restore;
mod tree;

use crate::kv::{
    FetchedZnode, KeyValueEntry, Operation, ReadSet, TxnOutcome, TxnPlan, ZnodeLayout,
};
use bytes::Bytes;
use tree::Tree;

/// Runs operations, retrying until they commit. Missing directories are created along with their
/// parents.
fn run(tree: &mut Tree, operations: &[Operation]) -> TxnOutcome {
    loop {
        let plan = plan(tree, operations);
        if let Some(outcome) = tree.commit(plan) {
            return outcome;
        }
    }
}

/// Performs reads until planning succeeds.
fn plan(tree: &Tree, operations: &[Operation]) -> TxnPlan {
    let mut read_set = ReadSet::default();
    for _ in 0..20 {
        match tree.layout.plan_operations(operations, &read_set) {
            Ok(plan) => return plan,
            Err(reads) => reads.into_iter().for_each(|read| tree.answer(read, &mut read_set)),
        }
    }
    panic!("{operations:?} never stops reading");
}

fn set(key: &str, value: &str) -> Operation {
    let value = Bytes::copy_from_slice(value.as_bytes());
    Operation::Set { key: key.into(), value, flags: 0, index: None }
}

fn lock(key: &str, session: &str) -> Operation {
    Operation::Lock { key: key.into(), value: Bytes::new(), flags: 0, session: session.into() }
}

fn unlock(key: &str, session: &str) -> Operation {
    Operation::Unlock { key: key.into(), value: Bytes::new(), flags: 0, session: session.into() }
}

fn layout() -> ZnodeLayout {
    ZnodeLayout::new("/consul")
}

fn keys(outcome: &TxnOutcome) -> Vec<&str> {
    outcome.entries.iter().map(|entry: &KeyValueEntry| &*entry.key).collect()
}

fn node(data: &str) -> FetchedZnode {
    FetchedZnode { data: Bytes::copy_from_slice(data.as_bytes()), ..FetchedZnode::default() }
}
