//! The state that every role uses: hard state (term and vote), log, connections and timers.

use crate::config::{Config, PersistedState, TERM, VOTE, VOTE_TERM};
use crate::frames::Message;
use crate::log::{Entry, EntryPayload, Log, StoredLog};
use crate::snapshot::SnapshotMetadata;
use base::{Lsn, NodeId, Rng, Time, Timers};
use broadcast::Output;
use replication::{
    ActiveMembership, AdmissionState, Configuration, ImportedStateId, JournalSequencer,
    LeaderSearchTimer, PeerLinks, ServiceRoleState, SnapshotFetcher, random_below,
};
use std::sync::Arc;

/// A member's timers. Setting a timer that is already set moves its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum TimerKind {
    /// Followers and candidates: the election timeout.
    Election,
    /// Leaders: the next heartbeat.
    Heartbeat,
    /// Leaders: the target of a leadership transfer has not taken over in time.
    Transfer,
    /// Members that receive a snapshot: send a keepalive to the leader, or abort a stalled
    /// transfer.
    Fetch,
    /// Retry a port that could not be bound.
    Listen,
}

/// The state of a member that survives role changes.
#[derive(Clone, Debug, Hash)]
pub(crate) struct CommonMemberState {
    pub(crate) config: Config,
    pub(crate) term: u64,
    /// The member that this one voted for in `term`.
    pub(crate) vote: Option<NodeId>,
    /// The journal record that last changed the term or the vote. Messages that depend on either
    /// wait until this record is durable.
    pub(crate) hard_state_lsn: Lsn,
    pub(crate) journal: JournalSequencer,
    pub(crate) log: Log,
    pub(crate) links: PeerLinks,
    pub(crate) rng: Rng,
    pub(crate) timers: Timers<TimerKind>,
    /// The last index up to which the log is known to match the log of this term's leader; later
    /// entries may still be replaced. The value is kept for the whole term, whatever the role, so
    /// it survives a failed PreVote.
    pub(crate) matched: u64,
    pub(crate) service: ServiceRoleState,
    /// When the leader last sent a message; `None` if this member is free to elect another.
    pub(crate) last_contact: Option<Time>,
    /// The current search for a leader, for the trace. It starts at the first election timeout that
    /// expires without a leader.
    pub(crate) leader_search: Option<LeaderSearchTimer>,
    /// The snapshot that is being received from a leader.
    pub(crate) snapshot_fetcher: SnapshotFetcher<SnapshotMetadata>,
    /// Whether this member's vote counts; see [`replication::AdmissionState`].
    pub(crate) votes: bool,
    /// [`PersistedState::history`].
    pub(crate) history: ImportedStateId,
}

impl CommonMemberState {
    pub(crate) fn recover(
        config: Config,
        state: PersistedState,
        (mut admission, mut journal): (AdmissionState, JournalSequencer),
        mut rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<CommonMemberState, String> {
        let PersistedState { term, vote, vote_term, bases, slots, applied, history, .. } = state;
        let stored = StoredLog { bases, slots, applied };
        let mut log = Log::open(
            stored,
            &config.initial,
            config.limits,
            config.configuration_parser,
            &mut journal,
            out,
        )?;
        let vote = (vote_term == term && term > 0).then_some(NodeId(vote.cast_unsigned()));
        let term = term.cast_unsigned();
        if log.last_term() > term {
            return Err(format!("the log ends in term {}, the member in {term}", log.last_term()));
        }
        log.initialize_origin(&mut admission, &mut rng, &mut journal, out);
        let votes = admission.may_vote();
        let links =
            PeerLinks::new(config.me, config.cluster, config.limits.link_limits(), admission);
        // A leader's lease can outlast a voter's restart. This member may have acknowledged a
        // heartbeat just before it restarted, so it elects no other leader for an election timeout.
        let last_contact = (config.lease.is_some() && term > 0).then_some(now);
        let member_state = CommonMemberState {
            config,
            term,
            vote,
            hard_state_lsn: Lsn::ZERO,
            journal,
            log,
            links,
            rng,
            timers: Timers::default(),
            service: ServiceRoleState::default(),
            matched: 0,
            last_contact,
            leader_search: None,
            snapshot_fetcher: SnapshotFetcher::IDLE,
            votes,
            history: ImportedStateId(history),
        };
        Ok(member_state)
    }

    /// The history id (see `PersistedState::history`) that this member announces when it connects
    /// to a peer.
    pub(crate) fn history_id(&self) -> u64 {
        self.history.announced(self.log.last_index())
    }

    pub(crate) fn me(&self) -> NodeId {
        self.config.me
    }

    pub(crate) fn configuration(&self) -> Arc<Configuration> {
        Arc::clone(self.log.configuration().1)
    }

    /// Whether this member is one of two voters; see [`Configuration::is_pair`].
    pub(crate) fn is_one_of_two_voters(&self) -> bool {
        let (_, members) = self.log.configuration();
        members.is_pair() && members.is_voter(self.me())
    }

    /// Begins a later term, in which this member has not voted.
    pub(crate) fn enter_term(&mut self, term: u64, out: &mut Vec<Output>) {
        assert!(term > self.term, "terms only grow");
        self.term = term;
        self.vote = None;
        self.matched = 0;
        self.hard_state_lsn = self.journal.set_register(TERM, term, out);
    }

    /// Votes for `node`. The vote holds for the whole term.
    pub(crate) fn vote_for(&mut self, node: NodeId, out: &mut Vec<Output>) {
        assert!(self.vote.is_none_or(|vote| vote == node), "one vote in a term");
        if self.vote == Some(node) {
            return;
        }
        self.vote = Some(node);
        self.journal.set_register(VOTE, node.0, out);
        self.hard_state_lsn = self.journal.set_register(VOTE_TERM, self.term, out);
    }

    /// Appends an entry of this term that is not one of the service's items.
    pub(crate) fn append_control_entry(&mut self, payload: EntryPayload, out: &mut Vec<Output>) {
        let entry = Entry::new(self.term, self.log.last_at(), payload);
        self.log.append(entry, &mut self.journal, out);
    }

    /// Whether term and vote are durable.
    pub(crate) fn is_hard_state_durable(&self) -> bool {
        self.hard_state_lsn <= self.journal.durable
    }

    /// Restarts the election timer with a uniformly random duration between one and two election
    /// timeouts, so that members rarely stand for election simultaneously.
    pub(crate) fn reset_election_timer(&mut self, now: Time) {
        let timeout = self.config.limits.election_timeout;
        let wait = timeout + random_below(&mut self.rng, timeout);
        self.timers.set(TimerKind::Election, now + wait);
    }

    /// Starts the first election timer after startup. With PreVote and without leases, the wait is
    /// at most two and a half heartbeat intervals. Such a short wait is safe because a PreVote is
    /// not disruptive, and an existing leader will have made contact by then.
    pub(crate) fn start_election_timer(&mut self, now: Time) {
        if !self.config.pre_vote || self.config.lease.is_some() {
            return self.reset_election_timer(now);
        }
        let heartbeat = self.config.limits.heartbeat;
        let wait = heartbeat / 2 + random_below(&mut self.rng, heartbeat * 2);
        self.timers.set(TimerKind::Election, now + wait);
    }

    /// Schedules an early election, because a broken connection to the leader is stronger evidence
    /// of failure than silence.
    ///
    /// The voters start their campaigns in descending order of id, half a heartbeat interval apart.
    /// This avoids split votes. A voter that lags or has also failed delays the others by at most
    /// half an interval.
    pub(crate) fn schedule_early_election(&mut self, lost: NodeId, now: Time) {
        let (_, members) = self.log.configuration();
        let me = self.me();
        let before = members.voters().filter(|voter| *voter > me && *voter != lost).count();
        let heartbeat = self.config.limits.heartbeat;
        let turn = heartbeat / 2 * u32::try_from(before).unwrap_or(u32::MAX);
        let wait = turn + random_below(&mut self.rng, heartbeat / 4);
        self.timers.set(TimerKind::Election, now + wait);
    }

    /// Whether the leader has sent a message within an election timeout.
    pub(crate) fn has_live_leader(&self, now: Time) -> bool {
        let timeout = self.config.limits.election_timeout;
        self.last_contact.is_some_and(|last_contact| now.since(last_contact) < timeout)
    }

    /// Sends a message to the primary, if the service is a replica.
    pub(crate) fn send_to_primary(&mut self, message: &Message, out: &mut Vec<Output>) {
        if let Some(link) = self.service.primary_link() {
            self.links.send(link, message, self.hard_state_lsn, out);
        }
    }

    /// Dials new members as soon as an entry names them, and disconnects removed members once that
    /// entry is committed.
    pub(crate) fn update_member_links(&mut self, now: Time, out: &mut Vec<Output>) {
        let index = self.log.configuration().0;
        if !self.links.matches_membership((index, index <= self.log.committed())) {
            self.links.update_membership(index, active_membership(&self.log), now, out);
        }
    }

    /// Gives an empty log the same initial configuration as the peers' logs.
    pub(crate) fn adopt_initial_configuration(&mut self, out: &mut Vec<Output>) {
        if let Some(origin) = self.links.admission.take_origin()
            && self.log.set_initial_configuration(&origin, &mut self.journal, out)
        {
            self.links.reset_membership();
        }
    }

    /// Dials the members whose retry is due.
    pub(crate) fn redial(&mut self, now: Time, out: &mut Vec<Output>) {
        self.links.redial(active_membership(&self.log), now, out);
    }
}

fn active_membership(log: &Log) -> ActiveMembership<'_> {
    let (index, members) = log.configuration();
    let previous = (index > log.committed()).then(|| &**log.configuration_at(index - 1));
    ActiveMembership { members, previous }
}
