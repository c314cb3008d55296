//! The inputs and outputs of every engine.
//!
//! Three parties are involved. The *service* (ZooKeeper's tree and sessions) proposes items, which
//! are opaque transactions or requests. The *engine* puts the items into a total order and delivers
//! them to the service, which applies them. The *host* owns the disk, the connections and the
//! clock: it passes inputs to the engine and performs the engine's outputs. On the primary, a write
//! takes these steps:
//!
//! ```text
//! in   Proposed [item at 0x5]
//! out  Persist #8 item         Send item to 2, after #8      Send item to 3, after #8
//! in   Durable #8              (the host now sends both frames)
//! in   Received from 2: "I have it"
//! out  Deliver 0x5 item        Send "0x5 is decided" to 2 and 3
//! ```
//!
//! With an engine that orders requests ([`OrderingMode`](crate::OrderingMode)), all members act as
//! primaries at the same time. A proposal has position 0 and is assigned its real position on
//! delivery. There are no replicas, so [`Input::Forward`] and [`Input::Answer`] do not occur.

use crate::record::Record;
use crate::view::{ReadLevel, ServingRole, UndeliveredOutcome};
use base::{Lsn, NodeId, Zxid};
use bytes::Bytes;
use std::sync::Arc;
use trace::Event;

/// A tag that the service attaches to a proposal or read. The engine returns it with the outcome
/// and never sends it to another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestTag(pub u64);

/// An entry in the total order. It is opaque to the engine, unless it is a reconfiguration.
pub type ItemBytes = Bytes;

/// Identifies a connection to another member. An id is never reused while the process runs, so a
/// member that reconnects gets a new one.
///
/// The engine assigns the ids of outgoing connections, and the host assigns the ids of accepted
/// connections. Ids of accepted connections have the highest bit set ([`LinkId::accepted`]), so the
/// two ranges never overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

impl LinkId {
    /// No connection. Outgoing connections are numbered from 1.
    pub const NONE: LinkId = LinkId(0);

    /// The id of the `n`th accepted connection.
    #[must_use]
    pub const fn accepted(n: u64) -> LinkId {
        LinkId(n | 1 << 63)
    }

    /// Whether this is an incoming connection, accepted by the host.
    #[must_use]
    pub const fn is_accepted(self) -> bool {
        self.0 >> 63 == 1
    }
}

/// Identifies a port by its purpose. Each engine numbers its own channels: ZAB has one for
/// elections, one for learners and one for observers, while Raft has only one.
///
/// The highest bit marks a datagram port ([`PortId::datagrams`]). Datagram ports also have links,
/// with the same inputs and outputs but weaker guarantees. Each [`Output::Send`] sends one
/// datagram, and each [`Input::Received`] carries a whole one. Datagrams may be lost, duplicated or
/// reordered.
///
/// - [`Output::Dial`] creates a link that sends to one address, which may be a multicast group.
/// - [`Output::Listen`] opens a single link for the port ([`Input::LinkUp`]). That link receives
///   from all senders, so each datagram must identify its sender. The host filters out datagrams
///   from unauthorized senders.
/// - Links can be dialled while the port is open. [`Output::Unlisten`] closes all links of the
///   port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PortId(pub u8);

impl PortId {
    /// The reason that a host without datagram support gives when it refuses to open a datagram
    /// port.
    pub const NO_DATAGRAMS: &str = "this server has no datagram port";

    /// The `n`th datagram port. `n` must be less than 128.
    #[must_use]
    pub const fn datagrams(n: u8) -> PortId {
        PortId(n | 1 << 7)
    }

    /// Whether this is a datagram port.
    #[must_use]
    pub const fn carries_datagrams(self) -> bool {
        self.0 >> 7 == 1
    }
}

/// The addresses of one port, as `host:port` with IPv6 addresses in brackets. The host resolves the
/// names again for every connection, so a member's IP address may change.
pub type Addresses = Arc<[String]>;

/// An item that the service submits for ordering.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proposal {
    /// The service's tag.
    pub context: RequestTag,
    /// The position recorded in the item itself (ZooKeeper's transactions carry their zxid). It
    /// must be the successor of the previous proposal's position; the sequence starts from the
    /// position reported in [`ServingRole::Primary`]. With an engine that orders requests
    /// ([`OrderingMode`](crate::OrderingMode)), this field is 0, because an item has no position
    /// until it is delivered.
    pub at: Zxid,
    /// The item.
    pub item: ItemBytes,
}

/// Events that the host reports to an engine.
#[derive(Clone, Debug)]
pub enum Input {
    /// The engine's deadline has been reached.
    TimerExpired,
    /// The primary's service proposes all of its pending items. Each one results in an
    /// [`Output::Deliver`], an [`Output::Outcome`] or a view change.
    Proposed(Vec<Proposal>),
    /// The service wants to serve a read, and asks which position in the total order it must have
    /// applied first. The engine responds with [`Output::ReadReady`], unless the view changes
    /// first. Only a primary gets this input; with an engine that orders requests, every member is
    /// a primary.
    ReadRequested {
        /// The service's tag.
        context: RequestTag,
        /// The consistency level of the read.
        level: ReadLevel,
    },
    /// A replica's service sends a message, such as a client's write, to the primary's service. The
    /// engine on the primary emits it as [`Output::Forwarded`]. Messages on one link stay in order,
    /// and are lost if the link fails.
    Forward {
        /// The message, opaque to the engine.
        message: Bytes,
    },
    /// The primary's service sends a message to a replica's service. The engine on the replica
    /// emits it as [`Output::Answered`], after all deliveries that the primary had already
    /// announced to that replica.
    Answer {
        /// The link from [`Output::Forwarded`].
        to: LinkId,
        /// The message, opaque to the engine.
        message: Bytes,
    },
    /// The response of a replica's service to [`Output::HeartbeatDue`]. The service must respond
    /// immediately. With an engine that has no single primary, every member's service responds.
    Heartbeat {
        /// The link from [`Output::HeartbeatDue`], or [`LinkId::NONE`] for an unsolicited report
        /// that the service sends before it requests a read.
        link: LinkId,
        /// The report for the primary's service: the sessions that have been active on this member.
        message: Bytes,
    },
    /// An outgoing or incoming connection has been established. Until it goes down, data sent on it
    /// arrives exactly once, in order and without gaps.
    LinkUp {
        /// The connection.
        link: LinkId,
        /// The channel of the connection.
        channel: PortId,
    },
    /// A connection was lost or could not be established. The most recently sent data may or may
    /// not have arrived.
    LinkDown {
        /// The connection.
        link: LinkId,
        /// A human-readable reason.
        reason: String,
    },
    /// Bytes have arrived. The network may split the stream at any point, so the engine reassembles
    /// its own frames ([`InboundFrameBuffer`](crate::InboundFrameBuffer)).
    ///
    /// No bytes mean that a transfer on the connection makes progress of which the engine sees
    /// nothing: the peer takes queued output, a part of a snapshot has arrived, or the host holds
    /// back input until its disk has caught up. For a member that is catching up, that is contact.
    Received {
        /// The connection.
        link: LinkId,
        /// The bytes.
        bytes: Bytes,
    },
    /// A port could not be opened, or has been closed. The engine retries later if it needs the
    /// port.
    ListenFailed {
        /// The port.
        channel: PortId,
        /// A human-readable reason.
        reason: String,
    },
    /// The host is about to shut down and asks the leader to transfer leadership. An engine that
    /// does not support this ignores it.
    TransferRequested {
        /// The member that should become leader.
        to: NodeId,
    },
    /// All journal records up to and including `upto` are durable.
    Durable {
        /// The last durable record.
        upto: Lsn,
    },
    /// The journal has failed. Records that are not yet durable never will be, and their state on
    /// disk is unknown. The engine emits [`ServingRole::Silent`] and nothing after that.
    DiskFailed {
        /// The first record that is not durable.
        at: Lsn,
    },
    /// A snapshot that covers everything up to this position is durable. In response, an engine
    /// that keeps its own log persists a new [`LogBase`](crate::LogBase) as soon as it no longer
    /// needs the earlier entries.
    Checkpointed {
        /// The position.
        at: Zxid,
    },
    /// The snapshot requested by [`Output::FetchSnapshot`] has arrived in full and has replaced
    /// this member's state in memory. It is being written to disk: `SnapshotInstalled` or
    /// `SnapshotRefused` follows, even if the connection is lost. The engine must not fetch another
    /// snapshot until then.
    SnapshotReceived {
        /// The connection on which the snapshot arrived.
        link: LinkId,
    },
    /// The received snapshot is durable, and supersedes all earlier data on disk.
    SnapshotInstalled {
        /// The connection on which the snapshot arrived.
        link: LinkId,
        /// Its position in the order.
        at: Zxid,
        /// Bytes that were received after the snapshot.
        rest: Bytes,
    },
    /// The snapshot was not installed, for one of two reasons. Either the received data was not a
    /// valid snapshot, in which case this member's state is unchanged, or the snapshot could not be
    /// stored.
    SnapshotRefused {
        /// The connection on which the data arrived.
        link: LinkId,
        /// A human-readable reason.
        reason: String,
    },
    /// The state has been rolled back to the position given in [`Output::ResetTo`].
    ResetDone {
        /// The most recent entries that were applied to the rebuilt state, without gaps.
        recent: Vec<(Zxid, ItemBytes)>,
    },
    /// The state at the requested position cannot be rebuilt from disk. The state is unchanged, and
    /// the engine fetches a snapshot from another member.
    ResetFailed {
        /// A human-readable reason.
        reason: String,
    },
    /// The result of [`Output::ReadLog`].
    LogRead {
        /// The connection for which the log was read.
        link: LinkId,
        /// All log entries at or after the requested position. Empty if the log does not go back
        /// that far, or if the entries are too large to send.
        entries: Vec<(Zxid, ItemBytes)>,
    },
}

/// Commands from an engine. The host performs all of them, in order, before the next input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Append a record to the journal. [`Input::Durable`] reports when an fsync has covered it.
    /// Records become durable in the order of their sequence numbers, which are never reused.
    Persist {
        /// The record's sequence number.
        lsn: Lsn,
        /// The record.
        record: Record,
    },
    /// Send bytes after everything already sent on this link, but only once the record numbered
    /// `after` is durable. Without this wait, a member could acknowledge a record and then lose it
    /// in a crash.
    Send {
        /// The connection.
        link: LinkId,
        /// The bytes.
        frame: Bytes,
        /// The record that must be durable first; 0 for none.
        after: Lsn,
    },
    /// The next entry of the total order is committed. The service applies it once the record
    /// numbered `after` is durable. All members deliver the same entries in the same order.
    Deliver {
        /// Its position.
        at: Zxid,
        /// The service's tag, if this member proposed the entry since it last started. A member's
        /// entries are delivered in the order in which it proposed them.
        context: Option<RequestTag>,
        /// The entry.
        item: ItemBytes,
        /// The record that must be durable first; 0 for none.
        after: Lsn,
    },
    /// The view has changed. View changes are ordered with respect to deliveries.
    View(ServingRole),
    /// A proposal was rejected, or its outcome is unknown. Every proposal results in either this
    /// output or a delivery, unless the view changes first. A view change makes the outcome of all
    /// pending proposals unknown.
    Outcome {
        /// The service's tag.
        context: RequestTag,
        /// The outcome of the proposal.
        decision: UndeliveredOutcome,
    },
    /// The read may be served once this member has applied everything up to this position.
    ReadReady {
        /// The service's tag.
        context: RequestTag,
        /// The position.
        at_least: Zxid,
    },
    /// On the primary: a message from a replica's service.
    Forwarded {
        /// The link on which to respond.
        from: LinkId,
        /// The member that sent the message.
        node: NodeId,
        /// The message.
        message: Bytes,
    },
    /// On a replica: a message from the primary's service.
    Answered {
        /// The message.
        message: Bytes,
    },
    /// The primary requests a heartbeat. The service immediately reports its active sessions with
    /// [`Input::Heartbeat`], so that the primary does not expire them. With an engine that orders
    /// requests, one member expires sessions for the whole ensemble, and only that member may
    /// request heartbeats. The reason is that a response lists only the sessions that were active
    /// since the previous response. If a second member requested heartbeats too, the first would
    /// miss the activity reported to the second.
    HeartbeatDue {
        /// The connection on which to respond.
        link: LinkId,
    },
    /// On the primary: a replica's response to a heartbeat request, to be passed to the service.
    HeartbeatReceived {
        /// The connection on which the response arrived.
        from: LinkId,
        /// The member that sent the response.
        node: NodeId,
        /// The message.
        message: Bytes,
    },
    /// Accept connections on a port, replacing the channel's previous addresses.
    Listen {
        /// The port.
        channel: PortId,
        /// The addresses to bind.
        addresses: Addresses,
    },
    /// Stop accepting connections on a port. Existing connections stay open.
    Unlisten {
        /// The port.
        channel: PortId,
    },
    /// Connect to the first of these addresses that responds. The host reports the result with
    /// [`Input::LinkUp`] or [`Input::LinkDown`].
    Dial {
        /// The id of the new connection.
        link: LinkId,
        /// The remote port.
        channel: PortId,
        /// The addresses of that port.
        addresses: Addresses,
    },
    /// Close a connection after flushing everything sent on it. The engine gets no further input
    /// for this connection, not even `LinkDown`.
    Close {
        /// The connection.
        link: LinkId,
    },
    /// Send a snapshot of the whole state, after everything already sent on this link.
    ///
    /// The snapshot includes every earlier delivery whose `after` record is durable. It is fuzzy:
    /// it may also include some of the entries that are applied while it is being sent. The
    /// receiver must therefore not serve reads until it has delivered everything that was committed
    /// by the time the snapshot arrived. Until then, its state may contain a later change but lack
    /// an earlier one.
    ///
    /// With an engine that orders requests, the snapshot is the state at exactly one position. That
    /// position is no earlier than the last delivery whose `after` record was durable. The snapshot
    /// may even include deliveries that the engine emits after this output.
    ///
    /// The engine sends all later entries on the link at once, whatever its limits for a slow
    /// member are. The host queues them behind the snapshot, on disk if necessary. If it has no
    /// room for them, it reports the link as down, and the transfer starts over.
    SendSnapshot {
        /// The connection.
        link: LinkId,
    },
    /// The next bytes on this link are a snapshot ([`Output::SendSnapshot`]). Replace this member's
    /// state with the snapshot, in memory and on disk, and discard any durable data beyond position
    /// `at`.
    FetchSnapshot {
        /// The connection.
        link: LinkId,
        /// The snapshot's position in the order. With an engine that orders requests, the actual
        /// position may turn out to be later; the service then skips deliveries up to that
        /// position.
        at: Zxid,
        /// The first bytes of the snapshot, which have already arrived.
        rest: Bytes,
    },
    /// Rebuild the state at this position from disk. The engine has already persisted a truncation
    /// to this position; the truncated entries were never committed. Engines that order requests do
    /// not use this output.
    ResetTo {
        /// The position.
        at: Zxid,
    },
    /// Read the log starting at this position, for a member that needs older entries than the
    /// engine has in memory. The host responds with [`Input::LogRead`].
    ReadLog {
        /// The connection to that member.
        link: LinkId,
        /// The position.
        from: Zxid,
    },
    /// This member cannot continue without operator intervention. Report the reason and exit the
    /// process. No data is lost.
    Fatal {
        /// The cause, and what the operator should do.
        reason: String,
    },
    /// An event for logs, metrics or the simulator.
    Trace(Event),
}
