//! Writes a snapshot as a stream. The tree is traversed while it is being modified, and is not
//! copied.
//!
//! The file gets its final name only once it is complete and durable: it is written under a
//! temporary name, synced and renamed, and then the directory is synced. ZooKeeper takes these
//! steps only in some cases, but the resulting file is the same. A failed snapshot is removed
//! immediately, because on a full disk it would occupy space that the log is about to need.

use super::xerial::Compressor;
use super::{END_MARK, SnapshotDigest};
use crate::error::IoPathContext;
use crate::names::{snapshot_name, temporary_snapshot_name};
use crate::{Compression, Disk, DiskFile, Error};
use base::{SessionId, Zxid};
use flate2::write::GzEncoder;
use jute::{Encode, put_int, put_long, put_string};
use simd_adler32::Adler32;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use wire::{Acl, FileHeader, NodeRecord};

/// A snapshot that is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenSnapshot {
    /// The file, under its final name.
    pub path: PathBuf,
    /// Its length in bytes.
    pub len: u64,
}

/// Writes one snapshot. Write the sessions, ACLs and nodes in this order, including empty sections,
/// and then call [`SnapshotWriter::finish`]. After an error the file is removed. A writer that is
/// dropped unfinished leaves a temporary file, which readers ignore and the next start removes.
pub struct SnapshotWriter<D: Disk> {
    disk: D,
    dir: PathBuf,
    temporary: PathBuf,
    path: PathBuf,
    sink: CompressingWriter<D::File>,
    checksum: Adler32,
    /// Bytes that are neither in the checksum nor in the sink yet.
    pending: Vec<u8>,
    section: Section,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Section {
    Sessions,
    Acls,
    Nodes,
}

impl<D: Disk> SnapshotWriter<D> {
    /// Starts a snapshot in `dir`. `zxid` is the last transaction applied before the traversal.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn create(
        disk: D,
        dir: &Path,
        zxid: Zxid,
        compression: Compression,
    ) -> Result<SnapshotWriter<D>, Error> {
        let temporary = dir.join(temporary_snapshot_name(zxid, compression));
        let file = disk.create(&temporary).at(&temporary)?;
        let mut pending = Vec::with_capacity(SPILL_SIZE + SPILL_SIZE / 4);
        FileHeader::SNAPSHOT.encode(&mut pending);
        Ok(SnapshotWriter {
            disk,
            dir: dir.to_owned(),
            path: dir.join(snapshot_name(zxid, compression)),
            temporary,
            sink: CompressingWriter::new(file, compression),
            checksum: Adler32::new(),
            pending,
            section: Section::Sessions,
        })
    }

    /// Writes all global sessions with their timeouts in ms.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn sessions(
        &mut self,
        sessions: impl ExactSizeIterator<Item = (SessionId, i32)>,
    ) -> Result<(), Error> {
        self.begin_sessions(sessions.len());
        for (session, timeout_ms) in sessions {
            self.session(session, timeout_ms)?;
        }
        Ok(())
    }

    /// Like [`SnapshotWriter::sessions`], for a caller that does not have them all at once. It must
    /// call [`SnapshotWriter::session`] `count` times.
    pub fn begin_sessions(&mut self, count: usize) {
        self.enter_section(Section::Sessions, Section::Acls);
        put_int(&mut self.pending, count_as_i32(count));
    }

    /// Writes one of the sessions that [`SnapshotWriter::begin_sessions`] has announced.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn session(&mut self, session: SessionId, timeout_ms: i32) -> Result<(), Error> {
        put_long(&mut self.pending, session.0);
        put_int(&mut self.pending, timeout_ms);
        self.write()
    }

    /// Writes all ACLs with their ids, except the open ACL (-1).
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn acls<'a>(
        &mut self,
        acls: impl ExactSizeIterator<Item = (i64, &'a [Acl])>,
    ) -> Result<(), Error> {
        self.begin_acls(acls.len());
        for (id, list) in acls {
            self.acl(id, list)?;
        }
        Ok(())
    }

    /// Like [`SnapshotWriter::acls`], for a caller that does not have them all at once. It must
    /// call [`SnapshotWriter::acl`] `count` times.
    pub fn begin_acls(&mut self, count: usize) {
        self.enter_section(Section::Acls, Section::Nodes);
        put_int(&mut self.pending, count_as_i32(count));
    }

    /// Writes one of the ACLs that [`SnapshotWriter::begin_acls`] has announced.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn acl(&mut self, id: i64, list: &[Acl]) -> Result<(), Error> {
        put_long(&mut self.pending, id);
        put_int(&mut self.pending, count_as_i32(list.len()));
        list.iter().for_each(|acl| acl.encode(&mut self.pending));
        self.write()
    }

    /// Writes one node. Parents must precede their children, and the root is first, with the empty
    /// path.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn node(&mut self, node: &NodeRecord<'_>) -> Result<(), Error> {
        self.enter_section(Section::Nodes, Section::Nodes);
        assert!(node.path != END_MARK, "the root is written as the empty path");
        node.encode(&mut self.pending);
        self.write()
    }

    /// Returns the buffer into which nodes can be encoded directly. This is for a caller that must
    /// not block on the disk while it accesses the tree. Call [`SnapshotWriter::write`] afterwards.
    pub fn nodes(&mut self) -> &mut Vec<u8> {
        self.enter_section(Section::Nodes, Section::Nodes);
        &mut self.pending
    }

    /// Writes the buffer if it is large enough, and syncs the file periodically. Otherwise the
    /// final sync might have to write a hundred megabytes, which would block the log's syncs.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn write(&mut self) -> Result<(), Error> {
        if self.write_without_sync()? >= UNSYNCED_MAX { self.sync() } else { Ok(()) }
    }

    /// Like [`SnapshotWriter::write`], for a caller that decides when to sync. Returns how many
    /// bytes of the file are not synced.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn write_without_sync(&mut self) -> Result<u64, Error> {
        if self.pending.len() >= SPILL_SIZE {
            self.flush_pending()?;
        }
        Ok(self.sink.out.offset - self.sink.out.synced)
    }

    /// Syncs what has been written to the file.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn sync(&mut self) -> Result<(), Error> {
        let synced = self.sink.out.sync();
        self.remove_if_failed(synced)
    }

    /// Completes the snapshot and makes it durable under its final name. `digest` and `last_zxid`
    /// are the values after the traversal, or `None` if the server's options disable them.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn finish(
        mut self,
        digest: Option<SnapshotDigest>,
        last_zxid: Option<Zxid>,
    ) -> Result<WrittenSnapshot, Error> {
        self.enter_section(Section::Nodes, Section::Nodes);
        let (disk, temporary) = (self.disk.clone(), self.temporary.clone());
        let written = self.write_trailer_and_commit(digest, last_zxid);
        if written.is_err() {
            let _ = disk.remove(&temporary); // a file that was already renamed stays valid
        }
        written
    }

    fn write_trailer_and_commit(
        mut self,
        digest: Option<SnapshotDigest>,
        last_zxid: Option<Zxid>,
    ) -> Result<WrittenSnapshot, Error> {
        put_string(&mut self.pending, END_MARK);
        self.write_checksum()?;
        if let Some(digest) = digest {
            put_long(&mut self.pending, digest.zxid.0);
            put_int(&mut self.pending, digest.version);
            put_long(&mut self.pending, digest.tree as i64);
            self.write_checksum()?;
        }
        if let Some(last_zxid) = last_zxid {
            put_long(&mut self.pending, last_zxid.0);
            self.write_checksum()?;
        }
        self.flush_pending()?;
        let len = self.sink.finish().at(&self.temporary)?;
        self.disk.rename(&self.temporary, &self.path).at(&self.path)?;
        self.disk.sync_dir(&self.dir).at(&self.dir)?;
        Ok(WrittenSnapshot { path: self.path, len })
    }

    /// The snapshot's final path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Abandons the snapshot and removes its temporary file.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn abort(self) -> Result<(), Error> {
        self.disk.remove(&self.temporary).at(&self.temporary)
    }

    fn enter_section(&mut self, expected: Section, next: Section) {
        assert_eq!(self.section, expected, "sections come in the order of the format");
        self.section = next;
    }

    fn write_checksum(&mut self) -> Result<(), Error> {
        self.flush_pending()?;
        put_long(&mut self.pending, i64::from(self.checksum.finish()));
        put_string(&mut self.pending, END_MARK);
        Ok(())
    }

    fn flush_pending(&mut self) -> Result<(), Error> {
        self.checksum.write(&self.pending);
        let written = self.sink.write(&self.pending);
        self.pending.clear();
        self.remove_if_failed(written)
    }

    fn remove_if_failed(&self, result: io::Result<()>) -> Result<(), Error> {
        if result.is_err() {
            let _ = self.disk.remove(&self.temporary); // report the original error
        }
        result.at(&self.temporary)
    }
}

impl<D: Disk> std::fmt::Debug for SnapshotWriter<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SnapshotWriter").field("path", &self.path).finish_non_exhaustive()
    }
}

/// Compresses and writes.
struct CompressingWriter<F> {
    out: OutputFile<F>,
    encoder: CompressionEncoder,
}

struct OutputFile<F> {
    file: F,
    /// The offset of the next write.
    offset: u64,
    /// Everything before this offset is synced.
    synced: u64,
}

impl<F: DiskFile> OutputFile<F> {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        self.file.write_at(self.offset, bytes)?;
        self.offset += bytes.len() as u64;
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()?;
        self.synced = self.offset;
        Ok(())
    }
}

enum CompressionEncoder {
    Plain,
    Gzip(GzEncoder<Vec<u8>>),
    Snappy(Box<Compressor>),
}

impl<F: DiskFile> CompressingWriter<F> {
    fn new(file: F, compression: Compression) -> CompressingWriter<F> {
        let encoder = match compression {
            Compression::None => CompressionEncoder::Plain,
            Compression::Gzip => {
                CompressionEncoder::Gzip(GzEncoder::new(Vec::new(), flate2::Compression::default()))
            }
            Compression::Snappy => CompressionEncoder::Snappy(Box::new(Compressor::new())),
        };
        CompressingWriter { out: OutputFile { file, offset: 0, synced: 0 }, encoder }
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.encoder {
            CompressionEncoder::Plain => self.out.append(bytes),
            CompressionEncoder::Gzip(gzip) => {
                gzip.write_all(bytes)?;
                flush_if_large(&mut self.out, gzip.get_mut())
            }
            CompressionEncoder::Snappy(snappy) => {
                snappy.write(bytes)?;
                flush_if_large(&mut self.out, snappy.output())
            }
        }
    }

    /// Writes the remaining output, syncs, and returns the file's length.
    fn finish(mut self) -> io::Result<u64> {
        let rest = match self.encoder {
            CompressionEncoder::Plain => Vec::new(),
            CompressionEncoder::Gzip(gzip) => gzip.finish()?,
            CompressionEncoder::Snappy(snappy) => snappy.finish()?,
        };
        self.out.append(&rest)?;
        self.out.sync()?;
        Ok(self.out.offset)
    }
}

fn flush_if_large<F: DiskFile>(out: &mut OutputFile<F>, encoded: &mut Vec<u8>) -> io::Result<()> {
    if encoded.len() >= SPILL_SIZE {
        out.append(encoded)?;
        encoded.clear();
    }
    Ok(())
}

fn count_as_i32(n: usize) -> i32 {
    i32::try_from(n).expect("counts are bounded by memory far below 2^31")
}

/// How many bytes are buffered before a write. The buffer is small enough that its bytes are still
/// in the CPU cache when they are checksummed and copied.
const SPILL_SIZE: usize = 128 << 10;
/// How many bytes are written between syncs: about as many as a disk writes in a millisecond.
const UNSYNCED_MAX: u64 = 512 << 10;
