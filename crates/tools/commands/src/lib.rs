//! The commands of `quorate` that work on a running ensemble or on its files, one module each.

pub mod backup;
mod connect;
pub mod group;
pub mod inspect;
pub mod lock;
pub mod shell;
#[cfg(feature = "transactions")]
pub mod tx;
