//! Tests of the limits on what one connection holds, and on the work of one turn.

use super::harness::{Fixture, create, create_with, multi, request};
use super::{get, set};
use crate::{ConnectionLimitKind, ConnectionLimits};
use jute::{Encode, Writer};
use wire::{Acl, AuthId, ErrorCode, MULTI_END, MultiHeader, OpCode, perms};

const QUOTA: i32 = ErrorCode::QuotaExceeded.number();
const TOO_LARGE: i32 = ErrorCode::MarshallingError.number();
const NO_NODE: i32 = ErrorCode::NoNode.number();

fn limited(fixture: &mut Fixture, change: impl FnOnce(&mut ConnectionLimits)) -> usize {
    let (slot, mut limits) = (fixture.session(), ConnectionLimits::default());
    change(&mut limits);
    fixture.connections[slot].set_limits(limits);
    slot
}

/// Sends a request, and returns the error code of its reply.
fn call(fixture: &mut Fixture, slot: usize, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) -> i32 {
    fixture.send(slot, request(1, op, body));
    fixture.deliver_all();
    fixture.replies(slot).last().unwrap().1
}

fn add_auth(user: &str) -> impl FnOnce(&mut Vec<u8>) {
    move |out| _ = Writer::new(out).int(0).string("digest").string(&format!("{user}:secret"))
}

fn multi_read(op: OpCode, path: &str, times: usize) -> impl FnOnce(&mut Vec<u8>) {
    move |out| {
        for _ in 0..times {
            MultiHeader { op: op.number(), done: false, err: -1 }.encode(out);
            get(path, false)(out);
        }
        MULTI_END.encode(out);
    }
}

#[test]
fn watch_beyond_the_limit_is_refused_but_an_existing_one_can_be_set_again() {
    let mut fixture = Fixture::new();
    let a = limited(&mut fixture, |limits| limits.watch_bytes = 400);
    let errors =
        ["/a", "/b", "/c", "/a"].map(|path| call(&mut fixture, a, OpCode::Exists, get(path, true)));
    assert_eq!(errors, [NO_NODE, NO_NODE, QUOTA, NO_NODE]);
    for op in [OpCode::GetData, OpCode::GetChildren, OpCode::GetChildren2] {
        assert_eq!(call(&mut fixture, a, op, get("/", true)), QUOTA);
        assert_eq!(call(&mut fixture, a, op, get("/", false)), 0);
    }
    let add_watch = |out: &mut Vec<u8>| _ = Writer::new(out).string("/").int(1);
    assert_eq!(call(&mut fixture, a, OpCode::AddWatch, add_watch), QUOTA);
    assert_eq!(fixture.watches.count(), 2);
    assert_eq!(fixture.connections[a].take_exceeded_limits(), [ConnectionLimitKind::Watches; 5]);
}

#[test]
fn set_watches_beyond_the_limit_closes_the_connection_without_a_reply() {
    let mut fixture = Fixture::new();
    let a = limited(&mut fixture, |limits| limits.watch_bytes = 200);
    let watches = |out: &mut Vec<u8>| {
        Writer::new(out).long(0).int(0).int(2).string("/a").string("/b").int(0);
    };
    // It waits for a write, and another request waits for it.
    fixture.send(a, request(1, OpCode::Create, create("/x", b"", 0)));
    fixture.send(a, request(-8, OpCode::SetWatches, watches));
    fixture.send(a, request(2, OpCode::GetData, get("/x", false)));
    fixture.deliver_all();
    assert_eq!(fixture.connections[a].abort_reason(), Some(ConnectionLimitKind::Watches));
    assert_eq!(fixture.replies(a), []);
}

#[test]
fn connection_with_the_most_watches_loses_when_the_sum_is_reached() {
    let mut fixture = Fixture::new();
    let (greedy, modest) = (fixture.session(), fixture.session());
    for n in 0..3000 {
        call(&mut fixture, greedy, OpCode::Exists, get(&format!("/{n}"), true));
    }
    let bytes_max = fixture.watches.total_usage().bytes;
    call(&mut fixture, modest, OpCode::Exists, get("/mine", true));
    fixture
        .in_section(|_, context| context.watches.enforce_memory_limit(bytes_max, context.clients));
    assert!(fixture.closed(greedy) && !fixture.closed(modest));
    assert!((1000..3000).contains(&fixture.watches.count()), "only one slice is removed at once");
    call(&mut fixture, modest, OpCode::Create, create("/1", b"", 0));
    while fixture.watches.sweep() {}
    assert_eq!(fixture.watches.count(), 1);
    assert_eq!(fixture.watches.usage(fixture.connections[modest].id()).count, 1);
}

#[test]
fn reply_beyond_the_limit_is_an_error_and_the_connection_stays() {
    let mut fixture = Fixture::new();
    let a = limited(&mut fixture, |limits| limits.reply_bytes = 1000);
    call(&mut fixture, a, OpCode::Create, create("/p", &[0; 300], 0));
    assert_eq!(call(&mut fixture, a, OpCode::MultiRead, multi_read(OpCode::GetData, "/p", 2)), 0);
    for n in 0..20 {
        call(&mut fixture, a, OpCode::Create, create(&format!("/p/{n:060}"), b"", 1));
    }
    for op in [OpCode::GetData, OpCode::GetChildren] {
        assert_eq!(call(&mut fixture, a, OpCode::MultiRead, multi_read(op, "/p", 3)), TOO_LARGE);
    }
    assert_eq!(call(&mut fixture, a, OpCode::GetChildren, get("/p", true)), TOO_LARGE);
    let all = |out: &mut Vec<u8>| _ = Writer::new(out).string("/");
    assert_eq!(call(&mut fixture, a, OpCode::GetEphemerals, all), TOO_LARGE);
    assert_eq!(fixture.connections[a].take_exceeded_limits(), [ConnectionLimitKind::Reply; 4]);
    assert!(fixture.wants_more(a) && fixture.watches.is_empty());
}

#[test]
fn multi_read_of_too_much_data_is_refused_before_the_data_is_copied() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    call(&mut fixture, a, OpCode::Create, create("/big", &vec![0; 1_000_000], 0));
    let reads = multi_read(OpCode::GetData, "/big", 600);
    assert_eq!(call(&mut fixture, a, OpCode::MultiRead, reads), TOO_LARGE);
    assert!(fixture.connections[a].take_work_spent() < 2_000_000);
}

#[test]
fn identities_are_limited_by_count_and_by_size() {
    let mut fixture = Fixture::new();
    let a = limited(&mut fixture, |limits| limits.identities = 3);
    let errors =
        ["x", "y", "x", "z"].map(|user| call(&mut fixture, a, OpCode::Auth, add_auth(user)));
    assert_eq!(errors, [0, 0, 0, ErrorCode::AuthFailed.number()]);
    assert_eq!(fixture.connections[a].take_exceeded_limits(), [ConnectionLimitKind::Identities]);
    let b = fixture.session();
    assert_ne!(call(&mut fixture, b, OpCode::Auth, add_auth(&"u".repeat(40_000))), 0);
    assert_eq!(fixture.connections[b].take_exceeded_limits(), [ConnectionLimitKind::IdentityBytes]);
    assert!(fixture.closed(a) && fixture.closed(b));
}

#[test]
fn long_acl_is_checked_correctly_against_many_identities() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    for n in 0..40 {
        fixture.identify(a, AuthId::new("digest", format!("mine{n}:x")));
    }
    let entry = |perms, scheme: &str, id: &str| Acl { perms, id: AuthId::new(scheme, id) };
    let lasts = [
        (entry(perms::READ, "digest", "mine7:x"), true),
        (entry(perms::READ, "ip", "127.0.0.0/8"), true),
        (entry(perms::WRITE, "digest", "mine7:x"), false),
    ];
    for (n, (last, may_read)) in lasts.into_iter().enumerate() {
        let others = (0..40).map(|n| entry(perms::READ, "digest", &format!("other{n}:x")));
        let (path, acl) = (format!("/{n}"), Vec::from_iter(others.chain([last])));
        assert_eq!(call(&mut fixture, a, OpCode::Create, create_with(&path, b"", 0, &acl)), 0);
        assert_eq!(call(&mut fixture, a, OpCode::GetData, get(&path, false)) == 0, may_read);
    }
}

#[test]
fn writes_in_flight_are_limited_by_their_size_with_identities() {
    let mut fixture = Fixture::new();
    let a = limited(&mut fixture, |limits| limits.in_flight_bytes = 2500);
    call(&mut fixture, a, OpCode::Auth, add_auth(&"u".repeat(1000)));
    (0..10).for_each(|xid| fixture.send(a, request(xid, OpCode::SetData, set("/", b""))));
    assert_eq!(fixture.pending(), 3);
    fixture.deliver_all();
    assert!(fixture.wants_more(a));
}

#[test]
fn the_operations_of_a_large_multi_count_in_flight() {
    let mut fixture = Fixture::new();
    let a = limited(&mut fixture, |limits| limits.in_flight_bytes = 100_000);
    let creates = [("/n", 2); 230];
    (0..10).for_each(|xid| fixture.send(a, request(xid, OpCode::Multi, multi(&creates))));
    assert_eq!(fixture.pending(), 2, "each has 10 kB, and its changes take 50 kB");
}

#[test]
fn large_reads_between_writes_run_one_turn_at_a_time() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    call(&mut fixture, a, OpCode::Create, create("/big", &vec![0; 100_000], 0));
    fixture.send(a, request(0, OpCode::SetData, set("/", b"")));
    (1..=30).for_each(|xid| fixture.send(a, request(xid, OpCode::GetData, get("/big", false))));
    fixture.send(a, request(31, OpCode::SetData, set("/big", b"")));
    fixture.deliver_all();
    let mut frame = fixture.got(a);
    assert_eq!(frame.len(), 1 + 6);
    assert!(!fixture.wants_more(a), "a new write could overtake the paused reads");
    while fixture.connections[a].can_resume() {
        fixture.resume(a);
        fixture.deliver_all();
        frame.extend(fixture.got(a));
    }
    assert_eq!(Vec::from_iter(frame.iter().map(|frame| frame.xid())), Vec::from_iter(0..=31));
    assert!(frame[1..=30].iter().all(|frame| frame.data().len() == 100_000));
}

#[test]
fn reads_that_cannot_be_paused_close_the_connection_at_the_output_limit() {
    let mut fixture = Fixture::new();
    let (a, b) = (limited(&mut fixture, |limits| limits.output_bytes = 500_000), fixture.session());
    fixture.send(b, request(0, OpCode::Create, create("/big", &vec![0; 100_000], 0)));
    fixture.send(a, request(0, OpCode::SetData, set("/", b"")));
    (1..=30).for_each(|xid| fixture.send(a, request(xid, OpCode::GetData, get("/big", false))));
    fixture.send(a, request(31, OpCode::SetData, set("/", b"")));
    fixture.deliver_all();
    assert_eq!(fixture.connections[a].abort_reason(), Some(ConnectionLimitKind::Output));
    assert_eq!(fixture.connections[a].buffered_bytes(), 0);
}

#[test]
fn large_reads_wait_for_room_and_small_ones_do_not() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    call(&mut fixture, a, OpCode::Create, create("/big", &vec![0; 100_000], 0));
    call(&mut fixture, a, OpCode::Create, create(&format!("/big/{:040000}", 0), b"", 1));
    let reads = [
        request(1, OpCode::GetData, get("/big", false)),
        request(1, OpCode::GetChildren2, get("/big", false)),
        request(1, OpCode::MultiRead, multi_read(OpCode::GetData, "/big", 2)),
        request(1, OpCode::GetEphemerals, |out| _ = Writer::new(out).string("/")),
    ];
    for read in reads {
        fixture.connections[a].set_low_on_space(true);
        assert_eq!(call(&mut fixture, a, OpCode::GetChildren, get("/", false)), 0);
        fixture.send(a, read);
        fixture.resume(a);
        assert_eq!(fixture.replies(a), []);
        assert!(
            fixture.connections[a].awaits_reply_space() && !fixture.connections[a].can_resume()
        );
        fixture.connections[a].set_low_on_space(false);
        fixture.resume(a);
        assert_eq!(fixture.replies(a), [(1, 0)]);
    }
}

#[test]
fn large_read_between_writes_waits_for_room_and_is_not_overtaken() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.connections[a].enable_reply_backpressure();
    call(&mut fixture, a, OpCode::Create, create("/big", &vec![0; 100_000], 0));
    fixture.send(a, request(1, OpCode::SetData, set("/", b"")));
    fixture.send(a, request(2, OpCode::GetData, get("/big", false)));
    fixture.send(a, request(3, OpCode::SetData, set("/big", b"")));
    fixture.connections[a].set_low_on_space(true);
    fixture.deliver_all();
    assert_eq!(fixture.replies(a), [(1, 0)]);
    fixture.connections[a].set_low_on_space(false);
    fixture.resume(a);
    fixture.deliver_all();
    let frame = fixture.got(a);
    assert_eq!((frame[0].data().len(), frame[1].xid()), (100_000, 3));
}
