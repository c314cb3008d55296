//! The limits that protect the server from its clients: the number of connections, the rate of new
//! sessions, and the total memory of large requests. The submodules limit what connections hold.

mod abandoned;
pub(crate) mod buffers;
mod resources;

pub(crate) use resources::ResourceLimits;

use crate::process::clock::Clock;
use crate::process::sync::lock;
use crate::settings::Settings;
use crate::status::counters::ThreadCounters;
use abandoned::AbandonedSessions;
use base::{Rng, Time};
use keeper::ConnectThrottle;
use rustix::process::{Resource, getrlimit};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// The limits and their current usage.
#[derive(Debug)]
pub(crate) struct AdmissionLimits {
    /// The maximum number of connections per address (`maxClientCnxns`); `None` for no limit.
    per_address_max: Option<u32>,
    /// The maximum total number of connections: see [`connections_max`].
    connections_max: Option<u32>,
    /// The size in bytes above which a request counts as large; `None` if no request does.
    large_threshold: Option<usize>,
    /// The maximum total size of large requests in flight, in bytes.
    large_max: u64,
    by_address: Mutex<BTreeMap<IpAddr, u32>>,
    open: AtomicUsize,
    large_request_bytes: AtomicU64,
    throttle: Mutex<ConnectThrottle>,
    pub(crate) abandoned: Mutex<AbandonedSessions>,
    /// Counters for threads other than workers, and for connections that have no worker yet.
    pub(crate) counters: Mutex<ThreadCounters>,
}

/// Why a connection is closed as soon as it is accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionRejection {
    /// Too many connections from the client's address. Holds the limit.
    PerAddress(u32),
    /// Too many connections in total. Holds the limit.
    Total(u32),
}

impl AdmissionLimits {
    /// Creates the limits for a server with `workers` workers.
    pub(crate) fn new(
        settings: &Settings,
        workers: usize,
        clock: Clock,
        rng: Rng,
    ) -> AdmissionLimits {
        let limits = &settings.config.limits;
        AdmissionLimits {
            per_address_max: limits.connections_per_address,
            connections_max: connections_max(
                limits.connections,
                getrlimit(Resource::Nofile).current,
                workers,
            ),
            large_threshold: limits.large_request_threshold_bytes.map(|bytes| bytes as usize),
            large_max: u64::from(limits.large_requests_max_bytes),
            by_address: Mutex::default(),
            open: AtomicUsize::new(0),
            large_request_bytes: AtomicU64::new(0),
            throttle: Mutex::new(ConnectThrottle::new(
                settings.throttle_config(),
                clock.now(),
                rng,
            )),
            abandoned: Mutex::default(),
            counters: Mutex::default(),
        }
    }

    /// Counts a new connection, unless that would exceed a limit. The caller must call
    /// [`AdmissionLimits::remove_connection`] for each admitted connection.
    pub(crate) fn add_connection(&self, address: IpAddr) -> Result<(), ConnectionRejection> {
        let mut by_address = lock(&self.by_address);
        let open = self.open.load(Ordering::Relaxed);
        if let Some(max) = self.connections_max
            && open >= max as usize
        {
            return Err(ConnectionRejection::Total(max));
        }
        let count = by_address.entry(address).or_default();
        if let Some(max) = self.per_address_max
            && *count >= max
        {
            return Err(ConnectionRejection::PerAddress(max));
        }
        *count += 1;
        self.open.store(open + 1, Ordering::Relaxed);
        Ok(())
    }

    /// Stops counting a connection.
    pub(crate) fn remove_connection(&self, address: IpAddr) {
        let mut by_address = lock(&self.by_address);
        self.open.fetch_sub(1, Ordering::Relaxed);
        if let Some(count) = by_address.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                by_address.remove(&address);
            }
        }
    }

    /// The number of open connections.
    pub(crate) fn open_connections(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// Admits a request of `size` bytes. Returns the number of bytes counted as large, which the
    /// caller must release with [`AdmissionLimits::release_large_requests`].
    ///
    /// # Errors
    /// If the request would exceed the limit for large requests in flight.
    pub(crate) fn admit_large_request(&self, size: usize) -> Result<u64, ()> {
        if self.large_threshold.is_none_or(|threshold| size <= threshold) {
            return Ok(0);
        }
        let size = size as u64;
        let before = self.large_request_bytes.fetch_add(size, Ordering::Relaxed);
        if before.saturating_add(size) > self.large_max {
            self.large_request_bytes.fetch_sub(size, Ordering::Relaxed);
            return Err(());
        }
        Ok(size)
    }

    /// Releases the bytes of completed large requests.
    pub(crate) fn release_large_requests(&self, size: u64) {
        if size > 0 {
            self.large_request_bytes.fetch_sub(size, Ordering::Relaxed);
        }
    }

    /// Whether the throttle admits a connect request that costs `tokens`.
    pub(crate) fn admit_session(&self, now: Time, tokens: u32) -> bool {
        lock(&self.throttle).admit(now, tokens)
    }

    /// The probability with which the throttle now refuses a connect request.
    pub(crate) fn drop_probability(&self) -> f64 {
        lock(&self.throttle).drop_probability()
    }
}

/// The configured connection limit, lowered if the limit on open files allows fewer connections.
/// Without this cap, a flood of connections could use up the file descriptors that the journal and
/// snapshots need.
pub(crate) fn connections_max(
    configured: Option<u32>,
    files: Option<u64>,
    workers: usize,
) -> Option<u32> {
    let room = files.map(|files| {
        let left = files.saturating_sub(FILES_PER_WORKER * workers as u64);
        left - FILES_RESERVED.min(left / 2)
    });
    let room = room.map(|room| u32::try_from(room).unwrap_or(u32::MAX));
    configured.into_iter().chain(room).min()
}

/// File descriptors reserved for everything except connections and workers: logs, snapshots,
/// listener, links, four-letter words.
const FILES_RESERVED: u64 = 64;
/// File descriptors that a worker's runtime holds: its event queues and its waker.
const FILES_PER_WORKER: u64 = 4;

#[cfg(test)]
mod tests {
    use super::connections_max;

    #[test]
    fn connections_leave_the_files_that_workers_and_the_journal_need() {
        assert_eq!(connections_max(None, None, 8), None);
        assert_eq!(connections_max(Some(100), Some(1024), 2), Some(100));
        assert_eq!(connections_max(None, Some(1024), 2), Some(1024 - 8 - 64));
        assert_eq!(connections_max(None, Some(256), 24), Some(256 - 96 - 64));
        // If only a few descriptors remain after the workers have theirs, half of the remainder
        // goes to connections and half to the reserve.
        assert_eq!(connections_max(None, Some(128), 24), Some(16));
        assert_eq!(connections_max(None, Some(64), 24), Some(0));
    }
}
