//! `inspect snapshot`: prints the nodes and sessions of a snapshot, in the format of ZooKeeper's
//! `SnapshotFormatter`.
//!
//! The file is read twice. The first pass verifies all checksums, so that nothing is printed from a
//! file that a server would reject.

use crate::backup::snapshot::reword_corruption_error;
use crate::inspect::InspectionResult;
use crate::inspect::disk::InspectionDisk;
use crate::inspect::kind::FileKind;
use crate::inspect::ncdu::NcduWriter;
use anyhow::{Result, bail};
use base::{SessionId, WallTime, Zxid};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use storage::{Compression, SnapshotItem, SnapshotReader, SnapshotTrailer};
use wire::{EphemeralOwnerCodec, NodeRecord, ZnodeLifetime};

/// Print the znodes and sessions of a snapshot: uncompressed, gzip or snappy.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The snapshot file
    #[arg(value_name = "FILE")]
    path: PathBuf,
    /// Print the data of each znode in base64, instead of its length
    #[arg(long, short)]
    data: bool,
    /// Print znodes and their sizes in ncdu's JSON export format, for `ncdu -f`
    #[arg(long, conflicts_with = "data")]
    json: bool,
}

/// The statistics of a valid snapshot.
#[derive(Debug, Default)]
pub(crate) struct SnapshotStats {
    /// The number of nodes. The root counts once.
    pub(crate) nodes: u64,
    /// Bytes of data.
    pub(crate) bytes: u64,
    /// For each session, its timeout in ms and the number of its ephemeral nodes.
    pub(crate) sessions: BTreeMap<SessionId, (i32, u64)>,
    /// The part of the file after the nodes.
    pub(crate) trailer: SnapshotTrailer,
    /// The latest zxid in any node's stat.
    latest: Zxid,
}

impl SnapshotStats {
    /// The last zxid that had been applied when the snapshot was completed. If the file does not
    /// record that zxid, it is taken from the file name, or else from the nodes.
    pub(crate) fn last_zxid(&self, path: &Path) -> Zxid {
        self.trailer.last_zxid.or_else(|| zxid_from_file_name(path)).unwrap_or(self.latest)
    }
}

/// The last zxid that had been applied when the snapshot was started, parsed from the file name.
pub(crate) fn zxid_from_file_name(path: &Path) -> Option<Zxid> {
    let name = path.file_name()?.to_str()?.strip_prefix("snapshot.")?;
    i64::from_str_radix(name.split('.').next()?, 16).ok().map(Zxid)
}

/// The rules that distinguish the session ids of ephemeral nodes from the markers of TTL nodes.
pub(crate) const OWNER_RULES: EphemeralOwnerCodec =
    EphemeralOwnerCodec { extended_types: true, emulate_353_ttl: false };

pub(crate) fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<InspectionResult> {
    let path = &arguments.path;
    let stats = read_stats(path)?;
    if arguments.json {
        let mut ncdu = NcduWriter::begin(out)?;
        each_node(path, |node| ncdu.add_node(&node.path, node.data.map_or(0, <[u8]>::len)))?;
        ncdu.end()?;
        return Ok(InspectionResult::Good);
    }
    // ZooKeeper keeps the root under two names, and its toolkit counts both.
    writeln!(out, "ZNode Details (count={}):", stats.nodes + 1)?;
    each_node(path, |node| print_node(node, arguments.data, out))?;
    writeln!(out, "----")?;
    writeln!(out, "Session Details (sid, timeout, ephemeralCount):")?;
    for (session, (timeout_ms, ephemerals)) in &stats.sessions {
        writeln!(out, "{:#x}, {timeout_ms}, {ephemerals}", session.0)?;
    }
    writeln!(out, "----")?;
    writeln!(out, "Last zxid: {}", stats.last_zxid(path))?;
    Ok(InspectionResult::Good)
}

/// Reads a whole snapshot, and counts its nodes and sessions.
///
/// # Errors
/// If a checksum or a record is wrong.
pub(crate) fn read_stats(path: &Path) -> Result<SnapshotStats> {
    let mut stats = SnapshotStats::default();
    let mut reader = open(path)?;
    while let Some(item) = reader.next_item().map_err(reword_corruption_error)? {
        match item {
            SnapshotItem::Session(session, timeout_ms) => {
                stats.sessions.insert(session, (timeout_ms, 0));
            }
            SnapshotItem::Acl(..) => {}
            SnapshotItem::Node(node) => {
                stats.nodes += 1;
                stats.bytes += node.data.map_or(0, <[u8]>::len) as u64;
                let stat = &node.stat;
                stats.latest = stats.latest.max(Zxid(stat.czxid.max(stat.mzxid).max(stat.pzxid)));
                if let ZnodeLifetime::Ephemeral(session) = OWNER_RULES.kind(stat.ephemeral_owner) {
                    stats.sessions.entry(session).or_insert((0, 0)).1 += 1;
                }
            }
            SnapshotItem::End(trailer) => stats.trailer = trailer,
        }
    }
    Ok(stats)
}

/// Opens a snapshot, whatever its file name. The compression is detected from its first bytes.
pub(crate) fn open(path: &Path) -> Result<SnapshotReader<InspectionDisk>> {
    let compression = match FileKind::detect(path)? {
        FileKind::Snapshot(compression) => compression,
        // The snapshot reader will report what is wrong with the file.
        FileKind::Log => Compression::None,
        FileKind::Directory => bail!("{}: a directory: name one of its snapshots", path.display()),
    };
    SnapshotReader::open(&InspectionDisk::read_only(), path, compression)
        .map_err(reword_corruption_error)
}

/// Calls `visit` with every node, parents first.
fn each_node(path: &Path, mut visit: impl FnMut(&NodeRecord<'_>) -> Result<()>) -> Result<()> {
    let mut reader = open(path)?;
    while let Some(item) = reader.next_item().map_err(reword_corruption_error)? {
        if let SnapshotItem::Node(node) = item {
            visit(&node)?;
        }
    }
    Ok(())
}

fn print_node(node: &NodeRecord<'_>, with_data: bool, out: &mut dyn Write) -> Result<()> {
    let stat = &node.stat;
    let date = |ms| member_status::java_date(WallTime(ms));
    writeln!(out, "----\n{}", if node.path.is_empty() { "/" } else { &*node.path })?;
    writeln!(out, "  cZxid = {:#016x}\n  ctime = {}", stat.czxid, date(stat.ctime))?;
    writeln!(out, "  mZxid = {:#016x}\n  mtime = {}", stat.mzxid, date(stat.mtime))?;
    writeln!(out, "  pZxid = {:#016x}\n  cversion = {}", stat.pzxid, stat.cversion)?;
    writeln!(out, "  dataVersion = {}\n  aclVersion = {}", stat.version, stat.aversion)?;
    writeln!(out, "  ephemeralOwner = {:#016x}", stat.ephemeral_owner)?;
    let data = node.data.unwrap_or_default();
    if with_data {
        writeln!(out, "  data = {}", BASE64_STANDARD.encode(data))?;
    } else {
        writeln!(out, "  dataLength = {}", data.len())?;
    }
    Ok(())
}
