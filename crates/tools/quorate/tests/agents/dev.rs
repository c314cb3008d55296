//! `agent -dev`, which needs no ensemble.

use super::{Agent, Signal, eventually};

#[test]
fn dev_has_keys_sessions_and_a_page_until_it_exits() {
    let mut agent = Agent::new("dev", "");
    for signal in [Signal::INT, Signal::KILL] {
        agent.start_with(&["-dev"]);
        assert!(agent.get("kv/leader").starts_with("HTTP/1.1 404"));
        let session: serde_json::Value =
            serde_json::from_str(&agent.put("session/create", "")).unwrap();
        let acquire = format!("kv/leader?acquire={}", session["ID"].as_str().unwrap());
        assert_eq!(agent.put(&acquire, "me").trim(), "true");
        agent.put("agent/reload", "");
        assert!(agent.get("kv/leader?raw").ends_with("\r\nme"));
        assert!(agent.send("GET /", "", "").contains("Location: ui/"));
        let about = agent.send("POST /ui/api/about", "", r#"{"arguments": {}}"#);
        assert!(about.contains(r#""allowsWrites":true"#), "{about}");
        assert!(store_of(&agent).is_some());
        agent.stop(signal);
        eventually("the cleanup", || store_of(&agent));
    }
}

fn store_of(agent: &Agent) -> Option<String> {
    let files = std::fs::read_dir(&agent.dir).unwrap().map(|file| file.unwrap().file_name());
    files.map(|name| name.into_string().unwrap()).find(|name| name.starts_with("quorate-dev-"))
}

#[test]
fn a_dev_agent_that_joins_others_has_no_locks_of_its_own() {
    let first = Agent::started("first", "");
    let mut second = Agent::new("second", &first.join());
    second.start_with(&["-dev"]);
    second.logs("give all agents --ensemble");
    assert!(second.get("kv/leader").starts_with("HTTP/1.1 501"));
}

/// Terraform splits its state only if it gets these words.
#[test]
fn a_body_of_any_size_above_the_limit_is_too_large() {
    let mut agent = Agent::new("a", "");
    agent.start_with(&["-dev"]);
    for (path, size) in [("txn", 600 << 10), ("txn", 20 << 20), ("kv/a", 2 << 20)] {
        let response = agent.send(&format!("PUT /v1/{path}"), "", &"x".repeat(size));
        assert!(response.ends_with("is too large. Value exceeds 524288 byte limit"), "{response}");
    }
}
