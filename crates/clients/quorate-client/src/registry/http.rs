//! HTTP requests to an agent, each on its own connection. Most requests block for a minute, so the
//! cost of connecting is negligible.

use crate::registry::{Error, Settings};
use http_body_util::{BodyExt, Limited};
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{HeaderMap, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// An agent's response with status 200.
#[derive(Debug)]
pub(super) struct AgentResponse {
    pub(super) headers: HeaderMap,
    pub(super) body: hyper::body::Bytes,
}

impl AgentResponse {
    /// A header as a string; empty if it is absent.
    pub(super) fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }
}

/// Sends a request to the agent with this index. `wait` is how long the agent may block.
///
/// # Errors
/// [`Error::Silent`], [`Error::Refused`].
pub(super) async fn request_agent(
    settings: &Settings,
    agent: usize,
    method: &str,
    target: &str,
    body: String,
    wait: Duration,
) -> Result<AgentResponse, Error> {
    let address = &settings.agents[agent];
    let silent = |why: String| Error::Silent { agent: address.clone(), why };
    let mut request = Request::new(body);
    *request.method_mut() = method.parse().expect("it is one of HTTP's");
    *request.uri_mut() = target.parse().map_err(|error| silent(format!("{target:?}: {error}")))?;
    let headers = request.headers_mut();
    headers.insert(HOST, HeaderValue::from_str(address).expect("it was read as an address"));
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if let Some(token) = &settings.token {
        headers.insert("X-Consul-Token", token.clone());
    }
    let exchange = timeout(wait + ANSWER_MAX, connect_and_send(address, request)).await;
    let (parts, body) = match exchange {
        Ok(Ok(response)) => response.into_parts(),
        Ok(Err(why)) => return Err(silent(why)),
        Err(_) => return Err(silent("the request timed out".to_owned())),
    };
    if parts.status == StatusCode::OK {
        return Ok(AgentResponse { headers: parts.headers, body });
    }
    let text = String::from_utf8_lossy(&body[..body.len().min(TEXT_MAX)]).trim().to_owned();
    Err(Error::Refused { agent: address.clone(), status: parts.status.as_u16(), text })
}

/// hyper-util's client would not do, because its timeout for connecting omits the DNS lookup.
async fn connect_and_send(
    address: &str,
    request: Request<String>,
) -> Result<Response<hyper::body::Bytes>, String> {
    let stream = match timeout(CONNECT_MAX, TcpStream::connect(address)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return Err(format!("cannot connect: {error}")),
        Err(_) => return Err("timed out while connecting".to_owned()),
    };
    let shaken = http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = shaken.map_err(|error| error_with_cause(&error))?;
    // Dropping the set closes the connection, also after a timeout.
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let response = sender.send_request(request).await.map_err(|error| error_with_cause(&error))?;
    let (parts, body) = response.into_parts();
    let body = Limited::new(body, BODY_MAX).collect().await;
    let body = body.map_err(|error| error_with_cause(&*error))?;
    Ok(Response::from_parts(parts, body.to_bytes()))
}

/// An error's message together with its cause, because hyper's own message is terse.
fn error_with_cause(error: &(dyn std::error::Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// Percent-encodes a name for use in a path or query.
pub(super) fn percent_encode(text: &str) -> String {
    /// All but the unreserved characters of RFC 3986.
    const ENCODED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}

/// Agents are nearby, so one that does not accept a connection within this time is considered down.
const CONNECT_MAX: Duration = Duration::from_secs(2);
/// How long a response may take beyond the wait time of a blocking query. Agents add up to a
/// sixteenth of the wait time as jitter.
const ANSWER_MAX: Duration = Duration::from_secs(15);
/// The maximum response size, in bytes: enough for tens of thousands of instances.
const BODY_MAX: usize = 64 << 20;
/// How many bytes of an error response are kept.
const TEXT_MAX: usize = 512;
