//! What an agent answers before it has its cluster's catalog.

use super::Agent;
use super::access::status;
use super::servers::{KEY, has_voters, join_all, new_server};
use rustix::process::Signal;

const WEB: &str = "services = [{ name = \"web\" }]\n";

#[track_caller]
fn assert_refuses(agent: &Agent) {
    let response = agent.get("health/service/web");
    assert!(
        status(&response) == "500" && response.contains("No known Consul servers"),
        "{response}"
    );
    assert_eq!(agent.resolve("web.service.consul"), "ServerFailure");
}

#[test]
fn an_agent_without_data_refuses_queries_until_it_has_the_catalog() {
    let mut seed = Agent::new("seed", WEB);
    let mut agent = Agent::started("agent", &seed.join());
    agent.put("agent/service/register", r#"{"Name":"web"}"#);
    let second = Agent::started("second", &agent.join());
    second.shows("agent/members", "\"agent\"", true);
    agent.shows("agent/members", "\"second\"", true);
    assert_refuses(&second);
    agent.stop(Signal::TERM);
    agent.start();
    assert_refuses(&agent);

    seed.start();
    agent.shows("health/service/web", "\"seed\"", true);
    agent.stop(Signal::TERM);
    seed.stop(Signal::KILL);
    agent.start();
    assert!(agent.get("catalog/service/web").contains("\"seed\""), "it has saved the catalog");
}

#[test]
fn the_first_response_of_a_new_agent_is_complete() {
    let seed = Agent::started("seed", WEB);
    for number in 0..4 {
        let agent = Agent::started(&format!("new-{number}"), &seed.join());
        let mut responses = (0..30).map(|_| agent.get("health/service/web"));
        assert!(responses.find(|it| status(it) != "500").unwrap().contains("\"seed\""));
    }
}

#[test]
fn a_member_without_join_addresses_is_warned() {
    let seed = Agent::started("seed", "");
    let _other = Agent::started("other", &seed.join());
    seed.logs("has no join addresses");
}

#[test]
fn a_member_without_a_data_directory_is_warned() {
    let seed = Agent::started("seed", "");
    let mut other = Agent::new("other", &seed.join());
    let config = other.read("conf/agent.hcl").replace("data_dir = \"data\"\n", "");
    other.write("conf/agent.hcl", &config);
    other.start();
    other.logs("has no data directory");
}

#[test]
fn most_agents_of_a_list_begin_a_new_cluster() {
    let mut agents = ["a", "b", "c"].map(|name| Agent::new(name, ""));
    let all: String = agents.iter().map(Agent::join).collect();
    agents.iter().for_each(|agent| agent.write("conf/more.hcl", &format!("{all}{WEB}")));
    agents[0].start();
    assert_refuses(&agents[0]);
    agents[1].start();
    agents[0].shows("health/service/web", "\"b\"", true);
    agents[1].shows("health/service/web", "\"a\"", true);
}

#[test]
fn bootstrap_expect_lets_one_agent_begin_alone() {
    let absent = Agent::new("absent", "");
    let agent = Agent::started("a", &format!("bootstrap_expect = 1\n{WEB}{}", absent.join()));
    agent.shows("health/service/web", "200 OK", true);
}

#[test]
fn a_bootstrap_server_serves_keys_before_the_other_servers_start() {
    let mut servers = [new_server("s1", 1, KEY), new_server("s2", 0, KEY)];
    servers.iter().for_each(|server| server.write("conf/join.hcl", &join_all(&servers)));
    let [first, second] = &mut servers;
    first.start();
    first.shows("kv/a", "HTTP/1.1 404", true);
    first.put("kv/a", "kept");
    first.stop(Signal::TERM);
    first.start();
    first.shows("kv/a?raw", "kept", true);
    second.start();
    has_voters(second, &["s1", "s2"]);
    second.shows("kv/a?raw", "kept", true);
}

#[test]
fn an_agent_without_join_addresses_waits_for_the_agents_that_it_expects() {
    let first = Agent::started("first", "bootstrap_expect = 2\n");
    assert_refuses(&first);
    let _second = Agent::started("second", &format!("{WEB}{}", first.join()));
    first.shows("health/service/web", "\"second\"", true);
}
