//! The interfaces for clients: the HTTP API, DNS, watches and metrics.

pub(crate) mod acl_warnings;
pub(crate) mod datacenters;
pub(crate) mod dns_server;
pub(crate) mod explain;
pub(crate) mod http;
pub(crate) mod notes_endpoint;
pub(crate) mod recursors;
pub(crate) mod server_metrics;
pub(crate) mod telemetry;
pub(crate) mod watches;
