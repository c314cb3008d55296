//! Tracks ZooKeeper `sync` requests on the primary, and read index requests from replicas. Each
//! request waits for the engine to report a read index, and then for that index to be applied.
//!
//! A sync from a directly connected client is answered in order with its session's writes. Syncs
//! from replicas are answered by messages, in arrival order across all replicas. Read index
//! requests are answered the same way, in their own queue.
//!
//! After a sync arrives on a link, the primary processes no later messages from that link until it
//! has sent the sync response. ZooKeeper followers need this, because they always wait for the
//! result of the oldest request that they forwarded. A Quorate replica does not need it. If a write
//! that the replica forwarded after the sync is delivered first, the replica treats the sync as
//! complete, because the delivery proves that the replica has caught up.

use super::engine_requests::EngineRequests;
use super::reads::ReadIndexRequest;
use base::Zxid;
use broadcast::{LinkId, ReadLevel, RequestTag};
use bytes::Bytes;
use std::collections::VecDeque;
use wire::quorum::{PacketKind, put_packet};

/// The unanswered syncs and read index requests, oldest first.
#[derive(Debug, Default)]
pub(super) struct PendingSyncs {
    asked: u64,
    local_syncs: VecDeque<PendingSync<Box<[u8]>>>,
    replica_syncs: VecDeque<PendingSync<LinkId>>,
    read_index_requests: VecDeque<PendingSync<(LinkId, ReadIndexRequest)>>,
}

#[derive(Debug)]
struct PendingSync<T> {
    context: RequestTag,
    /// The zxid that must be applied first, once the engine has reported it.
    at_least: Option<Zxid>,
    /// The data needed to respond. For a client of this member it is the request body; for a
    /// replica it is the link.
    requester: T,
}

impl<T> PendingSync<T> {
    fn is_ready(&self, applied: Zxid) -> bool {
        self.at_least.is_some_and(|at_least| at_least <= applied)
    }
}

impl PendingSyncs {
    /// Queues a sync from a client of this member, with its request body. Returns the read index
    /// request for the engine.
    pub(super) fn queue_local_sync(
        &mut self,
        level: ReadLevel,
        body: &[u8],
    ) -> (RequestTag, ReadLevel) {
        let tag = self.next_context();
        self.local_syncs.push_back(PendingSync {
            context: tag,
            at_least: None,
            requester: body.into(),
        });
        (tag, level)
    }

    /// Queues a sync from a replica. Returns the read index request for the engine.
    pub(super) fn queue_from_replica(
        &mut self,
        level: ReadLevel,
        link: LinkId,
    ) -> (RequestTag, ReadLevel) {
        let tag = self.next_context();
        self.replica_syncs.push_back(PendingSync { context: tag, at_least: None, requester: link });
        (tag, level)
    }

    /// Queues a replica's read index request. Returns the corresponding request for the engine.
    pub(super) fn queue_read_index(
        &mut self,
        link: LinkId,
        question: ReadIndexRequest,
    ) -> (RequestTag, ReadLevel) {
        let tag = self.next_context();
        self.read_index_requests.push_back(PendingSync {
            context: tag,
            at_least: None,
            requester: (link, question),
        });
        (tag, ReadLevel::Linearizable)
    }

    /// Repeats the unanswered read index requests for the syncs of this member's clients.
    pub(super) fn retry_read_indexes(&mut self, level: ReadLevel, out: &mut EngineRequests) {
        for sync in self.local_syncs.iter_mut().filter(|sync| sync.at_least.is_none()) {
            self.asked += 1;
            sync.context = RequestTag(self.asked);
            out.reads.push((sync.context, level));
        }
    }

    /// Removes the oldest `sync` request from this member's own clients, whether or not the engine
    /// has reported its read index.
    pub(super) fn take_local_sync(&mut self) -> Box<[u8]> {
        self.local_syncs.pop_front().expect("the in-flight queue has as many entries").requester
    }

    /// Records the engine's read index for a request. Does nothing if the request is a sync that a
    /// later request has already completed and removed from the queue.
    pub(super) fn set_read_index(&mut self, tag: RequestTag, at_least: Zxid) {
        fn set_read_index_in<T>(
            syncs: &mut VecDeque<PendingSync<T>>,
            tag: RequestTag,
            at_least: Zxid,
        ) {
            if let Some(sync) = syncs.iter_mut().find(|sync| sync.context == tag) {
                sync.at_least = Some(at_least);
            }
        }
        set_read_index_in(&mut self.local_syncs, tag, at_least);
        set_read_index_in(&mut self.replica_syncs, tag, at_least);
        set_read_index_in(&mut self.read_index_requests, tag, at_least);
    }

    /// Whether the oldest `sync` request from this member's own clients is ready to be answered.
    pub(super) fn is_local_sync_ready(&self, applied: Zxid) -> bool {
        self.local_syncs.front().is_some_and(|sync| sync.is_ready(applied))
    }

    /// Whether a response to a replica is ready.
    pub(super) fn has_replica_response(&self, applied: Zxid) -> bool {
        self.replica_syncs.front().is_some_and(|sync| sync.is_ready(applied))
            || self.read_index_requests.front().is_some_and(|asked| asked.is_ready(applied))
    }

    /// Whether the replica on this link has an unanswered sync.
    pub(super) fn has_pending_from(&self, link: LinkId) -> bool {
        self.replica_syncs.iter().any(|sync| sync.requester == link)
    }

    /// Sends replicas the responses that are ready.
    pub(super) fn answer_replicas(&mut self, applied: Zxid, out: &mut EngineRequests) {
        while let Some(sync) = self.replica_syncs.pop_front_if(|sync| sync.is_ready(applied)) {
            let mut message = Vec::new();
            put_packet(&mut message, PacketKind::Sync, 0, None);
            out.answers.push((sync.requester, Bytes::from(message)));
        }
        while let Some(asked) =
            self.read_index_requests.pop_front_if(|asked| asked.is_ready(applied))
        {
            let (link, question) = asked.requester;
            out.answers
                .extend(asked.at_least.map(|at_least| (link, question.encode_response(at_least))));
        }
    }

    /// Drops the requests of a replica whose link was lost.
    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.replica_syncs.retain(|sync| sync.requester != link);
        self.read_index_requests.retain(|asked| asked.requester.0 != link);
    }

    /// The context for the next read index request to the engine.
    pub(super) fn next_context(&mut self) -> RequestTag {
        self.asked += 1;
        RequestTag(self.asked)
    }
}
