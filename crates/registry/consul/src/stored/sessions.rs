//! `/v1/session`.

use super::{Form, Stored, Task, Which, bad, indexed};
use crate::acl::{Access, Resource};
use crate::body::Fields;
use crate::contract::{Answer, Request};
use crate::kv::Session;
use crate::refusal::Refusal;
use crate::site::Site;
use crate::span;
use crate::stored::shapes::SessionShape;
use registry::view::MEMBER_CHECK;
use serde_json::json;
use std::time::Duration;

type Read = Result<(Task, Form), Answer>;

pub(super) fn create(request: &Request<'_>, _rest: &str, site: &Site) -> Read {
    let session = session(request.body, site).map_err(|refusal| refusal.answer())?;
    Ok((Task::CreateSession(session), Form::Sessions))
}

pub(super) fn destroy(_request: &Request<'_>, id: &str, _site: &Site) -> Read {
    Ok((Task::EndSession(named(id, "session")?), Form::Sessions))
}

pub(super) fn renew(_request: &Request<'_>, id: &str, _site: &Site) -> Read {
    Ok((Task::RenewSession(named(id, "session")?), Form::Sessions))
}

pub(super) fn info(_request: &Request<'_>, id: &str, _site: &Site) -> Read {
    Ok((Task::Sessions(Which::Id(named(id, "session")?)), Form::Sessions))
}

pub(super) fn node(_request: &Request<'_>, name: &str, _site: &Site) -> Read {
    Ok((Task::Sessions(Which::Node(named(name, "node name")?)), Form::Sessions))
}

pub(super) fn list(_request: &Request<'_>, _rest: &str, _site: &Site) -> Read {
    Ok((Task::Sessions(Which::All), Form::Sessions))
}

fn named(name: &str, what: &str) -> Result<String, Answer> {
    if name.is_empty() { Err(bad(&format!("Missing {what}"))) } else { Ok(name.to_owned()) }
}

/// Parses the body of a request to create a session. An empty body selects all defaults.
fn session(body: &[u8], site: &Site) -> Result<Session, Refusal> {
    if body.len() > SESSION_MAX_BYTES {
        let text = format!("a session must not exceed {SESSION_MAX_BYTES} bytes");
        return Err(Refusal::new(413, text));
    }
    let mut fields = if body.is_empty() { Fields::default() } else { Fields::parse(body)? };
    fields.ignore(&["ID", "CreateIndex", "ModifyIndex", "Namespace", "Partition"]);
    let delay = if fields.has("LockDelay") { fields.span("LockDelay")? } else { DELAY };
    // Consul expects nanoseconds, but some clients send seconds. Treat a value below 1,000 as
    // seconds.
    let is_seconds = delay < Duration::from_nanos(1000);
    let delay = if is_seconds { delay * 1_000_000_000 } else { delay }.min(DELAY_MAX);
    let has_checks = fields.has("Checks") || fields.has("NodeChecks");
    let mut node_checks = fields.texts("NodeChecks")?;
    node_checks.extend(fields.texts("Checks")?);
    if !has_checks {
        node_checks.push(MEMBER_CHECK.to_owned());
    }
    let (name, node, ttl) = (fields.text("Name")?, fields.text("Node")?, fields.text("TTL")?);
    let session = Session {
        name,
        node: site.name.clone(),
        agent: Session::agent_id(&site.name, &site.datacenter),
        delay_ms: u64::try_from(delay.as_millis()).unwrap_or(0),
        deletes: deletes(&fields.text("Behavior")?)?,
        ttl_ms: time_to_live(&ttl)?,
        ttl,
        node_checks,
        service_checks: service_checks(&mut fields)?,
    };
    // Unknown fields are not rejected: this is the only request in which Consul accepts them.
    if !node.is_empty() && !node.eq_ignore_ascii_case(&site.name) {
        let text = "Missing node registration: a session must belong to the agent that creates it";
        return Err(Refusal::new(500, format!("{text}, which is {:?}", site.name)));
    }
    Ok(session)
}

fn service_checks(fields: &mut Fields) -> Result<Vec<String>, Refusal> {
    let read = |mut check: Fields| {
        check.ignore(&["Namespace"]);
        let id = check.text("ID")?;
        check.end().map(|()| id)
    };
    fields.objects("ServiceChecks")?.into_iter().map(read).collect()
}

fn deletes(behavior: &str) -> Result<bool, Refusal> {
    match behavior {
        "" | "release" => Ok(false),
        "delete" => Ok(true),
        _ => Err(Refusal::new(500, format!("Invalid Behavior setting '{behavior}'"))),
    }
}

/// Parses a TTL into milliseconds, with 0 for a session that needs no renewal. Clients match on the
/// error messages.
fn time_to_live(ttl: &str) -> Result<u64, Refusal> {
    if ttl.is_empty() {
        return Ok(0);
    }
    let Some(nanos) = span::parse(ttl) else {
        let text = format!("Session TTL '{ttl}' invalid: time: invalid duration {ttl:?}");
        return Err(Refusal::new(500, text));
    };
    let is_possible = (TTL_MIN_NS..=TTL_MAX_NS).contains(&nanos);
    if nanos != 0 && !is_possible {
        let text = format!("Invalid Session TTL '{nanos}', must be between [10s=24h0m0s]");
        return Err(Refusal::new(500, text));
    }
    Ok(u64::try_from(nanos / 1_000_000).unwrap_or(0))
}

impl Stored {
    /// Checks that the request's token may renew or end a session.
    ///
    /// # Errors
    /// The response if it may not.
    pub fn may_change(&self, session: &Session) -> Result<(), Answer> {
        self.rules.check(Resource::Session, Access::Write, &session.node)
    }

    /// The response with the id of a new session.
    #[must_use]
    pub fn created(&self, id: &str) -> Answer {
        self.json(200, &json!({ "ID": id }))
    }

    /// The response to a request to end a session. The response is the same even if the session had
    /// already ended.
    #[must_use]
    pub fn ended(&self) -> Answer {
        self.json(200, &true)
    }

    /// The response with a list of sessions, each with its id and creation index. `index` is the
    /// index at which a session was last created or ended.
    #[must_use]
    pub fn sessions(&self, index: u64, sessions: &[(String, Session, u64)]) -> Answer {
        if let (Task::RenewSession(id), []) = (&self.task, sessions) {
            return Answer::text(404, &format!("Session id '{id}' not found"));
        }
        let sessions = sessions.iter().filter(|(_, session, _)| {
            self.rules.allows(Resource::Session, Access::Read, &session.node)
        });
        let shapes = sessions.map(|(id, session, at)| SessionShape::new(id, session, *at));
        indexed(self.json(200, &shapes.collect::<Vec<_>>()), index)
    }
}

/// The maximum size of a request to create a session.
const SESSION_MAX_BYTES: usize = 16 << 10;
/// The default lock delay, as in Consul.
const DELAY: Duration = Duration::from_secs(15);
/// The maximum lock delay, as in Consul.
const DELAY_MAX: Duration = Duration::from_secs(60);
/// The minimum and maximum TTL, as in Consul.
const TTL_MIN_NS: i64 = 10_000_000_000;
const TTL_MAX_NS: i64 = 86_400_000_000_000;
