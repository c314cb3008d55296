//! Files that spell the same servers in different ways.

use super::super::server_lines::has_same_lines;
use super::{EnsembleState, Membership, RunningMember, Step};

/// The lines of the servers 1, 2 and so on, separated by spaces.
fn lines(text: &str) -> Membership {
    let lines = (1..).zip(text.split(' ')).map(|(id, line)| format!("server.{id}={line}\n"));
    Membership::of_text(String::from_iter(lines).as_bytes(), true).unwrap()
}

/// `a.example` is another name of the host `a`.
fn is_same_host(one: &str, other: &str) -> bool {
    one.trim_end_matches(".example") == other.trim_end_matches(".example")
}

/// Members with these files, led by the first, as the command prepares them for the plan.
fn unified(files: &[Membership], wanted: &Membership) -> EnsembleState {
    let running = (1..).zip(files).map(|(id, lines)| member(id, lines)).collect();
    let members = files[0].clone();
    let mut state = EnsembleState { members, leader: 1, running, is_dynamic: false, is_zab: true };
    state.unify_hosts(wanted, &is_same_host);
    state.resolve_wildcards(wanted).unwrap();
    state
}

fn member(id: i64, lines: &Membership) -> RunningMember {
    RunningMember { id, lines: lines.clone(), is_ready: true }
}

const SPELLINGS: [&str; 5] = [
    "HOST:1:2",
    "HOST:1:2:participant;3",
    "HOST:1:2;HOST:3",
    "HOST.example:1:2",
    "HOST.example:1:2;HOST.example:3",
];

/// The lines of servers on these hosts. One of them may have a wildcard instead.
fn file(spelling: &str, hosts: [&str; 3], wildcard_id: Option<usize>) -> Vec<String> {
    let mut file = hosts.map(|host| spelling.replace("HOST", host));
    if let Some(id) = wildcard_id {
        let (_, rest) = file[id - 1].split_once(':').unwrap();
        file[id - 1] = format!("0.0.0.0:{rest}");
    }
    file.into()
}

#[test]
fn a_dead_host_moves_and_the_others_keep_their_spelling() {
    for own in SPELLINGS {
        for goal in SPELLINGS {
            check_dead_host_moves([1, 2].map(|_| file(own, ["a", "b", "c"], None)), goal);
            check_dead_host_moves([1, 2].map(|id| file(own, ["a", "b", "c"], Some(id))), goal);
        }
    }
}

fn check_dead_host_moves(texts: [Vec<String>; 2], goal: &str) {
    let wanted_text = file(goal, ["a", "b", "x"], None);
    let wanted = lines(&wanted_text.join(" "));
    let mut files = texts.clone().map(|text| lines(&text.join(" ")));
    let state = unified(&files, &wanted);
    let Step::Reload(2, next) = state.next_step(&wanted) else { panic!("{state:?}") };
    assert_eq!(state.simultaneous_reloads(2, &next), [2, 1]);
    for (id, (file, text)) in (1..).zip(files.iter_mut().zip(&texts)) {
        *file = state.in_spelling_of(&member(id, file), &next);
        assert_eq!(*file, lines(&format!("{} {} {}", text[0], text[1], wanted_text[2])));
    }
    let Step::Start(3, start) = unified(&files, &wanted).next_step(&wanted) else {
        panic!("{files:?}")
    };
    assert!(has_same_lines(&start, &wanted));
    let all = [files[0].clone(), files[1].clone(), start];
    assert_eq!(unified(&all, &wanted).next_step(&wanted), Step::Done);
}

#[test]
fn a_leaving_member_is_the_same_server_under_each_of_its_names() {
    let wanted = Membership::of_text(b"server.3=c:1:2", true).unwrap();
    let files = ["a:1:2 b:1:2", "a.example:1:2 b.example:1:2"].map(lines);
    let state = unified(&files, &wanted);
    assert_eq!(state.running[1].lines, files[0]);
}

#[test]
fn another_client_port_or_client_host_is_a_move() {
    let files = ["a:1:2;a:3 b:1:2;b:3 c:1:2;c:3"; 3].map(lines);
    for goal in ["a:1:2;3 b:1:2;4 c:1:2;3", "a:1:2;3 b:1:2;x:3 c:1:2;3"].map(lines) {
        assert_eq!(unified(&files, &goal).next_step(&goal), Step::Stop(2));
    }
}

#[test]
fn the_version_of_the_members_is_kept_for_the_next_reconfiguration() {
    let wanted = lines("a.example:1:2 b:1:2");
    assert_eq!(unified(&[lines("a:1:2 b:1:2").with_version(7)], &wanted).members.version(), 7);
}
