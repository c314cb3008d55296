//! Sagas that a caller submits in one request.

use super::fixture::{Fixture, Server, soon};
use crate::ServiceLimits;
use quorate_tx::saga::{Call, Saga, SagaClient, SagaError, SagaState, Step};
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use std::time::Duration;

const SAGAS: &str = "/v1/sagas";

/// A saga whose steps `a`, `b` and so on have these bodies in their tries.
pub(super) fn saga(fixture: &Fixture, bodies: &[&str]) -> Value {
    let steps = bodies.iter().zip('a'..).map(|(body, name)| {
        let mut step = fixture.step(&name.to_string(), body);
        step["confirm"] = Value::Null;
        step
    });
    json!({ "steps": steps.collect::<Vec<_>>() })
}

pub(super) async fn submit(server: &Server, saga: &Value) -> String {
    let (status, told) = server.post(SAGAS, saga).await;
    assert_eq!(status, 202, "{told}");
    format!("{SAGAS}/{}", told["id"].as_str().unwrap())
}

/// The actions and steps of the calls so far.
fn calls(fixture: &Fixture) -> String {
    let call = |line: &String| line.split(' ').take(2).collect::<Vec<_>>().join(" ");
    fixture.received_calls().iter().map(call).collect::<Vec<_>>().join(", ")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saga_is_retried_or_compensated_in_reverse() {
    let fixture = Fixture::start();
    let (server, other) = (fixture.server().await, fixture.server().await);
    let mut retried = saga(&fixture, &["1", "third", "1"]);
    retried["steps"][0] = fixture.step("a", "1");
    assert_eq!(other.outcome(&submit(&server, &retried).await).await, "committed");
    assert_eq!(calls(&fixture), "try a, try b, try b, try b, try c, confirm a");

    let refused = submit(&server, &saga(&fixture, &["1", "refuse", "1"])).await;
    assert_eq!(other.outcome(&refused).await, "aborted");
    assert!(other.get(&refused).await.1["reason"].as_str().unwrap().starts_with("b: 409"));
    assert_eq!(calls(&fixture), "try a, try b, cancel b, cancel a");

    fixture.shop.is_broken.store(true, Ordering::Relaxed);
    let mut limited = saga(&fixture, &["fragile", "1"]);
    limited["steps"][0]["try_retries"] = json!(1);
    assert_eq!(other.outcome(&submit(&server, &limited).await).await, "aborted");
    assert_eq!(calls(&fixture), "try a, try a, cancel a");

    let mut late = saga(&fixture, &["fragile"]);
    late["timeout"] = json!(0.3);
    assert_eq!(other.outcome(&submit(&server, &late).await).await, "aborted");
    assert!(calls(&fixture).ends_with("cancel a"));
    let client = fixture.client().await;
    let claims = async || client.children("/quorate/tx/sagas/claims").await.unwrap();
    soon("no claim is left", async || claims().await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_starts_one_saga_until_it_expires() {
    let fixture = Fixture::start();
    let keep_keys = Duration::from_secs(4);
    let limits = ServiceLimits { keep_keys, old_keys: 0, ..ServiceLimits::default() };
    let server = fixture.server_with(fixture.policy(), limits).await;
    let (other, mut order) = (fixture.server().await, saga(&fixture, &["1"]));
    order["key"] = json!("order 77");
    let (first, second) = tokio::join!(submit(&server, &order), submit(&server, &order));
    assert_eq!((other.outcome(&first).await, &second), (json!("committed"), &first));
    let (_, told) = other.post(SAGAS, &order).await;
    assert_eq!((&told["repeated"], &told["state"]), (&json!(true), &json!("committed")));
    assert_eq!(calls(&fixture), "try a");
    soon("the outcome expires", async || other.get(&first).await.0 == 404).await;
    assert_ne!(submit(&server, &order).await, first, "a barrier would skip the steps");
}

#[tokio::test(flavor = "multi_thread")]
async fn another_server_continues_a_saga_whose_server_hangs() {
    let fixture = Fixture::start();
    let (server, mut order) = (fixture.server().await, saga(&fixture, &["1", "hang", "1"]));
    order["steps"][1]["timeout"] = json!(3_600);
    let id = submit(&server, &order).await;
    fixture.wait_for_call("try b").await;
    assert_eq!(calls(&fixture), "try a, try b");
    let other = fixture.server().await;
    fixture.expire_sessions().await;
    fixture.wait_for_call("try b").await;
    assert_eq!(
        (calls(&fixture), &other.get(&id).await.1["state"]),
        ("try b".to_owned(), &json!("running"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_and_gives_up_the_stuck_steps_of_a_saga() {
    let fixture = Fixture::start();
    let (server, mut order) = (fixture.server().await, saga(&fixture, &["fragile", "refuse"]));
    fixture.shop.is_broken.store(true, Ordering::Relaxed);
    order["steps"][0]["cancel"]["body"] = json!("fragile");
    let id = submit(&server, &order).await;
    for (action, state, verbs) in
        [("try", "running", ["give-up", "skip"]), ("cancel", "compensating", ["skip", "give-up"])]
    {
        soon(action, async || server.stuck().await["action"] == action).await;
        assert_eq!(server.get(&id).await.1["state"], state);
        let name = server.stuck().await["transaction"].as_str().unwrap().to_owned();
        for (verb, status) in verbs.into_iter().zip([409, 202]) {
            let path = format!("/v1/transactions/{name}/steps/a/{verb}");
            assert_eq!(server.post(&path, &json!({})).await.0, status, "{action} {verb}");
        }
    }
    assert_eq!(server.outcome(&id).await, "aborted");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_sagas_and_too_many_are_refused() {
    let fixture = Fixture::start();
    let limits = ServiceLimits { sagas_max: 1, ..ServiceLimits::default() };
    let server = fixture.server_with(fixture.policy(), limits).await;
    let with = |field: &str, value: Value| {
        let mut order = saga(&fixture, &["1", "1"]);
        order["steps"][1][field] = value;
        order
    };
    for (order, status, text) in [
        (saga(&fixture, &[]), 400, "1 to 100 steps"),
        (with("name", json!("a")), 400, "another step"),
        (with("try", json!({ "url": "http://127.0.0.1:9/do" })), 403, "may not call"),
        (
            with("try", json!({ "url": fixture.url, "headers": { "Cookie": "1" } })),
            400,
            "--secrets",
        ),
        (saga(&fixture, &[&"x".repeat(262_144)]), 400, "262144"),
    ] {
        let (told, answer) = server.post(SAGAS, &order).await;
        assert!(told == status && answer["error"].to_string().contains(text), "{told} {answer}");
    }
    assert_eq!((server.get("/v1/sagas/12-1").await.0, calls(&fixture)), (400, String::new()));
    submit(&server, &saga(&fixture, &["hang"])).await;
    assert_eq!(server.post(SAGAS, &saga(&fixture, &["1"])).await.0, 429);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_cannot_be_reused_for_other_steps() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let [mut first, mut second] = ["1", "2"].map(|body| saga(&fixture, &[body]));
    (first["key"], second["key"]) = (json!("k"), json!("k"));
    assert_eq!(server.outcome(&submit(&server, &first).await).await, "committed");
    let (status, told) = server.post(SAGAS, &second).await;
    assert!(status == 400 && told.to_string().contains("other steps"), "{told}");
    assert_eq!(server.post(SAGAS, &first).await.1["repeated"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abort_or_the_timeout_interrupts_a_try_and_its_backoff() {
    let fixture = Fixture::start();
    let (server, other) = (fixture.server().await, fixture.server().await);
    fixture.shop.is_broken.store(true, Ordering::Relaxed);
    for (body, aborts) in [("hang", true), ("fragile", true), ("hang", false)] {
        let mut order = saga(&fixture, &["1", body, "1"]);
        order["timeout"] = json!(if aborts { 3_600 } else { 3 });
        order["steps"][1]["timeout"] = json!(3_600);
        order["steps"][1]["retry_interval"] = json!(3_600);
        let id = submit(&server, &order).await;
        let steps = async || {
            let steps = server.get(&id).await.1["steps"].clone();
            [0, 1, 2].map(|at| steps[at]["state"].as_str().unwrap_or_default().to_owned())
        };
        fixture.wait_for_call("try b").await;
        if aborts {
            assert_eq!(steps().await, ["succeeded", "trying", "not tried"]);
            assert_eq!(other.post(&format!("{id}/abort"), &json!({})).await.0, 200);
        }
        assert_eq!(other.outcome(&id).await, "aborted", "{body}");
        assert_eq!(calls(&fixture), "try a, try b, cancel b, cancel a");
        soon("the steps", async || steps().await == ["cancelled", "cancelled", "not tried"]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rust_client_submits_sagas_and_fails_over() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let dead = format!("http://127.0.0.1:{}", test_env::free_port());
    let client = SagaClient::new([dead.clone(), format!("http://{}/", server.address)]).unwrap();
    let (call, wait) = (|body| Call::new(&fixture.url, json!(body)), Duration::from_secs(20));
    let step = Step::new("a", call("1")).confirm(call("2")).header("X-Tenant", "north");
    let step = step.timeout(wait).try_retries(1).finish_retries(1).retry_interval(wait);
    let order = Saga::new("order").step(step).timeout(wait);
    let id = client.submit(&order).await.unwrap().id;
    assert_eq!(client.status(&id, wait).await.unwrap().state, SagaState::Committed);
    assert_eq!(client.submit(&order).await.unwrap().id, id);
    assert_eq!(fixture.received_calls(), ["try a north \"1\"", "confirm a north \"2\""]);
    assert!(matches!(client.abort(&id).await, Err(SagaError::Refused(_))));

    let hangs = Step::new("b", call("hang")).cancel(call("1"));
    let id = client.submit(&Saga::new("hangs").step(hangs.clone())).await.unwrap().id;
    client.abort(&id).await.unwrap();
    assert_eq!(client.status(&id, wait).await.unwrap().state, SagaState::Aborted);
    let refused = client.submit(&Saga::new("secret").step(hangs.secret_header("A", "b"))).await;
    assert!(matches!(refused, Err(SagaError::Refused(why)) if why.contains("no secret")));
    let alone = SagaClient::new([dead]).unwrap().retry_timeout(Duration::ZERO);
    assert!(matches!(alone.submit(&order).await, Err(SagaError::Unknown(_))));
}
