//! The ZooKeeper service: sessions, requests and watches, built on a totally ordered log and a tree
//! of znodes.
//!
//! It has two halves, and neither does I/O:
//! - A [`Connection`] processes the requests of one client. It serves reads directly from the tree,
//!   and passes writes to the member as [`SubmissionQueue`].
//! - The [`Keeper`] is the member's half. It validates writes against the tree and all pending
//!   changes, and turns them into transactions. It applies committed transactions, replies to the
//!   clients, notifies watchers, and expires sessions.
//!
//! # Invariants
//!
//! - Each request gets one reply, in request order.
//! - A watch event is sent before any reply that reflects the change that triggered the event.
//! - A write is not acknowledged before the engine has delivered it.
//! - A failed request leaves no pending change behind.
//! - No proposed transaction is larger than its readers accept ([`WriteLimits`]).
//! - A member closes its client connections when it changes its role. The exception is a standalone
//!   server whose disk has failed, which keeps serving reads.

mod admission;
mod ages;
mod audit;
pub mod auth;
mod clients;
mod config;
mod connection;
mod frames;
mod keeper;
mod members;
mod namespace_metrics;
mod prepare;
mod reaper;
mod session;
mod settings;
mod submission;
mod throttle;
mod watches;

#[cfg(test)]
mod tests;

pub use admission::{WriteLimits, ephemeral_memory};
pub use broadcast::Proposal;
pub use clients::{ClientConnections, NoClients};
pub use config::{Config, LocalSessionMode, ReaperConfig};
pub use connection::{
    AccessMode, AfterReply, Connection, ConnectionContext, ConnectionCounters, ConnectionLimitKind,
    ConnectionLimits, LatencySummary, OUTBOX_MAX_BYTES, OUTBOX_PAUSE_BYTES, ReplyHeaderFields,
    Stats, TURN_WORK, WatchTableAccess, estimate_result_size, free_spare_capacity,
    multi_operations,
};
pub use frames::{Frame, FrameDecoder, FrameLengthError};
pub use keeper::{
    ApplyContext, EngineRequests, Keeper, LinkToClose, MemberFileSettings, ReplicaMessage,
    SettingsNotice, replay, replay_part, replay_to_transactions,
};
pub use members::{ReconfigContext, ReconfigContextFn};
pub use prepare::{FEW_OPERATIONS_BYTES, SubRequest, decode_multi};
pub use session::{
    SessionIdGenerator, SessionLiveness, SessionLocation, SessionOwner, SessionTracker, password,
};
pub use settings::RecordedSettings;
pub use submission::{
    ClientIdentities, SubmissionKind, SubmissionOrigin, SubmissionQueue, SubmittedRequest,
};
pub use throttle::{ConnectThrottle, ThrottleConfig};
pub use watches::{WatchTable, WatchUsage, total_watch_memory, watch_memory};
