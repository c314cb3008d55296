//! Lets a program that embeds a member read that member's tree, with or without a quorum.

use super::handle::ServerHandle;
use crate::process::sync::lock;
use base::{Time, Zxid};
use member_status::MemberProgress;
use node::PeerState;
use std::time::Duration;
use tree::Tree;

impl ServerHandle {
    /// Reads the tree, which may be outdated. Writes wait meanwhile, and no ACL applies.
    ///
    /// `None` unless the tree is a state that the ensemble has had. A member that has not served
    /// since its start cannot tell which of its writes are committed.
    pub fn read_committed_tree<R>(&self, read: impl FnOnce(&Tree) -> R) -> Option<R> {
        let state = self.0.upgrade()?;
        if lock(&state.published.elections).recent.is_empty() {
            return None;
        }
        let tree = state.shared.tree();
        // A member may free its tree to make room for one that it receives.
        let is_discarded = tree.last_zxid() == Zxid::ZERO;
        if is_discarded || tree.may_be_fuzzy() || tree.digest_mismatches() > 0 {
            return None;
        }
        Some(read(&tree))
    }

    /// How current the member is. `None` on a standalone server, and after a stop.
    #[must_use]
    pub fn progress(&self) -> Option<MemberProgress> {
        let state = self.0.upgrade()?;
        let role_status = state.role_status()?;
        let (status, details) = (&role_status.status, &role_status.details);
        let epoch = lock(&state.published.elections).recent.back().map(|election| election.epoch);
        let is_leader = status.serving && status.role == PeerState::Leading;
        let contact = details.last_heartbeat.max(role_status.serving_since.unwrap_or(Time::ZERO));
        let silence = if is_leader { Duration::ZERO } else { state.clock.now().since(contact) };
        let applied = state.shared.tree().last_zxid();
        // The status is older than the tree if the driver is busy.
        let committed = status.committed.max(applied);
        Some(MemberProgress {
            leader: status.leader.filter(|_| status.serving).map(|leader| leader.0.cast_signed()),
            is_leader,
            is_looking: status.role == PeerState::Looking,
            epoch,
            last_contact: epoch.and(Some(silence)),
            logged: details.last_logged.max(committed).0,
            committed: committed.0,
            applied: applied.0,
        })
    }
}
