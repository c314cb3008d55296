//! A leader's view of one follower's log, and the replication state of that follower.
//!
//! ```text
//!               durable there | in flight   | still to be sent
//! leader's log   1  2  3  4  5 | 6  7  8  9 | 10  11  12
//!                            ^matched         ^next    ^last
//! ```
//! Invariant: matched < next. There are three replication states:
//!
//! ```text
//! state      what the leader sends             until                            then
//! Probe      one Append, and waits             an Append matches                Replicate
//! Replicate  pipelined Appends                 an Append is rejected            Probe
//! Snapshot   a snapshot, then every entry      the snapshot is installed        Replicate
//! any                                          the connection breaks            Probe
//! any but  Snapshot                            the next entry is compacted      Snapshot
//! ```
//! Pipelining is safe because a connection is ordered and lossless while it lasts.

use base::Time;
use replication::InflightWindow;

/// The replication state of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReplicationState {
    /// The leader searches for the last entry that both logs share. This is the initial state after
    /// an election and on every new connection.
    Probe {
        /// Whether the leader waits for the response to an `Append`.
        paused: bool,
    },
    /// The leader sends entries as soon as they are in its log, up to the limits of the window.
    Replicate,
    /// The leader has sent a snapshot up to this index, because the follower's next entry is
    /// compacted away. The follower has not installed it yet.
    Snapshot(u64),
}

/// A leader's record of one follower. Each leadership starts with a new one.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Progress {
    /// The follower's log matches the leader's and is durable up to this index. The follower counts
    /// towards the quorum for those entries. The index is reset to 0 only when the follower
    /// reconnects, because the follower may have lost its disk in the meantime.
    pub(crate) matched: u64,
    /// The first entry of the next `Append`.
    pub(crate) next: u64,
    pub(crate) state: ReplicationState,
    /// The unacknowledged `Append`s.
    window: InflightWindow,
    /// The number of `Append`s sent since the probe began. Only the first one carries entries. A
    /// repeated probe omits them, because they may still be in flight.
    probes: u32,
    /// The last index and the size of the entries in the first probe. If that probe matches, these
    /// entries are not retransmitted.
    probed: Option<(u64, usize)>,
    /// The end of the leader's log when replication began. When `matched` reaches this index, the
    /// trace reports that the follower has joined.
    joins_at: Option<u64>,
    /// Whether the follower was sent a snapshot and has not caught up since. The window then does
    /// not limit what it is sent.
    pub(crate) is_restoring: bool,
    /// The last commit index sent to the follower. A newer commit index can be sent without an
    /// `Append`.
    pub(crate) commit_sent: u64,
    /// The last heartbeat round that the follower acknowledged, which confirms reads and the lease.
    pub(crate) round: u64,
    /// When the follower last responded. A leader without responses from a quorum for an election
    /// timeout steps down.
    pub(crate) last_contact: Time,
    /// Whether it has been silent for an election timeout, as of the last heartbeat.
    pub(crate) is_silent: bool,
    /// Whether the follower may vote; false after it has lost its disk.
    pub(crate) votes: bool,
    /// The progress of a lost member's readmission on the current connection.
    pub(crate) readmission: ReadmissionStage,
}

/// The steps by which a leader restores a lost member's vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ReadmissionStage {
    NotBegun,
    /// The leader waits until the entry at this index is committed, and is durable on the member.
    Awaits(u64),
    /// The leader has sent the `Readmission` note. A member without a current leader ignores the
    /// note, so the leader repeats it with each heartbeat.
    Sent(u64),
}

impl Progress {
    /// The initial progress. The leader assumes that the follower has the whole log, and gives it
    /// an election timeout to respond.
    pub(crate) fn new(last_index: u64, now: Time) -> Progress {
        Progress {
            matched: 0,
            next: last_index + 1,
            state: ReplicationState::Probe { paused: false },
            window: InflightWindow::default(),
            probes: 0,
            probed: None,
            joins_at: None,
            is_restoring: false,
            commit_sent: 0,
            round: 0,
            last_contact: now,
            is_silent: false,
            votes: true,
            readmission: ReadmissionStage::NotBegun,
        }
    }

    /// The follower has reconnected. It may have lost its disk, so probing starts over.
    pub(crate) fn reconnected(&mut self, last_index: u64) {
        self.matched = 0;
        self.readmission = ReadmissionStage::NotBegun;
        self.commit_sent = 0;
        self.is_restoring = false;
        self.probe_from(last_index + 1);
    }

    /// The connection is lost, with everything that was in flight.
    pub(crate) fn disconnected(&mut self) {
        self.is_restoring = false;
        self.probe_from(self.matched + 1);
    }

    fn probe_from(&mut self, next: u64) {
        self.next = next.max(self.matched + 1);
        self.state = ReplicationState::Probe { paused: false };
        self.window.clear();
        self.probes = 0;
        self.probed = None;
        self.joins_at = None;
    }

    /// Replication begins; `last_index` is where the leader's log ends now.
    pub(crate) fn begin_catch_up(&mut self, last_index: u64) {
        self.joins_at = Some(last_index);
    }

    /// Returns true only once: on the first call after the follower has caught up to the index
    /// given to [`Progress::begin_catch_up`], and its backlog fits a window of `bytes_max`.
    pub(crate) fn take_caught_up(&mut self, bytes_max: usize) -> bool {
        if self.joins_at.is_none_or(|index| index > self.matched) || self.has_backlog(bytes_max) {
            return false;
        }
        self.joins_at = None;
        self.is_restoring = false;
        true
    }

    /// Whether the entries that follow a snapshot are still too many for a window of `bytes_max`.
    pub(crate) fn has_backlog(&self, bytes_max: usize) -> bool {
        self.is_restoring && self.window.has_backlog(bytes_max)
    }

    /// Whether the follower is responsive, has caught up and may vote.
    pub(crate) fn is_synced(&self) -> bool {
        self.has_caught_up() && !self.is_silent && self.votes
    }

    /// Whether it has caught up on its current connection, and so may be serving clients.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.state == ReplicationState::Replicate && self.joins_at.is_none()
    }

    /// Whether the next `Append` carries entries. A repeated probe does not.
    pub(crate) fn next_append_has_entries(&self) -> bool {
        self.probes == 0
    }

    /// Whether an `Append` may be sent now. `window` limits the messages and bytes in flight.
    pub(crate) fn may_append(&self, last_index: u64, window: (usize, usize)) -> bool {
        match self.state {
            ReplicationState::Probe { paused } => !paused,
            ReplicationState::Replicate | ReplicationState::Snapshot(_) => {
                self.next <= last_index && (self.window.has_room(window) || self.is_restoring)
            }
        }
    }

    /// Records a sent `Append` with its last index and the bytes of its entries.
    pub(crate) fn record_append_sent(&mut self, last: u64, bytes: usize) {
        match &mut self.state {
            ReplicationState::Probe { paused } => {
                *paused = true;
                self.probes += 1;
                self.probed = self.probed.or((last >= self.next).then_some((last, bytes)));
            }
            ReplicationState::Replicate if !self.is_restoring => {
                self.next = last + 1;
                self.window.sent(last, bytes);
            }
            ReplicationState::Replicate | ReplicationState::Snapshot(_) => {
                self.next = last + 1;
                self.window.sent_after_snapshot(last, bytes);
            }
        }
    }

    /// Records a sent snapshot up to this index.
    pub(crate) fn record_snapshot_sent(&mut self, index: u64) {
        self.probe_from(index + 1);
        self.state = ReplicationState::Snapshot(index);
        self.is_restoring = true;
    }

    /// The follower's log matches and is durable up to `index`.
    pub(crate) fn handle_append_accepted(&mut self, index: u64) {
        self.matched = self.matched.max(index);
        self.window.release_upto(index);
        match self.state {
            ReplicationState::Probe { .. } => {
                // If the follower has the entry that precedes the first probe's entries, it has
                // accepted those entries too.
                let taken = self.probed.filter(|_| index + 1 >= self.next);
                self.become_replicate();
                if let Some((last, bytes)) = taken.filter(|(last, _)| *last > self.matched) {
                    self.record_append_sent(last, bytes);
                }
            }
            // The entries after the snapshot are already in flight.
            ReplicationState::Snapshot(at) if self.matched >= at => {
                self.state = ReplicationState::Replicate;
            }
            ReplicationState::Snapshot(_) => {}
            ReplicationState::Replicate => self.next = self.next.max(self.matched + 1),
        }
    }

    fn become_replicate(&mut self) {
        self.probe_from(self.matched + 1);
        self.state = ReplicationState::Replicate;
    }

    /// The follower rejected the `Append` whose previous index was `prev`. The logs match at most
    /// up to the index `agreed`. A stale rejection is ignored.
    pub(crate) fn handle_append_rejected(&mut self, prev: u64, agreed: u64) {
        let is_stale = match self.state {
            ReplicationState::Replicate => prev <= self.matched,
            ReplicationState::Probe { .. } => prev + 1 != self.next,
            ReplicationState::Snapshot(_) => true,
        };
        if !is_stale {
            self.probe_from(prev.min(agreed + 1));
        }
    }

    /// The follower responded to a heartbeat, so the connection works and a pending probe may be
    /// repeated.
    pub(crate) fn heartbeat_answered(&mut self, round: u64) {
        self.round = self.round.max(round);
        if let ReplicationState::Probe { paused } = &mut self.state {
            *paused = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Progress, ReplicationState};
    use base::Time;

    const WINDOW: (usize, usize) = (3, 100);

    fn replicating() -> Progress {
        let mut progress = Progress::new(10, Time::ZERO);
        progress.record_append_sent(10, 0);
        progress.handle_append_accepted(5);
        progress
    }

    #[test]
    fn scenario_55_a_probe_sends_one_and_waits() {
        let mut progress = Progress::new(10, Time::ZERO);
        assert!(progress.may_append(10, WINDOW));
        progress.record_append_sent(10, 0);
        assert!(!progress.may_append(10, WINDOW));
        progress.heartbeat_answered(1);
        assert!(progress.may_append(10, WINDOW), "a heartbeat response allows a retry");
    }

    #[test]
    fn entries_in_the_probe_are_not_retransmitted() {
        let mut progress = Progress::new(10, Time::ZERO);
        progress.handle_append_rejected(10, 5);
        progress.record_append_sent(9, 40);
        progress.handle_append_accepted(4);
        assert_eq!(progress.next, 5, "the response was to an earlier probe");
        let mut progress = Progress::new(10, Time::ZERO);
        progress.handle_append_rejected(10, 5);
        progress.record_append_sent(9, 40);
        progress.handle_append_accepted(5);
        assert_eq!((progress.matched, progress.next), (5, 10));
        assert!(!progress.may_append(10, (1, 100)), "the entries are still in flight");
        progress.handle_append_accepted(9);
        assert!(progress.may_append(10, (1, 100)));
    }

    #[test]
    fn scenarios_56_57_a_window_fills_and_slides() {
        let mut progress = replicating();
        [6, 7, 8].into_iter().for_each(|last| progress.record_append_sent(last, 10));
        assert!(!progress.may_append(10, WINDOW), "three frames are in flight");
        progress.handle_append_accepted(7);
        assert!(progress.may_append(10, WINDOW), "an acknowledgement is cumulative");
        progress.record_append_sent(9, 95);
        assert!(!progress.may_append(10, WINDOW), "105 bytes are in flight");
        progress.handle_append_accepted(9);
        assert!(progress.may_append(10, WINDOW));
    }

    #[test]
    fn scenario_49_late_responses_do_not_regress_progress() {
        let mut progress = replicating();
        progress.record_append_sent(8, 1);
        progress.handle_append_accepted(8);
        progress.handle_append_accepted(6);
        assert_eq!((progress.matched, progress.next), (8, 9));
        progress.handle_append_rejected(7, 2);
        assert_eq!((progress.state, progress.next), (ReplicationState::Replicate, 9), "stale");
        progress.handle_append_rejected(8, 2);
        assert_eq!(progress.state, ReplicationState::Replicate, "it has what it matched");
    }

    #[test]
    fn scenario_59_a_gap_leads_back_to_a_probe() {
        let mut progress = replicating();
        progress.record_append_sent(8, 1);
        progress.handle_append_rejected(8, 6);
        assert_eq!(progress.state, ReplicationState::Probe { paused: false });
        assert_eq!(progress.next, 7, "after the last possible match");
        progress.handle_append_rejected(3, 1);
        assert_eq!(progress.next, 7, "an answer to another probe");
    }

    #[test]
    fn scenario_65_entries_follow_a_snapshot_beyond_the_window_until_the_follower_is_close() {
        let mut progress = Progress::new(100, Time::ZERO);
        progress.record_snapshot_sent(50);
        for last in 51..=60 {
            assert!(progress.may_append(100, WINDOW), "{last}");
            progress.record_append_sent(last, 40);
        }
        progress.handle_append_accepted(30);
        assert_eq!(progress.state, ReplicationState::Snapshot(50), "a stale response");
        progress.handle_append_accepted(50);
        assert_eq!((progress.state, progress.next), (ReplicationState::Replicate, 61));
        progress.begin_catch_up(55);
        progress.handle_append_accepted(58);
        assert!(!progress.take_caught_up(WINDOW.1), "80 bytes are in flight");
        progress.handle_append_accepted(59);
        assert!(progress.take_caught_up(WINDOW.1));
        progress.record_append_sent(61, 60);
        assert!(!progress.may_append(100, WINDOW), "the window applies again");
        progress.record_snapshot_sent(90);
        progress.disconnected();
        assert_eq!(progress.state, ReplicationState::Probe { paused: false }, "scenario 64");
    }
}
