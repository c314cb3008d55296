//! The former name of the package `replication`. Programs written for an earlier release of
//! `totem::Replica` import their limits and configurations under this name. New code should use
//! `replication`.

pub use replication::*;
