//! The former name of the package `replication`. Programs that use `totem::Replica` from an earlier
//! release name it for its limits and configurations. New code should use `replication`.

pub use replication::*;
