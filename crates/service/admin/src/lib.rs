//! Answers by HTTP what a running server knows: admin commands, health and metrics.
//!
//! [`Site::open`] opens the ports of a configuration. That comes before the server's start, since a
//! recovery may take long and orchestrators ask meanwhile; [`Site::started`] then says which server
//! is meant.
//!
//! Guarantee: no request holds a lock of the server while it makes text, waits for a client or for
//! the disk.

mod access;
mod answer;
mod commands;
mod health;
mod json;
mod limiter;
mod prometheus;
mod routes;
mod site;
mod subject;
mod transfer;

pub use site::{Site, SiteError, check};
pub use subject::About;
