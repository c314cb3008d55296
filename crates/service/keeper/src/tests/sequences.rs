//! Tests of sequence number exhaustion.

use super::harness::{self, Got, House, create, request};
use super::path;
use std::time::Duration;
use trace::Event;
use wire::{Acls, CreateKind, CreateTxn, ErrorCode, OpCode, Txn, TxnHeader, TxnRecord};

/// A fixture with a znode `/q` whose next child gets this sequence number.
fn house_at(number: i32) -> House {
    let mut house = House::without_quorum(|_| {});
    for (zxid, path, parent_cversion) in [(1, "/q", 1), (2, "/q/x", number)] {
        let op = OpCode::Create.number();
        let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: 0, op };
        let txn = Txn::Create(CreateTxn {
            kind: CreateKind::Create,
            path: path.into(),
            data: None,
            acl: Acls::OPEN,
            ephemeral: false,
            parent_cversion,
        });
        house.tree.apply(&TxnRecord { header, txn, digest: None }, &mut |_| {});
    }
    house.keeper.become_primary(&house.tree, house.tree.last_zxid(), house.now);
    house
}

fn delete(at: &str) -> impl FnOnce(&mut Vec<u8>) {
    move |out| {
        path(at)(out);
        jute::put_int(out, -1);
    }
}

/// The parent paths in the `SequenceExhausted` events since the last call.
fn exhausted(house: &mut House) -> Vec<String> {
    let mut events = Vec::new();
    house.keeper.take_events(&mut events);
    let parent = |event| {
        let Event::SequenceExhausted { path } = event else { return None };
        Some(path)
    };
    events.into_iter().filter_map(parent).collect()
}

#[test]
fn a_number_is_never_given_twice_also_where_there_is_none_left() {
    let mut house = house_at(i32::MAX - 1);
    let a = house.session();
    let exists = ErrorCode::NodeExists.number();
    // The second is prepared while the first is pending.
    house.send(a, request(1, OpCode::Create, create("/q/n-", b"", 2)));
    house.send(a, request(2, OpCode::Create, create("/q/n-", b"", 2)));
    house.deliver_all();
    assert_eq!(house.got(a).iter().map(Got::err).collect::<Vec<_>>(), [0, exists]);
    assert!(house.tree.find("/q/n-2147483646").is_some());
    assert_eq!(exhausted(&mut house), ["/q"]);
    // No number is reused: not after the last znode is deleted, not with another prefix, and not in
    // a multi.
    house.send(a, request(3, OpCode::Delete, delete("/q/n-2147483646")));
    house.send(a, request(4, OpCode::Create, create("/q/m-", b"", 3)));
    house.send(a, request(5, OpCode::Multi, harness::multi(&[("/q/n-", 2)])));
    // Non-sequential znodes need no number.
    house.send(a, request(6, OpCode::Create, create("/q/plain", b"", 0)));
    house.deliver_all();
    assert_eq!(house.got(a).iter().map(Got::err).collect::<Vec<_>>(), [0, exists, 0, 0]);
    let children: Vec<&str> = house.tree.children(house.tree.find("/q").unwrap()).collect();
    assert_eq!(children, ["plain", "x"]);
    assert_eq!(house.tree.digest_mismatches(), 0);
}

#[test]
fn that_no_number_is_left_is_said_once_in_a_while() {
    let mut house = house_at(i32::MAX);
    let a = house.session();
    let mut said = 0;
    for xid in 1..=100 {
        house.send(a, request(xid, OpCode::Create, create("/q/n-", b"", 2)));
        house.deliver_all();
        house.now += Duration::from_millis(250);
        said += exhausted(&mut house).len();
    }
    assert_eq!(said, 3, "in 25 seconds");
}
