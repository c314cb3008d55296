//! The state that every role uses: promise, log, connections and timers.

use crate::ballot::Ballot;
use crate::config::{CHOSEN, Config, NODE, PersistedState, ROUND};
use crate::election::ElectionState;
use crate::log::{Log, LogRecoveryInputs, SlotPosition};
use crate::members::MembersAndQuorums;
use crate::message::Message;
use base::{Lsn, NodeId, Rng, Time, Timers};
use broadcast::{Output, Record};
use replication::{
    ActiveMembership, AdmissionState, ImportedStateId, JournalSequencer, LeaderSearchTimer,
    PeerLinks, RecoveredLog, ServiceRoleState, SnapshotFetcher, select_valid_log,
};
use std::collections::VecDeque;
use std::sync::Arc;

/// A member's timers. Setting a timer that is already set moves its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum TimerKind {
    /// On a voter: time to send the next connectivity report (`Reach`).
    ConnectivityReport,
    /// On a follower: the leader has been silent for too long, or it is this member's turn to start
    /// a ballot. On a proposer: time to abandon the ballot.
    Election,
    /// Leaders: the next heartbeat.
    Heartbeat,
    /// Leaders: the target of a handover has not taken over in time.
    HandOver,
    /// Members that receive a snapshot: send a keepalive, or abort a stalled transfer.
    Fetch,
    /// Retry a port that could not be bound.
    Listen,
}

/// The state that a member keeps when its role changes.
#[derive(Clone, Debug, Hash)]
pub(crate) struct CommonMemberState {
    pub(crate) config: Config,
    /// The highest ballot that this member has promised: it votes in no lower one.
    pub(crate) promised: Ballot,
    /// The journal record that last changed the promise. Messages that depend on the promise wait
    /// until this record is durable.
    pub(crate) promise_lsn: Lsn,
    /// The highest round that this member has seen.
    pub(crate) seen: u64,
    pub(crate) journal: JournalSequencer,
    pub(crate) log: Log,
    pub(crate) links: PeerLinks,
    pub(crate) rng: Rng,
    pub(crate) timers: Timers<TimerKind>,
    /// The last slot up to which the log matches the proposals of the promised ballot's leader.
    pub(crate) matched: u64,
    /// The votes that this follower has not acknowledged yet, oldest first: the record that must be
    /// durable, and the last slot.
    pub(crate) unacknowledged: VecDeque<(Lsn, u64)>,
    pub(crate) service: ServiceRoleState,
    /// When the leader last sent a message; `None` if this member is free to elect another.
    pub(crate) last_contact: Option<Time>,
    /// Whether this member was leading as the only voter when it last lost its vote.
    pub(crate) has_led_alone: bool,
    pub(crate) connectivity: ElectionState,
    /// The state of the current search for a leader. It is used only for trace events.
    pub(crate) leader_search: Option<LeaderSearchTimer>,
    /// The snapshot that is being received, with the log base and the membership that will apply
    /// once it is installed.
    pub(crate) snapshot_fetcher: SnapshotFetcher<(SlotPosition, MembersAndQuorums)>,
    /// [`PersistedState::history`].
    pub(crate) history: ImportedStateId,
    /// The last value written to [`CHOSEN`].
    persisted_chosen: u64,
}

impl CommonMemberState {
    pub(crate) fn recover(
        config: Config,
        state: PersistedState,
        (mut admission, mut journal, accept): (AdmissionState, JournalSequencer, u16),
        mut rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<CommonMemberState, String> {
        let PersistedState { round, node, chosen, bases, slots, applied, history, .. } = state;
        let RecoveredLog { base, slots, .. } = select_valid_log(bases, slots, applied);
        let base = base.unwrap_or_else(|| {
            let mut position = SlotPosition::default();
            position.delivery.at = applied;
            let configuration = config.initial.clone();
            let base = position.encode(0, &MembersAndQuorums { configuration, accept });
            journal.persist(Record::Base(base.clone()), out);
            base
        });
        let retention = config.limits.retention();
        let (configuration_parser, chosen) = (config.configuration_parser, chosen.cast_unsigned());
        let inputs =
            LogRecoveryInputs { base, slots, applied, chosen, retention, configuration_parser };
        let mut log = Log::recover(inputs, out)?;
        let logged = &log.members().1.configuration;
        if let Some(file) = admission.adopt_edited_file(logged, &mut rng, &mut journal, out) {
            let mut origin = Vec::new();
            MembersAndQuorums { configuration: file.clone(), accept }.encode(&mut origin);
            log.set_initial_members(&origin, &mut journal, out);
        }
        let promised = Ballot { round: round.cast_unsigned(), node: NodeId(node.cast_unsigned()) };
        admission.set_origin(log.initial_members().unwrap_or_default(), log.last_slot() > 0);
        admission.set_write_quorum(config.accept);
        let links =
            PeerLinks::new(config.me, config.cluster, config.limits.link_limits(), admission);
        // A leader's lease can outlast a voter's restart. This member may have acknowledged a
        // heartbeat just before it restarted, so it accepts no other leader for an election
        // timeout.
        let last_contact = (config.lease.is_some() && promised.round > 0).then_some(now);
        Ok(CommonMemberState {
            config,
            promised,
            promise_lsn: Lsn::ZERO,
            seen: promised.round,
            journal,
            persisted_chosen: log.last_chosen_slot(),
            log,
            links,
            rng,
            timers: Timers::default(),
            matched: 0,
            unacknowledged: VecDeque::new(),
            service: ServiceRoleState::default(),
            last_contact,
            has_led_alone: false,
            connectivity: ElectionState::default(),
            leader_search: None,
            snapshot_fetcher: SnapshotFetcher::IDLE,
            history: ImportedStateId(history),
        })
    }

    /// The history id (see `PersistedState::history`) that this member announces when it connects
    /// to a peer.
    pub(crate) fn history_id(&self) -> u64 {
        self.history.announced(self.log.last_slot())
    }

    pub(crate) fn me(&self) -> NodeId {
        self.config.me
    }

    pub(crate) fn members(&self) -> Arc<MembersAndQuorums> {
        Arc::clone(self.log.members().1)
    }

    /// Whether the last reconfiguration is settled: the new members have chosen a value.
    pub(crate) fn is_reconfiguration_complete(&self) -> bool {
        self.log.last_chosen_slot() > self.log.members().0 || self.log.previous_members().is_none()
    }

    /// Whether this member is allowed to make promises and cast votes that count; see
    /// [`replication::AdmissionState`].
    pub(crate) fn may_vote(&self) -> bool {
        self.links.admission.may_vote()
    }

    /// Whether to count the votes of members that have lost their disk. Counting them is safe if
    /// every voter must accept each value: this member is a voter too, so it then holds all chosen
    /// values itself.
    pub(crate) fn counts_lost_members(&self) -> bool {
        let members = self.log.members().1;
        members.accept_size() == members.configuration.voters().count()
            && members.is_voter(self.me())
    }

    /// Gives an empty log the same initial configuration as the peers' logs.
    pub(crate) fn adopt_initial_configuration(&mut self, out: &mut Vec<Output>) {
        if let Some(origin) = self.links.admission.take_origin()
            && self.log.set_initial_members(&origin, &mut self.journal, out)
        {
            self.links.reset_membership();
        }
    }

    /// Whether this member takes part in elections. All voters take part. A removed voter keeps
    /// taking part until the reconfiguration is settled, because it may be the only member that
    /// knows of the reconfiguration.
    pub(crate) fn takes_part_in_elections(&self) -> bool {
        let me = self.me();
        let voted = |before: &Arc<MembersAndQuorums>| before.is_voter(me);
        let is_leaving = || {
            !self.is_reconfiguration_complete() && self.log.previous_members().is_some_and(voted)
        };
        self.may_vote() && (self.log.members().1.is_voter(me) || is_leaving())
    }

    /// Promises not to take part in any ballot below this one.
    pub(crate) fn promise_ballot(&mut self, ballot: Ballot, out: &mut Vec<Output>) {
        self.unacknowledged.clear();
        assert!(ballot > self.promised, "promises only grow");
        if ballot.round != self.promised.round {
            self.promise_lsn = self.journal.set_register(ROUND, ballot.round, out);
        }
        if ballot.node != self.promised.node {
            self.promise_lsn = self.journal.set_register(NODE, ballot.node.0, out);
        }
        self.promised = ballot;
        self.matched = 0;
        self.seen = self.seen.max(ballot.round);
    }

    /// Whether the promise is durable.
    pub(crate) fn is_promise_durable(&self) -> bool {
        self.promise_lsn <= self.journal.durable
    }

    /// Marks everything up to this slot as chosen.
    ///
    /// When a reconfiguration is chosen, that fact is persisted immediately, before any later vote.
    /// A member that has voted in the new configuration therefore still knows that configuration
    /// after a restart, even if all old members are down.
    pub(crate) fn mark_chosen(&mut self, upto: u64, out: &mut Vec<Output>) {
        let before = self.log.members().0;
        self.log.choose_and_deliver(upto, &self.journal, out);
        if self.log.members().0 != before {
            self.persist_chosen(out);
        }
    }

    /// Persists the last chosen slot, if it has advanced.
    pub(crate) fn persist_chosen(&mut self, out: &mut Vec<Output>) {
        let chosen = self.log.last_chosen_slot();
        if chosen > self.persisted_chosen && !self.snapshot_fetcher.is_active() {
            self.persisted_chosen = chosen;
            self.journal.set_register(CHOSEN, chosen, out);
        }
    }

    /// Whether the leader has sent a message within an election timeout.
    pub(crate) fn has_live_leader(&self, now: Time) -> bool {
        let timeout = self.config.limits.election_timeout;
        self.last_contact.is_some_and(|last_contact| now.since(last_contact) < timeout)
    }

    /// Sends a message to the primary, if the service is a replica.
    pub(crate) fn send_to_primary(&mut self, message: &Message, out: &mut Vec<Output>) {
        if let Some(link) = self.service.primary_link() {
            self.links.send(link, message, self.promise_lsn, out);
        }
    }

    /// Dials new members as soon as the reconfiguration is chosen, and disconnects removed members
    /// once the reconfiguration is settled.
    pub(crate) fn update_member_links(&mut self, now: Time, out: &mut Vec<Output>) {
        let slot = self.log.members().0;
        if !self.links.matches_membership((slot, self.is_reconfiguration_complete())) {
            self.links.update_membership(slot, active_membership(&self.log), now, out);
        }
    }

    /// Dials the members whose retry is due.
    pub(crate) fn redial(&mut self, now: Time, out: &mut Vec<Output>) {
        self.links.redial(active_membership(&self.log), now, out);
    }
}

fn active_membership(log: &Log) -> ActiveMembership<'_> {
    let (slot, members) = log.members();
    let previous = log.previous_members().filter(|_| log.last_chosen_slot() <= slot);
    ActiveMembership {
        members: &members.configuration,
        previous: previous.map(|old| &old.configuration),
    }
}
