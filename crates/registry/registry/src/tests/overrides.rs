//! Writes through the catalog to the node of another agent.

use super::network::{Network, check, instance};
use crate::model::{RecordKey, RecordValue, ServiceInstance, Status};
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(10);

fn web(tag: &str, port: u16, enable_tag_override: bool) -> (RecordKey, RecordValue) {
    let (name, tags) = ("web".to_owned(), vec![tag.to_owned()]);
    let service =
        ServiceInstance { name, tags, port, enable_tag_override, ..ServiceInstance::default() };
    (instance("agent-0", "a", "web").0, RecordValue::Service(service))
}

fn write(network: &mut Network, records: &[(RecordKey, RecordValue)]) {
    network.with(1, |it, now, out| it.register_on_other_node(now, records.to_vec(), out).unwrap());
}

fn is_everywhere(network: &mut Network, expected: Option<&(RecordKey, RecordValue)>) -> bool {
    network.run(3 * SECONDS);
    let key = web("", 0, false).0;
    (0..3).all(|at| {
        network.agent(at).winning_record(&key).as_ref() == expected.map(|(_, value)| value)
    })
}

#[test]
fn only_the_tags_change_and_only_if_the_instance_allows_it() {
    for allows in [true, false] {
        let mut network = Network::new(3, 1);
        let up = |status| check("agent-0", "up", Some("a"), status);
        network.register(0, &[web("old", 1, allows), up(Status::Critical)]);
        network.run(SECONDS);
        for tag in ["new", "newer"] {
            write(&mut network, &[web(tag, 2, false), up(Status::Passing)]);
        }
        let expected = web(if allows { "newer" } else { "old" }, 1, allows);
        assert!(is_everywhere(&mut network, Some(&expected)));
        network.register(0, &[web("own", 1, allows)]);
        assert!(is_everywhere(&mut network, Some(&web("own", 1, allows))));
        network.deregister(0, &expected.0);
        assert!(is_everywhere(&mut network, None));
        assert_eq!(network.agent(2).external_records().count(), 0);
    }
}

#[test]
fn a_write_that_races_with_the_deregistration_leaves_no_instance() {
    for (is_cut, has_flag) in [(true, false), (false, true)] {
        let mut network = Network::new(3, 2);
        network.register(0, &[web("old", 1, true)]);
        network.run(SECONDS);
        network.cut(&[&[0], &[1, 2]], is_cut);
        network.deregister(0, &web("", 0, false).0);
        network.run(SECONDS / 10);
        write(&mut network, &[web("new", 1, has_flag)]);
        network.cut(&[&[0], &[1, 2]], false);
        assert!(is_everywhere(&mut network, None));
    }
}

/// A writer that does not know the agent's instance yet writes an external record.
#[test]
fn an_external_record_never_hides_behind_an_agents_own() {
    for is_external_first in [true, false] {
        let mut network = Network::new(3, 3);
        for is_external in [is_external_first, !is_external_first] {
            match is_external {
                true => network
                    .with(1, |it, now, out| it.register_external(now, &[web("new", 2, false)], out))
                    .unwrap(),
                false => network.register(0, &[web("old", 1, true)]),
            }
            network.run(SECONDS);
        }
        let expected = web(if is_external_first { "old" } else { "new" }, 1, true);
        assert!(is_everywhere(&mut network, Some(&expected)));
        network.deregister(0, &expected.0);
        assert!(is_everywhere(&mut network, None));
    }
}
