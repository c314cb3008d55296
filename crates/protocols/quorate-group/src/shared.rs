//! State shared between the application and the group's thread.

use crate::events::EventQueue;
use crate::group::SendError;
use crate::monitor::WaitableMutex;
use crate::status::Status;
use base::NodeId;
use bytes::Bytes;
use datagrams::Waker;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use totem::DeliveryGuarantee;

/// The queues between the application and the group's thread.
#[derive(Debug)]
pub(crate) struct SharedQueues {
    pub(crate) outgoing: WaitableMutex<RequestQueue>,
    pub(crate) incoming: WaitableMutex<EventQueue>,
    /// The latest status snapshot.
    pub(crate) status: Mutex<Status>,
    /// Wakes the group's thread.
    pub(crate) waker: Waker,
    /// [`Options::unsent`](crate::Options::unsent).
    pub(crate) unsent_max: usize,
}

/// The application's pending requests to the group's thread.
#[derive(Debug, Default)]
pub(crate) struct RequestQueue {
    messages: Vec<(Bytes, DeliveryGuarantee)>,
    /// Size of `messages`, in bytes.
    queued: usize,
    /// Bytes that the ring has accepted but not yet sent.
    sending: usize,
    members: Option<BTreeMap<NodeId, SocketAddr>>,
    is_leaving: bool,
    has_ended: bool,
}

/// A batch of requests for the group's thread to execute.
pub(crate) struct RequestBatch {
    pub(crate) messages: Vec<(Bytes, DeliveryGuarantee)>,
    /// A new member list.
    pub(crate) members: Option<BTreeMap<NodeId, SocketAddr>>,
    /// Whether the application wants to leave.
    pub(crate) is_leaving: bool,
}

impl RequestQueue {
    /// Moves `message` into the queue. Returns `None` if the queue is full. On success, the result
    /// is true if the queue was empty before the call.
    pub(crate) fn add(
        &mut self,
        message: &mut Option<Bytes>,
        guarantee: DeliveryGuarantee,
        unsent_max: usize,
    ) -> Option<Result<bool, SendError>> {
        if self.is_leaving || self.has_ended {
            return Some(Err(SendError::Left));
        }
        if self.queued + self.sending >= unsent_max {
            return None;
        }
        let message = message.take().expect("it is added once");
        let is_first = self.messages.is_empty();
        self.queued += message.len() + MESSAGE_OVERHEAD_BYTES;
        self.messages.push((message, guarantee));
        Some(Ok(is_first))
    }
}

impl SharedQueues {
    /// Takes the pending requests. `backlog` is the number of bytes that the ring has not yet sent.
    pub(crate) fn take_requests(&self, backlog: u64) -> RequestBatch {
        self.outgoing.modify_and_notify(|queue| {
            let messages = std::mem::take(&mut queue.messages);
            queue.sending = backlog as usize + std::mem::take(&mut queue.queued);
            let members = queue.members.take();
            (RequestBatch { messages, members, is_leaving: queue.is_leaving }, false)
        })
    }

    /// Records the number of bytes that the ring has not yet sent.
    pub(crate) fn set_unsent_bytes(&self, backlog: u64) {
        self.outgoing.modify_and_notify(|queue| {
            queue.sending = backlog as usize;
            // Wake blocked senders only once there is room for many messages.
            ((), queue.queued + queue.sending < self.unsent_max.div_ceil(2))
        });
    }

    pub(crate) fn set_members(&self, members: BTreeMap<NodeId, SocketAddr>) {
        self.outgoing.modify_and_notify(|queue| (queue.members = Some(members), false));
        self.waker.wake();
    }

    /// Requests a graceful leave.
    pub(crate) fn request_leave(&self) {
        self.outgoing.modify_and_notify(|queue| (queue.is_leaving = true, true));
        self.waker.wake();
    }

    /// Rejects all further messages, because the group's thread has stopped.
    pub(crate) fn close(&self) {
        self.outgoing.modify_and_notify(|queue| {
            *queue = RequestQueue { has_ended: true, ..RequestQueue::default() };
            ((), true)
        });
    }
}

/// Memory overhead of a queued message, in addition to its payload.
const MESSAGE_OVERHEAD_BYTES: usize = size_of::<(Bytes, DeliveryGuarantee)>();
