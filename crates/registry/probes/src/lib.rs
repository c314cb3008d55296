//! Runs health checks: asks services over the network, and starts scripts.
//!
//! [`run`] does one run of one check and says what it has found. It has a module for each kind:
//! `http`, `tcp`, `udp`, `grpc` with `grpc_codec`, and `script`. All of them end by the check's
//! time-out, keep no more of an answer than the registry does, and connect to nobody but the host
//! and port of the definition. A future that is dropped ends its run, with all of its processes.

mod address;
mod caller;
mod connect;
mod grpc;
mod grpc_codec;
mod http;
mod script;
mod secrets;
mod target;
mod tcp;
mod trust;
mod udp;

pub use caller::{Call, Caller};
pub use trust::Trust;

use health::{Accepted, Finding, Kind};
use registry::model::{OUTPUT_MAX, Status};
use std::fmt::Display;
use std::future::Future;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Runs a check once. It needs a runtime of tokio with I/O and time.
///
/// # Panics
/// If the check does not run by itself, as one with a TTL: [`health::Checks`] never asks for that.
pub async fn run(check: &Accepted, trust: &Trust) -> Finding {
    let limit = Limit::new(check.timeout);
    let (what, found) = match &check.kind {
        Kind::Http { url, method, headers, body, follows, tls } => {
            let ask = http::Ask { url, method, headers, body, follows: *follows, tls };
            return cut(http::run(&ask, trust, limit).await);
        }
        Kind::Script { args } => return cut(script::run(args, check.timeout).await),
        Kind::Tcp { address, tls } => {
            let what = format!("TCP connect {address}");
            (what, limit.within(tcp::run(address, tls.as_ref(), trust)).await)
        }
        Kind::Udp { address } => (format!("UDP {address}"), limit.within(udp::run(address)).await),
        Kind::Grpc { address, service, tls } => {
            let slash = if service.is_empty() { "" } else { "/" };
            let what = format!("gRPC check {address}{slash}{service}");
            (what, limit.within(grpc::run(address, service, tls.as_ref(), trust)).await)
        }
        Kind::Ttl(_) | Kind::Alias { .. } => panic!("check {:?} does not run by itself", check.id),
    };
    let (status, text) = match found {
        Ok(()) => (Status::Passing, "success".to_owned()),
        Err(error) => (Status::Critical, error),
    };
    cut(Finding { status, output: format!("{what}: {text}") })
}

/// What a run says that could not find out more.
fn critical(what: impl Display, error: impl Display) -> Finding {
    Finding { status: Status::Critical, output: format!("{what}: {error}") }
}

/// The time of a run.
#[derive(Clone, Copy, Debug)]
struct Limit {
    length: Duration,
    end: Instant,
}

impl Limit {
    fn new(length: Duration) -> Limit {
        Limit { length, end: Instant::now() + length }
    }

    /// Gives up when the time is over. Errors are texts for people.
    async fn within<T>(self, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
        let result = timeout_at(self.end, work).await;
        result.unwrap_or_else(|_| Err(format!("timed out after {:?}", self.length)))
    }
}

fn cut(mut finding: Finding) -> Finding {
    finding.output.truncate(finding.output.floor_char_boundary(OUTPUT_MAX));
    finding
}

#[cfg(test)]
mod tests;
