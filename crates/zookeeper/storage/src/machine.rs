//! The local disk: [`Disk`](crate::Disk) on the real file system, and the lock that gives one
//! process exclusive use of a data directory.
//!
//! This is the only module that opens real files. The rest of the crate works on any disk,
//! including the simulated one.

#![allow(clippy::disallowed_types, clippy::disallowed_methods)] // real file I/O

mod disk;
mod lock;
mod owner;
#[cfg(test)]
mod tests;

pub use disk::{StdDisk, StdFile, first_dir_sync_failure};
pub use lock::{DirLock, LockError};
