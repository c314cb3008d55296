//! The state that every role uses: promise, log, connections and timers.

use crate::ballot::Ballot;
use crate::config::{CHOSEN, Config, Durable, NODE, ROUND};
use crate::election::Connectivity;
use crate::log::{Log, Mark, Parts};
use crate::members::Members;
use crate::message::Message;
use base::{Lsn, NodeId, Rng, Time, Timers};
use broadcast::{Output, Record};
use replication::{
    Admission, Fetching, History, InForce, Links, Persisted, Roster, Search, Service, in_force,
};
use std::collections::VecDeque;
use std::sync::Arc;

/// A member's timers. Setting a timer that is already set moves its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Timer {
    /// On a voter: time to send the next connectivity report (`Reach`).
    Reach,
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
pub(crate) struct Core {
    pub(crate) config: Config,
    /// The highest ballot that this member has promised: it votes in no lower one.
    pub(crate) promised: Ballot,
    /// The journal record that last changed the promise. Messages that depend on the promise wait
    /// until this record is durable.
    pub(crate) hard: Lsn,
    /// The highest round that this member has seen.
    pub(crate) seen: u64,
    pub(crate) journal: Persisted,
    pub(crate) log: Log,
    pub(crate) links: Links,
    pub(crate) rng: Rng,
    pub(crate) timers: Timers<Timer>,
    /// The last slot up to which the log matches the proposals of the promised ballot's leader.
    pub(crate) matched: u64,
    /// The votes that this follower has not acknowledged yet, oldest first: the record that must be
    /// durable, and the last slot.
    pub(crate) unacknowledged: VecDeque<(Lsn, u64)>,
    pub(crate) service: Service,
    /// When the leader last sent a message; `None` if this member is free to elect another.
    pub(crate) last_contact: Option<Time>,
    /// Whether this member was leading as the only voter when it last lost its vote.
    pub(crate) has_led_alone: bool,
    pub(crate) connectivity: Connectivity,
    /// The state of the current search for a leader. It is used only for trace events.
    pub(crate) search: Option<Search>,
    /// The snapshot that is being received, with the log base and the membership that will apply
    /// once it is installed.
    pub(crate) fetching: Fetching<(Mark, Members)>,
    /// [`Durable::history`].
    pub(crate) history: History,
    /// The last value written to [`CHOSEN`].
    noted: u64,
}

impl Core {
    pub(crate) fn recover(
        config: Config,
        durable: Durable,
        (mut admission, mut journal, accept): (Admission, Persisted, u16),
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Core, String> {
        let Durable { round, node, chosen, bases, slots, applied, history, .. } = durable;
        let InForce { base, slots, .. } = in_force(bases, slots, applied);
        let base = base.unwrap_or_else(|| {
            let mut mark = Mark::default();
            mark.place.at = applied;
            let configuration = config.initial.clone();
            let base = mark.encode(0, &Members { configuration, accept });
            journal.persist(Record::Base(base.clone()), out);
            base
        });
        let retention = config.limits.retention();
        let (names, chosen) = (config.names, chosen.cast_unsigned());
        let parts = Parts { base, slots, applied, chosen, retention, names };
        let log = Log::recover(parts, out)?;
        let promised = Ballot { round: round.cast_unsigned(), node: NodeId(node.cast_unsigned()) };
        admission.set_origin(log.origin().unwrap_or_default(), log.last() > 0);
        admission.set_write_quorum(config.accept);
        let links = Links::new(config.me, config.cluster, config.limits.patience(), admission);
        // A leader's lease can outlast a voter's restart. This member may have acknowledged a
        // heartbeat just before it restarted, so it accepts no other leader for an election
        // timeout.
        let last_contact = (config.lease.is_some() && promised.round > 0).then_some(now);
        Ok(Core {
            config,
            promised,
            hard: Lsn::ZERO,
            seen: promised.round,
            journal,
            noted: log.chosen(),
            log,
            links,
            rng,
            timers: Timers::default(),
            matched: 0,
            unacknowledged: VecDeque::new(),
            service: Service::default(),
            last_contact,
            has_led_alone: false,
            connectivity: Connectivity::default(),
            search: None,
            fetching: Fetching::IDLE,
            history: History(history),
        })
    }

    /// The history id (see `Durable::history`) that this member announces when it connects to a
    /// peer.
    pub(crate) fn history(&self) -> u64 {
        self.history.announced(self.log.last())
    }

    pub(crate) fn me(&self) -> NodeId {
        self.config.me
    }

    pub(crate) fn members(&self) -> Arc<Members> {
        Arc::clone(self.log.members().1)
    }

    /// Whether the last reconfiguration is settled: the new members have chosen a value.
    pub(crate) fn is_settled(&self) -> bool {
        self.log.chosen() > self.log.members().0 || self.log.members_before().is_none()
    }

    /// Whether this member is allowed to make promises and cast votes that count; see
    /// [`replication::Admission`].
    pub(crate) fn votes(&self) -> bool {
        self.links.admission.votes()
    }

    /// Whether to count the votes of members that have lost their disk. Counting them is safe if
    /// every voter must accept each value: this member is a voter too, so it then holds all chosen
    /// values itself.
    pub(crate) fn counts_lost(&self) -> bool {
        let members = self.log.members().1;
        members.accept_size() == members.configuration.voters().count()
            && members.is_voter(self.me())
    }

    /// Gives an empty log the same initial configuration as the peers' logs.
    pub(crate) fn take_origin(&mut self, out: &mut Vec<Output>) {
        if let Some(origin) = self.links.admission.take_origin()
            && self.log.set_origin(&origin, &mut self.journal, out)
        {
            self.links.unfollow();
        }
    }

    /// Whether this member takes part in elections. All voters take part. A removed voter keeps
    /// taking part until the reconfiguration is settled, because it may be the only member that
    /// knows of the reconfiguration.
    pub(crate) fn stands(&self) -> bool {
        let me = self.me();
        let voted = |before: &Arc<Members>| before.is_voter(me);
        let is_leaving = || !self.is_settled() && self.log.members_before().is_some_and(voted);
        self.votes() && (self.log.members().1.is_voter(me) || is_leaving())
    }

    /// Promises not to take part in any ballot below this one.
    pub(crate) fn promise(&mut self, ballot: Ballot, out: &mut Vec<Output>) {
        self.unacknowledged.clear();
        assert!(ballot > self.promised, "promises only grow");
        if ballot.round != self.promised.round {
            self.hard = self.journal.set(ROUND, ballot.round, out);
        }
        if ballot.node != self.promised.node {
            self.hard = self.journal.set(NODE, ballot.node.0, out);
        }
        (self.promised, self.matched) = (ballot, 0);
        self.seen = self.seen.max(ballot.round);
    }

    /// Whether the promise is durable.
    pub(crate) fn is_hard_durable(&self) -> bool {
        self.hard <= self.journal.durable
    }

    /// Marks everything up to this slot as chosen.
    ///
    /// When a reconfiguration is chosen, that fact is persisted immediately, before any later vote.
    /// A member that has voted in the new configuration therefore still knows that configuration
    /// after a restart, even if all old members are down.
    pub(crate) fn choose(&mut self, upto: u64, out: &mut Vec<Output>) {
        let before = self.log.members().0;
        self.log.choose(upto, &self.journal, out);
        if self.log.members().0 != before {
            self.note_chosen(out);
        }
    }

    /// Persists the last chosen slot, if it has advanced.
    pub(crate) fn note_chosen(&mut self, out: &mut Vec<Output>) {
        let chosen = self.log.chosen();
        if chosen > self.noted && !self.fetching.is_active() {
            self.noted = chosen;
            self.journal.set(CHOSEN, chosen, out);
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
            self.links.send(link, message, self.hard, out);
        }
    }

    /// Dials new members as soon as the reconfiguration is chosen, and disconnects removed members
    /// once the reconfiguration is settled.
    pub(crate) fn follow_members(&mut self, now: Time, out: &mut Vec<Output>) {
        let slot = self.log.members().0;
        if !self.links.is_following((slot, self.is_settled())) {
            self.links.follow(slot, roster(&self.log), now, out);
        }
    }

    /// Dials the members whose retry is due.
    pub(crate) fn redial(&mut self, now: Time, out: &mut Vec<Output>) {
        self.links.redial(roster(&self.log), now, out);
    }
}

fn roster(log: &Log) -> Roster<'_> {
    let (slot, members) = log.members();
    let previous = log.members_before().filter(|_| log.chosen() <= slot);
    Roster { members: &members.configuration, previous: previous.map(|old| &old.configuration) }
}
