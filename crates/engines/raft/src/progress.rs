//! What a leader knows of one follower's log, and how it serves that follower.
//!
//! ```text
//!               durable there | on its way  | still to be sent
//! leader's log   1  2  3  4  5 | 6  7  8  9 | 10  11  12
//!                            ^matched         ^next    ^last
//! ```
//! Invariant: matched < next. The follower is served in one of three ways:
//!
//! ```text
//! way        what the leader sends             until                            then
//! Probe      one Append, and waits             an Append fits                   Replicate
//! Replicate  Appends ahead of their answers    an Append does not fit           Probe
//! Snapshot   its state, and nothing behind it  the state is installed           Replicate
//! each                                         the connection breaks            Probe
//! each but Snapshot                            what is next is compacted away   Snapshot
//! ```
//! Replication can send ahead because nothing is lost or overtaken while a connection lasts.

use base::Time;
use replication::Window;

/// How a leader serves a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Replication {
    /// The leader looks for the last entry that both logs share. So it is after an election, and
    /// after every new connection.
    Probe {
        /// Whether an `Append` is on its way, whose answer is waited for.
        paused: bool,
    },
    /// The leader sends entries as soon as they are in its log, up to the limits of the window.
    Replicate,
    /// The leader has sent its state up to this index, because the follower's next entry is
    /// compacted away; the follower has not installed it yet.
    Snapshot(u64),
}

/// What a leader knows of one follower. It begins anew with each leadership.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Progress {
    /// The follower's log is the leader's up to here, and durable: what counts for a quorum. It
    /// goes back to 0 with a new connection only, since the follower may have lost its disk in
    /// between.
    pub(crate) matched: u64,
    /// The first entry of the next `Append`.
    pub(crate) next: u64,
    pub(crate) state: Replication,
    /// The `Append`s that are not answered.
    window: Window,
    /// How many `Append`s were sent since the probe began. Only the first holds entries: later ones
    /// repeat the question, and the entries are perhaps on their way still.
    probes: u32,
    /// The last index and the bytes of the entries in that first one, so that they are not sent
    /// again if it fitted.
    probed: Option<(u64, usize)>,
    /// The end of the leader's log when replication began: the trace reports that the follower has
    /// joined when `matched` gets there.
    joins_at: Option<u64>,
    /// Whether it was sent a state, and has not caught up since.
    pub(crate) takes_state: bool,
    /// The commit index that the follower was last told. It can be told the next one without an
    /// `Append`.
    pub(crate) told: u64,
    /// The last round of heartbeats that it answered: it confirms reads, and the lease.
    pub(crate) round: u64,
    /// When the follower last answered anything. A leader that was not heard by a quorum for an
    /// election timeout steps down.
    pub(crate) heard: Time,
    /// Whether it has been silent for an election timeout, as of the last heartbeat.
    pub(crate) is_silent: bool,
    /// Whether it has its vote: a member that has lost its disk has not.
    pub(crate) votes: bool,
    /// How far the readmission of such a member has come on the current connection.
    pub(crate) readmission: Readmission,
}

/// The steps by which a leader gives a lost member its vote back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Readmission {
    NotBegun,
    /// This entry must be committed, and durable at the member.
    Awaits(u64),
    /// The member was told. It ignores that between two leaders, so each heartbeat repeats it.
    Sent(u64),
}

impl Progress {
    /// What a new leader knows of a follower: nothing. It guesses that the follower has all of the
    /// log, and counts it as heard, so that it has an election timeout to answer.
    pub(crate) fn new(last_index: u64, now: Time) -> Progress {
        Progress {
            matched: 0,
            next: last_index + 1,
            state: Replication::Probe { paused: false },
            window: Window::default(),
            probes: 0,
            probed: None,
            joins_at: None,
            takes_state: false,
            told: 0,
            round: 0,
            heard: now,
            is_silent: false,
            votes: true,
            readmission: Readmission::NotBegun,
        }
    }

    /// The follower is connected anew. It may have lost its disk meanwhile, so it is asked from the
    /// beginning what it has.
    pub(crate) fn reconnected(&mut self, last_index: u64) {
        (self.matched, self.readmission) = (0, Readmission::NotBegun);
        (self.told, self.takes_state) = (0, false);
        self.probe_from(last_index + 1);
    }

    /// The connection is gone, and with it all that was on its way.
    pub(crate) fn disconnected(&mut self) {
        self.takes_state = false;
        self.probe_from(self.matched + 1);
    }

    fn probe_from(&mut self, next: u64) {
        self.next = next.max(self.matched + 1);
        self.state = Replication::Probe { paused: false };
        self.window.clear();
        self.probes = 0;
        (self.probed, self.joins_at) = (None, None);
    }

    /// Replication begins; `last_index` is where the leader's log ends now.
    pub(crate) fn joins(&mut self, last_index: u64) {
        self.joins_at = Some(last_index);
    }

    /// Whether the follower has caught up since [`Progress::joins`]; true only the first time.
    pub(crate) fn has_joined(&mut self) -> bool {
        let matched = self.matched;
        let has_joined = self.joins_at.take_if(|index| *index <= matched).is_some();
        self.takes_state &= !has_joined;
        has_joined
    }

    /// Whether the follower answers, has caught up and has its vote.
    pub(crate) fn is_synced(&self) -> bool {
        self.state == Replication::Replicate
            && self.joins_at.is_none()
            && !self.is_silent
            && self.votes
    }

    /// Behind which entry the log must stay in memory, while the follower catches up from a state.
    pub(crate) fn needs_behind(&self) -> Option<u64> {
        self.takes_state.then(|| self.next - 1)
    }

    /// Whether the next `Append` is to hold entries. A probe that is repeated only asks.
    pub(crate) fn holds_entries(&self) -> bool {
        self.probes == 0
    }

    /// Whether an `Append` may be sent now; `window` holds the largest number of messages and of
    /// bytes on their way.
    pub(crate) fn may_append(&self, last_index: u64, window: (usize, usize)) -> bool {
        match self.state {
            Replication::Probe { paused } => !paused,
            Replication::Snapshot(_) => false,
            Replication::Replicate => self.next <= last_index && self.window.has_room(window),
        }
    }

    /// An `Append` was sent whose last entry is `last`, with so many bytes of entries.
    pub(crate) fn sent(&mut self, last: u64, bytes: usize) {
        match &mut self.state {
            Replication::Probe { paused } => {
                *paused = true;
                self.probes += 1;
                self.probed = self.probed.or(Some((last, bytes)).filter(|_| last >= self.next));
            }
            Replication::Replicate => {
                self.next = last + 1;
                self.window.sent(last, bytes);
            }
            Replication::Snapshot(_) => unreachable!("nothing is appended behind a state"),
        }
    }

    /// The leader's state up to this index was sent.
    pub(crate) fn sent_snapshot(&mut self, index: u64) {
        self.probe_from(index + 1);
        (self.state, self.takes_state) = (Replication::Snapshot(index), true);
    }

    /// The follower says that its log is the leader's up to `index`, and durable. `base` is the
    /// last entry that the leader no longer has in memory.
    pub(crate) fn accepted(&mut self, index: u64, base: u64) {
        self.matched = self.matched.max(index);
        self.window.answered(index);
        match self.state {
            Replication::Probe { .. } => {
                // The entries of the first probe fitted, too, if the follower has the one before
                // them.
                let taken = self.probed.filter(|_| index + 1 >= self.next);
                self.replicate();
                if let Some((last, bytes)) = taken.filter(|(last, _)| *last > self.matched) {
                    self.sent(last, bytes);
                }
            }
            // The state may be installed and yet be too old, if the log was compacted meanwhile:
            // then replication finds that another one must be sent.
            Replication::Snapshot(at) if self.matched >= at.min(base) => self.replicate(),
            Replication::Snapshot(_) => {}
            Replication::Replicate => self.next = self.next.max(self.matched + 1),
        }
    }

    fn replicate(&mut self) {
        self.probe_from(self.matched + 1);
        self.state = Replication::Replicate;
    }

    /// The follower does not have entry `prev`, behind which the `Append` was; the logs can agree
    /// up to `agreed` at most. An answer to an earlier question is ignored.
    pub(crate) fn rejected(&mut self, prev: u64, agreed: u64) {
        let is_stale = match self.state {
            Replication::Replicate => prev <= self.matched,
            Replication::Probe { .. } => prev + 1 != self.next,
            Replication::Snapshot(_) => true,
        };
        if !is_stale {
            self.probe_from(prev.min(agreed + 1));
        }
    }

    /// The follower answered a heartbeat. So the connection works, and a probe that has no answer
    /// yet may be repeated.
    pub(crate) fn answered(&mut self, round: u64) {
        self.round = self.round.max(round);
        if let Replication::Probe { paused } = &mut self.state {
            *paused = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Progress, Replication};
    use base::Time;

    const WINDOW: (usize, usize) = (3, 100);

    fn replicating() -> Progress {
        let mut progress = Progress::new(10, Time::ZERO);
        progress.sent(10, 0);
        progress.accepted(5, 0);
        progress
    }

    #[test]
    fn scenario_55_a_probe_sends_one_and_waits() {
        let mut progress = Progress::new(10, Time::ZERO);
        assert!(progress.may_append(10, WINDOW));
        progress.sent(10, 0);
        assert!(!progress.may_append(10, WINDOW));
        progress.answered(1);
        assert!(progress.may_append(10, WINDOW), "a heartbeat's answer lets it try again");
    }

    #[test]
    fn entries_that_came_with_the_probe_are_not_sent_again() {
        let mut progress = Progress::new(10, Time::ZERO);
        progress.rejected(10, 5);
        progress.sent(9, 40);
        progress.accepted(4, 0);
        assert_eq!(progress.next, 5, "that answered an earlier one: whether this fits is open");
        let mut progress = Progress::new(10, Time::ZERO);
        progress.rejected(10, 5);
        progress.sent(9, 40);
        progress.accepted(5, 0);
        assert_eq!((progress.matched, progress.next), (5, 10));
        assert!(!progress.may_append(10, (1, 100)), "they are on their way to its disk");
        progress.accepted(9, 0);
        assert!(progress.may_append(10, (1, 100)));
    }

    #[test]
    fn scenarios_56_57_a_window_fills_and_slides() {
        let mut progress = replicating();
        [6, 7, 8].into_iter().for_each(|last| progress.sent(last, 10));
        assert!(!progress.may_append(10, WINDOW), "three frames are on their way");
        progress.accepted(7, 0);
        assert!(progress.may_append(10, WINDOW), "an answer frees all up to it");
        progress.sent(9, 95);
        assert!(!progress.may_append(10, WINDOW), "105 bytes are on their way");
        progress.accepted(9, 0);
        assert!(progress.may_append(10, WINDOW));
    }

    #[test]
    fn scenario_49_late_answers_move_nothing_back() {
        let mut progress = replicating();
        progress.sent(8, 1);
        progress.accepted(8, 0);
        progress.accepted(6, 0);
        assert_eq!((progress.matched, progress.next), (8, 9));
        progress.rejected(7, 2);
        assert_eq!((progress.state, progress.next), (Replication::Replicate, 9), "stale");
        progress.rejected(8, 2);
        assert_eq!(progress.state, Replication::Replicate, "it has what it matched");
    }

    #[test]
    fn scenario_59_a_gap_leads_back_to_a_probe() {
        let mut progress = replicating();
        progress.sent(8, 1);
        progress.rejected(8, 6);
        assert_eq!(progress.state, Replication::Probe { paused: false });
        assert_eq!(progress.next, 7, "behind what may agree");
        progress.rejected(3, 1);
        assert_eq!(progress.next, 7, "an answer to another probe");
    }

    #[test]
    fn scenario_65_a_state_is_there_when_an_answer_reaches_the_log() {
        let mut progress = Progress::new(100, Time::ZERO);
        progress.sent_snapshot(50);
        assert!(!progress.may_append(100, WINDOW), "scenario 63: nothing until it is resolved");
        progress.accepted(30, 40);
        assert_eq!(progress.state, Replication::Snapshot(50), "what is next is compacted away");
        progress.accepted(45, 40);
        assert_eq!((progress.state, progress.next), (Replication::Replicate, 46));
        progress.sent_snapshot(60);
        progress.accepted(60, 80);
        assert_eq!(progress.state, Replication::Replicate, "it is there, and too old");
        assert_eq!(progress.next, 61, "so another one is due");
        progress.sent_snapshot(90);
        progress.disconnected();
        assert_eq!(progress.state, Replication::Probe { paused: false }, "scenario 64");
    }
}
