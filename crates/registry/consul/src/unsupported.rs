//! The features of Consul that a Quorate agent does not support. The error for each suggests an
//! alternative, and `routes` lists their paths.
//!
//! Their endpoints return an HTTP status that clients treat as an error. They never return 404,
//! because clients treat that as a missing key.

use crate::acl::{TokenStore, acl_disabled_error};
use crate::rejection::HttpRejection;

/// What an agent would need to serve an endpoint of Consul.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingFeature {
    Ensemble,
    Locks,
    Events,
    PreparedQueries,
    OtherAcls,
    ServiceMesh,
    Tenancy,
    RaftOperations,
    AgentInternals,
    CoordinateUpdates,
}

impl MissingFeature {
    pub(crate) fn rejection(self, store: &TokenStore) -> HttpRejection {
        if self == MissingFeature::OtherAcls && !store.is_enabled() {
            return acl_disabled_error();
        }
        HttpRejection::new(501, self.advice())
    }

    pub(crate) fn advice(self) -> &'static str {
        match self {
            MissingFeature::Ensemble => {
                "keys, sessions and locks need a quorum: start the agents that have server = true \
                 with `--embedded-ensemble`, or give this agent `--ensemble HOST:PORT`"
            }
            MissingFeature::Locks => {
                "locks and semaphores are built on keys and sessions: PUT \
                 /v1/kv/KEY?acquire=SESSION"
            }
            MissingFeature::Events => {
                "events are not supported: use a blocking query on a service or a check, or watch \
                 a znode in an ensemble (`quorate serve`)"
            }
            MissingFeature::PreparedQueries => {
                "prepared queries are not supported: use /v1/health/service with `passing`, \
                 `near` and `filter`"
            }
            MissingFeature::OtherAcls => {
                "this ACL endpoint is not supported: use /v1/acl/token, /v1/acl/policy, \
                 /v1/acl/role, or /v1/acl/login with a JWT"
            }
            MissingFeature::ServiceMesh => {
                "service mesh is not supported: query /v1/health/service for the instances"
            }
            MissingFeature::Tenancy => {
                "there is only one namespace, and datacenters need no peering: start some agents \
                 in each with `--wan`"
            }
            MissingFeature::RaftOperations => {
                "this operation is not supported: agents with `--embedded-ensemble` list and \
                 remove Raft peers, and show autopilot's health and configuration. Change that \
                 configuration in the servers' files"
            }
            MissingFeature::AgentInternals => {
                "use this agent's own tools to see its state and its log"
            }
            MissingFeature::CoordinateUpdates => "agents measure distances themselves",
        }
    }
}
