//! Reports the server's role in its ensemble.

use super::ServerView;
use crate::status::role_status::RoleStatus;
use base::{SessionId, Time};
use keeper::{Keeper, SessionTracker};
use member_status::{DumpedSessions, EnsembleConfLines, ExpiryBuckets, ServerMode};
use metrics::{LeaderGauges, SizeStats};
use node::PeerStatus;
use wire::quorum::{PeerAddress, PeerType};

impl ServerView {
    /// The server's role toward clients, for four-letter words that are answered only while the
    /// server is serving.
    pub(super) fn serving_mode(&self) -> ServerMode {
        self.mode.unwrap_or(ServerMode::Standalone)
    }

    pub(super) fn is_leader(&self) -> bool {
        self.mode == Some(ServerMode::Leader)
    }

    /// The member's role and progress in its ensemble; `None` on a standalone server.
    #[must_use]
    pub fn ensemble_status(&self) -> Option<&PeerStatus> {
        self.role_status.as_ref().map(|role_status| &role_status.status)
    }

    /// The member's state in its ensemble. `None` on a read-only server: as in ZooKeeper, such a
    /// server reports nothing about its ensemble.
    pub(super) fn peer_state(&self) -> Option<String> {
        self.role_status_unless_read_only().map(RoleStatus::peer_state)
    }

    fn role_status_unless_read_only(&self) -> Option<&RoleStatus> {
        self.role_status.as_deref().filter(|_| self.mode != Some(ServerMode::ReadOnly))
    }

    /// The member that an observer follows.
    pub(super) fn observer_master_id(&self) -> Option<i64> {
        let master =
            self.ensemble_status().filter(|_| self.mode == Some(ServerMode::Observer))?.master?;
        Some(master.0.cast_signed())
    }

    /// The number of observers that follow this follower; `None` if it does not serve observers.
    pub(super) fn synced_observers(&self) -> Option<i64> {
        let status = self.ensemble_status().filter(|status| status.serves_observers)?;
        Some(saturating_i64(status.observers.len()))
    }

    pub(super) fn voter_count(&self) -> Option<i64> {
        let status = self.role_status_unless_read_only()?;
        Some(saturating_i64(status.status.configuration.voters().count()))
    }

    pub(super) fn leader_gauges(&self, proposal_sizes: SizeStats) -> Option<LeaderGauges> {
        let status = self.ensemble_status().filter(|_| self.is_leader())?;
        let votes = |id: u64| status.configuration.is_voter(id.cast_signed());
        let voters = status.followers.iter().filter(|follower| votes(follower.0)).count();
        Some(LeaderGauges {
            learners: saturating_i64(status.learners),
            synced_followers: saturating_i64(status.followers.len()),
            synced_non_voting_followers: saturating_i64(status.followers.len() - voters),
            synced_observers: saturating_i64(status.observers.len()),
            pending_syncs: saturating_i64(status.pending_syncs),
            leader_uptime: self.uptime_ms(),
            proposal_sizes,
        })
    }

    /// How long the server has been serving without interruption, in milliseconds.
    pub(super) fn uptime_ms(&self) -> i64 {
        let since = match &self.role_status {
            None => Some(Time::ZERO),
            Some(status) => status.serving_since.or(status.read_only_since),
        };
        let now = self.service.clock.now();
        let uptime = now.since(since.unwrap_or(now));
        i64::try_from(uptime.as_millis()).unwrap_or(i64::MAX)
    }

    /// This server's view of the sessions. Only a leader or a standalone server knows their expiry
    /// times.
    pub(super) fn sessions(&self) -> DumpedSessions {
        if matches!(
            self.mode,
            Some(ServerMode::Follower | ServerMode::Observer | ServerMode::ReadOnly)
        ) {
            return DumpedSessions::Known(self.service.shared.tree().sessions().collect());
        }
        DumpedSessions::Tracked(self.session_expiry_buckets(Keeper::global_sessions))
    }

    /// Local sessions, which only this server knows; `None` if they are not enabled.
    pub(super) fn local_sessions(&self) -> Option<ExpiryBuckets<SessionId>> {
        self.has_local_sessions().then(|| self.session_expiry_buckets(Keeper::local_sessions))
    }

    pub(super) fn local_sessions_count(&self) -> i64 {
        if !self.has_local_sessions() {
            return 0; // avoids locking the driver, which may be waiting for the disk
        }
        saturating_i64(
            self.service.with_driver(|driver| driver.member.keeper().local_sessions().len()),
        )
    }

    fn has_local_sessions(&self) -> bool {
        self.mode == Some(ServerMode::ReadOnly) || self.service.settings.has_local_sessions()
    }

    fn session_expiry_buckets(
        &self,
        sessions: fn(&Keeper) -> &SessionTracker,
    ) -> ExpiryBuckets<SessionId> {
        let clock = &self.service.clock;
        ExpiryBuckets(self.service.with_driver(|driver| {
            let buckets = sessions(driver.member.keeper()).buckets();
            buckets.map(|(at, set)| (clock.wall_at(at), set.iter().copied().collect())).collect()
        }))
    }

    pub(super) fn member_conf(&self) -> Option<EnsembleConfLines> {
        let ensemble = self.service.settings.config.ensemble.as_ref()?;
        let configuration =
            self.ensemble_status().map_or(&ensemble.committed, |s| &s.configuration);
        let own =
            configuration.server(ensemble.me.0.cast_signed()).unwrap_or(ensemble.own_server());
        let ports = |port: fn(&PeerAddress) -> u16| own.addresses().iter().map(port).collect();
        Some(EnsembleConfLines {
            init_limit: i64::from(ensemble.times.init_ticks),
            sync_limit: i64::from(ensemble.times.sync_ticks),
            election_ports: ports(|address| address.election_port),
            quorum_ports: ports(|address| address.quorum_port),
            is_observer: own.role() == PeerType::Observer,
            membership: (self.mode != Some(ServerMode::ReadOnly))
                .then(|| configuration.to_string()),
        })
    }
}

fn saturating_i64(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
