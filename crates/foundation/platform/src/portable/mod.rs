//! The implementations for any Unix system. The module `linux` documents the items, and this module
//! only the differences.

#![allow(missing_docs, reason = "the module `linux` documents the same items")]

mod files;
mod pollers;
mod processes;
mod sockets;

pub use files::*;
pub use pollers::*;
pub use processes::*;
pub use sockets::*;
