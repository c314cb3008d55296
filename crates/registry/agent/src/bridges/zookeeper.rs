//! Compares service discovery in ZooKeeper with the service registry, and finds the instances that
//! each side is missing.
//!
//! While a fleet migrates host by host, some programs register in ZooKeeper and others in the
//! registry. [`plan_sync`] compares both sides: instances that exist only as znodes must be
//! registered, and instances that exist only in the registry get znodes.
//!
//! # Invariants
//!
//! - An instance that was copied over the bridge is never copied back.
//! - The bridge never changes a znode that it did not write.

mod curator;
mod dubbo;
mod plan;
mod target;

pub use plan::{BridgeSyncPlan, DiscoveredInstance, ORIGIN_META_KEY, ZnodeWrite, plan_sync};
pub use target::{BridgeTarget, DiscoveryLayout, ParseTargetError};
