//! The HTTP stack for all of Quorate's ports: opens ports with limits, and serves routes on them.
//!
//! [`HttpServer`] serves all ports on its own threads. A handler that waits for the disk or
//! computes for a long time belongs in [`run_blocking`].
//!
//! [`PortSecurityFlags`] and [`ClientFlags`] give every command the same flags for TLS and tokens.
//!
//! # Invariants
//!
//! - No HTTP request runs on a worker thread of the server, so no request can block a worker.
//! - No request reaches a route before it has passed the port's [`AccessRules`] checks.
//! - Memory is bounded, whatever clients do. A port has a fixed number of connection slots. When
//!   all are in use, a new client evicts the connection that has been idle longest. Clients must
//!   send their headers and read their responses within a timeout.

mod access;
mod body;
mod client;
mod connection;
mod flags;
mod listener;
pub mod pages;
mod permits;
mod pool;
pub mod services;
mod target_escaping;
mod tokens;
mod web;
mod write_timeout;

#[cfg(test)]
mod tests;

pub use access::{AccessRules, is_proxied, token_from_headers};
pub use axum::http;
pub use body::{BlockingBodyReader, BodyError, StreamingBody, read_body, read_or_discard_body};
pub use client::{Client, ClientError, PortRefusal, StreamingResponse, percent_encode};
pub use connection::RequestPeer;
pub use flags::{ClientFlags, PortSecurityError, PortSecurityFlags};
pub use listener::{OpenPortError, PortConfig, TlsMode};
pub use pool::{ConnectionIo, ConnectionPool, io_error_with_cause};
#[doc(hidden)]
pub use target_escaping::TargetEscapingReader;
pub use tokens::{TokenFile, TokenFileError};
pub use web::{HttpServer, run_blocking};
