//! DTM's protocol, with the requests that its SDKs send.

use super::fixture::{Fixture, Server, soon};
use crate::ServiceLimits;
use saga_core::{SagaKind, SagaName};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Returns the status. Checks that the words for which SDKs search are only in the right responses.
async fn send(server: &Server, route: &str, body: &Value) -> u16 {
    let (status, text) =
        server.send("POST", &format!("/api/dtmsvr/{route}"), &body.to_string()).await;
    let words = ["SUCCESS", "FAILURE", "ONGOING"].map(|word| text.contains(word));
    assert_eq!(words, [200, 409, 425].map(|it| status == it), "{status} {text}");
    assert!(serde_json::from_str::<Value>(&text).is_ok(), "{text}");
    status
}

async fn query(server: &Server, gid: &str) -> Value {
    let path = format!("/api/dtmsvr/query?gid={}", web::percent_encode(gid));
    let (status, text) = server.send("GET", &path, "").await;
    assert!(status == 200 && !text.contains("FAILURE"), "{status} {text}");
    serde_json::from_str(&text).unwrap()
}

async fn reaches(server: &Server, gid: &str, status: &str) {
    soon(status, async || query(server, gid).await["transaction"]["status"] == status).await;
}

fn with(mut body: Value, fields: Value) -> Value {
    let Value::Object(fields) = fields else { panic!("{fields} has no fields") };
    body.as_object_mut().unwrap().extend(fields);
    body
}

/// A saga or a message whose steps have these payloads.
fn with_steps(fixture: &Fixture, (mode, gid): (&str, &str), payloads: &[&str]) -> Value {
    let mut step = json!({ "action": fixture.dtm_url() });
    if mode == "saga" {
        step["compensate"] = fixture.dtm_url().into();
    }
    json!({ "gid": gid, "trans_type": mode, "steps": vec![step; payloads.len()], "payloads": payloads })
}

/// The operations and branches of the calls so far.
fn calls(fixture: &Fixture) -> String {
    let call = |line: &String| line.split(' ').take(2).collect::<Vec<_>>().join(" ");
    fixture.received_calls().iter().map(call).collect::<Vec<_>>().join(", ")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saga_gets_dtms_calls_and_is_idempotent() {
    let fixture = Fixture::start();
    let (server, other) = (fixture.server().await, fixture.server().await);
    let gid = "../é&op=x FAILURE";
    let options = json!({ "wait_result": true, "branch_headers": { "Authorization": "Bearer b" } });
    let saga = with(with_steps(&fixture, ("saga", gid), &["not JSON", ""]), options);
    assert_eq!(query(&other, gid).await, json!({ "transaction": null, "branches": [] }));
    assert_eq!(
        [send(&server, "submit", &saga).await, send(&other, "submit", &saga).await],
        [200; 2]
    );
    let expected = [
        format!("action 01 saga {gid} POST Bearer b not JSON"),
        format!("action 02 saga {gid} GET Bearer b "),
    ];
    assert_eq!(fixture.received_calls(), expected);
    let ended =
        json!({ "gid": gid, "trans_type": "saga", "protocol": "http", "status": "succeed" });
    assert_eq!(query(&other, gid).await["transaction"], ended);
    for (route, change) in [
        ("submit", json!({ "payloads": ["1", "2"] })),
        ("abort", json!({})),
        ("prepare", json!({ "trans_type": "tcc", "steps": null })),
    ] {
        assert_eq!(send(&server, route, &with(saga.clone(), change)).await, 409, "{route}");
    }
    let own = json!({ "key": gid, "steps": [fixture.step("a", "1")] });
    assert_eq!(server.post("/v1/sagas", &own).await.1["repeated"], Value::Null, "keys are no gids");
}

#[tokio::test(flavor = "multi_thread")]
async fn statuses_and_words_decide_the_result_of_an_action() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let (succeeds, is_undone) =
        ("action 01, action 02", "action 01, action 02, compensate 02, compensate 01");
    let is_retried = "action 01, action 02, action 02";
    for (first_response, status, expected) in [
        ("200 ok", 200, succeeds),
        ("409 no", 409, is_undone),
        ("200 FAILURE", 409, is_undone),
        ("500 FAILURE", 409, is_undone),
        ("200 long FAILURE", 409, is_undone),
        ("425 wait", 200, is_retried),
        ("409 FAILURE ONGOING", 200, is_retried),
        ("204 ", 200, is_retried),
        ("404 missing", 200, is_retried),
        ("200 cut", 200, is_retried),
    ] {
        let saga = with_steps(
            &fixture,
            ("saga", first_response),
            &["1", &format!("first {first_response}")],
        );
        let saga = with(saga, json!({ "wait_result": true, "retry_interval": 1 }));
        assert_eq!(send(&server, "submit", &saga).await, status, "{first_response}");
        assert_eq!(calls(&fixture), expected, "{first_response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_steps_wait_only_for_their_order() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let custom = json!({ "concurrent": true, "orders": { "2": [1], "3": [0] } }).to_string();
    let saga = with_steps(&fixture, ("saga", "g"), &["hang action", "1", "first 409 no", "1"]);
    let saga =
        with(saga, json!({ "custom_data": custom, "request_timeout": 3_600, "wait_result": true }));
    assert_eq!(send(&server, "submit", &saga).await, 409);
    let calls = calls(&fixture);
    let order = ["action 02", "action 03", "compensate 03", "compensate 02"]
        .map(|it| calls.find(it).unwrap());
    assert!(
        order.is_sorted() && calls.contains("compensate 01") && !calls.contains("04"),
        "{calls}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn any_server_continues_an_open_transaction() {
    let fixture = Fixture::start();
    let (servers, url) = ([fixture.server().await, fixture.server().await], fixture.dtm_url());
    for (mode, end, status, expected) in [
        ("tcc", "submit", "succeed", "confirm 0101, confirm 0101, confirm 01"),
        ("tcc", "abort", "failed", "cancel 0101, cancel 0101, cancel 01"),
        ("xa", "submit", "succeed", "commit 01, commit 0101"),
        ("xa", "abort", "failed", "rollback 0101, rollback 01"),
    ] {
        let gid = format!("{mode} {end}");
        let open = json!({ "gid": gid, "trans_type": mode });
        let branch = |id: &str, data: &str| match mode {
            "tcc" => with(
                open.clone(),
                json!({ "branch_id": id, "confirm": url, "cancel": url, "data": data }),
            ),
            _ => with(open.clone(), json!({ "branch_id": id, "url": url })),
        };
        // A refusal does not end a confirm or cancel.
        let (first, nested) = (branch("01", "1"), branch("0101", "first 409 FAILURE"));
        let opposite = if end == "submit" { "abort" } else { "submit" };
        let requests = [
            ("submit", &open, 409),
            ("registerBranch", &first, 409),
            ("prepare", &open, 200),
            ("prepare", &open, 200),
            ("registerBranch", &first, 200),
            ("registerTccBranch", &first, 200),
            ("/registerXaBranch", &nested, 200),
            (end, &open, 200),
            (end, &open, 200),
            (opposite, &open, 409),
            ("registerBranch", &branch("02", "1"), 409),
            ("prepare", &open, 409),
        ];
        for ((route, body, status), server) in requests.into_iter().zip(servers.iter().cycle()) {
            assert_eq!(send(server, route, body).await, status, "{gid}: {route}");
        }
        reaches(&servers[0], &gid, status).await;
        assert_eq!(calls(&fixture), expected);
        assert_eq!(send(&servers[1], end, &open).await, 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_dead_caller_has_prepared_times_out_or_is_checked_back() {
    let fixture = Fixture::start();
    let (server, url) = (fixture.server().await, fixture.dtm_url());
    let open = json!({ "gid": "tcc", "trans_type": "tcc", "timeout_to_fail": 3 });
    assert_eq!(send(&server, "prepare", &open).await, 200);
    let branch = with(open.clone(), json!({ "branch_id": "01", "cancel": url }));
    assert_eq!(send(&server, "registerBranch", &branch).await, 200);
    assert_eq!(
        send(&server, "registerBranch", &with(branch, json!({ "data": "other" }))).await,
        409
    );
    fixture.expire_sessions().await;
    reaches(&server, "tcc", "failed").await;
    assert_eq!(
        (send(&server, "submit", &open).await, calls(&fixture)),
        (409, "cancel 01".to_owned())
    );
    for (gid, status, expected) in [
        ("first 409 no", "failed", "msg 00"),
        ("first 503 busy", "succeed", "msg 00, msg 00, action 01, action 01"),
    ] {
        let message = with_steps(&fixture, ("msg", gid), &["first 409 a message is repeated"]);
        let message = with(message, json!({ "query_prepared": url, "timeout_to_fail": 1 }));
        assert_eq!(send(&server, "prepare", &message).await, 200);
        reaches(&server, gid, status).await;
        assert_eq!(calls(&fixture), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_finds_and_aborts_a_saga_by_its_gid() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    fixture.shop.is_broken.store(true, Ordering::Relaxed);
    let saga = with_steps(&fixture, ("saga", "order7"), &["1", "fragile action"]);
    let saga =
        with(saga, json!({ "wait_result": true, "branch_headers": { "X-Token": "s3cret" } }));
    assert_eq!(send(&server, "submit", &saga).await, 425, "it may still commit");
    let shown = query(&server, "order7").await;
    let states = [0, 1].map(|at| shown["branches"][at]["status"].clone());
    assert_eq!(
        (&shown["transaction"]["status"], states),
        (&json!("submitted"), [json!("succeed"), json!("prepared")])
    );
    let found = server.get("/v1/search?text=order7").await.1[0].clone();
    let (id, doubts) = (found["id"].as_str().unwrap(), server.get("/v1/in-doubt").await.1);
    assert_eq!([&doubts["steps"][0]["step"], &doubts["transactions"][id]["gid"]], ["02", "order7"]);
    assert!(!format!("{doubts} {shown} {found}").contains("s3cret"));
    assert_eq!(server.post(&format!("/v1/sagas/{id}/abort"), &json!({})).await.0, 200);
    reaches(&server, "order7", "failed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_allowlist_and_the_limits_apply() {
    let fixture = Fixture::start();
    let limits = ServiceLimits { sagas_max: 1, ..ServiceLimits::default() };
    let server = fixture.server_with(fixture.policy(), limits).await;
    let (message, other) =
        (with_steps(&fixture, ("msg", "m"), &["1"]), "http://127.0.0.1:9/FAILURE");
    let open = json!({ "gid": "t", "trans_type": "tcc" });
    let branch = |fields| with(with(open.clone(), json!({ "branch_id": "01" })), fields);
    for (route, body, status) in [
        ("submit", with(message.clone(), json!({ "steps": [{ "action": other }] })), 403),
        ("prepare", with(message.clone(), json!({ "query_prepared": other })), 403),
        ("submit", with(message.clone(), json!({ "payloads": ["x".repeat(262_144)] })), 400),
        ("submit", with(message.clone(), json!({ "wait_result": "FAILURE" })), 400),
        ("prepare", with(open.clone(), json!({ "branch_headers": { "Host": "a" } })), 400),
        ("abort", open.clone(), 404),
        ("prepare", open.clone(), 200),
        ("registerBranch", branch(json!({ "cancel": other })), 403),
        ("registerBranch", branch(json!({ "data": "x".repeat(262_144) })), 400),
        ("submit", message.clone(), 429),
        ("prepareWorkflow", open.clone(), 501),
    ] {
        assert_eq!(send(&server, route, &body).await, status, "{route}");
    }
    assert_eq!(calls(&fixture), "");
    let new_gid = async |path| server.send("GET", path, "").await.1;
    let gids = [new_gid("/api/dtmsvr/newGid").await, new_gid("/token/t/api/dtmsvr/newGid").await];
    assert!(
        gids[0] != gids[1]
            && gids.iter().all(|it| it.starts_with(r#"{"dtm_result":"SUCCESS","gid":""#))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_newest_commits_and_aborts_outlast_the_keys() {
    let fixture = Fixture::start();
    let keep_keys = Duration::from_secs(1);
    let limits = ServiceLimits { keep_keys, old_keys: 1, ..ServiceLimits::default() };
    let server = fixture.server_with(fixture.policy(), limits).await;
    let bucket = |gid: &String| Sha256::digest(SagaName::of_key(SagaKind::Dtm, gid).hash)[0];
    let gids: Vec<String> =
        (0..).map(|it: u32| it.to_string()).filter(|gid| bucket(gid) == 0).take(3).collect();
    let submit = async |gid: &str, payload| {
        let saga = with_steps(&fixture, ("saga", gid), &[payload]);
        send(&server, "submit", &with(saga, json!({ "wait_result": true }))).await
    };
    for (gid, (payload, status)) in gids.iter().zip([("first 409 no", 409), ("1", 200), ("1", 200)])
    {
        assert_eq!(submit(gid, payload).await, status);
        fixture.ensemble.skip(Duration::from_secs(2)).unwrap();
    }
    let has_expired = async || {
        fixture.ensemble.skip(Duration::from_secs(3)).unwrap();
        query(&server, &gids[1]).await["transaction"].is_null()
    };
    soon("the older commit expires", has_expired).await;
    fixture.received_calls();
    assert_eq!([submit(&gids[0], "first 409 no").await, submit(&gids[2], "1").await], [409, 200]);
    assert_eq!(calls(&fixture), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn urls_and_headers_may_have_any_letters() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let saga = |url: &str| {
        let fields = json!({
            "wait_result": true,
            "steps": [{ "action": url }],
            "branch_headers": { "Authorization": "José" },
        });
        with(with_steps(&fixture, ("saga", "g"), &["1"]), fields)
    };
    let with_password = saga(&fixture.dtm_url().replace("://", "://me:s3cret@")).to_string();
    let (status, text) = server.send("POST", "/api/dtmsvr/submit", &with_password).await;
    assert!(status == 400 && text.contains("Authorization") && !text.contains("s3cret"), "{text}");
    assert_eq!(
        send(&server, "submit", &saga(&format!("{}?city=北京", fixture.dtm_url()))).await,
        200
    );
    assert_eq!(fixture.received_calls(), ["action 01 saga g POST José 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_survives_a_lost_connection_to_the_ensemble() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let network = fixture.ensemble.network();
    network.delay(Duration::from_millis(20));
    // The cuts hit the request's reads and its write at different points.
    for number in 0..12 {
        let saga = with_steps(&fixture, ("saga", &number.to_string()), &["1"]);
        let cut = async {
            tokio::time::sleep(Duration::from_millis(25 * number)).await;
            network.cut();
        };
        assert_eq!(tokio::join!(send(&server, "submit", &saga), cut).0, 200, "{number}");
        reaches(&server, &number.to_string(), "succeed").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_sagas() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    for (gid, payload) in [("a", "1"), ("b", "1"), ("c", "first 409 no")] {
        let saga = with_steps(&fixture, ("saga", gid), &[payload]);
        send(&server, "submit", &with(saga, json!({ "wait_result": true }))).await;
    }
    send(&server, "prepare", &with_steps(&fixture, ("msg", "m"), &["1"])).await;
    let has_counts = async || {
        let metrics = server.send("GET", "/metrics", "").await.1;
        let lines = ["committed_total 2", "aborted_total 1", "unfinished 1"];
        lines.iter().all(|line| metrics.contains(&format!("\nquorate_tx_sagas_{line}\n")))
    };
    soon("the metrics count the sagas", has_counts).await;
}
