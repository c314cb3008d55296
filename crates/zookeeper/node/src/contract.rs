//! The inputs and outputs of a member: the events that its host reports, and the commands that the
//! host must perform.
//!
//! Connections, ports and addresses ([`LinkId`], [`PortId`] and [`Addresses`]) are the engine's
//! concepts, so they are described in the [`broadcast`] contract. That contract also describes
//! every input and output that has the same name here. There is one difference: the member itself
//! holds back frames that must wait for the disk, so the host sends each [`Output::Send`]
//! immediately.

use base::{Lsn, WallTime, Zxid};
use broadcast::{Addresses, ItemBytes, LinkId, LogBase, LogSlot, PortId};
use bytes::Bytes;
use keeper::SubmissionQueue;
use trace::Event;
use tree::Tree;

/// An event that the host reports to a member, one at a time.
#[derive(Debug)]
pub enum Input {
    /// Client connections have submitted requests.
    Submitted {
        /// Requests, in the order in which each connection sent them.
        submissions: SubmissionQueue,
        /// The wall-clock time, used for the timestamps of new znodes.
        wall: WallTime,
    },
    /// The member's deadline has passed.
    TimerExpired {
        /// The wall time.
        wall: WallTime,
    },
    /// Every record up to and including `upto` is on the disk.
    Durable {
        /// The last durable record.
        upto: Lsn,
        /// The wall-clock time. The replies to durable writes may unblock further requests, which
        /// get this timestamp.
        wall: WallTime,
    },
    /// A journal write or fsync has failed. The host reports this once and writes nothing more,
    /// because the disk's contents are unknown after a failed fsync. The member then refuses new
    /// writes but still serves reads.
    DiskFailed {
        /// The reason, for the log.
        reason: String,
    },
    /// The snapshot that [`Output::TakeSnapshot`] asked for is complete.
    SnapshotTaken {
        /// The zxid in the snapshot's file name.
        zxid: Zxid,
    },
    /// The snapshot that [`Output::TakeSnapshot`] asked for could not be written.
    SnapshotFailed {
        /// The zxid in the snapshot's file name.
        zxid: Zxid,
        /// The reason, for the log.
        reason: String,
    },
    /// A connection to another member was established.
    LinkUp {
        /// The id from [`Output::Dial`], or the id that the host assigned to an accepted
        /// connection.
        link: LinkId,
        /// The port that the connection uses.
        channel: PortId,
    },
    /// A connection to another member was closed, or could not be established.
    LinkDown {
        /// The connection.
        link: LinkId,
        /// The reason, for the log.
        reason: String,
    },
    /// Bytes have arrived from another member. They may begin and end anywhere in a message.
    Received {
        /// The connection.
        link: LinkId,
        /// The bytes.
        bytes: Bytes,
        /// The wall-clock time, used for the timestamps of new znodes.
        wall: WallTime,
    },
    /// A port could not be opened, or has closed unexpectedly. The member sends `Output::Listen`
    /// again when it needs the port.
    ListenFailed {
        /// The port.
        channel: PortId,
        /// The reason, for the log.
        reason: String,
    },
    /// The state that [`Output::Reload`] asked for.
    Reloaded {
        /// The tree.
        tree: Box<Tree>,
        /// The last entries before the requested position, without gaps.
        recent: Vec<(Zxid, ItemBytes)>,
    },
    /// The tree at the position that [`Output::Reload`] asked for cannot be rebuilt from the files
    /// on disk.
    ReloadFailed {
        /// The reason, for the log.
        reason: String,
    },
    /// The host is about to stop. If this member leads, it transfers leadership to another member.
    Leaving,
    /// The log entries that [`Output::ReadLog`] asked for.
    LogRead {
        /// The connection for which they were requested.
        link: LinkId,
        /// The entries. Empty if the log does not reach back far enough, or if the range is too
        /// large.
        entries: Vec<(Zxid, ItemBytes)>,
    },
}

/// A command that the host must perform for a member. The host performs all outputs in order before
/// it passes the next input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Append a record to the journal. The host commits it after performing all outputs, and then
    /// reports [`Input::Durable`].
    Append {
        /// The record's number.
        lsn: Lsn,
        /// The transaction's zxid.
        at: Zxid,
        /// The record.
        record: ItemBytes,
    },
    /// Remove all log entries and snapshots after this position, because the ensemble has not
    /// committed them.
    Truncate {
        /// The record's number.
        lsn: Lsn,
        /// The last position to keep.
        to: Zxid,
    },
    /// Write an engine value, such as an epoch, to its file. All earlier records must be durable
    /// first.
    Register {
        /// The record's number.
        lsn: Lsn,
        /// The file's name.
        name: &'static str,
        /// The number.
        value: i64,
    },
    /// Write an engine text, such as a configuration, to its file, or remove the file. All earlier
    /// records must be durable first.
    Text {
        /// The record's number.
        lsn: Lsn,
        /// The file's name.
        name: &'static str,
        /// The text; `None` removes the file.
        text: Option<String>,
    },
    /// Append a slot to the engine's own log. Engines with their own log, such as Raft, use this
    /// instead of `Append`.
    Slot {
        /// The record's number.
        lsn: Lsn,
        /// The slot.
        slot: LogSlot,
    },
    /// Remove all slots from this index on, because a new leader has replaced them.
    Cut {
        /// The record's number.
        lsn: Lsn,
        /// The first slot to remove.
        from: u64,
    },
    /// The engine's own log now begins after this slot. A durable snapshot covers everything up to
    /// the slot, so the host may remove earlier slots.
    Base {
        /// The record's number.
        lsn: Lsn,
        /// The last slot that is no longer in the log.
        base: LogBase,
    },
    /// Announces that the engine's own log will begin after this slot. This takes effect when the
    /// tree at the slot's position is installed ([`Output::Install`]).
    Announced {
        /// The record's number.
        lsn: Lsn,
        /// The last slot that is no longer in the log.
        base: LogBase,
    },
    /// Begin a new log file with the next record.
    Roll,
    /// Take a snapshot while the member keeps running. The host responds with
    /// [`Input::SnapshotTaken`] or [`Input::SnapshotFailed`].
    TakeSnapshot,
    /// Send bytes to another member, after everything that was sent before on this link.
    Send {
        /// The connection.
        link: LinkId,
        /// The bytes.
        frame: Bytes,
    },
    /// Send the current tree to another member, after everything that was sent before on this link.
    /// The stream may also include some later changes, which is harmless.
    SendSnapshot {
        /// The connection.
        link: LinkId,
    },
    /// Accept connections from other members on a port.
    Listen {
        /// The port.
        channel: PortId,
        /// The addresses of this member to listen on.
        addresses: Addresses,
    },
    /// Close the port. Connections that were already accepted stay open.
    Unlisten {
        /// The port.
        channel: PortId,
    },
    /// Connect to the first of these addresses that accepts. The host responds with
    /// [`Input::LinkUp`] or [`Input::LinkDown`].
    Dial {
        /// The id of the new connection.
        link: LinkId,
        /// The other member's port.
        channel: PortId,
        /// The addresses of the other member.
        addresses: Addresses,
    },
    /// Close the connection after all pending data is written. The host reports no further inputs
    /// for it.
    Close {
        /// The connection.
        link: LinkId,
    },
    /// A tree from another member has replaced this member's tree, and a snapshot of the new tree
    /// is about to be taken. From now on, the host must not write anything that belongs to the old
    /// tree.
    BeginInstall {
        /// The zxid of the new tree.
        at: Zxid,
    },
    /// The snapshot of the new tree is complete. Remove the log entries and snapshots at positions
    /// after `at`, because they belong to the old history.
    Install {
        /// The zxid of the new tree.
        at: Zxid,
    },
    /// Read the tree at this position from disk, once everything before this output is durable. The
    /// host responds with [`Input::Reloaded`] or [`Input::ReloadFailed`].
    Reload {
        /// The zxid of the tree to read.
        at: Zxid,
    },
    /// Read the log for another member, starting with the first entry at or after this position.
    /// The host responds with [`Input::LogRead`].
    ReadLog {
        /// The connection to the member that needs the entries.
        link: LinkId,
        /// The zxid to start from.
        from: Zxid,
    },
    /// Stop the server, because the member cannot continue. No acknowledged write is lost.
    Fatal {
        /// The reason and the remedy, for the log.
        reason: String,
    },
    /// Log this event, or count it.
    Event(Event),
}
