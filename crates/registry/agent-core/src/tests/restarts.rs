//! What a restart keeps of the catalog, also under another name.

use super::{SHOP, TestAgent};
use crate::SavedAgentState;
use base::Machine;
use registry::MembershipState;

/// The agent's files, including the one with the whole catalog.
fn all_files(agent: &TestAgent) -> SavedAgentState {
    let state = Some(agent.core.registry().snapshot(agent.core.wall_time(agent.now)));
    SavedAgentState { state, has_catalog: true, ..agent.core.own_state_to_save(agent.now) }
}

fn passing_nodes(agent: &mut TestAgent, service: &str) -> Vec<String> {
    let view = agent.core.registry.service(service);
    view.offered_instances().map(|instance| instance.node.name.clone()).collect()
}

#[test]
fn a_renamed_agent_keeps_its_registrations_and_drops_its_former_names() {
    let external = r#"{"Node":"x","Address":"h","Service":{"Service":"db"}}"#;
    let mut agent = TestAgent::start(0, SavedAgentState::default(), &[r#"{"Name":"file"}"#]);
    agent.ask("PUT", "agent/service/register", SHOP);
    agent.ask("PUT", "agent/check/pass/alive", "");
    agent.ask("PUT", "catalog/register", external);
    for (name, at) in [("b", 1), ("c", 2), ("a", 3), ("d", 4)] {
        agent = TestAgent::start_as(name, at, all_files(&agent), &[]);
        assert_eq!(passing_nodes(&mut agent, "shop"), [name]);
        assert_eq!(agent.ask("GET", "catalog/services", ""), r#"{"db":[],"shop":[]}"#);
    }
    agent.pass(55);
    assert_eq!(passing_nodes(&mut agent, "shop"), ["d"]);
    assert_eq!(agent.core.registry.nodes().1.len(), 2);
    agent.pass(2);
    assert!(passing_nodes(&mut agent, "shop").is_empty(), "the TTL has expired");
}

#[test]
fn a_former_name_stays_pruned_if_only_the_own_records_were_saved() {
    let mut first = TestAgent::start(0, SavedAgentState::default(), &[]);
    first.ask("PUT", "agent/service/register", r#"{"Name":"web"}"#);
    let mut catalog = all_files(&first).state.unwrap();
    let second = TestAgent::start_as("b", 1, all_files(&first), &[]);
    let own = second.core.own_state_to_save(second.now);
    catalog.merge_newer_records("b", own.state.as_ref().unwrap());
    let saved = SavedAgentState { state: Some(catalog), has_catalog: true, ..own };
    assert_eq!(passing_nodes(&mut TestAgent::start_as("b", 2, saved, &[]), "web"), ["b"]);
}

/// The agent `a`, whose catalog has an instance of `web` on each of these hosts.
fn with_hosts(names: &[&str]) -> TestAgent {
    let mut saved = all_files(&TestAgent::start(0, SavedAgentState::default(), &[]));
    for name in names {
        let host = TestAgent::start_as(name, 0, SavedAgentState::default(), &[r#"{"Name":"web"}"#]);
        saved.state.as_mut().unwrap().merge_newer_records(name, &all_files(&host).state.unwrap());
    }
    TestAgent::start(1, saved, &[])
}

fn report(agent: &mut TestAgent, name: &str, presence: MembershipState) {
    let (now, input) = (agent.now, registry::Input::Member { name: name.to_owned(), presence });
    agent.core.with_registry(now, &mut agent.out, |registry, out| registry.handle(now, input, out));
}

#[test]
fn dead_hosts_stay_withdrawn_after_a_restart_until_they_return() {
    let mut agent = with_hosts(&["b", "c"]);
    let before = agent.core.saved_state_versions();
    report(&mut agent, "b", MembershipState::Failed);
    report(&mut agent, "c", MembershipState::Failed);
    assert_ne!(agent.core.saved_state_versions(), before);
    for at in [100, 200] {
        agent = TestAgent::start(at, all_files(&agent), &[]);
        assert!(passing_nodes(&mut agent, "web").is_empty());
        agent.pass(60);
        assert!(passing_nodes(&mut agent, "web").is_empty());
    }
    report(&mut agent, "b", MembershipState::Alive);
    assert_eq!(passing_nodes(&mut agent, "web"), ["b"]);
    assert_eq!(passing_nodes(&mut TestAgent::start(300, all_files(&agent), &[]), "web"), ["b"]);
}

#[test]
fn an_agent_that_is_cut_off_keeps_its_last_view_over_restarts() {
    let mut agent = with_hosts(&["b", "c", "dead"]);
    report(&mut agent, "dead", MembershipState::Failed);
    for at in [100, 200] {
        agent = TestAgent::start(at, all_files(&agent), &[]);
        agent.pass(60);
        assert_eq!(passing_nodes(&mut agent, "web"), ["b", "c"]);
    }
}
