//! HTTP/1.1 checks. The status code determines the result: 200 to 299 passes, 429 is a warning, and
//! all others are critical.
//!
//! Once the status code has arrived, a stalled or endless body does not change the result. The part
//! of the body received so far is kept.

use crate::redirect::follow_redirect;
use crate::{critical_result, tls_params};
use health::{CheckResult, TlsVerification};
use hyper::client::conn::http1;
use hyper::header::LOCATION;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use registry::model::{OUTPUT_MAX, Status};
use std::future::Future;
use std::pin::pin;
use web::ConnectionIo;
use web::services::{
    RequestUrl, SecretRedactor, Timeout, TlsClientConfigs, TlsParams, build_request, connect,
    error_with_cause, parse_headers, read_body_prefix,
};

/// The request that a check makes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckRequest<'a> {
    pub(crate) url: &'a str,
    pub(crate) method: &'a str,
    pub(crate) headers: &'a [(String, String)],
    pub(crate) body: &'a str,
    pub(crate) follows_redirects: bool,
    pub(crate) tls: &'a TlsVerification,
}

struct CheckResponse {
    status: StatusCode,
    /// The redirect target, if any.
    location: Option<String>,
    body: String,
}

pub(crate) async fn run(
    ask: &CheckRequest<'_>,
    configs: &TlsClientConfigs,
    timeout: Timeout,
) -> CheckResult {
    let method = if ask.method.is_empty() { "GET" } else { ask.method };
    let prepared = RequestUrl::parse(ask.url).and_then(|url| {
        let method = Method::from_bytes(method.as_bytes());
        let method = method.map_err(|_| "the method contains invalid characters".to_owned())?;
        Ok((url, method, parse_headers(ask.headers)?))
    });
    let (mut url, mut method, headers) = match prepared {
        Ok(prepared) => prepared,
        Err(error) => return critical_result("HTTP", error),
    };
    let secrets = SecretRedactor::new(&url, ask.headers);
    let mut body = ask.body;
    for _ in 0..=REDIRECTIONS_MAX {
        let what = format!("HTTP {method} {url}");
        let request = build_request(&url, &method, &headers, body);
        let params = tls_params(ask.tls, configs, "http/1.1");
        let response = match send_and_receive(&url, request, params, timeout).await {
            Ok(response) => response,
            Err(error) => return critical_result(what, secrets.redact(error)),
        };
        let Some(location) = response.location.filter(|_| ask.follows_redirects) else {
            let output = secrets.redact(response.body);
            let output = format!("{what}: {} Output: {output}", response.status);
            return CheckResult { status: status_for_code(response.status), output };
        };
        url = match follow_redirect(&url, &location) {
            Ok(next) => next,
            Err(error) => return critical_result(what, secrets.redact(error)),
        };
        let keeps = [StatusCode::TEMPORARY_REDIRECT, StatusCode::PERMANENT_REDIRECT];
        if !keeps.contains(&response.status) {
            body = "";
            method = if method == Method::HEAD { method } else { Method::GET };
        }
    }
    critical_result(format!("HTTP {method} {url}"), "too many redirects")
}

fn status_for_code(status: StatusCode) -> Status {
    if status.is_success() {
        Status::Passing
    } else if status == StatusCode::TOO_MANY_REQUESTS {
        Status::Warning
    } else {
        Status::Critical
    }
}

/// An open connection. It transmits requests only while the caller polls it.
type OpenConnection =
    (http1::SendRequest<String>, http1::Connection<TokioIo<Box<dyn ConnectionIo>>, String>);

async fn open_connection(
    url: &RequestUrl,
    params: TlsParams<'_>,
) -> Result<OpenConnection, String> {
    let stream = connect(&url.address, url.is_secure.then_some(params)).await?;
    let handshake = http1::Builder::new().max_buf_size(HEAD_MAX).handshake(TokioIo::new(stream));
    handshake.await.map_err(|error| error_with_cause(&error))
}

async fn send_and_receive(
    url: &RequestUrl,
    request: Request<String>,
    params: TlsParams<'_>,
    timeout: Timeout,
) -> Result<CheckResponse, String> {
    let (mut sender, connection) = timeout.within(open_connection(url, params)).await?;
    let conversation = async {
        let response = timeout.within(async {
            sender.send_request(request).await.map_err(|error| error_with_cause(&error))
        });
        let response = response.await?;
        let status = response.status();
        let location = response.headers().get(LOCATION).filter(|_| status.is_redirection());
        let location = location.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
        Ok(CheckResponse {
            status,
            location,
            body: read_body_prefix(response.into_body(), OUTPUT_MAX, timeout.end()).await,
        })
    };
    drive_connection(connection, conversation).await
}

/// Drives a connection until the request and response on it are complete. The connection is then
/// dropped, so a run leaves no task behind.
async fn drive_connection<T>(connection: impl Future, conversation: impl Future<Output = T>) -> T {
    let mut conversation = pin!(conversation);
    tokio::select! {
        biased;
        result = &mut conversation => return result,
        _ = connection => {}
    }
    // The connection has ended, but data that it had already read must still be consumed.
    conversation.await
}

/// More redirects than this are treated as a loop. Go's HTTP client has the same limit.
const REDIRECTIONS_MAX: usize = 10;

/// Maximum size of the response head, in bytes.
const HEAD_MAX: usize = 64 * 1024;
