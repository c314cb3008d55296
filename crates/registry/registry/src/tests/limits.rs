//! Tests of registration limits and of unusual names.

use super::network::{MINUTE, Network, check, host, instance, name};
use crate::model::{RecordKey, RecordValue, ServiceInstance, Status};
use crate::{Config, INSTANCES_MAX, NAME_MAX, RECORD_MAX, RegistrationError, RegistrySnapshot};
use base::WallTime;
use std::time::Duration;

fn register(
    network: &mut Network,
    records: &[(RecordKey, RecordValue)],
) -> Result<(), RegistrationError> {
    let (now, mut out) = (network.now, Vec::new());
    network.agent(0).register(now, records, &mut out)
}

#[test]
fn instance_limit_affects_only_the_offending_service() {
    let mut network = Network::new(1, 1);
    let mut taken = 0;
    let error = loop {
        match register(&mut network, &[instance("agent-0", &format!("i{taken}"), "faulty")]) {
            Ok(()) => taken += 1,
            Err(error) => break error,
        }
    };
    assert_eq!(taken, INSTANCES_MAX);
    let text = "this agent has reached its limit of 20000 instances of service \"faulty\"";
    assert_eq!(error.to_string(), text);
    assert_eq!(register(&mut network, &[instance("agent-0", "good", "good")]), Ok(()));
    assert_eq!(
        register(&mut network, &[instance("agent-0", "i7", "faulty")]),
        Ok(()),
        "it is there"
    );
    network.deregister(0, &RecordKey::Service("agent-0".into(), "i7".into()));
    assert_eq!(register(&mut network, &[instance("agent-0", "new", "faulty")]), Ok(()));
}

#[test]
fn registration_is_all_or_nothing() {
    let mut network = Network::new(1, 1);
    let nameless = instance("agent-0", "second", "");
    let error = register(&mut network, &[instance("agent-0", "first", "web"), nameless]);
    assert_eq!(error, Err(RegistrationError::Empty("the name of a service")));
    assert!(network.agent(0).service("web").instances.is_empty());
    let large = ServiceInstance {
        name: "web".into(),
        tags: vec!["x".repeat(RECORD_MAX)],
        ..ServiceInstance::default()
    };
    let record =
        (RecordKey::Service("agent-0".into(), "large".into()), RecordValue::Service(large));
    let error = register(&mut network, &[record]).unwrap_err();
    assert!(matches!(error, RegistrationError::Large { bytes } if bytes > RECORD_MAX));
}

/// An instance of `web` with this ID, and one tag of this length.
fn with_long_tag(node: &str, id: &str, bytes: usize) -> (RecordKey, RecordValue) {
    let tags = vec!["x".repeat(bytes)];
    let service = ServiceInstance { name: "web".into(), tags, ..ServiceInstance::default() };
    (RecordKey::Service(node.into(), id.into()), RecordValue::Service(service))
}

#[test]
fn the_largest_records_reach_other_agents_and_can_be_saved() {
    let mut network = Network::new(2, 2);
    let (long_name, bytes) = ("n".repeat(NAME_MAX), RECORD_MAX - 32);
    network.register(0, &[with_long_tag("agent-0", &long_name, bytes)]);
    let external = [with_long_tag(&long_name, &long_name, bytes)];
    network.with(0, |it, now, out| it.register_external(now, &external, out)).unwrap();
    network.converge(MINUTE);
    let view = network.agent(1).service("web");
    let lengths: Vec<usize> = view.offered_instances().map(|it| it.service.tags[0].len()).collect();
    assert_eq!(lengths, [bytes; 2]);
    RegistrySnapshot::decode(&network.agent(1).snapshot(WallTime(0)).encode()).unwrap();
}

#[test]
fn a_write_to_another_node_has_the_same_size_limit() {
    let mut network = Network::new(2, 2);
    network.register(1, &[instance("agent-1", "web", "web")]);
    network.converge(MINUTE);
    for node in ["agent-1", "printer"] {
        let records = vec![with_long_tag(node, "web", RECORD_MAX)];
        let written = network.with(0, |it, now, out| it.register_on_other_node(now, records, out));
        assert!(matches!(written, Err(RegistrationError::Large { .. })), "{node}");
    }
}

#[test]
fn any_text_is_found_again_at_all_agents() {
    let mut network = Network::new(2, 2);
    let texts = ["ü", "服务", "a b/c?d=e", "\0", "..", "\"", "%2F", "Ａ", "A", "á"];
    for text in texts {
        let (key, value) = instance("agent-0", text, text);
        let RecordValue::Service(service) = value else { unreachable!() };
        let service = ServiceInstance { tags: vec![text.into()], ..service };
        network.register(0, &[(key, RecordValue::Service(service))]);
        network.register(0, &[check("agent-0", text, Some(text), Status::Passing)]);
    }
    network.converge(MINUTE);
    for text in texts {
        let view = network.agent(1).service(text);
        assert_eq!(view.instances.len(), 1, "{text:?}");
        let instance = &view.instances[0].instance;
        assert_eq!(
            (&*instance.id, &*instance.service.tags[0], instance.checks.len()),
            (text, text, 1)
        );
    }
    assert_eq!(network.agent(1).services().1.len(), texts.len());
}

#[test]
fn agent_cannot_deregister_a_record_it_does_not_own() {
    let mut network = Network::new(2, 3);
    network.register(1, &[instance("agent-1", "web", "web")]);
    network.converge(MINUTE);
    let key = RecordKey::Service(name(1), "web".into());
    let (now, mut out) = (network.now, Vec::new());
    let error = network.agent(0).deregister(now, &key, &mut out).unwrap_err();
    assert_eq!(error.to_string(), "this agent has no instance \"web\" on node \"agent-1\"");
}

#[test]
fn deregistering_a_host_removes_its_instances_and_checks() {
    let mut network = Network::new(2, 4);
    let records = [
        host("printer"),
        instance("printer", "ipp", "print"),
        check("printer", "paper", Some("ipp"), Status::Warning),
        check("printer", "ping", None, Status::Passing),
    ];
    network.register(0, &records);
    network.converge(MINUTE);
    assert_eq!(network.agent(1).checks_with_status(Status::Warning).1.len(), 1);
    network.deregister(0, &RecordKey::Node("printer".into()));
    network.converge(MINUTE);
    for agent in 0..2 {
        assert_eq!(network.agent(agent).node("printer").1, None);
        assert!(network.agent(agent).service("print").instances.is_empty());
        assert!(network.agent(agent).checks_with_status(Status::Warning).1.is_empty());
    }
}

#[test]
fn zero_settings_do_not_cause_a_timer_loop() {
    let mut network = Network::configured(3, 5, |config: &mut Config| {
        let zero = Duration::ZERO;
        (config.settle_time, config.start_max, config.tombstone_min) = (zero, zero, zero);
        (config.dead_max, config.left_max, config.output_delay_max) = (zero, zero, zero);
        let health = &mut config.health;
        (health.guard_percent, health.guard_min, health.flaps_max) = (0, 0, 0);
        (health.guard_window, health.guard_max, health.half_life) = (zero, zero, zero);
        (health.vanished_max, health.last_max) = (zero, zero);
    });
    for status in [Status::Passing, Status::Critical, Status::Passing, Status::Critical] {
        network.register(1, &[instance("agent-1", "web", "web")]);
        network.register(1, &[check("agent-1", "http", Some("web"), status)]);
        network.run(Duration::from_secs(5));
    }
    assert!(network.offered(0, "web").is_empty());
}

#[test]
fn a_host_without_an_agent_and_without_checks_works() {
    let mut network = Network::new(1, 6);
    network.register(0, &[host("printer"), instance("printer", "ipp", "print")]);
    let (_, host) = network.agent(0).node("printer");
    let host = host.unwrap();
    assert_eq!((host.node.status, host.instances[0].status), (Status::Passing, Status::Passing));
    assert_eq!(host.node.presence, None);
}
