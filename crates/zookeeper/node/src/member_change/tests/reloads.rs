//! Reloads that one step gives to several members: in every order, and with every subset done.

use super::super::server_lines::{has_same_lines, has_same_roles, is_elsewhere};
use super::{EnsembleState, Membership, Step, ensemble, finish, parse, perform};
use std::collections::BTreeSet;

/// The steps of an operator who always performs the whole step.
fn whole_steps(from: &str, dead: i64, to: &str) -> String {
    let (mut state, wanted) = (ensemble(from, dead, false), parse(to));
    let mut all = Vec::new();
    loop {
        let step = state.next_step(&wanted);
        if step == Step::Done {
            return all.join(", ");
        }
        let Step::Reload(id, lines) = step else {
            all.push(perform(&mut state, &step));
            continue;
        };
        let together = state.simultaneous_reloads(id, &lines);
        for &id in &together {
            perform(&mut state, &Step::Reload(id, lines.clone()));
        }
        all.push(format!("reload {together:?}"));
    }
}

/// Visits every state that an operator can reach who performs any part of each step.
struct Explorer {
    wanted: Membership,
    visited: BTreeSet<String>,
    /// The number of reloads that belonged to a step with several members.
    shared_reloads: usize,
}

impl Explorer {
    fn visit(&mut self, mut state: EnsembleState) {
        if !self.visited.insert(format!("{state:?}")) {
            return;
        }
        check_members_reach_each_other(&state);
        // A script that reloads only the step's first member can take over in any state.
        finish(state.clone(), &self.wanted);
        let step = state.next_step(&self.wanted);
        if step == Step::Done {
            assert!(state.running.iter().all(|it| has_same_lines(&it.lines, &self.wanted)));
            return;
        }
        if let Step::Reload(id, lines) = &step {
            let together = state.simultaneous_reloads(*id, lines);
            assert_eq!(together[0], *id);
            if together.len() > 1 {
                return self.reload_in_every_order(&state, &together, lines);
            }
        }
        perform(&mut state, &step);
        self.visit(state);
    }

    /// The operator may ask for the next step after each reload, or go on with the printed one.
    fn reload_in_every_order(&mut self, before: &EnsembleState, left: &[i64], lines: &Membership) {
        for &id in left {
            let mut after = before.clone();
            perform(&mut after, &Step::Reload(id, lines.clone()));
            check_no_member_is_interrupted(before, &after);
            self.shared_reloads += 1;
            let rest = Vec::from_iter(left.iter().copied().filter(|other| *other != id));
            self.reload_in_every_order(&after, &rest, lines);
            self.visit_after_elections(&after);
            self.visit(after);
        }
    }

    /// Any voter may be elected in the middle of a step that changes only addresses.
    fn visit_after_elections(&mut self, state: &EnsembleState) {
        if !state.running.iter().all(|it| has_same_roles(&it.lines, &state.members)) {
            return;
        }
        for voter in state.running.iter().filter(|it| state.members.is_voter(it.id)) {
            let members = voter.lines.clone();
            self.visit(EnsembleState { leader: voter.id, members, ..state.clone() });
        }
    }
}

/// No file gives a running server another address than that at which it runs.
fn check_members_reach_each_other(state: &EnsembleState) {
    for target in &state.running {
        let own = target.lines.server(target.id).unwrap();
        for other in &state.running {
            assert!(!is_elsewhere(&other.lines, own), "{} to {} in {state:?}", other.id, target.id);
        }
    }
}

/// Checks the conditions under which ZAB ends a role when it reloads, and under which the other
/// engines change their members.
fn check_no_member_is_interrupted(before: &EnsembleState, after: &EnsembleState) {
    assert_eq!(before.leader, after.leader);
    assert!(has_same_roles(&before.members, &after.members), "{before:?}");
    for (old, new) in before.running.iter().zip(&after.running) {
        assert_eq!(old.lines.server(old.id), new.lines.server(old.id), "{before:?}");
        if let Some(leader) = new.lines.server(after.leader) {
            let known = old.lines.server(after.leader).map(|it| it.addresses());
            assert_eq!(known, Some(leader.addresses()), "{before:?}");
        }
    }
}

#[test]
fn simultaneous_reloads_are_safe_in_any_order_and_with_any_subset_done() {
    let goals = [
        "1a",
        "4d",
        "1a 2B 3C",
        "1A 2b 3c",
        "2b 3c 4d",
        "4d 5e 6f",
        "1x 2y 3z",
        "1a 2x 3c 6f",
        "1a 2b 3c 4d 5e",
        "1v 2w 3c 4d 5z",
    ];
    let starts = [("1a 2b 3c", 0), ("1a 2b 3c", 3), ("1a 2b 3c 4D", 2), ("1a 2b 3c 4d 5e", 5)];
    let mut shared_reloads = 0;
    for (from, dead) in starts {
        for goal in goals {
            let mut explorer =
                Explorer { wanted: parse(goal), visited: BTreeSet::new(), shared_reloads: 0 };
            explorer.visit(ensemble(from, dead, false));
            shared_reloads += explorer.shared_reloads;
        }
    }
    assert!(shared_reloads > 1_000, "{shared_reloads}");
}

#[test]
fn all_members_learn_a_new_address_in_one_step() {
    assert_eq!(
        whole_steps("1a 2b 3c", 0, "1x 2y 3z"),
        "stop 2, reload [3, 1], start 2, stop 3, reload [2, 1], start 3, stop 1, reload [3, 2], start 1"
    );
}

#[test]
fn a_reload_that_interrupts_a_member_is_a_step_of_its_own() {
    assert_eq!(
        whole_steps("1a 2b 3c", 0, "1a 2b 3c 4d 5e"),
        "start 4, start 5, reload [2, 3], reload [1]"
    );
    assert_eq!(
        whole_steps("1a 2b 3c 4d 5e", 0, "1a 2B 3c 4d 5E"),
        "reload [2], reload [3, 4], reload [5], reload [1]"
    );
}

#[test]
fn a_member_that_needs_a_restart_is_left_out() {
    let mut state = ensemble("1a 2b 3c 4d 5e", 5, false);
    state.running[2].is_ready = false;
    let lines = parse("1a 2b 3c 4d 5x");
    assert_eq!(state.simultaneous_reloads(2, &lines), [2, 1, 4]);
    assert_eq!(state.simultaneous_reloads(3, &lines), [3]);
}

#[test]
fn a_replaced_host_that_has_started_again_is_stopped_and_not_reloaded() {
    let mut state = ensemble("1a 2x 3y", 0, false);
    state.running[1].lines = parse("1a 2b 3c");
    assert_eq!(state.next_step(&parse("1a 2x 3y")), Step::Stop(2));
}
