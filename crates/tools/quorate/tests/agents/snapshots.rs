//! `/v1/snapshot`, as `consul snapshot save` and `restore` use it.

use super::access::status;
use super::servers::{
    DENY, KEY, ROOT, has_voters, is_healthy, join_all, new_server, three_servers,
};
use super::{Agent, eventually};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;

/// A request whose response has not been read.
struct Pending(TcpStream);

impl Pending {
    fn start(agent: &Agent, line: &str, body: &[u8]) -> Pending {
        let mut stream = TcpStream::connect(("127.0.0.1", agent.http)).unwrap();
        let length = body.len();
        write!(stream, "{line} HTTP/1.1\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n")
            .unwrap();
        stream.write_all(body).unwrap();
        Pending(stream)
    }

    /// The response's head and body.
    fn finish(mut self) -> (String, Vec<u8>) {
        let mut response = Vec::new();
        self.0.read_to_end(&mut response).unwrap();
        let end = response.windows(4).position(|it| it == b"\r\n\r\n").expect("a response");
        let body = response.split_off(end + 4);
        (String::from_utf8(response).unwrap(), body)
    }

    fn text(self) -> String {
        let (head, body) = self.finish();
        head + &String::from_utf8_lossy(&body)
    }
}

#[track_caller]
fn save(agent: &Agent, query: &str) -> Vec<u8> {
    let (head, archive) =
        Pending::start(agent, &format!("GET /v1/snapshot?token=root&{query}"), b"").finish();
    assert_eq!(status(&head), "200", "{}", String::from_utf8_lossy(&archive));
    assert!(head.contains(&format!("Content-Length: {}\r\n", archive.len())), "{head}");
    archive
}

fn begin_restore(agent: &Agent, archive: &[u8]) -> Pending {
    Pending::start(agent, "PUT /v1/snapshot?token=root", archive)
}

#[track_caller]
fn succeeds(restore: Pending) {
    let response = restore.text();
    assert_eq!(status(&response), "200", "{response}");
}

fn index_of(response: &str) -> u64 {
    let index = response.lines().find_map(|line| line.strip_prefix("X-Consul-Index: "));
    index.expect(response).parse().unwrap()
}

#[track_caller]
fn read_json(agent: &Agent, path: &str) -> Value {
    let response = agent.get(path);
    assert_eq!(status(&response), "200", "{path}: {response}");
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// A key's value, holder and `LockIndex`.
#[track_caller]
fn read_key(agent: &Agent, key: &str) -> (String, String, u64) {
    let entry = &read_json(agent, &format!("kv/{key}?token=root"))[0];
    let raw = agent.get(&format!("kv/{key}?raw&token=root"));
    let value = raw.split_once("\r\n\r\n").unwrap().1.to_owned();
    let holder = entry["Session"].as_str().unwrap_or_default().to_owned();
    (value, holder, entry["LockIndex"].as_u64().unwrap())
}

#[track_caller]
fn delete(agent: &Agent, path: &str) {
    assert_eq!(status(&agent.send(&format!("DELETE /v1/{path}"), "", "")), "200");
}

fn register_external(agent: &Agent, name: &str) {
    let body = json!({"Node": name, "Address": "192.0.2.1", "Service": {"Service": name}});
    agent.put("catalog/register?token=root", &body.to_string());
}

fn lone_server(more: &str) -> Agent {
    let mut server = new_server("s", 1, &format!("{KEY}{more}"));
    server.start();
    server.shows("kv/none?token=root", "HTTP/1.1 404", true);
    server
}

/// A long key in deep directories. A step of a restore has only two of these, so a few take long.
fn deep_key(number: usize) -> String {
    format!("deep/{}{number:03}", "fifteen-letters/".repeat(60))
}

/// `value` is in Base64.
fn set_deep_keys(agent: &Agent, value: &str) {
    for numbers in Vec::from_iter(0..DEEP_KEYS).chunks(64) {
        let set = |number: &usize| json!({"KV": {"Verb": "set", "Key": deep_key(*number), "Value": value}});
        agent.put("txn?token=root", &Value::from_iter(numbers.iter().map(set)).to_string());
    }
}

/// The value that all deep keys have, in Base64.
#[track_caller]
fn deep_value(agent: &Agent) -> String {
    let all = read_json(agent, "kv/deep/?recurse&token=root");
    let all = all.as_array().unwrap();
    assert_eq!(all.len(), DEEP_KEYS);
    assert!(all.iter().all(|entry| entry["Value"] == all[0]["Value"]), "the values differ");
    all[0]["Value"].as_str().unwrap().to_owned()
}

/// Begins a restore, and returns once it has written the first deep key.
fn restore_first_deep_key(agent: &Agent, archive: &[u8]) -> Pending {
    let first = format!("kv/{}?token=root", deep_key(0));
    let index = index_of(&agent.get(&first));
    let restore = begin_restore(agent, archive);
    assert!(index_of(&agent.get(&format!("{first}&index={index}&wait=60s"))) > index);
    restore
}

#[test]
fn a_restore_keeps_sessions_and_locks_and_brings_back_the_rest() {
    let server = lone_server(&format!("{DENY}{ROOT}"));
    let client = Agent::started("c", &format!("{KEY}{DENY}{}", server.join()));
    client.shows("kv/none?token=root", "HTTP/1.1 404", true);
    let put = |path: &str, body: &str| client.put(&format!("{path}token=root"), body);
    let new_token = || serde_json::from_str::<Value>(&put("acl/token?", "{}")).unwrap();
    let session = |body| client.create_session("root", body);
    let (stays, ends) = (session("{}"), session(r#"{"LockDelay":"1ms"}"#));
    let deletes = session(r#"{"Behavior":"delete"}"#);
    for (key, holder) in [("kept", &stays), ("freed", &ends), ("ephemeral", &deletes)] {
        assert_eq!(put(&format!("kv/{key}?acquire={holder}&"), "old"), "true");
    }
    for key in ["app/changed", "app/deleted"] {
        put(&format!("kv/{key}?"), "old");
    }
    register_external(&server, "old-db");
    let revoked = new_token();
    let archive = save(&client, "");

    for ended in [&ends, &deletes] {
        put(&format!("session/destroy/{ended}?"), "");
    }
    let later = session("{}");
    eventually("the lock delay ends", || {
        Some(put(&format!("kv/freed?acquire={later}&"), "new")).filter(|it| it != "true")
    });
    put(&format!("kv/freed?release={later}&"), "new");
    put(&format!("kv/later?acquire={later}&"), "new");
    for key in ["kept", "app/changed", "app/created"] {
        put(&format!("kv/{key}?"), "new");
    }
    delete(&client, "kv/app/deleted?token=root");
    delete(&client, &format!("acl/token/{}?token=root", revoked["AccessorID"].as_str().unwrap()));
    server.put("catalog/deregister?token=root", r#"{"Node":"old-db"}"#);
    register_external(&server, "new-db");
    let created = new_token();
    let secret = |token: &Value| token["SecretID"].as_str().unwrap().to_owned();

    let index = index_of(&client.get("kv/app/?recurse&token=root"));
    for agent in [&client, &server] {
        for method in ["GET", "PUT"] {
            let line = format!("{method} /v1/snapshot?token={}", secret(&created));
            assert_eq!(status(&Pending::start(agent, &line, &archive).text()), "403");
        }
        let response = begin_restore(agent, &archive[..archive.len() - 1]).text();
        assert!(status(&response) == "400" && response.contains("truncated"), "{response}");
    }
    assert_eq!(index_of(&client.get("kv/app/?recurse&token=root")), index);

    let watch = format!("GET /v1/kv/app/?keys&token=root&index={index}&wait=10m");
    let watcher = Pending::start(&client, &watch, b"");
    succeeds(begin_restore(&client, &archive));
    let woken = watcher.text();
    assert!(index_of(&woken) > index && woken.contains(r#"["app/changed","app/deleted"]"#));
    for (key, value, holder, locks) in [
        ("app/changed", "old", "", 0),
        ("kept", "new", &*stays, 1),
        ("later", "new", &*later, 1),
        ("freed", "old", "", 2),
    ] {
        assert_eq!(read_key(&client, key), (value.into(), holder.into(), locks), "{key}");
    }
    assert_eq!(status(&client.get("kv/ephemeral?token=root")), "404");
    let sessions = client.get("session/list?token=root");
    assert_eq!([&stays, &later, &ends].map(|id| sessions.contains(id)), [true, true, false]);
    for (token, expected) in [(&created, "403"), (&revoked, "200")] {
        assert_eq!(status(&client.get(&format!("agent/checks?token={}", secret(token)))), expected);
    }
    client.shows("catalog/services?token=root", "old-db", true);
    client.shows("catalog/services?token=root", "new-db", false);
}

#[test]
fn a_new_ensemble_continues_above_the_indexes_of_the_lost_one() {
    let lost = lone_server("");
    lost.put("kv/a", "saved");
    register_external(&lost, "db");
    let archive = save(&lost, "");
    (0..200).for_each(|number| drop(lost.put("kv/a", &number.to_string())));
    let index = index_of(&lost.get("kv/a"));
    drop(lost);

    let mut server = lone_server("");
    assert!(index_of(&server.get("kv/a")) < index);
    let watchers = ["", "&stale"].map(|mode| {
        Pending::start(&server, &format!("GET /v1/kv/a?index={index}&wait=10m{mode}"), b"")
    });
    succeeds(begin_restore(&server, &archive));
    for watcher in watchers {
        assert!(index_of(&watcher.text()) > index);
    }
    assert!(index_of(&server.get("session/list")) > index);

    server.stop(Signal::KILL);
    server.start();
    server.shows("kv/a?raw", "saved", true);
    server.shows("catalog/services", r#""db""#, true);
    let modified = read_json(&server, "kv/a")[0]["ModifyIndex"].as_u64().unwrap();
    assert!(modified > index);
    assert_eq!(read_json(&server, "kv/a?stale")[0]["ModifyIndex"], modified);
    assert_eq!(server.put(&format!("kv/a?cas={index}"), "stale"), "false");
    assert_eq!(server.put(&format!("kv/a?cas={modified}"), "new"), "true");
    succeeds(begin_restore(&server, &save(&server, "")));
    assert!((modified..modified + 100).contains(&index_of(&server.get("kv/a"))));
}

#[test]
fn an_interrupted_restore_shows_no_mixed_list_and_a_repetition_finishes_it() {
    let mut server = lone_server("");
    set_deep_keys(&server, OLD);
    server.put("kv/other/a", "");
    let archive = save(&server, "");
    set_deep_keys(&server, NEW);
    let _restore = restore_first_deep_key(&server, &archive);
    server.stop(Signal::KILL);
    server.start();
    server.shows("kv/other/?keys", "other/a", true);
    assert!(server.get(&format!("kv/{}", deep_key(DEEP_KEYS - 1))).contains(NEW));
    for (path, cause) in [("kv/deep/?recurse", "partly restored"), ("snapshot", "is a mix")] {
        let response = server.get(path);
        assert!(status(&response) == "500" && response.contains(cause), "{response:.300}");
    }
    save(&server, "incomplete");

    succeeds(begin_restore(&server, &archive));
    assert_eq!(deep_value(&server), OLD);
    save(&server, "");
}

#[test]
fn restores_take_turns_outlast_a_leader_and_a_stale_snapshot_needs_no_quorum() {
    let mut servers = three_servers(&format!("{KEY}{DENY}{ROOT}"));
    servers.iter_mut().for_each(Agent::start);
    let client = Agent::started("c", &format!("{KEY}{DENY}{}", join_all(&servers)));
    has_voters(&client, &["s1", "s2", "s3"]);
    is_healthy(&servers[0]);
    let [old, new] = [OLD, NEW].map(|value| {
        set_deep_keys(&client, value);
        save(&client, "")
    });

    let first = restore_first_deep_key(&servers[0], &old);
    assert_eq!(deep_value(&client), OLD, "a list waits for the restore");
    succeeds(first);
    let first = restore_first_deep_key(&servers[0], &new);
    succeeds(begin_restore(&servers[1], &old));
    succeeds(first);
    assert_eq!(deep_value(&client), OLD);

    let members = read_json(&client, "operator/raft/configuration?token=root");
    let leader = members["Servers"].as_array().unwrap().iter().find(|it| it["Leader"] == true);
    let leader = ["s1", "s2", "s3"].iter().position(|it| leader.unwrap()["Node"] == *it).unwrap();
    servers.rotate_left(leader);
    let [leader, follower, last] = &mut servers;
    let restore = restore_first_deep_key(last, &new);
    leader.stop(Signal::KILL);
    succeeds(restore);
    assert_eq!(deep_value(last), NEW);

    follower.stop(Signal::KILL);
    last.shows("status/leader", "\r\n\r\n\"\"", true);
    assert!(client.get("snapshot?token=root").contains("No cluster leader"));
    assert_eq!(status(&client.get("snapshot?stale")), "403");
    let stale = save(&client, "stale");
    last.stop(Signal::KILL);
    last.start();
    assert_eq!(status(&last.get("snapshot?stale&token=root")), "500");

    let other = lone_server("");
    succeeds(begin_restore(&other, &stale));
    assert_eq!(deep_value(&other), NEW);
}

const DEEP_KEYS: usize = 320;
/// `old` and `new` in Base64.
const OLD: &str = "b2xk";
const NEW: &str = "bmV3";
