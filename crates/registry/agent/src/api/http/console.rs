//! Serves the console's view of the registry at `/ui`. The view is read-only unless the agent runs
//! with `-dev`, and uses the permissions of the token that the user enters.

use super::HttpApi;
use console::{Console, UpstreamApi, UpstreamFuture};
use std::sync::Arc;
use web::http::Request;

impl HttpApi {
    /// The console for this agent, if the configuration enables it.
    pub(super) fn console(&self) -> Option<Arc<Console>> {
        let agents: Vec<Box<dyn UpstreamApi>> = vec![Box::new(self.clone())];
        self.0.serves_console.then(|| {
            Console::new(console::Options {
                agents,
                allows_writes: self.0.is_dev,
                ..Default::default()
            })
        })
    }
}

impl UpstreamApi for HttpApi {
    fn name(&self) -> String {
        self.0.host.with_members(|swim| swim.me().name.to_string())
    }

    fn send(&self, request: Request<String>) -> UpstreamFuture<'_> {
        Box::pin(async move {
            let (method, target) = (request.method().as_str(), request.uri().to_string());
            if let Some(why) = self.blocked_endpoint_error(method, &target) {
                return Ok((403, why.into()));
            }
            // The browser's address is not known here, so the list cannot be checked.
            if self.0.is_dev && method != "GET" && !self.config().allow_write_http_from.is_empty() {
                return Ok((403, "allow_write_http_from makes this page read-only".into()));
            }
            let headers = request.headers().iter();
            let token = web::token_from_headers(
                headers.map(|(name, value)| (name.as_str(), value.as_bytes())),
            );
            let answer =
                self.handle_request(method, &target, token, request.body().as_bytes()).await;
            Ok((answer.status, answer.body.to_vec()))
        })
    }
}

/// Whether a path belongs to the console.
pub(super) fn is_console_path(path: &str) -> bool {
    path.strip_prefix("/ui").is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
