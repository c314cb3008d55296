//! An async client for Quorate and for Apache ZooKeeper.
//!
//! ```no_run
//! use quorate_client::{Client, ZnodeMode};
//!
//! # async fn run() -> Result<(), quorate_client::Error> {
//! let client = Client::builder("host1:2181,host2:2181/app").connect().await?;
//! client.create("/greeting", "hello").mode(ZnodeMode::Ephemeral).await?;
//! let (data, stat, mut watch) = client.get_watched("/greeting").await?;
//! println!("{data:?} in version {}", stat.version);
//! client.set("/greeting", "good bye", Some(stat.version)).await?;
//! println!("{:?}", watch.next().await);
//! client.close().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Guarantees
//! - **Calls are eager.** A method queues its request and returns a [`ResponseFuture`], a future of
//!   the response. A client sends its requests in call order without waiting for responses, and the
//!   responses arrive in that order. Two calls before the first `await` are pipelined.
//! - **Calls may be dropped.** If the request has not been sent yet, it never will be. Otherwise
//!   its response is ignored.
//! - **Sessions survive connection loss.** The client fails over to another server, resumes its
//!   session, resends its credentials and re-registers its watches. Queued requests wait, and reads
//!   in flight are retried. A write in flight is never sent twice, and fails with
//!   [`Error::OutcomeUnknown`].
//! - **Errors say what the caller can do**: [`Error::is_retryable`], [`Error::outcome_unknown`],
//!   [`Error::is_final`].
//! - **Watches do not miss changes silently.** A one-time watch also reports a change that happened
//!   while the client was disconnected. A persistent watch yields [`EventKind::Resumed`] or
//!   [`EventKind::Lagged`] where events may be missing.
//!
//! # Invariants
//! - The client never holds a mutex across I/O.
//! - Dropping a future cancels only that call. Other calls and the session are not affected.
//!
//! # Errors
//! ```
//! use quorate_client::{Client, Error};
//! use std::time::Duration;
//!
//! let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
//! runtime.block_on(async {
//!     // No server listens on this port.
//!     let connect = Client::builder("127.0.0.1:1").connect_timeout(Duration::from_millis(50));
//!     let error = connect.connect().await.unwrap_err();
//!     assert!(matches!(error, Error::Unreachable));
//!     assert!(error.is_retryable() && !error.outcome_unknown());
//!
//!     let error = Client::builder("no chroot ends so/").connect().await.unwrap_err();
//!     assert!(matches!(error, Error::ConnectString(_)) && !error.is_retryable());
//! });
//! ```

mod builder;
mod call;
mod client;
mod clock;
mod create;
mod driver;
mod error;
mod handle;
mod login;
mod outage;
mod properties;
mod recipe;
#[cfg(feature = "registry")]
pub mod registry;
mod secure;
mod socket;
mod status;
#[doc(hidden)]
pub mod subtree;
mod transaction;
mod watch;

/// The TLS settings, for [`Builder::tls`].
pub mod tls {
    pub use ::tls::{
        KeyOrTrustStore, Options, PasswordSource, RevocationCheckMode, StoreFormat, Version,
    };
}

pub use builder::Builder;
pub use bytes::Bytes;
pub use call::ResponseFuture;
pub use client::{Client, Reconfig};
pub use client_core::{
    CacheChange, CacheSnapshot, CachedNode, ConnectString, ConnectStringError, DEFAULT_PORT, Host,
    NamingScheme, OpResult, ReadOp, ReadResult, SessionIdentity, State, ZnodeMode,
};
pub use create::{CreateBuilder, CreatedZnode};
pub use error::{Error, if_there};
pub use properties::Properties;
pub use recipe::barrier::{Barrier, DoubleBarrier, EnteredBarrier};
pub use recipe::cache::{Cache, CacheBuilder, CacheChangeStream};
pub use recipe::contender::Contender;
pub use recipe::counter::Counter;
pub use recipe::discovery::{Instances, ServiceCache, ServiceDiscovery};
pub use recipe::group::{
    Group, GroupLayout, GroupMember, MemberCache, MembershipEvent, MembershipEvents,
};
pub use recipe::guard::LockGuard;
pub use recipe::instance::{Instance, ServiceType, UriPart, UriSpec};
pub use recipe::lock::Lock;
pub use recipe::locks::{MultiLock, MultiLockGuard};
pub use recipe::queue::{Queue, TakenItem};
pub use recipe::semaphore::Semaphore;
pub use recipe::tasks::{AssignedTasks, OwnedTask, TaskGroup};
pub use recipe::value::SharedValue;
pub use serde_json::Value as Json;
pub use status::ClientSessionStatus;
pub use transaction::Transaction;
pub use watch::{Event, EventKind, Watch};
pub use wire::{Acl, AuthId, ErrorCode, Stat, WatcherType, perms};
