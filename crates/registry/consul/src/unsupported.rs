//! The Consul endpoints that a Quorate agent does not support. The error for each endpoint suggests
//! an alternative.
//!
//! These endpoints return an HTTP status that clients treat as an error. They never return 404,
//! because clients treat that as a missing key.

use crate::acl::{TokenStore, acl_disabled_error};
use crate::rejection::HttpRejection;

/// The error for a path that Consul serves and this agent does not.
pub(crate) fn unsupported_endpoint_error(path: &str, store: &TokenStore) -> Option<HttpRejection> {
    let is_below = |start: &str| {
        let rest = path.strip_prefix(start);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let (_, status, what) = UNSUPPORTED_ENDPOINTS
        .iter()
        .find(|(paths, ..)| paths.iter().any(|start| is_below(start)))?;
    if is_below("/v1/acl") && !store.is_enabled() {
        return Some(acl_disabled_error());
    }
    Some(HttpRejection::new(*status, *what))
}

/// The path prefixes of each unsupported feature, with the status and the message.
pub(crate) const UNSUPPORTED_ENDPOINTS: &[(&[&str], u16, &str)] = &[
    (
        &["/v1/kv", "/v1/session", "/v1/txn"],
        501,
        "keys, sessions and locks need a quorum, which agents do not have: run an ensemble \
         (`quorate serve`), and start this agent with `--ensemble HOST:PORT`",
    ),
    (
        &["/v1/lock", "/v1/semaphore"],
        501,
        "locks and semaphores are built on keys and sessions: PUT /v1/kv/KEY?acquire=SESSION",
    ),
    (
        &["/v1/event"],
        501,
        "events are not supported: use a blocking query on a service or a check, or watch a znode \
         in an ensemble (`quorate serve`)",
    ),
    (
        &["/v1/query"],
        501,
        "prepared queries are not supported: use /v1/health/service with `passing`, `near` and \
         `filter`",
    ),
    (
        &[
            "/v1/acl/login",
            "/v1/acl/logout",
            "/v1/acl/oidc",
            "/v1/acl/auth-method",
            "/v1/acl/auth-methods",
            "/v1/acl/binding-rule",
            "/v1/acl/binding-rules",
        ],
        501,
        "auth methods are not supported: create a token for each workload with PUT /v1/acl/token, \
         or with Vault's Consul secrets engine",
    ),
    (
        &["/v1/acl"],
        501,
        "this ACL endpoint is not supported: use /v1/acl/token, /v1/acl/policy and /v1/acl/role",
    ),
    (
        &[
            "/v1/connect",
            "/v1/agent/connect",
            "/v1/catalog/connect",
            "/v1/catalog/gateway-services",
            "/v1/health/connect",
            "/v1/health/ingress",
            "/v1/config",
            "/v1/discovery-chain",
            "/v1/exported-services",
            "/v1/imported-services",
        ],
        501,
        "service mesh is not supported: query /v1/health/service for the instances",
    ),
    (
        &["/v1/peering", "/v1/peerings", "/v1/namespace", "/v1/namespaces", "/v1/partition"],
        501,
        "there is only one namespace, and datacenters need no peering: start some agents in each \
         with `--wan`",
    ),
    (
        &["/v1/snapshot"],
        501,
        "Consul's snapshots are not supported: keys, sessions and ACLs are in the ensemble, so use \
         `quorate backup` and `quorate restore`",
    ),
    (
        &["/v1/operator"],
        501,
        "agents have no Raft servers to operate: use `quorate ensemble` for the ensemble",
    ),
    (
        &["/v1/agent/monitor", "/v1/agent/host", "/v1/internal"],
        501,
        "use this agent's own tools to see its state and its log",
    ),
    (&["/v1/coordinate/update"], 501, "agents measure distances themselves"),
];
