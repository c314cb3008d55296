//! What a member keeps whatever its role is: the hard state (term and vote), log, connections,
//! timers.

use crate::config::{Config, Durable, TERM, VOTE, VOTE_TERM};
use crate::frames::Message;
use crate::log::{Log, Stored};
use crate::snapshot::Snapshot;
use base::{Lsn, NodeId, Rng, Time, Timers};
use broadcast::Output;
use replication::{
    Admission, Configuration, Fetching, History, Links, Persisted, Roster, Search, Service,
    random_below,
};
use std::sync::Arc;

/// What a member can wait for. Each timer is set or clear, and setting it again moves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Timer {
    /// Followers and candidates: no leader was heard, so this member stands for election.
    Election,
    /// Leaders: the next heartbeat.
    Heartbeat,
    /// Leaders: the target of a transfer has not taken over, so this member goes on.
    Transfer,
    /// Members that receive a state: they tell the leader that they are alive, and give up a
    /// transfer that stands still.
    Fetch,
    /// The port could not be opened, and is tried again.
    Listen,
}

/// The part of a member that outlives its roles: followers, candidates and leaders all work on it.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Core {
    pub(crate) config: Config,
    pub(crate) term: u64,
    /// Whom this member voted for in `term`.
    pub(crate) vote: Option<NodeId>,
    /// The journal record that made term and vote what they are. Whatever claims one of them waits
    /// until it is durable.
    pub(crate) hard: Lsn,
    pub(crate) journal: Persisted,
    pub(crate) log: Log,
    pub(crate) links: Links,
    pub(crate) rng: Rng,
    pub(crate) timers: Timers<Timer>,
    /// The last entry up to which the log is known to be that of the term's leader; what is behind
    /// it may still be replaced. It belongs to the term and not to the role: a follower that stood
    /// for election in vain knows it still.
    pub(crate) matched: u64,
    pub(crate) service: Service,
    /// When a leader was last heard; `None` if this member need not hold to one any more.
    pub(crate) heard: Option<Time>,
    /// The search for a leader, for the trace: `None` while one is known, and until the first
    /// election time-out without one.
    pub(crate) search: Option<Search>,
    /// The state that a leader is sending in place of the log.
    pub(crate) fetching: Fetching<Snapshot>,
    /// Whether this member's vote counts; see [`replication::Admission`].
    pub(crate) votes: bool,
    /// [`Durable::history`].
    pub(crate) history: History,
}

impl Core {
    pub(crate) fn recover(
        config: Config,
        durable: Durable,
        (mut admission, mut journal): (Admission, Persisted),
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Core, String> {
        let Durable { term, vote, vote_term, bases, slots, applied, history, .. } = durable;
        let stored = Stored { bases, slots, applied };
        let log =
            Log::open(stored, &config.initial, config.limits, config.names, &mut journal, out)?;
        let vote = (vote_term == term && term > 0).then_some(NodeId(vote.cast_unsigned()));
        let term = term.cast_unsigned();
        if log.last_term() > term {
            return Err(format!("the log ends in term {}, the member in {term}", log.last_term()));
        }
        admission.set_origin(log.origin().unwrap_or_default(), log.last_index() > 0);
        let votes = admission.votes();
        let links = Links::new(config.me, config.cluster, config.limits.patience(), admission);
        // A lease outlives the restart of a voter: this member may have answered the leader just
        // before, so it elects nobody else for an election timeout.
        let heard = (config.lease.is_some() && term > 0).then_some(now);
        let core = Core {
            config,
            term,
            vote,
            hard: Lsn::ZERO,
            journal,
            log,
            links,
            rng,
            timers: Timers::default(),
            service: Service::default(),
            matched: 0,
            heard,
            search: None,
            fetching: Fetching::IDLE,
            votes,
            history: History(history),
        };
        Ok(core)
    }

    /// The history that greetings name: 0 while the log is empty, 1 if it began with nothing, else
    /// the number of the state that it began with.
    pub(crate) fn history(&self) -> u64 {
        self.history.announced(self.log.last_index())
    }

    pub(crate) fn me(&self) -> NodeId {
        self.config.me
    }

    pub(crate) fn configuration(&self) -> Arc<Configuration> {
        Arc::clone(self.log.configuration().1)
    }

    /// Whether this member is one of two voters; see [`Configuration::is_pair`].
    pub(crate) fn is_in_pair(&self) -> bool {
        let (_, members) = self.log.configuration();
        members.is_pair() && members.is_voter(self.me())
    }

    /// Begins a later term, in which this member has not voted.
    pub(crate) fn enter_term(&mut self, term: u64, out: &mut Vec<Output>) {
        assert!(term > self.term, "terms only grow");
        (self.term, self.vote, self.matched) = (term, None, 0);
        self.hard = self.journal.set(TERM, term, out);
    }

    /// Votes for `node`. The vote holds for the whole term.
    pub(crate) fn vote_for(&mut self, node: NodeId, out: &mut Vec<Output>) {
        assert!(self.vote.is_none_or(|vote| vote == node), "one vote in a term");
        if self.vote == Some(node) {
            return;
        }
        self.vote = Some(node);
        self.journal.set(VOTE, node.0, out);
        self.hard = self.journal.set(VOTE_TERM, self.term, out);
    }

    /// Whether term and vote are durable.
    pub(crate) fn is_hard_durable(&self) -> bool {
        self.hard <= self.journal.durable
    }

    /// Waits for a leader from now on, for a time between one and two election timeouts. All
    /// lengths are equally likely, so members rarely stand for election at once.
    pub(crate) fn reset_election(&mut self, now: Time) {
        let timeout = self.config.limits.election_timeout;
        let wait = timeout + random_below(&mut self.rng, timeout);
        self.timers.set(Timer::Election, now + wait);
    }

    /// After a start: waits for up to two and a half heartbeats only, if it can. A PreVote disturbs
    /// nobody, and if there is a leader, it is heard by then.
    pub(crate) fn begin_election(&mut self, now: Time) {
        if !self.config.pre_vote || self.config.lease.is_some() {
            return self.reset_election(now);
        }
        let heartbeat = self.config.limits.heartbeat;
        let wait = heartbeat / 2 + random_below(&mut self.rng, heartbeat * 2);
        self.timers.set(Timer::Election, now + wait);
    }

    /// The leader's connection broke, which says more than silence, so the next election comes
    /// soon.
    ///
    /// The voters stand one after the other by id, the largest first, half a heartbeat apart: so
    /// they do not split the votes, and one that lacks entries or has died as well costs the others
    /// no more than half a heartbeat.
    pub(crate) fn hasten_election(&mut self, lost: NodeId, now: Time) {
        let (_, members) = self.log.configuration();
        let me = self.me();
        let before = members.voters().filter(|voter| *voter > me && *voter != lost).count();
        let heartbeat = self.config.limits.heartbeat;
        let turn = heartbeat / 2 * u32::try_from(before).unwrap_or(u32::MAX);
        let wait = turn + random_below(&mut self.rng, heartbeat / 4);
        self.timers.set(Timer::Election, now + wait);
    }

    /// Whether a leader was heard within an election timeout.
    pub(crate) fn hears_leader(&self, now: Time) -> bool {
        let timeout = self.config.limits.election_timeout;
        self.heard.is_some_and(|heard| now.since(heard) < timeout)
    }

    /// Sends a message to the primary, if the service is a replica.
    pub(crate) fn send_to_primary(&mut self, message: &Message, out: &mut Vec<Output>) {
        if let Some(link) = self.service.primary_link() {
            self.links.send(link, message, self.hard, out);
        }
    }

    /// Keeps the connections in line with the configuration: new members are dialled as soon as an
    /// entry names them, removed ones are left when that entry is committed.
    pub(crate) fn follow_members(&mut self, now: Time, out: &mut Vec<Output>) {
        let index = self.log.configuration().0;
        if !self.links.is_following((index, index <= self.log.committed())) {
            self.links.follow(index, roster(&self.log), now, out);
        }
    }

    /// Lets a log that is still empty begin with the same members as the others' logs.
    pub(crate) fn take_origin(&mut self, out: &mut Vec<Output>) {
        if let Some(origin) = self.links.admission.take_origin()
            && self.log.set_origin(&origin, &mut self.journal, out)
        {
            self.links.unfollow();
        }
    }

    /// Dials the members again whose time has come.
    pub(crate) fn redial(&mut self, now: Time, out: &mut Vec<Output>) {
        self.links.redial(roster(&self.log), now, out);
    }
}

fn roster(log: &Log) -> Roster<'_> {
    let (index, members) = log.configuration();
    let previous = (index > log.committed()).then(|| &**log.configuration_at(index - 1));
    Roster { members, previous }
}
