//! Service discovery in ZooKeeper, and the service registry: what either side lacks of the other.
//!
//! A fleet that moves from one to the other, host by host, has programs on both sides. [`plan()`]
//! compares them: instances that only nodes stand for are to be registered, and those that are only
//! registered get nodes. Invariants: what came over the bridge never goes back; a node that the
//! bridge has not written is never changed.

mod curator;
mod dubbo;
mod plan;
mod target;

pub use plan::{Found, ORIGIN, Plan, Write, plan};
pub use target::{BadTarget, Layout, Target};
