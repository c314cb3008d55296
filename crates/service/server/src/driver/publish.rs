//! Publishes the member's state for threads that must not wait for the driver.

use super::Driver;
use crate::peers::Presence;
use crate::standing::Standing;
use crate::sync::lock;
use base::Zxid;

impl Driver {
    /// Publishes the member's role and progress.
    pub(crate) fn publish(&mut self) {
        let Some(status) = self.member.status() else { return };
        self.serves = status.serving.then_some(status.role);
        if self.serves.is_none() {
            self.latencies.forget();
            self.samples.forget();
        }
        self.peers.presence = Presence {
            id: self.ensemble.as_ref().map_or(0, |ensemble| ensemble.me.0.cast_signed()),
            serves: status.serving,
            has_data: status.committed > Zxid::ZERO,
        };
        let relations = self.member.relations();
        self.published.stands(Standing { relations, ..self.journey.standing(status) });
    }

    /// Records the last sign that the ensemble works: a heartbeat, a commit, or a rotation of the
    /// token. An outage is counted from then.
    pub(super) fn sample_contact(&self) {
        let Some(committed) = self.member.committed() else { return };
        if self.member.is_ring_broken() {
            return; // the token also circulates while a new ring forms
        }
        let progress = (committed, self.member.ring().map_or(0, |ring| ring.rotations));
        let mut elections = lock(&self.published.elections);
        elections.note_contact(self.clock.wall_at(self.member.last_heartbeat()));
        elections.note_progress(progress, self.clock.wall_at(self.published_at));
    }
}
