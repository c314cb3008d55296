//! Tests that the teaching model of a saga ends with all of its steps or with none.

use super::record;

/// The first field of each server at the end of a run.
pub(super) fn final_values(system: &str, commands: &[(u64, &str)]) -> Vec<String> {
    let recording = record(system, 1_500, commands);
    let states = recording.servers().map(|it| recording.members[it].states.last().unwrap().1);
    states
        .filter_map(|it| recording.states[it].fields.first())
        .map(|(_, value)| value.clone())
        .collect()
}

#[test]
fn a_saga_is_atomic_whenever_a_process_crashes_or_a_message_is_lost_or_late() {
    let mut faults = vec![["crash C".to_owned(), "restart C".to_owned()]];
    for id in 1..=3 {
        faults.push([format!("crash {id}"), format!("restart {id}")]);
        for fault in
            [format!("partition {id}"), format!("hold C {id} 400"), format!("hold {id} C 110")]
        {
            faults.push([fault, "heal".to_owned()]);
        }
    }
    for [fault, repair] in &faults {
        for at in (5..130).step_by(5) {
            let commands = [(0, "reject 3"), (1, "order A"), (at, fault), (at + 250, repair)];
            assert_eq!(final_values("saga", &commands), ["1", "100", "0"], "{commands:?}");
            assert_eq!(final_values("saga", &commands[1..]), ["0", "80", "1"], "{commands:?}");
        }
    }
}
