//! Buffers the outgoing frames of each link, and flushes them.

use super::{EngineMessage, PeerLink, PeerLinks};
use base::Lsn;
use broadcast::{LinkId, Output};
use bytes::Bytes;

impl PeerLinks {
    /// Sends a message once the journal record `after` is durable. Messages that wait for the same
    /// record are batched until the current input has been handled.
    pub fn send<M: EngineMessage>(
        &mut self,
        id: LinkId,
        message: &M,
        after: Lsn,
        out: &mut Vec<Output>,
    ) {
        if let Some(outgoing) = self.send_buffer(id, after, out) {
            message.put(outgoing);
        }
    }

    /// The buffer for frames to send once `after` is durable.
    #[inline]
    pub(super) fn send_buffer(
        &mut self,
        id: LinkId,
        after: Lsn,
        out: &mut Vec<Output>,
    ) -> Option<&mut Vec<u8>> {
        let link = self.links.get_mut(&id)?;
        if !link.outgoing.is_empty() && link.gate != after {
            flush_link(id, link, out);
        }
        link.gate = after;
        self.has_unsent = true;
        Some(&mut link.outgoing)
    }

    /// Sends a frame that was encoded once for several followers.
    pub fn send_frame(&mut self, id: LinkId, frame: Bytes, after: Lsn, out: &mut Vec<Output>) {
        let Some(link) = self.links.get_mut(&id) else { return };
        flush_link(id, link, out);
        out.push(Output::Send { link: id, frame, after });
    }

    /// Hands the host the buffered messages of this connection.
    pub fn flush(&mut self, id: LinkId, out: &mut Vec<Output>) {
        if let Some(link) = self.links.get_mut(&id) {
            flush_link(id, link, out);
        }
    }

    /// Hands the host the buffered messages of all connections.
    #[inline]
    pub fn flush_all(&mut self, out: &mut Vec<Output>) {
        if std::mem::take(&mut self.has_unsent) {
            self.links.iter_mut().for_each(|(id, link)| flush_link(*id, link, out));
        }
    }
}

fn flush_link(id: LinkId, link: &mut PeerLink, out: &mut Vec<Output>) {
    if !link.outgoing.is_empty() {
        let frame = if link.outgoing.len() <= COPIED_MAX {
            Bytes::copy_from_slice(&link.outgoing)
        } else {
            Bytes::from(std::mem::take(&mut link.outgoing))
        };
        link.outgoing.clear();
        out.push(Output::Send { link: id, frame, after: link.gate });
    }
}

/// Batches up to this many bytes are copied out, so that the buffer can be reused.
const COPIED_MAX: usize = 4096;
