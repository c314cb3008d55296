//! Tests the advice over the possible states of the links.

use super::{check, lines, member, polled};
use crate::monitor::MonitorState;
use crate::{EnsembleMonitor, EnsembleStatus, MemberPollReport};
use client_core::Host;
use expect_test::expect;
use member_status::{MemberStatus, PeerProbeResult};
use std::time::Duration;

const ENGINES: [&str; 4] = ["zab", "raft", "paxos", "totem"];

/// Member 1 leads, and the tests in `cuts` fail. A cut is a sender and a receiver.
fn statuses(engine: &str, voters: i64, cuts: &[(i64, i64)]) -> Vec<MemberStatus> {
    let status = |id| {
        let mut status = member(id, if id == 1 { "leader" } else { "follower" }, voters);
        for test in status.links.iter_mut().flatten().filter(|it| cuts.contains(&(id, it.to))) {
            (test.is_open, test.error) = (false, Some("timed out".to_owned()));
        }
        MemberStatus { engine: Some(engine.to_owned()), ..status }
    };
    (1..=voters).map(status).collect()
}

fn state(statuses: Vec<MemberStatus>) -> MonitorState {
    polled(statuses.into_iter().map(Some))
}

fn answers(statuses: Vec<MemberStatus>) -> Vec<Option<bool>> {
    EnsembleStatus::of(&state(statuses), 0).members.iter().map(|it| it.can_stop).collect()
}

fn reason(statuses: Vec<MemberStatus>, id: usize) -> String {
    EnsembleStatus::of(&state(statuses), 0).members.remove(id - 1).reason
}

/// Turns a member into one that neither tests its links nor responds to tests.
fn downgrade(statuses: &mut [MemberStatus], id: i64) {
    for status in statuses {
        status.links.take_if(|_| status.id == Some(id));
        for test in status.links.iter_mut().flatten().filter(|it| it.to == id) {
            test.error.get_or_insert_with(|| "closed".to_owned());
        }
    }
}

#[test]
fn the_leader_must_not_stop_while_its_two_followers_are_cut_off_from_each_other() {
    for engine in ENGINES {
        for cuts in [&[(2, 3), (3, 2)][..], &[(2, 3)], &[(3, 2)]] {
            let expected = expect!["Degraded: 3 of 3 voters are in sync; no yes yes"];
            check(&state(statuses(engine, 3, cuts)), &expected);
        }
    }
    expect![
        "2 of 3 voters would remain, but their links would not sustain a quorum. The link between 2 and 3 is down: 3 cannot reach 2 (timed out)."
    ]
    .assert_eq(&reason(statuses("zab", 3, &[(3, 2)]), 1));
}

#[test]
fn only_an_engine_with_a_leader_elects_a_new_one() {
    for engine in ENGINES {
        let reason = reason(statuses(engine, 3, &[]), 1);
        assert_eq!(reason.contains("elect a new leader"), engine != "totem", "{engine}: {reason}");
    }
}

/// Compares with an enumeration of all subsets, for each of the 1,024 networks of five voters.
#[test]
fn every_network_of_five_gets_the_answer_of_an_exhaustive_search() {
    let pairs = Vec::from_iter((1..=5).flat_map(|a| (a + 1..=5).map(move |b| (a, b))));
    let trios = pairs.iter().flat_map(|&(a, b)| (b + 1..=5).map(move |c| [a, b, c]));
    let trios = Vec::from_iter(trios);
    for network in 0..1 << pairs.len() {
        let is_cut = |at: &usize| network >> at & 1 == 1;
        let cuts = Vec::from_iter((0..pairs.len()).filter(is_cut).map(|at| pairs[at]));
        let is_up = |a: i64, b: i64| !cuts.contains(&(a.min(b), a.max(b)));
        for engine in ["zab", "raft", "totem"] {
            let can_stop = |stops: i64| {
                let left = || (1..=5).filter(move |id| *id != stops);
                let reaches_quorum = |id| left().filter(|it| is_up(id, *it)).count() >= 3;
                let is_mesh = |&[a, b, c]: &[i64; 3]| is_up(a, b) && is_up(a, c) && is_up(b, c);
                let misleads = |trio: &[i64; 3]| {
                    left().any(|id| !reaches_quorum(id) && trio.iter().any(|it| is_up(id, *it)))
                };
                let mut meshes = trios.iter().filter(|it| !it.contains(&stops) && is_mesh(it));
                Some(match engine {
                    "zab" | "raft" if stops != 1 => reaches_quorum(1),
                    "zab" => meshes.any(|trio| !misleads(trio)),
                    _ => meshes.next().is_some(),
                })
            };
            let expected = Vec::from_iter((1..=5).map(can_stop));
            assert_eq!(answers(statuses(engine, 5, &cuts)), expected, "{engine} {cuts:?}");
        }
    }
}

#[test]
fn a_link_without_a_test_is_unknown_and_is_named() {
    let mut mixed = statuses("zab", 3, &[]);
    downgrade(&mut mixed, 3);
    assert_eq!(answers(mixed.clone()), [Some(true); 3]);
    downgrade(&mut mixed, 2);
    mixed[1].version = "3.9.5-quorate-0.1.0".to_owned();
    assert_eq!(answers(mixed.clone()), [None, Some(true), Some(true)]);
    expect![
        "2 of 3 voters would remain, but they may not reach each other. The link between 2 and 3 is unknown: member 2 runs a release before 1.2, and member 3 runs ZooKeeper."
    ]
    .assert_eq(&reason(mixed, 1));

    let mut cut = statuses("zab", 3, &[(2, 3)]);
    downgrade(&mut cut, 3);
    assert_eq!(answers(cut)[0], Some(false));
}

#[test]
fn a_proxy_that_only_accepts_connections_is_no_link() {
    let mut statuses = statuses("raft", 3, &[(2, 3)]);
    statuses[1].links.iter_mut().flatten().for_each(|test| test.is_open = true);
    assert_eq!(answers(statuses)[0], Some(false));
}

#[test]
fn an_old_test_is_no_evidence() {
    let reports = (1..).zip(statuses("raft", 3, &[])).map(|(id, mut status)| {
        let age = |test: &mut PeerProbeResult| test.age_ms = if id == 3 { 1_001 } else { 1_000 };
        status.links.iter_mut().flatten().for_each(age);
        (
            Host { name: format!("zk{id}"), port: 2181 },
            Ok(MemberPollReport { status, ..MemberPollReport::default() }),
        )
    });
    let monitor = EnsembleMonitor::default();
    monitor.record_poll(reports.collect(), Duration::from_secs(1));
    check(&crate::lock(&monitor.0), &expect!["Healthy: 3 of 3 voters are in sync; ? yes yes"]);
}

#[test]
fn the_connected_voters_must_satisfy_the_write_quorum_and_the_weights() {
    let with = |engine, cuts: &[_], change: &dyn Fn(&mut MemberStatus)| {
        let mut statuses = statuses(engine, 5, cuts);
        statuses.iter_mut().for_each(change);
        answers(statuses)[0]
    };
    for (writers, safe) in [(2, false), (3, true), (4, false)] {
        let change = |status: &mut MemberStatus| status.write_quorum = Some(writers);
        assert_eq!(with("paxos", &[], &change), Some(true));
        assert_eq!(with("paxos", &[(4, 5)], &change), Some(safe));
    }
    let groups = lines(5) + "group.1=1:2\ngroup.2=3:4\ngroup.3=5\n";
    let change = |status: &mut MemberStatus| status.membership = Some(groups.clone());
    assert_eq!(with("zab", &[(2, 3), (2, 4), (2, 5)], &change), Some(true));
    assert_eq!(with("zab", &[(3, 4)], &change), Some(false));
}

#[test]
fn a_voter_without_its_vote_is_named_and_carries_no_quorum() {
    let mut statuses = statuses("raft", 3, &[]);
    statuses[2].is_vote_suspended = true;
    expect![
        "1 of 3 voters would remain, which is not a quorum. Not caught up, or without a vote: 3."
    ]
    .assert_eq(&reason(statuses, 2));
}

#[test]
fn a_quorum_must_hold_in_the_configuration_of_each_voter() {
    let mut statuses = statuses("zab", 3, &[]);
    statuses[2].membership = Some(lines(5));
    expect![
        "2 of 3 voters would remain, which is not a quorum. Some members count the voters 1, 2, 3, 4, 5."
    ]
    .assert_eq(&reason(statuses, 1));
}

#[test]
fn a_member_that_is_down_can_stop() {
    let mut statuses = Vec::from_iter(statuses("raft", 3, &[(1, 3), (2, 3)]).into_iter().map(Some));
    statuses[2] = None;
    let status = EnsembleStatus::of(&polled(statuses), 0);
    let answers = Vec::from_iter(status.members.iter().map(|it| it.can_stop));
    assert_eq!(answers, [Some(false), Some(false), Some(true)]);
    assert!(status.members[0].reason.ends_with("No report from: 3."));
}
