//! The order of the steps. The simulator and the end-to-end tests perform them on real members.

mod reloads;
mod spelling;

use super::server_lines::{has_same_lines, membership_of, with_server};
use super::{EnsembleState, RunningMember, Step};
use wire::quorum::Membership;

/// `1a` is the voter 1 on the host `a`, and `1A` is an observer there.
fn parse(text: &str) -> Membership {
    let line = |word: &str| {
        let (id, host) = word.split_at(1);
        let role = if host == host.to_lowercase() { "participant" } else { "observer" };
        format!("server.{id}={}:1:2:{role}\n", host.to_lowercase())
    };
    Membership::of_text(String::from_iter(text.split(' ').map(line)).as_bytes(), true).unwrap()
}

/// These members, led by member 1, and without the member `dead`.
fn ensemble(from: &str, dead: i64, is_dynamic: bool) -> EnsembleState {
    let members = parse(from);
    let mut running = Vec::new();
    for server in members.servers().filter(|server| server.id() != dead) {
        running.push(RunningMember { id: server.id(), lines: members.clone(), is_ready: true });
    }
    EnsembleState { members, leader: 1, running, is_dynamic, is_zab: false }
}

/// Performs a step on members that do as they are told, and returns its name. The leader leads for
/// as long as it can.
fn perform(state: &mut EnsembleState, step: &Step) -> String {
    let name = match step.clone() {
        Step::Start(id, lines) | Step::Reload(id, lines) => {
            state.running.retain(|it| it.id != id);
            state.running.push(RunningMember { id, lines, is_ready: true });
            state.running.sort_by_key(|it| it.id);
            format!("{} {id}", if matches!(step, Step::Start(..)) { "start" } else { "reload" })
        }
        Step::Stop(id) => {
            state.running.retain(|it| it.id != id);
            format!("stop {id}")
        }
        Step::Add(server) => {
            state.members = with_server(&state.members, server.clone());
            format!("{} {}", server.role().name(), server.id())
        }
        Step::Remove(id) => {
            state.members =
                membership_of(state.members.servers().filter(|it| it.id() != id).cloned());
            format!("remove {id}")
        }
        Step::Done | Step::AwaitMember(_) | Step::AwaitLeader => panic!("{step:?} in {state:?}"),
    };
    assert!(state.members.is_quorum_where(|id| state.is_running(id)), "{name} in {state:?}");
    elect(state);
    // A leader whose new lines make it an observer hands over.
    elect(state);
    name
}

fn elect(state: &mut EnsembleState) {
    let may_lead = |id: &i64| state.members.is_voter(*id) && state.is_running(*id);
    state.leader = [state.leader].into_iter().chain(1..9).find(may_lead).unwrap();
    if !state.is_dynamic {
        state.members = state.running_server(state.leader).unwrap().lines.clone();
    }
}

/// Performs all steps, one member at a time.
fn finish(mut state: EnsembleState, wanted: &Membership) -> String {
    let mut all = Vec::new();
    loop {
        let step = state.next_step(wanted);
        if step == Step::Done {
            break;
        }
        all.push(perform(&mut state, &step));
        assert!(all.len() < 40, "{all:?}");
    }
    assert!(has_same_lines(&state.members, wanted), "{all:?}");
    all.join(", ")
}

fn steps(from: &str, dead: i64, to: &str, is_dynamic: bool) -> String {
    finish(ensemble(from, dead, is_dynamic), &parse(to))
}

#[test]
fn a_dead_host_is_replaced_without_a_restart() {
    assert_eq!(steps("1a 2b 3c", 3, "1a 2b 3d", false), "reload 2, reload 1, start 3");
    assert_eq!(steps("1a 2b 3c", 3, "1a 2b 4d", false), "start 4, reload 2, reload 1");
    assert_eq!(steps("1a 2b 3c", 3, "1a 2b 3d", true), "participant 3, start 3");
    assert_eq!(
        steps("1a 2b 3c", 3, "1a 2b 4d", true),
        "start 4, remove 3, observer 4, participant 4"
    );
}

#[test]
fn the_leader_moves_and_leaves_last() {
    assert_eq!(
        steps("1a 2b 3c", 0, "1d 2e 3c", true),
        "stop 2, participant 2, start 2, stop 1, participant 1, start 1"
    );
    assert_eq!(steps("1a 2b 3c 4d 5e", 0, "3c 4d 5e", true), "remove 2, remove 1");
    assert_eq!(steps("1a 2b 3c", 0, "2b 3c 4d", false), "start 4, reload 2, reload 3, stop 1");
}

#[test]
fn every_change_keeps_a_quorum_and_ends() {
    let all =
        ["1a", "4d", "1a 2b", "1a 2B 3C", "4d 5e 6f", "1x 2y 3z", "1a 2x 4d", "1a 2b 3c 4d 5e"];
    for (to, is_dynamic) in all.iter().flat_map(|to| [(to, false), (to, true)]) {
        assert_ne!(steps("1a 2b 3c", 0, to, is_dynamic), "");
        assert_ne!(steps("1a 2b 3c 4D", 2, to, is_dynamic), "");
    }
}

#[test]
fn a_members_own_wildcard_is_no_move() {
    let own = Membership::of_text(b"server.1=0.0.0.0:1:2\nserver.2=b:1:2;2181", true).unwrap();
    assert!(has_same_lines(&own, &parse("1a 2b")));
    assert!(!has_same_lines(&own, &parse("1a 2c")));
}

#[test]
fn the_leaders_wildcard_neither_hides_its_move_nor_reaches_other_hosts() {
    let files = ["10.0.0.0 2b 3c", "1a 20.0.0.0 3c", "1a 2b 30.0.0.0"].map(parse);
    let step = |to: &str, is_dynamic| {
        let running =
            (1..).zip(files.clone()).map(|(id, lines)| RunningMember { id, lines, is_ready: true });
        let (members, running) = (files[0].clone(), running.collect());
        let mut state = EnsembleState { members, leader: 1, running, is_dynamic, is_zab: true };
        state.resolve_wildcards(&parse(to)).map(|()| state.next_step(&parse(to)))
    };
    assert_eq!(step("1a 2b 3c", false), Ok(Step::Done));
    assert_eq!(step("1d 2b 3c", false), Ok(Step::Stop(1)));
    assert_eq!(step("4d", false), Ok(Step::Start(4, parse("1a 2b 3c 4d"))));
    assert_eq!(step("1a 2b 4d", true), Err(1));
}
