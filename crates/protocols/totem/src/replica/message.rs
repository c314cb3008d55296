//! The replicas' messages: ordered broadcasts in the ring, and point-to-point messages on
//! connections.

use base::{Time, Zxid};
use broadcast::ItemBatch;
use bytes::Bytes;
use replication::Configuration;
use replication::log::Entry;

/// A message that all members of a ring receive in the same order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OrderedMessage {
    /// A member proposes items for one log entry. The items are valid only in the epoch in which
    /// they were proposed.
    Proposed { epoch: u64, items: ItemBatch },
    /// A member describes its log when a ring is installed.
    Report(LogSummary),
    /// The member with the best history sends the entries that the others lack.
    Fill { epoch: u64, first: u64, entries: Vec<Entry> },
    /// A member has the whole history and the new epoch number on disk.
    Ready { epoch: u64 },
    /// A member has caught up. All members send their reports again, so that the member can take
    /// part in the next epoch.
    ReportAgain,
    /// The first voter changes the configuration: first to a joint configuration, then to the
    /// target configuration.
    Members { epoch: u64, configuration: Configuration },
    /// Like [`LinkMessage::Touch`].
    Touch { message: Bytes },
}

/// A member's description of its log and state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogSummary {
    /// The round of reports in this ring. The members may have to report more than once.
    pub(crate) round: u16,
    /// The last epoch whose history the member has.
    pub(crate) epoch: u64,
    /// The log, summarized as runs of entries that were written in the same epoch. Each run is
    /// (epoch, last index). The first run marks the oldest entry that the member could send.
    pub(crate) runs: Vec<(u64, u64)>,
    /// Whether the member has lost its disk, and therefore does not count toward quorums.
    pub(crate) is_lost: bool,
    /// Whether a snapshot is about to replace the member's state. If so, the member cannot take
    /// part in the next epoch.
    pub(crate) fetches: bool,
    /// The configuration according to the member's log.
    pub(crate) configuration: Configuration,
}

impl LogSummary {
    pub(crate) fn last_index(&self) -> u64 {
        self.runs.last().map_or(0, |(_, last)| *last)
    }

    /// The last entry that both logs share; `None` if that entry is older than the runs in the
    /// reports.
    pub(crate) fn last_common_index(&self, other: &LogSummary) -> Option<u64> {
        let mut index = self.last_index().min(other.last_index());
        loop {
            let (one, two) = (self.epoch_run_at(index)?, other.epoch_run_at(index)?);
            if one.0 == two.0 {
                return Some(index);
            }
            // The two logs have entries from different epochs at this index. The entry with the
            // later epoch cannot be in the other log.
            let later = if one.0 > two.0 { one } else { two };
            index = later.1?;
        }
    }

    /// The epoch of an entry, and the index of the last entry before that epoch.
    fn epoch_run_at(&self, index: u64) -> Option<(u64, Option<u64>)> {
        let at = self.runs.iter().position(|(_, last)| *last >= index)?;
        // The first run is a single entry, and its predecessors are unknown.
        if at == 0 && self.runs[0].1 != index {
            return None;
        }
        let before = at.checked_sub(1).map(|before| self.runs[before].1);
        Some((self.runs[at].0, before))
    }
}

/// A message from one member to another on a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LinkMessage {
    /// An announcement: the sender's settings, its offer to use UDP, and its health. Each side
    /// sends it before anything else.
    Announcement { settings: Vec<String>, is_back: bool },
    /// A datagram of the ring. `is_back` is set if the receiver dialled the connection.
    Datagram { datagram: Bytes, is_back: bool },
    /// A member of 1.2 sends this instead of `Subscribe` until it has read the receiver's
    /// announcement. It needs no response: the member subscribes at its next attempt.
    Fetch,
    /// A catch-up request from a member that is too far behind to take part in an epoch. If the
    /// sender's whole log is committed, `log_end` holds the index and the epoch of its last entry.
    /// The receiver responds with the entries after that index if it has them, and with a snapshot
    /// otherwise. It then sends all entries that it commits later.
    Subscribe { log_end: Option<(u64, u64)> },
    /// A subscriber measures its backlog. `sent` is the time on its own clock.
    Probe { sent: Time },
    /// The response to `Probe`. It follows all entries that were committed before.
    Echo { sent: Time },
    /// Committed entries for a subscriber.
    Entries { first: u64, entries: Vec<Entry> },
    /// Announces a snapshot, whose bytes follow on the connection. The transfer involves no other
    /// messages.
    State(SnapshotBase),
    /// The nodes that may be in a ring. Each side sends it when the connection is ready and
    /// whenever the set changes. All members must allow the same nodes, or they never agree on a
    /// ring.
    Members { members: RingCandidates, is_back: bool },
    /// The sessions that the sender's clients have kept alive. Sent to the first voter.
    Touch { message: Bytes },
    /// A message in the opposite of its usual direction: a request or `Touch` from the member that
    /// accepted the connection, or a response from the member that dialled it.
    Reversed(Box<LinkMessage>),
}

/// The nodes that may be in a ring, as one member sees them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RingCandidates {
    /// The log index of `decided`, the last configuration that the member knows to be committed.
    /// Without the index, a member that was offline could not tell that its configuration is
    /// outdated, and could continue with removed nodes.
    pub(crate) index: u64,
    pub(crate) decided: Configuration,
    /// The members of `decided`, plus those that an uncommitted reconfiguration adds. A quorum may
    /// need the added members.
    pub(crate) with_added: Configuration,
}

/// The point at which the log continues after a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotBase {
    pub(crate) history: u64,
    pub(crate) index: u64,
    pub(crate) epoch: u64,
    pub(crate) at: Zxid,
    pub(crate) configuration: Configuration,
}
