//! Agents of one datacenter that have different stores for their keys.

use super::access::status;
use super::servers::{has_voters, new_server, write_server_file};
use super::{Agent, eventually};
use quorate_test::Server;
use rustix::process::Signal;

fn store(ensemble: &str) -> String {
    format!("quorate {{ ensemble = \"{ensemble}\" }}\n")
}

/// Returns the session that holds the lock.
fn lock(agent: &Agent) -> String {
    let session = agent.create_session("", "");
    assert_eq!(agent.put(&format!("kv/lock?acquire={session}"), ""), "true");
    session
}

/// The first attempt counts, because it would already get the lock.
#[track_caller]
fn refuses(agent: &Agent, reason: &str) {
    let response = agent.send("PUT /v1/session/create", "", "");
    assert!(status(&response) == "500" && response.contains(reason), "{response}");
    assert_eq!(status(&agent.get("kv/lock")), "500");
}

#[track_caller]
fn has_holder(agent: &Agent, session: &str) {
    let response = agent.get("kv/lock");
    assert!(response.contains(session), "{response}");
}

#[test]
fn agents_with_another_path_or_ensemble_refuse_until_all_have_moved() {
    let [ensemble, other] = [(); 2].map(|()| Server::start().unwrap());
    let (right, wrong) = (store(ensemble.address()), store(other.address()));
    let mut first = Agent::started("first", &right);
    let session = lock(&first);
    let path = store(&format!("{}/apps", ensemble.address()));
    let mut odd = [("path", &path), ("wrong-1", &wrong), ("wrong-2", &wrong)]
        .map(|(name, store)| Agent::started(name, &format!("{store}{}", first.join())));
    odd.iter().for_each(|agent| refuses(agent, "in the store of the agent first"));
    // An agent cannot tell another ensemble from its own after that has lost its data.
    refuses(&odd[1], "an empty data directory: start it on its old data");
    has_holder(&first, &session);
    let spelling = store(&format!("{0},{0}/consul", ensemble.address()));
    let mut same = Agent::started("same", &format!("{spelling}{}", first.join()));
    has_holder(&same, &session);

    // Neither a failure, a leave nor a restart hands the keys over.
    same.stop(Signal::TERM);
    first.stop(Signal::KILL);
    odd[1].shows("kv/lock", "force-leave --prune first", true);
    first.start();
    has_holder(&first, &session);
    refuses(&odd[1], "in the store of the agent");

    odd[0].stop(Signal::TERM);
    first.stop(Signal::TERM);
    first.write("conf/more.hcl", &format!("{wrong}{}", odd[1].join()));
    first.start();
    odd[1].shows("kv/lock", "force-leave --prune same", true);
    odd[1].put("agent/force-leave/same?prune", "");
    for agent in [&first, &odd[1], &odd[2]] {
        agent.shows("kv/lock", "HTTP/1.1 404", true);
    }
}

#[test]
fn an_agent_that_has_not_met_its_cluster_serves_only_the_store_that_it_has_served() {
    let ensemble = Server::start().unwrap();
    let mut seed = Agent::new("seed", &store(ensemble.address()));
    let mut agent = Agent::started("a", &format!("{}{}", store(ensemble.address()), seed.join()));
    refuses(&agent, "has not joined its cluster yet");
    seed.start();
    agent.shows("kv/lock", "HTTP/1.1 404", true);
    let session = lock(&agent);
    seed.stop(Signal::KILL);
    agent.stop(Signal::KILL);
    agent.start();
    has_holder(&agent, &session);

    let settings = agent.read("conf/more.hcl");
    for settings in [seed.join(), settings] {
        agent.stop(Signal::KILL);
        agent.write("conf/more.hcl", &settings);
        agent.start();
    }
    refuses(&agent, "has not joined its cluster yet");
}

#[test]
fn of_two_clusters_that_merge_the_smaller_refuses() {
    let ensemble = Server::start().unwrap();
    let odd = Agent::started("odd", &store(&format!("{}/apps", ensemble.address())));
    let first = Agent::started("first", &store(ensemble.address()));
    let second = Agent::started("second", &(store(ensemble.address()) + &first.join()));
    lock(&odd);
    let session = lock(&second);
    first.shows("kv/lock", &session, true);
    odd.put(&format!("agent/join/127.0.0.1:{}", first.gossip), "");
    odd.shows("kv/lock", "in the store of the agent first", true);
    has_holder(&first, &session);
    has_holder(&second, &session);
}

#[test]
fn a_restored_copy_is_another_store_until_the_original_is_gone() {
    let mut original = Server::start().unwrap();
    let settings = store(original.address()) + "quorate { session_grace = \"4s\" }\n";
    let first = Agent::started("first", &settings);
    first.put("kv/a", "kept");
    let (is_done, text) = first.run(&["backup", "--server", original.address(), "backup.gz"]);
    assert!(is_done, "{text}");
    let (is_done, text) = first.run(&["restore", "backup.gz", "--data-dir", "copy"]);
    assert!(is_done, "{text}");
    let copy = Server::with(&[("dataDir", first.path("copy").to_str().unwrap())]).unwrap();
    let second = Agent::started("second", &(store(copy.address()) + &first.join()));
    refuses(&second, "in the store of the agent first");
    original.stop();
    second.shows("kv/a?raw", "\r\nkept", true);
    assert_eq!(second.read("data/quorate/store-id"), first.read("data/quorate/store-id"));
}

/// The server has no join address, so only the agents can make contact.
#[test]
fn a_new_server_grants_no_lock_beside_agents_that_it_has_not_heard_of() {
    let ensemble = Server::start().unwrap();
    let mut server = new_server("s", 1, "");
    let first = Agent::started("first", &store(ensemble.address()));
    let session = lock(&first);
    let mut second = Agent::new("second", &(store(ensemble.address()) + &first.join()));
    second.write("conf/join.hcl", &server.join());
    second.start();
    second.shows("kv/lock", &session, true);
    server.start();
    eventually("the server has heard of the agents", || {
        let response = server.send("PUT /v1/session/create", "", "");
        assert_eq!(status(&response), "500", "{response}");
        (!response.contains("--ensemble")).then_some(response)
    });
    has_holder(&first, &session);
    has_holder(&second, &session);
}

#[test]
fn a_server_founds_nothing_before_it_has_reached_the_agents_in_its_catalog() {
    let ensemble = Server::start().unwrap();
    let mut server = Agent::started("s", &store(ensemble.address()));
    let mut kept = Agent::started("kept", &(store(ensemble.address()) + &server.join()));
    lock(&kept);
    server.shows("catalog/nodes", "kept", true);
    kept.signal(Signal::STOP);
    server.stop(Signal::TERM);
    std::fs::remove_file(server.path("data/quorate/has-external-ensemble")).unwrap();
    server.write("conf/more.hcl", "");
    write_server_file(&server, 1);
    server.start();
    server.shows("kv/lock", "knows the agent kept", true);
    kept.stop(Signal::KILL);
    kept.write("conf/more.hcl", &server.join());
    kept.start();
    kept.shows("kv/lock", "HTTP/1.1 404", true);
}

#[test]
fn a_server_that_has_founded_alone_takes_no_keys_from_the_established_ones() {
    let mut established = new_server("s", 1, "");
    established.start();
    let mut odd = new_server("odd", 1, "");
    odd.start();
    has_voters(&established, &["s"]);
    has_voters(&odd, &["odd"]);
    let session = lock(&established);
    lock(&odd);
    odd.put(&format!("agent/join/127.0.0.1:{}", established.gossip), "");
    odd.shows("kv/lock", "in the ensemble of the server s,", true);
    established.shows("kv/lock", &session, true);
    for name in ["c1", "c2", "c3"] {
        let client = Agent::started(name, &odd.join());
        eventually("the lock", || {
            let response = client.get("kv/lock");
            assert!(status(&response) != "200" || response.contains(&session), "{response}");
            (status(&response) != "200").then_some(response)
        });
    }
}
