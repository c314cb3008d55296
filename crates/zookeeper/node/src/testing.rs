//! Records, trees and a journal on a simulated disk, for the tests of several modules.

use crate::{ConfigTextStore, MemberJournal, MemberStateFiles, Output, SnapshotOptions};
use base::{Lsn, Zxid};
use bytes::Bytes;
use jute::Encode;
use std::path::Path;
use std::sync::Arc;
use storage::simulated::SimulatedDisk;
use storage::{Compression, DataDirs, LogOptions, ReadOptions, TxnLog};
use tree::{Config, Tree};
use wire::{CreateKind, CreateTxn, EncodedAclList, EphemeralOwnerCodec, Txn, TxnHeader, TxnRecord};

pub(crate) const CONFIG: Config = Config {
    digest: true,
    owners: EphemeralOwnerCodec { extended_types: true, emulate_353_ttl: false },
};
pub(crate) const SNAPSHOT: SnapshotOptions =
    SnapshotOptions { compression: Compression::None, digest: true, last_zxid: true };

pub(crate) fn dirs() -> DataDirs {
    DataDirs::single("/data")
}

pub(crate) fn apply(tree: &mut Tree, payload: &[u8]) {
    tree.replay(&TxnRecord::decode(payload).unwrap());
}

pub(crate) fn encode_txn_record(zxid: i64, session: i64, txn: Txn<'_>) -> Bytes {
    let op = txn.op().number();
    let header = TxnHeader { client_id: session, cxid: 0, zxid, time: 5, op };
    let mut payload = Vec::new();
    TxnRecord { header, txn, digest: None }.encode(&mut payload);
    payload.into()
}

pub(crate) fn create_txn<'a>(
    path: &'a str,
    data: &'a [u8],
    ephemeral: bool,
    parent_cversion: i32,
) -> Txn<'a> {
    let (kind, acl) = (CreateKind::Create, EncodedAclList::OPEN);
    let (path, data) = (path.into(), Some(data));
    Txn::Create(CreateTxn { kind, path, data, acl, ephemeral, parent_cversion })
}

/// An entry that creates a node. The node's name contains the zxid, and its data identifies the
/// history that it belongs to.
pub(crate) fn create_node_entry(zxid: i64, whose: &str) -> Bytes {
    encode_txn_record(zxid, 0, create_txn(&format!("/n{zxid:x}"), whose.as_bytes(), false, -1))
}

pub(crate) fn journal(disk: &SimulatedDisk) -> MemberJournal<SimulatedDisk> {
    journal_with_text_store(disk, None)
}

/// A journal whose host stores texts elsewhere.
pub(crate) fn journal_with_text_store(
    disk: &SimulatedDisk,
    texts: Option<Arc<dyn ConfigTextStore>>,
) -> MemberJournal<SimulatedDisk> {
    let options = LogOptions { preallocation: 4096, ..LogOptions::default() };
    let log = TxnLog::of_server(disk.clone(), &dirs(), options);
    let (disk, dirs, read) = (disk.clone(), dirs(), ReadOptions::default());
    MemberJournal::of_member(log, MemberStateFiles { disk, dirs, read, texts })
}

/// Keeps texts in `/conf`.
#[derive(Debug)]
pub(crate) struct ConfTextStore(pub(crate) SimulatedDisk);

impl ConfigTextStore for ConfTextStore {
    fn keep(&self, name: &'static str, text: Option<&str>) -> Result<(), storage::Error> {
        storage::write_text(&self.0, &Path::new("/conf").join(name), text)
    }
}

pub(crate) fn append_output(lsn: u64, zxid: i64, record: Bytes) -> Output {
    Output::Append { lsn: Lsn(lsn), at: Zxid(zxid), record }
}

pub(crate) fn register_output(lsn: u64, name: &'static str, value: i64) -> Output {
    Output::Register { lsn: Lsn(lsn), name, value }
}

/// The last zxid and the digest of a tree.
pub(crate) type ZxidAndDigest = (Zxid, u64);

pub(crate) fn zxid_and_digest(tree: &Tree) -> ZxidAndDigest {
    (tree.last_zxid(), tree.digest())
}
