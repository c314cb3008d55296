//! The endpoints for KV keys, sessions and locks. Consul stores this data in its servers; Quorate
//! stores it in an ensemble.
//!
//! [`Stored::read`] parses a request into a task, the host program executes the task, and the
//! methods of [`Stored`] build the response. The host program owns the connection to the ensemble.

mod keys;
mod sessions;
mod shapes;
mod transactions;

use crate::acl::{Access, Resource, Rules};
use crate::api::{json, spread};
use crate::contract::{Answer, Request};
use crate::kv::{KEY_MAX_BYTES, Layout, Operation, SLASHES_MAX, Session};
use crate::options::Options;
use crate::refusal::Refusal;
use crate::site::Site;
use base::Time;
use serde::Serialize;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

/// A request that only an ensemble can serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The task to execute.
    pub task: Task,
    /// Set if the request is a blocking query.
    pub wait: Option<Wait>,
    /// Whether the client accepts possibly stale data from a single server.
    pub is_stale: bool,
    /// What the request's token may do.
    pub rules: Arc<Rules>,
    form: Form,
    is_pretty: bool,
}

/// The work that a request needs from the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Apply these operations atomically. Respond with [`Stored::outcome`].
    Operations(Vec<Operation>),
    /// Create a session. Respond with [`Stored::created`].
    CreateSession(Session),
    /// End the session with this id. Call [`Stored::may_change`] first, and respond with
    /// [`Stored::ended`].
    EndSession(String),
    /// Renew the session with this id. Call [`Stored::may_change`] first, and respond with
    /// [`Stored::sessions`].
    RenewSession(String),
    /// List the selected sessions. Respond with [`Stored::sessions`].
    Sessions(Which),
}

/// Which sessions to list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Which {
    /// All sessions.
    All,
    /// The session with this id.
    Id(String),
    /// The sessions of this host.
    Node(String),
}

/// The parameters of a blocking query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The index that the client already has. The query blocks until the result has a higher index.
    pub index: u64,
    /// How long the query may block.
    pub time: Duration,
}

/// The format of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Form {
    /// Keys in JSON.
    Entries,
    /// The raw value.
    Value,
    /// Key names in JSON. Each name is truncated after its first separator. The search for the
    /// separator begins at the byte offset `start`.
    Names {
        start: usize,
        separator: String,
    },
    /// `true` if the write succeeded, and otherwise `false`.
    Success,
    Transaction,
    Sessions,
}

impl Stored {
    /// Parses a request. `None` if its endpoint does not need an ensemble.
    #[must_use]
    pub fn read(request: &Request<'_>, site: &Site, now: Time) -> Option<Result<Stored, Answer>> {
        let route = ROUTES.iter().find(|route| {
            let rest = request.path.strip_prefix(route.path);
            rest.is_some_and(|rest| rest.is_empty() || route.path.ends_with('/'))
        })?;
        let rest = &request.path[route.path.len()..];
        Some(read(request, route, rest, site, now))
    }

    fn json<T: Serialize + ?Sized>(&self, status: u16, value: &T) -> Answer {
        Answer::json(status, json(value, self.is_pretty))
    }
}

/// Parses a request into its task and response format. The second argument is the rest of the path.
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
    let rules = Arc::clone(site.acl.rules(request.secret())?);
    match &task {
        Task::Operations(operations) => {
            // As in Consul, a `get` of a key that the token may not read does not fail the
            // transaction. The result of that `get` is omitted instead.
            let is_filtered =
                |it: &Operation| form == Form::Transaction && matches!(it, Operation::Get(_));
            for (at, operation) in operations.iter().enumerate().filter(|(_, it)| !is_filtered(it))
            {
                allow(operation, &rules, site).map_err(|refusal| match form {
                    Form::Transaction => transactions::impossible(at, refusal.text),
                    Form::Entries
                    | Form::Value
                    | Form::Names { .. }
                    | Form::Success
                    | Form::Sessions => refusal.answer(),
                })?;
            }
        }
        Task::CreateSession(session) => {
            rules.check(Resource::Session, Access::Write, &session.node)?
        }
        Task::EndSession(_) | Task::RenewSession(_) | Task::Sessions(_) => {}
    }
    let time = spread(options.wait, now);
    let is_stale = options.stale && request.method == "GET";
    let wait = (options.index > 0).then_some(Wait { index: options.index, time });
    Ok(Stored { task, wait, is_stale, rules, form, is_pretty: options.pretty })
}

/// Requires the access that an operation needs. The results of list operations are filtered by
/// access later.
fn allow(operation: &Operation, rules: &Rules, site: &Site) -> Result<(), Refusal> {
    match operation {
        Operation::Set { key, .. }
        | Operation::Lock { key, .. }
        | Operation::Unlock { key, .. }
        | Operation::Delete { key, .. }
        | Operation::Free { key, .. } => rules.require(Resource::Key, Access::Write, key),
        Operation::Get(key)
        | Operation::CheckIndex(key, _)
        | Operation::CheckSession(key, _)
        | Operation::CheckAbsent(key) => rules.require(Resource::Key, Access::Read, key),
        Operation::List(prefix) | Operation::Names(prefix) if site.acl.guards_key_lists => {
            rules.require(Resource::Key, Access::List, prefix)
        }
        Operation::List(_) | Operation::Names(_) => Ok(()),
        Operation::DeleteAll { prefix, .. } => rules.require_all_keys(prefix),
    }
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

/// Adds the index and leader headers that clients expect.
fn indexed(mut answer: Answer, index: u64) -> Answer {
    // Report at least 1: a client that passed index 0 back in its next query would never block.
    answer.headers.push(("X-Consul-Index", Cow::Owned(index.max(1).to_string())));
    led(answer)
}

fn led(mut answer: Answer) -> Answer {
    answer.headers.push(("X-Consul-KnownLeader", Cow::Borrowed("true")));
    answer.headers.push(("X-Consul-LastContact", Cow::Borrowed("0")));
    answer
}

/// The error for an oversized value, in Consul's wording.
fn too_large(length: usize) -> Answer {
    let text = format!("Request body({length} bytes) too large, max size: {VALUE_MAX} bytes.");
    Answer::text(413, &text)
}

/// Rejects a key or prefix that exceeds the limits.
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

/// The maximum size of a value, in bytes, as in Consul.
const VALUE_MAX: usize = 512 << 10;
