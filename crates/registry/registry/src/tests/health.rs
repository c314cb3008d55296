//! Tests of which instances are offered when instances fail and hosts become unreachable.

use super::network::{MINUTE, Network, SECOND, check, instance, name};
use crate::model::{RecordKey, Status, Weights};
use crate::view::Availability;
use crate::{CheckReport, MembershipState, ReportedCondition, WatchTopic};
use base::WallTime;

/// A converged cluster in which each agent has an instance of `web` with a passing check.
fn web(agents: usize) -> Network {
    with_web(Network::new(agents, 1))
}

/// The same with the mass-failure guard.
fn guarded_web(agents: usize) -> Network {
    with_web(Network::configured(agents, 1, |config| config.health.has_guard = true))
}

fn with_web(mut network: Network) -> Network {
    for agent in 0..network.agents.len() {
        let node = name(agent);
        let id = format!("web-{agent}");
        let check = check(&node, "http", Some(&id), Status::Passing);
        network.register(agent, &[instance(&node, &id, "web"), check]);
    }
    network.converge(MINUTE);
    network
}

fn report(network: &mut Network, agent: usize, status: Status) {
    report_with(network, agent, status, "");
}

fn report_with(network: &mut Network, agent: usize, status: Status, output: &str) {
    let node = name(agent);
    let report = CheckReport { node: &node, check: "http", status, output, at: WallTime(1) };
    network.with(agent, |it, now, out| it.report_check(now, report, out)).unwrap();
}

fn standings(network: &mut Network, agent: usize) -> Vec<Availability> {
    network.agent(agent).service("web").instances.iter().map(|listed| listed.availability).collect()
}

#[test]
fn critical_instance_on_a_live_host_is_not_offered() {
    let mut network = web(5);
    report_with(&mut network, 2, Status::Critical, "500 Internal Server Error");
    network.run(SECOND / 2);
    for agent in 0..5 {
        let view = network.agent(agent).service("web");
        assert_eq!(view.instances[2].availability, Availability::Failing);
        assert_eq!(view.instances[2].instance.checks[0].check.output, "500 Internal Server Error");
        assert_eq!(view.offered_instances().count(), 4);
        assert_eq!(view.guard, None);
    }
    report(&mut network, 2, Status::Warning);
    network.run(SECOND / 2);
    assert_eq!(network.offered(0, "web").len(), 5, "an instance with a warning is still offered");
}

#[test]
fn sole_instance_is_not_offered_when_critical() {
    let mut network = web(1);
    report(&mut network, 0, Status::Critical);
    assert!(network.offered(0, "web").is_empty());
    assert_eq!(network.agent(0).service("web").instances.len(), 1);
}

#[test]
fn mass_failure_triggers_the_guard_for_a_limited_time() {
    let mut network = guarded_web(10);
    for lost in 4..10 {
        network.tell(0, lost, MembershipState::Failed);
        let view = network.agent(0).service("web");
        if lost < 9 {
            assert_eq!((view.offered_instances().count(), view.guard), (13 - lost, None));
        }
    }
    let view = network.agent(0).service("web");
    let guard = view.guard.expect("six of ten are more than half");
    assert_eq!((guard.lost, guard.total), (6, 10));
    assert_eq!(view.offered_instances().count(), 10);
    assert_eq!(view.instances[9].availability, Availability::Guarded);
    assert_eq!(view.instances[9].instance.status, Status::Critical, "the verdict is shown");

    network.run(9 * MINUTE);
    assert_eq!(network.offered(0, "web").len(), 10);
    network.run(2 * MINUTE);
    assert_eq!(network.offered(0, "web").len(), 4, "they did fail");
}

#[test]
fn guard_never_offers_instances_whose_own_checks_fail() {
    let mut network = guarded_web(10);
    (1..10).for_each(|agent| report(&mut network, agent, Status::Critical));
    network.run(SECOND);
    assert_eq!(network.offered(0, "web"), ["web-0"]);
    assert_eq!(network.agent(0).service("web").caveat, None);
    (1..10).for_each(|lost| network.tell(0, lost, MembershipState::Failed));
    assert_eq!(network.offered(0, "web"), ["web-0"], "silence does not improve them");
}

#[test]
fn guarded_instance_is_withdrawn_when_its_check_fails() {
    let mut network = guarded_web(10);
    (2..10).for_each(|lost| network.tell(0, lost, MembershipState::Failed));
    report(&mut network, 9, Status::Critical);
    network.run(SECOND);
    assert_eq!(standings(&mut network, 0)[8..], [Availability::Guarded, Availability::Failing]);
    let caveat = "7 of 10 instances appear to have failed; they are still offered";
    assert_eq!(network.agent(0).service("web").caveat.as_deref(), Some(caveat));
}

#[test]
fn guard_can_be_switched_off_while_it_is_active() {
    let mut network = guarded_web(10);
    network.deregister(0, &RecordKey::Service("agent-0".into(), "web-0".into()));
    (1..10).for_each(|lost| network.tell(0, lost, MembershipState::Failed));
    let (now, before) = (network.now, network.agent(0).service("web"));
    assert_eq!(before.offered_instances().count(), 9);
    network.agent(0).set_availability_policy(
        now,
        crate::AvailabilityPolicy::default(),
        &mut Vec::new(),
    );
    let view = network.agent(0).service("web");
    assert_eq!((view.offered_instances().count(), &view.caveat), (0, &None));
    assert!(view.index > before.index);
}

#[test]
fn names_of_services_and_hosts_ignore_case() {
    let mut network = web(1);
    network.register(0, &[instance("agent-0", "big", "WEB")]);
    assert_eq!(network.offered(0, "Web"), ["big", "web-0"]);
    assert_eq!(network.agent(0).services().1.keys().collect::<Vec<_>>(), ["WEB", "web"]);
    assert_eq!(network.agent(0).node("AGENT-0").1.unwrap().node.name, "agent-0");
    network.deregister(0, &RecordKey::Service("agent-0".into(), "big".into()));
    assert_eq!(network.agent(0).services().1.keys().collect::<Vec<_>>(), ["web"]);
}

#[test]
fn guard_ends_when_lost_instances_return() {
    let mut network = guarded_web(10);
    (4..10).for_each(|lost| network.tell(0, lost, MembershipState::Failed));
    assert!(network.agent(0).service("web").guard.is_some());
    network.tell(0, 4, MembershipState::Alive);
    let view = network.agent(0).service("web");
    assert_eq!(view.guard, None);
    assert_eq!(view.offered_instances().count(), 5, "five of ten may have failed");
}

#[test]
fn gradual_losses_do_not_trigger_the_guard() {
    let mut network = guarded_web(10);
    for lost in 1..9 {
        network.tell(0, lost, MembershipState::Failed);
        network.run(MINUTE);
        assert_eq!(network.offered(0, "web").len(), 10 - lost);
    }
}

#[test]
fn with_the_guard_unreachable_hosts_never_empty_a_result() {
    let mut network = guarded_web(3);
    network.deregister(0, &RecordKey::Service("agent-0".into(), "web-0".into()));
    network.run(SECOND);
    (1..3).for_each(|lost| network.tell(0, lost, MembershipState::Failed));
    network.run(24 * 60 * MINUTE);
    assert_eq!(standings(&mut network, 0), [Availability::LastKnown; 2]);
    network.tell(0, 1, MembershipState::Alive);
    assert_eq!(standings(&mut network, 0), [Availability::Healthy, Availability::Failing]);
}

#[test]
fn an_answer_is_empty_when_all_have_deregistered_or_left() {
    let mut network = web(3);
    for agent in 0..2 {
        network.deregister(agent, &RecordKey::Service(name(agent), format!("web-{agent}")));
    }
    network.run(SECOND);
    assert_eq!(network.offered(0, "web"), ["web-2"]);
    network.stop(2, MembershipState::Left);
    assert!(network.offered(0, "web").is_empty());
    network.run(2 * MINUTE);
    assert!(network.agent(0).service("web").instances.is_empty());
}

#[test]
fn a_flapping_instance_is_avoided_until_it_has_been_good_for_a_while() {
    let mut network = web(3);
    for _ in 0..4 {
        report(&mut network, 1, Status::Critical);
        network.run(SECOND);
        report(&mut network, 1, Status::Passing);
        network.run(SECOND);
    }
    assert_eq!(standings(&mut network, 0)[1], Availability::Damped);
    assert_eq!(network.offered(0, "web"), ["web-0", "web-2"]);
    network.run(2 * MINUTE);
    assert_eq!(standings(&mut network, 0), [Availability::Healthy; 3]);
}

#[test]
fn rolling_restart_without_disks_never_hides_an_instance() {
    let mut network = web(10);
    for agent in 0..10 {
        network.start(agent);
        for _ in 0..20 {
            network.run(SECOND / 10);
            for other in (0..10).filter(|other| *other != agent) {
                assert_eq!(network.offered(other, "web").len(), 10);
            }
        }
        let id = format!("web-{agent}");
        network.register(agent, &[instance(&name(agent), &id, "web")]);
        network.run(SECOND);
        assert_eq!(network.offered((agent + 1) % 10, "web").len(), 10);
    }
}

#[test]
fn instance_that_registers_elsewhere_is_listed_once() {
    let mut network = Network::new(3, 3);
    let moving = |port| {
        let (key, value) = instance("a-host-without-agent", "web", "web");
        let crate::model::RecordValue::Service(mut service) = value else { unreachable!() };
        service.port = port;
        (key, crate::model::RecordValue::Service(service))
    };
    network.register(0, &[moving(1)]);
    network.converge(MINUTE);
    network.register(1, &[moving(2)]);
    network.converge(MINUTE);
    for agent in 0..3 {
        let view = network.agent(agent).service("web");
        assert_eq!(view.instances.len(), 1);
        assert_eq!(view.instances[0].instance.service.port, 2, "the last one counts");
        assert_eq!(view.instances[0].instance.owner, "agent-1");
    }
    network.tell(2, 1, MembershipState::Failed);
    assert_eq!(network.agent(2).service("web").instances[0].instance.owner, "agent-0");
    network.tell(2, 1, MembershipState::Alive);
    network.deregister(1, &moving(2).0);
    network.converge(MINUTE);
    assert_eq!(network.agent(2).service("web").instances[0].instance.owner, "agent-0");
}

#[test]
fn index_increases_exactly_when_the_result_changes() {
    let mut network = web(3);
    network.register(0, &[instance("agent-0", "db", "db")]);
    network.converge(MINUTE);
    network.changed.iter_mut().for_each(Vec::clear);
    let indexes = |network: &mut Network| {
        ["web", "db", "no such"].map(|name| network.agent(1).service(name).index)
    };
    let before = indexes(&mut network);
    network.tell(1, 0, MembershipState::Suspect { by: "agent-2".into() });
    network.run(MINUTE);
    assert_eq!(indexes(&mut network), before);
    assert!(network.changed[1].is_empty());
    report(&mut network, 2, Status::Warning);
    network.run(SECOND);
    let after = indexes(&mut network);
    assert!(after[0] > before[0]);
    assert_eq!(after[1..], before[1..]);
    assert!(network.changed[1].contains(&WatchTopic::Service("web".into())));
    assert!(!network.changed[1].contains(&WatchTopic::Service("db".into())));
    network.deregister(0, &RecordKey::Service("agent-0".into(), "db".into()));
    network.run(SECOND);
    assert!(indexes(&mut network)[1] > after[1], "also when the last instance goes");
}

#[test]
fn unchanged_result_is_cached() {
    let mut network = web(3);
    let first = network.agent(1).service("web");
    assert!(std::sync::Arc::ptr_eq(&first, &network.agent(1).service("web")));
    report(&mut network, 2, Status::Warning);
    network.run(SECOND);
    let second = network.agent(1).service("web");
    let same = |at: usize| {
        std::sync::Arc::ptr_eq(&first.instances[at].instance, &second.instances[at].instance)
    };
    assert_eq!([0, 1, 2].map(same), [true, true, false], "only what has changed is made anew");
}

#[test]
fn all_queries_agree() {
    let mut network = web(3);
    let (key, value) = instance("agent-0", "db", "db");
    let crate::model::RecordValue::Service(mut service) = value else { unreachable!() };
    (service.tags, service.weights) = (vec!["main".into()], Weights { passing: 3, warning: 1 });
    let of_host = check("agent-0", "disk", None, Status::Warning);
    network.register(0, &[(key, crate::model::RecordValue::Service(service)), of_host]);
    network.converge(MINUTE);
    let agent = network.agent(1);
    let (_, names) = agent.services();
    assert_eq!(names.keys().collect::<Vec<_>>(), ["db", "web"]);
    assert!(names["db"].contains("main"));
    let (_, nodes) = agent.nodes();
    let addresses: Vec<&str> = nodes.iter().map(|node| node.node.address.as_str()).collect();
    assert_eq!(addresses, ["10.0.0.0", "10.0.0.1", "10.0.0.2"]);
    let (_, node) = agent.node("agent-0");
    let crate::view::NodeWithInstances { node, instances } = node.unwrap();
    assert_eq!(
        node.checks.iter().map(|check| &*check.id).collect::<Vec<_>>(),
        ["serfHealth", "disk"]
    );
    assert!(instances.iter().all(|instance| instance.status == Status::Warning));
    assert_eq!(instances[0].address(), "10.0.0.0");
    assert_eq!(agent.node("nobody").1, None);
    let (_, warnings) = agent.checks_with_status(Status::Warning);
    assert_eq!(warnings.len(), 1);
    assert_eq!(agent.checks_with_status(Status::Passing).1.len(), 6);
}

#[test]
fn newly_started_agent_reports_partial_state() {
    let mut network = web(3);
    network.start(1);
    assert!(network.agent(1).is_partial());
    network.run(5 * SECOND);
    assert!(!network.agent(1).is_partial());
    assert_eq!(network.agent(1).service("web").instances.len(), 2, "it knows its own best");

    let mut alone = Network::new(1, 1);
    alone.run(9 * SECOND);
    assert!(alone.agent(0).is_partial());
    alone.run(SECOND);
    assert!(!alone.agent(0).is_partial(), "there is no other agent to query");
}

#[test]
fn output_only_changes_are_rate_limited() {
    let mut network = web(2);
    let before = network.rumours;
    for round in 0..600 {
        report_with(&mut network, 0, Status::Passing, &format!("took {round} ms"));
        network.run(SECOND);
    }
    assert!((2..=3).contains(&(network.rumours - before)), "{}", network.rumours - before);
    let key = RecordKey::Check("agent-0".into(), "http".into());
    let Some(crate::model::RecordValue::Check(own)) = network.agent(0).own_record(&key) else {
        panic!()
    };
    assert_eq!(own.output, "took 599 ms", "its own agent has the last one");
}

#[test]
fn the_first_output_after_each_registration_is_not_delayed() {
    let mut network = web(2);
    let shown_after = |network: &mut Network, output: &str| {
        report_with(network, 0, Status::Critical, output);
        network.run(SECOND);
        network.agent(1).service("web").instances[0].instance.checks[0].check.output.clone()
    };
    let key = RecordKey::Check("agent-0".into(), "http".into());
    network.register(0, &[check("agent-0", "http", Some("web-0"), Status::Critical)]);
    assert_eq!(shown_after(&mut network, "refused"), "refused");
    for later in ["", "timed out"] {
        assert_eq!(shown_after(&mut network, later), "refused");
    }
    let unchanged = network.agent(0).own_record(&key).unwrap();
    network.register(0, &[(key, unchanged)]);
    assert_eq!(shown_after(&mut network, ""), "", "the check has not run yet");
    assert_eq!(shown_after(&mut network, "404"), "404");
}

#[test]
fn why_explains_the_availability_of_an_instance() {
    let mut network = guarded_web(5);
    assert_eq!(network.agent(0).availability_reasons("agent-1", "web-1"), Some(Vec::new()));
    assert_eq!(network.agent(0).availability_reasons("agent-1", "web-2"), None);
    report_with(&mut network, 1, Status::Critical, "connection refused");
    network.run(SECOND);
    network.tell(0, 1, MembershipState::Suspect { by: "agent-3".into() });
    let why = network.agent(0).availability_reasons("agent-1", "web-1").unwrap();
    let [check, suspicion] = &why[..] else { panic!("{why:?}") };
    let ReportedCondition::Check(found) = &check.condition else { panic!("{check:?}") };
    assert_eq!((&*check.reporter, &*found.check.output), ("agent-1", "connection refused"));
    assert_eq!(
        (&*suspicion.reporter, &suspicion.condition),
        ("agent-3", &ReportedCondition::Suspected)
    );
    assert_eq!(suspicion.since, Some(network.now));
    (1..5).for_each(|lost| network.tell(0, lost, MembershipState::Failed));
    let why = network.agent(0).availability_reasons("agent-2", "web-2").unwrap();
    assert_eq!(why[0].condition, ReportedCondition::Failed);
    assert!(matches!(why[1].condition, ReportedCondition::Guarded(_)));
}

#[test]
fn instances_that_their_agents_forget_are_lost_and_later_removed() {
    let mut network = guarded_web(5);
    network.start(1);
    network.run(29 * SECOND);
    assert_eq!(standings(&mut network, 0), [Availability::Healthy; 5]);
    let why = network.agent(0).availability_reasons("agent-1", "web-1").unwrap();
    assert_eq!((&*why[0].reporter, &why[0].condition), ("agent-1", &ReportedCondition::Vanished));
    network.run(10 * SECOND);
    assert_eq!(standings(&mut network, 0)[1], Availability::Failing);
    network.run(MINUTE);
    assert_eq!(standings(&mut network, 0), [Availability::Healthy; 4]);

    (2..5).for_each(|agent| network.start(agent));
    network.run(5 * MINUTE);
    assert_eq!(network.offered(0, "web").len(), 4, "three of four are too many");
    network.run(20 * MINUTE);
    assert_eq!(network.offered(0, "web"), ["web-0"]);
}

#[test]
fn without_the_guard_forgotten_instances_are_removed_within_seconds() {
    let mut network = web(3);
    network.start(1);
    network.run(8 * SECOND);
    assert_eq!(standings(&mut network, 0), [Availability::Healthy; 2]);
}

#[test]
fn dead_hosts_are_not_offered_however_many_they_are() {
    let mut network = web(10);
    network.deregister(0, &RecordKey::Service("agent-0".into(), "web-0".into()));
    (1..10).for_each(|lost| network.tell(0, lost, MembershipState::Failed));
    assert_eq!(standings(&mut network, 0), [Availability::Failing; 9]);
}

#[test]
fn records_that_arrive_after_their_host_has_failed_are_not_offered() {
    let mut network = web(3);
    network.agents[2] = None;
    network.start(0);
    network.tell(0, 2, MembershipState::Failed);
    network.converge(MINUTE);
    assert_eq!(standings(&mut network, 0), [Availability::Healthy, Availability::Failing]);
}

#[test]
fn an_unconfirmed_failure_does_not_revive_a_dead_host() {
    let mut network = web(4);
    network.deregister(0, &RecordKey::Service("agent-0".into(), "web-0".into()));
    network.tell(0, 1, MembershipState::Failed);
    for lost in 2..4 {
        network.agent(0).report_unconfirmed_failure(&name(lost));
        network.tell(0, lost, MembershipState::Failed);
    }
    assert_eq!(network.offered(0, "web"), ["web-2", "web-3"]);
    let before = network.agent(0).service("web").index;
    network.with(0, crate::Registry::confirm_failures);
    assert!(network.offered(0, "web").is_empty());
    assert!(network.agent(0).service("web").index > before);
}
