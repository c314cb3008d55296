//! Interned, reference-counted ACLs.
//!
//! Each node refers to its ACL by a slot number. Slot 0 is the implicit open ACL (id -1). Every ACL
//! that a client supplied has its own id, even an explicitly supplied open ACL. Ids only increase,
//! and an id denotes the same ACL for the lifetime of the process. ACLs are equal only if their
//! entries are in the same order. Source: ZooKeeper's `ReferenceCountedACLCache`.

use crate::index;
use hashbrown::HashTable;
use jute::{Encode, Writer};
use std::sync::Arc;
use wire::{Acl, EncodedAclList, OPEN_ACL_ID};

/// The slot of the implicit open ACL, which is not stored.
pub(crate) const OPEN_ACL_SLOT: u32 = 0;

struct CachedAcl {
    id: i64,
    /// The number of nodes that refer to this ACL.
    references: u64,
    list: Arc<[Acl]>,
    /// The encoded ACL, used as the lookup key.
    key: Box<[u8]>,
}

/// All ACLs in use, each stored once.
pub(crate) struct AclCache {
    slots: Vec<Option<CachedAcl>>,
    spare: Vec<u32>,
    by_key: HashTable<u32>,
    last_id: i64,
    /// The slot of the open ACL, if a client supplied it explicitly. Nearly every node refers to
    /// this slot.
    given_open: u32,
    scratch: Vec<u8>,
    /// The estimated memory of all entries, in bytes.
    memory: usize,
}

impl CachedAcl {
    fn memory(&self) -> usize {
        crate::acl_memory(self.list.len(), self.key.len())
    }
}

impl AclCache {
    pub(crate) fn new() -> AclCache {
        AclCache {
            slots: vec![None],
            spare: Vec::new(),
            by_key: HashTable::new(),
            last_id: 0,
            given_open: OPEN_ACL_SLOT,
            scratch: Vec::new(),
            memory: 0,
        }
    }

    /// Adds a reference to this ACL, storing it if it is new. Returns its slot.
    pub(crate) fn intern(&mut self, acls: &EncodedAclList<'_>) -> u32 {
        if self.given_open != OPEN_ACL_SLOT && *acls == EncodedAclList::OPEN {
            self.add_reference(self.given_open);
            return self.given_open;
        }
        self.scratch.clear();
        acls.encode(&mut self.scratch);
        // Look the ACL up by the bytes that were received. They equal the stored key unless the ACL
        // contains nulls or invalid UTF-8.
        let slot = match self.find(&self.scratch) {
            Some(slot) => slot,
            None => self.find_or_insert(acls.to_vec()),
        };
        self.add_reference(slot);
        slot
    }

    /// Like `intern`, for an ACL that is already decoded.
    pub(crate) fn intern_list(&mut self, list: Vec<Acl>) -> u32 {
        let slot = self.find_or_insert(list);
        self.add_reference(slot);
        slot
    }

    /// Stores an ACL from a snapshot without adding a reference. Returns its slot.
    pub(crate) fn restore(&mut self, id: i64, list: Vec<Acl>) -> u32 {
        let last_id = self.last_id.max(id);
        self.last_id = id.wrapping_sub(1);
        let slot = self.find_or_insert(list);
        self.last_id = last_id;
        slot
    }

    /// Adds a reference to the ACL in `slot`.
    pub(crate) fn add_reference(&mut self, slot: u32) {
        if let Some(acl) = &mut self.slots[slot as usize] {
            acl.references += 1;
        }
    }

    /// Removes a reference. An ACL without references is dropped.
    pub(crate) fn release(&mut self, slot: u32) {
        let Some(acl) = &mut self.slots[slot as usize] else { return };
        acl.references = acl.references.saturating_sub(1);
        if acl.references == 0 {
            self.remove_slot(slot);
        }
    }

    /// Drops every ACL without references.
    pub(crate) fn purge_unreferenced(&mut self) {
        for slot in 0..self.slots.len() {
            if self.slots[slot].as_ref().is_some_and(|acl| acl.references == 0) {
                self.remove_slot(slot as u32);
            }
        }
    }

    /// The ACL in `slot`; `None` is the implicit open ACL.
    pub(crate) fn acl_in_slot(&self, slot: u32) -> Option<&[Acl]> {
        self.slots[slot as usize].as_ref().map(|acl| &acl.list[..])
    }

    /// Whether `slot` holds the open ACL, implicit or explicit.
    pub(crate) fn is_open_acl(&self, slot: u32) -> bool {
        slot == OPEN_ACL_SLOT || slot == self.given_open
    }

    /// The id of the ACL in `slot`.
    pub(crate) fn id(&self, slot: u32) -> i64 {
        self.slots[slot as usize].as_ref().map_or(OPEN_ACL_ID, |acl| acl.id)
    }

    /// All ACLs with their ids. The ACLs are shared, not cloned.
    pub(crate) fn all(&self) -> Vec<(i64, Arc<[Acl]>)> {
        self.slots.iter().flatten().map(|acl| (acl.id, Arc::clone(&acl.list))).collect()
    }

    /// The number of stored ACLs.
    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }

    /// The estimated memory of all ACLs, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.memory
    }

    /// The slot of the ACL with this encoding.
    fn find(&self, key: &[u8]) -> Option<u32> {
        let found = self.by_key.find(index::hash_child(0, key), |slot| {
            self.slots[*slot as usize].as_ref().is_some_and(|acl| *acl.key == *key)
        });
        found.copied()
    }

    /// The slot of `list`. If it is not stored yet, stores it under the next id.
    fn find_or_insert(&mut self, list: Vec<Acl>) -> u32 {
        self.scratch.clear();
        Writer::new(&mut self.scratch).vector(&list);
        if let Some(slot) = self.find(&self.scratch) {
            return slot;
        }
        self.last_id = self.last_id.wrapping_add(1);
        let is_open = list == Acl::open();
        let key = self.scratch.clone().into_boxed_slice();
        let hash = index::hash_child(0, &key);
        let acl = CachedAcl { id: self.last_id, references: 0, list: list.into(), key };
        self.memory += acl.memory();
        let slot = match self.spare.pop() {
            Some(slot) => {
                self.slots[slot as usize] = Some(acl);
                slot
            }
            None => {
                self.slots.push(Some(acl));
                u32::try_from(self.slots.len() - 1).expect("fewer lists than nodes")
            }
        };
        let slots = &self.slots;
        self.by_key.insert_unique(hash, slot, |slot| key_hash(slots, *slot));
        if is_open {
            self.given_open = slot;
        }
        slot
    }

    fn remove_slot(&mut self, slot: u32) {
        let hash = key_hash(&self.slots, slot);
        if let Ok(entry) = self.by_key.find_entry(hash, |other| *other == slot) {
            entry.remove();
        }
        self.memory -= self.slots[slot as usize].take().map_or(0, |acl| acl.memory());
        self.spare.push(slot);
        if self.given_open == slot {
            self.given_open = OPEN_ACL_SLOT;
        }
    }
}

fn key_hash(slots: &[Option<CachedAcl>], slot: u32) -> u64 {
    slots[slot as usize].as_ref().map_or(0, |acl| index::hash_child(0, &acl.key))
}
