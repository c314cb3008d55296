//! Answers one request: finds its endpoint, waits for a change if the client wants that, and makes
//! the JSON.

use crate::absent;
use crate::cache::Cache;
use crate::contract::{Act, Answer, Reply, Request};
use crate::filter::{Effort, Field, Filter};
use crate::options::Options;
use crate::refusal::Refusal;
use crate::routes::{self, Found};
use crate::site::Site;
use base::{Time, WallTime};
use bytes::Bytes;
use registry::view::Guard;
use registry::{Registry, Topic};
use serde::Serialize;
use serde_json::ser::{PrettyFormatter, Serializer};
use std::borrow::Cow;
use std::time::Duration;

/// The API for one request. It never blocks, so that one lock around all of it is enough.
///
/// # For its host
///
/// 1. Make a [`Request`] out of each HTTP request, and call [`answer`](Api::answer).
/// 2. Perform the registry's outputs, then the [`Act`]s.
/// 3. Send a [`Reply::Now`]. Keep a [`Reply::Wait`], and ask again as it says.
#[derive(Debug)]
pub struct Api<'a> {
    /// This agent's.
    pub registry: &'a mut Registry,
    /// The same one for all requests.
    pub cache: &'a mut Cache,
    /// This agent, and the others.
    pub site: &'a Site,
    /// By the host's monotonic clock.
    pub now: Time,
    /// Only shown.
    pub wall: WallTime,
    /// What the registry commands.
    pub out: &'a mut Vec<registry::Output>,
    /// What the API commands.
    pub acts: &'a mut Vec<Act>,
}

/// A request on its way to its endpoint.
#[derive(Clone, Debug)]
pub(crate) struct Call<'r> {
    pub(crate) request: &'r Request<'r>,
    /// What follows the endpoint in the path, such as the name of a service.
    pub(crate) rest: &'r str,
    pub(crate) options: Options<'r>,
    pub(crate) effort: Effort,
}

impl Api<'_> {
    /// Answers a request, or says what its client waits for.
    pub fn answer(&mut self, request: &Request<'_>) -> Reply {
        let reply = self.dispatch(request);
        reply.unwrap_or_else(|refusal| Reply::Now(refusal.answer()))
    }

    fn dispatch(&mut self, request: &Request<'_>) -> Result<Reply, Refusal> {
        let (endpoint, rest) = match routes::find(request.method, &request.path) {
            Found::Endpoint(endpoint, rest) => (endpoint, rest),
            Found::OtherMethod(method) => {
                return Ok(Reply::Now(Answer::other_method(request.method, &[method])));
            }
            // Some look here whether anybody answers.
            Found::Nothing if request.path == "/" => {
                return Ok(Reply::Now(Answer::text(200, "Quorate agent")));
            }
            Found::Nothing => {
                let none = || Refusal::new(404, format!("no such endpoint: {}", request.path));
                return Err(absent::why(&request.path).unwrap_or_else(none));
            }
        };
        let options = Options::read(request, self.site)?;
        let call = Call { request, rest, options, effort: Effort::default() };
        let reply = endpoint(self, &call)?;
        call.check_effort()?;
        Ok(reply)
    }

    /// Whether the client waits, since it has the answer of this index already.
    pub(crate) fn wait(
        &self,
        call: &Call<'_>,
        index: u64,
        topics: impl FnOnce() -> Vec<Topic>,
    ) -> Option<Reply> {
        let has = call.options.index;
        // An index that this agent has not reached yet comes from another one.
        if has == 0 || has < index || has > self.registry.index() {
            return None;
        }
        self.wait_for(call, topics)
    }

    /// Whether the client has time left to wait.
    pub(crate) fn wait_for(
        &self,
        call: &Call<'_>,
        topics: impl FnOnce() -> Vec<Topic>,
    ) -> Option<Reply> {
        let until =
            call.request.until.unwrap_or_else(|| self.now + spread(call.options.wait, self.now));
        (until > self.now).then(|| Reply::Wait { topics: topics(), until })
    }

    /// Answers with a body that is the same for each client with this question and index.
    pub(crate) fn shared(
        &mut self,
        call: &Call<'_>,
        index: u64,
        body: impl FnOnce(&mut Self) -> Result<Bytes, Refusal>,
    ) -> Result<Answer, Refusal> {
        let query = call.request.query.iter().map(|(name, value)| (&**name, &**value));
        let query = query.filter(|(name, _)| !WITHOUT_EFFECT.contains(name));
        // Distances change without an index.
        let is_shared = call.options.distances.is_none();
        if is_shared && let Some(body) = self.cache.find(&call.request.path, query, index) {
            return Ok(self.indexed(call, index, body));
        }
        let body = body(self)?;
        call.check_effort()?;
        if is_shared {
            self.cache.keep(index, &body);
        }
        Ok(self.indexed(call, index, body))
    }

    /// An answer with the headers that clients expect wherever they can wait.
    pub(crate) fn indexed(&self, call: &Call<'_>, index: u64, body: Bytes) -> Answer {
        let mut answer = Answer::json(200, body);
        // With 0 a client would never wait.
        let index = Cow::Owned(index.max(1).to_string());
        let mut set = |name, value| answer.headers.push((name, value));
        set("X-Consul-Index", index);
        set("X-Consul-KnownLeader", Cow::Borrowed("true"));
        set("X-Consul-LastContact", Cow::Borrowed("0"));
        set("X-Consul-Effective-Consistency", Cow::Borrowed("stale"));
        set("X-Consul-Default-ACL-Policy", Cow::Borrowed("allow"));
        set("X-Consul-Query-Backend", Cow::Borrowed("blocking-query"));
        if call.options.cached {
            set("X-Cache", Cow::Borrowed("HIT"));
            set("Age", Cow::Borrowed("0"));
        }
        if self.registry.is_partial() {
            set("X-Quorate-Partial", Cow::Borrowed("true"));
        }
        if let Some(saved) = self.registry.saved() {
            let seconds = (self.wall.0 - saved.0).max(0) / 1000;
            set("X-Quorate-Age", Cow::Owned(seconds.to_string()));
        }
        answer
    }
}

impl Call<'_> {
    /// The rest of the path, which must name something.
    pub(crate) fn name(&self, what: &str) -> Result<&str, Refusal> {
        if self.rest.is_empty() {
            return Err(Refusal::bad(format!("Missing {what}")));
        }
        Ok(self.rest)
    }

    /// The expression by which the client chooses among objects with these fields.
    pub(crate) fn filter(&self, fields: &'static [Field]) -> Result<Option<Filter>, Refusal> {
        let text = self.options.filter;
        if text.trim().is_empty() {
            return Ok(None);
        }
        let wrong = |wrong| Refusal::bad(format!("Invalid filter, {wrong}"));
        Filter::parse(text, fields).map(Some).map_err(wrong)
    }

    fn check_effort(&self) -> Result<(), Refusal> {
        if !self.effort.is_too_much() {
            return Ok(());
        }
        let text = "Invalid filter: `matches` would scan too much text; filter by a tag first";
        Err(Refusal::bad(text))
    }

    /// A parameter that only this endpoint has.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.request.parameter(name)
    }

    /// JSON, in the form that the client wants.
    pub(crate) fn json<T: Serialize + ?Sized>(&self, value: &T) -> Bytes {
        json(value, self.options.pretty)
    }

    /// An answer in JSON without an index.
    pub(crate) fn plain<T: Serialize + ?Sized>(&self, value: &T) -> Result<Reply, Refusal> {
        Ok(Reply::Now(Answer::json(200, self.json(value))))
    }
}

/// Says that instances are offered which seem to fail.
pub(crate) fn add_guard(answer: &mut Answer, guard: Option<Guard>) {
    if let Some(Guard { lost, of, .. }) = guard {
        let text =
            format!("{lost} of {of} instances appear to have failed; they are still offered");
        answer.headers.push(("X-Quorate-Guard", Cow::Owned(text)));
    }
}

/// How long a client waits. Up to a sixteenth is added, as in Consul, so that many clients that
/// began together do not come back together.
pub(crate) fn spread(wait: Duration, now: Time) -> Duration {
    let part = now.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 48;
    wait + wait / 16 * u32::try_from(part).unwrap_or(0) / (1 << 16)
}

/// JSON, with line breaks for people if that is wanted.
pub(crate) fn json<T: Serialize + ?Sized>(value: &T, is_pretty: bool) -> Bytes {
    let mut bytes = Vec::new();
    let written = if is_pretty {
        let form = PrettyFormatter::with_indent(b"    ");
        value.serialize(&mut Serializer::with_formatter(&mut bytes, form))
    } else {
        value.serialize(&mut Serializer::new(&mut bytes))
    };
    written.expect("all keys are strings, and writing to memory never fails");
    if is_pretty {
        bytes.push(b'\n');
    }
    bytes.into()
}

/// Parameters that do not change the body.
const WITHOUT_EFFECT: &[&str] = &[
    "index",
    "wait",
    "stale",
    "consistent",
    "cached",
    "max_stale",
    "dc",
    "ns",
    "partition",
    "token",
    "hash",
];
