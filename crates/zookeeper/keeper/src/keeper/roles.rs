//! Changes of the service's role, which follow the engine's views.

use super::active::ActiveReplica;
use super::engine_requests::EngineRequests;
use super::primary::Primary;
use super::{ConnectionAction, Keeper, KeeperRole};
use crate::session::SessionTracker;
use base::{Time, Zxid};
use trace::Event;
use tree::Tree;

impl Keeper {
    /// Makes this member the primary. Its first write gets the zxid after `last`. Every session's
    /// timeout restarts at `now`. The tree must contain everything that was delivered before.
    pub fn become_primary(&mut self, tree: &Tree, last: Zxid, now: Time) {
        self.leave_role();
        self.service.track_all_sessions(tree, now);
        self.role = KeeperRole::Primary(Box::new(Primary::new(&self.service, last, now)));
    }

    /// Makes this member a replica, which forwards writes to the primary. The tree must contain
    /// everything that was delivered before.
    pub fn become_replica(&mut self, tree: &Tree, now: Time) {
        self.leave_role();
        self.service.track_all_sessions(tree, now);
        self.role = KeeperRole::Replica(Box::default());
    }

    /// Makes this member active: it proposes its own clients' requests, as all other members do.
    /// The tree must contain everything that was delivered before.
    ///
    /// If the member is already active, a new view begins. The member keeps its clients, and
    /// proposes again the requests that the engine dropped.
    pub fn become_active(&mut self, tree: &Tree, now: Time, out: &mut EngineRequests) {
        if let KeeperRole::Active(active) = &mut self.role {
            return active.begin_view(&self.service, tree, out);
        }
        self.leave_role();
        self.service.track_all_sessions(tree, now);
        self.role =
            KeeperRole::Active(Box::new(ActiveReplica::new(&self.service, tree.last_zxid(), now)));
    }

    /// Reports that the engine has dropped this active member's undelivered proposals. The caller
    /// must call [`Keeper::become_active`] as soon as all earlier deliveries are applied. Until
    /// then this member proposes nothing.
    pub fn await_view(&mut self, out: &mut EngineRequests) {
        if let KeeperRole::Active(active) = &mut self.role {
            active.await_view(out);
        }
    }

    /// Sets whether this active member expires sessions and deletes expired znodes. Only one member
    /// does this, on behalf of the whole ensemble.
    pub fn set_expiry_leader(&mut self, keeps_time: bool, now: Time) {
        if let KeeperRole::Active(active) = &mut self.role {
            active.set_expiry_leader(&mut self.service, keeps_time, now);
        }
    }

    /// Whether this member decides when the ensemble's sessions expire.
    #[must_use]
    pub fn expires_sessions(&self) -> bool {
        self.is_primary()
            || matches!(&self.role, KeeperRole::Active(active) if active.is_expiry_leader)
    }

    /// Handles the loss of the quorum. The outcome of every request in flight is unknown. Sessions
    /// remain alive, and their clients move to other members.
    pub fn lose_quorum(&mut self) {
        self.leave_role();
        self.role = KeeperRole::WithoutQuorum { read_only_at: None };
    }

    /// Handles a disk failure. The outcome of every request in flight is unknown, so the
    /// connections with such requests are closed. On a standalone server the remaining clients can
    /// continue to read. In an ensemble all clients are disconnected, because other members can
    /// serve them better.
    pub fn become_failed(&mut self) {
        if !self.service.config.alone {
            return self.lose_quorum();
        }
        if let Some(inflight) = self.role.inflight() {
            inflight.abandon(&mut self.service.ready_actions);
        }
        self.service.auditor = self.service.config.audit.then(Box::default);
        self.role = KeeperRole::Failed;
    }

    /// Leaves a role in which clients were served. The clients reconnect to this or another member,
    /// and those that had a local session get a new session.
    fn leave_role(&mut self) {
        self.service.local_sessions = SessionTracker::new(self.service.config.tick);
        self.service.auditor = self.service.config.audit.then(Box::default);
        match self.role {
            KeeperRole::Primary(_) | KeeperRole::Replica(_) | KeeperRole::Active(_) => {
                self.service.ready_actions.push(ConnectionAction::CloseAll);
            }
            KeeperRole::ReadOnly => {
                self.service.ready_actions.push(ConnectionAction::CloseAll);
                self.service.events.push(Event::ReadOnlyEnded);
            }
            KeeperRole::WithoutQuorum { .. } | KeeperRole::Failed => {}
        }
    }
}
