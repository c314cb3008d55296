//! Tests of links over loopback, between two [`PeerLinks`] or between one and a bare socket.

mod encrypted;
mod host;
pub(super) mod links;
mod logins;
mod names;
mod ports;
mod probes;
