//! The files of a data directory: raw bytes, and files with valid checksums but arbitrary contents.
//!
//! A successful recovery must yield a valid tree, and a second recovery must yield the same tree.

use crate::trees::{self, CONFIG};
use crate::txns::{Chunk, Chunks};
use base::{SessionId, Zxid};
use jute::{Encode, put_buffer, put_long};
use node::SnapshotOptions;
use std::borrow::Cow;
use std::path::{Path, PathBuf};
use storage::simulated::SimulatedDisk;
use storage::{
    Compression, DataDirs, LogReader, LogWriterState, ReadOptions, RecoveryOptions, SnapshotDigest,
    SnapshotItem, SnapshotReader, SnapshotWriter,
};
use tree::TreeBuilder;
use wire::{Acl, FileHeader, NodeRecord, StatPersisted, TxnHeader};

const DIR: &str = "/data/version-2";

/// Uses the bytes as a log file.
pub(crate) fn log(data: &[u8]) {
    read_log(data);
}

/// Builds and reads a log file whose records have valid checksums. Each chunk of the input is the
/// payload of a record. The payload's zxid is rewritten to be in order, unless a preceding
/// `Chunk::Mark` says to keep it.
pub(crate) fn log_records(data: &[u8]) {
    let mut file = Vec::new();
    FileHeader::LOG.encode(&mut file);
    let (mut zxid, mut keep) = (0_i64, false);
    for chunk in Chunks(data) {
        let payload = match chunk {
            Chunk::Mark(0) => {
                keep = true;
                continue;
            }
            Chunk::Mark(epochs) => {
                zxid += i64::from(epochs) << 32;
                continue;
            }
            Chunk::Bytes(payload) => payload,
        };
        let mut payload = payload.to_vec();
        if !std::mem::take(&mut keep) && payload.len() >= TxnHeader::SIZE {
            zxid += 1;
            payload[ZXID_OFFSET..ZXID_OFFSET + 8].copy_from_slice(&zxid.to_be_bytes());
        }
        let mut checksum = simd_adler32::Adler32::new();
        checksum.write(&payload);
        put_long(&mut file, i64::from(checksum.finish()));
        put_buffer(&mut file, Some(&payload));
        file.push(RECORD_END);
    }
    read_log(&file);
}

fn read_log(file: &[u8]) {
    let disk = SimulatedDisk::default();
    disk.install(&in_dir("log.1"), file);
    for tail in [LogWriterState::Closed, LogWriterState::Live] {
        for refuse_gaps in [true, false] {
            let options = ReadOptions { tail, refuse_gaps, ..ReadOptions::default() };
            let reader = LogReader::open(disk.clone(), Path::new(DIR), Zxid(1), options);
            let mut reader = reader.expect("the directory is there");
            let mut position = 0;
            while let Ok(Some(record)) = reader.next_record() {
                assert!(record.offset >= position && record.end > record.offset);
                assert!(record.payload.len() >= TxnHeader::SIZE);
                position = record.end;
            }
            assert!(position <= file.len() as u64);
        }
    }
    recover(&disk);
}

/// Uses the bytes as an uncompressed snapshot file.
pub(crate) fn snapshot_plain(data: &[u8]) {
    snapshot(data, "snapshot.5", Compression::None);
}

/// Uses the bytes as a gzip-compressed snapshot file.
pub(crate) fn snapshot_gzip(data: &[u8]) {
    snapshot(data, "snapshot.5.gz", Compression::Gzip);
}

/// Uses the bytes as a snappy-compressed snapshot file.
pub(crate) fn snapshot_snappy(data: &[u8]) {
    snapshot(data, "snapshot.5.snappy", Compression::Snappy);
}

fn snapshot(data: &[u8], name: &str, compression: Compression) {
    let disk = SimulatedDisk::default();
    disk.install(&in_dir(name), data);
    if let Ok(mut reader) = SnapshotReader::open(&disk, &in_dir(name), compression) {
        let mut builder = TreeBuilder::new(CONFIG);
        while let Ok(Some(item)) = reader.next_item() {
            match item {
                SnapshotItem::Session(session, timeout_ms) => builder.session(session, timeout_ms),
                SnapshotItem::Acl(id, list) => builder.acl(id, list.to_vec()),
                SnapshotItem::Node(node) => {
                    // A builder must be discarded after an error.
                    if builder.node(&node).is_err() {
                        drop((reader, builder));
                        return recover(&disk);
                    }
                }
                SnapshotItem::End(_) => {}
            }
        }
        // A file without a valid checksum cannot be trusted. But if it yields a tree at all, the
        // tree must still be valid.
        if let Ok(tree) = builder.finish(Zxid(5)) {
            trees::check(&tree);
        }
    }
    recover(&disk);
}

/// Writes a snapshot with a session, an ACL and the nodes that the input describes, and reads it
/// back: uncompressed, with gzip and with snappy.
pub(crate) fn snapshot_nodes(data: &[u8]) {
    let nodes: Vec<NodeRecord<'_>> = Chunks(data).filter_map(node).collect();
    for (compression, name) in [
        (Compression::None, "snapshot.5"),
        (Compression::Gzip, "snapshot.5.gz"),
        (Compression::Snappy, "snapshot.5.snappy"),
    ] {
        let disk = SimulatedDisk::default();
        disk.install(&in_dir("keep"), b"");
        write(&disk, compression, &nodes).expect("the disk is good");
        let reader = SnapshotReader::open(&disk, &in_dir(name), compression);
        let mut reader = reader.expect("what was written is a snapshot");
        let mut read = 0;
        loop {
            match reader.next_item().expect("what was written can be read") {
                None => break,
                Some(SnapshotItem::Node(node)) => {
                    assert_eq!(node, nodes[read]);
                    read += 1;
                }
                Some(SnapshotItem::Session(session, ms)) => assert_eq!((session.0, ms), (7, 8)),
                Some(SnapshotItem::Acl(id, list)) => {
                    assert_eq!((id, list.to_vec()), (1, Acl::read_only()));
                }
                Some(SnapshotItem::End(trailer)) => {
                    assert_eq!(trailer.digest.map(|digest| digest.tree), Some(9));
                }
            }
        }
        assert_eq!(read, nodes.len());
        recover(&disk);
    }
}

fn write(
    disk: &SimulatedDisk,
    compression: Compression,
    nodes: &[NodeRecord<'_>],
) -> Result<(), storage::Error> {
    let dir = Path::new(DIR);
    let mut writer = SnapshotWriter::create(disk.clone(), dir, Zxid(5), compression)?;
    writer.sessions([(SessionId(7), 8)].into_iter())?;
    writer.acls([(1, &*Acl::read_only())].into_iter())?;
    for node in nodes {
        writer.node(node)?;
    }
    let digest = SnapshotDigest { zxid: Zxid(5), version: 2, tree: 9 };
    writer.finish(Some(digest), Some(Zxid(5)))?;
    Ok(())
}

/// Decodes a node from a chunk. The first byte is the length of the path, and also selects the
/// node's ACL and owner. The path and the data follow.
fn node(chunk: Chunk<'_>) -> Option<NodeRecord<'_>> {
    let Chunk::Bytes(bytes) = chunk else { return None };
    let (size, rest) = bytes.split_first()?;
    let (path, data) = rest.split_at(usize::from(*size).min(rest.len()));
    let path = String::from_utf8_lossy(path);
    let owner = match size % 8 {
        5 => 7,
        6 => wire::CONTAINER_OWNER,
        7 => wire::EphemeralOwnerCodec::ttl_owner(100),
        _ => 0,
    };
    let stat = StatPersisted { ephemeral_owner: owner, ..StatPersisted::default() };
    // In a snapshot the root has the empty path, because "/" marks the end of the nodes.
    let path = if path == "/" { Cow::Borrowed("") } else { path };
    let data = (*size != 1).then_some(data);
    Some(NodeRecord { path, data, acl_id: i64::from(size % 3) - 1, stat })
}

/// Epoch files and `myid`.
pub(crate) fn number_files(data: &[u8]) {
    let disk = SimulatedDisk::default();
    let (current, accepted) = data.split_at(data.len() / 2);
    disk.install(&in_dir("myid"), data);
    disk.install(&in_dir("currentEpoch"), current);
    disk.install(&in_dir("acceptedEpoch"), accepted);
    let dir = Path::new(DIR);
    let id = storage::read_myid(&disk, dir);
    let number = storage::read_number(&disk, &in_dir("myid"));
    if let (Ok(id), Ok(Some(number))) = (id, number) {
        assert_eq!(i64::try_from(id), Ok(number));
    }
    let Ok(epochs) = storage::load_epochs(&disk, dir, Zxid(0)) else { return };
    assert!(epochs.accepted >= epochs.current);
    assert_eq!(storage::load_epochs(&disk, dir, Zxid(0)).ok(), Some(epochs));
}

/// Recovers from the disk twice, and compares the results.
fn recover(disk: &SimulatedDisk) {
    let dirs = DataDirs::single("/data");
    let read = ReadOptions { refuse_gaps: false, ..ReadOptions::default() };
    let options =
        RecoveryOptions { trust_empty_snapshot: true, read, ..RecoveryOptions::default() };
    let snapshots =
        SnapshotOptions { compression: Compression::None, digest: true, last_zxid: true };
    let recover = || node::recover(disk, &dirs, options, CONFIG, snapshots);
    let Ok(first) = recover() else { return };
    trees::check(&first.tree);
    assert_eq!(first.tree.orphan_sessions().count(), 0);
    let second = recover().map_err(|error| error.to_string());
    let second = second.expect("what was recovered can be recovered again");
    trees::assert_same_nodes(&first.tree, &second.tree);
    assert_eq!(first.tree.last_zxid(), second.tree.last_zxid());
}

fn in_dir(name: &str) -> PathBuf {
    Path::new(DIR).join(name)
}

/// The offset of the zxid in a transaction header.
const ZXID_OFFSET: usize = 12;
/// Ends every record of a log.
const RECORD_END: u8 = b'B';
