//! The HTTP endpoints of a server: admin commands, health probes and metrics.
//!
//! [`Site::open`] opens the configured ports. Call it before the server starts, because recovery
//! can take a long time and orchestrators probe in the meantime. [`Site::started`] then attaches
//! the running server.
//!
//! # Invariants
//!
//! - A request never holds a server lock while formatting text or while waiting for a client or the
//!   disk.

mod access;
mod answer;
mod clients;
mod commands;
mod health;
mod json;
mod limiter;
mod prometheus;
mod routes;
mod site;
mod subject;
mod transfer;

pub(crate) use site::{Site, check};
pub(crate) use subject::About;
