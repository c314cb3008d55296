//! Plans the changes that make one tree match another, as ordinary client requests.
//!
//! If the requests of a plan are sent in order and no other client changes the nodes, they all
//! succeed. Parents are created before their children, and deleted after them.
//!
//! # Invariants
//!
//! - A plan never deletes an ephemeral node or one of its ancestors, because ephemeral nodes belong
//!   to live sessions. Ephemeral nodes of the wanted tree are not restored.
//! - A plan never changes the ensemble's configuration.

mod batch;
mod plan;
mod removals;
mod step;

#[cfg(test)]
mod tests;

pub use batch::{batch_len, request_size};
pub use plan::{
    IsProtected, PlannerInstruction, ReconcilePlanner, UnrestorableNodes, counter_raise_steps,
};
pub use removals::{DeletePlanner, RemovalDecision};
pub use step::{
    CurrentNode, DesiredNode, EphemeralConflict, NodeReconcileOps, ReconcileOp, diff_node,
};
