//! The client side of the ZooKeeper protocol, as a state machine without I/O.
//!
//! A [`Session`] takes one [`Input`] at a time (a connection opened, a frame arrived, a request was
//! submitted, time passed) and returns [`Output`]s (connect, send, complete this request, notify
//! that watcher). It implements the handshake, the timeouts, failover to another server with the
//! same session, and the re-registration of watches there. It is deterministic: the same inputs and
//! seed give the same outputs.
//!
//! [`RecipeRunner`] runs locks, queues, caches and other recipes on top of a session, also without
//! I/O.
//!
//! # Invariants
//! - Every submitted request is completed exactly once, unless it was cancelled.
//! - Responses are delivered in request order.
//! - A write is never sent twice, even if a connection loss left its outcome unknown.
//! - The outcome of a write is known, unless the error is [`Error::Unknown`], or
//!   [`Error::TimedOut`] with `outcome_unknown`.
//! - The client never shows a znode in an older state than it has shown before.
//! - A lock is never reported as held when a server may have granted it to another client.

mod chroot;
mod config;
mod connect_string;
mod error;
mod frames;
mod hosts;
mod names;
mod op;
mod recipe;
mod reply;
mod request;
mod session;
mod watches;

pub use chroot::Chroot;
pub use config::{Config, FRAME_SIZE_MAX_DEFAULT, SessionIdentity};
pub use connect_string::{ConnectString, ConnectStringError, DEFAULT_PORT, HOSTS_MAX, Host};
pub use error::Error;
pub use frames::{FrameError, FrameReceiveBuffer};
pub use names::ChildNames;
pub use op::{MultiWriteOp, ReadOp, ZnodeMode};
pub use recipe::{
    Barrier, Cache, CacheChange, CacheDepth, CacheSnapshot, CachedNode, DoubleBarrier,
    EphemeralZnode, ItemProcessedFlag, LEASES_MAX, LockAttempt, LockMode, LockQueueEntry,
    LossReason, MEMBERS_MAX, NamingScheme, Queue, Recipe, RecipeId, RecipeInput, RecipeOutput,
    RecipeRunner, RecipeUpdate, Semaphore, SharedValueUpdater, WatchStrategy, WriteOnceProposal,
    assign_tasks, decode_items,
};
pub use reply::{OpResult, ReadResult, Reply};
pub use request::{ANY_VERSION, CONFIG_PATH, Request};
pub use session::{
    Input, LINEARIZABLE_READS, LinkId, Output, READS_SCHEME, RequestId, Session, State,
};
pub use watches::{Event, EventKind, WatcherId};
