//! The load generator: builds requests from a plan, sends them, and counts the replies.

pub mod keys;
pub mod pace;
pub mod plan;
pub mod scan;
pub mod template;

pub(crate) mod channel;
pub(crate) mod connection;
pub(crate) mod login;
mod session;
pub(crate) mod tally;
pub(crate) mod traffic;
pub(crate) mod worker;
