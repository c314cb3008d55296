//! gRPC checks: queries a service's status with the standard gRPC health checking protocol.

use crate::grpc_codec::{self, ServingStatus};
use crate::tls_params;
use bytes::Bytes;
use health::TlsVerification;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper::header::{CONTENT_TYPE, HeaderMap, TE};
use hyper::rt::Executor;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::task::JoinSet;
use web::services::{HostPort, TlsClientConfigs, connect, decode_for_display, error_with_cause};

pub(crate) async fn run(
    address: &str,
    service: &str,
    tls: Option<&TlsVerification>,
    configs: &TlsClientConfigs,
) -> Result<(), String> {
    let params = tls.map(|tls| tls_params(tls, configs, "h2"));
    let stream = connect(&HostPort::parse(address)?, params).await?;
    let tasks = ConnectionTasks::default();
    let _end = RunEndGuard(&tasks);
    let (mut sender, connection) = http2::Builder::new(tasks.clone())
        .max_header_list_size(HEAD_MAX)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|error| error_with_cause(&error))?;
    tasks.execute(async { drop(connection.await) });
    let scheme = if tls.is_some() { "https" } else { "http" };
    let authority = if address.starts_with(':') { "localhost" } else { "" };
    let request = Request::post(format!("{scheme}://{authority}{address}{HEALTH_CHECK_METHOD}"))
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .body(Full::new(Bytes::from(grpc_codec::encode_request(service))))
        .map_err(|error| format!("invalid address: {error}"))?;
    let response = sender.send_request(request).await.map_err(|error| error_with_cause(&error))?;
    match read_response(response).await? {
        ServingStatus::YES => Ok(()),
        other => Err(format!("the service reports {}", other.name())),
    }
}

/// Reads the response. The gRPC status is in the trailers, or in the headers if there was an error
/// and no message.
async fn read_response(response: Response<Incoming>) -> Result<ServingStatus, String> {
    if response.status() != StatusCode::OK {
        return Err(format!("not a gRPC response: HTTP status {}", response.status()));
    }
    grpc_status(response.headers()).unwrap_or(Ok(()))?;
    let mut body = response.into_body();
    let mut message = Vec::new();
    while let Some(frame) = body.frame().await {
        match frame.map_err(|error| error_with_cause(&error))?.into_data() {
            Ok(data) if message.len() + data.len() > MESSAGE_MAX => {
                return Err("the response is too long for a health check".to_owned());
            }
            Ok(data) => message.extend_from_slice(&data),
            Err(frame) => {
                let trailers = frame.into_trailers().unwrap_or_default();
                grpc_status(&trailers).unwrap_or(Err("the response has no status".to_owned()))?;
                return grpc_codec::decode_response(&message).map_err(str::to_owned);
            }
        }
    }
    Err("the response is incomplete".to_owned())
}

/// Interprets the `grpc-status` header, if present.
fn grpc_status(headers: &HeaderMap) -> Option<Result<(), String>> {
    let code = headers.get("grpc-status")?.to_str().unwrap_or("?");
    if code == "0" {
        return Some(Ok(()));
    }
    let number = code.parse().ok().and_then(|code: usize| STATUS_CODE_NAMES.get(code));
    let name = number.map_or_default(|name| format!(" ({name})"));
    let message = headers.get("grpc-message").and_then(|message| message.to_str().ok());
    let message = message.filter(|message| !message.is_empty());
    let message = message.map_or_default(|message| format!(": {}", decode_for_display(message)));
    Some(Err(format!("gRPC status {code}{name}{message}")))
}

/// The background tasks that hyper spawns for one connection.
#[derive(Clone, Debug, Default)]
struct ConnectionTasks(Arc<Mutex<JoinSet<()>>>);

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for ConnectionTasks {
    fn execute(&self, future: F) {
        let mut tasks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        tasks.spawn(async { drop(future.await) });
    }
}

/// A guard that is dropped when a run finishes or is cancelled. It then aborts all tasks, which
/// closes the connection.
struct RunEndGuard<'a>(&'a ConnectionTasks);

impl Drop for RunEndGuard<'_> {
    fn drop(&mut self) {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner).abort_all();
    }
}

const HEALTH_CHECK_METHOD: &str = "/grpc.health.v1.Health/Check";

/// Maximum response size. A normal response has only two bytes after its frame header. The limit is
/// higher to allow for future fields.
const MESSAGE_MAX: usize = 1024;

/// Maximum size of the response headers, in bytes.
const HEAD_MAX: u32 = 64 * 1024;

/// Names of the gRPC status codes, indexed by code.
const STATUS_CODE_NAMES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];
