//! `/v1/kv`.

use super::{Form, Stored, Task, VALUE_MAX, bad, indexed, too_large, usable};
use crate::acl::{Access, Resource};
use crate::contract::{Answer, Request};
use crate::kv::{Failure, Operation, Outcome};
use crate::site::Site;
use crate::stored::shapes::KeyShape;
use bytes::Bytes;
use std::borrow::Cow;

pub(super) fn read(request: &Request<'_>, key: &str, _site: &Site) -> Result<(Task, Form), Answer> {
    let key = &*usable(key)?;
    let (operation, form) = match request.method {
        "GET" => get(request, key)?,
        "PUT" => (put(request, key)?, Form::Success),
        _ => (delete(request, key)?, Form::Success),
    };
    Ok((Task::Operations(vec![operation]), form))
}

fn get(request: &Request<'_>, key: &str) -> Result<(Operation, Form), Answer> {
    if request.has("keys") {
        // Consul once misspelled this parameter, and some clients still do.
        let separator = request.parameter("separator").or(request.parameter("seperator"));
        let separator = separator.unwrap_or_default().to_owned();
        return Ok((Operation::Names(key.to_owned()), Form::Names { start: key.len(), separator }));
    }
    if request.has("recurse") {
        return Ok((Operation::List(key.to_owned()), Form::Entries));
    }
    let form = if request.has("raw") { Form::Value } else { Form::Entries };
    Ok((Operation::Get(named(key)?), form))
}

fn put(request: &Request<'_>, key: &str) -> Result<Operation, Answer> {
    let key = named(key)?;
    one_of(request, &["cas", "acquire", "release"])?;
    let flags = number(request, "flags")?.unwrap_or(0);
    if request.body.len() > VALUE_MAX {
        return Err(too_large(request.body.len()));
    }
    let value = Bytes::copy_from_slice(request.body);
    Ok(if let Some(session) = request.parameter("acquire") {
        Operation::Lock { key, value, flags, session: session.to_owned() }
    } else if let Some(session) = request.parameter("release") {
        Operation::Unlock { key, value, flags, session: session.to_owned() }
    } else {
        Operation::Set { key, value, flags, index: number(request, "cas")? }
    })
}

fn delete(request: &Request<'_>, key: &str) -> Result<Operation, Answer> {
    one_of(request, &["recurse", "cas"])?;
    if request.has("recurse") {
        return Ok(Operation::DeleteAll { prefix: key.to_owned(), is_stepwise: true });
    }
    Ok(Operation::Delete { key: named(key)?, index: number(request, "cas")? })
}

fn named(key: &str) -> Result<String, Answer> {
    if key.is_empty() { Err(bad("Missing key name")) } else { Ok(key.to_owned()) }
}

/// Rejects a combination of mutually exclusive parameters.
fn one_of(request: &Request<'_>, names: &[&str]) -> Result<(), Answer> {
    let found: Vec<&str> = names.iter().copied().filter(|name| request.has(name)).collect();
    if found.len() < 2 {
        return Ok(());
    }
    Err(bad(&format!("Conflicting flags: {}", found.join(", "))))
}

fn number(request: &Request<'_>, name: &str) -> Result<Option<u64>, Answer> {
    let parse = |text: &str| text.parse().map_err(|_| bad(&format!("Invalid {name}: {text:?}")));
    request.parameter(name).map(parse).transpose()
}

impl Stored {
    /// Builds the response from the outcome of the operations.
    #[must_use]
    pub fn outcome(&self, mut outcome: Outcome) -> Answer {
        let is_visible = |key: &str| self.rules.allows(Resource::Key, Access::Read, key);
        outcome.entries.retain(|entry| is_visible(&entry.key));
        outcome.names.retain(|name| is_visible(name));
        let outcome = &outcome;
        let not_found = || Answer { status: 404, headers: Vec::new(), body: Bytes::new() };
        let missing = || indexed(not_found(), outcome.index);
        match &self.form {
            Form::Entries if outcome.entries.is_empty() => missing(),
            Form::Entries => {
                let shapes: Vec<KeyShape<'_>> =
                    outcome.entries.iter().map(KeyShape::from).collect();
                indexed(self.json(200, &shapes), outcome.index)
            }
            Form::Value => match outcome.entries.first() {
                Some(entry) => indexed(alone(entry.value.clone()), outcome.index),
                None => missing(),
            },
            Form::Names { start, separator } => {
                let names = up_to(&outcome.names, *start, separator);
                // The root prefix always exists, so listing it in an empty store returns an empty
                // list instead of 404.
                if names.is_empty() && *start > 0 {
                    return missing();
                }
                indexed(self.json(200, &names), outcome.index)
            }
            Form::Success => match outcome.failures.first() {
                None => self.json(200, &true),
                Some((_, Failure::Refused(_))) => self.json(200, &false),
                Some((_, Failure::Wrong(why))) => Answer::text(500, why),
            },
            Form::Transaction | Form::Sessions => self.transaction(outcome),
        }
    }
}

/// A response with a raw value. The headers keep browsers from executing it.
fn alone(body: Bytes) -> Answer {
    let headers = vec![
        ("Content-Type", Cow::Borrowed("text/plain")),
        ("X-Content-Type-Options", Cow::Borrowed("nosniff")),
        ("Content-Security-Policy", Cow::Borrowed("sandbox")),
    ];
    Answer { status: 200, headers, body }
}

/// Truncates each name after its first separator, and removes duplicates. The search for the
/// separator begins at the byte offset `start`. `names` must be sorted.
fn up_to<'n>(names: &'n [String], start: usize, separator: &str) -> Vec<&'n str> {
    let cut = |name: &'n String| {
        let found = if separator.is_empty() { None } else { name[start..].find(separator) };
        found.map_or(&name[..], |at| &name[..start + at + separator.len()])
    };
    let mut found: Vec<&str> = names.iter().map(cut).collect();
    found.dedup();
    found
}
