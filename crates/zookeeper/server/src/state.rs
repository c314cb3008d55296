//! The state that the member and the client connections share, and its limits.

pub(crate) mod connection_table;
pub(crate) mod handshakes;
pub(crate) mod limits;
pub(crate) mod ports;
pub(crate) mod rate_limits;
pub(crate) mod shared;
