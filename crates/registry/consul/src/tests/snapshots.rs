//! Tests of requests for snapshots, and of how a restore shows in other responses.

use super::{Agent, text};
use crate::acl::{AccessLevel, Policy, TokenStore};
use crate::kv::{
    IndexOffset, KeyValueEntry, Operation, OperationError, SessionRecord, SnapshotOrigin,
    TxnOutcome,
};
use crate::{ApiRequest, EnsembleAction, EnsembleRequest, SnapshotRequest};
use base::Time;

fn parse_stored(method: &str, target: &str, body: &str) -> EnsembleRequest {
    let request = ApiRequest::new(method, target, body.as_bytes()).unwrap();
    EnsembleRequest::parse(&request, &Agent::new().site, Time::ZERO).unwrap().unwrap()
}

#[test]
fn the_method_and_the_parameters_say_what_to_do() {
    let save =
        |is_stale, accepts_incomplete| SnapshotRequest::Save { is_stale, accepts_incomplete };
    for (method, query, expected) in [
        ("GET", "", Ok(save(false, false))),
        ("GET", "?stale", Ok(save(true, false))),
        ("GET", "?incomplete", Ok(save(false, true))),
        ("GET", "?stale&consistent", Err(400)),
        ("PUT", "", Ok(SnapshotRequest::Restore)),
        ("PUT", "?stale", Err(400)),
        ("POST", "", Err(405)),
    ] {
        let target = format!("/v1/snapshot{query}");
        let request = ApiRequest::new(method, &target, b"").unwrap();
        let parsed = SnapshotRequest::parse(&request, &Agent::new().site);
        assert_eq!(parsed.map_err(|response| response.status), expected, "{method} {target}");
    }
}

#[test]
fn a_snapshot_needs_a_management_token_even_if_the_default_is_allow() {
    let mut tokens = TokenStore::new(true);
    for (name, access) in [("root", AccessLevel::Write), ("reader", AccessLevel::Read)] {
        tokens.add_token(Some(name), name, &[("all", &Policy::for_all_resources(access))]);
    }
    let is_allowed = |tokens: &TokenStore, token| {
        let request = ApiRequest { token, ..ApiRequest::new("GET", "/v1/snapshot", b"").unwrap() };
        SnapshotRequest::authorize(&request, tokens).is_ok()
    };
    assert!(is_allowed(&tokens, Some("root")));
    assert!(is_allowed(&TokenStore::default(), None));
    for token in [None, Some("reader"), Some("unknown")] {
        assert!(!is_allowed(&tokens, token), "{token:?}");
    }
}

#[test]
fn a_half_restored_list_is_an_error_and_not_a_missing_key() {
    for (method, target, body) in [
        ("GET", "/v1/kv/a?recurse", ""),
        ("GET", "/v1/kv/?keys", ""),
        ("PUT", "/v1/txn", r#"[{"KV":{"Verb":"get-tree","Key":"a"}}]"#),
    ] {
        let failures = vec![(0, OperationError::HalfRestored)];
        let outcome = TxnOutcome { failures, ..TxnOutcome::default() };
        assert_eq!(parse_stored(method, target, body).outcome_response(outcome).status, 500);
    }
}

#[test]
fn clients_see_and_send_indexes_with_the_offset() {
    let offset = IndexOffset::default().for_restore(1, 100, SnapshotOrigin::OtherStore);
    let index = offset.index(7);
    let parse = |method, target: &str| parse_stored(method, target, "").with_index_offset(offset);

    let entry = KeyValueEntry { created: 7, modified: 7, ..KeyValueEntry::default() };
    let outcome = TxnOutcome { entries: vec![entry], index: 7, ..TxnOutcome::default() };
    let keys = parse("GET", "/v1/kv/a").outcome_response(outcome);
    let session = (String::new(), SessionRecord::default(), 7);
    let sessions = parse("GET", "/v1/session/list").sessions_response(7, &[session]);
    for response in [keys, sessions] {
        assert_eq!(response.header("X-Consul-Index"), Some(&*index.to_string()));
        assert_eq!(text(&response).matches(&format!("Index\":{index}")).count(), 2);
    }

    for (sent, waits_for, requires) in [(index, 7, 7), (7, 0, 1 << 63)] {
        assert_eq!(parse("GET", &format!("/v1/kv/a?index={sent}")).wait.unwrap().index, waits_for);
        let deletion = Operation::Delete { key: "a".into(), index: Some(requires) };
        let task = parse("DELETE", &format!("/v1/kv/a?cas={sent}")).task;
        assert_eq!(task, EnsembleAction::Operations(vec![deletion]));
    }
}
