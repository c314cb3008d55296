//! The test fixture: an ensemble, API servers, and a service that records its calls.

use crate::{
    SecretsFile, ServiceCallPolicy, ServiceCaller, ServiceLimits, TccResource, TransactionService,
    UrlAllowlist, routes,
};
use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{Query, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, post};
use hyper::body::Frame;
use quorate_client::Client;
use quorate_tx::Coordinator;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use web::services::{IdempotentRequest, PooledHttpClient, TlsClientConfigs};
use web::{HttpServer, PortConfig, TlsMode};

pub(super) struct Fixture {
    pub(super) ensemble: quorate_test::Server,
    web: HttpServer,
    pub(super) url: String,
    pub(super) shop: Arc<RecordingService>,
    /// How many API servers were started.
    servers: AtomicUsize,
}

#[derive(Default)]
pub(super) struct RecordingService {
    told: Mutex<Vec<String>>,
    /// While set, the service fails all calls whose body contains the word `fragile`.
    pub(super) is_broken: AtomicBool,
}

pub(super) struct Server {
    pub(super) address: SocketAddr,
    pub(super) service: Arc<TransactionService>,
    pub(super) coordinator: Coordinator,
    caller: PooledHttpClient,
}

pub(super) static OPENAPI: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("../api/openapi.json")).unwrap());

fn port() -> PortConfig {
    PortConfig {
        name: "test",
        address: "127.0.0.1".to_owned(),
        port: 0,
        idle_max: PortConfig::IDLE_MAX,
        connections_max: 400,
        tls_mode: TlsMode::Plain,
        access: web::AccessRules::default(),
    }
}

/// Records the action, the step, the body and two headers. Keywords in the body make the call fail.
async fn serve(
    State(service): State<Arc<RecordingService>>,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, String) {
    let names = ["quorate-action", "quorate-step", "x-tenant", "authorization"];
    let values =
        names.iter().filter_map(|name| str::from_utf8(headers.get(*name)?.as_bytes()).ok());
    let line = values.chain([body.as_str()]).collect::<Vec<_>>().join(" ");
    let count = service.record(&line);
    if body.contains("hang") {
        std::future::pending::<()>().await;
    }
    let is_broken = body.contains("fragile") && service.is_broken.load(Ordering::Relaxed);
    let status = match () {
        () if body.contains("refuse") => StatusCode::CONFLICT,
        () if is_broken || body.contains("third") && count < 3 => StatusCode::INTERNAL_SERVER_ERROR,
        () => StatusCode::OK,
    };
    (status, line)
}

/// Records a call of DTM's protocol. The body, or the `gid` of a check-back, chooses the response:
/// `first STATUS TEXT` for the first call, or `hang action` or `fragile action` for every action.
async fn serve_dtm(
    State(service): State<Arc<RecordingService>>,
    Query(query): Query<BTreeMap<String, String>>,
    (method, headers, body): (Method, HeaderMap, String),
) -> Response {
    let fields = ["op", "branch_id", "trans_type", "gid"].map(|name| query[name].as_str());
    let sent = ["authorization", "x-token"]
        .iter()
        .filter_map(|name| str::from_utf8(headers.get(*name)?.as_bytes()).ok());
    let line: Vec<&str> =
        fields.into_iter().chain([method.as_str()]).chain(sent).chain([&*body]).collect();
    let (line, [op, .., gid]) = (line.join(" "), fields);
    let (count, script) = (service.record(&line), if op == "msg" { gid } else { &body });
    let is_broken = service.is_broken.load(Ordering::Relaxed);
    match script.splitn(3, ' ').collect::<Vec<_>>()[..] {
        ["hang", hanging] if hanging == op => std::future::pending().await,
        ["fragile", failing] if failing == op && is_broken => {
            (StatusCode::BAD_GATEWAY, line).into_response()
        }
        ["first", _, "cut"] if count == 1 => {
            ([("content-length", "100")], Body::new(CutBody(true))).into_response()
        }
        ["first", status, text] if count == 1 && op != "compensate" => {
            let text = text.replace("long", &" ".repeat(100_000));
            (status.parse::<StatusCode>().unwrap(), text).into_response()
        }
        _ => StatusCode::OK.into_response(),
    }
}

/// A body that ends before the length that its response announces.
struct CutBody(bool);

impl HttpBody for CutBody {
    type Data = Bytes;
    type Error = std::io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        Poll::Ready(std::mem::take(&mut self.0).then(|| Ok(Frame::data(Bytes::from_static(b"{")))))
    }
}

impl RecordingService {
    /// Returns how often it has received this call.
    fn record(&self, line: &str) -> usize {
        let mut told = self.told.lock().unwrap();
        told.push(line.to_owned());
        told.iter().filter(|told| *told == line).count()
    }
}

impl Fixture {
    pub(super) fn start() -> Fixture {
        let (server, recording_service) =
            (HttpServer::start().unwrap(), Arc::new(RecordingService::default()));
        let service = Router::new().route("/do", post(serve)).route("/do/dtm", any(serve_dtm));
        let service =
            service.route("/do/other", post(serve)).with_state(Arc::clone(&recording_service));
        let url = format!("http://{}/do", server.open(port(), service).unwrap());
        let ensemble = quorate_test::Server::start().unwrap();
        Fixture {
            ensemble,
            web: server,
            url,
            shop: recording_service,
            servers: AtomicUsize::new(0),
        }
    }

    /// It has a query of its own, which a server must keep apart from DTM's.
    pub(super) fn dtm_url(&self) -> String {
        format!("{}/dtm?tenant=north", self.url)
    }

    pub(super) fn policy(&self) -> ServiceCallPolicy {
        ServiceCallPolicy {
            allowed: UrlAllowlist::new(std::slice::from_ref(&self.url)).unwrap(),
            secrets: SecretsFile::default(),
        }
    }

    pub(super) async fn server(&self) -> Server {
        self.server_with(self.policy(), ServiceLimits::default()).await
    }

    pub(super) async fn server_with(
        &self,
        policy: ServiceCallPolicy,
        limits: ServiceLimits,
    ) -> Server {
        let url = format!("http://tx{}.example", self.servers.fetch_add(1, Ordering::Relaxed));
        self.server_at(&url, policy, limits).await
    }

    pub(super) async fn server_at(
        &self,
        url: &str,
        policy: ServiceCallPolicy,
        limits: ServiceLimits,
    ) -> Server {
        self.server_calling(url, ServiceCaller::new(policy, ServiceCaller::CALLS_MAX), limits).await
    }

    pub(super) async fn server_calling(
        &self,
        url: &str,
        caller: ServiceCaller,
        limits: ServiceLimits,
    ) -> Server {
        let setup = Coordinator::at(self.ensemble.address()).label(url).record_every_outcome();
        let coordinator =
            setup.sweep_every(Some(Duration::from_millis(100))).start().await.unwrap();
        let resource = TccResource::new(coordinator.session(), caller);
        let service =
            TransactionService::new(coordinator.clone(), BTreeMap::new(), resource, limits);
        let address = self.web.open(port(), routes(Arc::clone(&service))).unwrap();
        Server {
            address,
            service,
            coordinator,
            caller: PooledHttpClient::new(TlsClientConfigs::with_system_roots()),
        }
    }

    pub(super) fn step(&self, name: &str, body: &str) -> Value {
        let request = |body: &str| json!({ "url": self.url, "body": body });
        json!({ "name": name, "try": request(body), "confirm": request(""), "cancel": request("") })
    }

    /// The calls that the service has received since the last use of this method.
    pub(super) fn received_calls(&self) -> Vec<String> {
        std::mem::take(&mut *self.shop.told.lock().unwrap())
    }

    pub(super) async fn wait_for_call(&self, start: &str) {
        soon(start, async || {
            self.shop.told.lock().unwrap().iter().any(|line| line.starts_with(start))
        })
        .await;
    }

    pub(super) async fn client(&self) -> Client {
        Client::connect(self.ensemble.address()).await.unwrap()
    }

    /// Expires the sessions of all servers, and waits until they have new ones.
    pub(super) async fn expire_sessions(&self) {
        let live = async || self.client().await.children("/quorate/tx/live").await.unwrap();
        let before = live().await;
        let has_ended = async || {
            self.ensemble.network().refuse(true);
            self.ensemble.network().cut();
            self.ensemble.skip(Duration::from_secs(60)).unwrap();
            self.ensemble.network().refuse(false);
            live().await.iter().all(|name| !before.contains(name))
        };
        soon("the sessions end", has_ended).await;
        soon("the servers are back", async || live().await.len() == before.len()).await;
    }
}

impl Server {
    pub(super) async fn post(&self, path: &str, body: &Value) -> (u16, Value) {
        self.ask("POST", path, &body.to_string()).await
    }

    pub(super) async fn get(&self, path: &str) -> (u16, Value) {
        self.ask("GET", path, "").await
    }

    pub(super) async fn send(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let (url, timeout) = (format!("http://{}{path}", self.address), Duration::from_secs(40));
        let request =
            IdempotentRequest { url: &url, method, headers: &[], secrets: &[], body, timeout };
        self.caller.call(&request).await.unwrap()
    }

    /// Sends a request, and checks that the OpenAPI description lists the response status for this
    /// route.
    pub(super) async fn ask(&self, method: &str, path: &str, body: &str) -> (u16, Value) {
        let (status, text) = self.send(method, path, body).await;
        let mut route: Vec<&str> = path.split('?').next().unwrap().split('/').collect();
        for (at, name) in [(3, "{id}"), (5, "{name}")] {
            route.get_mut(at).into_iter().for_each(|part| *part = name);
        }
        let responses = &OPENAPI["paths"][route.join("/")][method.to_lowercase()]["responses"];
        let is_described = responses[status.to_string()].is_object() || path == "/metrics";
        assert!(is_described, "{method} {path}: {status} {text}");
        (status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
    }

    /// Returns the path of the transaction.
    pub(super) async fn begin_with(&self, body: &Value) -> String {
        let (status, told) = self.post("/v1/transactions", body).await;
        assert_eq!(status, 201, "{told}");
        format!("/v1/transactions/{}", told["id"].as_str().unwrap())
    }

    pub(super) async fn begin(&self) -> String {
        self.begin_with(&json!({})).await
    }

    pub(super) async fn step(&self, transaction: &str, step: &Value) -> u16 {
        self.post(&format!("{transaction}/steps"), step).await.0
    }

    /// Commits or aborts, and returns the state.
    pub(super) async fn end(&self, transaction: &str, verb: &str) -> Value {
        self.post(&format!("{transaction}/{verb}"), &json!({})).await.1["state"].clone()
    }

    /// Waits for a final state.
    pub(super) async fn outcome(&self, transaction: &str) -> Value {
        let (status, body) = self.get(&format!("{transaction}?wait=20")).await;
        assert_eq!(status, 200, "{body}");
        body["state"].clone()
    }

    /// The value of a metric, without the prefix of its name.
    pub(super) async fn metric(&self, name: &str) -> Option<usize> {
        let (_, text) = self.send("GET", "/metrics", "").await;
        let start = format!("quorate_tx_{name} ");
        text.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok())
    }

    pub(super) async fn stuck(&self) -> Value {
        self.get("/v1/in-doubt").await.1["steps"][0].clone()
    }
}

pub(super) async fn soon(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let begun = Instant::now();
    while !holds().await {
        assert!(begun.elapsed() < Duration::from_secs(30), "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
