//! What Consul keeps in its servers, and agents in an ensemble: keys, sessions and locks.
//!
//! [`Stored::read`] says what a request wants, its host does that, and the methods of [`Stored`] make
//! the answer. The host has the connection to the ensemble.

mod keys;
mod sessions;
mod shapes;
mod transactions;

use crate::api::{json, spread};
use crate::contract::{Answer, Request};
use crate::kv::{KEY_MAX_BYTES, Layout, Operation, SLASHES_MAX, Session};
use crate::options::Options;
use crate::refusal::Refusal;
use crate::site::Site;
use base::Time;
use bytes::Bytes;
use serde::Serialize;
use std::borrow::Cow;
use std::time::Duration;

/// A request that only an ensemble can answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// What to do.
    pub task: Task,
    /// If the client waits for a change.
    pub wait: Option<Wait>,
    /// Whether it is content with what one server knows.
    pub is_stale: bool,
    form: Form,
    is_pretty: bool,
}

/// What a request wants of the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// These operations, all or none. [`Stored::outcome`] answers.
    Operations(Vec<Operation>),
    /// A new session. [`Stored::created`] answers.
    CreateSession(Session),
    /// The end of the session with this id. [`Stored::ended`] answers.
    EndSession(String),
    /// A longer life for the session with this id. [`Stored::sessions`] answers.
    RenewSession(String),
    /// All sessions, or some. [`Stored::sessions`] answers.
    Sessions(Which),
}

/// Which sessions a client wants to see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Which {
    /// All.
    All,
    /// The one with this id.
    Id(String),
    /// Those of this host.
    Node(String),
}

/// A client has the answer of an index, and waits for a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// What it has.
    pub index: u64,
    /// For how long it waits.
    pub time: Duration,
}

/// The form of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Form {
    /// Keys in JSON.
    Entries,
    /// A value alone.
    Value,
    /// Names in JSON, each up to the next separator behind so many bytes.
    Names {
        start: usize,
        separator: String,
    },
    /// Whether something was done.
    Success,
    Transaction,
    Sessions,
}

impl Stored {
    /// What a request wants of the ensemble. `None` if it is not about what is kept there.
    #[must_use]
    pub fn read(request: &Request<'_>, site: &Site, now: Time) -> Option<Result<Stored, Answer>> {
        let route = ROUTES.iter().find(|route| {
            let rest = request.path.strip_prefix(route.path);
            rest.is_some_and(|rest| rest.is_empty() || route.path.ends_with('/'))
        })?;
        let rest = &request.path[route.path.len()..];
        Some(read(request, route, rest, site, now))
    }

    /// The answer if the ensemble could not do it. Clients try again at the status 500.
    #[must_use]
    pub fn failed(status: u16, why: &str) -> Answer {
        Answer::text(status, why)
    }

    fn json<T: Serialize + ?Sized>(&self, status: u16, value: &T) -> Answer {
        Answer::json(status, json(value, self.is_pretty))
    }
}

/// Says what a request wants, and how it is answered. What follows the path comes second.
type ReadRequest = fn(&Request<'_>, &str, &Site) -> Result<(Task, Form), Answer>;

/// An endpoint.
pub(crate) struct Route {
    pub(crate) path: &'static str,
    methods: &'static [&'static str],
    read: ReadRequest,
}

fn read(
    request: &Request<'_>,
    route: &Route,
    rest: &str,
    site: &Site,
    now: Time,
) -> Result<Stored, Answer> {
    if !route.methods.contains(&request.method) {
        return Err(Answer::other_method(request.method, route.methods));
    }
    let options = Options::read(request, site).map_err(|refusal| refusal.answer())?;
    let (task, form) = (route.read)(request, rest, site)?;
    let time = spread(options.wait, now);
    let is_stale = options.stale && request.method == "GET";
    let wait = (options.index > 0).then_some(Wait { index: options.index, time });
    Ok(Stored { task, wait, is_stale, form, is_pretty: options.pretty })
}

const fn route(path: &'static str, methods: &'static [&'static str], read: ReadRequest) -> Route {
    Route { path, methods, read }
}

/// All endpoints that need an ensemble.
pub(crate) const ROUTES: &[Route] = &[
    route("/v1/kv/", &["GET", "PUT", "DELETE"], keys::read),
    route("/v1/kv", &["GET", "PUT", "DELETE"], keys::read),
    route("/v1/txn", &["PUT"], transactions::read),
    route("/v1/session/create", &["PUT"], sessions::create),
    route("/v1/session/destroy/", &["PUT"], sessions::destroy),
    route("/v1/session/renew/", &["PUT"], sessions::renew),
    route("/v1/session/info/", &["GET"], sessions::info),
    route("/v1/session/node/", &["GET"], sessions::node),
    route("/v1/session/list", &["GET"], sessions::list),
];

/// Adds the headers that clients expect.
fn indexed(mut answer: Answer, index: u64) -> Answer {
    // With 0 a client would never wait.
    answer.headers.push(("X-Consul-Index", Cow::Owned(index.max(1).to_string())));
    led(answer)
}

fn led(mut answer: Answer) -> Answer {
    answer.headers.push(("X-Consul-KnownLeader", Cow::Borrowed("true")));
    answer.headers.push(("X-Consul-LastContact", Cow::Borrowed("0")));
    answer
}

/// The value is too long, with Consul's words.
fn too_large(length: usize) -> Answer {
    let text = format!("Request body({length} bytes) too large, max size: {VALUE_MAX} bytes.");
    Answer::text(413, &text)
}

/// Refuses a key, or the start of one, that is too long.
fn usable(key: &str) -> Result<String, Answer> {
    if Layout::takes(key) {
        return Ok(key.to_owned());
    }
    let text = format!("a key may have at most {KEY_MAX_BYTES} bytes and {SLASHES_MAX} slashes");
    Err(Answer::text(413, &text))
}

fn bad(text: &str) -> Answer {
    Refusal::bad(text).answer()
}

fn empty() -> Bytes {
    Bytes::new()
}

/// The longest value of a key, in bytes. Consul's limit.
const VALUE_MAX: usize = 512 << 10;
