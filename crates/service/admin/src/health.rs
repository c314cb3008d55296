//! Health for orchestrators: whether the process works, has started, and serves clients.
//!
//! `/livez` fails only when a restart would help. A long replay at a start, or an ensemble without
//! a quorum, is no reason for one: restarts would make both worse.

use crate::subject::Subject;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use server::Health;

/// Whether the process works. It need not serve anybody.
pub(crate) fn live(subject: &Subject) -> Response {
    match subject.handle().map(server::Handle::health) {
        None => line(StatusCode::OK, "the server is recovering its data"),
        Some(Health::Serves(_) | Health::Waits(_)) => line(StatusCode::OK, "the server is running"),
        Some(Health::Failed(reason)) => line(StatusCode::SERVICE_UNAVAILABLE, &reason),
    }
}

/// Whether the server has recovered its data and listens.
pub(crate) fn started(subject: &Subject) -> Response {
    match subject.handle() {
        None => line(StatusCode::SERVICE_UNAVAILABLE, "the server is recovering its data"),
        Some(_) => line(StatusCode::OK, "the server has started"),
    }
}

/// Whether clients are served: in a quorum, alone, or with reads only.
pub(crate) fn ready(subject: &Subject) -> Response {
    match subject.handle().map(server::Handle::health) {
        None => line(StatusCode::SERVICE_UNAVAILABLE, "the server is recovering its data"),
        Some(Health::Serves(role)) => {
            line(StatusCode::OK, &format!("serving clients; server state: {role}"))
        }
        Some(Health::Waits(reason) | Health::Failed(reason)) => {
            line(StatusCode::SERVICE_UNAVAILABLE, &reason)
        }
    }
}

fn line(status: StatusCode, text: &str) -> Response {
    let kind = [(header::CONTENT_TYPE, "text/plain; charset=utf-8")];
    (status, kind, format!("{text}\n")).into_response()
}
