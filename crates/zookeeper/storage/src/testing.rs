//! Shared test fixtures: payloads, options, small logs and a restore target.

use crate::simulated::SimulatedDisk;
use crate::{
    Disk, Error, LogOptions, LogReader, ReadOptions, RestoreStart, RestoreTarget, SnapshotTrailer,
    TxnLog,
};
use base::{SessionId, Zxid};
use jute::Encode;
use std::path::{Path, PathBuf};
use wire::{EncodedAclList, NodeRecord, Txn, TxnHeader, TxnRecord};

pub(crate) const DIR: &str = "/data/version-2";

/// A setData of `size` bytes, different for each zxid.
pub(crate) fn set_data_payload(zxid: i64, size: usize) -> Vec<u8> {
    let data: Vec<u8> = (0..size).map(|i| (i as i64 * 31 + zxid * 7 + 1) as u8).collect();
    let txn = Txn::SetData { path: "/a".into(), data: Some(&data), version: 1, reconfig: false };
    let header = TxnHeader { client_id: 1, cxid: 2, zxid, time: 3, op: 5 };
    let mut payload = Vec::new();
    TxnRecord { header, txn, digest: None }.encode(&mut payload);
    payload
}

pub(crate) fn disk() -> SimulatedDisk {
    let disk = SimulatedDisk::default();
    crate::make_dir(&disk, Path::new(DIR)).unwrap();
    disk
}

/// Log options with little padding, so that the test files stay small.
pub(crate) fn small_log_options() -> LogOptions {
    LogOptions { preallocation: 8192, ..LogOptions::default() }
}

pub(crate) fn txn_log_on(disk: &SimulatedDisk) -> TxnLog<SimulatedDisk> {
    TxnLog::new(disk.clone(), DIR, small_log_options())
}

/// An empty disk, and a log on it.
pub(crate) fn new_log() -> (SimulatedDisk, TxnLog<SimulatedDisk>) {
    let disk = disk();
    (disk.clone(), txn_log_on(&disk))
}

/// Appends a record with `size` bytes of data, and makes it durable.
pub(crate) fn commit_record(log: &mut TxnLog<SimulatedDisk>, zxid: i64, size: usize) {
    log.append(Zxid(zxid), &set_data_payload(zxid, size)).unwrap();
    log.commit().unwrap();
}

/// Writes the records with one sync each.
pub(crate) fn write_one_by_one(disk: &SimulatedDisk, zxids: impl Iterator<Item = i64>) {
    let mut log = txn_log_on(disk);
    for zxid in zxids {
        commit_record(&mut log, zxid, 50);
    }
}

pub(crate) fn log_reader(disk: &SimulatedDisk, start: i64) -> LogReader<SimulatedDisk> {
    LogReader::open(disk.clone(), Path::new(DIR), Zxid(start), ReadOptions::default()).unwrap()
}

/// Reads the zxids of all remaining records.
pub(crate) fn read_zxids(reader: &mut LogReader<SimulatedDisk>) -> Result<Vec<i64>, Error> {
    let mut found = Vec::new();
    while let Some(record) = reader.next_record()? {
        found.push(record.zxid().0);
    }
    Ok(found)
}

pub(crate) fn file_names(disk: &SimulatedDisk) -> Vec<String> {
    disk.list(Path::new(DIR)).unwrap().into_iter().map(|file| file.name).collect()
}

pub(crate) fn path_in_dir(name: &str) -> PathBuf {
    Path::new(DIR).join(name)
}

pub(crate) fn hex(text: &str) -> Vec<u8> {
    hex::decode(text.replace(char::is_whitespace, "")).unwrap()
}

/// A restore target that records everything that it receives. Like a tree, it rejects nodes without
/// a parent.
#[derive(Debug, Default)]
pub(crate) struct RecordingTarget {
    pub(crate) begun: Vec<RestoreStart>,
    pub(crate) paths: Vec<String>,
    pub(crate) sessions: Vec<i64>,
    pub(crate) acls: Vec<i64>,
    pub(crate) done: Option<(Zxid, SnapshotTrailer)>,
    pub(crate) txns: Vec<i64>,
    pub(crate) payloads: Vec<Vec<u8>>,
}

impl RestoreTarget for RecordingTarget {
    type Error = String;

    fn begin(&mut self, start: RestoreStart) -> Result<(), String> {
        let mut begun = std::mem::take(&mut self.begun);
        begun.push(start);
        *self = RecordingTarget { begun, ..RecordingTarget::default() };
        Ok(())
    }

    fn session(&mut self, session: SessionId, _: i32) -> Result<(), String> {
        self.sessions.push(session.0);
        Ok(())
    }

    fn acl(&mut self, id: i64, _: &EncodedAclList<'_>) -> Result<(), String> {
        self.acls.push(id);
        Ok(())
    }

    fn node(&mut self, node: &NodeRecord<'_>) -> Result<(), String> {
        let parent = node.path.rsplit_once('/').map(|(parent, _)| parent);
        if parent.is_some_and(|parent| !self.paths.iter().any(|path| path == parent)) {
            return Err(format!("{} has no parent", node.path));
        }
        self.paths.push(node.path.clone().into_owned());
        Ok(())
    }

    fn snapshot_done(&mut self, zxid: Zxid, trailer: &SnapshotTrailer) -> Result<(), String> {
        self.done = Some((zxid, *trailer));
        Ok(())
    }

    fn txn(&mut self, txn: &TxnRecord<'_>, payload: &[u8]) -> Result<(), String> {
        self.txns.push(txn.header.zxid);
        self.payloads.push(payload.to_vec());
        Ok(())
    }
}
