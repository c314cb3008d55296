//! The routes of the admin server, and the dispatch of commands.

use crate::admin::access::{self, RequestCredentials};
use crate::admin::clients;
use crate::admin::commands::{self, AdminCommand, CommandAction, CommandInput, is_serving};
use crate::admin::health;
use crate::admin::json::JsonObject;
use crate::admin::limiter::IntervalLimiter;
use crate::admin::response::CommandResponse;
use crate::admin::server_ref::ServerRef;
use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Path, Query, Request, State};
use axum::http::{Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use config::AdminServerConfig;
use member_status::NOT_SERVING;
use std::sync::Arc;
use web::{AccessRules, RequestPeer, read_body, run_blocking};

/// State shared by all requests to the admin server.
pub(crate) struct AdminState {
    pub(crate) server_ref: Arc<ServerRef>,
    pub(crate) config: AdminServerConfig,
    /// Whether the port refuses every command that lacks a token.
    has_tokens: bool,
    pub(crate) snapshots: IntervalLimiter,
    pub(crate) restores: IntervalLimiter,
}

/// The routes of the admin server.
pub(crate) fn admin_routes(
    server_ref: Arc<ServerRef>,
    config: AdminServerConfig,
    access: &AccessRules,
) -> Router {
    let health = |show: fn(&ServerRef) -> Response| {
        let server_ref = Arc::clone(&server_ref);
        get(move || async move { show(&server_ref) })
    };
    let state = AdminState {
        snapshots: IntervalLimiter::new(config.restore_interval / SNAPSHOTS_PER_RESTORE),
        restores: IntervalLimiter::new(config.restore_interval),
        server_ref: Arc::clone(&server_ref),
        config,
        has_tokens: access.tokens.is_some(),
    };
    Router::new()
        .route("/livez", health(health::liveness_probe))
        .route("/readyz", get(readiness))
        .route("/startupz", health(health::startup_probe))
        .route("/statusz", health(health::member_status))
        .route("/{*path}", any(handle_command))
        .with_state(Arc::new(state))
        .layer(axum::middleware::map_request(reject_trace_method))
}

/// `/readyz?rejoined` is the stricter probe, for rolling restarts.
async fn readiness(State(state): State<Arc<AdminState>>, uri: Uri) -> Response {
    let is_strict = uri.query() == Some("rejoined");
    if is_strict {
        health::rolling_restart_probe(&state.server_ref)
    } else {
        health::readiness_probe(&state.server_ref)
    }
}

/// Rejects the HTTP method TRACE. It would echo the request headers, even to a script that is not
/// allowed to read them.
pub(crate) async fn reject_trace_method(request: Request) -> Result<Request, StatusCode> {
    if request.method() == Method::TRACE { Err(StatusCode::FORBIDDEN) } else { Ok(request) }
}

async fn handle_command(
    State(state): State<Arc<AdminState>>,
    Extension(peer): Extension<RequestPeer>,
    Path(path): Path<String>,
    request: Request,
) -> Response {
    let is_post = request.method() == Method::POST;
    if !is_post && !matches!(*request.method(), Method::GET | Method::HEAD) {
        return (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "GET, HEAD, POST")])
            .into_response();
    }
    let Some(name) = strip_command_url(&state.config.command_url, &path) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    if name.is_empty() {
        return command_index_page(&state.config.command_url).into_response();
    }
    let Some(command) = AdminCommand::named(name) else {
        let reason = format!("Unknown command: {name}");
        return CommandResponse::error(name, StatusCode::OK, &reason).into_response();
    };
    let server_ref = &state.server_ref;
    if command.needs_serving() && !is_serving(server_ref.server_state().as_ref()) {
        return CommandResponse::error(name, StatusCode::OK, NOT_SERVING).into_response();
    }
    if command.touches_data()
        && !state.has_tokens
        && let Err(response) = access::check_origin(server_ref, (&peer, request.headers()), name)
    {
        return response.into_response();
    }
    let asker = RequestCredentials::from_headers(request.headers(), peer);
    if command.needs_authorization()
        && state.has_tokens
        && let Err(response) = access::check_identity_beside_token(asker.as_ref(), name)
    {
        return response.into_response();
    }
    if command.needs_authorization()
        && let Err(response) = access::check_root_permissions(server_ref, asker.as_ref(), name)
    {
        return response.into_response();
    }
    if command.is_post() != is_post {
        let (allowed, reason) = if command.is_post() {
            ("POST", "this command needs POST")
        } else {
            ("GET, HEAD", "this command needs GET")
        };
        let response =
            CommandResponse::error(command.name(), StatusCode::METHOD_NOT_ALLOWED, reason);
        return response.with_headers(vec![(header::ALLOW, allowed.to_owned())]).into_response();
    }
    let parameters = Query::<Vec<(String, String)>>::try_from_uri(request.uri());
    let parameters = parameters.map_or_default(|Query(all)| all);
    execute_command(state, command, parameters, asker, request.into_body()).await
}

async fn execute_command(
    state: Arc<AdminState>,
    command: &'static AdminCommand,
    parameters: Vec<(String, String)>,
    asker: Option<RequestCredentials>,
    body: Body,
) -> Response {
    match command.action {
        CommandAction::Always(show) => run_blocking(move || {
            let view = state.server_ref.server_state();
            let mut asked =
                CommandInput { server_ref: &state.server_ref, view, parameters: &parameters };
            CommandResponse::new(command.name(), show(&mut asked))
        })
        .await
        .into_response(),
        CommandAction::Serving(show) | CommandAction::Paths(show) => {
            run_blocking(move || match state.server_ref.server_state() {
                Some(mut facts) => CommandResponse::new(command.name(), show(&mut facts)),
                None => CommandResponse::error(command.name(), StatusCode::OK, NOT_SERVING),
            })
            .await
            .into_response()
        }
        CommandAction::Snapshot => {
            crate::admin::transfer::download_snapshot(state, command.name(), &parameters).await
        }
        CommandAction::Restore => {
            crate::admin::transfer::restore_snapshot(state, command.name(), asker, body).await
        }
        CommandAction::EndSession => {
            clients::run_action(state, command.name(), asker, body, clients::end_session).await
        }
        CommandAction::LimitRate => {
            clients::run_action(state, command.name(), asker, body, clients::set_rate_limit).await
        }
        CommandAction::Shed => shed_connections(&state, command.name(), body).await.into_response(),
    }
}

/// Closes a percentage of the connections: `{"percentage": 25}`.
async fn shed_connections(state: &AdminState, command: &str, body: Body) -> CommandResponse {
    let wrong = |reason: &str| CommandResponse::error(command, StatusCode::BAD_REQUEST, reason);
    let body = match read_body(body, SHED_BODY_MAX, state.config.idle_max).await {
        Ok(body) => body,
        Err(error) => return wrong(&error.to_string()),
    };
    let request: serde_json::Value = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => {
            return wrong(&format!("Invalid JSON or failed to read request body: {error}"));
        }
    };
    let Some(percentage) = request.get("percentage") else {
        return wrong("Missing required field: percentage");
    };
    let percentage = percentage.as_u64().and_then(|p| u8::try_from(p).ok()).filter(|p| *p <= 100);
    let Some(percentage) = percentage else {
        return wrong("Percentage must be between 0 and 100");
    };
    let shed = state.server_ref.handle().map_or(0, |handle| handle.shed_connections(percentage));
    tracing::info!(percentage, shed, "closed connections at an operator's request");
    let answer = JsonObject::default()
        .with("connections_shed", shed)
        .with("percentage_requested", u32::from(percentage));
    CommandResponse::new(command, answer)
}

/// The rest of `path` after `command_url`; `None` if `path` is not under that prefix.
fn strip_command_url<'a>(command_url: &str, path: &'a str) -> Option<&'a str> {
    let rest = path.strip_prefix(command_url.trim_matches('/'))?;
    if rest.is_empty() {
        Some(rest)
    } else {
        rest.strip_prefix('/').or(command_url.trim_matches('/').is_empty().then_some(rest))
    }
}

/// A page with a link to each command.
fn command_index_page(command_url: &str) -> Response {
    let command_url = escaped(command_url);
    let mut page = String::new();
    for name in commands::ALL.iter().map(AdminCommand::name) {
        page.push_str(&format!("<a href=\"{command_url}/{name}\">{name}</a>\n<br/>\n"));
    }
    ([(header::CONTENT_TYPE, "text/html; charset=utf-8")], page).into_response()
}

/// Escapes text for an HTML attribute.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('"', "&quot;").replace('<', "&lt;").replace('>', "&gt;")
}

/// The ratio of the allowed snapshot rate to the allowed restore rate. ZooKeeper has one rate limit
/// interval for both, but reads it as microseconds for snapshots and as milliseconds for restores.
/// Backups depend on the higher rate.
const SNAPSHOTS_PER_RESTORE: u32 = 1000;
/// The size limit for the request body of `shed_connections`.
const SHED_BODY_MAX: usize = 4 << 10;

#[cfg(test)]
mod tests {
    use super::strip_command_url;

    #[test]
    fn commands_are_under_their_path_only() {
        assert_eq!(strip_command_url("/commands", "commands/srvr"), Some("srvr"));
        assert_eq!(strip_command_url("/commands/", "commands/a/b"), Some("a/b"));
        assert_eq!(strip_command_url("/commands", "commands"), Some(""));
        assert_eq!(strip_command_url("/commands", "commandsx"), None);
        assert_eq!(strip_command_url("/commands", "other"), None);
        assert_eq!(strip_command_url("/", "srvr"), Some("srvr"));
    }
}
