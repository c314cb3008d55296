//! Sagas that run if and only if their sender commits.

use super::fixture::{Fixture, Server, soon};
use mysql_async::prelude::Queryable;
use quorate_tx::Coordinator;
use quorate_tx::barrier::{CheckBack, MYSQL_TABLE, POSTGRES_TABLE};
use quorate_tx::saga::{Call, MessageError, Saga, SagaClient, SagaState, Step};
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use std::time::Duration;
use test_env::databases::{DatabaseKind, DatabaseServer};

const MESSAGES: &str = "/v1/messages";
const WAIT: Duration = Duration::from_secs(20);

/// A message whose one step has this body and no cancel, with these fields.
fn message(fixture: &Fixture, body: &str, mut fields: Value) -> Value {
    fields["steps"] = json!([{ "name": "ship", "try": { "url": fixture.url, "body": body } }]);
    fields
}

fn check_back(fixture: &Fixture, body: &str, after: f64) -> Value {
    json!({ "check": { "url": fixture.url, "body": body }, "check_after": after })
}

async fn submit(server: &Server, message: &Value) -> String {
    let (status, told) = server.post(MESSAGES, message).await;
    assert_eq!(status, 202, "{told}");
    told["id"].as_str().unwrap().to_owned()
}

async fn outcome(server: &Server, id: &str) -> Value {
    server.outcome(&format!("/v1/sagas/{id}")).await
}

async fn post(server: &Server, path: &str) -> u16 {
    server.post(path, &json!({})).await.0
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_follows_its_transaction_however_that_ends() {
    let fixture = Fixture::start();
    let (server, other) = (fixture.server().await, fixture.server().await);
    for end in ["commit", "abort", "timeout", "crash"] {
        let path =
            server.begin_with(&json!({ "timeout": if end == "timeout" { 3 } else { 600 } })).await;
        let sender = json!({ "transaction": path.rsplit('/').next(), "key": "same" });
        let order = message(&fixture, "1", sender);
        let id = submit(&other, &order).await;
        assert_eq!(submit(&server, &order).await, id);
        assert_eq!(post(&server, &format!("/v1/sagas/{id}/abort")).await, 409);
        assert_eq!(fixture.received_calls(), Vec::<String>::new());
        match end {
            "timeout" => {}
            "crash" => fixture.expire_sessions().await,
            verb => drop(server.end(&path, verb).await),
        }
        let commits = end == "commit";
        assert_eq!(outcome(&other, &id).await, if commits { "committed" } else { "aborted" });
        assert_eq!(fixture.received_calls(), Vec::from_iter(commits.then_some("try ship \"1\"")));
        let late = message(&fixture, "1", json!({ "transaction": path.rsplit('/').next() }));
        assert_eq!(server.post(MESSAGES, &late).await.0, 409);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sender_or_the_check_back_decides_a_message() {
    let fixture = Fixture::start();
    let (server, other) = (fixture.server().await, fixture.server().await);
    for (verb, opposite, state) in
        [("commit", "abort", "committed"), ("abort", "commit", "aborted")]
    {
        let id = submit(&server, &message(&fixture, verb, check_back(&fixture, "", 3_600.0))).await;
        for (verb, status) in [(verb, 200), (opposite, 409), (verb, 200)] {
            assert_eq!(post(&other, &format!("{MESSAGES}/{id}/{verb}")).await, status, "{verb}");
            assert_eq!(outcome(&server, &id).await, state);
        }
    }
    assert_eq!(fixture.received_calls(), ["try ship \"commit\""]);
    for (response, state, calls) in [("third", "committed", 4), ("refuse", "aborted", 1)] {
        let id =
            submit(&server, &message(&fixture, "1", check_back(&fixture, response, 0.2))).await;
        assert_eq!(outcome(&other, &id).await, state);
        let told = fixture.received_calls();
        assert_eq!((&told[0], told.len()), (&format!("check message \"{response}\""), calls));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_back_at_a_wrong_url_drops_no_message() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let wrong = json!({ "check": { "url": format!("{}/missing", fixture.url) }, "check_after": 0 });
    let id = submit(&server, &message(&fixture, "1", wrong)).await;
    soon("it is listed", async || server.stuck().await["action"] == "check").await;
    let named = format!("{}/missing: 404", fixture.url);
    assert!(server.stuck().await["error"].as_str().unwrap().starts_with(&named));
    for verb in ["give-up", "skip"] {
        assert_eq!(
            post(&server, &format!("/v1/transactions/{id}/steps/message/{verb}")).await,
            409
        );
    }
    assert_eq!(post(&server, &format!("{MESSAGES}/{id}/commit")).await, 200);
    assert_eq!(outcome(&server, &id).await, "committed");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_message_with_a_cancel_can_be_compensated() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let mut order = message(&fixture, "refuse", check_back(&fixture, "", 0.0));
    let id = submit(&server, &order).await;
    soon("it is retried", async || server.stuck().await["attempts"].as_u64() > Some(1)).await;
    assert_eq!(post(&server, &format!("/v1/sagas/{id}/abort")).await, 409);
    assert_eq!(post(&server, &format!("/v1/transactions/{id}/steps/ship/give-up")).await, 202);
    assert_eq!(outcome(&server, &id).await, "committed");

    order["timeout"] = json!(2);
    let (status, told) = server.post(MESSAGES, &order).await;
    assert!(status == 400 && told.to_string().contains("no step has a cancel"), "{told}");
    order["steps"][0]["cancel"] = json!({ "url": fixture.url });
    fixture.shop.is_broken.store(true, Ordering::Relaxed);
    for body in ["refuse", "fragile"] {
        order["steps"][0]["try"]["body"] = json!(body);
        let id = submit(&server, &order).await;
        assert_eq!(outcome(&server, &id).await, "aborted");
        assert_eq!(fixture.received_calls().last().unwrap(), "cancel ship null");
        assert_eq!(post(&server, &format!("{MESSAGES}/{id}/commit")).await, 200, "it was released");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_messages_are_refused() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let credential = json!({ "url": fixture.url, "headers": { "Cookie": "1" } });
    for (fields, status, text) in [
        (json!({}), 400, "either transaction or check"),
        (json!({ "transaction": "1-1", "check": { "url": fixture.url } }), 400, "either"),
        (json!({ "transaction": "x" }), 400, "not a transaction name"),
        (json!({ "transaction": "aaaaaaaa/1-1" }), 400, "another ensemble"),
        (json!({ "transaction": "999-1" }), 409, "not in progress"),
        (json!({ "check": { "url": "http://127.0.0.1:9/" } }), 403, "may not call"),
        (json!({ "check": credential }), 400, "--secrets"),
    ] {
        let (told, answer) = server.post(MESSAGES, &message(&fixture, "1", fields)).await;
        assert!(told == status && answer["error"].to_string().contains(text), "{told} {answer}");
    }
}

fn rust_saga(fixture: &Fixture, key: &str) -> Saga {
    Saga::new(key).step(Step::new("ship", Call::new(&fixture.url, json!(key))))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rust_transaction_sends_its_message_only_if_it_commits() {
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let client = SagaClient::new([format!("http://{}", server.address)]).unwrap();
    let setup = || Coordinator::at(fixture.ensemble.address());
    let coordinator = setup().record_every_outcome().start().await.unwrap();
    for (key, state) in [("yes", SagaState::Committed), ("no", SagaState::Aborted)] {
        let mut transaction = coordinator.begin(WAIT).await.unwrap();
        let id =
            client.submit_on_commit(&mut transaction, &rust_saga(&fixture, key)).await.unwrap().id;
        if key == "yes" {
            transaction.commit().await.unwrap();
        } else {
            drop(transaction);
        }
        assert_eq!(client.status(&id, WAIT).await.unwrap().state, state);
    }
    let mut transaction = setup().start().await.unwrap().begin(WAIT).await.unwrap();
    let error =
        client.submit_on_commit(&mut transaction, &rust_saga(&fixture, "")).await.unwrap_err();
    assert!(error.to_string().contains("record_every_outcome"), "{error}");
    assert!(transaction.commit().await.is_err());
    assert_eq!(fixture.received_calls(), ["try ship \"yes\""]);
}

type AnyError = Box<dyn std::error::Error>;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs databases"]
async fn a_local_rust_transaction_sends_its_message_only_if_it_commits() {
    const TABLE: &str = "CREATE TABLE orders (id INT)";
    const INSERT: &str = "INSERT INTO orders VALUES (1)";
    let fixture = Fixture::start();
    let server = fixture.server().await;
    let client = SagaClient::new([format!("http://{}", server.address)]).unwrap();
    let [postgres, mariadb] = [DatabaseKind::Postgres, DatabaseKind::MariaDb]
        .map(|it| DatabaseServer::start(it, &[]).unwrap());
    postgres.run_sql(&format!("{TABLE}; {POSTGRES_TABLE}")).unwrap();
    mariadb.run_sql(&format!("CREATE DATABASE shop; USE shop; {TABLE}; {MYSQL_TABLE}")).unwrap();
    let parameters = postgres.connection_string("postgres");
    let (mut bank, connection) =
        tokio_postgres::connect(&parameters, tokio_postgres::NoTls).await.unwrap();
    tokio::spawn(connection);
    let mut shop = mysql_async::Conn::from_url(mariadb.connection_string("shop")).await.unwrap();
    let check = Call::new(&fixture.url, json!("hang"));
    for is_postgres in [true, false] {
        for case in ["Failed", "Discarded", "Ok", "AlreadyCommitted"] {
            let message =
                client.prepare_message(&rust_saga(&fixture, "key"), &check).await.unwrap();
            let (id, end) =
                (
                    message.id().to_owned(),
                    || if case == "Failed" { Err("no".into()) } else { Ok(()) },
                );
            let check_back = CheckBack::new(&id).unwrap();
            let ask = async |bank: &mut _, shop: &mut _| match is_postgres {
                true => check_back.handle_postgres(bank).await.unwrap(),
                false => check_back.handle_mysql(shop).await.unwrap(),
            };
            if case == "Discarded" {
                assert_eq!(ask(&mut bank, &mut shop).await, 409);
            }
            let result: Result<(), MessageError<AnyError>> = match is_postgres {
                true => {
                    message
                        .commit_postgres(&mut bank, async |it| {
                            it.batch_execute(INSERT).await?;
                            end()
                        })
                        .await
                }
                false => {
                    message
                        .commit_mysql(&mut shop, async |it| {
                            it.query_drop(INSERT).await?;
                            end()
                        })
                        .await
                }
            };
            assert!(format!("{result:?}").contains(case), "{case}: {result:?}");
            let (status, state) =
                if case == "Ok" { (200, SagaState::Committed) } else { (409, SagaState::Aborted) };
            assert_eq!(ask(&mut bank, &mut shop).await, status, "{case}");
            assert_eq!(client.status(&id, WAIT).await.unwrap().state, state, "{case}");
        }
        assert_eq!(fixture.received_calls(), ["try ship \"key\""]);
    }
    assert_eq!(postgres.run_sql("SELECT count(*) FROM orders").unwrap(), "1");
    assert_eq!(mariadb.run_sql("SELECT count(*) FROM shop.orders").unwrap(), "1");
}
