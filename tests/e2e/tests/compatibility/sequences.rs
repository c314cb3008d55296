//! Sequence numbers at their limit, in mixed ensembles of ZooKeeper and Quorate.
//!
//! Sequence numbers are taken from a counter that transactions can only increase. The counter
//! therefore cannot wrap around, and stops at its maximum. A ZooKeeper leader then assigns the
//! maximum again whenever the znode with that number has been deleted. A Quorate leader refuses the
//! create instead. Members of both kinds can follow either leader.

use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::play::Client;
use e2e::program::{Request, RequestField};
use e2e::servers::{ServerKind, reference_kind};
use jute::Encode;
use std::fs;
use wire::{CreateKind, CreateTxn, EncodedAclList, OpCode, Txn, TxnHeader, TxnRecord};

const SEQUENTIAL: i32 = 2;
const NODE_EXISTS: i32 = -110;

/// Builds a transaction log. After a server has replayed it, the next sequential child of `/q` gets
/// `number`.
fn log(number: i32) -> Result<Vec<u8>> {
    let mut log = b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0".to_vec();
    for (zxid, path, parent_cversion) in [(1, "/q", 1), (2, "/q/x", number)] {
        let (kind, acl, ephemeral) = (CreateKind::Create, EncodedAclList::OPEN, false);
        let path = path.into();
        let create = CreateTxn { kind, path, data: None, acl, ephemeral, parent_cversion };
        let op = OpCode::Create.number();
        let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: 1_700_000_000_000, op };
        let mut payload = Vec::new();
        TxnRecord { header, txn: Txn::Create(create), digest: None }.encode(&mut payload);
        log.extend(storage::record_checksum(&payload).to_be_bytes());
        log.extend(i32::try_from(payload.len())?.to_be_bytes());
        log.extend(payload);
        log.push(b'B');
    }
    Ok(log)
}

/// Creates a sequential child of `/q`, and returns the error.
fn create(client: &mut Client) -> Result<i32> {
    let create =
        Request::create(OpCode::Create, "/q/n-", RequestField::Bytes(Vec::new()), SEQUENTIAL);
    Ok(client.call(create)?.0.err)
}

#[test]
#[ignore = "needs ZooKeeper"]
fn sequence_numbers_are_not_reused_at_the_limit_in_a_mixed_ensemble() -> Result<()> {
    let mut config = faults::single_kind_config(&ServerKind::QUORATE);
    config.lines.push("snapshot.trust.empty=true".to_owned());
    let kinds = [reference_kind(), ServerKind::QUORATE, ServerKind::QUORATE];
    let mut ensemble = Ensemble::new(&kinds, config)?;
    for n in 0..ensemble.size() {
        let dir = ensemble.data_directory(n).join("version-2");
        fs::create_dir_all(&dir)?;
        fs::write(dir.join("log.1"), log(i32::MAX - 1)?)?;
    }
    ensemble.start_led_by_last_voter()?;
    ensure!(ensemble.leader() == Some(2), "another member leads");
    for n in 0..ensemble.size() {
        let mut client = Client::open(ensemble.address(n))?;
        let first = create(&mut client)?;
        ensure!(first == if n == 0 { 0 } else { NODE_EXISTS }, "member {}: {first}", n + 1);
        ensure!(create(&mut client)? == NODE_EXISTS, "a number above the limit was given");
        if n == 0 {
            client.call_ok(Request::delete("/q/n-2147483646"))?;
            ensure!(create(&mut client)? == NODE_EXISTS, "a number was given again");
        }
    }
    ensemble.check_trees(0, 1..ensemble.size())
}
