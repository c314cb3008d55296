//! What the simulator asks of a running engine beyond the contract in `broadcast`.

use super::EngineProgress;
use crate::engines::fallback::QuorumFallbackStatus;
use crate::engines::membership_change::Members;
use base::{Machine, NodeId, Zxid};
use broadcast::{Input, Output};
use std::any::Any;
use trace::view::{RoleCategory, RoleDescription};

/// The engine of an [`EngineAdapter`](super::EngineAdapter). It must implement `Clone`. To be
/// explored, it must also implement `Hash`.
pub trait RunningEngine: Machine<Input = Input, Output = Output> + CloneEngine + Any {
    /// Whether this primary's service may now propose this membership.
    fn may_reconfigure(&self, _target: &Members) -> bool {
        false
    }

    /// The quorum size that the engine currently uses. This is relevant only if `accept`, the
    /// configured size of the write quorum, is not 0.
    fn quorum_in_force(&self, _accept: u16) -> Option<QuorumFallbackStatus> {
        None
    }

    /// Whether the member has withdrawn from its ensemble because it was too slow. Only withdrawals
    /// since the previous call count.
    fn has_withdrawn(&mut self) -> bool {
        false
    }

    /// Whether the member serves in a ring with all these nodes; `true` for an engine without rings.
    /// Its role does not show that, since a member stays primary for a while after its ring broke.
    fn is_in_ring_with(&self, _nodes: &[NodeId]) -> bool {
        true
    }

    /// Notifies the engine that the member's state was replaced. `change` is the last membership
    /// change in the new state.
    fn on_state_replaced(&mut self, _change: Option<(Zxid, Members)>) {}

    /// Resets the engine's random generator to the same value in every state, so that an
    /// exploration recognizes states that it has visited.
    fn reset_rng(&mut self, _node: NodeId) {}

    /// The state that the engine exposes.
    fn progress(&self) -> Option<EngineProgress> {
        None
    }

    /// The engine's role, for an observer of the trace.
    fn role_view(&self) -> RoleDescription {
        RoleDescription::new(
            RoleCategory::Normal,
            "running",
            "Its engine does not describe its role.",
        )
    }
}

/// The engine of any subject.
pub(crate) type AnyEngine = Box<dyn RunningEngine>;

/// `Clone` for a boxed engine.
pub trait CloneEngine {
    /// A copy of the engine.
    fn clone_boxed(&self) -> Box<dyn RunningEngine>;
}

impl<E: RunningEngine + Clone + 'static> CloneEngine for E {
    fn clone_boxed(&self) -> AnyEngine {
        Box::new(self.clone())
    }
}

impl Clone for AnyEngine {
    fn clone(&self) -> AnyEngine {
        self.clone_boxed()
    }
}
