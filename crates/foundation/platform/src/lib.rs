//! The system calls that differ between Linux and other Unix systems.
//!
//! The modules `linux` and `portable` have the same items, and `linux` documents them. The feature
//! `portable` selects the second module on Linux too, so that the tests can run it there.
//!
//! Syncs are not in this crate: on macOS, the standard library's `sync_data` and `sync_all` use
//! `F_FULLFSYNC`, which also flushes the drive's cache. A plain `fsync` would not.
//!
//! # Invariants
//! - No other crate of the binary makes a system call that only Linux has.
//! - Where the portable implementation gives a weaker guarantee, it returns an error, or a constant
//!   lets the caller tell the user.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
mod portable;
#[cfg(test)]
mod tests;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub use linux::*;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub use portable::*;

use rustix::process::{Pid, Resource, Rlimit, getrlimit, setrlimit};
use std::io;

/// What a [`DatagramPoller`] watches a descriptor for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interest {
    /// Data to read.
    Readable,
    /// A pending error, on a socket that receives no data.
    Errors,
}

/// A change in the state of a socket, as a [`StreamPoller`] reports it.
#[derive(Clone, Copy, Debug)]
pub struct StreamEvent {
    /// The token with which the socket was registered.
    pub token: u64,
    /// Whether a read would not block.
    pub readable: bool,
    /// Whether a write would not block.
    pub writable: bool,
    /// Whether the peer has closed the connection, or the connection has failed.
    pub is_closed: bool,
}

/// The memory of a process, in bytes. Where the system does not report a value, the field repeats
/// `resident`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessMemory {
    /// The memory in RAM.
    pub resident: u64,
    /// The highest value that `resident` has had.
    pub resident_peak: u64,
    /// The part of `resident` that no file backs, and that the kernel therefore cannot drop.
    pub anonymous: u64,
    /// The private writable mappings, to which `ulimit -d` applies.
    pub mapped_data: u64,
}

/// The memory of the machine, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct MachineMemory {
    /// All RAM.
    pub total: u64,
    /// What programs could allocate without swapping.
    pub available: u64,
}

/// A row of the process table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessEntry {
    /// The process.
    pub pid: Pid,
    /// Its parent.
    pub parent: Option<Pid>,
    /// The start time, in an unspecified unit. It distinguishes processes that had the same pid.
    pub started: u64,
}

/// The name of this host, as `uname -n` prints it.
#[must_use]
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Raises the open file limit as far as the system allows.
///
/// # Errors
/// If the system refuses every higher limit.
pub fn raise_file_limit() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let set = |current| setrlimit(Resource::Nofile, Rlimit { current, ..limit });
    let Err(error) = set(limit.maximum) else { return Ok(()) };
    // macOS reports no hard limit, but refuses values above `kern.maxfilesperproc`.
    let mut lower = (8..=20).rev().map(|exponent| Some(1 << exponent));
    let is_raised = lower.any(|count| count > limit.current && set(count).is_ok());
    if is_raised { Ok(()) } else { Err(error.into()) }
}
