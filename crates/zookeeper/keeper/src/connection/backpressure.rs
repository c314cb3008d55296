//! Backpressure on replies. While the host is short of memory for buffers, a read with a large
//! reply pauses the connection before the reply is built. The host decides when it continues.

use super::{Connection, OUTBOX_PAUSE_BYTES, ReplyHeaderFields};
use base::Zxid;
use jute::{Decode, Reader};
use tree::Tree;
use wire::{ChildrenPageRequest, OpCode, RequestHeader, xid};

impl Connection {
    /// Declares that the host calls [`Connection::set_low_on_space`]. A write is then not
    /// submitted ahead of a large read, because that read could no longer wait.
    pub fn enable_reply_backpressure(&mut self) {
        self.shares_buffers = true;
    }

    /// Sets whether large replies must wait. Small replies wait only until the connection's earlier
    /// output is taken.
    #[inline]
    pub fn set_low_on_space(&mut self, is_short: bool) {
        self.is_short_of_room = is_short;
    }

    /// Whether a read with a large reply is paused. It runs when the host calls
    /// [`Connection::resume`] while it is not short of room.
    #[must_use]
    pub fn awaits_reply_space(&self) -> bool {
        self.request_queue.awaits_room
    }

    /// About the size of the reply that waits for room, but at most 2 MiB.
    #[must_use]
    pub fn awaited_reply_bytes(&self) -> u32 {
        self.request_queue.awaited_bytes
    }

    /// Answers a frame at once if it is a ping, and returns whether it is. The host calls this with
    /// frames that it holds back while [`Connection::awaits_reply_space`]. Clients recognize the
    /// response by its xid, so it may overtake others.
    pub fn answer_ping(&mut self, frame: &[u8]) -> bool {
        let ping = RequestHeader { xid: xid::PING, op: OpCode::Ping.number() };
        let is_ping = self.is_open() && RequestHeader::decode(&mut Reader::new(frame)) == Ok(ping);
        if is_ping {
            self.put_reply(ReplyHeaderFields::new(xid::PING, Zxid(-1), 0), |_| Ok(()));
        }
        is_ping
    }

    /// Whether queued reads that could have waited for room have produced large output since the
    /// last call. Other output of the member, such as events, is not subject to backpressure.
    pub fn take_large_output_flag(&mut self) -> bool {
        std::mem::take(&mut self.has_used_room)
    }

    /// Whether a read must pause while the host is short of room.
    #[cold]
    pub(super) fn must_wait_for_space(&self, op: OpCode, body: &[u8], tree: &Tree) -> bool {
        self.outbox.len() >= LARGE_REPLY_BYTES
            || self.estimate_reply_size(op, body, tree, LARGE_REPLY_BYTES) >= LARGE_REPLY_BYTES
    }

    /// About the size of a read's reply. A multiRead is measured only until it has `enough` bytes.
    pub(super) fn estimate_reply_size(
        &self,
        op: OpCode,
        body: &[u8],
        tree: &Tree,
        enough: usize,
    ) -> usize {
        if op == OpCode::GetEphemerals {
            return tree.ephemeral_usage(self.session).bytes;
        }
        let mut request = Reader::new(body);
        if op != OpCode::MultiRead {
            let path = request.string().ok().flatten();
            return path.map_or(0, |path| estimate_result_size(op, &path, tree));
        }
        let (mut ops, mut size) = (wire::MultiIter::new(request), 0);
        while size < enough
            && let Ok(Some(number)) = ops.next_op()
            && let Some(op) = OpCode::from_number(number)
            && let (Ok(Some(path)), Ok(_)) = (ops.reader.string(), ops.reader.bool())
        {
            size += size_of::<wire::Stat>() + estimate_result_size(op, &path, tree);
        }
        size
    }

    /// Records that queued reads have produced large output.
    #[cold]
    pub(super) fn record_large_output(&mut self) {
        self.has_used_room = true;
        if self.outbox.len() >= OUTBOX_PAUSE_BYTES {
            free_spare_capacity(&mut self.outbox, 0);
        }
    }
}

/// Shrinks output that may stay for a long time, but not below a capacity of `kept` bytes.
///
/// Spare capacity counts toward a limit on the process's data size. A small tail stays, because
/// cutting it off would leave a hole in the heap that is just too small for the next such reply.
pub fn free_spare_capacity(output: &mut Vec<u8>, kept: usize) {
    if output.capacity() - output.len() > output.len() / 8 {
        output.shrink_to(kept);
    }
}

/// About the size of a read's result, in bytes. The time is bounded: the size of a long list of
/// children is extrapolated from its first 32 KiB.
#[must_use]
pub fn estimate_result_size(op: OpCode, path: &str, tree: &Tree) -> usize {
    let node = tree.find(path);
    if op == OpCode::GetData {
        node.and_then(|node| tree.data(node)).map_or(0, <[u8]>::len)
    } else if op == OpCode::GetAcl {
        let acl = node.and_then(|node| tree.acl(node)).unwrap_or_default();
        acl.iter().map(|entry| size_of::<wire::Acl>() + entry.id.id.len()).sum()
    } else if matches!(op, OpCode::GetChildren | OpCode::GetChildren2) {
        let Some(parent) = node.or_else(|| tree.find(ChildrenPageRequest::parse(path)?.parent))
        else {
            return 0;
        };
        let mut size = 0;
        for (index, name) in tree.children(parent).enumerate() {
            size += size_of::<i32>() + name.len();
            if size >= LARGE_REPLY_BYTES {
                // A page lists only some of the children.
                let listed = if node.is_some() { tree.num_children(parent) } else { index + 1 };
                return size.saturating_mul(listed) / (index + 1);
            }
        }
        size
    } else {
        0
    }
}

/// A reply of at least this size waits for room.
pub(super) const LARGE_REPLY_BYTES: usize = 32 << 10;
/// Larger replies all count as this size, which bounds the time to measure one.
pub(super) const AWAITED_BYTES_MAX: usize = 2 << 20;
