//! Tests of sequence number exhaustion.

use super::delete;
use super::harness::{self, Fixture, ReceivedFrame, create, request};
use std::time::Duration;
use trace::Event;
use wire::{ErrorCode, OpCode};

/// A fixture with a znode `/q` whose next child gets this sequence number.
fn fixture_at(number: i32) -> Fixture {
    let mut fixture = Fixture::without_quorum(|_| {});
    fixture.plant(1, "/q", 1);
    fixture.plant(2, "/q/x", number);
    fixture.keeper.become_primary(&fixture.tree, fixture.tree.last_zxid(), fixture.now);
    fixture
}

/// The parent paths in the `SequenceExhausted` events since the last call.
fn exhausted(fixture: &mut Fixture) -> Vec<String> {
    let parent = |event| {
        let Event::SequenceExhausted { path } = event else { return None };
        Some(path)
    };
    fixture.events().into_iter().filter_map(parent).collect()
}

#[test]
fn exhausted_sequence_numbers_are_never_reused() {
    let mut fixture = fixture_at(i32::MAX - 1);
    let a = fixture.session();
    let exists = ErrorCode::NodeExists.number();
    // The second create is prepared while the first is pending.
    fixture.send(a, request(1, OpCode::Create, create("/q/n-", b"", 2)));
    fixture.send(a, request(2, OpCode::Create, create("/q/n-", b"", 2)));
    fixture.deliver_all();
    assert_eq!(fixture.got(a).iter().map(ReceivedFrame::err).collect::<Vec<_>>(), [0, exists]);
    assert!(fixture.tree.find("/q/n-2147483646").is_some());
    assert_eq!(exhausted(&mut fixture), ["/q"]);
    // No number is reused: not after the last znode is deleted, not with another prefix, and not in
    // a multi.
    fixture.send(a, request(3, OpCode::Delete, delete("/q/n-2147483646", -1)));
    fixture.send(a, request(4, OpCode::Create, create("/q/m-", b"", 3)));
    fixture.send(a, request(5, OpCode::Multi, harness::multi(&[("/q/n-", 2)])));
    // Non-sequential znodes need no number.
    fixture.send(a, request(6, OpCode::Create, create("/q/plain", b"", 0)));
    fixture.deliver_all();
    assert_eq!(
        fixture.got(a).iter().map(ReceivedFrame::err).collect::<Vec<_>>(),
        [0, exists, 0, 0]
    );
    let children: Vec<&str> = fixture.tree.children(fixture.tree.find("/q").unwrap()).collect();
    assert_eq!(children, ["plain", "x"]);
    assert_eq!(fixture.tree.digest_mismatches(), 0);
}

#[test]
fn sequence_exhaustion_events_are_rate_limited() {
    let mut fixture = fixture_at(i32::MAX);
    let a = fixture.session();
    let mut said = 0;
    for xid in 1..=100 {
        fixture.send(a, request(xid, OpCode::Create, create("/q/n-", b"", 2)));
        fixture.deliver_all();
        fixture.now += Duration::from_millis(250);
        said += exhausted(&mut fixture).len();
    }
    assert_eq!(said, 3, "in 25 seconds");
}
