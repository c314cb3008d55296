//! What the server needs of its process: clocks, locks, threads, memory and entropy.

mod cgroup;
pub(crate) mod clock;
pub(crate) mod container;
pub(crate) mod environment;
pub(crate) mod failure;
pub(crate) mod fairness;
pub(crate) mod log_limiter;
pub(crate) mod memory;
pub(crate) mod periodic;
pub(crate) mod sync;
pub(crate) mod waker_queue;

use base::Rng;
use std::io;
use tokio::runtime::{Builder, Runtime};

/// Creates a worker's runtime. Tasks can be spawned on it immediately, but run only once the worker
/// is started.
pub(crate) fn build_worker_runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_io().enable_time().build()
}

/// A random number generator that is seeded by the operating system.
pub(crate) fn seeded_rng() -> io::Result<Rng> {
    getrandom::u64().map(Rng::new).map_err(io::Error::other)
}
