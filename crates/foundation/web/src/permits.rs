//! The fixed number of connection slots ("seats") of a port.
//!
//! When all seats are taken, a new connection evicts the connection that has been idle longest. So
//! clients that open connections and send nothing cannot lock out other clients.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The seats of one port.
#[derive(Debug)]
pub(crate) struct ConnectionLimiter {
    max: usize,
    holders: Mutex<PermitHolders>,
    began: Instant,
}

/// The connections that hold a permit, keyed by the memory address of their `ConnectionActivity`. A
/// map keeps removal fast when thousands of connections close at once.
type PermitHolders = BTreeMap<usize, Arc<ConnectionActivity>>;

/// The activity of one connection.
#[derive(Debug)]
pub(crate) struct ConnectionActivity {
    began: Instant,
    /// The time of the last traffic, in milliseconds after `began`.
    last_ms: AtomicU64,
    /// The number of requests in progress.
    requests_in_progress: AtomicU32,
    eviction: Notify,
}

/// The permit of one connection. It is released on drop.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    limiter: Arc<ConnectionLimiter>,
    activity: Arc<ConnectionActivity>,
}

/// Marks a request as in progress until dropped.
#[derive(Debug)]
pub(crate) struct RequestInProgressGuard(Arc<ConnectionActivity>);

impl ConnectionLimiter {
    pub(crate) fn new(max: usize) -> ConnectionLimiter {
        ConnectionLimiter { max, holders: Mutex::default(), began: Instant::now() }
    }

    /// Takes a permit, evicting an idle connection if necessary. `None` if all connections are
    /// busy.
    pub(crate) fn acquire(self: &Arc<ConnectionLimiter>) -> Option<ConnectionPermit> {
        let mut taken = self.lock_holders();
        if taken.len() >= self.max {
            let silent = taken.iter().filter(|(_, place)| place.is_idle());
            let (&key, _) =
                silent.min_by_key(|(_, place)| place.last_ms.load(Ordering::Relaxed))?;
            taken.remove(&key)?.eviction.notify_one();
        }
        let activity = Arc::new(ConnectionActivity {
            began: self.began,
            last_ms: AtomicU64::default(),
            requests_in_progress: AtomicU32::default(),
            eviction: Notify::new(),
        });
        activity.record_traffic();
        taken.insert(Arc::as_ptr(&activity).addr(), Arc::clone(&activity));
        Some(ConnectionPermit { limiter: Arc::clone(self), activity })
    }

    fn lock_holders(&self) -> MutexGuard<'_, PermitHolders> {
        self.holders.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ConnectionActivity {
    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Records that bytes were transferred.
    pub(crate) fn record_traffic(&self) {
        self.last_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    /// Records that a request is in progress. A connection with a request in progress is not
    /// evicted.
    pub(crate) fn begin_request(self: &Arc<ConnectionActivity>) -> RequestInProgressGuard {
        self.requests_in_progress.fetch_add(1, Ordering::Relaxed);
        RequestInProgressGuard(Arc::clone(self))
    }

    fn is_idle(&self) -> bool {
        let since = self.now_ms().saturating_sub(self.last_ms.load(Ordering::Relaxed));
        self.requests_in_progress.load(Ordering::Relaxed) == 0
            && u128::from(since) >= SILENT_MIN.as_millis()
    }
}

impl ConnectionPermit {
    /// Waits until this connection is evicted.
    pub(crate) async fn evicted(&self) {
        self.activity.eviction.notified().await;
    }

    pub(crate) fn activity(&self) -> Arc<ConnectionActivity> {
        Arc::clone(&self.activity)
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.limiter.lock_holders().remove(&Arc::as_ptr(&self.activity).addr());
    }
}

impl Drop for RequestInProgressGuard {
    fn drop(&mut self) {
        self.0.requests_in_progress.fetch_sub(1, Ordering::Relaxed);
        self.0.record_traffic();
    }
}

/// The minimum idle time before a connection can be evicted. A client that has just connected needs
/// time to send its request.
const SILENT_MIN: Duration = Duration::from_millis(250);
