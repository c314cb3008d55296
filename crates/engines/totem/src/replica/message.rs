//! What replicas say: to all in the order of the ring, and to one on a connection.

use base::{NodeId, Zxid};
use broadcast::Items;
use bytes::Bytes;
use replication::Configuration;
use replication::log::Entry;

/// What all members of a ring get in the same order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Said {
    /// A member proposes items, for one entry of the log. They count only in the epoch for which they were
    /// meant.
    Proposed { epoch: u64, items: Items },
    /// A member tells what it has, when a ring begins.
    Report(Report),
    /// The member with the longest history tells the others what they lack.
    Fill { epoch: u64, first: u64, entries: Vec<Entry> },
    /// A member has all of the history on its disk, and knows that the epoch has begun.
    Ready { epoch: u64 },
    /// A member has caught up: all report again, so that it takes part.
    Again,
    /// The first voter changes the members. A joint configuration comes first, then the new one.
    Members { epoch: u64, configuration: Configuration },
    /// As [`Letter::Touch`]. Legacy members cannot read it.
    Touch { letter: Bytes },
}

/// What a member has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    /// Which report it is in this ring: the members may have to report more than once.
    pub(crate) round: u16,
    /// The last epoch whose history it has.
    pub(crate) epoch: u64,
    /// The ends of the parts of its log that were written in one epoch each, from the first entry that
    /// it could send: (epoch, last index).
    pub(crate) runs: Vec<(u64, u64)>,
    /// Whether it lost its disk once, and so does not count for a quorum.
    pub(crate) is_lost: bool,
    /// Whether another member's state is about to take the place of its own, so that it cannot take part.
    pub(crate) fetches: bool,
    /// Who votes, as its log says.
    pub(crate) configuration: Configuration,
}

impl Report {
    pub(crate) fn last(&self) -> u64 {
        self.runs.last().map_or(0, |(_, last)| *last)
    }

    /// The last entry that both logs have; `None` if it is not known to them any more.
    pub(crate) fn common(&self, other: &Report) -> Option<u64> {
        let mut index = self.last().min(other.last());
        loop {
            let (one, two) = (self.run(index)?, other.run(index)?);
            if one.0 == two.0 {
                return Some(index);
            }
            // Whichever was written in the later epoch, the other log cannot have.
            let later = if one.0 > two.0 { one } else { two };
            index = later.1?;
        }
    }

    /// The epoch of an entry, and the last entry before those of this epoch.
    fn run(&self, index: u64) -> Option<(u64, Option<u64>)> {
        let at = self.runs.iter().position(|(_, last)| *last >= index)?;
        // The first one is a single entry: what was before it is not known.
        if at == 0 && self.runs[0].1 != index {
            return None;
        }
        let before = at.checked_sub(1).map(|before| self.runs[before].1);
        Some((self.runs[at].0, before))
    }
}

/// What one member sends to another on a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Letter {
    /// Greetings: see [`replication::Message`].
    Hello {
        version: u16,
        cluster: u64,
        history: u64,
        from: NodeId,
        to: NodeId,
    },
    Welcome {
        version: u16,
        cluster: u64,
        history: u64,
        from: NodeId,
    },
    /// An announcement: settings, the offer of UDP, and the sender's condition. Each side sends it
    /// before anything else.
    Alike {
        settings: Vec<String>,
        is_back: bool,
    },
    /// A datagram of the ring; back if the other side has dialled.
    Datagram {
        datagram: Bytes,
        is_back: bool,
    },
    /// The member lacks too much to take part in an epoch. If all of its log is decided, it names the last
    /// entry and its epoch. It gets the entries behind that, if the other has them, and else the state.
    Fetch {
        behind: Option<(u64, u64)>,
    },
    /// Decided entries, and whether no more are decided.
    Entries {
        first: u64,
        entries: Vec<Entry>,
        is_all: bool,
    },
    /// The state follows, and then nothing that belongs to it.
    State(State),
    /// Who may be in a ring. Each side sends it when the connection is ready, and when it changes: all
    /// must allow the same ones, or they never agree on a ring.
    Members {
        members: Members,
        is_back: bool,
    },
    /// Which sessions the sender's clients have kept alive, for the first voter.
    Touch {
        letter: Bytes,
    },
    /// `Fetch` or `Touch` from the member that has accepted the connection, or `Entries` or `State`
    /// from the member that has dialled it. Legacy members cannot read it.
    Reversed(Box<Letter>),
}

/// Who may be in a ring, as a member sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Members {
    /// The last members that it knows to be decided, with their place in the log. Without them, one that
    /// was away could go on with others that were removed meanwhile.
    pub(crate) index: u64,
    pub(crate) decided: Configuration,
    /// The same members with those that a change adds which is not decided yet: a quorum may need them.
    pub(crate) with_added: Configuration,
}

/// Where a log goes on behind a state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) history: u64,
    pub(crate) index: u64,
    pub(crate) epoch: u64,
    pub(crate) at: Zxid,
    pub(crate) configuration: Configuration,
}
