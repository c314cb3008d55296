//! What the restore of a snapshot does to keys.
//!
//! A restore writes the keys that differ in ascending order, in steps that are each atomic. The
//! keys with one prefix are adjacent in that order. So between two steps, only the prefixes that
//! the last written key shares with the next one are half restored. Each step records that in the
//! [restore marker](crate::kv::ZnodeLayout::restore_marker).
//!
//! Invariants: a restore neither grants nor releases a lock, and lowers no lock count. No list
//! shows a half-restored prefix.

use crate::kv::draft::{PlanBuilder, PlanningError, PlanningResult};
use crate::kv::operation::OperationError;
use crate::kv::record::KeyZnodeData;
use crate::kv::session::SessionRecord;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One step of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreStep {
    /// The keys, each with the data of its znode in the snapshot, if it has one.
    pub keys: Vec<(String, Option<Bytes>)>,
    /// The progress after this step.
    pub progress: RestoreProgress,
}

/// The data of the restore marker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreProgress {
    /// These prefixes and their own prefixes have restored keys, and keys that are not yet
    /// restored.
    half_restored: BTreeSet<String>,
}

/// Finds the keys of a snapshot that would have been deleted with their sessions. A restore revives
/// no session, so such a key would stay forever. Add the znodes in any order.
#[derive(Debug, Default)]
pub struct EphemeralKeys {
    /// Each locked key with its holder.
    locked: Vec<(String, String)>,
    deleting_sessions: BTreeSet<String>,
}

/// The data that a restore leaves in a key's znode. `None` stands for a missing znode.
#[must_use]
pub fn restored_znode(current: Option<&Bytes>, saved: Option<&Bytes>) -> Option<Bytes> {
    let restored = restored_key(current.map(KeyZnodeData::decode), saved.map(KeyZnodeData::decode));
    restored.as_ref().map(KeyZnodeData::encode)
}

fn restored_key(
    current: Option<KeyZnodeData>,
    saved: Option<KeyZnodeData>,
) -> Option<KeyZnodeData> {
    let count = |key: &Option<KeyZnodeData>| key.as_ref().map_or(0, |key| key.locks);
    let locks = count(&current).max(count(&saved));
    match (current, saved) {
        // The value belongs to the holder. That of a semaphore lists the holders.
        (Some(current), _) if !current.session.is_empty() || current.flags == SEMAPHORE_FLAGS => {
            Some(KeyZnodeData { locks, ..current })
        }
        (_, Some(saved)) => Some(KeyZnodeData { locks, session: String::new(), ..saved }),
        // A deletion would reset the count, which is a fencing token. Clients refuse to lock a key
        // that has other flags than their own.
        (Some(current), None) if locks > 0 => Some(KeyZnodeData { value: Bytes::new(), ..current }),
        (_, None) => None,
    }
}

impl RestoreProgress {
    /// Decodes the marker. With data that no agent has written, the list of all keys is refused.
    #[must_use]
    pub fn decode(data: &[u8]) -> RestoreProgress {
        let unknown = RestoreProgress { half_restored: [String::new()].into() };
        serde_json::from_slice(data).unwrap_or(unknown)
    }

    /// The data for the marker.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("memory never fails").into()
    }

    /// The progress of a restore that has written `last`, and has yet to write `next`. `self` is
    /// what it found at its start: what an interrupted restore has left counts until the last step.
    #[must_use]
    pub fn between(&self, last: &str, next: Option<&str>) -> RestoreProgress {
        let Some(next) = next else { return RestoreProgress::default() };
        let shared = last.chars().zip(next.chars()).take_while(|(one, other)| one == other);
        let mut progress = self.clone();
        progress.half_restored.insert(shared.map(|(character, _)| character).collect());
        progress
    }

    fn is_half_restored(&self, prefix: &str) -> bool {
        self.half_restored.iter().any(|longest| longest.starts_with(prefix))
    }
}

impl EphemeralKeys {
    /// Adds a key with the data of its znode.
    pub fn add_key(&mut self, key: &str, data: &Bytes) {
        let session = KeyZnodeData::decode(data).session;
        if !session.is_empty() {
            self.locked.push((key.to_owned(), session));
        }
    }

    /// Adds a session with the data of the znode that records its locks.
    pub fn add_session(&mut self, id: String, data: &[u8]) {
        if serde_json::from_slice::<SessionRecord>(data).is_ok_and(|session| session.deletes) {
            self.deleting_sessions.insert(id);
        }
    }

    /// The keys that a restore must treat as missing from the snapshot.
    pub fn keys(&self) -> impl Iterator<Item = &String> {
        let locked = self.locked.iter();
        locked.filter(|(_, session)| self.deleting_sessions.contains(session)).map(|(key, _)| key)
    }
}

impl PlanBuilder<'_> {
    pub(crate) fn restore(&mut self, step: &RestoreStep) -> PlanningResult<()> {
        let marker = self.layout.restore_marker();
        let mut is_known = self.read_non_key(marker.clone()).is_ok();
        for (key, saved) in &step.keys {
            is_known &= self.restore_key(key, saved.as_ref()).is_ok();
        }
        if !is_known {
            return Err(PlanningError::NeedsReads);
        }
        self.write_non_key(marker, Some(step.progress.encode()));
        Ok(())
    }

    fn restore_key(&mut self, key: &str, saved: Option<&Bytes>) -> PlanningResult<()> {
        let current = self.current_entry(key)?.map(|entry| KeyZnodeData {
            value: entry.value,
            flags: entry.flags,
            locks: entry.locks,
            session: entry.session,
        });
        match restored_key(current, saved.map(KeyZnodeData::decode)) {
            Some(restored) => drop(self.write_key(key, restored)),
            None => self.remove_key(key),
        }
        Ok(())
    }

    /// The names of the keys with a prefix, unless it is half restored. The marker is read after
    /// the prefix's directory, so a step in between invalidates the plan.
    pub(crate) fn listable_names(&mut self, prefix: &str) -> PlanningResult<Vec<String>> {
        let marker = self.read_non_key(self.layout.restore_marker());
        if let Ok(Some(marker)) = &marker
            && RestoreProgress::decode(&marker.data).is_half_restored(prefix)
        {
            return Err(PlanningError::Failed(OperationError::HalfRestored));
        }
        // Request the names even if the marker is not known yet, so that the reads are sent
        // together.
        let names = self.key_names(prefix);
        marker?;
        names
    }
}

/// The flags with which Consul's clients mark the keys of a semaphore.
pub(crate) const SEMAPHORE_FLAGS: u64 = 0xe0f6_9a2b_aa41_4de0;
