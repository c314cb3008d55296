//! Tests of audit records that the comparison with ZooKeeper does not cover.

use super::harness::{Fixture, create, request};
use super::{path, set, set_acl};
use base::Time;
use trace::Event;
use wire::{Acl, AuthId, OpCode, perms};

/// The records since the last call, each starting at its `operation=` field.
pub(super) fn recorded(fixture: &mut Fixture) -> Vec<String> {
    let line = |event| {
        let Event::Audit(record) = event else { return None };
        let line = record.line("zk");
        Some(line[line.find("operation=").unwrap()..].replace('\t', " "))
    };
    fixture.events().into_iter().filter_map(line).collect()
}

fn audited() -> Fixture {
    Fixture::with(|config| config.audit = true)
}

#[test]
fn writes_are_recorded_after_their_client_disconnects() {
    let mut fixture = audited();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::Create, create("/x", b"", 0)));
    fixture.send(a, request(2, OpCode::Create, create("/x", b"", 1)));
    fixture.send(a, request(3, OpCode::Sync, path("/x")));
    fixture.send(a, request(4, OpCode::SetData, set("/x", b"")));
    fixture.detach(a);
    assert!(recorded(&mut fixture).is_empty(), "nothing is done yet");
    fixture.deliver_all();
    let lines = [
        "operation=create znode=/x znode_type=persistent result=success",
        "operation=create znode=/x znode_type=ephemeral result=failure",
        "operation=setData znode=/x result=success",
    ];
    assert_eq!(recorded(&mut fixture), lines);
}

#[test]
fn acls_are_recorded_without_password_hashes() {
    let mut fixture = audited();
    let a = fixture.session();
    let acl = Acl { perms: perms::READ | perms::ADMIN, id: AuthId::new("digest", "bob:c2VjcmV0") };
    fixture.send(a, request(1, OpCode::SetAcl, set_acl("/", &[acl])));
    fixture.deliver_all();
    assert_eq!(
        recorded(&mut fixture),
        ["operation=setAcl znode=/ acl=digest:bob:x:ra result=success"]
    );
}

#[test]
fn writes_in_flight_at_a_role_change_are_not_recorded() {
    let mut fixture = audited();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::Create, create("/lost", b"", 0)));
    fixture.order.clear();
    fixture.keeper.lose_quorum();
    fixture.keeper.become_primary(&fixture.tree, fixture.tree.last_zxid(), Time::ZERO);
    fixture.answer_ready();
    let b = fixture.session();
    fixture.send(b, request(1, OpCode::Create, create("/b", b"", 0)));
    fixture.deliver_all();
    let lines = ["operation=create znode=/b znode_type=persistent result=success"];
    assert_eq!(recorded(&mut fixture), lines);
}

#[test]
fn nothing_is_recorded_without_an_audit_log() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::Create, create("/e", b"", 1)));
    fixture.send(a, request(2, OpCode::CloseSession, |_| {}));
    fixture.deliver_all();
    assert!(recorded(&mut fixture).is_empty());
}
