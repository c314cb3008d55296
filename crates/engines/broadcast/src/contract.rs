//! The inputs and outputs of every engine.
//!
//! Three parties meet here. The *service* (ZooKeeper's tree and sessions) proposes items and takes
//! deliveries. The *engine* puts the items into one order. The *host* has the disk, the connections
//! and the clock: it hands facts in, and performs commands. A write on its way, at the primary:
//!
//! ```text
//! in   Proposed [item at 0x5]
//! out  Persist #8 item         Send item to 2, after #8      Send item to 3, after #8
//! in   Durable #8              (now the host lets both frames go)
//! in   Received from 2: "I have it"
//! out  Deliver 0x5 item        Send "0x5 is decided" to 2 and 3
//! ```
//!
//! Over an engine that orders requests ([`Order`](crate::Order)) every member takes the part of the
//! primary, at the same time. A proposal has the position 0, and gets its own when it is delivered.
//! There are no replicas, so [`Input::Forward`] and [`Input::Answer`] do not occur.

use crate::record::Record;
use crate::view::{Decision, ReadLevel, View};
use base::{Lsn, NodeId, Zxid};
use bytes::Bytes;
use std::sync::Arc;
use trace::Event;

/// The service's own mark on what it asks for. The engine gives it back with the outcome, and never
/// sends it anywhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Context(pub u64);

/// An entry of the total order. An engine never looks into it, but for the one kind that changes the
/// members.
pub type Item = Bytes;

/// One connection to another member. A number means one connection for as long as the process runs:
/// a member that connects again has another one.
///
/// The engine numbers the connections that it dials, the host those that it accepts. Theirs have the
/// highest bit set ([`LinkId::accepted`]), so that the two never meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

impl LinkId {
    /// No connection. Dialled ones are numbered from 1.
    pub const NONE: LinkId = LinkId(0);

    /// The number of the `n`th accepted connection.
    #[must_use]
    pub const fn accepted(n: u64) -> LinkId {
        LinkId(n | 1 << 63)
    }

    /// Whether the host accepted it.
    #[must_use]
    pub const fn is_accepted(self) -> bool {
        self.0 >> 63 == 1
    }
}

/// What a port is for; each engine numbers its own. ZAB has one port for elections, one for learners
/// and one for observers; Raft has a single one.
///
/// The highest bit marks a port for datagrams ([`Channel::datagrams`]). Such a port has links too,
/// with the same inputs and outputs, but they promise less. Each [`Output::Send`] is one datagram,
/// and each [`Input::Received`] is a whole one. A datagram may be lost, may come twice, or may
/// overtake another.
///
/// - [`Output::Dial`] makes a link that sends to one address, which may be that of a multicast group.
/// - [`Output::Listen`] opens one link for the port ([`Input::LinkUp`]). It brings what anybody sends
///   there, so each datagram must name its sender. The host keeps strangers out.
/// - Links can be dialled while the port is open, and [`Output::Unlisten`] closes all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Channel(pub u8);

impl Channel {
    /// Why a host that has no datagrams refuses such a port.
    pub const NO_DATAGRAMS: &str = "this server has no datagram port";

    /// The `n`th port for datagrams, `n` below 128.
    #[must_use]
    pub const fn datagrams(n: u8) -> Channel {
        Channel(n | 1 << 7)
    }

    /// Whether it is a port for datagrams.
    #[must_use]
    pub const fn carries_datagrams(self) -> bool {
        self.0 >> 7 == 1
    }
}

/// Addresses under which one port can be reached, as text: `host:port`, IPv6 in brackets. The host
/// looks the names up anew for each connection, so that a member may move behind its name.
pub type Addresses = Arc<[String]>;

/// An item on its way into the order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proposal {
    /// The service's mark.
    pub context: Context,
    /// The position that the item itself names, for ZooKeeper's transactions carry their zxid: the
    /// one after the last, which [`View::Primary`] told at first. 0 over an engine that orders requests
    /// ([`Order`](crate::Order)): such an item has no position before it is delivered.
    pub at: Zxid,
    /// The item.
    pub item: Item,
}

/// Facts that the host gives to an engine.
#[derive(Clone, Debug)]
pub enum Input {
    /// The time has reached the engine's deadline.
    TimerExpired,
    /// The service of the primary proposes items, all that it has at the moment. What comes of each
    /// is a [`Output::Deliver`], a [`Output::Outcome`], or a change of the view.
    Proposed(Vec<Proposal>),
    /// The service asks how far this member must have applied the order before it may answer a read.
    /// Answered by [`Output::ReadReady`], unless the view changes first. Only a primary is asked; over
    /// an engine that orders requests that is every member.
    ReadRequested {
        /// The service's mark.
        context: Context,
        /// What the read must see.
        level: ReadLevel,
    },
    /// The service of a replica sends a message to that of the primary: a client's write, say. The
    /// engine carries it, and gives it out there as [`Output::Forwarded`]. Messages of one link keep
    /// their order, those of a lost link are lost.
    Forward {
        /// The message, opaque to the engine.
        letter: Bytes,
    },
    /// The service of the primary sends a message to that of a replica, where it comes out as
    /// [`Output::Answered`], behind all deliveries that the primary had told that member of before.
    Answer {
        /// The link that [`Output::Forwarded`] named.
        to: LinkId,
        /// The message, opaque to the engine.
        letter: Bytes,
    },
    /// The service of a replica answers [`Output::HeartbeatDue`], at once. Where there is no primary,
    /// that of every member does.
    Heartbeat {
        /// The link that was named there. [`LinkId::NONE`] for a report that the service makes by
        /// itself, before it asks for a read.
        link: LinkId,
        /// What the primary's service is to know: which sessions this member has heard.
        letter: Bytes,
    },
    /// A connection is there, dialled or accepted. Until it goes down, what is sent on it arrives
    /// once, in order and without a gap.
    LinkUp {
        /// The connection.
        link: LinkId,
        /// The port by which it was made.
        channel: Channel,
    },
    /// A connection is gone, or could not be made. What was sent last may or may not have arrived.
    LinkDown {
        /// The connection.
        link: LinkId,
        /// Why, for people.
        reason: String,
    },
    /// Bytes have come. The network cuts them anywhere: an engine puts its frames together itself
    /// ([`Inbound`](crate::Inbound)).
    Received {
        /// The connection.
        link: LinkId,
        /// The bytes.
        bytes: Bytes,
    },
    /// A port could not be opened, or is closed again. The engine tries again later if it needs it.
    ListenFailed {
        /// The port.
        channel: Channel,
        /// Why, for people.
        reason: String,
    },
    /// The host is about to stop, and asks the leader to hand over. An engine that cannot ignores it.
    TransferRequested {
        /// The member that is to lead.
        to: NodeId,
    },
    /// The journal has made all records durable up to here.
    Durable {
        /// The last one.
        upto: Lsn,
    },
    /// The journal has failed. What is not durable by now never will be, and nobody can say what the
    /// disk holds of it: the engine says [`View::Silent`], and nothing more.
    DiskFailed {
        /// The first record that is not durable.
        at: Lsn,
    },
    /// A snapshot is durable that holds all up to this position. An engine with a log of its own
    /// answers with a [`Base`](crate::Base) when it can do without what led there.
    Checkpointed {
        /// The position.
        at: Zxid,
    },
    /// The whole state that [`Output::FetchSnapshot`] asked for has come, and is in memory in place
    /// of this member's own. It is on its way to the disk: `SnapshotInstalled` or `SnapshotRefused`
    /// follows, also if the connection is lost. Before that no other state may be fetched.
    SnapshotReceived {
        /// The connection by which it came.
        link: LinkId,
    },
    /// That state is on the disk, and all that was there before is void.
    SnapshotInstalled {
        /// The connection by which it came.
        link: LinkId,
        /// Its position in the order.
        at: Zxid,
        /// Bytes that came behind it.
        rest: Bytes,
    },
    /// What came was no state, and this member's own is what it was; or it could not be stored.
    SnapshotRefused {
        /// The connection by which it came.
        link: LinkId,
        /// Why, for people.
        reason: String,
    },
    /// The state is that of the position which [`Output::ResetTo`] named.
    ResetDone {
        /// The last entries that it holds, without a gap.
        recent: Vec<(Zxid, Item)>,
    },
    /// What is on the disk does not lead to that position. The state is what it was: the engine
    /// fetches another member's.
    ResetFailed {
        /// Why, for people.
        reason: String,
    },
    /// What [`Output::ReadLog`] asked for.
    LogRead {
        /// The connection for which it was asked.
        link: LinkId,
        /// All entries of the log from the first that is not before the position asked for. Empty if
        /// the log does not reach back so far, or is too large to be sent.
        entries: Vec<(Zxid, Item)>,
    },
}

/// Commands of an engine. The host performs all of them, in this order, before the next input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Write a record to the journal. [`Input::Durable`] tells when a sync has covered it. Records
    /// become durable in the order of their numbers, and no number is used twice.
    Persist {
        /// Its number.
        lsn: Lsn,
        /// The record.
        record: Record,
    },
    /// Send bytes behind all that were sent on this link, but not before the record `after` is
    /// durable. Without that gate a member could acknowledge what a crash makes it forget.
    Send {
        /// The connection.
        link: LinkId,
        /// The bytes.
        frame: Bytes,
        /// The record that must be durable first; 0 for none.
        after: Lsn,
    },
    /// The next entry of the total order is decided: the service applies it when the record `after`
    /// is durable. Every member gets the same ones in the same order.
    Deliver {
        /// Its position.
        at: Zxid,
        /// The service's mark, if it was proposed here since the member has started. Those of one
        /// member come in the order in which it proposed.
        context: Option<Context>,
        /// The entry.
        item: Item,
        /// The record that must be durable first; 0 for none.
        after: Lsn,
    },
    /// What this member may do has changed; in one stream with the deliveries.
    View(View),
    /// A proposal got no position, or nobody knows. For each proposal there is one of this or a
    /// delivery, unless the view changes first: then the outcome of all is unknown.
    Outcome {
        /// The service's mark.
        context: Context,
        /// What came of it.
        decision: Decision,
    },
    /// A read may be answered once this member has applied everything up to this position.
    ReadReady {
        /// The service's mark.
        context: Context,
        /// The position.
        at_least: Zxid,
    },
    /// A replica's service has sent a message to this one, the primary's.
    Forwarded {
        /// The link to answer to.
        from: LinkId,
        /// The member at its other end.
        node: NodeId,
        /// The message.
        letter: Bytes,
    },
    /// The primary's service has sent a message to this one, a replica's.
    Answered {
        /// The message.
        letter: Bytes,
    },
    /// The primary wants a sign of life. The service says at once which sessions it has heard, by
    /// [`Input::Heartbeat`], so that the primary does not end them. Over an engine that orders requests
    /// the one member asks that ends sessions for all. Nobody else may: an answer names only what was
    /// heard since the last one.
    HeartbeatDue {
        /// The connection by which the answer goes.
        link: LinkId,
    },
    /// What a replica's service has answered to that; for the primary's.
    HeartbeatHeard {
        /// The connection by which it came.
        from: LinkId,
        /// The member at its other end.
        node: NodeId,
        /// The message.
        letter: Bytes,
    },
    /// Accept connections on a port; in place of the addresses that this channel had before.
    Listen {
        /// The port.
        channel: Channel,
        /// Where.
        addresses: Addresses,
    },
    /// Accept no more connections on a port. Those that are there stay.
    Unlisten {
        /// The port.
        channel: Channel,
    },
    /// Connect to the first of these addresses that answers. Answered by [`Input::LinkUp`] or
    /// [`Input::LinkDown`].
    Dial {
        /// The number of the new connection.
        link: LinkId,
        /// The port at the other side.
        channel: Channel,
        /// Where it can be reached.
        addresses: Addresses,
    },
    /// Close a connection when all that was sent on it is gone. The engine hears no more of it, not
    /// even that it is down.
    Close {
        /// The connection.
        link: LinkId,
    },
    /// Send the whole state, behind all that was sent on this link.
    ///
    /// It holds all that was delivered before and whose gate is open, and perhaps some of what is
    /// applied while it is sent. So a member that gets it must not serve reads before it has
    /// delivered all that was decided when the state had come: until then it may hold a later change
    /// without an earlier one.
    ///
    /// Over an engine that orders requests it is the state of exactly one position, which may be later
    /// than the last one that was delivered when this was put out, but never earlier than the last one
    /// whose gate was open.
    SendSnapshot {
        /// The connection.
        link: LinkId,
    },
    /// What comes next on this link is a state ([`Output::SendSnapshot`]). Put it in place of this
    /// member's own, in memory and on the disk: all that is durable after `at` is void.
    FetchSnapshot {
        /// The connection.
        link: LinkId,
        /// The state's position in the order. It may prove to be later over an engine that orders
        /// requests; the service then passes over what is delivered up to there.
        at: Zxid,
        /// Its first bytes, which have come already.
        rest: Bytes,
    },
    /// Make the state what it was at this position, from what is on the disk. The engine has
    /// persisted a truncation to there: what it takes back was never decided. Not for an engine that
    /// orders requests.
    ResetTo {
        /// The position.
        at: Zxid,
    },
    /// Read the log from this position on, for a member that lacks more than the engine has in
    /// memory. Answered by [`Input::LogRead`].
    ReadLog {
        /// The connection to that member.
        link: LinkId,
        /// The position.
        from: Zxid,
    },
    /// This member cannot go on; a person must act. Say why, and end the process: nothing is lost.
    Fatal {
        /// Why, and what to do.
        reason: String,
    },
    /// Something happened that logs, metrics or the simulator want to know.
    Trace(Event),
}
