//! Tokens and policies.

use super::{Agent, text};
use crate::acl::{AccessLevel, Policy, ResourceKind, TokenStore};
use crate::kv::{KeyValueEntry, SessionRecord, TxnOutcome};
use crate::{ApiRequest, EnsembleRequest};
use base::Time;
use std::sync::Arc;

/// Rules as `WORD NAME ACCESS`, separated by commas. `-` is the empty name.
fn policy(rules: &str) -> Policy {
    let mut policy = Policy::default();
    for rule in rules.split(", ").filter(|rule| !rule.is_empty()) {
        match rule.split(' ').collect::<Vec<_>>()[..] {
            [word, name, access] => policy.add_rule(word, Some(name.trim_matches('-')), access),
            [word, access] => policy.add_rule(word, None, access),
            _ => panic!("{rule}"),
        }
        .unwrap();
    }
    policy
}

/// An agent with the services `web` and `db`. Its token `t` has the given rules.
fn agent(rules: &str) -> Agent {
    let mut agent = Agent::with_services();
    agent.put("/v1/agent/service/register", r#"{"Name":"db","Check":{"TTL":"9s"}}"#);
    agent.put("/v1/agent/check/register", r#"{"Name":"disk","TTL":"9s","Status":"passing"}"#);
    agent.put("/v1/catalog/register", r#"{"Node":"x","Address":"h","Service":{"Service":"db"}}"#);
    allow(&mut agent, rules);
    agent
}

fn allow(agent: &mut Agent, rules: &str) {
    let mut store = TokenStore::new(false);
    store.add_token(Some("t"), "test", &[("p", &policy(rules))]);
    agent.site.acl = Arc::new(store);
}

#[test]
fn exact_rules_win_then_the_longest_prefix_and_deny_wins_among_policies() {
    let mut store = TokenStore::new(false);
    let one = policy("key_prefix - read, key_prefix a/ write, key a/b read, key_prefix a/c list");
    let other = policy("key_prefix a/ read, key_prefix z write, key_prefix z deny");
    store.add_token(Some("t"), "test", &[("one", &one), ("other", &other)]);
    let permissions = store.rules_for_secret(Some("t")).unwrap();
    let most = |key| {
        let mut all = [AccessLevel::Write, AccessLevel::List, AccessLevel::Read].into_iter();
        all.find(|access| permissions.allows(ResourceKind::Key, *access, key))
    };
    let expected = [
        AccessLevel::Read,
        AccessLevel::Write,
        AccessLevel::Read,
        AccessLevel::Write,
        AccessLevel::List,
    ]
    .map(Some);
    assert_eq!(["b", "a/", "a/b", "a/bc", "a/cd"].map(most), expected);
    assert_eq!(most("zoo"), None);
    assert!(!permissions.allows(ResourceKind::Node, AccessLevel::Read, "a"));
    assert!(TokenStore::new(true).rules_for_secret(None).unwrap().allows(
        ResourceKind::Operator,
        AccessLevel::Write,
        ""
    ));
    assert_eq!(text(&store.rules_for_secret(Some("other")).unwrap_err()), "ACL not found");
}

#[test]
fn invalid_rules_are_rejected() {
    let mut policy = Policy::default();
    assert_eq!(policy.add_rule("event_prefix", Some(""), "write"), Ok(()));
    for (word, name, access) in [
        ("servcie", Some("a"), "deny"),
        ("service", Some("a"), "list"),
        ("service", None, "read"),
        ("operator", Some("a"), "read"),
    ] {
        assert!(policy.add_rule(word, name, access).is_err(), "{word} {name:?} {access}");
    }
}

#[test]
fn each_request_needs_exactly_its_permission() {
    let everything = ["agent a1", "node a1", "node x", "service web", "service db", "operator"];
    for (request, needs) in [
        ("GET /v1/agent/self", "agent a1 read"),
        ("GET /v1/agent/service/db", "service db read"),
        ("GET /v1/agent/health/service/id/web-1", "service web read"),
        ("GET /v1/agent/health/service/name/web", "service web read"),
        ("PUT /v1/agent/reload", "agent a1 write"),
        ("PUT /v1/agent/leave", "agent a1 write"),
        ("PUT /v1/agent/join/h", "agent a1 write"),
        ("PUT /v1/agent/force-leave/a2", "operator write"),
        ("PUT /v1/agent/maintenance?enable=1", "node a1 write"),
        ("PUT /v1/agent/service/maintenance/db?enable=1", "service db write"),
        (r#"PUT /v1/agent/service/register {"Name":"db"}"#, "service db write"),
        (
            r#"PUT /v1/agent/service/register {"Name":"web","ID":"db"}"#,
            "service web write, service db write",
        ),
        (
            r#"PUT /v1/agent/service/register {"Name":"web","Check":{"CheckID":"disk","TTL":"1s"}}"#,
            "service web write, node a1 write",
        ),
        ("PUT /v1/agent/service/deregister/web-1", "service web write"),
        (r#"PUT /v1/agent/check/register {"Name":"c","TTL":"1s"}"#, "node a1 write"),
        (
            r#"PUT /v1/agent/check/register {"Name":"c","TTL":"1s","ServiceID":"db"}"#,
            "service db write",
        ),
        ("PUT /v1/agent/check/pass/service:db", "service db write"),
        ("PUT /v1/agent/check/fail/disk", "node a1 write"),
        ("PUT /v1/agent/check/deregister/service:db", "service db write"),
        (r#"PUT /v1/catalog/register {"Node":"x","Address":"other"}"#, "node x write"),
        (
            r#"PUT /v1/catalog/register {"Node":"x","Address":"h","Service":{"Service":"web"}}"#,
            "service web write",
        ),
        (
            r#"PUT /v1/catalog/register {"Node":"x","Address":"h","Check":{"Name":"c"}}"#,
            "node x write",
        ),
        (
            r#"PUT /v1/catalog/register {"Node":"x","Address":"h","Check":{"Name":"c","ServiceID":"db"}}"#,
            "service db write",
        ),
        (
            r#"PUT /v1/catalog/register {"Node":"x","Address":"h",
                "Service":{"Service":"web","ID":"db"}}"#,
            "service web write, service db write",
        ),
        (r#"PUT /v1/catalog/deregister {"Node":"x"}"#, "node x write"),
    ] {
        let status = |rules: &str| {
            let (method, rest) = request.split_once(' ').unwrap();
            let (target, body) = rest.split_once(' ').unwrap_or((rest, ""));
            let separator = if target.contains('?') { '&' } else { '?' };
            agent(rules).ask(method, &format!("{target}{separator}token=t"), body).status
        };
        assert_eq!(status(needs), 200, "{request}");
        for need in needs.split(", ") {
            let lesser = need.replace("read", "deny").replace("write", "read");
            let others = everything.iter().filter(|it| !need.starts_with(**it));
            let rules: Vec<String> =
                others.map(|it| format!("{it} write")).chain([lesser]).collect();
            assert_eq!(status(&rules.join(", ")), 403, "{request} without {need}");
        }
    }
}

#[test]
fn a_token_has_no_indirect_way_to_write() {
    let mut agent = agent("service_prefix - write, service db deny");
    let store = std::mem::take(&mut agent.site.acl);
    let orphan = r#"{"Node":"x","Address":"h","Check":{"Name":"k","ServiceID":"ghost"}}"#;
    agent.put("/v1/catalog/register", orphan);
    agent.site.acl = store;
    let before = agent.registry.own_version();
    for (target, body, status) in [
        ("agent/service/register", r#"{"Name":"DB","ID":"other"}"#, 403),
        (
            "agent/check/register",
            r#"{"Name":"_node_maintenance","TTL":"9s","ServiceID":"web-1"}"#,
            403,
        ),
        (
            "agent/check/register",
            r#"{"Name":"_service_maintenance:db","TTL":"9s","ServiceID":"web-1"}"#,
            403,
        ),
        (
            "catalog/register",
            r#"{"Node":"x","Address":"h","Check":{"Name":"k","ServiceID":"w"},
                "Service":{"Service":"w"}}"#,
            403,
        ),
        ("catalog/deregister", r#"{"Node":"x","ServiceID":"ghost"}"#, 403),
        ("catalog/register", r#"{"Node":"x","Address":"h"}"#, 200),
    ] {
        assert_eq!(
            agent.ask("PUT", &format!("/v1/{target}?token=t"), body).status,
            status,
            "{body}"
        );
        assert_eq!(agent.registry.own_version(), before, "{body}");
    }
}

#[test]
fn refused_deregistration_changes_nothing() {
    let mut agent = Agent::with_services();
    agent.put("/v1/catalog/register", r#"{"Node":"b","Address":"h","Service":{"Service":"db"}}"#);
    agent.member("b", registry::MembershipState::Alive);
    assert_eq!(agent.ask("PUT", "/v1/catalog/deregister", r#"{"Node":"B"}"#).status, 500);
    assert!(text(&agent.get("/v1/catalog/services")).contains("db"));
    assert_eq!(agent.get("/v1/agent/health/service/name/WEB").status, 200);
}

#[test]
fn lists_contain_only_what_the_token_may_read() {
    let mut agent = agent("node_prefix - read, service_prefix - read");
    let targets = [
        "health/service/db",
        "health/checks/db",
        "health/node/a1",
        "health/state/any",
        "catalog/service/DB",
        "catalog/services",
        "catalog/services?node-meta=rack:r7",
        "catalog/node/a1",
        "catalog/node-services/x",
        "agent/services",
        "agent/checks",
    ];
    let get = |agent: &mut Agent, target: &str| {
        let separator = if target.contains('?') { '&' } else { '?' };
        agent.get(&format!("/v1/{target}{separator}token=t"))
    };
    // The first round also fills the cache.
    targets.iter().for_each(|it| assert!(text(&get(&mut agent, it)).contains("db"), "{it}"));
    allow(&mut agent, "node_prefix - read, service_prefix - read, service db deny");
    targets.iter().for_each(|it| assert!(!text(&get(&mut agent, it)).contains("db"), "{it}"));
    for _ in 0..2 {
        let response = get(&mut agent, "catalog/services");
        assert!(text(&response).contains("web"));
        assert_eq!(response.header("X-Consul-Results-Filtered-By-ACLs"), Some("true"));
    }
    allow(&mut agent, "node x read, service_prefix - read");
    for target in [
        "health/service/db",
        "health/node/a1",
        "health/state/any",
        "catalog/nodes",
        "catalog/node/a1",
        "agent/members",
        "coordinate/nodes",
    ] {
        assert!(!text(&get(&mut agent, target)).contains("a1"), "{target}");
    }
    assert_eq!(text(&agent.get("/v1/catalog/services")), "{}", "without a token");
    assert_eq!(agent.get("/v1/catalog/services?token=wrong").status, 403);
    assert_eq!(agent.get("/v1/status/leader?token=wrong").status, 200);
}

#[test]
fn keys_and_sessions_are_protected() {
    let agent = agent("key_prefix a/ write, key a/b/secret deny, key_prefix r read");
    let read = |method, target: &str, body: &str| {
        let request = ApiRequest {
            token: Some("t"),
            ..ApiRequest::new(method, target, body.as_bytes()).unwrap()
        };
        EnsembleRequest::parse(&request, &agent.site, Time::ZERO)
            .unwrap()
            .map_err(|response| response.status)
    };
    for (method, target, status) in [
        ("GET", "/v1/kv/r1", None),
        ("GET", "/v1/kv/x", Some(403)),
        ("PUT", "/v1/kv/a/x?acquire=s", None),
        ("PUT", "/v1/kv/r1", Some(403)),
        ("DELETE", "/v1/kv/a/c?recurse", None),
        ("DELETE", "/v1/kv/a/b?recurse", Some(403)),
        ("DELETE", "/v1/kv/a?recurse", Some(403)),
        ("DELETE", "/v1/kv/x?recurse", Some(403)),
        ("PUT", "/v1/session/create", Some(403)),
    ] {
        assert_eq!(read(method, target, "").err(), status, "{method} {target}");
    }
    assert_eq!(read("PUT", "/v1/txn", r#"[{"KV":{"Verb":"delete","Key":"r"}}]"#).err(), Some(409));
    let names = ["a/b/secret", "r1", "x"].map(str::to_owned).to_vec();
    let entries = names
        .iter()
        .map(|key| KeyValueEntry { key: key.clone(), ..KeyValueEntry::default() })
        .collect();
    let outcome = TxnOutcome { names, entries, ..TxnOutcome::default() };
    let list = |target| text(&read("GET", target, "").unwrap().outcome_response(outcome.clone()));
    for body in
        [r#"[{"KV":{"Verb":"get","Key":"x"}}]"#, r#"[{"KV":{"Verb":"get-or-empty","Key":"x"}}]"#]
    {
        let get = read("PUT", "/v1/txn", body).unwrap();
        assert_eq!(text(&get.outcome_response(outcome.clone())).matches("\"Key\"").count(), 1);
    }
    assert_eq!(list("/v1/kv/?keys"), r#"["r1"]"#);
    assert_eq!(list("/v1/kv/?recurse").matches("\"Key\"").count(), 1);
}

#[test]
fn dns_and_bridges_see_only_what_their_token_may_read() {
    let mut store = TokenStore::new(false);
    store.add_token(Some("t"), "test", &[("p", &policy("node a read, service web read"))]);
    store.bridge_secret = Some("t".to_owned());
    let permissions = store.bridge_permissions();
    assert!(permissions.unwrap().can_see("a", Some("web")));
    assert!(!permissions.unwrap().can_see("b", Some("web")));
    assert!(!permissions.unwrap().can_see("a", Some("db")));
    assert!(!store.rules_for_token(&store.token_id(Some("revoked"))).can_see("a", None));
}

#[test]
fn sessions_and_key_lists_have_their_own_rules() {
    let mut agent =
        agent("session n1 write, session n2 read, key_prefix l list, key_prefix r read");
    Arc::make_mut(&mut agent.site.acl).guards_key_lists = true;
    let get = |target: &str| {
        let request =
            ApiRequest { token: Some("t"), ..ApiRequest::new("GET", target, b"").unwrap() };
        EnsembleRequest::parse(&request, &agent.site, Time::ZERO)
            .unwrap()
            .map_err(|response| response.status)
    };
    assert_eq!(get("/v1/kv/l?keys").err(), None);
    assert_eq!(get("/v1/kv/r?keys").err(), Some(403));
    let request = get("/v1/session/list").unwrap();
    for (node, may_read, may_change) in
        [("n1", true, true), ("n2", true, false), ("n3", false, false)]
    {
        let session = SessionRecord { node: node.to_owned(), ..SessionRecord::default() };
        assert_eq!(request.authorize_session_change(&session).is_ok(), may_change, "{node}");
        let response = request.sessions_response(1, &[("id".to_owned(), session, 1)]);
        assert_eq!(text(&response).contains(node), may_read, "{node}");
    }
}
