//! The adapter for Totem, in which every member orders its own clients' requests.

use super::adapter::engine_config;
use super::journal_adapter::{JournalEngineAdapter, to_engine_configuration};
use super::journal_engine::{EngineRole, EngineStatus, JournalEngine};
use super::{EngineStartParams, MemberEngine, OfflineEngineLog, StartEngine, last_entry_position};
use crate::recovery::RecoverError;
use base::{NodeId, Rng, Time, Zxid};
use broadcast::{LinkId, OrderingMode, Output, RecoveredJournal};
use replication::Configuration;
use std::collections::BTreeMap;
use totem::replica::{Config, EPOCH, HISTORY, RING, Replica, Role};
use trace::view::RoleDescription;
use wire::quorum::Membership;

engine_config!(TotemConfig, Replica, "Totem");

impl JournalEngine for Replica {
    const ORDER: OrderingMode = OrderingMode::Requests;

    fn view(&self) -> RoleDescription {
        Replica::view(self)
    }

    fn reconfigure(&mut self, target: Configuration) {
        Replica::reconfigure(self, target);
    }

    fn cancel_reconfiguration(&mut self) {
        Replica::cancel_reconfiguration(self);
    }

    fn applied(&mut self, now: Time, at: Zxid, out: &mut Vec<Output>) {
        Replica::applied(self, now, at, out);
    }

    fn has_members(&self, named: &Configuration) -> bool {
        Replica::has_members(self, named)
    }

    fn replica(&self) -> Option<&Replica> {
        Some(self)
    }

    fn replica_mut(&mut self) -> Option<&mut Replica> {
        Some(self)
    }

    fn engine_status(&self) -> EngineStatus {
        let status = self.status();
        let me = self.timed_request_proposer().filter(|node| *node == status.me);
        let role = match status.role {
            Role::Primary if me.is_some() => EngineRole::Leader,
            Role::Primary => EngineRole::Follower,
            Role::Looking | Role::Minority => EngineRole::Candidate,
            Role::Silent => EngineRole::Silent,
        };
        let others = status.members.into_iter().filter(|node| *node != status.me && me.is_some());
        EngineStatus {
            role,
            serving: status.role == Role::Primary,
            configuration: status.configuration,
            followers: others.map(|node| (node, (0, self.is_synced(node)))).collect(),
        }
    }

    fn leader(&self) -> Option<NodeId> {
        self.timed_request_proposer()
    }

    fn committed_zxid(&self) -> Zxid {
        self.decided_at()
    }

    /// A ring has no learners that follow a single member.
    fn learner(&self, _: LinkId) -> Option<(NodeId, Zxid)> {
        None
    }

    fn peer(&self, link: LinkId) -> Option<NodeId> {
        self.peer_on_link(link)
    }

    /// Always true: the service validates a reconfiguration when it is delivered.
    fn may_reconfigure(&self) -> bool {
        true
    }
}

/// Offline access to a Totem log.
pub(super) struct OfflineTotemLog;

impl OfflineEngineLog for OfflineTotemLog {
    fn end(
        &self,
        me: NodeId,
        initial: &Membership,
        journal: &RecoveredJournal,
    ) -> Result<(u64, u64), RecoverError> {
        let config = Config::new(me, 0, to_engine_configuration(initial)?);
        let (addresses, rng, now) = (BTreeMap::new(), Rng::new(0), Time::ZERO);
        Replica::recover(config, journal.clone().into(), addresses, rng, now, &mut Vec::new())?;
        let (epoch, index) = last_entry_position(journal);
        // Convert Totem's epoch to a small period number. Other engines increment their periods by
        // one, and some store a period in only 31 bits. A log that was migrated to Totem already
        // begins with such a small number, which is returned unchanged.
        let period = epoch >> EPOCH_SHIFT;
        Ok((if period == 0 { epoch } else { period }, index))
    }

    fn registers(&self, period: u64, history: u64) -> Vec<(&'static str, i64)> {
        let (epoch, ring) = (period << EPOCH_SHIFT, period << RING_SHIFT);
        let registers = [(EPOCH, epoch), (RING, ring), (HISTORY, history)];
        registers.map(|(name, value)| (name, value.cast_signed())).to_vec()
    }
}

/// An epoch holds the ring's number in the bits above the lowest 16. Ring numbers increase in steps
/// of 4.
const EPOCH_SHIFT: u32 = 16 + RING_SHIFT;
const RING_SHIFT: u32 = 2;
