//! Tests that whatever an ensemble accepts, its members can store, transfer and read back.

use super::{Ensemble, PAXOS, RAFT, TIMEOUT, ZAB, metric};
use crate::StdDisk;
use crate::jobs::startup_recovery;
use crate::settings::Settings;
use crate::tests::TestServer;
use crate::tests::client::{Client, create, set, word};
use jute::Encode;
use std::time::Instant;
use wire::{CreateRequest, ErrorCode, OpCode};

const TOTEM: &[(&str, &str)] = &[("engine", "totem")];
const QUOTA: i32 = ErrorCode::QuotaExceeded.number();
/// With this setting a server lists all paths when a session ends, as earlier releases always did.
const LARGE_RECORDS: (&str, &str) = ("jute.maxbuffer.extrasize", "100000000");

/// Ends a session whose ephemeral znodes have 3 MB of paths.
fn end_a_large_session(address: std::net::SocketAddr) {
    let mut key = Client::open(address);
    assert_eq!(key.create("/kept", b"data"), 0);
    for n in 0..100 {
        let path = format!("/{n}{}", "x".repeat(30_000));
        let request = CreateRequest { flags: 1, ..create(&path, b"") };
        assert_eq!(key.call(OpCode::Create, |out| request.encode(out)).header.err, 0);
    }
    assert_eq!(key.call(OpCode::CloseSession, |_| {}).header.err, 0);
}

/// Writes through the member and returns its metrics. Returns `None` if it stops serving meanwhile.
fn write_and_read_metrics(address: std::net::SocketAddr) -> Option<String> {
    let mut key = Client::dial(address);
    key.handshake(0, &[0; 16])?;
    let answer = key.try_call(OpCode::SetData, |out| set("/kept", b"later").encode(out))?;
    assert_eq!(answer.header.err, 0);
    Some(word(address, b"mntr")).filter(|metrics| metrics.contains("zk_ephemerals_count"))
}

fn check_after_large_session(address: std::net::SocketAddr) {
    // Totem members replay their journals once the ring has formed. On a slow machine that takes
    // longer than the token timeout, and the ring forms again.
    let until = Instant::now() + TIMEOUT;
    let metrics = loop {
        match write_and_read_metrics(address) {
            Some(metrics) => break metrics,
            None => assert!(Instant::now() < until, "{address} does not serve"),
        }
    };
    assert_eq!(metric(&metrics, "zk_ephemerals_count"), 0);
    assert_eq!(metric(&metrics, "zk_digest_mismatches_count"), 0);
}

#[test]
fn large_session_ends_on_every_engine_and_the_members_restart() {
    for engine in [ZAB, RAFT, PAXOS, TOTEM] {
        // An unoptimized build is busy with such a session for longer than the usual tick.
        let mut ensemble = Ensemble::start(&[engine, &[("tickTime", "2000")]].concat());
        let (_, [follower, _]) = ensemble.await_all();
        end_a_large_session(ensemble.members[follower].address);
        (0..3).for_each(|index| ensemble.stop(index));
        (0..3).for_each(|index| ensemble.start_one(index));
        ensemble.await_all();
        ensemble.members.iter().for_each(|member| check_after_large_session(member.address));
    }
}

#[test]
fn standalone_server_starts_on_a_record_above_its_limit() {
    let mut server = TestServer::start(&[LARGE_RECORDS]);
    end_a_large_session(server.address);
    server.restart();
    check_after_large_session(server.address);
}

#[test]
fn zab_member_gets_a_snapshot_instead_of_a_record_above_its_limit() {
    let mut ensemble = Ensemble::start(&[LARGE_RECORDS]);
    let (leader, [lagging, other]) = ensemble.await_all();
    // A member with an empty log would get a snapshot anyway.
    assert_eq!(Client::open(ensemble.members[lagging].address).create("/first", b""), 0);
    ensemble.stop(lagging);
    end_a_large_session(ensemble.members[leader].address);
    ensemble.stop(other);
    ensemble.stop(leader);
    ensemble.options.clear();
    [leader, lagging].into_iter().for_each(|index| ensemble.start_one(index));
    ensemble.await_answer(lagging, b"srvr", "Mode: follower");
    ensemble.start_one(other);
    ensemble.await_all();
    ensemble.members.iter().for_each(|member| check_after_large_session(member.address));
}

#[test]
fn full_tree_raises_the_alarm_on_all_members_until_znodes_are_deleted() {
    for engine in [ZAB, RAFT, PAXOS, TOTEM] {
        let options = [("quorate.maxTreeBytes", "1m"), ("tickTime", "2000")];
        let mut ensemble = Ensemble::start(&[engine, &options].concat());
        let (_, [follower, other]) = ensemble.await_all();
        let mut key = Client::open(ensemble.members[follower].address);
        let results = [0, 1, 2, 3].map(|n| key.create(&format!("/{n}"), &vec![0; 400_000]));
        assert_eq!(results, [0, 0, 0, QUOTA]);
        ensemble.stop(other);
        ensemble.start_one(other);
        ensemble.await_all();
        for index in 0..3 {
            let metrics = ensemble.await_answer(index, b"mntr", "zk_alarm_memory\t1");
            assert!(metric(&metrics, "zk_tree_bytes") > 1_000_000);
        }
        let mut key = Client::open(ensemble.members[other].address);
        assert_eq!((key.create("/small", b""), key.delete("/0")), (QUOTA, 0));
        assert_eq!(key.create("/small", b""), 0);
        (0..3).for_each(|index| drop(ensemble.await_answer(index, b"mntr", "zk_alarm_memory\t0")));
    }
}

#[test]
fn log_that_would_not_fit_in_memory_at_startup_is_covered_by_a_snapshot() {
    for engine in [RAFT, PAXOS, TOTEM] {
        let options = [engine[0], ("quorate.memoryBudget", "20m"), ("tickTime", "2000")];
        let mut ensemble = Ensemble::start(&options);
        let (leader, _) = ensemble.await_all();
        let mut key = Client::open(ensemble.members[leader].address);
        assert_eq!(key.create("/a", b""), 0);
        (0..60).for_each(|_| assert_eq!(key.set("/a", &vec![0; 250_000]), 0));
        ensemble.stop(leader);
        let config = ensemble.config(leader, ensemble.members[leader].dir.path());
        let settings = Settings::new(config, String::new());
        let log = startup_recovery::recover(&StdDisk, &settings).unwrap().start.log;
        let loaded: usize = log.slots.iter().map(|slot| slot.body.len()).sum();
        assert!(loaded < 9_000_000, "{engine:?} loads {loaded} of 15,000,000 bytes");
    }
}

#[test]
fn long_names_of_top_level_znodes_do_not_enter_the_metrics() {
    let server = TestServer::start(&[]);
    let (mut key, long) = (Client::open(server.address), "x".repeat(300));
    for name in ["short", &long] {
        assert_eq!(key.create(&format!("/{name}"), b""), 0);
        assert_eq!(key.get(&format!("/{name}"), false), Ok(Vec::new()));
    }
    let metrics = word(server.address, b"mntr");
    assert!(metrics.contains("short") && !metrics.contains(&long));
}
