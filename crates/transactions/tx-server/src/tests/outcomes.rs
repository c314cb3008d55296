//! Outcomes and idempotency keys across several servers.

use super::fixture::{Fixture, soon};
use crate::ServiceLimits;
use serde_json::json;
use std::time::Duration;

const BEGIN: &str = "/v1/transactions";

#[tokio::test(flavor = "multi_thread")]
async fn any_server_reports_the_outcome() {
    let fixture = Fixture::start();
    let (first, second) = (fixture.server().await, fixture.server().await);
    let [committed, aborted, open] =
        [first.begin().await, first.begin().await, first.begin().await];
    assert_eq!(first.end(&committed, "commit").await, "committed");
    assert_eq!(first.end(&aborted, "abort").await, "aborted");
    let (status, told) = second.post(&format!("{open}/commit"), &json!({})).await;
    assert_eq!((status, &told["server"]), (421, &json!("http://tx0.example")));
    assert_eq!(second.outcome(&committed).await, "committed");
    assert_eq!(second.end(&aborted, "commit").await, "aborted");
    first.coordinator.close(Duration::ZERO).await;
    let third = fixture.server().await;
    for (transaction, state) in [(committed, "committed"), (aborted, "aborted"), (open, "aborted")]
    {
        assert_eq!(third.outcome(&transaction).await, state);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_resolves_when_the_ensemble_answers() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let order = server.begin_with(&json!({ "timeout": 3 })).await;
    server.step(&order, &fixture.step("stock", "1")).await;
    fixture.ensemble.network().hold_answers(true);
    assert_eq!(server.end(&order, "commit").await, "unknown");
    fixture.ensemble.network().hold_answers(false);
    assert_eq!(server.outcome(&order).await, "committed");
    assert_eq!(fixture.received_calls(), ["try stock \"1\"", "confirm stock \"\""]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_has_one_transaction_at_all_servers() {
    let fixture = Fixture::start();
    let (first, second) = (fixture.server().await, fixture.server().await);
    for round in 0..20 {
        let key = json!({ "key": format!("order/{round}") });
        let ((_, one), (_, other)) =
            tokio::join!(first.post(BEGIN, &key), second.post(BEGIN, &key));
        assert_eq!(one["id"], other["id"]);
        assert_ne!(one["repeated"], other["repeated"], "{one} {other}");
    }
    let (key, again) = (json!({ "key": "order 77" }), json!({ "key": "order 77", "retry": true }));
    let order = first.begin_with(&key).await;
    assert_eq!(second.begin_with(&again).await, order);
    first.end(&order, "abort").await;
    assert_eq!(second.post(BEGIN, &key).await.1["state"], "aborted");
    let retried = second.begin_with(&again).await;
    assert_ne!(retried, order);
    second.end(&retried, "commit").await;
    second.coordinator.close(Duration::from_secs(5)).await;
    assert_eq!(first.begin_with(&again).await, retried);
    assert_eq!(first.outcome(&retried).await, "committed");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_limited_and_expire() {
    let fixture = Fixture::start();
    let limits = ServiceLimits {
        keep_keys: Duration::from_secs(1),
        keys_max: 1,
        old_keys: 0,
        ..ServiceLimits::default()
    };
    let server = fixture.server_with(fixture.policy(), limits).await;
    let key = |name: u32| json!({ "key": name.to_string(), "timeout": 600 });
    let oldest = server.begin_with(&key(0)).await;
    server.end(&oldest, "commit").await;
    let mut name = 1;
    while server.post(BEGIN, &key(name)).await.0 != 429 {
        name += 1;
        assert!(name <= 256, "there is no limit");
    }
    assert_eq!(server.begin_with(&key(0)).await, oldest, "a full table forgets nothing");
    // Advance the clock in small steps, so that the session survives.
    let has_expired = async || {
        fixture.ensemble.skip(Duration::from_secs(3)).unwrap();
        server.post(BEGIN, &key(0)).await.1["repeated"].is_null()
    };
    soon("the key expires", has_expired).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_outlast_their_minimum_by_default() {
    let fixture = Fixture::start();
    let first = fixture.server().await;
    let block = json!({ "key": "order 77", "retry": true });
    let saga = json!({ "key": "order 77", "steps": [fixture.step("pay", "1")] });
    let order = first.begin_with(&block).await;
    first.end(&order, "commit").await;
    let id = first.post("/v1/sagas", &saga).await.1["id"].clone();
    assert_eq!(first.outcome(&format!("/v1/sagas/{}", id.as_str().unwrap())).await, "committed");
    first.coordinator.close(Duration::from_secs(5)).await;
    fixture.received_calls();

    // Each server checks for old keys and outcomes when it starts. The first one only notes that
    // the process has ended.
    for _ in 0..2 {
        fixture.ensemble.skip(Duration::from_hours(21 * 24)).unwrap();
        let server = fixture.server().await;
        let oldest = async || server.metric("oldest_key_seconds{kind=\"transaction\"}").await;
        soon("the keys are checked", async || oldest().await > Some(0)).await;
        assert_eq!(server.begin_with(&block).await, order);
        assert_eq!(server.post("/v1/sagas", &saga).await.1["id"], id);
    }
    assert!(fixture.received_calls().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_server_does_not_refer_clients_to_itself() {
    let fixture = Fixture::start();
    let start =
        async || fixture.server_at("http://tx", fixture.policy(), ServiceLimits::default()).await;
    let (before, after) = (start().await, start().await);
    let order = before.begin().await;
    assert_eq!(after.post(&format!("{order}/commit"), &json!({})).await.0, 503);
    assert_eq!(after.get(&order).await.1["state"], "unknown");
    before.coordinator.close(Duration::ZERO).await;
    assert_eq!(after.outcome(&order).await, "aborted");
}
