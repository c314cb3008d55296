//! Connects to the services of users, for health checks and for the steps of transactions.
//!
//! [`PooledHttpClient`] is a complete HTTP client with keep-alive. A health check needs a new
//! connection for each run, so it uses the parts: [`RequestUrl`], [`build_request`], [`connect()`],
//! [`read_body_prefix`] and [`SecretRedactor`].
//!
//! Errors are texts, because callers only show them to operators.
//!
//! # Invariants
//! - A service cannot make a caller keep more than the start of its response.
//! - A printed [`RequestUrl`] contains no credentials.

mod address;
mod body;
mod connect;
mod pooled;
mod request;
mod secrets;
mod timeout;
mod trust;
mod url;

pub use address::HostPort;
pub use body::{error_with_cause, read_body_prefix};
pub use connect::{TlsParams, connect};
pub use pooled::{IdempotentRequest, PooledHttpClient};
pub use request::{build_request, parse_headers};
pub use secrets::SecretRedactor;
pub use timeout::Timeout;
pub use trust::TlsClientConfigs;
pub use url::{RequestUrl, decode_for_display};
