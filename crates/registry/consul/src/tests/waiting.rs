//! Tests of blocking queries.

use super::Agent;
use crate::{ApiRequest, ResponseOrWait};
use base::Time;
use registry::{CausalSession, Note, NoteSubject, Output, WatchTopic};
use std::time::Duration;

fn index(agent: &mut Agent, target: &str) -> u64 {
    let response = agent.get(target);
    response.header("X-Consul-Index").unwrap().parse().unwrap()
}

#[test]
fn a_query_with_the_current_index_blocks_until_a_change() {
    let mut agent = Agent::with_services();
    let index = index(&mut agent, "/v1/health/service/web");
    let target = format!("/v1/health/service/web?index={index}&wait=10s");
    let mut request = ApiRequest::new("GET", &target, b"").unwrap();
    let ResponseOrWait::Wait { topics, until } = agent.reply(&request) else {
        panic!("nothing changed")
    };
    assert_eq!(topics, [WatchTopic::Service("web".into())]);
    let (least, most) = (Duration::from_secs(10), Duration::from_millis(10_625));
    assert!((agent.now + least..=agent.now + most).contains(&until));

    // The query is woken up, but its result is unchanged, so it keeps waiting with the same
    // deadline.
    request.until = Some(until);
    agent.now += Duration::from_secs(3);
    let again = agent.reply(&request);
    assert_eq!(again, ResponseOrWait::Wait { topics: topics.clone(), until });

    agent.out.clear();
    agent.put("/v1/agent/service/deregister/web-2", "");
    let is_named = |out: &Output| matches!(out, Output::Changed(all) if all.contains(&topics[0]));
    assert!(agent.out.iter().any(is_named));
    let ResponseOrWait::Now(response) = agent.reply(&request) else { panic!("it has changed") };
    assert!(response.header("X-Consul-Index").unwrap().parse::<u64>().unwrap() > index);
}

#[test]
fn a_blocking_query_returns_at_its_deadline() {
    let mut agent = Agent::with_services();
    for target in ["/v1/catalog/services", "/v1/catalog/nodes", "/v1/health/state/any"] {
        let target = format!("{target}?index={}", index(&mut agent, target));
        let mut request = ApiRequest::new("GET", &target, b"").unwrap();
        let ResponseOrWait::Wait { until, .. } = agent.reply(&request) else { panic!("{target}") };
        assert!(until >= agent.now + Duration::from_secs(300));
        agent.now = until;
        request.until = Some(until);
        assert!(matches!(agent.reply(&request), ResponseOrWait::Now(_)));
        request.until = Some(Time::ZERO);
        assert!(matches!(agent.reply(&request), ResponseOrWait::Now(_)), "the host ends it");
    }
}

#[test]
fn an_index_that_is_old_or_of_another_agent_is_answered_at_once() {
    let mut agent = Agent::with_services();
    let index = index(&mut agent, "/v1/health/service/web");
    for index in [0, 1, index - 1, index + 1_000_000] {
        agent.get(&format!("/v1/health/service/web?index={index}"));
    }
}

#[test]
fn a_query_for_one_instance_blocks_on_its_hash() {
    let mut agent = Agent::with_services();
    let response = agent.get("/v1/agent/service/web-1");
    let target = format!(
        "/v1/agent/service/web-1?hash={}&wait=1h",
        response.header("X-Consul-ContentHash").unwrap()
    );
    let request = ApiRequest::new("GET", &target, b"").unwrap();
    let ResponseOrWait::Wait { topics, until } = agent.reply(&request) else {
        panic!("nothing changed")
    };
    assert_eq!(topics, [WatchTopic::Node("a1".into())]);
    assert!(until <= agent.now + Duration::from_secs(638), "600 seconds are the most");
    agent.put("/v1/agent/service/register", r#"{"ID":"web-1","Name":"web","Port":1}"#);
    assert!(matches!(agent.reply(&request), ResponseOrWait::Now(_)));
}

#[test]
fn any_change_of_an_instance_raises_the_index_of_the_checks() {
    let mut agent = Agent::with_services();
    for fields in [r#""Tags":["new"]"#, r#""Port":1"#, r#""Address":"10.0.0.7""#] {
        let before = index(&mut agent, "/v1/health/state/any");
        agent.out.clear();
        agent.put(
            "/v1/agent/service/register",
            &format!(r#"{{"ID":"web-1","Name":"web",{fields}}}"#),
        );
        assert!(index(&mut agent, "/v1/health/state/any") > before, "{fields}");
        let wakes =
            |it: &Output| matches!(it, Output::Changed(all) if all.contains(&WatchTopic::Checks));
        assert!(agent.out.iter().any(wakes), "{fields}");
    }
}

/// Whether a write ends a blocking query: it reports one of the query's topics, and raises its
/// index.
fn wakes(agent: &mut Agent, target: &str, (path, body): (&str, &str)) -> bool {
    let blocking = format!("{target}&index={}", index(agent, target));
    let request = ApiRequest::new("GET", &blocking, b"").unwrap();
    let ResponseOrWait::Wait { topics, .. } = agent.reply(&request) else { panic!("{target}") };
    agent.out.clear();
    agent.now += Duration::from_secs(1);
    agent.put(path, body);
    let is_named = |out: &Output| matches!(out, Output::Changed(all) if all.iter().any(|it| topics.contains(it)));
    agent.out.iter().any(is_named) && matches!(agent.reply(&request), ResponseOrWait::Now(_))
}

#[test]
fn the_list_of_services_wakes_for_every_registration_but_not_for_health() {
    let register = "/v1/agent/service/register";
    for query in ["", "node-meta=rack:r7", "filter=ServicePort==2"] {
        let (mut agent, target) = (Agent::with_services(), format!("/v1/catalog/services?{query}"));
        for (write, expected) in [
            ((register, r#"{"ID":"web-3","Name":"web"}"#), true),
            ((register, r#"{"ID":"web-3","Name":"web"}"#), false),
            ((register, r#"{"ID":"web-3","Name":"web","Port":2}"#), true),
            ((register, r#"{"ID":"web-3","Name":"web","Port":2,"Meta":{"a":"b"}}"#), true),
            (("/v1/agent/service/maintenance/web-3?enable=true", ""), false),
            (("/v1/agent/service/deregister/web-3", ""), true),
        ] {
            assert_eq!(wakes(&mut agent, &target, write), expected, "{target} {write:?}");
        }
    }
}

#[test]
fn a_selection_of_services_wakes_for_a_change_of_a_node() {
    let mut agent = Agent::new();
    let register = "/v1/catalog/register";
    agent.put(register, r#"{"Node":"db","Address":"h","Service":{"Service":"db"}}"#);
    let moved = r#"{"Node":"db","Address":"h","NodeMeta":{"rack":"r1"}}"#;
    assert!(wakes(&mut agent, "/v1/catalog/services?node-meta=rack:r1", (register, moved)));
}

#[test]
fn a_repeated_external_check_wakes_no_query() {
    let mut agent = Agent::new();
    for (status, expected) in [("passing", true), ("passing", false), ("critical", true)] {
        let check = format!(r#"{{"Name":"c","Status":"{status}"}}"#);
        let body = format!(r#"{{"Node":"db","Address":"h","Check":{check}}}"#);
        let write = ("/v1/catalog/register", &*body);
        assert_eq!(wakes(&mut agent, "/v1/health/node/db?", write), expected, "{status}");
    }
}

#[test]
fn a_disabling_note_shows_as_maintenance_in_every_health_endpoint() {
    let mut agent = Agent::with_services();
    let count = |agent: &mut Agent, target: &str| {
        let check = r#""CheckID":"_service_maintenance:web-1""#;
        super::text(&agent.get(&format!("/v1/{target}"))).matches(check).count()
    };
    let targets = [
        "health/state/any",
        "health/state/critical",
        "health/service/web",
        "health/checks/web",
        "health/node/a1",
        "agent/health/service/id/web-1",
    ];
    for is_disabled in [true, false] {
        let (subject, now) = (NoteSubject::Instance("a1".into(), "web-1".into()), agent.now);
        let (note, seen) =
            (Note { is_disabled, ..Note::default() }, agent.registry.notes(&subject));
        let (session, out) = (&mut CausalSession::default(), &mut agent.out);
        agent
            .registry
            .write_service_note(now, &subject, note, &seen.context, session, out)
            .unwrap();
        assert_eq!(targets.map(|it| count(&mut agent, it)), [usize::from(is_disabled); 6]);
        assert_eq!(
            ["health/state/passing", "agent/checks"].map(|it| count(&mut agent, it)),
            [0; 2]
        );
        agent.put("/v1/agent/service/maintenance/web-1?enable=true", "");
        assert_eq!(targets.map(|it| count(&mut agent, it)), [1; 6], "check IDs are unique");
        agent.put("/v1/agent/service/maintenance/web-1?enable=false", "");
    }
}
