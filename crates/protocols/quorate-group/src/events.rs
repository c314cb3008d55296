//! The events that an application receives from its group, and how it waits for them.

use crate::monitor::WaitableMutex;
use crate::shared::SharedQueues;
use base::NodeId;
use bytes::Bytes;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Instant;
use totem::{DeliveredMessage, RingId};

/// An event in a group. All members see the same events in the same order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A message from a member, possibly this one.
    Message {
        /// The sender.
        from: NodeId,
        /// The payload. Small messages share an allocation with others received at about the same
        /// time. Copy any message that you keep for a long time, so that the allocation can be
        /// freed.
        message: Bytes,
    },
    /// The ring is ending because members were lost or are joining. The listed members move to the
    /// next ring together. Messages between this event and the next [`Event::Regular`] may not have
    /// reached the other members of the old ring. Even a safe message in that span is guaranteed to
    /// have reached only the listed members.
    Transitional {
        /// The members of the last ring that are also in the next one.
        members: Vec<NodeId>,
    },
    /// A new ring has started. All following messages go to all of its members.
    Regular {
        /// The ring's ID, which is never reused.
        ring: RingId,
        /// Its members, this one included.
        members: Vec<NodeId>,
    },
}

/// Why the event stream has ended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamEndReason {
    /// The application left the group, and the other members have all its messages.
    #[error("this member has left the group")]
    Left,
    /// The application left the group while no ring was operational, so other members may lack its
    /// last messages.
    #[error("this member has left the group, and other members may lack its last messages")]
    LeftInHaste,
    /// The application went too long without reading its events. It was removed from the group so
    /// that it would not stall the other members.
    #[error("events were not read in time, so the group continues without this member")]
    TooSlow,
    /// This member failed and cannot continue.
    #[error("{0}")]
    Failed(String),
}

/// The events of a group, in order. As an iterator it blocks, and ends when the membership ends.
///
/// The application must keep reading. If its unread events exceed
/// [`Options::unread`](crate::Options::unread) bytes, it slows down the whole group. If that lasts
/// longer than [`Options::patience`](crate::Options::patience), it is removed from the group. An
/// application that only sends can drop this value.
#[derive(Debug)]
pub struct EventReceiver {
    pub(crate) shared: Arc<SharedQueues>,
    /// A batch of events taken from the shared queue.
    pub(crate) taken: VecDeque<Event>,
}

/// The queue from the group's thread to the application.
#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    events: VecDeque<Event>,
    /// Size of `events`, in bytes.
    queued: usize,
    /// Size of the batch that the application took last and may not have read yet, in bytes.
    taken: usize,
    /// Whether the application has dropped its [`EventReceiver`].
    is_closed: bool,
    end: Option<StreamEndReason>,
}

impl EventReceiver {
    /// Waits for the next event, on any async runtime. Returns `None` at the end of the stream.
    /// Cancel safe: dropping the future loses no event.
    pub async fn recv(&mut self) -> Option<Event> {
        let EventReceiver { shared, taken } = self;
        if taken.is_empty() {
            poll_fn(|context| shared.incoming.poll(context, |queue| queue.take(taken))).await;
        }
        taken.pop_front()
    }

    /// Waits for the next event until a deadline. Returns `None` on timeout or at the end of the
    /// stream.
    pub fn next_until(&mut self, until: Instant) -> Option<Event> {
        self.refill(Some(until));
        self.taken.pop_front()
    }

    /// Returns the next event without blocking. Returns `None` if there is none yet or the stream
    /// has ended.
    pub fn try_next(&mut self) -> Option<Event> {
        self.next_until(Instant::now())
    }

    /// Returns why the stream has ended, once all events have been read.
    #[must_use]
    pub fn end(&self) -> Option<StreamEndReason> {
        if !self.taken.is_empty() {
            return None;
        }
        self.shared.incoming.modify_and_notify(|queue| {
            (queue.end.clone().filter(|_| queue.events.is_empty()), false)
        })
    }

    fn refill(&mut self, until: Option<Instant>) {
        let EventReceiver { shared, taken } = self;
        if taken.is_empty() {
            shared.incoming.wait_until(until, |queue| queue.take(taken));
        }
    }
}

impl Iterator for EventReceiver {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        self.refill(None);
        self.taken.pop_front()
    }
}

impl Drop for EventReceiver {
    fn drop(&mut self) {
        self.shared.incoming.modify_and_notify(|queue| {
            *queue = EventQueue { is_closed: true, end: queue.end.take(), ..EventQueue::default() };
            ((), true)
        });
    }
}

impl EventQueue {
    /// Takes all queued events. Returns `None` if the caller has to wait.
    fn take(&mut self, taken: &mut VecDeque<Event>) -> Option<()> {
        if self.events.is_empty() {
            self.taken = 0;
            return self.end.as_ref().map(|_| ());
        }
        std::mem::swap(&mut self.events, taken);
        self.taken = std::mem::take(&mut self.queued);
        Some(())
    }

    /// Size of the unread events, in bytes.
    pub(crate) fn unread_bytes(&self) -> usize {
        self.queued + self.taken
    }
}

impl WaitableMutex<EventQueue> {
    /// Appends events. Returns how many bytes are unread.
    pub(crate) fn push_events(&self, events: &mut Vec<Event>) -> usize {
        let size: usize = events.iter().map(Event::size).sum();
        self.modify_and_notify(|queue| {
            if queue.is_closed {
                events.clear();
                return (0, false);
            }
            let is_news = !events.is_empty();
            queue.queued += size;
            queue.events.extend(events.drain(..));
            (queue.unread_bytes(), is_news)
        })
    }

    pub(crate) fn end_stream(&self, end: StreamEndReason) {
        self.modify_and_notify(|queue| (_ = queue.end.get_or_insert(end), true));
    }

    /// Blocks until the member has left the group, with no timeout.
    pub(crate) fn wait_for_end(&self) -> StreamEndReason {
        let end = self.wait_until(None, |queue| queue.end.clone());
        end.expect("it has waited without a limit")
    }
}

impl Event {
    /// Memory used by the event, in bytes.
    fn size(&self) -> usize {
        let message = match self {
            Event::Message { message, .. } => message.len(),
            Event::Transitional { members } | Event::Regular { members, .. } => members.len() * 8,
        };
        size_of::<Event>() + message
    }
}

impl From<DeliveredMessage> for Event {
    fn from(delivered_message: DeliveredMessage) -> Event {
        Event::Message { from: delivered_message.sender, message: delivered_message.message }
    }
}
