//! State transfer: if the next entry that a member needs has been compacted away, the member
//! receives a snapshot instead.
//!
//! 1. The sender announces the snapshot in a message. The connection then carries the snapshot in
//!    the host's format, and after the snapshot it carries messages again.
//! 2. The receiver writes the new log base to its journal. The base takes effect only once the
//!    snapshot is durable, so a crash leaves either the old log or the complete snapshot.
//! 3. The host receives and installs the snapshot, and reports when it is durable.

use crate::links::{EngineMessage, PeerLinks};
use crate::reads::ReadIndexMessage;
use base::{Lsn, Time, Zxid};
use broadcast::{LinkId, Output};
use std::time::Duration;

/// The snapshot that a member is receiving, if any. `B` is the log base after the snapshot.
#[derive(Clone, Debug, Hash)]
pub struct SnapshotFetcher<B>(Option<IncomingSnapshot<B>>);

#[derive(Clone, Debug, Hash)]
struct IncomingSnapshot<B> {
    link: LinkId,
    base: B,
    /// When bytes of the snapshot last arrived.
    progressed_at: Time,
    /// Whether all bytes have arrived. The snapshot is then installed even if the connection
    /// breaks.
    is_complete: bool,
}

impl<B> SnapshotFetcher<B> {
    /// No transfer is in progress.
    pub const IDLE: SnapshotFetcher<B> = SnapshotFetcher(None);

    /// Whether a transfer is in progress.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.0.is_some()
    }

    /// The connection on which the snapshot arrives.
    #[must_use]
    pub fn link(&self) -> Option<LinkId> {
        self.0.as_ref().map(|snapshot| snapshot.link)
    }

    /// Asks the host to read a snapshot from a connection. The snapshot covers the log up to the
    /// zxid `at`.
    pub fn begin(
        &mut self,
        link: LinkId,
        (at, base): (Zxid, B),
        links: &mut PeerLinks,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.0 = Some(IncomingSnapshot { link, base, progressed_at: now, is_complete: false });
        links.flush(link, out);
        out.push(Output::FetchSnapshot { link, at, rest: links.take_rest(link) });
    }

    /// Records that bytes arrived on a connection.
    pub fn progressed(&mut self, link: LinkId, now: Time) {
        if let Some(snapshot) = self.transfer_on_link(link) {
            snapshot.progressed_at = now;
        }
    }

    /// Whether bytes are still missing and none have arrived for `timeout`.
    #[must_use]
    pub fn is_stalled(&self, now: Time, timeout: Duration) -> bool {
        self.0.as_ref().is_some_and(|f| !f.is_complete && now.since(f.progressed_at) >= timeout)
    }

    /// Records that the host has received the whole snapshot.
    pub fn mark_received(&mut self, link: LinkId) {
        if let Some(snapshot) = self.transfer_on_link(link) {
            snapshot.is_complete = true;
        }
    }

    /// Ends the transfer once the snapshot is durable, and returns the new log base.
    pub fn finish(&mut self, link: LinkId) -> Option<B> {
        self.0.take_if(|snapshot| snapshot.link == link).map(|snapshot| snapshot.base)
    }

    /// Aborts an incomplete transfer on a lost connection. Returns whether there was one.
    pub fn abort(&mut self, link: LinkId) -> bool {
        self.0.take_if(|snapshot| snapshot.link == link && !snapshot.is_complete).is_some()
    }

    /// Handles a snapshot that the host has refused. Returns whether the engine must close the
    /// connection. If the whole snapshot had arrived, it has already replaced the old state, so the
    /// failure to store it is fatal.
    pub fn refused(&mut self, link: LinkId, reason: &str, out: &mut Vec<Output>) -> bool {
        let Some(snapshot) = self.transfer_on_link(link) else { return false };
        if snapshot.is_complete {
            let reason = format!(
                "cannot store the received snapshot: {reason}; repair the disk and restart"
            );
            out.push(Output::Fatal { reason });
        }
        !snapshot.is_complete
    }

    fn transfer_on_link(&mut self, link: LinkId) -> Option<&mut IncomingSnapshot<B>> {
        self.0.as_mut().filter(|snapshot| snapshot.link == link)
    }
}

impl PeerLinks {
    /// Sends the message that announces a snapshot, and has the host send the snapshot after it.
    pub fn send_snapshot<M: EngineMessage>(
        &mut self,
        link: LinkId,
        message: &M,
        out: &mut Vec<Output>,
    ) {
        self.send(link, message, Lsn::ZERO, out);
        self.flush(link, out);
        out.push(Output::SendSnapshot { link });
    }

    /// Refuses another member's read request. After a snapshot, a follower needs a response before
    /// it may serve, and repeats the request. The leader refuses it while the follower lags.
    pub fn refuse_read<M: EngineMessage + From<ReadIndexMessage>>(
        &mut self,
        link: LinkId,
        number: u64,
        out: &mut Vec<Output>,
    ) {
        self.send(link, &M::from(ReadIndexMessage::Response { number, at: None }), Lsn::ZERO, out);
    }
}
