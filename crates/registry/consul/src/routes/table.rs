//! The routing table: every method and path of an agent's API, and what handles it.

use super::Handler::{self, Acls, Agent, Ensemble, Greeting, Registry};
use super::PathPattern::{self, Between, Exact, OptionalSlash, Prefix, Subtree};
use super::{AgentEndpoint, Route};
use crate::acl::{AclAction, RecordKind};
use crate::ensemble_request::{keys, sessions, transactions};
use crate::unsupported::MissingFeature;
use crate::{
    acl, agent, catalog, check_endpoints, coordinates, external, health, maintenance, membership,
    registration,
};

/// The routes, with the most frequently used ones first. If two patterns match the same path, the
/// more specific one must come first. A pattern has one row for each of its methods.
pub(crate) static ROUTES: &[Route] = &[
    // The catalog and the health of services.
    get(Prefix("/v1/health/service/"), Registry(health::service_health)),
    get(Prefix("/v1/catalog/service/"), Registry(catalog::list_instances)),
    get(Exact("/v1/catalog/services"), Registry(catalog::list_services)),
    get(Exact("/v1/catalog/nodes"), Registry(catalog::list_nodes)),
    get(Prefix("/v1/catalog/node/"), Registry(catalog::read_node)),
    get(Prefix("/v1/catalog/node-services/"), Registry(catalog::node_services)),
    get(Exact("/v1/catalog/datacenters"), Registry(catalog::list_datacenters)),
    get(Prefix("/v1/health/node/"), Registry(health::node_checks)),
    get(Prefix("/v1/health/checks/"), Registry(health::service_checks)),
    get(Prefix("/v1/health/state/"), Registry(health::checks_in_state)),
    // Keys and sessions.
    get(Subtree("/v1/kv"), Ensemble(keys::parse_get_request)),
    put(Subtree("/v1/kv"), Ensemble(keys::parse_put_request)),
    delete(Subtree("/v1/kv"), Ensemble(keys::parse_delete_request)),
    put(Exact("/v1/txn"), Ensemble(transactions::parse_txn_request)),
    put(Exact("/v1/session/create"), Ensemble(sessions::parse_create)),
    put(Prefix("/v1/session/destroy/"), Ensemble(sessions::parse_destroy)),
    put(Prefix("/v1/session/renew/"), Ensemble(sessions::parse_renew)),
    get(Prefix("/v1/session/info/"), Ensemble(sessions::parse_info)),
    get(Prefix("/v1/session/node/"), Ensemble(sessions::parse_list_by_node)),
    get(Exact("/v1/session/list"), Ensemble(sessions::parse_list)),
    // This agent's services and checks, its cluster, and the request's own token.
    get(Exact("/v1/agent/services"), Registry(agent::list_services)),
    get(Exact("/v1/agent/checks"), Registry(agent::list_checks)),
    put(Exact("/v1/agent/service/register"), Registry(registration::register_service)),
    put(Prefix("/v1/agent/service/deregister/"), Registry(registration::deregister_service)),
    put(Prefix("/v1/agent/service/maintenance/"), Registry(maintenance::set_service_maintenance)),
    get(Prefix("/v1/agent/service/"), Registry(agent::read_instance)),
    get(Prefix("/v1/agent/health/service/id/"), Registry(agent::health_by_id)),
    get(Prefix("/v1/agent/health/service/name/"), Registry(agent::health_by_name)),
    put(Exact("/v1/agent/check/register"), Registry(check_endpoints::register_check)),
    put(Prefix("/v1/agent/check/deregister/"), Registry(check_endpoints::deregister_check)),
    put(Prefix("/v1/agent/check/pass/"), Registry(check_endpoints::report_passing)),
    put(Prefix("/v1/agent/check/warn/"), Registry(check_endpoints::report_warning)),
    put(Prefix("/v1/agent/check/fail/"), Registry(check_endpoints::report_critical)),
    put(Prefix("/v1/agent/check/update/"), Registry(check_endpoints::update_ttl_check)),
    put(Exact("/v1/agent/maintenance"), Registry(maintenance::set_node_maintenance)),
    get(Exact("/v1/agent/self"), Registry(membership::describe_self)),
    get(Exact("/v1/agent/members"), Registry(membership::list_members)),
    put(Prefix("/v1/agent/join/"), Registry(membership::join)),
    put(Exact("/v1/agent/leave"), Registry(membership::leave)),
    put(Prefix("/v1/agent/force-leave/"), Registry(membership::force_leave)),
    put(Exact("/v1/agent/reload"), Registry(membership::reload)),
    put(Exact("/v1/catalog/register"), Registry(external::register)),
    put(Exact("/v1/catalog/deregister"), Registry(external::deregister)),
    get(Exact("/v1/acl/token/self"), Registry(acl::describe_own_token)),
    put(Prefix("/v1/agent/token/"), Registry(acl::set_agent_token)),
    get(Exact("/v1/status/leader"), Registry(membership::status_leader)),
    get(Exact("/v1/status/peers"), Registry(membership::status_peers)),
    get(Exact("/v1/coordinate/datacenters"), Registry(coordinates::list_wan_coordinates)),
    get(Exact("/v1/coordinate/nodes"), Registry(coordinates::list_coordinates)),
    get(Prefix("/v1/coordinate/node/"), Registry(coordinates::node_coordinate)),
    // Stored tokens, policies and roles.
    put(OptionalSlash("/v1/acl/bootstrap"), Acls(RecordKind::Token, AclAction::Bootstrap)),
    get(OptionalSlash("/v1/acl/tokens"), Acls(RecordKind::Token, AclAction::List)),
    put(OptionalSlash("/v1/acl/token"), Acls(RecordKind::Token, AclAction::Create)),
    put(Between("/v1/acl/token/", "/clone"), Acls(RecordKind::Token, AclAction::Clone)),
    get(Prefix("/v1/acl/token/"), Acls(RecordKind::Token, AclAction::Read)),
    put(Prefix("/v1/acl/token/"), Acls(RecordKind::Token, AclAction::Update)),
    delete(Prefix("/v1/acl/token/"), Acls(RecordKind::Token, AclAction::Delete)),
    get(OptionalSlash("/v1/acl/policies"), Acls(RecordKind::Policy, AclAction::List)),
    put(OptionalSlash("/v1/acl/policy"), Acls(RecordKind::Policy, AclAction::Create)),
    get(Prefix("/v1/acl/policy/name/"), Acls(RecordKind::Policy, AclAction::ReadByName)),
    get(Prefix("/v1/acl/policy/"), Acls(RecordKind::Policy, AclAction::Read)),
    put(Prefix("/v1/acl/policy/"), Acls(RecordKind::Policy, AclAction::Update)),
    delete(Prefix("/v1/acl/policy/"), Acls(RecordKind::Policy, AclAction::Delete)),
    get(OptionalSlash("/v1/acl/roles"), Acls(RecordKind::Role, AclAction::List)),
    put(OptionalSlash("/v1/acl/role"), Acls(RecordKind::Role, AclAction::Create)),
    get(Prefix("/v1/acl/role/name/"), Acls(RecordKind::Role, AclAction::ReadByName)),
    get(Prefix("/v1/acl/role/"), Acls(RecordKind::Role, AclAction::Read)),
    put(Prefix("/v1/acl/role/"), Acls(RecordKind::Role, AclAction::Update)),
    delete(Prefix("/v1/acl/role/"), Acls(RecordKind::Role, AclAction::Delete)),
    // Auth methods, binding rules and logins. As in Consul, either PUT creates or replaces a
    // method.
    post(Exact("/v1/acl/login"), Acls(RecordKind::Token, AclAction::Login)),
    post(Exact("/v1/acl/logout"), Acls(RecordKind::Token, AclAction::Logout)),
    get(OptionalSlash("/v1/acl/auth-methods"), Acls(RecordKind::AuthMethod, AclAction::List)),
    put(OptionalSlash("/v1/acl/auth-method"), Acls(RecordKind::AuthMethod, AclAction::Create)),
    get(Prefix("/v1/acl/auth-method/"), Acls(RecordKind::AuthMethod, AclAction::Read)),
    put(Prefix("/v1/acl/auth-method/"), Acls(RecordKind::AuthMethod, AclAction::Create)),
    delete(Prefix("/v1/acl/auth-method/"), Acls(RecordKind::AuthMethod, AclAction::Delete)),
    get(OptionalSlash("/v1/acl/binding-rules"), Acls(RecordKind::BindingRule, AclAction::List)),
    put(OptionalSlash("/v1/acl/binding-rule"), Acls(RecordKind::BindingRule, AclAction::Create)),
    get(Prefix("/v1/acl/binding-rule/"), Acls(RecordKind::BindingRule, AclAction::Read)),
    put(Prefix("/v1/acl/binding-rule/"), Acls(RecordKind::BindingRule, AclAction::Update)),
    delete(Prefix("/v1/acl/binding-rule/"), Acls(RecordKind::BindingRule, AclAction::Delete)),
    // What the crate `agent` serves itself.
    any_method(Exact(KEYRING_PATH), Agent(AgentEndpoint::Keyring)),
    any_method(Exact("/v1/agent/metrics"), Agent(AgentEndpoint::Metrics)),
    any_method(Exact("/v1/quorate/notes"), Agent(AgentEndpoint::Notes)),
    any_method(Exact("/v1/quorate/services"), Agent(AgentEndpoint::ServiceSummary)),
    any_method(Prefix("/v1/quorate/why/"), Agent(AgentEndpoint::ExplainService)),
    any_method(Exact(IMPORT_PATH), Agent(AgentEndpoint::Import)),
    get(Exact(SNAPSHOT_PATH), Agent(AgentEndpoint::Snapshot)),
    put(Exact(SNAPSHOT_PATH), Agent(AgentEndpoint::Snapshot)),
    // Some clients probe the root path to see whether the agent is up.
    any_method(Exact("/"), Greeting),
    // The rest of Consul's API. These rows also apply if the host does not serve a route above, as
    // an agent without an ensemble does not serve keys.
    unsupported("/v1/kv", MissingFeature::Ensemble),
    unsupported("/v1/session", MissingFeature::Ensemble),
    unsupported("/v1/txn", MissingFeature::Ensemble),
    unsupported("/v1/lock", MissingFeature::Locks),
    unsupported("/v1/semaphore", MissingFeature::Locks),
    unsupported("/v1/event", MissingFeature::Events),
    unsupported("/v1/query", MissingFeature::PreparedQueries),
    unsupported("/v1/acl", MissingFeature::OtherAcls),
    unsupported("/v1/connect", MissingFeature::ServiceMesh),
    unsupported("/v1/agent/connect", MissingFeature::ServiceMesh),
    unsupported("/v1/catalog/connect", MissingFeature::ServiceMesh),
    unsupported("/v1/catalog/gateway-services", MissingFeature::ServiceMesh),
    unsupported("/v1/health/connect", MissingFeature::ServiceMesh),
    unsupported("/v1/health/ingress", MissingFeature::ServiceMesh),
    unsupported("/v1/config", MissingFeature::ServiceMesh),
    unsupported("/v1/discovery-chain", MissingFeature::ServiceMesh),
    unsupported("/v1/exported-services", MissingFeature::ServiceMesh),
    unsupported("/v1/imported-services", MissingFeature::ServiceMesh),
    unsupported("/v1/peering", MissingFeature::Tenancy),
    unsupported("/v1/peerings", MissingFeature::Tenancy),
    unsupported("/v1/namespace", MissingFeature::Tenancy),
    unsupported("/v1/namespaces", MissingFeature::Tenancy),
    unsupported("/v1/partition", MissingFeature::Tenancy),
    unsupported("/v1/operator", MissingFeature::RaftOperations),
    unsupported("/v1/agent/monitor", MissingFeature::AgentInternals),
    unsupported("/v1/agent/host", MissingFeature::AgentInternals),
    unsupported("/v1/internal", MissingFeature::AgentInternals),
    unsupported("/v1/coordinate/update", MissingFeature::CoordinateUpdates),
];

/// Consul's endpoint for the cluster's encryption keys.
pub const KEYRING_PATH: &str = "/v1/operator/keyring";
/// The endpoint that takes an [`ImportBatch`](crate::ImportBatch).
pub const IMPORT_PATH: &str = "/v1/quorate/import";
/// The endpoint of a [`SnapshotRequest`](crate::SnapshotRequest).
pub const SNAPSHOT_PATH: &str = "/v1/snapshot";

const fn get(path: PathPattern, handler: Handler) -> Route {
    Route { method: Some("GET"), path, handler }
}

const fn put(path: PathPattern, handler: Handler) -> Route {
    Route { method: Some("PUT"), path, handler }
}

const fn post(path: PathPattern, handler: Handler) -> Route {
    Route { method: Some("POST"), path, handler }
}

const fn delete(path: PathPattern, handler: Handler) -> Route {
    Route { method: Some("DELETE"), path, handler }
}

const fn any_method(path: PathPattern, handler: Handler) -> Route {
    Route { method: None, path, handler }
}

const fn unsupported(path: &'static str, feature: MissingFeature) -> Route {
    any_method(Subtree(path), Handler::Unsupported(feature))
}
