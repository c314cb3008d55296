//! Tests that the verdicts on a history use the order in which the replicas apply its writes.

use super::record;

fn violated(system: &str, commands: &[(u64, &str)]) -> Vec<&'static str> {
    let recording = record(system, 2_000, commands);
    let verdicts = recording.consistency.iter().chain(&recording.session_guarantees);
    verdicts.filter(|it| it.violation.is_some()).map(|it| it.name).collect()
}

const SINGLE_COPIES: &str = "quorums r=1 w=1";

#[test]
fn reads_that_alternate_between_concurrent_writes_are_not_monotonic() {
    let mut commands = vec![(1, "write A 1"), (50, "partition 1"), (60, "write B 2")];
    commands.extend([(100, "read C 2"), (120, "read C 1"), (140, "read C 2"), (160, "read C 1")]);
    let expected = ["linearizable", "sequential", "causal", "monotonic reads"];
    assert_eq!(violated(SINGLE_COPIES, &commands), expected);
}

#[test]
fn a_lagging_replica_does_not_violate_monotonic_writes() {
    let mut commands = vec![(1, "write A 1"), (50, "partition 1"), (60, "write A 1")];
    commands.extend([(100, "read C 1"), (120, "read C 2")]);
    let expected = ["linearizable", "sequential", "causal", "monotonic reads"];
    assert_eq!(violated(SINGLE_COPIES, &commands), expected);
}

#[test]
fn a_clock_that_is_ahead_reverses_the_order_of_writes() {
    let start = [(1, "clock 1 500"), (10, "write A 1")];
    let own = [&start[..], &[(50, "write A 2")]].concat();
    assert_eq!(violated(SINGLE_COPIES, &own), ["monotonic writes"]);
    let seen = [&start[..], &[(50, "read B 2"), (100, "write B 2")]].concat();
    assert_eq!(violated(SINGLE_COPIES, &seen), ["writes follow reads"]);
}

#[test]
fn a_write_that_is_overtaken_on_its_way_is_the_newer_one() {
    for system in ["primary-backup", SINGLE_COPIES] {
        let mut commands = vec![(1, "write A 1"), (2, "hold A 1 50"), (10, "write B 1")];
        commands.extend([(40, "read C 2"), (200, "read C 2"), (220, "read B 3")]);
        assert_eq!(violated(system, &commands), [""; 0], "{system}");
        assert_eq!(record(system, 2_000, &commands).operations[4].result, "x=1", "{system}");
    }
}
