//! Keeps zxids increasing when a restore replaces the tree.

use base::{WallTime, Zxid};
use tree::Tree;
use wire::{OpCode, Txn, TxnHeader, TxnRecord};

/// Advances a tree's zxid past everything that this server has shown to clients.
pub(super) fn advance_zxid_past(tree: &mut Tree, last: Zxid, now: WallTime) {
    if tree.last_zxid() > last {
        return;
    }
    let op = OpCode::Error.number();
    let header = TxnHeader { client_id: 0, cxid: 0, zxid: last.0 + 1, time: now.0, op };
    // A no-op transaction, which can occur in any server's log.
    let record = TxnRecord { header, txn: Txn::Error(0), digest: None };
    tree.replay(&record);
}
