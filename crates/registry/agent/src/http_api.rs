//! The agent's HTTP interface: Consul's API plus Quorate's own endpoints.

use crate::centres::{self, Datacenters};
use crate::checking::Checker;
use crate::clock::wall_time;
use crate::definitions::Registration;
use crate::ensemble::Ensemble;
use crate::host::Host;
use crate::waiters::Waiter;
use crate::{noting, peer_requests, rotation, telemetry, why};
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use base::Time;
use consul::{Act, Answer, Api, Cache, GossipMember, Reply, Site, Stored};
use health::{Finding, Input, Origin};
use keyring::Order;
use registry::Presence;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use swim::{State as Health, Swim};
use tokio::sync::Notify;
use web::Express;

/// The HTTP API of an agent.
#[derive(Clone, Debug)]
pub(crate) struct HttpApi(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    host: Host,
    checker: Checker,
    centres: Datacenters,
    /// The storage for keys, sessions and locks, if an ensemble is configured.
    ensemble: Option<Ensemble>,
    http: Mutex<Http>,
    /// Signals that a client has asked the agent to leave.
    leaves: Arc<Notify>,
}

/// The state that all HTTP requests share.
#[derive(Debug)]
struct Http {
    cache: Cache,
    site: Site,
    /// When the member lists were last refreshed: the change counters of the LAN and WAN pools, and
    /// the time in periods of [`MEASURED_EVERY`]. The time is included because round-trip times
    /// change without a membership event.
    listed: Option<(u64, u64, u64)>,
}

impl HttpApi {
    pub(crate) fn new(
        (host, checker, centres): (Host, Checker, Datacenters),
        ensemble: Option<Ensemble>,
        site: Site,
        leaves: Arc<Notify>,
    ) -> HttpApi {
        let http = Mutex::new(Http { cache: Cache::default(), site, listed: None });
        HttpApi(Arc::new(Shared { host, checker, centres, ensemble, http, leaves }))
    }

    /// The routes of the HTTP port.
    pub(crate) fn routes(&self) -> Router {
        Router::new().fallback(serve).with_state(self.clone())
    }

    fn http(&self) -> MutexGuard<'_, Http> {
        self.0.http.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Handles a request. A blocking query completes after a change or a timeout.
    async fn answer(&self, method: &str, target: &str, body: &[u8]) -> Answer {
        let request = match consul::Request::new(method, target, body) {
            Ok(request) => request,
            Err(answer) => return answer,
        };
        if let Some(datacenter) = self.elsewhere(&request) {
            let (method, target) = (method.to_owned(), target.to_owned());
            let asked = peer_requests::Request { method, target, body: body.to_vec().into() };
            if let Some(answer) = self.0.centres.request(datacenter, asked).await {
                return answer;
            }
        }
        self.answer_here(request, None).await
    }

    /// Handles a request that was forwarded from another datacenter.
    pub(crate) async fn answer_for_others(&self, request: &peer_requests::Request) -> Answer {
        let peer_requests::Request { method, target, body } = request;
        match consul::Request::new(method, target, body) {
            Ok(request) => self.answer_here(request, Some(centres::WAIT_MAX)).await,
            Err(answer) => answer,
        }
    }

    /// The datacenter to forward a request to, or `None` if the request is for the local
    /// datacenter. `Some(None)` means that any local gateway can handle the request, because
    /// gateways know all datacenters.
    fn elsewhere<'r>(&self, request: &'r consul::Request<'_>) -> Option<Option<&'r str>> {
        let is_about_all = request.path == DATACENTERS || request.path == KEYRING;
        if is_about_all && self.0.centres.depends_on_gateway() {
            return Some(None);
        }
        let mut query = request.query.iter();
        let (_, datacenter) = query.find(|(name, _)| name == "dc")?;
        let is_own = datacenter.is_empty() || **datacenter == *self.0.centres.own;
        (!is_own && !request.path.starts_with(AGENT)).then_some(Some(&**datacenter))
    }

    /// If the request has a `seen` token, waits until this agent has the notes that the client has
    /// already seen.
    async fn catch_up(&self, request: &consul::Request<'_>) -> Result<(), (u16, String)> {
        match noting::seen(request)? {
            Some(seen) => noting::catch_up(&self.0.host, &seen).await,
            None => Ok(()),
        }
    }

    /// Handles a request in the local datacenter. `within` caps the wait of a blocking query.
    async fn answer_here(
        &self,
        mut request: consul::Request<'_>,
        within: Option<Duration>,
    ) -> Answer {
        if let Some(service) = request.path.strip_prefix(WHY) {
            return self.explain(service);
        }
        if request.path == KEYRING {
            return self.rotate(&request).await;
        }
        if request.path == telemetry::PATH {
            let is_text = request.query.iter().any(|(_, value)| value == "prometheus");
            let host = &self.0.host;
            return if is_text {
                plain(200, &telemetry::prometheus(host))
            } else {
                json(&telemetry::json(host))
            };
        }
        if request.path == noting::PATH {
            let told = noting::answer(&self.0.centres, &request).await;
            return told.map_or_else(|(status, why)| plain(status, &why), |told| json(&told));
        }
        if let Err((status, why)) = self.catch_up(&request).await {
            return plain(status, &why);
        }
        let latest = within.map(|within| self.0.host.now() + within);
        if let Some(ensemble) = &self.0.ensemble {
            let stored = Stored::read(&request, &self.http().site, self.0.host.now());
            match stored {
                Some(Ok(mut stored)) => {
                    if let (Some(within), Some(wait)) = (within, &mut stored.wait) {
                        wait.time = wait.time.min(within);
                    }
                    return ensemble.answer(&stored).await;
                }
                Some(Err(answer)) => return answer,
                None => {}
            }
        }
        let mut acts = Vec::new();
        loop {
            match self.ask(&request, &mut acts) {
                Ok(answer) => {
                    let by = if request.is_operators { Origin::Operator } else { Origin::Caller };
                    let refused = self.act(acts, by).err();
                    if request.method != "GET" {
                        self.0.host.save_own().await;
                    }
                    return refused.unwrap_or(answer);
                }
                Err((place, until)) => {
                    let until = latest.map_or(until, |latest| until.min(latest));
                    request.until = Some(until);
                    self.0.host.wait(place, until).await;
                }
            }
        }
    }

    /// Returns the response to a request, or registers the request as waiting for a change.
    fn ask(
        &self,
        request: &consul::Request<'_>,
        acts: &mut Vec<Act>,
    ) -> Result<Answer, (Waiter<'_>, Time)> {
        self.list_members();
        self.0.host.ask_once(|registry, now, out| {
            let mut http = self.http();
            let Http { cache, site, .. } = &mut *http;
            let wall = wall_time();
            let mut api = Api { registry, cache, site, now, wall, out, acts };
            match api.answer(request) {
                Reply::Now(answer) => Ok(answer),
                Reply::Wait { topics, until } => Err((topics, until)),
            }
        })
    }

    /// Registers a definition from a file through the API, as a client would.
    ///
    /// # Errors
    /// The reason, if the definition is rejected.
    pub(crate) async fn register(&self, registration: &Registration) -> Result<(), String> {
        let Registration { target, body } = registration;
        let answer = match consul::Request::new("PUT", target, body.as_bytes()) {
            Ok(request) => {
                let request = consul::Request { is_operators: true, ..request };
                self.answer_here(request, None).await
            }
            Err(answer) => answer,
        };
        let text = || String::from_utf8_lossy(&answer.body).into_owned();
        if answer.status == 200 { Ok(()) } else { Err(text()) }
    }

    /// Explains why each instance of a service is or is not offered to clients. Consul has no
    /// equivalent.
    fn explain(&self, service: &str) -> Answer {
        let wall = u64::try_from(wall_time().0).unwrap_or(0);
        let explained = self
            .0
            .host
            .with_registry(|registry, now, _| why::explain(registry, service, now, wall));
        json(&explained)
    }

    /// Lists the cluster's encryption keys, or installs, activates or removes a key.
    async fn rotate(&self, request: &consul::Request<'_>) -> Answer {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Named {
            key: String,
        }
        if !self.http().site.allowed.membership {
            return plain(403, "Permission denied: clients may not change this agent's keys");
        }
        let order = match (request.method, serde_json::from_slice(request.body)) {
            ("GET", _) => Order::List,
            ("POST", Ok(Named { key })) => Order::Install(key),
            ("PUT", Ok(Named { key })) => Order::Use(key),
            ("DELETE", Ok(Named { key })) => Order::Remove(key),
            ("POST" | "PUT" | "DELETE", Err(error)) => {
                return plain(400, &format!("Request decode failed: {error}"));
            }
            (method, _) => return plain(405, &format!("method {method} not allowed")),
        };
        if self.0.centres.depends_on_gateway() {
            // Changing the keys only locally would cut this datacenter off from the others.
            return plain(500, "no agent with WAN access responds");
        }
        let is_asked = order == Order::List;
        match rotation::rotate(&self.0.centres, order).await {
            Ok(censuses) if is_asked => json(&censuses),
            Ok(_) => plain(200, ""),
            Err(why) => plain(500, &why),
        }
    }

    /// Performs the side effects that the API core cannot perform itself.
    fn act(&self, acts: Vec<Act>, by: Origin) -> Result<(), Answer> {
        for act in acts {
            match act {
                Act::Start(definition) => {
                    let defined = self.0.checker.define(*definition, by);
                    defined.map_err(|error| plain(400, &error.to_string()))?;
                }
                Act::Stop(check) => self.0.checker.remove(check),
                Act::Report { check, status, output } => {
                    let finding = Finding { status, output };
                    self.0.checker.tell(Input::Reported { check, finding });
                }
                Act::Join(address) => {
                    tokio::spawn(self.0.host.clone().join(vec![address]));
                }
                Act::JoinWide(address) => {
                    if let Some(wide) = &self.0.centres.wide {
                        tokio::spawn(wide.clone().join(vec![address]));
                    }
                }
                Act::Leave => self.0.leaves.notify_one(),
                Act::ForceLeave(name) => {
                    self.0.host.tell(swim::Input::ForceLeave(name.as_str().into()));
                }
                Act::Reload => {
                    let text = "this agent has no configuration to reload";
                    return Err(plain(501, text));
                }
            }
        }
        Ok(())
    }

    /// Refreshes the cached member lists if they are out of date.
    fn list_members(&self) {
        let Datacenters { site, wide, .. } = &self.0.centres;
        let period = self.0.host.now().0 / MEASURED_EVERY;
        let changes = (site.membership(), wide.as_ref().map_or(0, Host::membership), period);
        if self.http().listed == Some(changes) {
            return;
        }
        // Lock order: registry queries take the host's lock and then the HTTP lock, so the HTTP
        // lock must not be held while the host is queried here.
        let near = site.with_members(members);
        let far = wide.as_ref().map_or_else(Vec::new, |wide| wide.with_members(members));
        let others = self.0.centres.others().into_iter().collect();
        let mut distances = site.with_members(distances);
        if let Some(wide) = wide {
            distances.extend(wide.with_members(self::distances));
        }
        let mut http = self.http();
        let site = &mut http.site;
        (site.members, site.wide, site.others, site.distances) = (near, far, others, distances);
        http.listed = Some(changes);
    }
}

fn json<T: Serialize>(value: &T) -> Answer {
    let body = serde_json::to_vec(value).expect("all keys are texts");
    let headers = vec![(CONTENT_TYPE, "application/json".into())];
    Answer { status: 200, headers, body: body.into() }
}

/// A plain text response.
fn plain(status: u16, text: &str) -> Answer {
    let headers = vec![(CONTENT_TYPE, "text/plain; charset=utf-8".into())];
    Answer { status, headers, body: text.to_owned().into() }
}

/// The fast path for service reads, which are simple and make up most of an agent's requests.
impl Express for HttpApi {
    fn answer(&self, target: &str, reply: &mut web::Reply) -> bool {
        if !SIMPLE.iter().any(|start| target.starts_with(start)) {
            return false;
        }
        let Ok(request) = consul::Request::new("GET", target, b"") else { return false };
        let is_special = |name: &str| name == "seen" || name == "dc";
        if request.query.iter().any(|(name, _)| is_special(name)) {
            return false;
        }
        match self.ask(&request, &mut Vec::new()) {
            // A large response is better sent from the cache without a copy.
            Ok(answer) if answer.body.len() <= COPIED_MAX => {
                let headers = answer.headers.iter().map(|(name, value)| (*name, &**value));
                reply.add(answer.status, headers, &answer.body);
                true
            }
            Ok(_) | Err(_) => false,
        }
    }
}

/// Serves one HTTP request.
async fn serve(State(face): State<HttpApi>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let target = parts.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned();
    let method = parts.method.clone();
    // Drop the remaining request parts now. They keep the connection's buffer allocated, which adds
    // up when thousands of clients are waiting.
    drop(parts);
    let answer = match web::collect(body, BODY_MAX, SILENCE_MAX).await {
        Ok(body) => face.answer(method.as_str(), &target, &body).await,
        Err(error) => plain(413, &error.to_string()),
    };
    let mut response = Response::new(Body::from(answer.body));
    *response.status_mut() =
        StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    for (name, value) in answer.headers {
        if let Ok(value) = value.parse() {
            response.headers_mut().append(name, value);
        }
    }
    response
}

/// The round-trip time to each member.
fn distances(swim: &Swim) -> BTreeMap<String, Duration> {
    let me = &swim.me().name;
    let distance = |seen: swim::Seen| {
        let is_me = seen.record.name == *me;
        let distance = if is_me { Some(Duration::ZERO) } else { seen.round_trip };
        distance.map(|distance| (seen.record.name.to_string(), distance))
    };
    swim.members().filter_map(distance).collect()
}

/// The members as clients see them.
fn members(swim: &Swim) -> Vec<GossipMember> {
    let member = |seen: swim::Seen| {
        let by = seen.silence.as_ref().and_then(|(_, by)| by.first());
        let presence = match seen.state {
            Health::Alive => Presence::Alive,
            Health::Suspect => {
                Presence::Suspect { by: by.map_or_else(String::new, |by| by.to_string()) }
            }
            Health::Dead => Presence::Failed,
            Health::Left => Presence::Left,
        };
        GossipMember {
            name: seen.record.name.to_string(),
            address: seen.record.address.ip().to_string(),
            port: seen.record.address.port(),
            presence,
            tags: centres::tags(&seen),
        }
    };
    swim.members().map(member).collect()
}

const CONTENT_TYPE: &str = "Content-Type";
/// The endpoint of [`HttpApi::explain`]. The service name follows this prefix.
const WHY: &str = "/v1/quorate/why/";
/// The interval at which round-trip times are refreshed, in nanoseconds.
const MEASURED_EVERY: u64 = 10_000_000_000;
/// The path prefixes of the fast path. These requests either complete at once or wait for a change.
const SIMPLE: [&str; 2] = ["/v1/health/", "/v1/catalog/service"];
/// The largest response that the fast path copies, in bytes.
const COPIED_MAX: usize = 32 << 10;
/// Consul's endpoint for the cluster's encryption keys.
const KEYRING: &str = "/v1/operator/keyring";
/// The endpoint that lists all datacenters.
const DATACENTERS: &str = "/v1/catalog/datacenters";
/// Endpoints under this prefix always refer to the local agent, whichever datacenter the client
/// names.
const AGENT: &str = "/v1/agent/";
/// The maximum size of a request body, in bytes. It fits the largest valid service definition.
const BODY_MAX: usize = 1 << 20;
/// How long a client may stall while it sends a request body.
const SILENCE_MAX: Duration = Duration::from_secs(30);
