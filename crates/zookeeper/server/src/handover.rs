//! How the server's threads pass the member's work to each other.
//!
//! | thread | what it does |
//! |---|---|
//! | `worker-N` | serves connections, and drives the member while commits are fast |
//! | `slow-disk` | drives the member while commits are slow |
//! | `log-sync` | runs a commit while the member prepares the next |
//! | `standby-worker` | serves the connections of a worker that is blocked in a round |
//!
//! The simulator has no threads, so it runs none of this. Instead, the tests compile these modules
//! a second time with the primitives of `shuttle`, which controls how the threads interleave. The
//! modules must therefore take every lock, atomic and timer from `primitives`.

pub(crate) mod commit_thread;
mod helper_thread;
pub(crate) mod mailbox;
pub(crate) mod scheduler;
mod standby;

mod primitives {
    pub(super) use std::thread::park_timeout;
    pub(super) use std::{sync, thread};
    pub(super) use tokio::sync::Notify;
}

#[cfg(test)]
mod tests;
