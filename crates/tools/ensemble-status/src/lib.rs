//! Polls the members of an ensemble, and decides whether it is healthy and which members may stop.
//!
//! 1. `probe` asks one member, at an address from `endpoints`, for a [`MemberPollReport`].
//! 2. `monitor` keeps the reports of all members, and their history.
//! 3. `verdict` derives the health, the problems and the advice from them, without any I/O.
//!
//! The web console polls with an [`EnsembleMonitor`], and shows its [`Overview`]. `quorate ensemble`
//! calls [`StatusPorts::poll_status`], and prints the [`EnsembleStatus`].
//!
//! # Invariants
//!
//! - A poll changes no znode.
//! - The crate connects only to the addresses that it is given, never to one from a response.

mod endpoints;
mod monitor;
mod overview;
mod probe;
mod survey;
mod top;
mod verdict;

pub use endpoints::{EnsembleEndpoints, FourLetterResponse, ServerEndpoint};
pub use monitor::{EnsembleMonitor, POLL_INTERVAL};
pub use overview::{Election, Health, Member, MemberSample, Overview, Role};
pub use probe::{MemberPollReport, fuzz_parsers, poll_member};
pub use survey::{MemberStatusSource, StatusPorts};
pub use verdict::{EnsembleStatus, LinkState, MemberLink, MemberState};

/// Locks state that no panic can leave inconsistent.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
