//! Brings an agent's copy of the stored ACLs up to date, reading only what has changed.
//!
//! The *head* is the parent znode of all records. Every write is one multi that also replaces the
//! head, conditional on its version, so the head orders all writes. It lists the records that the
//! latest writes have changed.
//!
//! Invariant: an [`AclUpdate`] gives a state that the ensemble has had. A mix of an old policy and
//! a new token could grant what no operator ever granted.

use super::records::AclRecord;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The data of the head. The default is the head of an ensemble without ACLs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclHead {
    /// A random number for each write. A counter would repeat its values after a restore.
    revision: u64,
    /// The latest writes, oldest first: the revision before each, and the znodes that it changed.
    recent: VecDeque<(u64, Vec<String>)>,
    /// The zxid of the last write.
    #[serde(skip)]
    index: u64,
}

/// One pass that reads the changes.
///
/// # Duties of the host
///
/// Read the head and pass it to [`next_step`](AclFetch::next_step). Do what the step says, and
/// repeat until it is [`AclFetchStep::Done`]. During a long step, keep reading the head, and pass it
/// to [`observe_head`](AclFetch::observe_head).
#[derive(Debug)]
pub struct AclFetch {
    /// The revision of the latest head.
    revision: Option<u64>,
    /// The znodes that have changed since the last step began. `None` if they are not known.
    changed: Option<BTreeSet<String>>,
    update: AclUpdate,
    /// The znodes of the last step, or `None` for all.
    last_read: Option<BTreeSet<String>>,
}

/// What the host must do next.
#[derive(Debug)]
pub enum AclFetchStep {
    /// Pass all children of the head to [`AclFetch::add_record`].
    ReadAll,
    /// Pass these children of the head to [`AclFetch::add_record`], if they exist.
    Read(BTreeSet<String>),
    /// Apply this to the copy.
    Done(AclUpdate),
}

/// The changes that bring a copy to one revision.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AclUpdate {
    pub(super) revision: u64,
    pub(super) index: u64,
    /// Whether `records` replaces the whole copy.
    pub(super) is_complete: bool,
    /// By the name of the znode. `None` for a record that has been deleted.
    pub(super) records: BTreeMap<String, Option<AclRecord>>,
}

impl AclHead {
    /// Decodes the head, which was last written with the zxid `index`.
    ///
    /// # Errors
    /// If no agent has written this data.
    pub fn decode(data: &[u8], index: u64) -> serde_json::Result<AclHead> {
        Ok(AclHead { index, ..serde_json::from_slice(data)? })
    }

    /// The head's data after a write of these znodes. `revision` must be random.
    pub(super) fn encode_next(&self, revision: u64, changed: Vec<String>) -> Vec<u8> {
        let mut next = AclHead { revision: revision.max(1), ..self.clone() };
        next.recent.push_back((self.revision, changed));
        while next.recent.len() > RECENT_WRITES_MAX || next.name_count() > RECENT_NAMES_MAX {
            next.recent.pop_front();
        }
        serde_json::to_vec(&next).expect("memory never fails")
    }

    /// The same head without its list of the latest writes.
    pub(super) fn without_history(&self) -> AclHead {
        AclHead { recent: VecDeque::new(), ..*self }
    }

    fn name_count(&self) -> usize {
        self.recent.iter().map(|(_, names)| names.len()).sum()
    }

    /// `None` if that revision is not among the latest ones.
    fn changes_since(&self, revision: u64) -> Option<BTreeSet<String>> {
        if revision == self.revision {
            return Some(BTreeSet::new());
        }
        let first = self.recent.iter().position(|(before, _)| *before == revision)?;
        Some(self.recent.range(first..).flat_map(|(_, names)| names.iter().cloned()).collect())
    }
}

impl AclFetch {
    pub(super) fn new(revision: Option<u64>) -> AclFetch {
        AclFetch {
            revision,
            changed: Some(BTreeSet::new()),
            update: AclUpdate::default(),
            last_read: Some(BTreeSet::new()),
        }
    }

    /// Notes the writes since the previous head. A head lists only the latest writes, so without
    /// this a long step would have to start over whenever clients keep writing.
    pub fn observe_head(&mut self, head: &AclHead) {
        let new = self.revision.and_then(|revision| head.changes_since(revision));
        match (&mut self.changed, new) {
            (Some(changed), Some(new)) => changed.extend(new),
            (None, _) | (_, None) => self.changed = None,
        }
        self.revision = Some(head.revision);
    }

    /// Decides the next step from a head that was read after all records so far.
    pub fn next_step(&mut self, head: &AclHead) -> AclFetchStep {
        self.observe_head(head);
        let changed = self.changed.replace(BTreeSet::new());
        // Later writes to other records wait for the next pass, so that constant writes cannot
        // keep this pass from ending.
        let is_stable = changed
            .as_ref()
            .zip(self.last_read.as_ref())
            .is_some_and(|(new, read)| !read.is_empty() && new.is_disjoint(read));
        if is_stable {
            return AclFetchStep::Done(std::mem::take(&mut self.update));
        }
        self.update.revision = head.revision;
        self.update.index = head.index;
        self.last_read.clone_from(&changed);
        match changed {
            Some(names) if names.is_empty() => AclFetchStep::Done(std::mem::take(&mut self.update)),
            Some(names) => {
                self.update.records.extend(names.iter().map(|name| (name.clone(), None)));
                AclFetchStep::Read(names)
            }
            None => {
                self.update.is_complete = true;
                self.update.records.clear();
                AclFetchStep::ReadAll
            }
        }
    }

    /// Adds a znode, with the zxids that created and last changed it. Returns `false` if it is no
    /// record, and so counts as missing.
    pub fn add_record(&mut self, name: &str, data: &[u8], indexes: (u64, u64)) -> bool {
        let Some(record) = AclRecord::decode(name, data) else { return false };
        self.update.records.insert(name.to_owned(), Some(AclRecord { indexes, ..record }));
        true
    }
}

/// An agent that has missed more writes reads all records. Every agent reads the head after every
/// write, so it must stay small.
const RECENT_WRITES_MAX: usize = 64;
/// The same for large writes, such as the steps in which an auth method's tokens are deleted.
const RECENT_NAMES_MAX: usize = 1600;

#[cfg(test)]
mod tests {
    use super::*;

    fn after_write(head: &AclHead, name: &str) -> AclHead {
        let revision = head.revision + 1;
        AclHead::decode(&head.encode_next(revision, vec![name.to_owned()]), revision).unwrap()
    }

    #[test]
    fn a_pass_goes_on_while_the_records_that_it_reads_change() {
        let first = after_write(&AclHead::default(), "token");
        let second = after_write(&after_write(&first, "policy"), "token");
        let mut fetch = AclFetch::new(Some(0));
        assert!(matches!(fetch.next_step(&first), AclFetchStep::Read(it) if it.len() == 1));
        // The token that it has read may be the new one, which needs the new policy.
        assert!(matches!(fetch.next_step(&second), AclFetchStep::Read(it) if it.len() == 2));
        let step = fetch.next_step(&after_write(&second, "other"));
        assert!(matches!(step, AclFetchStep::Done(it) if it.revision == second.revision));
    }

    #[test]
    fn many_writes_during_a_full_read_do_not_restart_it() {
        let mut head = after_write(&AclHead::default(), "first");
        let mut fetch = AclFetch::new(None);
        assert!(matches!(fetch.next_step(&head), AclFetchStep::ReadAll));
        for number in 0..10 * RECENT_WRITES_MAX {
            head = after_write(&head, &format!("token-{number}"));
            if number % RECENT_WRITES_MAX == 0 {
                fetch.observe_head(&head);
            }
        }
        let step = fetch.next_step(&head);
        assert!(matches!(step, AclFetchStep::Read(it) if it.len() == 10 * RECENT_WRITES_MAX));
        let step = fetch.next_step(&after_write(&head, "later"));
        assert!(matches!(step, AclFetchStep::Done(it) if it.is_complete));
    }
}
