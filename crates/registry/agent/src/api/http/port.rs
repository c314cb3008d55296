//! Serves the API on the HTTP ports, under the rules of `http_config`.

use super::HttpApi;
use crate::config::HttpApiConfig;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::{Extension, Router};
use consul::{ApiRequest, ApiResponse};
use std::net::IpAddr;
use std::sync::{Arc, PoisonError};
use std::time::Duration;
use web::{BodyError, RequestPeer};

impl HttpApi {
    /// The routes of an HTTP port.
    pub(crate) fn routes(&self) -> Router {
        Router::new().fallback(serve_request).with_state((self.clone(), self.console()))
    }

    /// Replaces the rules for the ports.
    pub(crate) fn configure(&self, config: &HttpApiConfig) {
        *self.0.config.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(config.clone());
    }

    /// The error message, in Consul's wording, if `block_endpoints` forbids a request.
    pub(super) fn blocked_endpoint_error(
        &self,
        method: &str,
        target: &str,
    ) -> Option<&'static str> {
        let config = self.config();
        let matches =
            || ApiRequest::new(method, target, b"").is_ok_and(|it| is_blocked(&config, &it));
        let is_blocked = !config.block_endpoints.is_empty() && matches();
        is_blocked.then_some("Endpoint is blocked by agent configuration")
    }

    pub(super) fn config(&self) -> Arc<HttpApiConfig> {
        Arc::clone(&self.0.config.read().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Serves one HTTP request.
async fn serve_request(
    State((http_api, console)): State<(HttpApi, Option<Arc<console::Console>>)>,
    Extension(peer): Extension<RequestPeer>,
    request: axum::extract::Request,
) -> Response {
    if console.is_some() && request.uri().path() == "/" {
        return Redirect::temporary("ui/").into_response();
    }
    if let Some(console) = console.filter(|_| super::console::is_console_path(request.uri().path()))
        && http_api.blocked_endpoint_error("GET", request.uri().path()).is_none()
    {
        return Box::pin(console.respond(request)).await;
    }
    let (parts, body) = request.into_parts();
    let target = parts.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned();
    let method = parts.method.clone();
    let all = parts.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    let token = web::token_from_headers(all).map(str::to_owned);
    // Drop the rest of the request now, because it keeps the connection's buffer allocated. Those
    // buffers use a lot of memory when thousands of clients are waiting.
    drop(parts);
    let config = http_api.config();
    let mut archive = None;
    let api_response = match http_api
        .blocked_endpoint_error(method.as_str(), &target)
        .or_else(|| write_restriction_error(&config, method.as_str(), peer.address.ip()))
    {
        Some(why) => ApiResponse::text(403, why),
        None if let Some(mut request) = snapshot_request(method.as_str(), &target) => {
            request.token = token.as_deref();
            let response = Box::pin(http_api.handle_snapshot(&request, body)).await;
            archive = response.archive;
            response.head
        }
        None => match web::read_or_discard_body(body, BODY_MAX, SILENCE_MAX).await {
            Ok(body) => {
                http_api.handle_request(method.as_str(), &target, token.as_deref(), &body).await
            }
            Err(BodyError::TooLong(_)) => consul::body_too_large_response(&target, BODY_MAX),
            Err(error) => ApiResponse::text(error.status().as_u16(), &error.to_string()),
        },
    };
    let mut response = Response::new(Body::from(api_response.body.clone()));
    if let Some((body, length)) = archive {
        *response.body_mut() = body;
        // With it, a client notices if the archive ends early.
        response.headers_mut().insert(header::CONTENT_LENGTH, length.into());
    }
    *response.status_mut() =
        StatusCode::from_u16(api_response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    for (name, value) in response_headers(&config, &api_response) {
        if let (Ok(name), Ok(value)) = (name.parse::<HeaderName>(), value.parse()) {
            response.headers_mut().append(name, value);
        }
    }
    response
}

/// The request without its body, if it is for `/v1/snapshot`.
fn snapshot_request<'a>(method: &'a str, target: &'a str) -> Option<Box<ApiRequest<'a>>> {
    // Other requests are not parsed twice.
    if !target.starts_with(consul::SNAPSHOT_PATH) {
        return None;
    }
    let request = ApiRequest::new(method, target, b"").ok()?;
    (request.path == consul::SNAPSHOT_PATH).then(|| Box::new(request))
}

/// The error message, in Consul's wording, if `allow_write_http_from` forbids a request.
fn write_restriction_error(
    config: &HttpApiConfig,
    method: &str,
    client: IpAddr,
) -> Option<&'static str> {
    let (writers, is_read) =
        (&config.allow_write_http_from, ["GET", "HEAD", "OPTIONS"].contains(&method));
    let is_allowed = is_read || writers.is_empty() || writers.iter().any(|it| it.contains(client));
    (!is_allowed).then_some("Access is restricted")
}

/// Whether the request's path is blocked. It compares the decoded path, because routing uses the
/// decoded path too.
fn is_blocked(config: &HttpApiConfig, request: &ApiRequest<'_>) -> bool {
    config.block_endpoints.iter().any(|start| request.path.starts_with(start))
}

/// The headers of a response, followed by the configured headers that the response does not set
/// itself.
fn response_headers<'a>(
    config: &'a HttpApiConfig,
    response: &'a ApiResponse,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let own = response.headers.iter().map(|(name, value)| (*name, &**value));
    let configured = config.response_headers.iter().map(|(name, value)| (&**name, &**value));
    own.chain(configured.filter(|(name, _)| {
        response.headers.iter().all(|(own, _)| !own.eq_ignore_ascii_case(name))
    }))
}

/// The maximum size of a request body, in bytes. It fits the largest valid service definition.
const BODY_MAX: usize = 1 << 20;
/// How long a client may stall while it sends a request body.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use super::{is_blocked, write_restriction_error};
    use crate::config::{HttpApiConfig, IpNetwork};
    use consul::ApiRequest;

    #[test]
    fn blocked_endpoints_are_prefixes_of_the_decoded_path() {
        let config = HttpApiConfig {
            block_endpoints: vec!["/v1/kv".to_owned()],
            ..HttpApiConfig::default()
        };
        for (target, expected) in [("/v1/kv/a", true), ("/v1/%6bv/a", true), ("/v1/txn", false)] {
            let request = ApiRequest::new("GET", target, b"").unwrap();
            assert_eq!(is_blocked(&config, &request), expected, "{target}");
        }
    }

    #[test]
    fn only_the_listed_networks_may_write() {
        let allow_write_http_from = vec![IpNetwork::parse("10.0.0.0/24").unwrap()];
        let config = HttpApiConfig { allow_write_http_from, ..HttpApiConfig::default() };
        for (method, client, is_allowed) in [
            ("PUT", "10.0.0.255", true),
            ("GET", "10.0.1.0", true),
            ("PUT", "10.0.1.0", false),
            ("DELETE", "10.0.1.0", false),
            ("PUT", "2001:db8::1", false),
        ] {
            let error = write_restriction_error(&config, method, client.parse().unwrap());
            assert_eq!(error.is_none(), is_allowed, "{method} from {client}");
        }
    }
}
