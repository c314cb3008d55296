//! Tests of the keeper together with its connections and a tree. Each test delivers the proposals
//! manually.

mod admission;
mod audit;
mod connection_limits;
mod enlargement;
mod ensemble;
mod harness;
mod identities;
mod linearizable;
mod links;
mod locals;
mod random;
mod read_only;
mod reconfig;
mod replicas;
mod requests;
mod roles;
mod sequences;

use crate::OUTBOX_MAX_BYTES;
use base::{ConnectionId, SessionId, Time, WallTime, Zxid};
use harness::{Fixture, ReceivedFrame, create, create_with, multi, request};
use jute::{Encode, Writer};
use std::time::Duration;
use wire::{
    Acl, ConnectRequest, DeleteRequest, ErrorCode, EventType, OpCode, PathWatchRequest,
    SetDataRequest, perms,
};

/// getData, with or without a watch.
fn get(path: &str, watch: bool) -> impl FnOnce(&mut Vec<u8>) {
    move |out| PathWatchRequest { path: path.into(), watch }.encode(out)
}

fn set(path: &str, data: &[u8]) -> impl FnOnce(&mut Vec<u8>) {
    move |out| SetDataRequest { path: path.into(), data: Some(data), version: -1 }.encode(out)
}

fn delete(path: &str, version: i32) -> impl FnOnce(&mut Vec<u8>) {
    move |out| DeleteRequest { path: path.into(), version }.encode(out)
}

fn set_acl(path: &str, acl: &[Acl]) -> impl FnOnce(&mut Vec<u8>) {
    move |out| {
        Writer::new(out).string(path).vector(acl).int(-1);
    }
}

fn create_ttl(path: &str, data: &[u8], flags: i32, ttl_ms: i64) -> impl FnOnce(&mut Vec<u8>) {
    move |out| {
        create(path, data, flags)(out);
        jute::put_long(out, ttl_ms);
    }
}

fn path(path: &str) -> impl FnOnce(&mut Vec<u8>) {
    move |out| jute::put_string(out, path)
}

#[test]
fn session_opens_when_its_transaction_is_delivered() {
    let mut fixture = Fixture::new();
    let a = fixture.connect(SessionId::NONE, &[0; 16]);
    assert_eq!(fixture.got(a), []);
    fixture.deliver_all();
    let (session, password) = fixture.established(a);
    assert_eq!(password, crate::password(session));
    assert_eq!(fixture.tree.session_timeout(session), Some(6000));
}

#[test]
fn a_read_runs_between_the_writes_of_its_session() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::Create, create("/x", b"one", 0)));
    fixture.send(a, request(2, OpCode::GetData, get("/x", false)));
    fixture.send(a, request(3, OpCode::SetData, set("/x", b"two")));
    fixture.send(a, request(4, OpCode::GetData, get("/x", false)));
    assert_eq!(fixture.got(a), [], "nothing is answered before the order has the first write");
    assert_eq!(fixture.pending(), 2, "writes do not wait for reads");
    fixture.deliver_all();
    let frame = fixture.got(a);
    let xids: Vec<i32> = frame.iter().map(ReceivedFrame::xid).collect();
    assert_eq!(xids, [1, 2, 3, 4]);
    assert_eq!(frame[1].data(), b"one");
    assert_eq!(frame[3].data(), b"two");
}

#[test]
fn many_reads_hold_back_later_writes_and_order_is_kept() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::Create, create("/x", b"one", 0)));
    for xid in 2..102 {
        fixture.send(a, request(xid, OpCode::GetData, get("/x", false)));
    }
    fixture.send(a, request(102, OpCode::SetData, set("/x", b"two")));
    fixture.send(a, request(103, OpCode::GetData, get("/x", false)));
    assert_eq!(fixture.pending(), 1);
    fixture.deliver_all();
    let frame = fixture.got(a);
    assert_eq!(
        frame.iter().map(ReceivedFrame::xid).collect::<Vec<_>>(),
        (1..=103).collect::<Vec<_>>()
    );
    assert_eq!(frame[100].data(), b"one");
    assert_eq!(frame[102].data(), b"two");
}

#[test]
fn a_write_of_one_session_does_not_hold_up_another() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.session(), fixture.session());
    fixture.send(a, request(1, OpCode::Create, create("/x", b"", 0)));
    fixture.send(b, request(1, OpCode::Exists, get("/x", false)));
    assert_eq!(fixture.got(b)[0].err(), ErrorCode::NoNode.number());
}

#[test]
fn an_event_leaves_before_the_reply_that_shows_its_change() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::Create, create("/x", b"", 0)));
    fixture.send(a, request(2, OpCode::GetData, get("/x", true)));
    fixture.send(a, request(3, OpCode::SetData, set("/x", b"new")));
    fixture.send(a, request(4, OpCode::GetData, get("/x", false)));
    fixture.deliver_all();
    let frame = fixture.got(a);
    assert_eq!(frame[2].event(), Some((EventType::NodeDataChanged as i32, "/x".to_owned())));
    assert_eq!(frame[2].zxid(), frame[3].zxid(), "the event carries its transaction's zxid");
    assert_eq!(frame[3].xid(), 3);
}

#[test]
fn watch_on_an_unreadable_znode_is_consumed_without_an_event() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.session(), fixture.session());
    fixture.send(a, request(1, OpCode::Exists, get("/x", true)));
    assert_eq!(fixture.replies(a), [(1, ErrorCode::NoNode.number())]);
    assert!(!fixture.watches.is_empty());
    let acl = [Acl { perms: perms::ALL, id: wire::AuthId::new("ip", "10.0.0.9") }];
    fixture.send(b, request(1, OpCode::Create, create_with("/x", b"", 0, &acl)));
    fixture.deliver_all();
    assert_eq!(fixture.replies(b), [(1, 0)]);
    assert_eq!(fixture.got(a), []);
    assert!(fixture.watches.is_empty());
}

#[test]
fn wrong_password_does_not_close_the_owners_connection() {
    let mut fixture = Fixture::new();
    let a = fixture.connect(SessionId::NONE, &[0; 16]);
    fixture.deliver_all();
    let (session, password) = fixture.established(a);
    let b = fixture.connect(session, &[7; 16]);
    assert!(fixture.is_refused(b));
    assert!(fixture.closed(b));
    assert!(!fixture.closed(a));
    let c = fixture.connect(session, &password);
    assert_eq!(fixture.established(c).0, session);
    assert!(fixture.closed(a));
    assert_eq!(fixture.delivered, 1, "a renewal takes no place in the order");
}

#[test]
fn client_ahead_of_the_server_is_disconnected_without_a_response() {
    let mut fixture = Fixture::new();
    let ahead = ConnectRequest { last_zxid_seen: 1000, ..ConnectRequest::new_session(1) };
    let a = fixture.handshake(&ahead);
    assert!(fixture.closed(a));
    assert_eq!(fixture.got(a), []);
}

#[test]
fn expired_session_loses_its_ephemeral_znodes() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.session(), fixture.session());
    fixture.send(a, request(1, OpCode::Create, create("/e", b"", 1)));
    fixture.deliver_all();
    fixture.send(b, request(1, OpCode::Exists, get("/e", true)));
    fixture.got(b);
    fixture.now = Time::from_millis(8000);
    fixture.send(b, request(-2, OpCode::Ping, |_| {}));
    fixture.now = Time::from_millis(9000);
    fixture.expire();
    fixture.deliver_all();
    assert!(fixture.tree.find("/e").is_none());
    assert!(fixture.closed(a));
    assert!(!fixture.closed(b), "the other was heard meanwhile");
    let event = fixture.got(b).into_iter().find_map(|frame| frame.event());
    assert_eq!(event, Some((EventType::NodeDeleted as i32, "/e".to_owned())));
}

#[test]
fn requests_after_close_session_are_ignored() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::CloseSession, |_| {}));
    fixture.send(a, request(2, OpCode::Create, create("/x", b"", 0)));
    fixture.deliver_all();
    assert_eq!(fixture.got(a).iter().map(ReceivedFrame::xid).collect::<Vec<_>>(), [1]);
    assert!(fixture.closed(a));
    assert!(fixture.tree.find("/x").is_none());
}

#[test]
fn an_unknown_operation_is_answered_and_ends_the_connection() {
    for op in [0, 10, 13, 20, -10, -1, 9999] {
        let mut fixture = Fixture::new();
        let a = fixture.session();
        fixture.send(a, harness::frame(5, op, |_| {}));
        let received_frame = fixture.got(a);
        assert_eq!(
            (received_frame[0].zxid(), received_frame[0].err()),
            (-1, ErrorCode::Unimplemented.number()),
            "{op}"
        );
        assert!(fixture.closed(a));
    }
}

#[test]
fn contradicting_create_flags_make_no_record_that_cannot_be_applied() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::Create, create("/c", b"", 4)));
    fixture.send(a, request(2, OpCode::CreateTtl, create_ttl("/t", b"", 0, -1)));
    fixture.deliver_all();
    let frame = fixture.got(a);
    assert_eq!(frame[0].err(), 0);
    assert_eq!(frame[1].err(), ErrorCode::BadArguments.number());
    let node = fixture.tree.find("/c").unwrap();
    assert_eq!(fixture.tree.owner(node), wire::ZnodeLifetime::Container);
    assert_eq!(fixture.tree.digest_mismatches(), 0);
}

#[test]
fn every_prepared_digest_is_the_one_after_the_apply() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::Create, create("/a", b"1", 0)));
    fixture.send(a, request(2, OpCode::Create2, create("/a/b", b"22", 1)));
    fixture.send(a, request(3, OpCode::Create, create("/a/s-", b"", 2)));
    fixture.send(a, request(4, OpCode::SetData, set("/a", b"other")));
    fixture.send(a, request(5, OpCode::SetData, set("/", b"root")));
    fixture.send(a, request(6, OpCode::Multi, multi(&[("/m", 0), ("/m/n", 0), ("/a", 0)])));
    fixture.send(a, request(7, OpCode::Multi, multi(&[("/m", 0), ("/m/n", 2)])));
    fixture.send(a, request(8, OpCode::Create, create("/m/n", b"", 0)));
    fixture.send(a, request(9, OpCode::Delete, delete("/a/s-0000000001", 0)));
    fixture.send(a, request(10, OpCode::CloseSession, |_| {}));
    fixture.deliver_all();
    let errors: Vec<i32> = fixture.got(a).iter().map(ReceivedFrame::err).collect();
    assert_eq!(errors[..5], [0; 5]);
    assert_eq!(fixture.tree.digest_mismatches(), 0);
    assert!(fixture.tree.find("/m/n").is_some());
    assert!(fixture.tree.find("/a/b").is_none());
}

#[test]
fn after_a_disk_failure_writes_fail_and_reads_continue() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.session(), fixture.session());
    fixture.send(a, request(1, OpCode::Create, create("/x", b"", 0)));
    fixture.fail_disk();
    assert!(fixture.closed(a), "the outcome of its write is unknown");
    fixture.send(b, request(1, OpCode::Create, create("/y", b"", 0)));
    fixture.send(b, request(2, OpCode::Exists, get("/", false)));
    let frame = fixture.got(b);
    assert_eq!((frame[0].xid(), frame[0].err()), (1, ErrorCode::SystemError.number()));
    assert_eq!((frame[1].xid(), frame[1].err()), (2, 0));
    let c = fixture.connect(SessionId::NONE, &[0; 16]);
    assert!(fixture.closed(c));
    assert_eq!(fixture.keeper.deadline(), None, "no session can be ended any more");
}

#[test]
fn throttled_write_is_rejected_in_request_order() {
    let mut fixture =
        Fixture::with(|config| config.throttled_op_wait = Some(Duration::from_millis(5)));
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::Create, create("/x", b"", 0)));
    fixture.hold = true;
    fixture.send(a, request(2, OpCode::Create, create("/y", b"", 0)));
    fixture.now += Duration::from_millis(6);
    fixture.hold = false;
    fixture.send(a, request(3, OpCode::Create, create("/z", b"", 0)));
    fixture.deliver_all();
    assert_eq!(fixture.replies(a), [(1, 0), (2, ErrorCode::ThrottledOp.number()), (3, 0)]);
}

#[test]
fn an_empty_container_is_reaped_and_a_used_one_is_not() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.send(a, request(1, OpCode::CreateContainer, create("/c", b"", 4)));
    fixture.send(a, request(2, OpCode::Create, create("/c/x", b"", 0)));
    fixture.send(a, request(3, OpCode::CreateContainer, create("/fresh", b"", 4)));
    fixture.deliver_all();
    fixture.now = Time::from_millis(60_000);
    fixture.send(a, request(-2, OpCode::Ping, |_| {}));
    fixture.expire();
    fixture.deliver_all();
    assert!(fixture.tree.find("/c").is_some());
    fixture.send(a, request(4, OpCode::Delete, delete("/c/x", -1)));
    fixture.deliver_all();
    fixture.now = Time::from_millis(120_000);
    fixture.wall = WallTime(120_000);
    fixture.send(a, request(-2, OpCode::Ping, |_| {}));
    fixture.expire();
    fixture.deliver_all();
    assert!(fixture.tree.find("/c").is_none());
    assert!(fixture.tree.find("/fresh").is_some(), "never used is not the same as empty");
}

#[test]
fn client_that_reads_no_replies_is_paused() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.session(), fixture.session());
    fixture.send(a, request(1, OpCode::Create, create("/big", &vec![7; 1 << 20], 0)));
    fixture.deliver_all();
    fixture.got(a);
    assert!(fixture.wants_more(a));
    fixture.send(a, request(2, OpCode::GetData, get("/big", false)));
    assert!(!fixture.wants_more(a), "no more requests are read while replies pile up");
    fixture.send(b, request(1, OpCode::Exists, get("/big", false)));
    assert!(!fixture.closed(a) && fixture.wants_more(b));
}

#[test]
fn client_that_does_not_read_its_events_is_disconnected() {
    // The rest of an event's frame has 32 bytes, so with this path each event takes exactly 1 MiB.
    let path = "/".repeat((1 << 20) - 32);
    let fitting = OUTBOX_MAX_BYTES >> 20;
    for (sent, is_closed, received) in [(fitting, false, fitting), (fitting + 1, true, 0)] {
        let mut fixture = Fixture::new();
        let (a, config) = (fixture.session(), fixture.config.clone());
        let id = ConnectionId { slot: u32::try_from(a).unwrap(), generation: 0 };
        fixture.in_section(|_, context| {
            context.clients.with(id, &mut |connection| {
                for _ in 0..sent {
                    connection.notify(&config, Zxid(1), EventType::NodeDeleted, &path, None);
                }
            });
        });
        assert_eq!((fixture.closed(a), fixture.frames(a).len()), (is_closed, received));
    }
}

#[test]
fn recreated_znode_survives_the_session_of_its_former_owner() {
    let mut fixture = Fixture::new();
    let (a, b) = (fixture.session(), fixture.session());
    fixture.send(a, request(1, OpCode::Create, create("/x", b"", 1)));
    fixture.deliver_all();
    fixture.send(b, request(1, OpCode::Delete, delete("/x", -1)));
    fixture.send(b, request(2, OpCode::Create, create("/x", b"", 0)));
    fixture.send(a, request(2, OpCode::CloseSession, |_| {}));
    fixture.deliver_all();
    assert!(fixture.tree.find("/x").is_some());
    assert_eq!(fixture.tree.digest_mismatches(), 0);
}
