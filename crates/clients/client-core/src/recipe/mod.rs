//! Recipes: locks and what else programs build of nodes and watches.
//!
//! A [`Recipe`] is a machine above the session. It makes requests and sets watches, is told the
//! answers and events, and tells its caller the [`News`]. [`Recipes`] is a session with the recipes
//! that run on it, so a recipe answers an event without the caller's help.

mod barrier;
mod cache;
mod decision;
mod double_barrier;
mod flow;
mod host;
mod keep;
mod line;
mod nodes;
mod once;
mod place;
mod presence;
mod proof;
mod queue;
mod semaphore;
mod share;
#[cfg(test)]
mod tests;
mod value;
#[cfg(test)]
mod world;

pub use barrier::Barrier;
pub use cache::{Cache, Depth, Watching};
pub use decision::Decision;
pub use double_barrier::{DoubleBarrier, MEMBERS_MAX};
pub use host::{RecipeId, Recipes};
pub use line::{Layout, Line, Role};
pub use nodes::{CachedNode, Change, Nodes};
pub use place::Place;
pub use presence::Presence;
pub use queue::{Confirmation, Queue, decode as decode_items};
pub use semaphore::{LEASES_MAX, Semaphore};
pub use share::share;
pub use value::Value;

use crate::{Error, Event, Reply, Request};

/// Something that happened, for a recipe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The recipe begins.
    Begun,
    /// The outcome of the request with this number.
    Answered(u32, Result<Reply, Error>),
    /// The node that the request with this number watches has changed, or was created or deleted.
    Changed(u32),
    /// The watch that stays, set by the request with this number, tells this.
    Event(u32, Event),
    /// The session has no server. Reads wait for the next one.
    Disconnected,
    /// The session has a server, and this id. After a lost connection, a watch that stays may have
    /// missed events; all others tell what they missed before the next answer comes.
    Connected(i64),
    /// The session may be over by now, though nobody has said so. Answers that follow may be old.
    Doubtful,
    /// After that: the session lives, and so do its nodes.
    Certain,
    /// The session is over.
    Ended(Error),
    /// The caller wants the recipe to tidy up and end.
    Stopped,
}

/// What a recipe wants next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Make a request. Its number is free again after its answer. A watcher in it has the same
    /// number.
    Ask(u32, Request),
    /// Tell the caller.
    Tell(News),
    /// The recipe has ended, and leaves nothing behind.
    Over,
}

/// What the caller of a recipe learns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum News {
    /// Others come first.
    Waiting {
        /// How many they are.
        ahead: usize,
        /// The path of the first one's node: that one holds what this one waits for.
        holder: String,
    },
    /// It is this one's turn.
    Held {
        /// The path of the node that stands for it. While the node is there, it is held.
        path: String,
        /// The fencing token: greater than that of everyone who held it before.
        token: i64,
    },
    /// The same, with several nodes that stand for it.
    HeldAll {
        /// Their paths. While all of them are there, it is held.
        paths: Vec<String>,
        /// The fencing token.
        token: i64,
    },
    /// An item of a queue is held.
    Taken {
        /// The path of the node that stands for it. While the node is there, nobody else has the item.
        lock: String,
        /// The data, which may be of several items that were put together.
        items: Vec<bytes::Bytes>,
        /// The fencing token.
        token: i64,
    },
    /// It is held no more, or not for certain. Nothing makes it certain again.
    Lost(Loss),
    /// It could not be taken, and nothing was left behind.
    Failed(Loss),
    /// It is done, and nothing is held.
    Done,
    /// A value was changed.
    Updated {
        /// The data that it had; `None` if there was no node.
        before: Option<bytes::Bytes>,
        /// The data that it has now.
        after: bytes::Bytes,
        /// The version of its node.
        version: i32,
    },
    /// This value holds, whoever has decided it.
    Decided(bytes::Bytes),
    /// It was given back, or is not waited for any more.
    Left,
    /// It could not be given back: its node stays until the session ends.
    Stuck(Error),
    /// What a cache knows now.
    Copied {
        /// All its nodes.
        nodes: Nodes,
        /// The changes since the last news, in the order in which they were made. Empty the first
        /// time.
        changes: Vec<Change>,
        /// Whether there is a connection, and nothing was missed.
        is_current: bool,
    },
}

/// Why something is not held.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Loss {
    /// No server was heard for so long that the session may be over.
    #[error("no server responded in time: the session may have expired")]
    Doubtful,
    /// Somebody has deleted the node that stands for it.
    #[error("another client deleted the recipe's node")]
    Deleted,
    /// The numbers of new nodes have run out in its folder.
    #[error("the parent node has run out of sequence numbers: delete it while no client uses it")]
    Exhausted,
    /// A node has data that the recipe cannot work with.
    #[error("{path}: {why}")]
    Unfit {
        /// The path of the node.
        path: String,
        /// What is wrong with it.
        why: String,
    },
    /// A request has failed, or the session is over.
    #[error(transparent)]
    Error(#[from] Error),
}

/// A machine above the session. It does no I/O and has no clock.
pub trait Recipe: std::fmt::Debug + Send {
    /// Takes one fact, and appends every step that follows from it.
    fn handle(&mut self, fact: Fact, out: &mut Vec<Step>);
}
