//! Newtypes for every id and position, so that the compiler rejects mixing them up.

use std::fmt;

/// A position in the total order. With ZAB it is `epoch << 32 | counter`; with the other engines it
/// is a plain counter.
///
/// Zxids are compared as signed numbers, as in ZooKeeper.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Zxid(pub i64);

impl Zxid {
    /// The position before the first transaction.
    pub const ZERO: Zxid = Zxid(0);

    /// The position after this one in the same epoch.
    #[must_use]
    pub const fn next(self) -> Zxid {
        Zxid(self.0 + 1)
    }

    /// The leadership period: the upper 32 bits.
    #[must_use]
    pub const fn epoch(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// The position within the epoch: the lower 32 bits.
    #[must_use]
    pub const fn counter(self) -> u32 {
        self.0 as u32
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// A client's session, unique over the life of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub i64);

impl SessionId {
    /// No session: used for a new connection, or for the server's internal work.
    pub const NONE: SessionId = SessionId(0);
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// The id of an ensemble member (`myid`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

/// Identifies one of this server's client connections. It consists of a reusable slot and a
/// generation count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId {
    /// Index into the server's table of connections.
    pub slot: u32,
    /// Distinguishes successive uses of the slot, so that a stale id matches no connection.
    pub generation: u32,
}

impl ConnectionId {
    /// No connection: the request originates in the server itself.
    pub const NONE: ConnectionId = ConnectionId { slot: u32::MAX, generation: 0 };
}

/// Log sequence number: a position in one member's journal. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lsn(pub u64);

impl Lsn {
    /// The position before the first record. It is always durable.
    pub const ZERO: Lsn = Lsn(0);
}
