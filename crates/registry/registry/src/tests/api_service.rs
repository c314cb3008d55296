//! Tests of which agents the service `consul` lists.

use super::network::{MINUTE, Network, check, instance, name};
use crate::MembershipState;
use crate::model::{AgentApi, NODE_MAINTENANCE, Node, RecordKey, RecordValue, Status};

const LOOPBACK: AgentApi = AgentApi { port: 8500, is_reachable: false, is_server: false };
const CLIENT: AgentApi = AgentApi { is_reachable: true, ..LOOPBACK };
const SERVER: AgentApi = AgentApi { is_server: true, ..CLIENT };

fn announce(network: &mut Network, agent: usize, api: Option<AgentApi>) {
    let node = RecordValue::Node(Node { api, ..Node::default() });
    network.register(agent, &[(RecordKey::Node(name(agent)), node)]);
}

/// Checks the hosts that every agent offers.
#[track_caller]
fn expect(network: &mut Network, hosts: &[usize]) {
    network.converge(MINUTE);
    let hosts: Vec<String> = hosts.iter().copied().map(name).collect();
    for agent in network.agents.iter_mut().flatten() {
        let view = agent.service("consul");
        assert_eq!(view.offered_instances().map(|it| &*it.node.name).collect::<Vec<_>>(), hosts);
    }
}

#[test]
fn at_most_five_agents_are_listed_and_others_take_their_place() {
    // Agent 0 has no HTTP API.
    let mut network = Network::new(8, 1);
    (1..8).for_each(|agent| announce(&mut network, agent, Some(CLIENT)));
    expect(&mut network, &[1, 2, 3, 4, 5]);
    network.stop(2, MembershipState::Failed);
    expect(&mut network, &[1, 3, 4, 5, 6]);
    network.register(3, &[check(&name(3), NODE_MAINTENANCE, None, Status::Critical)]);
    expect(&mut network, &[1, 4, 5, 6, 7]);
    announce(&mut network, 1, None);
    expect(&mut network, &[4, 5, 6, 7]);
}

#[test]
fn reachable_agents_come_first_and_among_them_live_servers() {
    let mut network = Network::new(3, 2);
    announce(&mut network, 0, Some(AgentApi { is_server: true, ..LOOPBACK }));
    expect(&mut network, &[0]);
    announce(&mut network, 1, Some(CLIENT));
    expect(&mut network, &[1]);
    announce(&mut network, 2, Some(SERVER));
    expect(&mut network, &[2]);
    network.stop(2, MembershipState::Failed);
    expect(&mut network, &[1]);
}

#[test]
fn an_instance_that_a_client_registered_takes_precedence() {
    let mut network = Network::new(1, 3);
    let port = |it: &mut Network| it.agent(0).service("consul").instances[0].instance.service.port;
    let own = instance(&name(0), "consul", "consul");
    network.register(0, std::slice::from_ref(&own));
    announce(&mut network, 0, Some(CLIENT));
    assert_eq!(port(&mut network), 80);
    network.deregister(0, &own.0);
    assert_eq!(port(&mut network), 8500);
    announce(&mut network, 0, Some(AgentApi { port: 8501, ..CLIENT }));
    assert_eq!(port(&mut network), 8501);
    assert_eq!(network.agent(0).own_records().count(), 1, "only the host is replicated");
}
