//! The implementations for Linux.

mod files;
mod memory;
mod pollers;
mod processes;
mod sockets;

pub use files::*;
pub use memory::*;
pub use pollers::*;
pub use processes::*;
pub use sockets::*;
