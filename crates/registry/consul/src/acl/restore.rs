//! What the restore of a snapshot does to the stored ACLs: it makes them the snapshot's.
//!
//! The differences usually fit into one multi. Otherwise they are written in the order of
//! [`Phase`].
//!
//! Invariants between two steps: no two tokens share a secret, a token that the snapshot does not
//! have in that form gains nothing from a restored policy, and the token that asked for the restore
//! keeps its permissions, so that it can repeat an interrupted one.

#[cfg(test)]
mod tests;

use super::fetch::AclHead;
use super::records::{AclRecord, RecordKind};
use super::{AclWritePlan, RecordWrite, StoredAcls, TokenId};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The ACL records of a snapshot, by the names of their znodes.
#[derive(Debug, Default)]
pub struct SavedAcls(BTreeMap<String, SavedRecord>);

#[derive(Debug)]
struct SavedRecord {
    record: AclRecord,
    /// The znode's data, which may have fields that this release does not know.
    data: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// A token that has changed is deleted here, and created again below.
    DeleteTokens,
    DeleteOthers,
    WriteOthers,
    CreateTokens,
    /// The caller's token with its roles and policies, in one step if they fit.
    Caller,
}

/// One write of a znode.
struct Change<'a> {
    phase: Phase,
    name: &'a str,
    /// `None` for a deletion.
    data: Option<&'a [u8]>,
    is_new: bool,
}

impl SavedAcls {
    /// Adds a child of the head. Returns `false` if it is no record that this release knows.
    pub fn add_record(&mut self, name: &str, data: &[u8]) -> bool {
        let Some(record) = AclRecord::decode(name, data) else { return false };
        let record = AclRecord { indexes: (0, 0), ..record };
        self.0.insert(name.to_owned(), SavedRecord { record, data: data.to_vec() });
        true
    }

    /// Plans the next step from a server's copy, which must match `head`. The plan has no records
    /// once the copy is the snapshot's. `revision` must be random.
    #[must_use]
    pub fn plan_step(
        &self,
        stored: &StoredAcls,
        head: &AclHead,
        caller: &TokenId,
        revision: u64,
    ) -> AclWritePlan {
        let mut changes = self.changes(stored);
        let of_caller = self.caller_znodes(stored, caller);
        for change in changes.iter_mut().filter(|change| of_caller.contains(change.name)) {
            change.phase = Phase::Caller;
        }
        // The sort is stable, so a token's deletion stays before its creation.
        changes.sort_by_key(|change| change.phase);
        let step = &changes[..step_length(&changes)];
        let names = step.iter().map(|change| change.name.to_owned()).collect();
        AclWritePlan {
            // The names of many such steps would not fit into the head.
            head: head.without_history().encode_next(revision, names),
            records: step.iter().map(Change::to_write).collect(),
            is_partial: false,
            result: Value::Null,
        }
    }

    /// All differences, with the deletions first.
    fn changes<'a>(&'a self, stored: &'a StoredAcls) -> Vec<Change<'a>> {
        let mut changes = Vec::new();
        let mut unchanged = BTreeSet::new();
        for (name, record) in stored.znodes() {
            let saved = self.0.get(name).map(|saved| &saved.record);
            let deletion = |phase| Change { phase, name, data: None, is_new: false };
            if saved == Some(&AclRecord { indexes: (0, 0), ..record.clone() }) {
                unchanged.insert(name);
            } else if record.as_token().is_some() {
                changes.push(deletion(Phase::DeleteTokens));
            } else if saved.is_none() {
                changes.push(deletion(Phase::DeleteOthers));
            }
        }
        for (name, saved) in self.0.iter().filter(|(name, _)| !unchanged.contains(name)) {
            let is_token = saved.record.as_token().is_some();
            let phase = if is_token { Phase::CreateTokens } else { Phase::WriteOthers };
            let is_new = is_token || !stored.has_znode(name);
            changes.push(Change { phase, name, data: Some(&saved.data), is_new });
        }
        changes
    }

    /// The znodes on which the caller's permissions depend, and the saved token with its secret.
    fn caller_znodes(&self, stored: &StoredAcls, caller: &TokenId) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        let Some(token) = stored.token(caller) else { return names };
        for record in stored.with_roles(&token.record) {
            names.insert(record.znode_name());
            let policies = record.grants().into_iter().flat_map(|grants| &grants.policies);
            names.extend(policies.map(|id| RecordKind::Policy.znode_name(id)));
        }
        for (name, saved) in &self.0 {
            if saved.record.as_token().is_some_and(|token| token.secret_hash == *caller) {
                names.insert(name.clone());
            }
        }
        names
    }
}

impl Change<'_> {
    fn to_write(&self) -> (String, RecordWrite) {
        let write = match self.data {
            Some(data) if self.is_new => RecordWrite::Create(data.to_vec()),
            Some(data) => RecordWrite::Replace(data.to_vec()),
            None => RecordWrite::Delete,
        };
        (self.name.to_owned(), write)
    }
}

/// How many of these sorted changes the next multi has.
fn step_length(changes: &[Change<'_>]) -> usize {
    let mut bytes = 0;
    let mut fitting = 0;
    for change in changes.iter().take(STEP_RECORDS_MAX) {
        bytes += WRITE_BYTES + 2 * change.name.len() + change.data.map_or(0, <[u8]>::len);
        if bytes > STEP_MAX_BYTES && fitting > 0 {
            break;
        }
        fitting += 1;
    }
    let before_caller = changes.partition_point(|change| change.phase != Phase::Caller);
    if fitting == changes.len() || before_caller == 0 {
        fitting
    } else {
        fitting.min(before_caller)
    }
}

/// Their names stay in the head for a while, and every agent reads the head after every write.
const STEP_RECORDS_MAX: usize = 1000;
/// Servers accept only requests smaller than 1 MiB.
const STEP_MAX_BYTES: usize = 900_000;
/// What a write needs besides its data, and its name in the path and in the head.
const WRITE_BYTES: usize = 100;
