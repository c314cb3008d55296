//! What a program hears of its group, and how it waits for it.

use crate::monitor::Monitor;
use crate::shared::Shared;
use base::NodeId;
use bytes::Bytes;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Instant;
use totem::{Delivery, RingId};

/// Something that has happened in a group. All members see the same, in the same order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A member has sent a message; this one may have done it.
    Message {
        /// The sender.
        from: NodeId,
        /// What it has sent. Small messages share memory with others that came about the same time:
        /// copy what you keep for long.
        message: Bytes,
    },
    /// Members were lost, or others come, so the ring ends. These of its members go on together. The
    /// messages that follow, up to the next [`Event::Regular`], may be missing at the others. For a
    /// safe message that means: these members have it, the others perhaps.
    Transitional {
        /// The members of the last ring that are also in the next one.
        members: Vec<NodeId>,
    },
    /// A ring has begun. All messages that follow go to all of its members.
    Regular {
        /// The ring's name. It never comes twice.
        ring: RingId,
        /// Its members, this one included.
        members: Vec<NodeId>,
    },
}

/// Why there are no more events.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum End {
    /// The program has left the group, and the others have all that it had sent.
    #[error("this member has left the group")]
    Left,
    /// The program has left the group, but there was no ring for a while: others may not have its
    /// last messages.
    #[error("this member has left the group, and other members may lack its last messages")]
    LeftInHaste,
    /// The program has not read its events for too long, so it was taken out of the group: it would
    /// have held the others up.
    #[error("events were not read in time, so the group continues without this member")]
    TooSlow,
    /// The group cannot go on here.
    #[error("{0}")]
    Failed(String),
}

/// The events of a group, in order. As an iterator it blocks, and ends with the membership.
///
/// A program must read them. One that is late slows the whole group down when there are more than
/// [`Options::unread`](crate::Options::unread) bytes, and is taken out of it after
/// [`Options::patience`](crate::Options::patience). One that drops this value only sends.
#[derive(Debug)]
pub struct Events {
    pub(crate) shared: Arc<Shared>,
    /// Taken out of the common queue, all at once.
    pub(crate) taken: VecDeque<Event>,
}

/// The queue from the group's thread to the program.
#[derive(Debug, Default)]
pub(crate) struct Incoming {
    events: VecDeque<Event>,
    /// In bytes.
    queued: usize,
    /// Those that the program has taken, and may not have looked at.
    taken: usize,
    /// Whether nobody will read them.
    is_closed: bool,
    end: Option<End>,
}

impl Events {
    /// Waits for the next event, for tasks of any runtime. `None` is the end. It can be dropped at
    /// any time, and nothing is lost.
    pub async fn recv(&mut self) -> Option<Event> {
        let Events { shared, taken } = self;
        if taken.is_empty() {
            poll_fn(|context| shared.incoming.poll(context, |queue| queue.take(taken))).await;
        }
        taken.pop_front()
    }

    /// Waits for the next event, until the time has come. `None` may also be the end.
    pub fn next_until(&mut self, until: Instant) -> Option<Event> {
        self.refill(Some(until));
        self.taken.pop_front()
    }

    /// The next event, if there is one. `None` may also be the end.
    pub fn try_next(&mut self) -> Option<Event> {
        self.next_until(Instant::now())
    }

    /// Why there will be no more events, once all are read.
    #[must_use]
    pub fn end(&self) -> Option<End> {
        if !self.taken.is_empty() {
            return None;
        }
        self.shared
            .incoming
            .change(|queue| (queue.end.clone().filter(|_| queue.events.is_empty()), false))
    }

    fn refill(&mut self, until: Option<Instant>) {
        let Events { shared, taken } = self;
        if taken.is_empty() {
            shared.incoming.wait(until, |queue| queue.take(taken));
        }
    }
}

impl Iterator for Events {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        self.refill(None);
        self.taken.pop_front()
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        self.shared.incoming.change(|queue| {
            *queue = Incoming { is_closed: true, end: queue.end.take(), ..Incoming::default() };
            ((), true)
        });
    }
}

impl Incoming {
    /// Takes all that is there; `None` if there is nothing yet.
    fn take(&mut self, taken: &mut VecDeque<Event>) -> Option<()> {
        if self.events.is_empty() {
            self.taken = 0;
            return self.end.as_ref().map(|_| ());
        }
        std::mem::swap(&mut self.events, taken);
        self.taken = std::mem::take(&mut self.queued);
        Some(())
    }

    /// In bytes.
    pub(crate) fn unread(&self) -> usize {
        self.queued + self.taken
    }
}

impl Monitor<Incoming> {
    /// Appends events. Returns how many bytes are unread.
    pub(crate) fn give(&self, events: &mut Vec<Event>) -> usize {
        let size: usize = events.iter().map(Event::size).sum();
        self.change(|queue| {
            if queue.is_closed {
                events.clear();
                return (0, false);
            }
            let is_news = !events.is_empty();
            queue.queued += size;
            queue.events.extend(events.drain(..));
            (queue.unread(), is_news)
        })
    }

    pub(crate) fn end(&self, end: End) {
        self.change(|queue| (_ = queue.end.get_or_insert(end), true));
    }

    /// Waits until the program has left, which it may never do.
    pub(crate) fn wait_for_end(&self) -> End {
        let end = self.wait(None, |queue| queue.end.clone());
        end.expect("it has waited without a limit")
    }
}

impl Event {
    /// What it takes in memory, in bytes.
    fn size(&self) -> usize {
        let message = match self {
            Event::Message { message, .. } => message.len(),
            Event::Transitional { members } | Event::Regular { members, .. } => members.len() * 8,
        };
        size_of::<Event>() + message
    }
}

impl From<Delivery> for Event {
    fn from(delivery: Delivery) -> Event {
        Event::Message { from: delivery.sender, message: delivery.message }
    }
}
