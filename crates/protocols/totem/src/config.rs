//! The settings of a ring.

use base::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// The settings of a member. All members of a ring need the same [`RingTimeouts`] and
/// [`SizeLimits`].
#[derive(Clone, Debug, Hash)]
pub struct Config {
    /// This member.
    pub me: NodeId,
    /// All potential members, including this one. Before the first ring forms, a member waits at
    /// most [`RingTimeouts::settle`] for all of them.
    pub known: BTreeSet<NodeId>,
    /// Whether the host reports durable messages with [`Input::Stored`](crate::Input::Stored).
    /// Otherwise a message counts as stored as soon as it is received.
    pub stores: bool,
    /// Whether messages that are still unsent when a ring breaks are sent in the next ring. If
    /// false, they are dropped. Set it to false if the host's messages are valid only in the ring
    /// for which they were submitted.
    pub carries_over: bool,
    /// Timeouts and intervals.
    pub timing: RingTimeouts,
    /// Size limits.
    pub limits: SizeLimits,
}

/// Timeouts and intervals.
///
/// A killed process is detected immediately through its closed port, so [`RingTimeouts::token`]
/// matters only when a host or its network fails. It must be longer than any pause of a healthy
/// member, such as one caused by a busy host, a virtual machine migration or a full disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RingTimeouts {
    /// The token timeout. After this long without the token, a member considers it lost and the
    /// ring broken.
    pub token: Duration,
    /// How long a member waits for any activity on the ring before it retransmits the token that it
    /// sent last.
    pub retransmit: Duration,
    /// The interval between Join messages in the gather state.
    pub join: Duration,
    /// How long a gathering member waits for the others to agree before it continues without them.
    pub consensus: Duration,
    /// How long a member that has just started waits for all others.
    pub settle: Duration,
    /// How long the last sender holds an idle token before it passes the token on. Must be shorter
    /// than `retransmit`.
    pub hold: Duration,
    /// The interval at which the representative announces its ring, so that other rings can merge
    /// with it.
    pub merge: Duration,
    /// How long a member may make no progress before the others expel it.
    pub stuck: Duration,
    /// How long an expelled member is kept out of the ring.
    pub quarantine: Duration,
}

/// Size limits, in bytes unless stated otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SizeLimits {
    /// The maximum size of a datagram that carries messages. Datagrams that fit the network's MTU
    /// are the least likely to be lost.
    pub datagram: usize,
    /// The flow control window: how much all members together may send in one rotation. It must fit
    /// into a member's socket receive buffer, or busy members drop datagrams.
    pub window: usize,
    /// The maximum size of a message.
    pub message: usize,
    /// The number of datagrams by which one member may lag. If a member lags further, the other
    /// members stop sending new datagrams.
    pub unstable: u64,
}

impl Config {
    /// The default settings for a member.
    #[must_use]
    pub fn new(me: NodeId, known: impl IntoIterator<Item = NodeId>) -> Config {
        let known = known.into_iter().chain([me]).collect();
        let (timeouts, limits) = (RingTimeouts::default(), SizeLimits::default());
        Config { me, known, stores: false, carries_over: true, timing: timeouts, limits }
    }
}

impl Default for RingTimeouts {
    fn default() -> RingTimeouts {
        RingTimeouts::from_token_timeout(Duration::from_millis(400))
    }
}

impl RingTimeouts {
    /// Derives all timeouts and intervals proportionally from the token timeout.
    #[must_use]
    pub fn from_token_timeout(token: Duration) -> RingTimeouts {
        RingTimeouts {
            token,
            retransmit: token / 5,
            join: token / 10,
            consensus: token / 4,
            settle: token / 2,
            hold: token / 10,
            merge: token / 2,
            stuck: token * 5,
            quarantine: token * 50,
        }
    }
}

impl Default for SizeLimits {
    fn default() -> SizeLimits {
        SizeLimits { datagram: 1344, window: 128 << 10, message: 16 << 20, unstable: 16 << 10 }
    }
}
