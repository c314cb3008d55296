//! Single decisions of a server. `protocol_sim::agents` runs them together, under faults.

use super::founding::{FirstStep, ProposalStep, first_step, review_proposal};
use super::renaming::{has_lost_member, reason_to_stay_out, reason_to_wait};
use super::{
    AsideReason, KnownServer, MemberChange, MemberFacts, MemberRole, Observation, ServerCommand,
    ServerFacts, ServerLine, ServerLines, ServerSupervisor,
};
use base::Time;

fn lines(names: &[&str]) -> ServerLines {
    let line = |(id, name): (i64, &&str)| ServerLine { id, name: (*name).into(), is_voter: true };
    ServerLines { version: 0, members: (1..).zip(names).map(line).collect() }
}

fn live(name: &str, member_id: Option<i64>) -> KnownServer {
    KnownServer {
        name: name.to_owned(),
        address: ([127, 0, 0, 1], 8301).into(),
        raft_port: 8300,
        is_alive: true,
        is_member: member_id.is_some(),
        member_id,
        serves_in: None,
    }
}

/// Servers without data that all see each other.
fn empty_servers(names: &[&str]) -> Vec<ServerFacts> {
    let live_servers: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let server = |name: &String| ServerFacts {
        name: name.clone(),
        expected: Some(3),
        live_servers: live_servers.clone(),
        ..ServerFacts::default()
    };
    live_servers.iter().map(server).collect()
}

/// Servers that have all started with the first one's proposal.
fn founders(names: &[&str]) -> Vec<ServerFacts> {
    let mut all = empty_servers(names);
    for (id, server) in (1..).zip(&mut all) {
        server.lines = Some(lines(names));
        server.member = Some(MemberFacts { id, is_empty: true, ..MemberFacts::default() });
    }
    all
}

/// Voters of which the first `alive` are in sync, under the very first. The rest are left out.
fn ensemble(names: &[&str], alive: i64) -> Vec<ServerFacts> {
    let mut all = founders(names);
    all.truncate(alive as usize);
    for (id, server) in (1..).zip(&mut all) {
        let leading = MemberRole::Leading((2..=alive).collect());
        let role = if id == 1 { leading } else { MemberRole::Following };
        let identity = Some("one".to_owned());
        server.member = Some(MemberFacts { id, identity, role, ..MemberFacts::default() });
    }
    all
}

/// What the server at this position observes, and the others' reports.
fn view_from(at: usize, all: &[ServerFacts]) -> (Observation, Vec<ServerFacts>) {
    let id_of = |server: &ServerFacts| server.member.as_ref().map(|member| member.id);
    let mut others = all.to_vec();
    let own = others.remove(at);
    let seen = Observation {
        member_id: id_of(&own),
        is_started: own.member.is_some(),
        own,
        servers: all.iter().map(|server| live(&server.name, id_of(server))).collect(),
        has_met_cluster: true,
        has_joined: true,
        ..Observation::default()
    };
    (seen, others)
}

fn step_of(at: usize, all: &[ServerFacts]) -> Result<FirstStep, String> {
    let (seen, others) = view_from(at, all);
    first_step(&seen, &others)
}

fn review_of(at: usize, all: &[ServerFacts]) -> Result<ProposalStep, String> {
    let (seen, others) = view_from(at, all);
    review_proposal(seen.own.lines.as_ref().unwrap(), &seen, &others)
}

#[track_caller]
fn assert_waits<T: std::fmt::Debug>(step: Result<T, String>, reason: &str) {
    assert!(matches!(&step, Err(why) if why.contains(reason)), "{step:?}");
}

/// The commands after the reports, for a server that has observed the same for this many seconds.
fn commands_after(seconds: u64, seen: &Observation, others: &[ServerFacts]) -> Vec<ServerCommand> {
    let mut supervisor = ServerSupervisor::recover(seen.member_id);
    for second in 0..seconds {
        supervisor.begin_round(Time::from_millis(second * 1000), seen, &mut Vec::new());
    }
    let mut out = Vec::new();
    supervisor.handle_reports(Time::from_millis(seconds * 1000), seen, others, &mut out);
    out
}

fn removed_after(seconds: u64, all: &[ServerFacts]) -> Option<i64> {
    let (seen, others) = view_from(0, all);
    match commands_after(seconds, &seen, &others)[..] {
        [ServerCommand::Change(MemberChange::RemoveDead { id, .. })] => Some(id),
        [] => None,
        ref other => panic!("{other:?}"),
    }
}

#[test]
fn exactly_the_expected_servers_found_the_ensemble_and_the_rest_join() {
    let mut all = empty_servers(&["a", "b", "c", "d"]);
    let proposal = Ok(FirstStep::Propose(lines(&["a", "b", "c"])));
    assert!((1..4).all(|at| step_of(at, &all).is_err()));
    assert_eq!(step_of(0, &all), proposal);
    all[0] = founders(&["a", "b", "c"]).remove(0);
    assert_eq!(step_of(2, &all), proposal);
    assert_waits(step_of(3, &all), "no leader");
    all[0] = ensemble(&["a", "b", "c"], 1).remove(0);
    assert_eq!(step_of(2, &all), Ok(FirstStep::Adopt(lines(&["a", "b", "c"]))));
    assert_eq!(step_of(3, &all), Ok(FirstStep::AskToJoin("a".to_owned())));
}

#[test]
fn servers_that_disagree_or_are_too_few_found_nothing() {
    assert_waits(step_of(0, &empty_servers(&["a", "b"])), "2 of 3");
    assert_waits(step_of(0, &empty_servers(&["a", "b", "c", "d"])[..3]), "d does not respond");
    let mut all = empty_servers(&["a", "b", "c"]);
    all[1].live_servers.insert(0, "0".to_owned());
    assert_waits(step_of(0, &all), "has not found the same servers");
    all[1].expected = Some(1);
    assert_waits(step_of(0, &all), "another bootstrap_expect");
}

#[test]
fn a_server_that_has_had_data_or_misses_an_agent_prevents_the_founding() {
    for at in 0..3 {
        let (mut empty, mut started) =
            (empty_servers(&["a", "b", "c"]), founders(&["a", "b", "c"]));
        empty[at].unreached_agent = Some("far".to_owned());
        assert_waits(step_of(0, &empty), "the agent far");
        empty[at].old_data = Some("server.removed-1".to_owned());
        assert_waits(step_of(0, &empty), "has belonged to an ensemble");
        started[at].old_data = Some("server".to_owned());
        assert_waits(review_of(0, &started), "has belonged to an ensemble");
    }
}

#[test]
fn servers_that_know_of_another_store_found_nothing() {
    let (mut seen, others) = view_from(0, &empty_servers(&["a", "b", "c"]));
    seen.servers.push(KnownServer { is_alive: false, ..live("z", Some(1)) });
    assert_waits(first_step(&seen, &others), "has data");
    seen.other_store = Some("an ensemble of its own".to_owned());
    assert_waits(first_step(&seen, &others), "an ensemble of its own");
}

#[test]
fn a_proposal_is_permitted_once_all_founders_run_it_and_is_withdrawn_if_one_cannot() {
    let mut all = founders(&["a", "b", "c"]);
    assert_eq!(review_of(0, &all), Ok(ProposalStep::Permit));
    assert_eq!(review_of(1, &all), Ok(ProposalStep::Keep));
    all[2] = empty_servers(&["c"]).remove(0);
    assert_eq!(review_of(0, &all), Ok(ProposalStep::Keep));
    all[2].name = "renamed".to_owned();
    assert_eq!(review_of(0, &all), Ok(ProposalStep::Withdraw));
    assert_eq!(review_of(1, &all), Ok(ProposalStep::Keep));
    all[0] = empty_servers(&["a"]).remove(0);
    assert_eq!(review_of(1, &all), Ok(ProposalStep::Withdraw));

    let (mut seen, others) = view_from(0, &all[1..]);
    seen.servers.push(KnownServer { is_alive: false, ..live("a", None) });
    assert_waits(review_proposal(&lines(&["a", "b", "c"]), &seen, &others), "has begun to found");
}

#[test]
fn an_empty_server_does_not_replace_one_that_runs_under_a_new_name() {
    let mut all = ensemble(&["a"], 1);
    all[0].name = "x".to_owned();
    all.extend(empty_servers(&["a"]));
    let (mut seen, others) = view_from(1, &all);
    assert_waits(first_step(&seen, &others), "the server x has the data");
    seen.servers[0].is_alive = false;
    assert_eq!(first_step(&seen, &others), Ok(FirstStep::Adopt(lines(&["a"]))));
}

#[test]
fn a_line_leads_to_the_live_server_with_its_id() {
    let holders = |servers: &[KnownServer]| {
        let lines = lines(&["a", "b", "c"]).members;
        Vec::from_iter(lines.iter().map(|line| line.holder(servers).unwrap().name.clone()))
    };
    let mut servers = [("a", 2), ("b", 1), ("c", 3), ("z", 3)].map(|(it, id)| live(it, Some(id)));
    assert_eq!(holders(&servers), ["b", "a", "c"]);
    servers[2].is_alive = false;
    assert_eq!(holders(&servers), ["b", "a", "z"]);
    let of_1_2 = |name| KnownServer { is_member: true, ..live(name, None) };
    let servers = [live("0", Some(3)), of_1_2("b"), of_1_2("c"), live("x", Some(1))];
    assert_eq!(holders(&servers), ["x", "b", "c"]);
}

#[test]
fn a_renamed_server_waits_while_its_data_may_be_a_copy() {
    let line = &lines(&["a"]).members[0];
    let (mut seen, _) = view_from(0, &founders(&["x"]));
    assert_eq!(reason_to_wait(line, &seen, &[]), None);
    seen.servers.push(live("a", Some(1)));
    assert!(reason_to_wait(line, &seen, &[]).unwrap().contains("lists the server a"));
    assert_eq!(reason_to_wait(line, &seen, &founders(&["a"])), None);
    seen.servers[1].is_alive = false;
    assert_eq!(reason_to_wait(line, &seen, &[]), None);
    seen.has_met_cluster = false;
    assert!(reason_to_wait(line, &seen, &[]).unwrap().contains("join addresses"));
}

#[test]
fn a_server_gives_up_its_member_only_to_a_removal_or_to_another_server() {
    let report = |id, is_vote_suspended| {
        let role = MemberRole::Following;
        let member = Some(MemberFacts { id, role, is_vote_suspended, ..MemberFacts::default() });
        [ServerFacts { name: "a".to_owned(), member, ..ServerFacts::default() }]
    };
    let members = lines(&["a", "b", "c"]);
    assert!(reason_to_stay_out(1, &report(1, false)).is_some());
    assert_eq!(reason_to_stay_out(1, &report(1, true)), None);
    assert_eq!(reason_to_stay_out(1, &report(2, false)), None);
    assert!(has_lost_member(4, &members, &[]));
    assert!(has_lost_member(1, &members, &report(1, false)));
    assert!(!has_lost_member(1, &members, &[]));
    assert!(!has_lost_member(1, &members, &report(1, true)));
    assert!(!has_lost_member(1, &members, &report(2, false)));
}

#[test]
fn only_a_current_leader_makes_a_server_set_its_data_aside() {
    let sets_aside = |seen: &Observation, others: &[ServerFacts]| {
        commands_after(0, seen, others).contains(&ServerCommand::SetAside(AsideReason::Removed))
    };
    let (mut seen, _) = view_from(3, &ensemble(&["a", "b", "c", "d"], 4));
    seen.own.member.as_mut().unwrap().role = MemberRole::Waiting;
    seen.own.lines.as_mut().unwrap().version = 5;
    let mut leader = ensemble(&["a", "b", "c"], 1);
    assert!(!sets_aside(&seen, &leader));
    leader[0].lines.as_mut().unwrap().version = 6;
    assert!(sets_aside(&seen, &leader));

    // The member has learned of its removal, so a new process cannot start it.
    seen.is_started = false;
    seen.own.lines = Some(lines(&["a", "b", "c"]));
    assert!(!sets_aside(&seen, &[]));
    assert!(sets_aside(&seen, &leader));
}

#[test]
fn a_dead_voter_is_removed_once_enough_others_vote_and_are_in_sync() {
    let names = ["a", "b", "c", "d"];
    assert_eq!(removed_after(10, &ensemble(&names, 3)), Some(4));
    assert_eq!(removed_after(9, &ensemble(&names, 3)), None);
    assert_eq!(removed_after(999, &ensemble(&names[..3], 2)), None);
    let cautious: [fn(&mut [ServerFacts]); 6] = [
        |all| all[0].lines.as_mut().unwrap().members[2].is_voter = false,
        |all| all[0].member.as_mut().unwrap().role = MemberRole::Leading(vec![2]),
        |all| all[0].member.as_mut().unwrap().role = MemberRole::Leading(vec![2, 3, 4]),
        |all| all[1].keeps_dead_servers = true,
        |all| all[1].expected = Some(5),
        |all| all[2].min_quorum = 4,
    ];
    for (number, change) in cautious.iter().enumerate() {
        let mut all = ensemble(&names, 3);
        change(&mut all);
        assert_eq!(removed_after(999, &all), None, "case {number}");
    }
}

#[test]
fn a_pause_of_the_leader_does_not_count_against_a_voter() {
    let (seen, others) = view_from(0, &ensemble(&["a", "b", "c", "d"], 3));
    let (mut supervisor, mut out) = (ServerSupervisor::recover(seen.member_id), Vec::new());
    supervisor.begin_round(Time::ZERO, &seen, &mut Vec::new());
    supervisor.handle_reports(Time::from_millis(60_000), &seen, &others, &mut out);
    assert_eq!(out, []);
}

#[test]
fn an_empty_member_gives_way_to_one_with_its_id_and_data() {
    let all = [founders(&["x"]), ensemble(&["a"], 1)].concat();
    assert_eq!(review_of(0, &all), Ok(ProposalStep::Withdraw));
}

#[test]
fn an_ensemble_that_has_grown_from_one_server_keeps_three_voters_but_no_dead_observer() {
    let mut all = ensemble(&["a", "b", "c"], 2);
    all.iter_mut().for_each(|server| server.expected = Some(1));
    assert_eq!(removed_after(999, &all), None);
    all[0].lines.as_mut().unwrap().members[2].is_voter = false;
    assert_eq!(removed_after(10, &all), Some(3));
}

#[test]
fn a_change_applies_to_the_current_lines() {
    let current = lines(&["a", "b", "c"]);
    let names = |change: MemberChange, servers: &[KnownServer]| {
        let next = change.apply(&current, servers).unwrap().unwrap_or(current.clone());
        next.members.iter().map(|line| &*line.name).collect::<String>()
    };
    let claim = |name: &str| MemberChange::Claim { id: 1, name: name.to_owned() };
    assert_eq!(names(claim("x"), &[]), "xbc");
    assert_eq!(names(claim("c"), &[]), "cba");
    assert_eq!(names(claim("x"), &[live("a", Some(1))]), "abc");
    assert_eq!(names(MemberChange::RemoveNamed("a".into()), &[]), "bc");
    assert_eq!(names(MemberChange::RemoveNamed("a".into()), &[live("x", Some(1))]), "abc");
    let dead = |version| MemberChange::RemoveDead { id: 1, version };
    assert_eq!(names(dead(0), &[]), "bc");
    assert_eq!(names(dead(7), &[]), "abc");
    assert_eq!(names(dead(0), &[live("a", None)]), "abc");
    assert!(MemberChange::Remove(1).apply(&lines(&["a"]), &[]).is_err());
}
