//! What other threads can see of a worker thread, which runs a share of the connections.

use crate::process::waker_queue::WakerQueue;
use crate::status::counters::ThreadCounters;
use crate::status::usage::RequestPathSamples;
use std::ops::Deref;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// The part of a worker's state that other threads can access. Its alignment prevents false sharing
/// between the counters of different workers.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(crate) struct WorkerSharedState {
    /// Makes the worker drive the member, because the inbox has pending work.
    pub(crate) drive_requested: Notify,
    /// Stops the thread.
    pub(crate) stop_requested: Notify,
    /// The worker's connections that have new output and have not been woken yet.
    pub(crate) waker_queue: WakerQueue,
    /// The counters of the worker's connections.
    pub(crate) counters: Mutex<ThreadCounters>,
    /// The paths of sampled requests. No other lock is taken while this one is held.
    pub(crate) samples: Mutex<RequestPathSamples>,
    /// The number of the worker's connections, including those being handed to it.
    open: AtomicUsize,
}

impl WorkerSharedState {
    /// The number of the worker's connections. If another worker has accepted a connection for this
    /// worker, that connection counts immediately.
    pub(crate) fn open_connections(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }
}

/// Counts one connection toward its worker until dropped.
pub(crate) struct ConnectionCountGuard(Arc<WorkerSharedState>);

impl ConnectionCountGuard {
    /// Counts one more connection for `worker`.
    pub(crate) fn acquire(worker: &Arc<WorkerSharedState>) -> ConnectionCountGuard {
        worker.open.fetch_add(1, Ordering::Relaxed);
        ConnectionCountGuard(Arc::clone(worker))
    }
}

impl Deref for ConnectionCountGuard {
    type Target = Arc<WorkerSharedState>;

    fn deref(&self) -> &Arc<WorkerSharedState> {
        &self.0
    }
}

impl Drop for ConnectionCountGuard {
    fn drop(&mut self) {
        let open = self.0.open.fetch_sub(1, Ordering::Relaxed);
        assert!(open > 0, "each guard has counted its connection");
    }
}
