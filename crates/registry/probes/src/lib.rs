//! Executes health checks: probes services over the network, and runs scripts.
//!
//! [`run_check`] runs one check once and returns the result. Each kind of check has a module:
//! `http`, `tcp`, `udp`, `grpc` with `grpc_codec`, and `script`. No check keeps more output than
//! the registry stores. Dropping the future that `run` returns cancels the run and kills its
//! processes.
//!
//! # Invariants
//! - A check connects only to the server named in its definition.
//! - A run never outlives its timeout.
//! - Credentials from a definition never appear in the output.

mod grpc;
mod grpc_codec;
mod http;
mod redirect;
mod script;
mod tcp;
mod udp;

pub use web::services::TlsClientConfigs;

use health::{CheckKind, CheckResult, TlsVerification, ValidDefinition};
use registry::model::{OUTPUT_MAX, Status};
use std::fmt::Display;
use web::services::{Timeout, TlsParams};

/// Runs a check once. Requires a tokio runtime with I/O and time enabled.
///
/// # Panics
/// If the check is a TTL or alias check, which has nothing to run. [`health::CheckScheduler`] never
/// requests such a run.
pub async fn run_check(check: &ValidDefinition, configs: &TlsClientConfigs) -> CheckResult {
    let timeout = Timeout::new(check.timeout);
    let (what, found) = match &check.kind {
        CheckKind::Http { url, method, headers, body, follows, tls } => {
            let ask =
                http::CheckRequest { url, method, headers, body, follows_redirects: *follows, tls };
            return truncate_output(http::run(&ask, configs, timeout).await);
        }
        CheckKind::Script { args } => {
            return truncate_output(script::run(args, check.timeout).await);
        }
        CheckKind::Tcp { address, tls } => {
            let what = format!("TCP connect {address}");
            (what, timeout.within(tcp::run(address, tls.as_ref(), configs)).await)
        }
        CheckKind::Udp { address } => {
            (format!("UDP {address}"), timeout.within(udp::run(address)).await)
        }
        CheckKind::Grpc { address, service, tls } => {
            let slash = if service.is_empty() { "" } else { "/" };
            let what = format!("gRPC check {address}{slash}{service}");
            (what, timeout.within(grpc::run(address, service, tls.as_ref(), configs)).await)
        }
        CheckKind::Ttl(_) | CheckKind::Alias { .. } => {
            panic!("check {:?} does not run by itself", check.id)
        }
    };
    let (status, text) = match found {
        Ok(()) => (Status::Passing, "success".to_owned()),
        Err(error) => (Status::Critical, error),
    };
    truncate_output(CheckResult { status, output: format!("{what}: {text}") })
}

/// The result of a run that failed with an error.
fn critical_result(what: impl Display, error: impl Display) -> CheckResult {
    CheckResult { status: Status::Critical, output: format!("{what}: {error}") }
}

/// The parameters of a TLS connection that is verified as a check's definition says.
fn tls_params<'a>(
    tls: &'a TlsVerification,
    trust: &'a TlsClientConfigs,
    protocol: &'a str,
) -> TlsParams<'a> {
    TlsParams {
        server_name: &tls.server_name,
        skips_verification: tls.skips_verification,
        trust,
        protocol,
    }
}

fn truncate_output(mut result: CheckResult) -> CheckResult {
    result.output.truncate(result.output.floor_char_boundary(OUTPUT_MAX));
    result
}

#[cfg(test)]
mod tests;
