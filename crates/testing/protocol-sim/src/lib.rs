//! Simulators that run one protocol without the server around it.

pub mod commit;
pub mod engines;
pub mod gossip;
pub mod synod;
