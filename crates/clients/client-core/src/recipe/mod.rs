//! Recipes: locks and other coordination primitives built from znodes and watches.
//!
//! A [`Recipe`] is a state machine on top of the session. It sends requests and sets watches,
//! receives the responses and events, and reports updates ([`RecipeUpdate`]) to its caller.
//! [`RecipeRunner`] combines a session with the recipes that run on it, so a recipe reacts to an
//! event without involving the caller.

mod async_recipe;
mod barrier;
mod cache;
mod decision;
mod double_barrier;
mod exactly_once;
#[cfg(test)]
mod harness;
mod liveness;
mod lock_attempt;
mod lock_queue;
mod nodes;
mod presence;
mod queue;
mod runner;
mod semaphore;
mod task_assignment;
#[cfg(test)]
mod tests;
mod value;
mod znode_ops;

pub use barrier::Barrier;
pub use cache::{Cache, CacheDepth, WatchStrategy};
pub use decision::WriteOnceProposal;
pub use double_barrier::{DoubleBarrier, MEMBERS_MAX};
pub use lock_attempt::LockAttempt;
pub use lock_queue::{LockMode, LockQueueEntry, NamingScheme};
pub use nodes::{CacheChange, CacheSnapshot, CachedNode};
pub use presence::EphemeralZnode;
pub use queue::{ItemProcessedFlag, Queue, decode as decode_items};
pub use runner::{RecipeId, RecipeRunner};
pub use semaphore::{LEASES_MAX, Semaphore};
pub use task_assignment::assign_tasks;
pub use value::SharedValueUpdater;

use crate::{Error, Event, Reply, Request};

/// An input to a recipe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecipeInput {
    /// The recipe starts.
    Begun,
    /// The outcome of the request with this id.
    Answered(u32, Result<Reply, Error>),
    /// The znode watched by the request with this id was changed, created or deleted.
    Changed(u32),
    /// An event of the persistent watch that was set by the request with this id.
    Event(u32, Event),
    /// The session is disconnected. Reads wait for the next connection.
    Disconnected,
    /// The session is connected; the value is the session id. After a connection loss, a persistent
    /// watch may have missed events. One-time watches deliver their missed events before the next
    /// response.
    Connected(i64),
    /// The session may have expired, although no server has reported that. The responses that
    /// follow may be stale.
    Doubtful,
    /// Follows `Doubtful`: the session is alive, and its ephemeral znodes still exist.
    Certain,
    /// The session has ended.
    Ended(Error),
    /// The caller asks the recipe to clean up and end.
    Stopped,
}

/// An output of a recipe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecipeOutput {
    /// Send a request under this id, which can be reused after the response. If the request sets a
    /// watch, the watch's events carry the same id.
    Ask(u32, Request),
    /// Report an update to the caller.
    Tell(RecipeUpdate),
    /// The recipe has ended, and leaves nothing behind.
    Over,
}

/// An update from a recipe to its caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecipeUpdate {
    /// The recipe is waiting, because other contenders are ahead of it in the queue.
    Waiting {
        /// The number of contenders ahead. If the lock's parent znode also has companions or other
        /// sequential children, this number may include them, and `holder` may name a contender other than the
        /// first.
        ahead: usize,
        /// The path of the first contender's znode. That contender holds the resource.
        holder: String,
    },
    /// The resource is acquired.
    Held {
        /// The path of the znode that represents ownership. The resource is held while the znode
        /// exists.
        path: String,
        /// The fencing token, which is greater than that of every previous holder.
        token: i64,
    },
    /// Like `Held`, but several znodes represent ownership.
    HeldAll {
        /// Their paths. The resource is held while all of them exist.
        paths: Vec<String>,
        /// The fencing token.
        token: i64,
    },
    /// An item was taken from a work queue, and is now held.
    Taken {
        /// The path of the item's lock znode. While it exists, no other client has the item.
        lock: String,
        /// The data of the item, or of several items if they were put as one batch.
        items: Vec<bytes::Bytes>,
        /// The fencing token.
        token: i64,
    },
    /// The resource is no longer held, or may no longer be held. This is final.
    Lost(LossReason),
    /// The resource could not be acquired, and no znode was left behind.
    Failed(LossReason),
    /// The operation is complete, and nothing is held.
    Done,
    /// A value was changed.
    Updated {
        /// The previous data; `None` if the znode did not exist.
        before: Option<bytes::Bytes>,
        /// The new data.
        after: bytes::Bytes,
        /// The new version of the znode.
        version: i32,
    },
    /// The decided value. It may be the proposal of any client.
    Decided(bytes::Bytes),
    /// The resource was released, or the wait was cancelled.
    Left,
    /// The resource could not be released: its znode remains until the session ends.
    Stuck(Error),
    /// The current contents of a cache.
    Copied {
        /// All cached znodes.
        nodes: CacheSnapshot,
        /// The changes since the last update, in the order in which they were made. Empty in the
        /// first update.
        changes: Vec<CacheChange>,
        /// Whether the client is connected and has missed no change.
        is_current: bool,
    },
}

/// Why a resource is not held.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LossReason {
    /// No server has responded for so long that the session may have expired.
    #[error("no server responded in time: the session may have expired")]
    Doubtful,
    /// The znode that represents ownership was deleted, for example by an operator.
    #[error("another client deleted the recipe's node")]
    Deleted,
    /// The parent znode's sequence counter has overflowed.
    #[error("the parent node has run out of sequence numbers: delete it while no client uses it")]
    Exhausted,
    /// A znode has data that the recipe cannot use.
    #[error("{path}: {why}")]
    Unfit {
        /// The path of the znode.
        path: String,
        /// What is wrong with it.
        why: String,
    },
    /// A request failed, or the session has ended.
    #[error(transparent)]
    Error(#[from] Error),
}

/// A state machine on top of the session. It does no I/O and has no clock.
pub trait Recipe: std::fmt::Debug + Send {
    /// Handles one fact, and appends the resulting steps to `out`.
    fn handle(&mut self, input: RecipeInput, out: &mut Vec<RecipeOutput>);
}
