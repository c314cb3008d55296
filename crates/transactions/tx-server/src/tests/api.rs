//! Errors, limits, and the OpenAPI description.

use super::fixture::{Fixture, OPENAPI};
use crate::ServiceLimits;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_get_clear_errors() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let order = server.begin().await;
    let with = |field: &str, value| {
        let mut step = fixture.step("stock", "1");
        step[field] = value;
        step
    };
    let steps = format!("{order}/steps");
    let begin = "/v1/transactions";
    let cases = [
        (&*steps, with("cancel", json!({ "url": "http://127.0.0.1:9/do" })), 403, "may not call"),
        (&steps, json!({ "name": "stock" }), 400, "missing field `try`"),
        (&steps, fixture.step("a b", ""), 400, "letters, digits"),
        (&steps, with("after", json!(["a"])), 400, "unknown field `after`"),
        (&steps, with("timeout", json!(0)), 400, "timeout"),
        (&steps, with("retry_interval", json!(-1)), 400, "retry_interval"),
        (&steps, with("headers", json!({ "Host": "other" })), 400, "the server sets"),
        (&steps, with("headers", json!({ "Quorate-Action": "cancel" })), 400, "the server sets"),
        (&steps, with("headers", json!({ "X-A": "1\r\nX-B: 2" })), 400, "invalid characters"),
        (&steps, with("headers", json!({ "X-A": 1 })), 400, "must be a string"),
        (&steps, with("headers", json!({ "X-Api-Key": "s3cret" })), 400, "--secrets"),
        (&steps, with("headers", json!({ "X-A": { "secret": "none" } })), 403, "no secret"),
        (
            &steps,
            with("cancel", json!({ "url": fixture.url, "body": "x".repeat(262_144) })),
            400,
            "262144",
        ),
        (&format!("{steps}/stock/retry"), json!({}), 404, "no step"),
        (&format!("{order}/branches"), json!({ "database": "bank" }), 404, "not a database"),
        (begin, json!({ "timeout": 3_601 }), 400, "not a duration between 0 and 3600"),
        (begin, json!({ "timout": 1 }), 400, "unknown field"),
        (begin, json!({ "key": "k".repeat(201) }), 400, "200 bytes"),
        (begin, json!({ "key": "" }), 400, "must not be empty"),
        (begin, json!({ "retry": true }), 400, "needs a key"),
        (&format!("{order}/commit"), json!({ "withdraw": "bank" }), 400, "invalid body"),
        ("/v1/transactions/999-1/commit", json!({}), 404, "999-1"),
        ("/v1/transactions/x/commit", json!({}), 400, "not a transaction name"),
    ];
    for (path, body, status, text) in cases {
        let (told, answer) = server.post(path, &body).await;
        let error = answer["error"].as_str().unwrap_or_default();
        assert!(told == status && error.contains(text), "{path} {text}: {told} {answer}");
    }
    for wait in ["61", "soon"] {
        let (status, answer) = server.get(&format!("{order}?wait={wait}")).await;
        assert!(status == 400 && answer["error"].is_string(), "{answer}");
    }
    assert_eq!(server.ask("POST", begin, &" ".repeat((2 << 20) + 1)).await.0, 413);
    assert_eq!(fixture.received_calls(), Vec::<String>::new(), "no service was called");
    assert_eq!(server.end(&order, "abort").await, "aborted");
    let (status, told) = server.post(&steps, &fixture.step("late", "")).await;
    assert_eq!((status, &told["ended"]["state"]), (409, &json!("aborted")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_whose_client_is_silent_is_rolled_back_in_time() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let left = server.post("/v1/transactions", &json!({})).await.1["expires_in"].as_f64().unwrap();
    assert!(left > 20.0 && left <= 30.0, "{left}");
    let order = server.begin_with(&json!({ "timeout": 3 })).await;
    // The try request is cut off when the transaction ends, long before the try's own timeout.
    let mut step = fixture.step("stock", "hang");
    step["timeout"] = json!(3_600);
    assert_eq!(server.step(&order, &step).await, 502);
    assert_eq!(server.outcome(&order).await, "aborted");
    assert_eq!(server.end(&order, "commit").await, "aborted");
    fixture.wait_for_call("cancel stock").await;
    assert_eq!(fixture.received_calls(), ["try stock \"hang\"", "cancel stock \"\""]);
    let (_, text) = server.get("/metrics").await;
    assert!(text.as_str().unwrap().contains("quorate_tx_aborted_total 1\n"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_unfinished_transactions_count_towards_the_limit() {
    let fixture = Fixture::start();
    let server = fixture
        .server_with(fixture.policy(), ServiceLimits { open_max: 3, ..ServiceLimits::default() })
        .await;
    for _ in 0..20 {
        assert_eq!(server.end(&server.begin().await, "commit").await, "committed");
    }
    let mut statuses = Vec::new();
    for _ in 0..4 {
        statuses.push(server.post("/v1/transactions", &json!({})).await.0);
    }
    assert_eq!((statuses[0], statuses[3]), (201, 429));
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_need_a_dead_ensemble_get_503() {
    let mut fixture = Fixture::start();
    let server = fixture.server().await;
    let order = server.begin().await;
    fixture.ensemble.stop();
    let (key, step) = (json!({ "key": "k" }), fixture.step("stock", ""));
    let (begun, shown, tried, metrics) = tokio::join!(
        server.post("/v1/transactions", &key),
        server.get("/v1/transactions/999-1"),
        server.step(&order, &step),
        server.get("/metrics"),
    );
    assert_eq!([begun.0, shown.0, tried, metrics.0], [503, 503, 503, 200]);
    // The commit request must end in an abort. The ensemble may have stored the step, so committing
    // could confirm a step that was never tried.
    fixture.ensemble.start_again().unwrap();
    assert_eq!(server.end(&order, "commit").await, "aborted");
}

#[test]
fn openapi_describes_all_routes() {
    let source = include_str!("../api/routes.rs");
    let paths = source.lines().filter_map(|line| line.trim().strip_prefix(".route(\""));
    let paths = paths.map(|line| line.split('"').next().unwrap());
    let described = OPENAPI["paths"].as_object().unwrap();
    let missing: Vec<&str> = paths.filter(|path| !described.contains_key(*path)).collect();
    assert_eq!(missing, ["/openapi.json", "/metrics"]);
}
