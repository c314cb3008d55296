//! The API with services that take part. Databases are in `interop/transactions`.

use crate::{Allowed, Calls, Service, routes};
use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use probes::{Call, Trust};
use quorate_client::Client;
use quorate_tx::{Coordinator, Swept};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Runtime;
use web::{Port, Speaks, Web};

/// A server of the API, and a service that notes what it is told.
struct House {
    ensemble: quorate_test::Server,
    _web: Web,
    api: SocketAddr,
    shop: SocketAddr,
    told: Arc<Mutex<Vec<String>>>,
}

fn port() -> Port {
    Port {
        name: "test",
        address: "127.0.0.1".to_owned(),
        port: 0,
        idle_max: Port::IDLE_MAX,
        connections_max: 10,
        speaks: Speaks::Plain,
        access: web::Access::default(),
    }
}

/// Notes the action, the step and the body. It refuses what it is asked to refuse, or has refused it
/// only twice.
async fn shop(
    State(told): State<Arc<Mutex<Vec<String>>>>,
    headers: HeaderMap,
    body: String,
) -> StatusCode {
    let header = |name: &str| headers[name].to_str().unwrap().to_owned();
    let action = header("quorate-action");
    let line = format!("{action} {} {body}", header("quorate-step"));
    let mut told = told.lock().unwrap();
    told.push(line.clone());
    let is_late = body.contains("third") && told.iter().filter(|told| **told == line).count() < 3;
    if body.contains("refuse") || is_late { StatusCode::CONFLICT } else { StatusCode::OK }
}

impl House {
    async fn open() -> House {
        let ensemble = quorate_test::Server::start().unwrap();
        let coordinator = Coordinator::at(ensemble.address()).label("http://tx1.example/");
        let coordinator = coordinator.start().await.unwrap();
        let client = Client::connect(ensemble.address()).await.unwrap();
        let domain = coordinator.domain().await.unwrap();
        let calls = Calls::new(client, "/quorate/tx", domain).await.unwrap();
        let (web, told) = (Web::start().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let service = Router::new().route("/do", post(shop)).with_state(Arc::clone(&told));
        let shop = web.open(port(), service).unwrap();
        let allowed = Allowed::new(&[format!("http://{shop}/do")]).unwrap();
        let service = Service::new(coordinator, BTreeMap::new(), calls, allowed);
        let api = web.open(port(), routes(service)).unwrap();
        House { ensemble, _web: web, api, shop, told }
    }

    async fn say(&self, path: &str, body: &Value) -> (u16, Value) {
        self.ask("POST", path, &body.to_string()).await
    }

    async fn ask(&self, method: &str, path: &str, body: &str) -> (u16, Value) {
        let url = format!("http://{}{path}", self.api);
        let time = Duration::from_secs(20);
        let call = Call { url: &url, method, headers: &[], body, time };
        let (status, text) = probes::call(&call, &Trust::system()).await.unwrap();
        (status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
    }

    async fn begin(&self) -> String {
        let (status, told) = self.say("/v1/transactions", &json!({})).await;
        assert_eq!((status, &told["state"]), (201, &json!("open")), "{told}");
        format!("/v1/transactions/{}", told["id"].as_str().unwrap())
    }

    fn step(&self, name: &str, body: &str) -> Value {
        let request =
            |body: &str| json!({ "url": format!("http://{}/do", self.shop), "body": body });
        json!({ "name": name, "try": request(body), "confirm": request(""), "cancel": request("") })
    }

    fn told(&self) -> Vec<String> {
        std::mem::take(&mut *self.told.lock().unwrap())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn s73_services_confirm_in_their_order_and_cancel_in_the_opposite_one() {
    let house = House::open().await;
    let order = house.begin().await;
    for name in ["stock", "bill"] {
        for _ in 0..2 {
            let (status, told) = house.say(&format!("{order}/steps"), &house.step(name, "1")).await;
            assert_eq!(status, 200, "{told}");
        }
    }
    for _ in 0..10 {
        let (_, told) = house.say(&format!("{order}/commit"), &json!({})).await;
        assert_eq!(told["state"], "committed");
    }
    let expected = ["try stock \"1\"", "try bill \"1\"", "confirm stock \"\"", "confirm bill \"\""];
    assert_eq!(house.told(), expected);

    let order = house.begin().await;
    house.say(&format!("{order}/steps"), &house.step("stock", "1")).await;
    let (status, _) = house.say(&format!("{order}/steps"), &house.step("bill", "refuse")).await;
    assert_eq!(status, 409);
    let (_, told) = house.say(&format!("{order}/commit"), &json!({})).await;
    assert_eq!(told["state"], "aborted");
    assert!(told["reason"].as_str().unwrap().contains("bill: 409"), "{told}");
    let expected =
        ["try stock \"1\"", "try bill \"refuse\"", "cancel bill \"\"", "cancel stock \"\""];
    assert_eq!(house.told(), expected);
    let client = Client::connect(house.ensemble.address()).await.unwrap();
    assert_eq!(client.children("/quorate/tx/calls").await.unwrap(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn s74_a_service_is_told_to_cancel_until_it_does_and_the_ones_before_it_wait() {
    let house = House::open().await;
    let order = house.begin().await;
    house.say(&format!("{order}/steps"), &house.step("stock", "1")).await;
    let mut bill = house.step("bill", "1");
    bill["cancel"]["body"] = json!("at the third time");
    // s75: two calls at once are one.
    let path = format!("{order}/steps");
    let (one, other) = tokio::join!(house.say(&path, &bill), house.say(&path, &bill));
    assert_eq!((one.0, other.0), (200, 200), "{one:?}, {other:?}");
    assert_eq!(house.told(), ["try stock \"1\"", "try bill \"1\""]);
    let (_, told) = house.say(&format!("{order}/abort"), &json!({})).await;
    assert_eq!(told["state"], "aborted");
    let cancelled = async {
        while !house.told.lock().unwrap().iter().any(|line| line.starts_with("cancel stock")) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(20), cancelled).await.is_ok());
    let bill = "cancel bill \"at the third time\"";
    assert_eq!(house.told(), [bill, bill, bill, "cancel stock \"\""]);
}

#[test]
fn s78_another_server_cancels_what_a_lost_one_has_tried() {
    let lost = Runtime::new().unwrap();
    let house = lost.block_on(async {
        let house = House::open().await;
        let order = house.begin().await;
        house.say(&format!("{order}/steps"), &house.step("stock", "1")).await;
        house
    });
    lost.shutdown_background();
    Runtime::new().unwrap().block_on(async {
        let coordinator = Coordinator::at(house.ensemble.address()).sweep_every(None);
        let coordinator = coordinator.start().await.unwrap();
        let client = Client::connect(house.ensemble.address()).await.unwrap();
        let domain = coordinator.domain().await.unwrap();
        coordinator.add(&Calls::new(client, "/quorate/tx", domain).await.unwrap());
        // The server may not have noticed yet that the connection is gone.
        let sweeps = async {
            let mut swept = Swept::default();
            while swept == Swept::default() {
                house.ensemble.skip(Duration::from_secs(60)).unwrap();
                swept = coordinator.sweep().await.unwrap();
            }
            swept.rolled_back
        };
        assert_eq!(tokio::time::timeout(Duration::from_secs(20), sweeps).await, Ok(1));
    });
    assert_eq!(house.told(), ["try stock \"1\"", "cancel stock \"\""]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_wrong_gets_a_clear_error() {
    let house = House::open().await;
    let order = house.begin().await;
    let mut foreign = house.step("stock", "1");
    foreign["cancel"]["url"] = json!("http://127.0.0.1:9/do");
    let cases = [
        (format!("{order}/steps"), foreign, 403, "may not call"),
        (format!("{order}/steps"), json!({ "name": "stock" }), 400, "missing field `try`"),
        (format!("{order}/steps"), house.step("a b", ""), 400, "letters, digits"),
        (format!("{order}/branches"), json!({ "database": "bank" }), 404, "no database"),
        ("/v1/transactions".to_owned(), json!({ "timeout": 1e9 }), 400, "no time of 0 to 3600"),
        ("/v1/transactions".to_owned(), json!({ "timout": 1 }), 400, "unknown field"),
        ("/v1/transactions/999-1/commit".to_owned(), json!({}), 404, "999-1"),
        ("/v1/transactions/x/commit".to_owned(), json!({}), 400, "no name of a transaction"),
    ];
    for (path, body, status, text) in cases {
        let (told, answer) = house.say(&path, &body).await;
        let error = answer["error"].as_str().unwrap_or_default().to_owned();
        assert!(told == status && error.contains(text), "{path} {body}: {told} {answer}");
    }
    assert_eq!(house.told(), Vec::<String>::new(), "nobody was called");
    house.say(&format!("{order}/abort"), &json!({})).await;
    let (status, told) = house.say(&format!("{order}/steps"), &house.step("late", "")).await;
    assert_eq!((status, &told["ended"]["state"]), (409, &json!("aborted")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_whose_client_is_silent_is_rolled_back_in_time() {
    let house = House::open().await;
    let (_, told) = house.say("/v1/transactions", &json!({ "timeout": 0.3 })).await;
    let path = format!("/v1/transactions/{}", told["id"].as_str().unwrap());
    house.say(&format!("{path}/steps"), &house.step("stock", "1")).await;
    let (_, told) = house.ask("GET", &format!("{path}?wait=20"), "").await;
    assert_eq!(told["state"], "aborted");
    assert_eq!(house.told(), ["try stock \"1\"", "cancel stock \"\""]);
    let (_, text) = house.ask("GET", "/metrics", "").await;
    assert!(text.as_str().unwrap().contains("quorate_tx_aborted_total 1\n"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_repeats_itself_has_one_transaction() {
    let house = House::open().await;
    let begin = async || house.say("/v1/transactions", &json!({ "key": "order 77" })).await.1;
    let first = begin().await;
    assert_eq!(begin().await["id"], first["id"]);
    house
        .say(&format!("/v1/transactions/{}/abort", first["id"].as_str().unwrap()), &json!({}))
        .await;
    assert_eq!(begin().await["state"], "aborted");
    // Another server says who has it.
    let other = Coordinator::at(house.ensemble.address()).label("http://tx2.example");
    let other = other.start().await.unwrap();
    let elsewhere = other.begin(Duration::from_secs(9)).await.unwrap();
    let path = format!("/v1/transactions/{}/commit", elsewhere.id());
    let (status, told) = house.say(&path, &json!({})).await;
    assert_eq!((status, &told["server"]), (421, &json!("http://tx2.example")));
}

#[test]
fn the_description_has_all_routes() {
    let text: Value = serde_json::from_str(include_str!("../openapi.json")).unwrap();
    let source = include_str!("routes.rs");
    let paths = source.lines().filter_map(|line| line.trim().strip_prefix(".route(\""));
    let paths = paths.map(|line| line.split('"').next().unwrap());
    let described = text["paths"].as_object().unwrap();
    let missing: Vec<&str> = paths.filter(|path| !described.contains_key(*path)).collect();
    assert_eq!(missing, ["/openapi.json", "/metrics"]);
}
