//! Consul's key-value store, sessions and locks, kept in the nodes of an ensemble.
//!
//! [`Layout::plan`] says what operations on keys mean: which nodes must be read, then which writes do
//! it, all or none. Its host has the connection to the ensemble; nothing here waits.
//!
//! # What it promises
//! - Operations of one plan happen at one moment, or not at all. Each write names the versions of
//!   all that was read, so nothing can come in between.
//! - A key gets a holder only while the node of that session exists, and only from a state in which
//!   nobody held it.
//! - Each write of a key also touches all folders above it. So a folder's version says whether
//!   anything below has changed, and its last change is the index of all keys in it.
//!
//! Modules: `layout` has the paths, `record` what a key's node holds, `session` what a session's does,
//! `view` is what was read, `operation` what clients want, `draft` and `apply` do that to the view, and
//! `plan` makes writes of it.

mod apply;
mod draft;
mod escape;
mod layout;
mod operation;
mod plan;
mod record;
mod session;
mod view;

pub use layout::{KEY_MAX_BYTES, Layout, SLASHES_MAX};
pub use operation::{Entry, Failure, Operation};
pub use plan::{Outcome, Plan, Write};
pub use session::Session;
pub use view::{Node, Read, View};

#[cfg(test)]
mod tests;
