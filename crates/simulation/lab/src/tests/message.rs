//! Tests that the teaching model of a message ships exactly the orders that have committed.

use super::saga::final_values;
use std::collections::BTreeSet;

#[test]
fn an_order_is_shipped_if_it_commits_whenever_a_process_crashes_or_is_late() {
    let mut ends = BTreeSet::new();
    let crashes = ["C", "1", "2", "3"].map(|id| [format!("crash {id}"), format!("restart {id}")]);
    let late = ["hold C 1 200", "hold 1 C 200"].map(|it| [it.to_owned(), "heal".to_owned()]);
    for [fault, repair] in crashes.iter().chain(&late) {
        for at in (1..100).step_by(3) {
            let commands = [(1, "order A"), (at, fault.as_str()), (at + 250, repair)];
            ends.insert(final_values("message", &commands).join(" "));
        }
    }
    assert_eq!(Vec::from_iter(ends), ["0 0 0", "0 1 1"]);
}
