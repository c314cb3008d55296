//! An in-memory disk with the failure modes of a real one, for tests and the simulator.
//!
//! Every file and directory has a cached and a durable state. [`SimulatedDisk::crash`] keeps all
//! synced data. Of the unsynced data it keeps an arbitrary subset of 512-byte sectors, regardless
//! of the order in which they were written. Errors are injected by operation count, so that a test
//! can make each operation fail in turn. The only source of randomness is the generator that the
//! caller passes in. If a directory is lost, so is everything in it, even synced files.

mod content;
mod dir_entries;
mod directories;
#[cfg(test)]
mod tests;

pub use dir_entries::DirCrashMode;

use crate::{Disk, DiskFile, ListedFile};
use base::Rng;
use content::Inode;
use dir_entries::DirEntries;
use directories::Directories;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The sector size of a simulated disk in bytes: the unit that is written atomically.
pub const SECTOR_SIZE: u64 = 512;

/// The kinds of operation, for counting and fault injection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskOperation {
    /// `read_at`.
    Read,
    /// `write_at`, `allocate` and `set_len`.
    Write,
    /// `sync_data`.
    Sync,
    /// `create`, `rename` and `remove`.
    Name,
    /// `sync_dir`.
    SyncDir,
}

/// The number of operations requested, including those that failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OperationCounts {
    /// Reads.
    pub reads: u64,
    /// Writes, allocations and truncations.
    pub writes: u64,
    /// Bytes in those writes.
    pub bytes_written: u64,
    /// Syncs of files.
    pub syncs: u64,
    /// Files created, renamed and removed.
    pub names: u64,
    /// Syncs of directories.
    pub dir_syncs: u64,
}

/// An in-memory disk. A clone is another handle to the same disk; see also [`SimulatedDisk::fork`].
#[derive(Clone, Debug)]
pub struct SimulatedDisk {
    state: Arc<Mutex<DiskState>>,
}

/// An open file of a [`SimulatedDisk`]. A crash closes it.
#[derive(Debug)]
pub struct SimulatedFile {
    state: Arc<Mutex<DiskState>>,
    inode: u64,
    writable: bool,
    generation: u64,
}

#[derive(Clone, Debug)]
struct DiskState {
    inodes: BTreeMap<u64, Arc<Inode>>,
    names: DirEntries,
    dirs: Directories,
    inode_next: u64,
    /// The number of crashes. Handles opened before a crash are invalid.
    generation: u64,
    capacity: Option<u64>,
    /// Whether the open file limit is reached.
    is_out_of_files: bool,
    /// Mount points of other disks.
    mounts: Vec<PathBuf>,
    /// The injected faults: for each, the operation that will fail, and how many calls of that
    /// operation succeed before the failure.
    faults: Vec<(DiskOperation, u64)>,
    counters: OperationCounts,
}

impl Default for SimulatedDisk {
    fn default() -> Self {
        SimulatedDisk::new(DirCrashMode::Ordered)
    }
}

impl SimulatedDisk {
    /// An empty disk.
    #[must_use]
    pub fn new(mode: DirCrashMode) -> SimulatedDisk {
        let state = DiskState {
            inodes: BTreeMap::new(),
            names: DirEntries::new(mode),
            dirs: Directories::new(mode),
            inode_next: 1,
            generation: 0,
            capacity: None,
            is_out_of_files: false,
            mounts: Vec::new(),
            faults: Vec::new(),
            counters: OperationCounts::default(),
        };
        SimulatedDisk { state: Arc::new(Mutex::new(state)) }
    }

    /// A separate disk with the same state. Sectors are shared until they are written.
    #[must_use]
    pub fn fork(&self) -> SimulatedDisk {
        SimulatedDisk { state: Arc::new(Mutex::new(self.lock().clone())) }
    }

    /// Simulates a power failure. `rng` decides which unsynced sectors, lengths and names survive.
    /// Injected faults are cleared, and open files become invalid.
    pub fn crash(&self, rng: &mut Rng) {
        let mut state = self.lock();
        state.names.crash(rng);
        let state = &mut *state;
        for lost in state.dirs.crash(rng) {
            state.names.remove_subtree(&lost);
        }
        state.inodes.retain(|inode, _| state.names.refers_to(*inode));
        for inode in state.inodes.values_mut() {
            Arc::make_mut(inode).crash(rng);
        }
        state.generation += 1;
        state.faults.clear();
    }

    /// Makes an operation of this kind fail with EIO. `skipped` is the number of such operations
    /// that succeed first. After a failed sync the unsynced data is still readable, but later syncs
    /// do not make it durable.
    pub fn fail_after(&self, operation: DiskOperation, skipped: u64) {
        self.lock().faults.push((operation, skipped));
    }

    /// Clears the injected faults, as a crash also does.
    pub fn clear_faults(&self) {
        self.lock().faults.clear();
    }

    /// Limits the total size of all files, in bytes. Writes beyond the limit fail with ENOSPC.
    pub fn set_capacity(&self, capacity: Option<u64>) {
        self.lock().capacity = capacity;
    }

    /// Simulates reaching the open file limit. Nothing can then be opened, not even a directory to
    /// sync it.
    pub fn set_out_of_files(&self, lacks: bool) {
        self.lock().is_out_of_files = lacks;
    }

    /// Makes a directory the mount point of another disk, so that no file can be renamed into or
    /// out of it.
    pub fn mount(&self, dir: &Path) {
        let mut state = self.lock();
        state.dirs.add_durable(dir);
        state.mounts.push(dir.to_owned());
    }

    /// The operation counts so far.
    #[must_use]
    pub fn counters(&self) -> OperationCounts {
        self.lock().counters
    }

    /// Flips bit `bit % 8` of byte `bit / 8`, in both the cached and the durable content. Returns
    /// false if the file does not have that byte.
    pub fn flip_bit(&self, path: &Path, bit: u64) -> bool {
        let mut state = self.lock();
        let Some(inode) = state.names.find(path) else { return false };
        state.inode_mut(inode).flip_bit(bit)
    }

    /// Creates a durable file and its directories, as a test fixture.
    pub fn install(&self, path: &Path, bytes: &[u8]) {
        let mut state = self.lock();
        if let Some(dir) = path.parent() {
            state.dirs.add_durable(dir);
        }
        let inode = state.add_inode();
        state.inode_mut(inode).set_durable_contents(bytes);
        state.names.link_durable(path, inode);
    }

    /// The current readable contents of a file; `None` if it is missing.
    #[must_use]
    pub fn contents(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.lock();
        let inode = state.names.find(path)?;
        Some(state.inodes[&inode].contents())
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn file_handle(&self, inode: u64, generation: u64, writable: bool) -> SimulatedFile {
        SimulatedFile { state: Arc::clone(&self.state), inode, writable, generation }
    }

    fn open_as(&self, path: &Path, writable: bool) -> io::Result<SimulatedFile> {
        let state = self.lock();
        state.check_open_file_limit()?;
        let inode = state.names.find(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(self.file_handle(inode, state.generation, writable))
    }
}

impl Disk for SimulatedDisk {
    type File = SimulatedFile;

    fn list(&self, dir: &Path) -> io::Result<Vec<ListedFile>> {
        let state = self.lock();
        if !state.dirs.contains(dir) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let file = |(name, inode): (&str, u64)| ListedFile {
            name: name.to_owned(),
            len: state.inodes[&inode].len(),
        };
        Ok(state.names.in_dir(dir).map(file).collect())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        let state = self.lock();
        Ok(state.dirs.contains(path) || state.names.find(path).is_some())
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.lock().dirs.add(dir);
        Ok(())
    }

    fn create(&self, path: &Path) -> io::Result<SimulatedFile> {
        let mut state = self.lock();
        state.check_open_file_limit()?;
        state.count_operation(DiskOperation::Name, 0)?;
        if !path.parent().is_some_and(|dir| state.dirs.contains(dir)) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let inode = match state.names.find(path) {
            Some(inode) => {
                state.inode_mut(inode).set_len(0);
                inode
            }
            None => {
                let inode = state.add_inode();
                state.names.link(path, inode);
                inode
            }
        };
        Ok(self.file_handle(inode, state.generation, true))
    }

    fn open(&self, path: &Path) -> io::Result<SimulatedFile> {
        self.open_as(path, false)
    }

    fn open_rw(&self, path: &Path) -> io::Result<SimulatedFile> {
        self.open_as(path, true)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.lock();
        state.count_operation(DiskOperation::Name, 0)?;
        let mount = |path: &Path| state.mounts.iter().rposition(|mount| path.starts_with(mount));
        if mount(from) != mount(to) {
            return Err(io::ErrorKind::CrossesDevices.into());
        }
        if state.names.rename(from, to) { Ok(()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.lock();
        state.count_operation(DiskOperation::Name, 0)?;
        if state.names.unlink(path) { Ok(()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.lock();
        state.check_open_file_limit()?;
        state.count_operation(DiskOperation::SyncDir, 0)?;
        state.names.sync(dir);
        state.dirs.sync(dir);
        Ok(())
    }

    fn free_space(&self, _: &Path) -> u64 {
        let state = self.lock();
        state.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(state.used_bytes()))
    }

    fn capacity(&self, _: &Path) -> u64 {
        self.lock().capacity.unwrap_or(u64::MAX)
    }
}

impl SimulatedFile {
    fn lock_unless_crashed(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.generation != self.generation {
            return Err(io::Error::other("the file was open when the disk crashed"));
        }
        Ok(state)
    }

    /// Locks the state and counts a write whose size is `bytes`. Checks that the disk has enough
    /// space for the file to reach the length `len`.
    fn lock_for_write(&self, bytes: u64, len: u64) -> io::Result<MutexGuard<'_, DiskState>> {
        let mut state = self.lock_unless_crashed()?;
        if !self.writable {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        state.count_operation(DiskOperation::Write, bytes)?;
        let grown = len.saturating_sub(state.inodes[&self.inode].len());
        let full = |capacity| grown > 0 && state.used_bytes().saturating_add(grown) > capacity;
        if state.capacity.is_some_and(full) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(state)
    }
}

impl DiskFile for SimulatedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.lock_unless_crashed()?;
        state.count_operation(DiskOperation::Read, 0)?;
        Ok(state.inodes[&self.inode].read_at(offset, buffer))
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let size = bytes.len() as u64;
        let mut state = self.lock_for_write(size, offset + size)?;
        state.inode_mut(self.inode).write_at(offset, bytes);
        Ok(())
    }

    fn allocate(&mut self, len: u64) -> io::Result<()> {
        let mut state = self.lock_for_write(0, len)?;
        if state.inodes[&self.inode].len() < len {
            state.inode_mut(self.inode).set_len(len);
        }
        Ok(())
    }

    fn grow(&mut self, _: u64, to: u64) -> io::Result<()> {
        self.allocate(to)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        let mut state = self.lock_unless_crashed()?;
        let counted = state.count_operation(DiskOperation::Sync, 0);
        let inode = state.inode_mut(self.inode);
        if counted.is_ok() {
            inode.sync()
        } else {
            inode.lose_unsynced()
        }
        counted
    }

    fn another(&self) -> io::Result<SimulatedFile> {
        self.lock_unless_crashed()?.check_open_file_limit()?; // fails for a handle opened before a crash
        let (state, inode) = (Arc::clone(&self.state), self.inode);
        Ok(SimulatedFile { state, inode, writable: self.writable, generation: self.generation })
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.lock_for_write(0, len)?.inode_mut(self.inode).set_len(len);
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.lock_unless_crashed()?.inodes[&self.inode].len())
    }
}

impl DiskState {
    fn inode_mut(&mut self, inode: u64) -> &mut Inode {
        // Removed files are kept because handles may still use them. Only a crash frees them.
        Arc::make_mut(self.inodes.get_mut(&inode).expect("inodes of live handles are kept"))
    }

    fn add_inode(&mut self) -> u64 {
        let inode = self.inode_next;
        self.inode_next += 1;
        self.inodes.insert(inode, Arc::default());
        inode
    }

    fn check_open_file_limit(&self) -> io::Result<()> {
        if self.is_out_of_files { Err(io::Error::from_raw_os_error(EMFILE)) } else { Ok(()) }
    }

    fn used_bytes(&self) -> u64 {
        self.names.inodes().map(|inode| self.inodes[&inode].len()).sum()
    }

    /// Counts an operation, and returns an error if an injected fault is due.
    fn count_operation(&mut self, operation: DiskOperation, bytes: u64) -> io::Result<()> {
        let counts = &mut self.counters;
        match operation {
            DiskOperation::Read => counts.reads += 1,
            DiskOperation::Write => {
                counts.writes += 1;
                counts.bytes_written += bytes;
            }
            DiskOperation::Sync => counts.syncs += 1,
            DiskOperation::Name => counts.names += 1,
            DiskOperation::SyncDir => counts.dir_syncs += 1,
        }
        let mut failed = false;
        self.faults.retain_mut(|(kind, left)| {
            if *kind != operation {
                return true;
            }
            if *left > 0 {
                *left -= 1;
                return true;
            }
            failed = true;
            false
        });
        if failed { Err(io::Error::from_raw_os_error(EIO)) } else { Ok(()) }
    }
}

/// Linux error numbers, so that messages look as they do in production.
const EIO: i32 = 5;
const EMFILE: i32 = 24;
