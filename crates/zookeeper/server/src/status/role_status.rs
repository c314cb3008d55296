//! The member's role and progress in its ensemble, as four-letter words and metrics report them.
//! This module also updates the metrics that record role changes.
//!
//! The driver publishes this status after every ensemble event. It also publishes it several times
//! per second, because some changes cause no event, such as a follower becoming unresponsive.

use crate::status::counters::{ThreadCounters, millis};
use base::{NodeId, Time, Zxid};
use member_status::ServerMode;
use metrics::{Metrics, SizeStats};
use node::{MembershipStatus, PeerState, PeerStatus};
use std::collections::BTreeMap;
use trace::{EnsembleEvent as Event, SyncMethod};

/// The member's role and progress at one moment.
#[derive(Clone, Debug)]
pub(crate) struct RoleStatus {
    pub(crate) status: PeerStatus,
    /// Holds the ensemble's identity, whether this member's vote counts, and the settings in which
    /// other members differ from this one. `None` until the driver has filled it in.
    pub(crate) relations: Option<MembershipStatus>,
    /// When the member started serving; `None` while it is not serving.
    pub(crate) serving_since: Option<Time>,
    /// When the member entered read-only mode for lack of a quorum; `None` while it is not in that
    /// mode.
    pub(crate) read_only_since: Option<Time>,
    pub(crate) details: MemberDetails,
}

/// What `quorate ensemble` and an embedding program need besides the role.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemberDetails {
    /// The server lines that the member has last read or written.
    pub(crate) server_lines: Option<wire::quorum::Membership>,
    pub(crate) has_data: bool,
    pub(crate) broken_udp_paths: Vec<(base::NodeId, totem::replica::UdpPath)>,
    /// See [`node::Member::last_heartbeat`].
    pub(crate) last_heartbeat: Time,
    /// The last entry of the log that Raft or Paxos has in memory; zero if there is none.
    pub(crate) last_logged: Zxid,
}

impl RoleStatus {
    /// The member's role toward clients, as `srvr` shows it; `None` while it is not serving.
    pub(crate) fn serving_mode(&self, leader_serves: bool) -> Option<ServerMode> {
        if !self.status.serving {
            return self.read_only_since.map(|_| ServerMode::ReadOnly);
        }
        match self.status.role {
            PeerState::Leading => leader_serves.then_some(ServerMode::Leader),
            PeerState::Following => Some(ServerMode::Follower),
            PeerState::Observing => Some(ServerMode::Observer),
            PeerState::Looking | PeerState::Silent => None,
        }
    }

    /// The ensemble's identity in hexadecimal, once the member knows it.
    pub(crate) fn ensemble_id_hex(&self) -> Option<String> {
        Some(format!("{:016x}", self.ensemble_id()?))
    }

    pub(crate) fn ensemble_id(&self) -> Option<u64> {
        self.relations.as_ref()?.identity
    }

    /// The sorted names of the settings in which another member differs from this one.
    pub(crate) fn differing_settings(&self) -> Option<Vec<String>> {
        let names = self.relations.as_ref()?.differences.iter().map(|it| it.name.to_string());
        Some(Vec::from_iter(std::collections::BTreeSet::from_iter(names)))
    }

    /// The same status after the member has stopped serving.
    pub(crate) fn as_not_serving(&self) -> RoleStatus {
        let mut status = RoleStatus { serving_since: None, read_only_since: None, ..self.clone() };
        status.status.serving = false;
        status
    }

    /// ZooKeeper's name for the member's role and phase, for the `peer_state` metric.
    pub(crate) fn peer_state(&self) -> String {
        let PeerStatus { role, serving, synchronizing, method, .. } = &self.status;
        let role = match role {
            PeerState::Looking | PeerState::Silent => return "looking".to_owned(),
            PeerState::Following => "following",
            PeerState::Observing => "observing",
            PeerState::Leading => "leading",
        };
        match (serving, synchronizing, method) {
            (true, _, _) => format!("{role} - broadcast"),
            (false, true, Some(method)) => {
                format!("{role} - synchronization - {}", method.name().to_lowercase())
            }
            (false, true, None) => format!("{role} - synchronization"),
            (false, false, _) => format!("{role} - discovery"),
        }
    }
}

/// Tracks when the member changed its role, so that metrics can report how long elections and
/// synchronizations took.
#[derive(Debug, Default)]
pub(crate) struct RoleChangeTracker {
    looking_since: Option<Time>,
    promised_at: Option<Time>,
    unavailable_since: Option<Time>,
    serving_since: Option<Time>,
    read_only_since: Option<Time>,
    /// The learners that this leader is synchronizing.
    in_flight: BTreeMap<NodeId, SyncMethod>,
    /// The last decided transaction that was counted.
    counted: Zxid,
}

impl RoleChangeTracker {
    /// The member's current role and progress.
    pub(crate) fn role_status(&self, status: PeerStatus) -> RoleStatus {
        let RoleChangeTracker { serving_since, read_only_since, .. } = *self;
        RoleStatus {
            status,
            relations: None,
            details: MemberDetails::default(),
            serving_since,
            read_only_since,
        }
    }

    /// Records that the member has entered or left read-only mode.
    pub(crate) fn set_read_only(&mut self, since: Option<Time>) {
        self.read_only_since = since;
    }

    /// Counts an event. `status` is the member's status after the event.
    pub(crate) fn record_event(
        &mut self,
        event: &Event,
        status: &PeerStatus,
        now: Time,
        counters: &mut ThreadCounters,
    ) {
        let role = status.role;
        let Metrics { counters: counts, summaries, .. } = &mut counters.metrics;
        match event {
            Event::ElectionStarted { .. } => {
                counts.looking_count += 1;
                self.looking_since = Some(now);
                self.mark_unavailable(now);
            }
            Event::ElectionDecided { .. } => {
                let since = self.looking_since.take();
                // As in ZooKeeper, an observer records no election time.
                if let Some(since) = since.filter(|_| role != PeerState::Observing) {
                    summaries.election_time.record(millis(now.since(since)));
                }
            }
            Event::EpochPromised { .. } => self.promised_at = Some(now),
            Event::LearnerSynced { learner, method, .. } => {
                match method {
                    SyncMethod::Snap => counts.snap_count += 1,
                    SyncMethod::Diff | SyncMethod::Trunc => counts.diff_count += 1,
                }
                self.in_flight.insert(*learner, *method);
                self.count_in_flight(*method, &mut counters.metrics);
            }
            Event::LearnerJoined { learner } | Event::LearnerLost { learner, .. } => {
                if let Some(method) = self.in_flight.remove(learner) {
                    self.count_in_flight(method, &mut counters.metrics);
                }
            }
            Event::Established { .. } => {
                let took = self.mark_serving(now);
                summaries.unavailable_time.record(took);
                summaries.leader_unavailable_time.record(took);
                counters.proposal_sizes = SizeStats::default();
                self.counted = status.committed;
            }
            Event::Joined { .. } => {
                let synced = millis(now.since(self.promised_at.take().unwrap_or(now)));
                match role {
                    PeerState::Observing => summaries.observer_sync_time.record(synced),
                    PeerState::Following
                    | PeerState::Leading
                    | PeerState::Looking
                    | PeerState::Silent => {
                        summaries.follower_sync_time.record(synced);
                    }
                }
                summaries.unavailable_time.record(self.mark_serving(now));
                self.counted = status.committed; // these arrived during synchronization
            }
            Event::VoterChangedMind { .. } => counts.quit_leading_due_to_disloyal_voter += 1,
            Event::SteppedDown { .. } | Event::LeaderLost { .. } => self.mark_unavailable(now),
            Event::VoteChanged { .. }
            | Event::ElectionStalled { .. }
            | Event::EpochProposed { .. }
            | Event::EpochAgreed { .. }
            | Event::LinkRefused { .. }
            | Event::ListenFailed { .. }
            | Event::ConfigurationChanged { .. }
            | Event::Notice(_)
            | Event::MemberMoved { .. }
            | Event::MemberNotMoved { .. } => {}
        }
    }

    /// Counts the transactions decided since the last call. `role` is the role in which the member
    /// is serving.
    pub(crate) fn count_decided(
        &mut self,
        upto: Zxid,
        role: Option<PeerState>,
        counters: &mut ThreadCounters,
    ) {
        let before = std::mem::replace(&mut self.counted, upto);
        let goes_on = before.epoch() == upto.epoch();
        let from = if goes_on { before.counter() } else { 0 };
        let count = u64::from(upto.counter().saturating_sub(from));
        let counts = &mut counters.metrics.counters;
        match role {
            Some(PeerState::Leading) => counts.commit_count += count,
            Some(PeerState::Following | PeerState::Observing) => {
                counts.learner_commit_received_count += count;
            }
            Some(PeerState::Looking | PeerState::Silent) | None => {}
        }
    }

    /// Whether there are decided transactions that were not counted.
    pub(crate) fn has_uncounted_decisions(&self, upto: Zxid) -> bool {
        self.counted != upto
    }

    fn mark_unavailable(&mut self, now: Time) {
        self.unavailable_since.get_or_insert(now);
        self.serving_since = None;
        self.promised_at = None;
        self.in_flight.clear();
    }

    /// Records that the member is serving from now on. Returns how long it was unavailable, in
    /// milliseconds.
    fn mark_serving(&mut self, now: Time) -> u64 {
        self.serving_since = Some(now);
        millis(now.since(self.unavailable_since.take().unwrap_or(now)))
    }

    fn count_in_flight(&self, method: SyncMethod, metrics: &mut Metrics) {
        let is_snap = |method: &SyncMethod| *method == SyncMethod::Snap;
        let same = self.in_flight.values().filter(|other| is_snap(other) == is_snap(&method));
        let count = same.count() as u64;
        let summaries = &mut metrics.summaries;
        match method {
            SyncMethod::Snap => summaries.inflight_snap_count.record(count),
            SyncMethod::Diff | SyncMethod::Trunc => summaries.inflight_diff_count.record(count),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Event, PeerState, PeerStatus, RoleChangeTracker};
    use crate::state::shared::{MemberSharedState, TreeAndConnections};
    use crate::status::counters::ThreadCounters;
    use crate::status::published::PublishedMemberState;
    use base::{NodeId, Time, Zxid};
    use member_status::ServerMode;
    use node::SharedTreeAccess;
    use std::sync::Arc;
    use std::time::Duration;
    use trace::SyncMethod;
    use tree::Tree;
    use wire::quorum::Membership;

    fn status(role: PeerState, serving: bool, committed: i64) -> PeerStatus {
        PeerStatus {
            role,
            leader: None,
            master: None,
            serves_observers: false,
            serving,
            synchronizing: false,
            method: None,
            committed: Zxid(committed),
            followers: Vec::new(),
            observers: Vec::new(),
            learners: 0,
            pending_syncs: 0,
            configuration: Membership::default(),
        }
    }

    fn at(ms: u64) -> Time {
        Time::ZERO + Duration::from_millis(ms)
    }

    #[test]
    fn peer_state_uses_zookeeper_wording() {
        let journey = RoleChangeTracker::default();
        let state = |status: PeerStatus| journey.role_status(status).peer_state();
        assert_eq!(state(status(PeerState::Looking, false, 0)), "looking");
        assert_eq!(state(status(PeerState::Leading, false, 0)), "leading - discovery");
        let syncing = PeerStatus { synchronizing: true, ..status(PeerState::Leading, false, 0) };
        assert_eq!(state(syncing), "leading - synchronization");
        let method = Some(SyncMethod::Diff);
        let syncing =
            PeerStatus { synchronizing: true, method, ..status(PeerState::Following, false, 0) };
        assert_eq!(state(syncing), "following - synchronization - diff");
        assert_eq!(state(status(PeerState::Observing, true, 0)), "observing - broadcast");
    }

    #[test]
    fn non_serving_leader_has_no_mode() {
        let role_status =
            RoleChangeTracker::default().role_status(status(PeerState::Leading, true, 0));
        assert_eq!(
            (role_status.serving_mode(true), role_status.serving_mode(false)),
            (Some(ServerMode::Leader), None)
        );
        let role_status =
            RoleChangeTracker::default().role_status(status(PeerState::Following, true, 0));
        assert_eq!(role_status.serving_mode(false), Some(ServerMode::Follower));
        let role_status =
            RoleChangeTracker::default().role_status(status(PeerState::Following, false, 0));
        assert_eq!(role_status.serving_mode(true), None);
    }

    #[test]
    fn not_serving_is_published_before_connections_close() {
        let published = Arc::new(PublishedMemberState::default());
        let connections = Arc::new(TreeAndConnections::new(Tree::new(tree::Config::default())));
        let shared = MemberSharedState { shared: connections, published: Arc::clone(&published) };
        let mode = || published.role_status().unwrap().serving_mode(true);
        let mut journey = RoleChangeTracker::default();
        published.set_role_status(journey.role_status(status(PeerState::Following, true, 0)));
        assert_eq!(mode(), Some(ServerMode::Follower));
        shared.write(|_, _, clients| clients.close_all());
        assert_eq!(mode(), None);
        journey.set_read_only(Some(at(1)));
        published.set_role_status(journey.role_status(status(PeerState::Looking, false, 0)));
        assert_eq!(mode(), Some(ServerMode::ReadOnly));
        shared.write(|_, _, clients| clients.close_all());
        assert_eq!(mode(), None);
    }

    #[test]
    fn times_count_from_the_loss_of_a_leader_and_commits_from_the_synchronization() {
        let (mut journey, mut counters) = (RoleChangeTracker::default(), ThreadCounters::default());
        let (leader, start) = (NodeId(2), 5 << 32);
        let looking = status(PeerState::Looking, false, 0);
        let lost = Event::LeaderLost { leader, reason: String::new() };
        journey.record_event(&lost, &looking, at(100), &mut counters);
        let started = Event::ElectionStarted { round: 2, zxid: Zxid(0), epoch: 4 };
        journey.record_event(&started, &looking, at(110), &mut counters);
        let following = status(PeerState::Following, false, 0);
        let decided = Event::ElectionDecided {
            round: 2,
            leader,
            zxid: Zxid(0),
            epoch: 4,
            supporters: Vec::new(),
            unreachable: Vec::new(),
            took_ms: 30,
        };
        journey.record_event(&decided, &following, at(140), &mut counters);
        let promised = Event::EpochPromised { leader, epoch: 5 };
        journey.record_event(&promised, &following, at(150), &mut counters);
        let serving = status(PeerState::Following, true, start + 3);
        let joined = Event::Joined { leader, epoch: 5, method: SyncMethod::Diff };
        journey.record_event(&joined, &serving, at(170), &mut counters);
        assert_eq!(journey.role_status(serving).serving_since, Some(at(170)));
        journey.count_decided(Zxid(start + 5), Some(PeerState::Following), &mut counters);
        let metrics = &counters.metrics;
        assert_eq!(metrics.summaries.election_time.summary().sum(), 30);
        assert_eq!(metrics.summaries.follower_sync_time.summary().sum(), 20);
        assert_eq!(metrics.summaries.unavailable_time.summary().sum(), 70);
        assert_eq!(metrics.summaries.leader_unavailable_time.summary().count(), 0);
        assert_eq!(metrics.counters.looking_count, 1);
        assert_eq!(metrics.counters.learner_commit_received_count, 2);
    }
}
