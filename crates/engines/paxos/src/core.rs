//! What a member keeps whatever its role is: its promise, log, connections and timers.

use crate::ballot::Ballot;
use crate::config::{CHOSEN, Config, Durable, HISTORY, NODE, ROUND};
use crate::election::Surroundings;
use crate::log::{Log, Mark, Parts};
use crate::members::Members;
use crate::state::Fetching;
use base::{Lsn, NodeId, Rng, Time, Timers};
use broadcast::{Output, Record, View};
use replication::{Admission, InForce, Links, Persisted, Search, in_force};
use std::sync::Arc;
use std::time::Duration;
use trace::Event;

/// What a member can wait for. Each timer is set or clear, and setting it again moves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Timer {
    /// Voters: they tell the others whom they hear.
    Reach,
    /// Followers: the leader was not heard, or it is this member's turn to begin a ballot. Members
    /// that prepare one: they give it up.
    Election,
    /// Leaders: the next heartbeat.
    Heartbeat,
    /// Leaders: nobody has taken over.
    HandOver,
    /// Members that receive a state: they give up a transfer that stands still.
    Fetch,
    /// The port could not be opened, and is tried again.
    Listen,
}

/// The part of a member that outlives its roles.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Core {
    pub(crate) config: Config,
    /// The highest ballot that this member has promised: it votes in no lower one.
    pub(crate) promised: Ballot,
    /// The journal record that made the promise what it is. Whatever claims it waits until that is
    /// durable.
    pub(crate) hard: Lsn,
    /// The highest round that this member has heard of.
    pub(crate) seen: u64,
    pub(crate) journal: Persisted,
    pub(crate) log: Log,
    pub(crate) links: Links,
    pub(crate) rng: Rng,
    pub(crate) timers: Timers<Timer>,
    /// The last slot up to which the log holds what the leader of the promised ballot proposes.
    pub(crate) matched: u64,
    /// How many reads this member has asked leaders about. The count is the number of the next
    /// question, so that a late answer never passes for that to a later one.
    pub(crate) reads_asked: u64,
    /// When a leader was last heard; `None` if this member need not hold to one any more.
    pub(crate) heard: Option<Time>,
    pub(crate) around: Surroundings,
    /// The search for a leader, for the trace.
    pub(crate) search: Option<Search>,
    /// The state that another member is sending in place of this one's.
    pub(crate) fetching: Option<Fetching>,
    /// [`Durable::history`].
    history: u64,
    /// What [`CHOSEN`] was last.
    noted: u64,
    /// The last view that the service was given.
    view: View,
    /// The change of members by which others are dialled, and whether it is settled.
    followed: (u64, bool),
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
        // A lease outlives the restart of a voter: this member may have answered the leader just
        // before, so it lets nobody else lead for an election timeout.
        let heard = (config.lease.is_some() && promised.round > 0).then_some(now);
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
            reads_asked: 0,
            heard,
            around: Surroundings::default(),
            search: None,
            fetching: None,
            history,
            view: View::WithoutQuorum,
            followed: (u64::MAX, false),
        })
    }

    /// The history that greetings name: 0 while the log is empty, 1 if it began with nothing, else
    /// the number of the state that it began with.
    pub(crate) fn history(&self) -> u64 {
        match self.history {
            0 => u64::from(self.log.last() > 0),
            history => history,
        }
    }

    /// Takes over the history of another member's state, for good.
    pub(crate) fn join(&mut self, history: u64, out: &mut Vec<Output>) {
        if history > 1 && self.history != history {
            self.history = history;
            let record = Record::Register { name: HISTORY, value: history.cast_signed() };
            self.journal.persist(record, out);
        }
    }

    pub(crate) fn me(&self) -> NodeId {
        self.config.me
    }

    pub(crate) fn members(&self) -> Arc<Members> {
        Arc::clone(self.log.members().1)
    }

    /// Whether the last change of the members is settled: the new ones have chosen something.
    pub(crate) fn is_settled(&self) -> bool {
        self.log.chosen() > self.log.members().0 || self.log.members_before().is_none()
    }

    /// Whether this member may promise, and its votes count; see [`replication::Admission`].
    pub(crate) fn votes(&self) -> bool {
        self.links.admission.votes()
    }

    /// Whether the votes of members that have lost their disks count. They do if every voter must
    /// accept a value: then this member has all that was chosen.
    pub(crate) fn counts_lost(&self) -> bool {
        let members = self.log.members().1;
        members.accept_size() == members.configuration.voters().count()
            && members.is_voter(self.me())
    }

    /// Lets a log that is still empty begin with the same members as the others' logs.
    pub(crate) fn take_origin(&mut self, out: &mut Vec<Output>) {
        if let Some(origin) = self.links.admission.take_origin()
            && self.log.set_origin(&origin, &mut self.journal, out)
        {
            self.followed = (u64::MAX, false);
        }
    }

    /// Whether this member takes part in elections: as a voter, or as one that a change has removed
    /// which is not settled. It may be the only one that knows of the change.
    pub(crate) fn stands(&self) -> bool {
        let me = self.me();
        let voted = |before: &Arc<Members>| before.is_voter(me);
        let is_leaving = || !self.is_settled() && self.log.members_before().is_some_and(voted);
        self.votes() && (self.log.members().1.is_voter(me) || is_leaving())
    }

    /// Tells the service what this member may do now, if that has changed.
    pub(crate) fn say(&mut self, view: View, out: &mut Vec<Output>) {
        if self.view != view {
            self.view = view;
            out.push(Output::View(view));
        }
    }

    pub(crate) fn view(&self) -> View {
        self.view
    }

    /// Promises to take part in no ballot below this one.
    pub(crate) fn promise(&mut self, ballot: Ballot, out: &mut Vec<Output>) {
        assert!(ballot > self.promised, "promises only grow");
        let mut set = |name, value: u64| {
            let record = Record::Register { name, value: value.cast_signed() };
            self.hard = self.journal.persist(record, out);
        };
        if ballot.round != self.promised.round {
            set(ROUND, ballot.round);
        }
        if ballot.node != self.promised.node {
            set(NODE, ballot.node.0);
        }
        (self.promised, self.matched) = (ballot, 0);
        self.seen = self.seen.max(ballot.round);
    }

    /// Whether the promise is durable.
    pub(crate) fn is_hard_durable(&self) -> bool {
        self.hard <= self.journal.durable
    }

    /// Notes that everything up to this slot is chosen.
    ///
    /// A change of the members is written down at once, before any vote behind it. So a member that
    /// has voted among the new ones knows them after a restart, also if all old ones are gone.
    pub(crate) fn choose(&mut self, upto: u64, out: &mut Vec<Output>) {
        let before = self.log.members().0;
        self.log.choose(upto, &self.journal, out);
        if self.log.members().0 != before {
            self.note_chosen(out);
        }
    }

    /// Writes down how far all is chosen, if that is not on the disk yet.
    pub(crate) fn note_chosen(&mut self, out: &mut Vec<Output>) {
        let chosen = self.log.chosen();
        if chosen > self.noted && self.fetching.is_none() {
            self.noted = chosen;
            let record = Record::Register { name: CHOSEN, value: chosen.cast_signed() };
            self.journal.persist(record, out);
        }
    }

    /// Draws a time below `bound`.
    pub(crate) fn below(&mut self, bound: Duration) -> Duration {
        let bound = u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX).max(1);
        Duration::from_nanos(self.rng.below(bound))
    }

    /// Whether a leader was heard within an election timeout.
    pub(crate) fn hears_leader(&self, now: Time) -> bool {
        let timeout = self.config.limits.election_timeout;
        self.heard.is_some_and(|heard| now.since(heard) < timeout)
    }

    /// Keeps the connections in line with the members: new ones are dialled as soon as the change is
    /// chosen, removed ones are left when it is settled.
    pub(crate) fn follow_members(&mut self, now: Time, out: &mut Vec<Output>) {
        let key = (self.log.members().0, self.is_settled());
        if self.followed == key {
            return;
        }
        if self.followed.0 != key.0 {
            let version = i64::try_from(key.0).unwrap_or(i64::MAX);
            tell(trace::Ensemble::ConfigurationChanged { version }, out);
        }
        self.followed = key;
        self.redial(now, out);
        if key.1 {
            let members = self.members();
            self.links.leave(&members.configuration, out);
        }
    }

    /// Dials the others whose time has come, if this member belongs to them. One that is to be added
    /// is dialled by the members; one that was removed belongs to them until that is settled.
    pub(crate) fn redial(&mut self, now: Time, out: &mut Vec<Output>) {
        let (me, members) = (self.me(), self.members());
        let belonged = |before: &Arc<Members>| before.configuration.is_member(me);
        let belongs = members.configuration.is_member(me)
            || self.links.admission.is_empty()
            || !self.is_settled() && self.log.members_before().is_some_and(belonged);
        if belongs {
            self.links.dial(&members.configuration, now, out);
        } else {
            self.links.forget_retries();
        }
    }
}

/// Adds an event to the trace.
pub(crate) fn tell(event: trace::Ensemble, out: &mut Vec<Output>) {
    out.push(Output::Trace(Event::Ensemble(event)));
}
