//! Client connections, and the worker threads that accept and run them.

pub(crate) mod connection;
pub(crate) mod listener;
pub(crate) mod pacing;
pub(crate) mod threads;
