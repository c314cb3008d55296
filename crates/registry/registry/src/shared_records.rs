//! Shared records: records that belong to the cluster instead of to one agent. They are the
//! external nodes with their services and checks, the list of agents that were forced to leave, and
//! requests to change the tags of an instance.
//!
//! Any agent may write a shared record. The agent appends a timestamp to the value, and stores the
//! result among its own records. The write with the highest timestamp wins, and a removal is a
//! write too. An agent that has the winning write among its records is called a holder. When a
//! write has no live holder, another agent copies the write and keeps its timestamp.
//!
//! Invariant: only a later write removes a shared record. Losing the record's holder never does.

use crate::catalogue::RecordChange;
use crate::local_registrations::{RecordWrite, encode_bytes};
use crate::model::{RecordKey, RecordValue};
use crate::owner::{EncodedKeyOrValue, ValueChange};
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The owner that queries report for external records.
pub const EXTERNAL_OWNER: &str = "(catalog)";

/// The key of a shared write that is not an ordinary record. On the wire, its variant numbers
/// continue after those of [`RecordKey`] and [`NoteSubject`](crate::NoteSubject).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum MarkerKey {
    /// The external record with this key was deregistered.
    #[n(16)]
    Removed(#[n(0)] RecordKey),
    /// The agent with this name was forced to leave. The value is a [`PruneDecision`].
    #[n(17)]
    Pruned(#[n(0)] String),
    /// A client wants the instance with this key to have other tags. The value is the list of tags,
    /// or 0 once the instance's agent has handled the request.
    #[n(18)]
    Tags(#[n(0)] RecordKey),
}

/// An operator's decision that an agent will not return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PruneDecision {
    /// The decision covers this generation of the agent and all earlier ones.
    #[n(0)]
    pub(crate) generation: u64,
    /// Whether the agent is also omitted from the list of members.
    #[n(1)]
    pub(crate) is_hidden: bool,
}

/// The winning write of each shared record.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterOwnedRecords {
    /// The winning writes, by the encoded [`RecordKey`] of an external record or by the encoded
    /// [`MarkerKey::Pruned`] or [`MarkerKey::Tags`].
    slots: BTreeMap<EncodedKeyOrValue, WinningWrite>,
    /// The number of external records that are not removed.
    live: usize,
    /// The keys of this agent's copies that are no longer needed.
    surplus: BTreeSet<EncodedKeyOrValue>,
}

#[derive(Clone, Debug)]
struct WinningWrite {
    /// The write's timestamp in milliseconds since 1970. If necessary, it is raised above the
    /// timestamp of the previous write of this record.
    stamp: u64,
    /// The key under which holders store the write.
    key: EncodedKeyOrValue,
    /// The value, followed by the timestamp.
    value: EncodedKeyOrValue,
    is_marker: bool,
    holders: Vec<Arc<str>>,
}

/// What a change means to the rest of the registry.
#[derive(Debug, Default)]
pub(crate) struct SharedChangeEffects {
    /// Changes for the directory.
    pub(crate) records: Vec<RecordChange>,
    /// Agents whose [`PruneDecision`] has changed.
    pub(crate) pruned: Vec<String>,
    /// The keys on this agent's own node that a client has written through another agent.
    pub(crate) overridden: Vec<RecordKey>,
    /// Whether a write has lost or gained a holder.
    pub(crate) has_holder_change: bool,
}

impl ClusterOwnedRecords {
    /// Applies a change of any owner's records. `me` is this agent's name.
    pub(crate) fn apply(
        &mut self,
        change: RecordChange,
        me: &str,
        effects: &mut SharedChangeEffects,
    ) {
        let marker = minicbor::decode::<MarkerKey>(&change.key).ok();
        let id = match &marker {
            Some(MarkerKey::Removed(key)) => encode_bytes(key),
            Some(MarkerKey::Pruned(_) | MarkerKey::Tags(_)) | None => Arc::clone(&change.key),
        };
        if let Some(write) = self.slots.get_mut(&id).filter(|write| write.key == change.key) {
            write.holders.retain(|holder| *holder != change.owner);
            effects.has_holder_change = true;
        }
        if *change.owner == *me {
            self.surplus.remove(&change.key);
        }
        let stamped = match &change.kind {
            ValueChange::Set { value, .. } => {
                split_timestamp(value).map(|(_, stamp)| (stamp, value.clone()))
            }
            ValueChange::Deleted | ValueChange::Vanished => None,
        };
        let Some((stamp, value)) = stamped else {
            return effects.records.extend(marker.is_none().then_some(change));
        };
        let (key, holders) = (Arc::clone(&change.key), vec![Arc::clone(&change.owner)]);
        let write = WinningWrite { stamp, key, value, is_marker: marker.is_some(), holders };
        effects.has_holder_change = true;
        if self.merge(&id, write, me) {
            let written = match &marker {
                Some(MarkerKey::Tags(key)) => Some(key.clone()),
                Some(MarkerKey::Pruned(_) | MarkerKey::Removed(_)) => None,
                None => minicbor::decode(&id).ok(),
            };
            effects.overridden.extend(written.filter(|key| key.node() == me));
            match marker {
                Some(MarkerKey::Tags(_)) => {}
                Some(MarkerKey::Pruned(name)) => effects.pruned.push(name),
                Some(MarkerKey::Removed(_)) | None => {
                    effects.records.push(self.directory_change(id))
                }
            }
        }
        // Remove any ordinary record that the owner had under this key.
        effects.records.push(RecordChange { kind: ValueChange::Deleted, ..change });
    }

    /// Returns whether `new` supersedes the known write.
    fn merge(&mut self, id: &EncodedKeyOrValue, new: WinningWrite, me: &str) -> bool {
        let is_mine = |write: &WinningWrite| write.holders.iter().any(|holder| **holder == *me);
        if let Some(old) = self.slots.get_mut(id) {
            let order = (new.stamp, new.is_marker, &new.value);
            match order.cmp(&(old.stamp, old.is_marker, &old.value)) {
                std::cmp::Ordering::Less => {
                    self.surplus.extend(is_mine(&new).then_some(new.key));
                    return false;
                }
                std::cmp::Ordering::Equal => {
                    old.holders.extend(new.holders);
                    return false;
                }
                std::cmp::Ordering::Greater => {
                    self.surplus.extend(is_mine(old).then(|| Arc::clone(&old.key)));
                    self.live -= usize::from(!old.is_marker);
                }
            }
        }
        self.live += usize::from(!new.is_marker);
        self.slots.insert(Arc::clone(id), new);
        true
    }

    /// The state of an external record, as a change for the directory.
    fn directory_change(&self, key: EncodedKeyOrValue) -> RecordChange {
        let write = self.slots.get(&key).filter(|write| !write.is_marker);
        let kind = match write.and_then(|write| split_timestamp(&write.value)) {
            Some((value, version)) => ValueChange::Set { version, value: value.into() },
            None => ValueChange::Deleted,
        };
        RecordChange { owner: EXTERNAL_OWNER.into(), key, kind }
    }

    /// The write that sets an external record to an encoded value.
    pub(crate) fn prepare_set(&self, key: &RecordKey, value: &[u8], clock: u64) -> RecordWrite {
        let key = encode_bytes(key);
        (Arc::clone(&key), Some(self.with_timestamp(&key, value, clock)), 0)
    }

    /// The write that removes an external record.
    pub(crate) fn prepare_remove(&self, key: RecordKey, clock: u64) -> RecordWrite {
        let value = self.with_timestamp(&encode_bytes(&key), &encode_bytes(&0_u8), clock);
        (encode_bytes(&MarkerKey::Removed(key)), Some(value), 0)
    }

    /// The write that forces an agent to leave.
    pub(crate) fn prepare_prune(
        &self,
        name: &str,
        decision: PruneDecision,
        clock: u64,
    ) -> RecordWrite {
        let key = encode_bytes(&MarkerKey::Pruned(name.to_owned()));
        (Arc::clone(&key), Some(self.with_timestamp(&key, &encode_bytes(&decision), clock)), 0)
    }

    /// The write that asks the agent of an instance to change its tags.
    pub(crate) fn prepare_set_tags(
        &self,
        key: RecordKey,
        tags: &[String],
        clock: u64,
    ) -> RecordWrite {
        let key = encode_bytes(&MarkerKey::Tags(key));
        (Arc::clone(&key), Some(self.with_timestamp(&key, &encode_bytes(&tags), clock)), 0)
    }

    /// The requested tags of an instance, and the write that marks the request as handled. That
    /// write has the lowest possible rank, so that it never supersedes a concurrent request.
    pub(crate) fn take_tag_request(&self, key: RecordKey) -> Option<(Vec<String>, RecordWrite)> {
        let key = encode_bytes(&MarkerKey::Tags(key));
        let tags = minicbor::decode(&self.slots.get(&key)?.value).ok()?;
        Some((
            tags,
            (Arc::clone(&key), Some(self.with_timestamp(&key, &encode_bytes(&0_u8), 0)), 0),
        ))
    }

    /// The external record with this key.
    pub(crate) fn get(&self, key: &RecordKey) -> Option<RecordValue> {
        let write = self.slots.get(&encode_bytes(key)).filter(|write| !write.is_marker)?;
        minicbor::decode(&write.value).ok()
    }

    fn with_timestamp(&self, id: &[u8], value: &[u8], clock: u64) -> EncodedKeyOrValue {
        let next = self.slots.get(id).map_or(0, |write| write.stamp.saturating_add(1));
        [value, &encode_bytes(&clock.max(next))].concat().into()
    }

    pub(crate) fn prune_decision(&self, name: &str) -> Option<PruneDecision> {
        if self.slots.is_empty() {
            return None;
        }
        let write = self.slots.get(&encode_bytes(&MarkerKey::Pruned(name.to_owned())))?;
        minicbor::decode(&write.value).ok()
    }

    /// Whether an external record with this key exists.
    pub(crate) fn has(&self, key: &RecordKey) -> bool {
        self.slots.get(&encode_bytes(key)).is_some_and(|write| !write.is_marker)
    }

    /// Whether an external record with this key exists or was removed.
    pub(crate) fn exists_or_was_removed(&self, key: &RecordKey) -> bool {
        self.slots.contains_key(&encode_bytes(key))
    }

    /// All external records.
    pub(crate) fn records(&self) -> impl Iterator<Item = (RecordKey, RecordValue)> {
        self.slots.values().filter(|write| !write.is_marker).filter_map(|write| {
            Some((minicbor::decode(&write.key).ok()?, minicbor::decode(&write.value).ok()?))
        })
    }

    /// The number of external records.
    pub(crate) fn len(&self) -> usize {
        self.live
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Takes the writes that delete this agent's superseded copies.
    pub(crate) fn take_superseded_deletes(&mut self) -> Vec<RecordWrite> {
        std::mem::take(&mut self.surplus).into_iter().map(|key| (key, None, 0)).collect()
    }

    /// Returns the writes that this agent must make so that each shared record has exactly one live
    /// holder. Markers whose timestamp is before `oldest` expire.
    pub(crate) fn repair_writes(
        &mut self,
        me: &str,
        alive: &BTreeSet<Arc<str>>,
        oldest: u64,
    ) -> Vec<RecordWrite> {
        let mut writes = Vec::new();
        self.slots.retain(|_, write| {
            let is_mine = write.holders.iter().any(|holder| **holder == *me);
            let first = write.holders.iter().filter(|holder| alive.contains(*holder)).min();
            let has_expired = write.is_marker && write.stamp < oldest;
            if is_mine && (has_expired || first.is_some_and(|first| **first < *me)) {
                writes.push((Arc::clone(&write.key), None, 0));
            } else if !is_mine && !has_expired && first.is_none() {
                writes.push((Arc::clone(&write.key), Some(Arc::clone(&write.value)), 0));
            }
            !has_expired
        });
        writes
    }
}

/// Splits the value of a shared write into the plain value and the timestamp. `None` for the value
/// of an ordinary record.
pub(crate) fn split_timestamp(value: &[u8]) -> Option<(&[u8], u64)> {
    let mut decoder = minicbor::Decoder::new(value);
    decoder.skip().ok()?;
    let plain = &value[..decoder.position()];
    Some((plain, decoder.u64().ok()?))
}
