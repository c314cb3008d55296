//! What the host of the API gives it, and gets back.

use base::Time;
use bytes::Bytes;
use health::Definition;
use registry::Topic;
use registry::model::Status;
use std::borrow::Cow;

/// A request, as it came over HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request<'a> {
    /// Such as `GET`.
    pub method: &'a str,
    /// Decoded, without the query.
    pub path: Cow<'a, str>,
    /// Decoded pairs, in their order. A name without `=` has an empty value.
    pub query: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// Empty if there is none. Its length is the host's to limit.
    pub body: &'a [u8],
    /// What an earlier [`Reply::Wait`] to this request has said; `None` at first. A time that has
    /// passed, such as [`Time::ZERO`], ends the waiting.
    pub until: Option<Time>,
    /// It stands in a file of the agent's operator. Only such a one may have programs run.
    pub is_operators: bool,
}

impl<'a> Request<'a> {
    /// A new request. The target is what follows the method in HTTP, such as `/v1/agent/self?dc=a`.
    ///
    /// # Errors
    /// The answer to it, if the target cannot be decoded.
    pub fn new(method: &'a str, target: &'a str, body: &'a [u8]) -> Result<Request<'a>, Answer> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let read = || {
            let pairs = query.split('&').filter(|pair| !pair.is_empty());
            let query = pairs.map(|pair| {
                let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                Some((decoded(name, true)?, decoded(value, true)?))
            });
            Some((decoded(path, false)?, query.collect::<Option<Vec<_>>>()?))
        };
        let Some((path, query)) = read() else {
            return Err(Answer::text(400, "the URL is not percent-encoded UTF-8"));
        };
        Ok(Request { method, path, query, body, until: None, is_operators: false })
    }

    /// A parameter's value; the first one if it comes several times.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(other, _)| other == name).map(|(_, value)| &**value)
    }

    /// Whether a parameter is there, with any value.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.parameter(name).is_some()
    }
}

/// What becomes of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// It is answered.
    Now(Answer),
    /// The client waits for a change. The host keeps the request, and gives it again, with this
    /// `until`, when [`Output::Changed`](registry::Output::Changed) names one of the topics, or when
    /// that time has come.
    Wait {
        /// What it waits for.
        topics: Vec<Topic>,
        /// When it is answered anyway.
        until: Time,
    },
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// Of HTTP.
    pub status: u16,
    /// All but those on the connection and the length.
    pub headers: Vec<(&'static str, Cow<'static, str>)>,
    /// JSON, or text if something is wrong. Many answers may share it.
    pub body: Bytes,
}

impl Answer {
    /// An answer in plain text.
    pub(crate) fn text(status: u16, text: &str) -> Answer {
        let kind = ("Content-Type", Cow::Borrowed("text/plain; charset=utf-8"));
        Answer { status, headers: vec![kind], body: Bytes::copy_from_slice(text.as_bytes()) }
    }

    /// The endpoint has only these methods.
    pub(crate) fn other_method(method: &str, methods: &[&str]) -> Answer {
        let allow = ("Allow", Cow::Owned(format!("OPTIONS,{}", methods.join(","))));
        if method == "OPTIONS" {
            return Answer { status: 200, headers: vec![allow], body: Bytes::new() };
        }
        let mut answer = Answer::text(405, &format!("method {method} not allowed"));
        answer.headers.push(allow);
        answer
    }

    /// An answer in JSON.
    pub(crate) fn json(status: u16, body: Bytes) -> Answer {
        Answer { status, headers: vec![("Content-Type", Cow::Borrowed("application/json"))], body }
    }
}

/// What only the host can do. It begins with all of them, in their order, before it answers the
/// request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// Run this check from now on, in the place of one with the same id. Its record is registered. A
    /// definition that is the same as before changes nothing, but a [`Ttl`](health::Kind::Ttl)
    /// begins anew.
    Start(Box<Definition>),
    /// Run the check with this id no more. Its record is gone.
    Stop(String),
    /// A provider has reported for its [`Ttl`](health::Kind::Ttl) check.
    Report {
        /// The check's id.
        check: String,
        /// How things are.
        status: Status,
        /// What the provider says.
        output: String,
    },
    /// Join the agents at this address: a host, perhaps with a port.
    Join(String),
    /// Join the agents of other data centres at this address.
    JoinWide(String),
    /// Leave the others, and end.
    Leave,
    /// Take an agent that has failed for one that has left. It has this name.
    ForceLeave(String),
    /// Read the configuration again.
    Reload,
}

/// A part of an address without its percent signs. `None` if it is no text then.
fn decoded(text: &str, is_query: bool) -> Option<Cow<'_, str>> {
    if !text.bytes().any(|byte| byte == b'%' || (is_query && byte == b'+')) {
        return Some(Cow::Borrowed(text));
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'%' => 16 * digit(rest.next()?)? + digit(rest.next()?)?,
            b'+' if is_query => b' ',
            _ => byte,
        });
    }
    String::from_utf8(bytes).ok().map(Cow::Owned)
}

fn digit(byte: u8) -> Option<u8> {
    char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok())
}

#[cfg(test)]
mod tests {
    use super::Request;

    #[test]
    fn an_address_is_decoded() {
        let target = "/v1/health/service/a%2Fb+c?passing&filter=%22x+y%22+in+Service.Tags&&tag=";
        let request = Request::new("GET", target, b"").unwrap();
        assert_eq!(request.path, "/v1/health/service/a/b+c");
        let pairs = [("passing", ""), ("filter", "\"x y\" in Service.Tags"), ("tag", "")];
        assert_eq!(request.query, pairs.map(|(name, value)| (name.into(), value.into())));
    }

    #[test]
    fn an_address_that_is_no_text_is_refused() {
        for target in ["/%ff", "/%4", "/%", "/%+1", "/?a=%zz", "/?%80"] {
            assert_eq!(Request::new("GET", target, b"").unwrap_err().status, 400, "{target}");
        }
    }
}
