//! Agents under a memory limit.

use super::Agent;
use super::access::status;
use super::servers::{KEY, new_server};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::process::Command;

const REFUSAL: &str = "not enough memory to list";

/// Sets `ulimit -d` so that the agent has this much to spare. Returns the limit.
fn set_spare_memory(agent: &Agent, spare_mib: u64) -> u64 {
    let child = agent.child.as_ref().unwrap();
    let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmData:")).unwrap();
    let used_kib: u64 = line.split_whitespace().nth(1).unwrap().parse().unwrap();
    // With the portable implementation, the agent counts its resident memory instead.
    let counted = platform::process_memory(child.id()).unwrap().mapped_data;
    let bytes = (counted.max(used_kib << 10) + (spare_mib << 20)) / 8 * 10;
    let limit = Rlimit { current: Some(bytes), maximum: None };
    prlimit(Some(Pid::from_child(child)), Resource::Data, limit).unwrap();
    bytes
}

/// Also waits until the server's member knows the limit.
fn limit_spare_memory(server: &Agent, spare_mib: u64) {
    let bytes = set_spare_memory(server, spare_mib);
    server.logs(&format!("memory budget bytes={bytes}"));
}

fn start_with_a_limit(agent: &mut Agent) {
    let script = "ulimit -S -d 1000000; exec \"$0\" agent -config-dir conf";
    agent.spawn(Command::new("sh").args(["-c", script, env!("CARGO_BIN_EXE_quorate")]));
}

/// Stores 200 keys with 20 MiB in all, and returns the value of each.
fn store_large_keys(agent: &Agent) -> String {
    agent.shows("kv/a", "HTTP/1.1 404", true);
    let value = "v".repeat(100 << 10);
    for number in 0..200 {
        agent.put(&format!("kv/large/{number}"), &value);
    }
    value
}

#[test]
fn a_forwarding_agent_refuses_a_list_that_it_has_no_memory_for() {
    let mut server = new_server("s", 1, KEY);
    server.start();
    let mut client = Agent::new("c", &format!("{KEY}{}", server.join()));
    start_with_a_limit(&mut client);
    let value = store_large_keys(&server);
    client.shows("kv/a", "HTTP/1.1 404", true);

    set_spare_memory(&client, 10);
    let response = client.get("kv/large/?recurse");
    assert!(response.contains(&format!("this agent has {REFUSAL}")), "{response:.500}");
    assert!(client.get("kv/large/7?raw").ends_with(&value));

    set_spare_memory(&client, 50);
    assert_eq!(client.get("kv/large/?recurse").matches("\"Key\"").count(), 200);
}

#[test]
fn a_large_list_is_served_or_refused_but_never_ends_the_server() {
    let mut server = new_server("s", 1, KEY);
    start_with_a_limit(&mut server);
    let client = Agent::started("c", &format!("{KEY}{}", server.join()));
    client.shows("kv/a", "HTTP/1.1 404", true);
    let value = store_large_keys(&server);

    limit_spare_memory(&server, 15);
    for agent in [&server, &client] {
        let response = agent.get("kv/large/?recurse");
        assert_eq!(status(&response), "500");
        assert!(response.contains(REFUSAL), "{response}");
    }
    assert!(client.get("kv/large/7?raw").ends_with(&value));
    assert_eq!(status(&client.get("kv/large/?keys")), "200");

    // The values have 20 MiB, and their JSON has 27. The member's responses take up to 20 more.
    limit_spare_memory(&server, 75);
    let forwarded = client.get("kv/large/?recurse");
    assert_eq!(forwarded.matches("\"Key\"").count(), 200, "{forwarded:.500}{}", server.read("log"));
    limit_spare_memory(&server, 75);
    let direct = server.get("kv/large/?recurse");
    assert_eq!(status(&direct), "200");
    let [forwarded, direct] = [&forwarded, &direct].map(|it| it.split_once("\r\n\r\n").unwrap().1);
    assert!(forwarded == direct, "the client has changed the body");

    // These wait for each other. On a slow machine, the last may time out.
    limit_spare_memory(&server, 75);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let response = server.get("kv/large/?recurse");
                assert!(response.ends_with(direct) || response.contains(REFUSAL));
            });
        }
    });
    assert!(client.get("kv/large/7?raw").ends_with(&value));
}
