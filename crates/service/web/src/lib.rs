//! The one HTTP stack: opens ports with limits, and serves routes on them.
//!
//! [`Web`] has threads of its own for all ports, so no HTTP request ever holds up a worker of the
//! server. A handler that waits for a disk, or computes for long, belongs into [`blocking`]. Many small
//! reads are for an [`Express`].
//!
//! No request reaches a route before it has passed the port's [`Access`]. [`PortFlags`] and
//! [`ClientFlags`] give every command the same flags for TLS and tokens.
//!
//! Guarantee: memory is bounded, whatever clients do. A port has a fixed number of connections, and
//! a new client gets the place of the one that has been silent for longest. Headers have to come in
//! time, and a client has to take its answer.

mod access;
mod body;
mod client;
mod connection;
mod express;
mod flags;
mod listener;
mod seats;
mod timed;
mod tokens;
mod web;

#[cfg(test)]
mod tests;

pub use access::Access;
pub use axum::http;
pub use body::{Download, TooLarge, Upload, collect};
pub use client::{Client, ClientError, Received};
pub use connection::Peer;
pub use express::{Express, Reply};
pub use flags::{ClientFlags, PortFlags, ProtectionError};
pub use listener::{OpenError, Port, Speaks};
pub use tokens::{TokenError, Tokens};
pub use web::{Web, blocking};
