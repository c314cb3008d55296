//! Recovery from durable state.

use super::harness::{Cluster, ClusterHarness, Setup, ms};
use super::{recover, successor_of_1};
use crate::{Config, PersistedState, Raft};
use base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Input, LinkId, Output, SlotKind};
use replication::MeshEngine as _;
use sim_kit::cluster::scenarios::leaders;

#[test]
fn a_whole_ensemble_that_is_restarted_has_all_that_was_acknowledged() {
    leaders::restart_of_all_members_loses_nothing::<Setup>();
}

#[test]
fn an_unsynced_tail_is_lost_and_retransmitted() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.suspend_syncs(3);
    cluster.propose(1, &["a", "b"]);
    cluster.crash_keeping_writes(3, 1);
    cluster.start(3);
    assert_eq!(cluster.status(3).last, Zxid(1));
    cluster.advance_time(ms(1_000));
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn scenario_114_completions_of_an_earlier_run_mean_nothing() {
    leaders::completions_of_an_earlier_run_mean_nothing::<Setup>();
}

#[test]
fn a_lost_member_does_not_stand_for_election() {
    let raft = recover(&[1], PersistedState { is_lost: true, ..PersistedState::default() });
    let raft = raft.expect("there is nothing that could be wrong");
    assert!(!raft.may_campaign());
}

#[test]
fn an_unrecoverable_log_is_refused_with_its_reason() {
    let reason = |slots| {
        let raft = recover(&[1], PersistedState { slots, term: 1, ..PersistedState::default() });
        raft.err().map_or_default(|error| error.to_string())
    };
    let slot = |index, period| {
        let (at, kind, body) = (Zxid(0), SlotKind::Empty, bytes::Bytes::new());
        broadcast::LogSlot { index, period, at, kind, body }
    };
    assert!(reason(vec![slot(1, 1), slot(3, 1)]).contains("slot 3 follows slot 1"));
    assert!(reason(vec![slot(1, 4)]).contains("term 4"));
}

#[test]
fn a_pause_and_late_messages_break_nothing() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a"]);
    cluster.pause(1);
    let leader = successor_of_1(&mut cluster);
    cluster.propose(leader, &["b"]);
    cluster.resume(1);
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(1_000));
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn members_that_have_moved_are_dialled_where_the_host_says() {
    let dialled = |out: &[Output]| -> Vec<(LinkId, String)> {
        let dial = |output: &Output| {
            let Output::Dial { link, addresses, .. } = output else { return None };
            Some((*link, addresses.join(" ")))
        };
        out.iter().filter_map(dial).collect()
    };
    let config = || Config::new(NodeId(1), 1, super::harness::members(&[1, 2, 3], &[]));
    let (rng, mut out) = (Rng::new(1), Vec::new());
    let moved = [(NodeId(2), ["elsewhere:1".to_owned()].into())].into();
    let raft =
        Raft::recover_at(config(), PersistedState::default(), moved, rng, Time::ZERO, &mut out);
    let mut raft = raft.unwrap();
    let [(link, second), (_, third)] = &dialled(&out)[..] else { panic!("{out:?}") };
    assert_eq!([&second[..], third], ["elsewhere:1", "m3:1"]);
    assert_eq!(raft.status().configuration, config().initial, "the log determines the voters");
    raft.follow_addresses_of_log();
    let (lost, mut out) = (Input::LinkDown { link: *link, reason: String::new() }, Vec::new());
    raft.handle(Time::ZERO, lost, &mut out);
    raft.handle(Time::ZERO + ms(900), Input::TimerExpired, &mut out);
    assert_eq!(dialled(&out)[0].1, "m2:1");
}
