//! Tests of instances with several ports.

use super::{Agent, text};
use serde_json::{Value, json};

fn ports() -> Value {
    json!([
        { "Name": "metrics", "Port": 9090, "Default": false },
        { "Name": "http", "Port": 8080, "Default": true },
    ])
}

fn read(agent: &mut Agent, target: &str) -> Value {
    serde_json::from_slice(&agent.get(target).body).unwrap()
}

#[test]
fn responses_have_the_named_ports_and_the_default_one() {
    let mut agent = Agent::new();
    let body = json!({ "Name": "web", "Ports": ports() });
    agent.put("/v1/agent/service/register", &body.to_string());
    for (target, field) in [
        ("/v1/agent/service/web", "/Port"),
        ("/v1/health/service/web", "/0/Service/Port"),
        ("/v1/catalog/service/web", "/0/ServicePort"),
    ] {
        let response = read(&mut agent, target);
        assert_eq!(response.pointer(field), Some(&json!(8080)), "{target}");
        assert_eq!(response.pointer(&format!("{field}s")), Some(&ports()), "{target}");
    }
}

#[test]
fn a_client_can_write_back_an_instance_that_it_has_read() {
    let mut agent = Agent::new();
    let mut service = json!({ "Service": "db", "Ports": ports() });
    for _ in 0..2 {
        let body = json!({ "Node": "db-1", "Address": "10.0.0.9", "Service": service });
        agent.put("/v1/catalog/register", &body.to_string());
        service = read(&mut agent, "/v1/catalog/node/db-1")["Services"]["db"].take();
        assert_eq!((&service["Port"], &service["Ports"]), (&json!(8080), &ports()));
    }
}

#[test]
fn invalid_ports_are_refused() {
    let port = |name, port, default| json!({ "Name": name, "Port": port, "Default": default });
    for (single, named, error) in [
        (0, vec![port("a", 1, false)], "exactly one"),
        (0, vec![port("a", 1, true), port("b", 2, true)], "exactly one"),
        (0, vec![port("a", 1, true), port("a", 2, false)], "not unique"),
        (0, vec![port(" ", 1, true)], "needs a Name"),
        (0, vec![port("a", 0, true)], "greater than 0"),
        (2, vec![port("a", 1, true)], "Port must be left out"),
    ] {
        let body = json!({ "Name": "web", "Port": single, "Ports": named }).to_string();
        let response = Agent::new().ask("PUT", "/v1/agent/service/register", &body);
        assert!(response.status == 400 && text(&response).contains(error), "{body}");
    }
}
