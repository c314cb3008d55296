//! Tests of requests for keys, sessions and locks. They check which task each request is parsed
//! into, and the response.

use super::{Agent, text};
use crate::kv::{KeyValueEntry, Operation, OperationError, SessionRecord, TxnOutcome};
use crate::{
    ApiRequest, ApiResponse, BlockingQueryParams, EnsembleAction, EnsembleRequest, SessionSelector,
};
use base::Time;
use std::time::Duration;

fn read(method: &str, target: &str, body: &str) -> Result<EnsembleRequest, ApiResponse> {
    let request = ApiRequest::new(method, target, body.as_bytes()).unwrap();
    EnsembleRequest::parse(&request, &Agent::new().site, Time::ZERO)
        .expect("it is about what is stored")
}

fn operations(method: &str, target: &str, body: &str) -> Vec<Operation> {
    let action = read(method, target, body).unwrap().task;
    if let EnsembleAction::Operations(operations) = action {
        operations
    } else {
        panic!("{action:?}")
    }
}

fn refused(method: &str, target: &str, body: &str) -> (u16, String) {
    let response = read(method, target, body).unwrap_err();
    (response.status, text(&response))
}

#[test]
fn a_request_becomes_an_operation() {
    let (key, value) = (|| "a/ b".to_owned(), || "v".into());
    let set = |flags, index| Operation::Set { key: key(), value: value(), flags, index };
    let (s1, s2) = ("s1".to_owned(), "s2".to_owned());
    for (method, target, body, expected) in [
        ("GET", "/v1/kv/a/%20b", "", Operation::Get(key())),
        ("GET", "/v1/kv/?recurse", "", Operation::List(String::new())),
        ("GET", "/v1/kv/a?keys&separator=/", "", Operation::Names("a".into())),
        ("PUT", "/v1/kv/a/%20b?flags=7", "v", set(7, None)),
        ("PUT", "/v1/kv/a/%20b?cas=0", "v", set(0, Some(0))),
        (
            "PUT",
            "/v1/kv/a/%20b?acquire=s1",
            "v",
            Operation::Lock { key: key(), value: value(), flags: 0, session: s1 },
        ),
        (
            "PUT",
            "/v1/kv/a/%20b?release=s2",
            "v",
            Operation::Unlock { key: key(), value: value(), flags: 0, session: s2 },
        ),
        ("DELETE", "/v1/kv/a/%20b?cas=9", "", Operation::Delete { key: key(), index: Some(9) }),
        (
            "DELETE",
            "/v1/kv/a?recurse",
            "",
            Operation::DeleteAll { prefix: "a".into(), is_stepwise: true },
        ),
    ] {
        assert_eq!(operations(method, target, body), [expected], "{method} {target}");
    }
}

/// Error responses in the format that clients parse as failed operations.
const SIT: &str = r#"{"Results":null,"Errors":[{"OpIndex":0,"What":"unknown KV verb \"sit\""}]}"#;
const SET: &str = r#"{"Results":null,"Errors":[{"OpIndex":1,"What":"Must provide key"}]}"#;

#[test]
fn invalid_requests_are_rejected() {
    let long = "x".repeat((512 << 10) + 1);
    for (method, target, body, status, start) in [
        ("GET", "/v1/kv/", "", 400, "Missing key name"),
        ("PUT", "/v1/kv/a?cas=1&acquire=s", "", 400, "Conflicting flags: cas, acquire"),
        ("PUT", "/v1/kv/a?flags=-1", "", 400, "Invalid flags"),
        ("PUT", "/v1/kv/a", &long, 413, "Request body is too large. Value exceeds 524288 byte"),
        (
            "GET",
            &format!("/v1/kv/{}", "a/".repeat(65)),
            "",
            413,
            "a key may have at most 4096 bytes",
        ),
        (
            "PUT",
            "/v1/session/create",
            &long[..20_000],
            413,
            "a session must not exceed 16384 bytes",
        ),
        ("POST", "/v1/kv/a", "", 405, "method POST not allowed"),
        ("PUT", "/v1/txn", "{}", 400, "Request decode failed: the body is not a list"),
        ("PUT", "/v1/txn", r#"[{"KV":{"Verb":"sit","Key":"a"}}]"#, 409, SIT),
        ("PUT", "/v1/txn", r#"[{"KV":{"Verb":"get","Key":"a"}},{"KV":{"Verb":"set"}}]"#, 409, SET),
        ("PUT", "/v1/txn", r#"[{"Node":{"Verb":"get"}}]"#, 501, "transactions support only KV"),
        ("PUT", "/v1/session/create", r#"{"TTL":"5s"}"#, 500, "Invalid Session TTL '5000000000'"),
        ("PUT", "/v1/session/create", r#"{"TTL":"soon"}"#, 500, "Session TTL 'soon' invalid"),
        ("PUT", "/v1/session/create", r#"{"Node":"a9"}"#, 500, "Missing node registration"),
        ("PUT", "/v1/session/create", r#"{"Behavior":"x"}"#, 500, "Invalid Behavior setting 'x'"),
        ("PUT", "/v1/session/destroy/", "", 400, "Missing session"),
        ("GET", "/v1/kv/a?dc=west", "", 500, "No path to datacenter"),
    ] {
        let (found, why) = refused(method, target, body);
        assert!(found == status && why.starts_with(start), "{method} {target}: {found} {why}");
    }
}

#[test]
fn a_transaction_has_up_to_128_operations() {
    let get = r#"{"KV":{"Verb":"get-or-empty","Key":"a"}}"#;
    let body = |count| format!("[{}]", vec![get; count].join(","));
    let expected = vec![Operation::GetOrEmpty("a".into()); 128];
    assert_eq!(operations("PUT", "/v1/txn", &body(128)), expected);
    let text = "Transaction contains too many operations (129 > 128)";
    assert_eq!(refused("PUT", "/v1/txn", &body(129)), (413, text.to_owned()));
}

#[test]
fn blocking_query_parameters_are_parsed() {
    let request = read("GET", "/v1/kv/a?index=7&wait=10s&stale", "").unwrap();
    assert_eq!(request.wait, Some(BlockingQueryParams { index: 7, time: Duration::from_secs(10) }));
    assert!(request.is_stale);
}

#[test]
fn max_stale_limits_the_age_that_a_read_accepts() {
    let accepted = |method, query| {
        let request = read(method, &format!("/v1/kv/a?{query}"), "").unwrap();
        [1, 3].map(|seconds| request.accepts_age(Duration::from_secs(seconds)))
    };
    assert_eq!(accepted("GET", "stale"), [true, true]);
    assert_eq!(accepted("GET", "stale&max_stale=0s"), [true, true]);
    assert_eq!(accepted("GET", "stale&max_stale=2s"), [true, false]);
    assert_eq!(accepted("GET", "max_stale=2s"), [true, false]);
    assert_eq!(accepted("GET", "max_stale=-2s"), [false, false]);
    assert_eq!(accepted("PUT", "stale&max_stale=2s"), [false, false]);
    let invalid = (400, "Invalid max_stale value \"x\"".to_owned());
    assert_eq!(refused("GET", "/v1/kv/a?max_stale=x", ""), invalid);
    assert_eq!(refused("GET", "/v1/kv/a?max_stale=2s&consistent", "").0, 400);
}

fn outcome(keys: &[&str]) -> TxnOutcome {
    let entry = |key: &&str| KeyValueEntry {
        key: (*key).to_owned(),
        value: "v".into(),
        flags: 7,
        locks: 2,
        session: "s".to_owned(),
        created: 3,
        modified: 4,
    };
    let names = keys.iter().map(|key| (*key).to_owned()).collect();
    TxnOutcome { entries: keys.iter().map(entry).collect(), names, index: 9, failures: Vec::new() }
}

fn answer(method: &str, target: &str, outcome: &TxnOutcome) -> (u16, String) {
    let response = read(method, target, "[]").unwrap().outcome_response(outcome.clone());
    if method == "GET" {
        assert_eq!(response.header("X-Consul-Index"), Some("9"));
    }
    (response.status, text(&response))
}

#[test]
fn keys_are_shown_as_consul_shows_them() {
    let found = outcome(&["a"]);
    let json = r#"{"LockIndex":2,"Key":"a","Flags":7,"Value":"dg==","Session":"s","CreateIndex":3,"ModifyIndex":4}"#;
    assert_eq!(answer("GET", "/v1/kv/a", &found), (200, format!("[{json}]")));
    assert_eq!(answer("GET", "/v1/kv/a?raw", &found), (200, "v".into()));
    let results = format!(r#"{{"Results":[{{"KV":{json}}}],"Errors":null}}"#);
    assert_eq!(answer("PUT", "/v1/txn", &found), (200, results));
    let nothing = outcome(&[]);
    for target in ["/v1/kv/a", "/v1/kv/a?raw", "/v1/kv/a?recurse", "/v1/kv/a?keys"] {
        assert_eq!(answer("GET", target, &nothing), (404, String::new()), "{target}");
    }
    assert_eq!(answer("GET", "/v1/kv/?keys", &nothing), (200, "[]".into()));
    let names = outcome(&["a", "a/b", "a/b/c", "a/d/e", "a/d/f"]);
    let up_to = answer("GET", "/v1/kv/a?keys&separator=/", &names).1;
    assert_eq!(up_to, r#"["a","a/"]"#);
    assert_eq!(
        answer("GET", "/v1/kv/a/?keys&separator=/", &outcome(&["a/b", "a/d/e"])).1,
        r#"["a/b","a/d/"]"#
    );
}

#[test]
fn failed_operations_are_reported() {
    let mut failed = outcome(&[]);
    failed.failures = vec![(1, OperationError::Refused("stale".into()))];
    assert_eq!(answer("PUT", "/v1/kv/a?cas=1", &failed), (200, "false".into()));
    let errors = r#"{"Results":null,"Errors":[{"OpIndex":1,"What":"stale"}]}"#;
    assert_eq!(answer("PUT", "/v1/txn", &failed), (409, errors.into()));
    failed.failures = vec![(0, OperationError::Invalid("invalid session \"s\"".into()))];
    assert_eq!(answer("PUT", "/v1/kv/a?acquire=s", &failed).0, 500);
}

#[test]
fn a_session_has_consuls_defaults() {
    let create = |body: &str| {
        let action = read("PUT", "/v1/session/create", body).unwrap().task;
        if let EnsembleAction::CreateSession(session) = action {
            session
        } else {
            panic!("{action:?}")
        }
    };
    let usual = create("");
    assert_eq!((usual.delay_ms, &usual.node_checks[..]), (15_000, &["serfHealth".to_owned()][..]));
    for (delay, ms) in [("\"0s\"", 0), ("\"1ms\"", 1), ("5", 5_000), ("\"5m\"", 60_000)] {
        assert_eq!(create(&format!(r#"{{"LockDelay":{delay},"Checks":[]}}"#)).delay_ms, ms);
    }
    assert_eq!(create(r#"{"Name":"m","Colour":"red"}"#).name, "m", "Consul takes it");
    let session = create(r#"{"Name":"n","TTL":"15s","behavior":"delete","checks":[]}"#);
    assert_eq!(session.expiry_timeout(), Some(Duration::from_secs(30)));
    let info = read("GET", "/v1/session/info/s", "").unwrap();
    assert_eq!(info.task, EnsembleAction::Sessions(SessionSelector::Id("s".into())));
    let shown = text(&info.sessions_response(9, &[("s".into(), session, 5)]));
    let expected = r#"[{"ID":"s","Name":"n","Node":"a1","LockDelay":15000000000,"Behavior":"delete","TTL":"15s","NodeChecks":[],"ServiceChecks":null,"CreateIndex":5,"ModifyIndex":5}]"#;
    assert_eq!(shown, expected);
    let renewed = read("PUT", "/v1/session/renew/s", "").unwrap().sessions_response(0, &[]);
    assert_eq!((renewed.status, text(&renewed)), (404, "Session id 's' not found".into()));
    assert_eq!(SessionRecord::default().expiry_timeout(), None);
}
