//! Decides which requests a server refuses when it runs out of connections.
//!
//! Invariant: clients' requests leave room for those that keep sessions alive, and blocking queries
//! leave room for writes. An idle connection counts too, so a refusal closes the connection.

use super::requests::ServerRequest;
use crate::host::peer_requests::ForwardedHttpRequest;
use consul::QuorumEndpoint;

/// How much depends on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestPriority {
    /// Sessions, revocations or the voters depend on it. An agent has few of these at a time.
    Essential,
    Ordinary,
    /// It holds its connection for minutes.
    BlockingQuery,
}

impl RequestPriority {
    /// Whether a server with `open` connections, including that of the request, serves it.
    pub(super) fn is_admitted(self, open: usize, connections_max: usize) -> bool {
        let reserved = match self {
            RequestPriority::Essential => 0,
            RequestPriority::Ordinary => connections_max / 8,
            RequestPriority::BlockingQuery => connections_max / 4,
        };
        open + reserved <= connections_max
    }

    fn of_client(request: &ForwardedHttpRequest) -> RequestPriority {
        let Ok(request) = request.to_request() else { return RequestPriority::Ordinary };
        let is_renewal = request.method == "PUT" && request.path.starts_with("/v1/session/renew/");
        // Clients take a failure of the second for a lost quorum.
        if is_renewal || request.quorum_endpoint() == Some(QuorumEndpoint::Leader) {
            RequestPriority::Essential
        } else if request.is_blocking_query() {
            RequestPriority::BlockingQuery
        } else {
            RequestPriority::Ordinary
        }
    }
}

impl ServerRequest {
    pub(super) fn priority(&self) -> RequestPriority {
        if let ServerRequest::Http(request) = self {
            return RequestPriority::of_client(request);
        }
        if matches!(self, ServerRequest::Snapshot(_)) {
            return RequestPriority::Ordinary;
        }
        RequestPriority::Essential
    }
}

#[cfg(test)]
mod tests {
    use super::{ForwardedHttpRequest, ServerRequest};

    /// The most connections with which a server that has room for 800 serves the request.
    fn admitted_up_to(request: &ServerRequest) -> usize {
        (1..1000).rfind(|open| request.priority().is_admitted(*open, 800)).unwrap()
    }

    #[test]
    fn blocking_queries_are_refused_first_and_what_keeps_sessions_last() {
        assert_eq!(admitted_up_to(&ServerRequest::Heartbeat(None)), 800);
        for (method, target, expected) in [
            ("PUT", "/v1/session/renew/a", 800),
            ("GET", "/v1/status/leader", 800),
            ("PUT", "/v1/kv/a?acquire=b", 700),
            ("GET", "/v1/kv/a", 700),
            ("GET", "/v1/kv/a?index=0", 700),
            ("GET", "/v1/kv/a?index=7", 600),
            ("GET", "/v1/session/list?index=7", 600),
        ] {
            let request = ServerRequest::Http(ForwardedHttpRequest {
                method: method.to_owned(),
                target: target.to_owned(),
                body: Vec::new().into(),
                token: String::new(),
            });
            assert_eq!(admitted_up_to(&request), expected, "{method} {target}");
        }
    }
}
