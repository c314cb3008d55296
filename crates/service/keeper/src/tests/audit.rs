//! Tests of audit records that the comparison with ZooKeeper does not cover.

use super::harness::{House, create, request};
use super::{path, set};
use base::Time;
use trace::Event;
use wire::{Acl, Id, OpCode, perms};

/// The records since the last call, each starting at its `operation=` field.
pub(super) fn recorded(house: &mut House) -> Vec<String> {
    let mut events = Vec::new();
    house.keeper.take_events(&mut events);
    let line = |event| {
        let Event::Audit(record) = event else { return None };
        let line = record.line("zk");
        Some(line[line.find("operation=").unwrap()..].replace('\t', " "))
    };
    events.into_iter().filter_map(line).collect()
}

fn audited() -> House {
    House::with(|config| config.audit = true)
}

#[test]
fn writes_are_recorded_although_their_client_is_gone() {
    let mut house = audited();
    let a = house.session();
    house.send(a, request(1, OpCode::Create, create("/x", b"", 0)));
    house.send(a, request(2, OpCode::Create, create("/x", b"", 1)));
    house.send(a, request(3, OpCode::Sync, path("/x")));
    house.send(a, request(4, OpCode::SetData, set("/x", b"")));
    house.detach(a);
    assert!(recorded(&mut house).is_empty(), "nothing is done yet");
    house.deliver_all();
    let lines = [
        "operation=create znode=/x znode_type=persistent result=success",
        "operation=create znode=/x znode_type=ephemeral result=failure",
        "operation=setData znode=/x result=success",
    ];
    assert_eq!(recorded(&mut house), lines);
}

#[test]
fn access_lists_are_recorded_without_hashes_of_passwords() {
    let mut house = audited();
    let a = house.session();
    let acl = Acl { perms: perms::READ | perms::ADMIN, id: Id::new("digest", "bob:c2VjcmV0") };
    let set_acl = |out: &mut Vec<u8>| {
        jute::put_string(out, "/");
        jute::Writer::new(out).vector(&[acl]);
        jute::put_int(out, -1);
    };
    house.send(a, request(1, OpCode::SetAcl, set_acl));
    house.deliver_all();
    assert_eq!(
        recorded(&mut house),
        ["operation=setAcl znode=/ acl=digest:bob:x:ra result=success"]
    );
}

#[test]
fn a_member_that_leaves_its_role_does_not_record_what_it_never_knew() {
    let mut house = audited();
    let a = house.session();
    house.send(a, request(1, OpCode::Create, create("/lost", b"", 0)));
    house.order.clear();
    house.keeper.lose_quorum();
    house.keeper.become_primary(&house.tree, house.tree.last_zxid(), Time::ZERO);
    house.answer_ready();
    let b = house.session();
    house.send(b, request(1, OpCode::Create, create("/b", b"", 0)));
    house.deliver_all();
    let lines = ["operation=create znode=/b znode_type=persistent result=success"];
    assert_eq!(recorded(&mut house), lines);
}

#[test]
fn nothing_is_recorded_without_an_audit_log() {
    let mut house = House::new();
    let a = house.session();
    house.send(a, request(1, OpCode::Create, create("/e", b"", 1)));
    house.send(a, request(2, OpCode::CloseSession, |_| {}));
    house.deliver_all();
    assert!(recorded(&mut house).is_empty());
}
