//! The application's handle to a group.

use crate::driver::RingDriver;
use crate::events::{EventReceiver, StreamEndReason};
use crate::options::Options;
use crate::shared::SharedQueues;
use crate::status::Status;
use base::NodeId;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError};
use std::thread;
use totem::DeliveryGuarantee;

/// A membership in a group. Clones share the membership; dropping the last clone leaves the group.
#[derive(Clone, Debug)]
pub struct Group(Arc<LeaveOnDrop>);

/// Leaves the group when the application drops its last handle. The group's thread holds no handle.
#[derive(Debug)]
struct LeaveOnDrop(Arc<SharedQueues>);

/// Why joining a group failed.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// This member is not in the member list.
    #[error("member {0} has no address: it is not in the list of members")]
    NoMember(u64),
    /// A setting is invalid.
    #[error("{0}")]
    Setting(&'static str),
    /// The port cannot be opened, or the thread cannot be started.
    #[error("cannot bind this member's port: {0}")]
    Port(io::Error),
    /// The data directory cannot be used.
    #[error("{path}: {error}", path = .0.display(), error = .1)]
    Folder(PathBuf, io::Error),
    /// The `numbers` file in the data directory is corrupt.
    #[error(
        "{path}: the file is corrupt; remove it once the group has formed a ring without this \
         member",
        path = .0.display())]
    Numbers(PathBuf),
}

/// Why a message was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The message is longer than [`MESSAGE_MAX`], so a retry cannot succeed.
    #[error("a message must not exceed {} MiB", MESSAGE_MAX >> 20)]
    TooLong,
    /// The send queue is full.
    #[error("too many messages are waiting to be sent")]
    Full,
    /// The application is no longer a member of the group.
    #[error("this member has left the group")]
    Left,
}

impl Group {
    /// Joins a group and returns immediately. The first event announces the first ring, in which
    /// this member may be alone. Outgoing messages are queued until that ring has formed.
    ///
    /// # Errors
    /// If a setting is invalid, or the port or the data directory cannot be used.
    pub fn join(options: Options) -> Result<(Group, EventReceiver), JoinError> {
        let driver = RingDriver::new(options)?;
        let shared = Arc::clone(&driver.shared);
        let name = "quorate-group".to_owned();
        let thread = thread::Builder::new().name(name).spawn(|| driver.run());
        thread.map_err(JoinError::Port)?;
        let events = EventReceiver { shared: Arc::clone(&shared), taken: VecDeque::new() };
        Ok((Group(Arc::new(LeaveOnDrop(shared))), events))
    }

    /// Sends a message to all members, including this one. Blocks while more than
    /// [`Options::unsent`] bytes are waiting to be sent.
    ///
    /// If the same thread sends a lot and is the only reader of the events, use
    /// [`Group::try_send`]: blocking here would delay its reads.
    ///
    /// Messages that are still queued when a ring ends are sent in the next ring.
    ///
    /// # Errors
    /// If the message is longer than [`MESSAGE_MAX`], or the application has left the group.
    pub fn send(
        &self,
        message: impl Into<Bytes>,
        guarantee: DeliveryGuarantee,
    ) -> Result<(), SendError> {
        let (shared, mut message) =
            (self.shared_queues(), Some(check_message_size(message.into())?));
        let sent = shared
            .outgoing
            .wait_until(None, |queue| queue.add(&mut message, guarantee, shared.unsent_max));
        self.wake_driver(sent)
    }

    /// Like [`Group::send`], but never blocks.
    ///
    /// # Errors
    /// As [`Group::send`], and [`SendError::Full`] where that method would block.
    pub fn try_send(
        &self,
        message: impl Into<Bytes>,
        guarantee: DeliveryGuarantee,
    ) -> Result<(), SendError> {
        let (shared, mut message) =
            (self.shared_queues(), Some(check_message_size(message.into())?));
        let sent = shared.outgoing.modify_and_notify(|queue| {
            (queue.add(&mut message, guarantee, shared.unsent_max), false)
        });
        self.wake_driver(sent)
    }

    /// Like [`Group::send`], for any async runtime. If the future is dropped while it waits,
    /// nothing is sent.
    ///
    /// # Errors
    /// As [`Group::send`].
    pub async fn send_async(
        &self,
        message: impl Into<Bytes>,
        guarantee: DeliveryGuarantee,
    ) -> Result<(), SendError> {
        let (shared, mut message) =
            (self.shared_queues(), Some(check_message_size(message.into())?));
        let sent = poll_fn(|context| {
            let add = |queue: &mut crate::shared::RequestQueue| {
                queue.add(&mut message, guarantee, shared.unsent_max)
            };
            shared.outgoing.poll(context, add)
        });
        self.wake_driver(Some(sent.await))
    }

    /// Wakes the group's thread for the first queued message only. The thread takes later messages
    /// in the same batch.
    fn wake_driver(&self, sent: Option<Result<bool, SendError>>) -> Result<(), SendError> {
        if sent.ok_or(SendError::Full)?? {
            self.shared_queues().waker.wake();
        }
        Ok(())
    }

    /// Replaces the member list. Give all members the same list at about the same time. Members
    /// that are no longer listed are excluded from the next ring.
    pub fn set_members(&self, members: BTreeMap<NodeId, SocketAddr>) {
        self.shared_queues().set_members(members);
    }

    /// Leaves the group gracefully, and blocks until the other members have all of this member's
    /// messages. That takes a few token rotations, or five times [`Options::token`] if there is no
    /// ring. The event stream then ends.
    ///
    /// Dropping all handles also leaves the group, but does not wait. Exiting the process leaves
    /// the group too, but the last messages may then be lost.
    #[must_use = "other members may lack the last messages"]
    pub fn leave(&self) -> StreamEndReason {
        self.shared_queues().request_leave();
        self.shared_queues().incoming.wait_for_end()
    }

    /// Returns a recent snapshot of the ring's status.
    #[must_use]
    pub fn status(&self) -> Status {
        self.shared_queues().status.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn shared_queues(&self) -> &SharedQueues {
        &self.0.0
    }
}

impl Drop for LeaveOnDrop {
    fn drop(&mut self) {
        self.0.request_leave();
    }
}

fn check_message_size(message: Bytes) -> Result<Bytes, SendError> {
    if message.len() > MESSAGE_MAX { Err(SendError::TooLong) } else { Ok(message) }
}

/// Maximum message length, in bytes.
pub const MESSAGE_MAX: usize = 16 << 20;
