//! Tests of read-only mode: which clients and requests a member without a quorum serves.

use super::ensemble::{Cluster, Ensemble};
use super::harness::{ReceivedFrame, create, request};
use super::{get, set};
use crate::{AccessMode, LocalSessionMode};
use base::{SessionId, Time};
use std::time::Duration;
use wire::{ErrorCode, OpCode};

const AFTER: Duration = Duration::from_secs(3);
const NOT_READ_ONLY: i32 = ErrorCode::NotReadOnly.number();

/// An ensemble that was partitioned at 0 s, with one member looking for a leader.
fn parted() -> Ensemble {
    let mut ensemble = Ensemble::with(|config| config.read_only_after = Some(AFTER));
    let client = ensemble.session(0);
    ensemble.send(client, request(1, OpCode::Create, create("/x", b"old", 0)));
    ensemble.run();
    ensemble.part();
    ensemble[1].keeper.leader_search_started(Time::ZERO);
    ensemble
}

/// The ensemble from `parted`, after member 1 has entered read-only mode.
fn read_only() -> Ensemble {
    let mut ensemble = parted();
    assert_eq!(ensemble[1].keeper.deadline(), Some(Time::ZERO + AFTER));
    ensemble.pass_to(Time::ZERO + AFTER);
    ensemble[1].expire();
    assert!(ensemble[1].keeper.is_read_only());
    ensemble
}

fn open(ensemble: &mut Ensemble) -> (usize, SessionId, [u8; 16]) {
    let slot = ensemble[1].connect_with(SessionId::NONE, &[0; 16], Some(true));
    let (id, password) = ensemble[1].established_with(slot, AccessMode::ReadOnly);
    (slot, id, password)
}

#[test]
fn read_only_mode_begins_after_the_delay_without_a_leader() {
    let mut ensemble = parted();
    ensemble.pass_to(Time::from_millis(2999));
    ensemble[1].expire();
    assert!(!ensemble[1].keeper.is_read_only());
    let slot = ensemble[1].connect_with(SessionId::NONE, &[0; 16], Some(true));
    assert!(ensemble[1].closed(slot), "too early");
    // A leader is found briefly and lost again, which restarts the delay.
    ensemble[1].keeper.leader_found();
    assert_eq!(ensemble[1].keeper.deadline(), None);
    let now = ensemble[1].now;
    ensemble[1].keeper.leader_search_started(now);
    ensemble[1].keeper.leader_search_started(now + AFTER);
    ensemble.pass_to(Time::from_millis(5999));
    ensemble[1].expire();
    assert!(ensemble[1].keeper.is_read_only());
    ensemble[0].expire();
    assert!(!ensemble[0].keeper.is_read_only(), "it does not look for others");
    let mut never = Ensemble::new();
    never.part();
    never[1].keeper.leader_search_started(Time::ZERO);
    assert_eq!(never[1].keeper.deadline(), None);
}

#[test]
fn client_that_needs_writes_is_disconnected_without_a_response() {
    let mut ensemble = read_only();
    for wants in [Some(false), None] {
        for session in [SessionId::NONE, SessionId(77)] {
            let slot = ensemble[1].connect_with(session, &[0; 16], wants);
            assert!(ensemble[1].closed(slot));
            assert_eq!(ensemble[1].got(slot), []);
        }
    }
}

#[test]
fn reads_are_served_and_nothing_else() {
    let mut ensemble = read_only();
    let (slot, ..) = open(&mut ensemble);
    let fixture = &mut ensemble[1];
    fixture.send(slot, request(1, OpCode::GetData, get("/x", true)));
    let writes = [
        OpCode::Create,
        OpCode::Create2,
        OpCode::CreateContainer,
        OpCode::CreateTtl,
        OpCode::Delete,
        OpCode::SetData,
        OpCode::SetAcl,
        OpCode::Multi,
        OpCode::Reconfig,
        OpCode::Sync,
    ];
    for op in writes {
        fixture.send(slot, request(2, op, set("/x", b"new")));
    }
    fixture.send(slot, request(-2, OpCode::Ping, |_| {}));
    fixture.send(slot, request(3, OpCode::GetData, get("/x", false)));
    let frame = fixture.got(slot);
    assert_eq!((frame[0].xid(), frame[0].data()), (1, &b"old"[..]));
    for (reply, op) in frame[1..].iter().zip(writes) {
        assert_eq!((reply.xid(), reply.err(), reply.body()), (2, NOT_READ_ONLY, &[][..]), "{op:?}");
    }
    let rest: Vec<i32> = frame[1 + writes.len()..].iter().map(ReceivedFrame::xid).collect();
    assert_eq!(rest, [-2, 3]);
    assert!(fixture.outgoing.is_empty() && fixture.pending() == 0 && fixture.watches.count() == 1);
}

#[test]
fn read_only_sessions_are_local() {
    let mut ensemble = read_only();
    let (first, id, password) = open(&mut ensemble);
    assert_eq!((id.0 >> 56, password), (2, crate::password(id)));
    let fixture = &mut ensemble[1];
    let again = fixture.connect_with(id, &password, Some(true));
    assert_eq!(fixture.established_with(again, AccessMode::ReadOnly).0, id);
    assert!(fixture.closed(first));
    for (session, given) in [(id, [7; 16]), (SessionId(77), crate::password(SessionId(77)))] {
        let slot = fixture.connect_with(session, &given, Some(true));
        assert!(fixture.is_refused_with(slot, AccessMode::ReadOnly) && fixture.closed(slot));
    }
    fixture.send(again, request(1, OpCode::CloseSession, |_| {}));
    assert_eq!(fixture.replies(again), [(1, 0)]);
    assert!(fixture.closed(again) && fixture.keeper.local_sessions().is_empty());
    let (silent, ..) = open(&mut ensemble);
    let end = ensemble[1].now + Duration::from_secs(9);
    ensemble.pass_to(end);
    ensemble[1].expire();
    ensemble[1].answer_ready();
    assert!(ensemble[1].closed(silent) && ensemble[1].keeper.local_sessions().is_empty());
}

#[test]
fn global_session_is_not_resumed_in_read_only_mode() {
    let mut ensemble = Ensemble::with(|config| config.read_only_after = Some(AFTER));
    let client = ensemble.session(1);
    ensemble.part();
    ensemble[1].keeper.leader_search_started(Time::ZERO);
    ensemble.pass_to(Time::ZERO + AFTER);
    ensemble[1].expire();
    let slot = ensemble[1].connect_with(client.id, &client.password, Some(true));
    assert!(ensemble[1].closed(slot), "it lives on elsewhere: this must not look like its end");
    assert_eq!(ensemble[1].got(slot), []);
}

#[test]
fn finding_a_leader_ends_read_only_mode_and_its_connections() {
    for locals in [LocalSessionMode::Off, LocalSessionMode::Upgradable] {
        let mut ensemble = Ensemble::with(|config| {
            config.read_only_after = Some(AFTER);
            config.local_sessions = locals;
        });
        ensemble.part();
        ensemble[1].keeper.leader_search_started(Time::ZERO);
        ensemble.pass_to(Time::ZERO + AFTER);
        ensemble[1].expire();
        let (slot, id, password) = open(&mut ensemble);
        ensemble[1].keeper.leader_found();
        ensemble[1].answer_ready();
        assert!(ensemble[1].closed(slot) && !ensemble[1].keeper.is_read_only());
        assert_eq!(ensemble[1].keeper.deadline(), None);
        ensemble.elect(1);
        let again = ensemble[1].connect_with(id, &password, Some(true));
        assert!(ensemble[1].is_refused(again), "it ended with the mode");
        let fresh = ensemble[1].connect_with(SessionId::NONE, &[0; 16], Some(true));
        ensemble.run();
        ensemble[1].established(fresh);
        ensemble[1].send(fresh, request(1, OpCode::Create, create("/y", b"", 0)));
        ensemble.run();
        assert_eq!(ensemble[1].got(fresh)[0].err(), 0);
    }
}

#[test]
fn linearizable_read_closes_a_read_only_connection() {
    let mut ensemble = read_only();
    let (slot, ..) = open(&mut ensemble);
    let fixture = &mut ensemble[1];
    fixture.send(slot, super::linearizable::auth("reads", b"linearizable"));
    assert_eq!(fixture.got(slot).len(), 1);
    fixture.send(slot, request(1, OpCode::GetData, get("/x", false)));
    assert!(fixture.closed(slot));
    assert_eq!(fixture.got(slot), []);
}
