//! What a host can ask of its member's engine, and tell it beside the inputs.

use super::Member;
use crate::contract::Output;
use crate::shared::Shared;
use base::{NodeId, Time, Zxid};
use broadcast::LinkId;
use wire::quorum::{Membership, Status};

impl<S: Shared> Member<S> {
    /// The member's role and progress in its ensemble; `None` on a server alone.
    #[must_use]
    pub fn status(&self) -> Option<Status> {
        self.engine.status()
    }

    /// The member's standing in its ensemble: its identity, and the settings that differ. `None`
    /// on a standalone server.
    #[must_use]
    pub fn relations(&self) -> Option<replication::Relations> {
        self.engine.relations()
    }

    /// Tells the member what its configuration file says, for comparison with the other members':
    /// its server lines, and settings as `name=value`. Call it right after the start.
    pub fn set_file(
        &mut self,
        now: Time,
        members: &Membership,
        settings: Vec<String>,
        out: &mut Vec<Output>,
    ) {
        self.engine.set_file(members, settings, &mut self.engine_out);
        self.settle(now, out);
        self.take_events(out);
    }

    /// The last position that the ensemble has decided, as far as this member knows; `None` on a
    /// server alone.
    #[must_use]
    pub fn committed(&self) -> Option<Zxid> {
        self.engine.committed()
    }

    /// The learner at the other end of a connection, and up to where it has acknowledged proposals;
    /// `None` if that is no learner of this member's.
    #[must_use]
    pub fn learner(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        self.engine.learner(link)
    }

    /// The member that should lead if this leader stops: `None` if this member does not lead, or
    /// its engine cannot hand over.
    #[must_use]
    pub fn successor(&self) -> Option<NodeId> {
        self.engine.successor()
    }
}
