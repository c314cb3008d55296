//! The state that all roles of a member share.

use crate::admission::{VoteEvent, VoteState};
use crate::config::{ACCEPTED_EPOCH, CURRENT_EPOCH, Config, PersistedState, ZabLimits};
use crate::dropped_txns::DroppedTxnTracker;
use crate::election::{PeerVoterLists, SettingsComparison, Vote};
use crate::ensemble::EnsembleMembership;
use crate::founding::FoundingState;
use crate::generations::DiskGenerationTracker;
use crate::history::History;
use crate::identity::EnsembleIdentity;
use crate::learner::is_observer;
use crate::reconfiguration::AppliedMembership;
use crate::safeguards::SafeguardOptions;
use crate::state::StoredEnsembleState;
use base::{Lsn, NodeId, Zxid};
use broadcast::{Addresses, BootstrapPolicy, LinkId, Output, Record};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use trace::{Event, OperatorNotice};
use wire::quorum::Address;

/// The part of a member's state that is kept when its role changes between looking, leading and
/// following.
#[derive(Clone, Debug, Hash)]
pub(crate) struct CommonMemberState {
    pub(crate) me: NodeId,
    pub(crate) limits: ZabLimits,
    pub(crate) reconfig: bool,
    pub(crate) multi_address: bool,
    pub(crate) listen_on_all: bool,
    pub(crate) observer_port: Option<u16>,
    pub(crate) ensemble: EnsembleMembership,
    pub(crate) history: History,
    /// The largest epoch that was promised: never less than `current_epoch`.
    pub(crate) accepted_epoch: i64,
    /// The epoch whose initial history this member has.
    pub(crate) current_epoch: i64,
    /// The logical clock of elections: the number of rounds that this process has seen.
    pub(crate) round: i64,
    /// The vote that won the last election. This member sends it in response to looking members.
    pub(crate) elected_vote: Vote,
    /// The round of that election.
    pub(crate) elected_round: i64,
    /// Whether this member's state is unusable. That happens if a leader told it to truncate its
    /// log, and the state could not be rolled back to the truncation point. The next leader must
    /// send a snapshot. Until the snapshot arrives, this member does not vote for itself.
    pub(crate) wants_snapshot: bool,
    pub(crate) vote: VoteState,
    /// [`PersistedState::configuration`]. Earlier configurations reported by other members are
    /// ignored.
    pub(crate) shown_configuration: i64,
    /// The configuration in the service's state, as of the last time that the state was loaded or
    /// replaced.
    pub(crate) service_configuration: AppliedMembership,
    /// Whether this member has started on an operator's file, and no configuration of the ensemble
    /// has listed it since.
    pub(crate) is_joining: bool,
    /// The ensemble's identity as this member has stored it; `None` if the host keeps none.
    pub(crate) identity: Option<EnsembleIdentity>,
    /// The identity that this member assigns to an ensemble that has none.
    pub(crate) unused_identity: EnsembleIdentity,
    /// The state as this member has last persisted it; `None` if the host keeps none.
    pub(crate) stored_state: Option<StoredEnsembleState>,
    pub(crate) founding: FoundingState,
    /// Whether this member has served since it started. Until then, it does not know whether the
    /// entries that it applied at startup are committed.
    pub(crate) has_served: bool,
    pub(crate) dropped_txns: DroppedTxnTracker,
    pub(crate) disk_generations: DiskGenerationTracker,
    /// [`SafeguardOptions::with_empty_vote_guard`].
    pub(crate) guards_empty_vote: bool,
    /// [`SafeguardOptions::with_standalone_data_guard`].
    pub(crate) guards_standalone_data: bool,
    pub(crate) peer_voter_lists: PeerVoterLists,
    pub(crate) settings: SettingsComparison,
    /// The largest promised epoch that any voter has reported to this member. If this member
    /// becomes leader, it proposes a later epoch.
    pub(crate) highest_reported_epoch: i64,
    /// The number of consecutive attempts to follow that failed before this member could serve. The
    /// reconnect backoff grows with it.
    pub(crate) failed_joins: u32,
    /// Whether this member has lost its voters after an election, and has not served since.
    pub(crate) was_deserted: bool,
    /// The number of times that this observer has searched for an observer master.
    pub(crate) master_searches: u64,
    /// The leader designated by the new configuration. When this member's current role ends, the
    /// designated leader takes over without an election.
    pub(crate) next_leader: Option<NodeId>,
    /// The id of the last outgoing connection.
    last_link_id: u64,
}

impl CommonMemberState {
    pub(crate) fn recover(
        config: Config,
        persisted_state: PersistedState,
        safeguards: SafeguardOptions,
    ) -> CommonMemberState {
        let SafeguardOptions {
            shown: membership,
            identity,
            state,
            guards_empty_vote,
            guards_standalone_data,
        } = safeguards;
        let stored_state = state.filter(|_| identity.is_some());
        let StoredEnsembleState {
            voters,
            provisional,
            conflicts,
            recovery_epoch,
            starts,
            generations,
        } = stored_state.clone().unwrap_or_default();
        let Config { me, committed, last_seen, .. } = config;
        let Config { reconfig, multi_address, listen_on_all, observer_port, limits, .. } = config;
        let vote = VoteState::recover(&persisted_state);
        let PersistedState { accepted_epoch, current_epoch, last, recent, is_lost, configuration } =
            persisted_state;
        let (entries, bytes) = (limits.recent_entries, limits.recent_bytes);
        let is_joining = stored_state.is_some() && committed.version() == 0;
        let mut ensemble = EnsembleMembership::new(me, committed, last_seen);
        ensemble.set_active_voter_lists(voters);
        CommonMemberState {
            me,
            limits,
            reconfig,
            multi_address,
            listen_on_all,
            observer_port,
            ensemble,
            history: History::recover(last, recent, entries, bytes),
            accepted_epoch: accepted_epoch.max(current_epoch),
            current_epoch,
            round: 0,
            elected_vote: Vote::NONE,
            elected_round: 0,
            wants_snapshot: is_lost,
            vote,
            shown_configuration: configuration,
            service_configuration: membership,
            is_joining,
            identity: identity.map(|(stored, _)| stored),
            unused_identity: identity.map_or(EnsembleIdentity(0), |(_, unused)| unused),
            stored_state,
            founding: FoundingState {
                bootstrap: BootstrapPolicy::Quorum,
                provisional,
                conflicts,
                recovery_epoch,
            },
            has_served: false,
            dropped_txns: DroppedTxnTracker::new(starts),
            disk_generations: DiskGenerationTracker::new(me, generations),
            guards_empty_vote,
            guards_standalone_data,
            peer_voter_lists: PeerVoterLists::default(),
            settings: SettingsComparison::default(),
            highest_reported_epoch: 0,
            failed_joins: 0,
            was_deserted: false,
            master_searches: 0,
            next_leader: None,
            last_link_id: 0,
        }
    }

    /// Maps advertised addresses to the addresses to bind. These are the advertised addresses
    /// themselves or, with `quorumListenOnAllIPs`, the same ports on all interfaces.
    pub(crate) fn listen_addresses(&self, addresses: &Addresses) -> Addresses {
        if !self.listen_on_all {
            return addresses.clone();
        }
        let everywhere = |address: &String| match address.rsplit_once(':') {
            Some((_, port)) => format!("{}:{port}", Address::ANY_HOST),
            None => address.clone(),
        };
        let everywhere: BTreeSet<String> = addresses.iter().map(everywhere).collect();
        everywhere.into_iter().collect()
    }

    /// The addresses at which a member serves observers while it is a follower, if an observer port
    /// is configured.
    pub(crate) fn observer_addresses(&self, of: NodeId) -> Option<Addresses> {
        self.ensemble.observer_addresses(of, self.observer_port?)
    }

    /// The followers that an observer tries, in order, as its observer master (the follower that
    /// serves it in place of the leader). The starting point differs between observers and between
    /// attempts, which spreads the load. The leader is added at the end only after many failed
    /// attempts. Empty if observers connect directly to the leader.
    /// Deviation: ZooKeeper shuffles the list and never tries the leader.
    pub(crate) fn observer_master_candidates(&mut self, leader: NodeId) -> VecDeque<NodeId> {
        if self.observer_port.is_none() || !is_observer(self) {
            return VecDeque::new();
        }
        let voters = self.ensemble.committed.voters().map(crate::ensemble::to_node_id);
        let mut masters: VecDeque<NodeId> = voters.filter(|voter| *voter != leader).collect();
        let first = self.me.0.wrapping_add(self.master_searches);
        self.master_searches += 1;
        if let Some(first) = first.checked_rem(masters.len() as u64) {
            masters.rotate_left(first as usize);
        }
        if self.failed_joins > SETBACKS_MAX {
            masters.push_back(leader);
        }
        masters
    }

    /// Allocates an id for a new outgoing connection.
    pub(crate) fn allocate_link_id(&mut self) -> LinkId {
        self.last_link_id += 1;
        LinkId(self.last_link_id)
    }

    /// Promises not to take part in any epoch before this one. The promise may be sent once the
    /// returned journal record is durable.
    pub(crate) fn promise_epoch(&mut self, epoch: i64, out: &mut Vec<Output>) -> Lsn {
        assert!(epoch > self.accepted_epoch, "promises only grow");
        self.accepted_epoch = epoch;
        let record = Record::Register { name: ACCEPTED_EPOCH, value: epoch };
        self.history.persist_record(record, out)
    }

    /// Records that the log holds the whole initial history of the epoch. Call it after persisting
    /// the last entry of that history, because the epoch must not become durable before the
    /// entries.
    ///
    /// If this member had lost its disk, it may vote again from now on. The initial history
    /// contains every committed entry that it acknowledged before the loss.
    pub(crate) fn set_current_epoch(&mut self, epoch: i64, out: &mut Vec<Output>) -> Lsn {
        assert!(epoch >= self.current_epoch, "the current epoch never falls");
        assert!(epoch <= self.accepted_epoch, "an epoch is promised before it becomes current");
        self.current_epoch = epoch;
        self.change_vote(VoteEvent::Synchronized);
        let record = Record::Register { name: CURRENT_EPOCH, value: epoch };
        self.history.persist_record(record, out);
        self.supersede_other_disks(out);
        self.history.last_lsn()
    }

    /// Logs that the synchronization with this member has taken longer than `initLimit`.
    pub(crate) fn log_sync_timeout(&self, peer: NodeId, out: &mut Vec<Output>) {
        let notice =
            OperatorNotice::TransferTimedOut { peer, limit_ms: millis(self.limits.init_time()) };
        emit_event(trace::EnsembleEvent::Notice(notice), out);
    }

    /// The key by which votes rank this member's history: the current epoch, then the last zxid.
    pub(crate) fn history_rank(&self) -> (i64, Zxid) {
        (self.current_epoch, self.history.last_zxid())
    }
}

/// The value that a member reports as its last zxid after it has lost its disk. It signals that the
/// member's promise does not count.
pub(crate) const NOT_INITIALISED: Zxid = Zxid(-1);

/// Adds an event to the trace.
pub(crate) fn emit_event(event: trace::EnsembleEvent, out: &mut Vec<Output>) {
    out.push(Output::Trace(Event::Ensemble(event)));
}

/// The number of failed searches for an observer master after which an observer also tries the
/// leader. A search takes one second if no follower responds.
const SETBACKS_MAX: u32 = 10;

/// The last epoch whose zxids are positive numbers. A later epoch from another member is invalid.
pub(crate) const EPOCH_MAX: i64 = i32::MAX as i64;

/// Converts a duration to whole milliseconds, for trace events.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The zxid at which an epoch begins. No entry has this zxid, because the first entry has counter
/// 1.
pub(crate) const fn epoch_start_zxid(epoch: i64) -> Zxid {
    Zxid(epoch << 32)
}

#[cfg(test)]
mod tests {
    use super::CommonMemberState;
    use crate::config::{Config, PersistedState, ZabLimits};
    use base::NodeId;
    use broadcast::Addresses;
    use wire::quorum::{Membership, MembershipRules};

    #[test]
    fn ports_bind_to_own_addresses_or_all_interfaces() {
        let text = "server.1=b:3:4|c:3:5:participant";
        let rules = MembershipRules { multi_address: true, standalone: false };
        let committed = Membership::parse(text, &rules).expect("a good text");
        let state = |listen_on_all| {
            let config = Config {
                me: NodeId(1),
                committed: committed.clone(),
                last_seen: None,
                reconfig: false,
                multi_address: true,
                listen_on_all,
                observer_port: Some(9),
                limits: ZabLimits::default(),
            };
            CommonMemberState::recover(
                config,
                PersistedState::default(),
                crate::SafeguardOptions::default(),
            )
        };
        let listens = |state: &CommonMemberState, at: Option<Addresses>| {
            state.listen_addresses(&at.expect("a member has addresses")).join(" ")
        };
        let (own, all) = (state(false), state(true));
        assert_eq!(listens(&own, own.ensemble.election_addresses(own.me)), "b:4 c:5");
        assert_eq!(listens(&own, own.ensemble.quorum_addresses(own.me)), "b:3 c:3");
        assert_eq!(listens(&all, all.ensemble.election_addresses(all.me)), "0.0.0.0:4 0.0.0.0:5");
        assert_eq!(listens(&all, all.ensemble.quorum_addresses(all.me)), "0.0.0.0:3");
        assert_eq!(listens(&own, own.observer_addresses(own.me)), "b:9 c:9");
        assert_eq!(listens(&all, all.observer_addresses(all.me)), "0.0.0.0:9");
    }
}
