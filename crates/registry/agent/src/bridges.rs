//! Bridges copy instances between the registry and another catalog: the service discovery znodes
//! of an ensemble, or a running Consul.

pub(crate) mod consul;
pub mod zookeeper;
pub(crate) mod zookeeper_runner;
