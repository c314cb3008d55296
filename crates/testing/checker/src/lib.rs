//! Judges whether a history of clients' requests and replies is one that ZooKeeper's service could
//! have produced.
//!
//! A history is plain data: the order in which writes took effect, and for each connection its
//! requests and its replies. [`judge()`] replays the order on a small [`Model`] of the service,
//! which shares no code with what it judges, and compares every reply, watch event and observed
//! tree with the model at that zxid.
//! Guarantee: a history passes only if all of them are the ones that the model gives. Of a
//! connection that broke, the last ones may be missing, but none in between.
//! Where the order is unknown, as with real servers, [`registers`] judges by the times at which
//! clients sent their requests and got their replies ([`linear`]).

mod configuration;
mod counts;
mod errors;
mod judge;
pub mod linear;
mod model;
mod reads;
mod record;
pub mod registers;
mod sessions;
mod watches;
mod writes;

#[cfg(test)]
mod tests;

pub use configuration::{Configuration, Reconfiguration};
pub use counts::Counts;
pub use judge::judge;
pub use model::{Change, EventKind, Kind, Model, ModelConfig, Node};
pub use record::{
    Acl, Body, Commit, Connection, Fate, Frame, History, Mode, Op, Part, Request, SeenNode,
    SeenTree, Stat, Violation, WatchLists, Work, perms,
};
pub use sessions::{Silence, has_overslept, may_expire};
