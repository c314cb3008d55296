//! Tests the health and restart advice in situations that are hard to arrange with real servers.

mod links;
mod refusals;

use crate::MemberPollReport;
use crate::monitor::MonitorState;
use client_core::Host;
use expect_test::{Expect, expect};
use member_status::{Alarm, ElectionRecord, MemberStatus, PeerProbeResult, PeerRefusal};

fn lines(voters: i64) -> String {
    (1..=voters).map(|id| format!("server.{id}=zk{id}:2888:3888:participant\n")).collect()
}

fn member(id: i64, role: &str, voters: i64) -> MemberStatus {
    MemberStatus {
        id: Some(id),
        role: Some(role.to_owned()).filter(|role| !role.is_empty()),
        membership: Some(lines(voters)),
        synced: (role == "leader").then(|| (1..=voters).collect()),
        links: Some((1..=voters).filter(|to| *to != id).map(passed).collect()),
        ..MemberStatus::default()
    }
}

/// What a ZooKeeper server reports if it allows only `srvr`.
fn anonymous(role: &str) -> Option<MemberStatus> {
    Some(MemberStatus { role: Some(role.into()), ..MemberStatus::default() })
}

fn passed(to: i64) -> PeerProbeResult {
    PeerProbeResult { to, is_open: true, ..PeerProbeResult::default() }
}

/// Simulates a poll of `zk1`, `zk2` and so on. A status of `None` means that the member does not
/// respond.
fn polled(statuses: impl IntoIterator<Item = Option<MemberStatus>>) -> MonitorState {
    let reports = (1..).zip(statuses).map(|(id, status)| {
        let report = status.map(|status| MemberPollReport {
            status,
            is_native: true,
            ..MemberPollReport::default()
        });
        (Host { name: format!("zk{id}"), port: 2181 }, report.ok_or("refused".to_owned()))
    });
    let mut state = MonitorState::default();
    state.record_poll(reports.collect(), 0);
    state
}

fn check(state: &MonitorState, expected: &Expect) {
    let overview = super::overview(state, 0);
    let advice = overview.members.iter().map(|member| match member.may_restart {
        Some(true) => " yes",
        Some(false) => " no",
        None => " ?",
    });
    expected.assert_eq(&format!("{};{}", overview.summary, advice.collect::<String>()));
}

fn in_sync(state: &MonitorState) -> Vec<Option<bool>> {
    super::EnsembleStatus::of(state, 0).members.iter().map(|member| member.in_sync).collect()
}

#[test]
fn a_member_before_1_2_beside_a_later_one_is_a_problem() {
    let overview = |releases: [&str; 3]| {
        let members = (1..).zip(["leader", "follower", "follower"]).zip(releases);
        let state = polled(members.map(|((id, role), release)| {
            let version = format!("3.9.5-quorate-{release}");
            Some(MemberStatus { version, ..member(id, role, 3) })
        }));
        super::overview(&state, 0)
    };
    let has_advice = |hints: &[String]| hints.iter().any(|hint| hint.contains("before 1.2"));
    let current = overview(["1.2.0", "1.3.0", "1.10.0"]);
    assert!(current.problems.is_empty() && !has_advice(&current.hints));
    let not_upgraded = overview(["1.1.0", "1.1.0", "1.1.0"]);
    assert!(not_upgraded.problems.is_empty() && has_advice(&not_upgraded.hints));
    for old in ["0.1.0", "1.0.0", "1.1.0-1bce80c0"] {
        let [problem] = &overview(["1.3.0", old, "1.3.0"]).problems[..] else { panic!("{old}") };
        assert!(problem.starts_with("Member 2 runs a release before 1.2"), "{problem}");
    }
}

#[test]
fn members_on_which_no_leader_has_reported_are_not_blamed() {
    // ZooKeeper's leader does not list its followers.
    let silent_leader = MemberStatus { synced: None, ..member(1, "leader", 3) };
    for asked in [member(1, "follower", 3), silent_leader] {
        let state = polled([Some(asked.clone())]);
        let overview = super::overview(&state, 0);
        assert!(overview.summary.starts_with("Serving: "), "{}", overview.summary);
        assert_eq!(
            overview.members[1].detail.as_deref(),
            Some("It is unknown whether it is in sync")
        );
        assert_eq!(in_sync(&state), [Some(true), None, None]);

        let alarms = vec![Alarm { name: "memory".to_owned(), message: String::new() }];
        let state = polled([Some(MemberStatus { alarms, ..asked })]);
        check(&state, &expect!["Degraded: 1 of 3 voters are in sync, and 2 not asked; ? ? ?"]);
    }
    let leader = MemberStatus { synced: Some(vec![2]), ..member(1, "leader", 3) };
    assert_eq!(in_sync(&polled([Some(leader)])), [Some(true), Some(true), Some(false)]);
}

#[test]
fn an_outage_is_that_of_the_ensemble_and_not_of_an_absent_member() {
    let reporter = |id, at, unavailable_ms| {
        let election = ElectionRecord { at, epoch: 3, leader: 1, cause: None, unavailable_ms };
        Some(MemberStatus { elections: vec![election], ..member(id, "follower", 3) })
    };
    let reports = [
        reporter(1, 20_000, Some(15_300)),
        reporter(2, 20_003, Some(216)),
        reporter(3, 19_999, None),
    ];
    let elections = super::overview(&polled(reports), 0).elections;
    assert_eq!(elections[0].unavailable_ms, Some(216));
}

#[test]
fn a_totem_member_looks_for_no_leader() {
    let engine = Some("totem".to_owned());
    let status = MemberStatus { engine, phase: Some("looking".to_owned()), ..member(1, "", 3) };
    let problems = super::overview(&polled([Some(status.clone())]), 0).problems;
    assert_eq!(problems, ["Member 1 has no quorum: it is forming a ring"]);
    let summary = super::overview(&polled([Some(status), None, None]), 0).summary;
    assert_eq!(summary, "No quorum: 1 of 3 members respond, and none is in a ring that commits");
}

#[test]
fn two_histories_are_recognized_by_the_reason_whatever_the_text() {
    let reason = PeerRefusal::TWO_HISTORIES.to_owned();
    let refusal = |peer| PeerRefusal { peer, reason: reason.clone(), message: "a\nb".to_owned() };
    let refusals = vec![refusal(2), refusal(3)];
    let state = polled([Some(MemberStatus { refusals: refusals.clone(), ..member(1, "", 3) })]);
    let status = super::EnsembleStatus::of(&state, 0);
    assert_eq!(status.members[0].refusals, refusals);
    let expected = [
        "Member 1 has no quorum: the members have two histories, and an operator must choose",
        "Member 1 cannot work with 2, 3: a b",
    ];
    assert_eq!(status.problems, expected);
}

#[test]
fn the_next_step_names_a_copied_id_or_a_copied_wildcard() {
    let advice = |ids: [i64; 3], host_of_1| {
        let state = polled(ids.map(|id| {
            let membership = Some(lines(3).replace("zk1", host_of_1));
            Some(MemberStatus { membership, engine: Some("zab".into()), ..member(id, "", 3) })
        }));
        super::EnsembleStatus::of(&state, 0).next_step.unwrap()
    };
    assert!(advice([1, 1, 1], "zk1").starts_with("Several addresses respond as member 1."));
    assert!(advice([1, 2, 3], "0.0.0.0").starts_with("Other members list server.1 with a wild"));
    assert!(advice([1, 2, 3], "zk1").starts_with("An election may be in progress."));
}

#[test]
fn two_servers_with_one_id_are_named_and_not_relied_on() {
    let third = |instance: &str, host| MemberStatus {
        instance: Some(instance.to_owned()),
        server_lines: Some(lines(3).replace("zk3", host)),
        ..member(3, "follower", 3)
    };
    let leader = MemberStatus { server_lines: Some(lines(3)), ..member(1, "leader", 3) };
    let poll =
        |one, other| polled([leader.clone(), member(2, "follower", 3), one, other].map(Some));

    // Two addresses of one server.
    let state = poll(third("a", "zk3"), third("a", "zk3"));
    check(&state, &expect!["Healthy: 3 of 3 voters are in sync; yes yes yes yes"]);
    // The new host has taken over the name.
    let state = poll(third("a", "zk3"), third("b", "zk3"));
    check(&state, &expect!["Degraded: 2 of 3 voters are in sync; no no yes yes"]);
    // The old host has another name.
    let state = poll(third("a", "zk3"), third("b", "old"));
    check(&state, &expect!["Degraded: 2 of 3 voters are in sync; no no yes yes"]);
    let expected = "Several servers run as member 3, and disturb each other: zk3:2181 (its own line \
        has zk3:2888) and zk4:2181 (its own line has old:2888). The leader lists it at zk3:2888. Stop \
        the host that was replaced and disable its service, or correct the myid that is wrong.";
    assert_eq!(super::overview(&state, 0).problems, [expected]);
}

#[test]
fn a_server_that_was_not_asked_is_named_if_it_has_displaced_its_successor() {
    for (synced, is_named) in [(vec![2, 3], true), (vec![2], false)] {
        let leader = MemberStatus { synced: Some(synced), ..member(1, "leader", 3) };
        let state = polled([leader, member(2, "follower", 3), member(3, "", 3)].map(Some));
        let problems = super::overview(&state, 0).problems.concat();
        assert_eq!(problems.contains("another server has this id"), is_named, "{problems}");
    }
}

#[test]
fn the_next_step_says_how_members_that_have_all_lost_their_data_start_anew() {
    let lost = |id| MemberStatus { is_empty: true, is_vote_suspended: true, ..member(id, "", 3) };
    let state = polled([1, 2, 3].map(lost).map(Some));
    let advice = super::EnsembleStatus::of(&state, 0).next_step.unwrap();
    assert!(advice.contains("To start anew instead"), "{advice}");
}

#[test]
fn new_raft_members_that_await_init_have_lost_no_data() {
    let new = |id| MemberStatus {
        engine: Some("raft".to_owned()),
        is_empty: true,
        is_vote_suspended: true,
        awaits_init: true,
        ..member(id, "", 3)
    };
    let state = polled([1, 2, 3].map(new).map(Some));
    let advice = super::EnsembleStatus::of(&state, 0).next_step.unwrap();
    assert!(advice.contains("quorate init"), "{advice}");
}

#[test]
fn the_next_step_names_a_failed_disk() {
    let alarms = vec![Alarm { name: "disk_failure".to_owned(), message: "full".to_owned() }];
    let state = polled([Some(member(1, "", 3)), Some(MemberStatus { alarms, ..member(2, "", 3) })]);
    let advice = super::EnsembleStatus::of(&state, 0).next_step.unwrap();
    assert!(advice.starts_with("These members cannot write: 2."), "{advice}");
}

#[test]
fn an_alarm_degrades_the_ensemble() {
    let alarms = vec![Alarm { name: "memory".to_owned(), message: "delete znodes".to_owned() }];
    let state = polled([Some(MemberStatus { alarms, ..member(1, "leader", 3) })]);
    check(&state, &expect!["Degraded: 3 of 3 voters are in sync; ? yes yes"]);
    let problems = super::overview(&state, 0).problems;
    assert_eq!(problems, ["Member 1 has the alarm memory: delete znodes"]);
}

#[test]
fn a_member_reports_its_own_progress_under_a_zookeeper_leader() {
    let late = MemberStatus { received_snapshot_bytes: Some(24_000_000), ..member(3, "", 3) };
    let state = polled([anonymous("leader"), anonymous("follower"), Some(late)]);
    let problems = super::overview(&state, 0).problems;
    assert_eq!(problems, ["Member 3 is catching up: 24 MB of a snapshot received"]);
}

#[test]
fn no_voter_may_restart_if_the_quorum_needs_it() {
    let (leader, follower) = (member(1, "leader", 3), member(2, "follower", 3));
    let with_third = |third| polled([Some(leader.clone()), Some(follower.clone()), third]);
    let third = member(3, "follower", 3);
    check(
        &with_third(Some(third.clone())),
        &expect!["Healthy: 3 of 3 voters are in sync; yes yes yes"],
    );
    // The leader has not noticed yet that member 3 is down.
    check(&with_third(None), &expect!["Degraded: 2 of 3 voters are in sync; no no ?"]);
    check(
        &with_third(Some(MemberStatus { is_vote_suspended: true, ..third.clone() })),
        &expect!["Degraded: 2 of 3 voters are in sync; no no yes"],
    );
    let alarms = vec![Alarm { name: Alarm::DISK_SLOW.to_owned(), message: String::new() }];
    check(
        &with_third(Some(MemberStatus { alarms, ..third.clone() })),
        &expect!["Degraded: 2 of 3 voters are in sync; no no yes"],
    );
    // Member 3 has not noticed yet that the leader has dropped it.
    let leader = MemberStatus { synced: Some(vec![2]), ..leader };
    check(
        &polled([leader, follower, third].map(Some)),
        &expect!["Degraded: 2 of 3 voters are in sync; no no yes"],
    );
}

#[test]
fn members_that_are_not_polled_count_only_if_the_leader_confirms_them() {
    check(
        &polled([Some(member(1, "leader", 3))]),
        &expect!["Healthy: 3 of 3 voters are in sync; ? yes yes"],
    );
    check(
        &polled([Some(member(1, "follower", 3))]),
        &expect!["Serving: the ensemble has a quorum, but its leader was not asked; ? ? ?"],
    );
    check(
        &polled([Some(member(1, "", 3))]),
        &expect!["Unknown: the polled members have no leader; ? ? ?"],
    );
    check(
        &polled([Some(member(1, "", 3)), None, None]),
        &expect!["No quorum: 1 of 3 members respond, and none has a leader; no ? ?"],
    );
    check(&polled([None, None, None]), &expect!["Unknown: no member responds; ? ? ?"]);
}

#[test]
fn with_two_leaders_neither_side_is_taken_for_the_ensemble() {
    let sides = [member(1, "leader", 1), member(2, "follower", 3), member(3, "leader", 3)];
    let state = polled(sides.map(Some));
    check(&state, &expect!["Unknown: several members claim to lead; ? ? ?"]);
    let status = super::EnsembleStatus::of(&state, 0);
    assert!(status.voters.is_empty() && status.members.iter().all(|it| it.in_sync.is_none()));
}

#[test]
fn flexible_quorums_and_weights_decide() {
    let with = |change: &dyn Fn(&mut MemberStatus)| {
        polled((1..=3).map(|id| {
            let mut status = member(id, if id == 1 { "leader" } else { "follower" }, 3);
            change(&mut status);
            Some(status)
        }))
    };
    check(
        &with(&|status| status.write_quorum = Some(1)),
        &expect!["Healthy: 3 of 3 voters are in sync; no no no"],
    );
    let weights = lines(3) + "group.1=1:2:3\nweight.1=3\nweight.2=1\nweight.3=1\n";
    check(
        &with(&|status| status.membership = Some(weights.clone())),
        &expect!["Healthy: 3 of 3 voters are in sync; no yes yes"],
    );
    check(
        &with(&|status| status.identity = status.id.map(|id| id.to_string())),
        &expect!["Degraded: 3 of 3 voters are in sync; ? ? ?"],
    );
}

#[test]
fn zookeepers_without_ids_are_counted_against_the_configuration() {
    let mut state = polled(["leader", "follower", "follower"].map(anonymous));
    check(&state, &expect!["Healthy: 3 members serve; ? ? ?"]);
    assert_eq!(in_sync(&state), [None; 3]);
    state.configuration = Some(lines(3).replace("zk", "other"));
    check(&state, &expect!["Healthy: 3 of 3 voters are in sync; ? ? ?"]);
    assert_eq!(in_sync(&state), [Some(true); 3]);
    state.configuration = Some(lines(5).replace("zk", "other"));
    check(
        &state,
        &expect!["Serving: the ensemble has a quorum, but not all of its voters were asked; ? ? ?"],
    );
    let mut state = polled([anonymous("leader"), anonymous("follower"), None]);
    state.configuration = Some(lines(3).replace("zk", "other"));
    check(&state, &expect!["Degraded: 2 of 3 voters are in sync; no no ?"]);
    assert_eq!(in_sync(&state), [Some(true), Some(true), Some(false)]);
}

#[test]
fn zookeepers_that_are_polled_at_one_host_do_not_all_get_its_id() {
    let mut state = polled(["leader", "follower", "follower"].map(anonymous));
    state.configuration = Some(lines(3));
    state.members[1].host = Host { name: "zk1".to_owned(), port: 2182 };
    let ids = super::overview(&state, 0).members.into_iter().map(|it| it.id);
    assert_eq!(Vec::from_iter(ids), [None, None, Some("3".to_owned())]);
    check(&state, &expect!["Healthy: 3 of 3 voters are in sync; ? ? yes"]);
}
