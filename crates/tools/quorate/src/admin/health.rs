//! Liveness, startup and readiness probes for orchestrators.
//!
//! `/livez` fails only when a restart would help. It does not fail during a long log replay at
//! startup, while the ensemble has no quorum, or while the server waits for disk space, because a
//! restart would make these situations worse.

use crate::admin::server_ref::ServerRef;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use member_status::ServerMode;
use server::Health;
use std::sync::atomic::Ordering;

/// Liveness: whether the process works, even if it is not serving clients.
pub(crate) fn liveness_probe(server_ref: &ServerRef) -> Response {
    match server_ref.handle().map(server::ServerHandle::health) {
        None => text_response(StatusCode::OK, &server_ref.down_reason()),
        Some(Health::Serving(_) | Health::Waiting(_)) => {
            text_response(StatusCode::OK, "the server is running")
        }
        Some(Health::Failed(reason)) => text_response(StatusCode::SERVICE_UNAVAILABLE, &reason),
    }
}

/// Startup: whether the server has recovered its data and is listening.
pub(crate) fn startup_probe(server_ref: &ServerRef) -> Response {
    match server_ref.handle() {
        None => text_response(StatusCode::SERVICE_UNAVAILABLE, &server_ref.down_reason()),
        Some(_) => text_response(StatusCode::OK, "the server has started"),
    }
}

/// Readiness: whether the server is serving clients, be it as part of a quorum, standalone, or in
/// read-only mode. The body also names the alarms that are raised.
pub(crate) fn readiness_probe(server_ref: &ServerRef) -> Response {
    match server_ref.handle().map(server::ServerHandle::health) {
        None => text_response(StatusCode::SERVICE_UNAVAILABLE, &server_ref.down_reason()),
        Some(Health::Serving(mode)) => {
            let alarms = server_ref.handle().map_or_default(server::ServerHandle::alarms);
            let mut parts = vec![format!("serving clients; server state: {}", mode.name())];
            parts.extend(alarms.iter().map(ToString::to_string));
            text_response(StatusCode::OK, &parts.join("; "))
        }
        Some(Health::Waiting(reason) | Health::Failed(reason)) => {
            text_response(StatusCode::SERVICE_UNAVAILABLE, &reason)
        }
    }
}

/// Readiness for rolling restarts: like [`readiness_probe`], but it also requires that the ensemble
/// can rely on this member. A restarted voter may serve clients before its vote counts, or in
/// read-only mode before it has found the others. Read-only mode counts only if it began after the
/// member had rejoined.
pub(crate) fn rolling_restart_probe(server_ref: &ServerRef) -> Response {
    let response = readiness_probe(server_ref);
    let Some(handle) = server_ref.handle().filter(|_| response.status().is_success()) else {
        return response;
    };
    if handle.is_full_member() {
        server_ref.has_rejoined.store(true, Ordering::Relaxed);
        return response;
    }
    let is_read_only = handle.health() == Health::Serving(ServerMode::ReadOnly);
    if is_read_only && server_ref.has_rejoined.load(Ordering::Relaxed) {
        return response;
    }
    text_response(StatusCode::SERVICE_UNAVAILABLE, "this member's vote does not count yet")
}

/// The response to `qsts`, which needs no quorum.
pub(crate) fn member_status(server_ref: &ServerRef) -> Response {
    let Some(mut facts) = server_ref.server_state() else {
        return text_response(StatusCode::SERVICE_UNAVAILABLE, &server_ref.down_reason());
    };
    let status = member_status::build_response(member_status::Word::Qsts, &[], &mut facts);
    ([(header::CONTENT_TYPE, "application/json")], status).into_response()
}

fn text_response(status: StatusCode, text: &str) -> Response {
    let kind = [(header::CONTENT_TYPE, "text/plain; charset=utf-8")];
    (status, kind, format!("{text}\n")).into_response()
}
