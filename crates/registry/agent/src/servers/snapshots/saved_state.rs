//! What a snapshot has for a restore, and which keys differ from it.
//!
//! A backup is not sorted by key, and can only be read from its start. So the data of its keys is
//! copied into a file, and only their names and positions stay in memory.

use super::SnapshotError;
use super::archive::ArchiveHead;
use super::backups::{BackupFiles, StoreSummary};
use bytes::Bytes;
use consul::acl::SavedAcls;
use consul::kv::{EphemeralKeys, ZnodeLayout, restored_znode};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::FileExt;
use wire::NodeRecord;

#[derive(Debug)]
pub(super) struct SavedState {
    pub(super) head: ArchiveHead,
    pub(super) store_id: Option<String>,
    pub(super) acls: SavedAcls,
    /// In ascending order.
    keys: Vec<(String, Extent)>,
    key_data: File,
}

/// Where the data of a key is in [`SavedState::key_data`].
#[derive(Clone, Copy, Debug)]
struct Extent {
    offset: u64,
    length: usize,
}

/// How the member's state differs from a snapshot.
#[derive(Debug, Default)]
pub(super) struct Differences {
    pub(super) current: StoreSummary,
    /// The keys to write, each with about the bytes that this reads or writes.
    pub(super) keys: BTreeMap<String, usize>,
    /// By how many znodes the tree will grow, not counting directories.
    pub(super) added_znodes: i64,
    /// The same for the bytes of their paths and data.
    pub(super) added_bytes: i64,
}

/// Collects the znodes of a backup.
struct Loader<'a> {
    layout: &'a ZnodeLayout,
    memory: MemoryCheck,
    acls: SavedAcls,
    ephemeral: EphemeralKeys,
    keys: BTreeMap<String, Extent>,
    key_data: BufWriter<File>,
    key_data_bytes: u64,
}

/// Stops a restore before its lists exhaust the memory of the process.
struct MemoryCheck {
    has_spare_memory: fn(usize) -> bool,
    unchecked_bytes: usize,
}

impl SavedState {
    pub(super) fn load(
        files: &BackupFiles,
        head: ArchiveHead,
        backup: File,
    ) -> Result<SavedState, SnapshotError> {
        let mut loader = Loader {
            layout: &files.layout,
            memory: MemoryCheck::new(files),
            acls: SavedAcls::default(),
            ephemeral: EphemeralKeys::default(),
            keys: BTreeMap::new(),
            key_data: BufWriter::new(files.create_temporary(backup.metadata()?.len())?),
            key_data_bytes: 0,
        };
        let summary = files.read(&backup, |znode| loader.add(znode))?;
        for key in loader.ephemeral.keys() {
            loader.keys.remove(key);
        }
        Ok(SavedState {
            head,
            store_id: summary.store_id,
            acls: loader.acls,
            keys: loader.keys.into_iter().collect(),
            key_data: loader.key_data.into_inner().map_err(io::IntoInnerError::into_error)?,
        })
    }

    /// The data of a key's znode, if the snapshot has that key.
    pub(super) fn read_key(&self, key: &str) -> io::Result<Option<Bytes>> {
        self.position(key).map(|position| self.read_at(position)).transpose()
    }

    /// Compares the keys with those in a new backup of the member.
    pub(super) fn compare(&self, files: &BackupFiles) -> Result<Differences, SnapshotError> {
        let (mut differences, mut memory) = (Differences::default(), MemoryCheck::new(files));
        let mut exists = vec![false; self.keys.len()];
        let (_, current) = files.export(|znode| {
            let Some(key) = files.layout.key_of_path(&znode.path) else { return Ok(()) };
            let mut saved = None;
            if let Some(position) = self.position(&key) {
                exists[position] = true;
                saved = Some(self.read_at(position)?);
            }
            let current = Bytes::copy_from_slice(znode.data.unwrap_or_default());
            let restored = restored_znode(Some(&current), saved.as_ref());
            if restored.as_ref() != Some(&current) {
                memory.add(ENTRY_BYTES + key.len())?;
                differences.add(key, Some(current.len()), restored.map(|data| data.len()));
            }
            Ok(())
        })?;
        for ((key, extent), _) in self.keys.iter().zip(exists).filter(|(_, exists)| !exists) {
            memory.add(ENTRY_BYTES + key.len())?;
            differences.add(key.clone(), None, Some(extent.length));
        }
        Ok(Differences { current, ..differences })
    }

    fn position(&self, key: &str) -> Option<usize> {
        self.keys.binary_search_by(|(other, _)| other.as_str().cmp(key)).ok()
    }

    fn read_at(&self, position: usize) -> io::Result<Bytes> {
        let Extent { offset, length } = self.keys[position].1;
        let mut data = vec![0; length];
        self.key_data.read_exact_at(&mut data, offset)?;
        Ok(data.into())
    }
}

impl Differences {
    /// Adds a key, with the lengths of its data before and after the restore.
    fn add(&mut self, key: String, before: Option<usize>, after: Option<usize>) {
        let size = |length: Option<usize>| length.map_or(0, |length| (key.len() + length) as i64);
        self.added_bytes += size(after) - size(before);
        self.added_znodes += i64::from(after.is_some()) - i64::from(before.is_some());
        let bytes = ZnodeLayout::write_size(&key, before.max(after).unwrap_or(0));
        self.keys.insert(key, bytes);
    }
}

impl Loader<'_> {
    fn add(&mut self, znode: &NodeRecord<'_>) -> Result<(), SnapshotError> {
        let data = znode.data.unwrap_or_default();
        if let Some(key) = self.layout.key_of_path(&znode.path) {
            return self.add_key(key, data);
        }
        let Some((parent, name)) = wire::parent_and_name(&znode.path) else { return Ok(()) };
        if parent == self.layout.acl_head_path() {
            self.memory.add(ACL_COPIES * data.len())?;
            if !self.acls.add_record(name, data) {
                let why = format!("this release does not know its ACL record {name}");
                return Err(SnapshotError::Refused(why));
            }
        } else if parent == self.layout.lock_records_root()
            && let Some(id) = ZnodeLayout::decode_name(name)
        {
            self.ephemeral.add_session(id, data);
        }
        Ok(())
    }

    fn add_key(&mut self, key: String, data: &[u8]) -> Result<(), SnapshotError> {
        self.memory.add(ENTRY_BYTES + key.len())?;
        self.ephemeral.add_key(&key, &Bytes::copy_from_slice(data));
        self.keys.insert(key, Extent { offset: self.key_data_bytes, length: data.len() });
        self.key_data_bytes += data.len() as u64;
        Ok(self.key_data.write_all(data)?)
    }
}

impl MemoryCheck {
    fn new(files: &BackupFiles) -> MemoryCheck {
        MemoryCheck { has_spare_memory: files.has_spare_memory, unchecked_bytes: 0 }
    }

    fn add(&mut self, bytes: usize) -> Result<(), SnapshotError> {
        self.unchecked_bytes += bytes;
        if self.unchecked_bytes < MEMORY_STEP_BYTES {
            return Ok(());
        }
        if !(self.has_spare_memory)(std::mem::take(&mut self.unchecked_bytes)) {
            let why = "not enough memory for the names of the keys and for the ACLs: raise the \
                       memory limit of the servers";
            return Err(SnapshotError::Failed(why.to_owned()));
        }
        Ok(())
    }
}

/// The memory for a key in a list, without its name.
const ENTRY_BYTES: usize = 100;
/// An ACL record is kept as JSON, and parsed.
const ACL_COPIES: usize = 3;
/// Measuring the process takes time, so it is done once for this much.
const MEMORY_STEP_BYTES: usize = 4 << 20;
