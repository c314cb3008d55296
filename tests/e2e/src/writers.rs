//! Clients that write one node in a loop. Each connects to one member and reconnects immediately
//! after an error. They record when each write was scheduled and when it was acknowledged.

use crate::ensemble::Ensemble;
use crate::play::Client;
use crate::program::{ConnectParams, Request, RequestField};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// The interval between connection attempts, and between checks of the clients' progress.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// When an acknowledged write was scheduled, and when it was acknowledged.
pub type WriteTiming = (Instant, Instant);

/// When a writer sends its next write.
#[derive(Clone, Copy, Debug)]
pub enum WritePace {
    /// As soon as the previous write is acknowledged.
    AtOnce,
    /// This long after the previous write was scheduled, whether or not that write has been
    /// acknowledged.
    Every(Duration),
}

/// A client that writes until it is stopped. It runs on a thread of its own.
#[derive(Debug)]
pub struct LoopingWriter {
    written: Arc<Mutex<Vec<WriteTiming>>>,
    ended: Arc<AtomicBool>,
}

impl LoopingWriter {
    /// Repeatedly sets the data of the node at `path` through member `n`, until `stop` is set.
    #[must_use]
    pub fn start(
        ensemble: &Ensemble,
        n: usize,
        path: &'static str,
        pace: WritePace,
        stop: Arc<AtomicBool>,
    ) -> LoopingWriter {
        let (address, namespace) = (ensemble.address(n), ensemble.namespace(n).cloned());
        let writer = LoopingWriter { written: Arc::default(), ended: Arc::default() };
        let (written, ended) = (Arc::clone(&writer.written), Arc::clone(&writer.ended));
        thread::spawn(move || {
            if namespace.is_none_or(|namespace| namespace.enter().is_ok()) {
                write_loop(address, path, pace, &stop, &written);
            }
            ended.store(true, Ordering::SeqCst);
        });
        writer
    }

    /// Waits until the thread has exited. The thread checks the stop flag before each write.
    pub fn join_thread(&self) {
        while !self.ended.load(Ordering::SeqCst) {
            thread::sleep(RETRY_INTERVAL);
        }
    }

    /// The acknowledged writes so far, in order.
    pub fn acknowledged_writes(&self) -> MutexGuard<'_, Vec<WriteTiming>> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The time from `at` to the acknowledgement of the first write scheduled after `at`, or `None`
    /// if there is no such write yet.
    #[must_use]
    pub fn recovery_time(&self, at: Instant) -> Option<Duration> {
        let written = self.acknowledged_writes();
        // The list is ordered by due time, so the writes before this index were due earlier.
        let first = written.partition_point(|(due, _)| *due < at);
        written.get(first).map(|(_, acknowledged)| acknowledged.duration_since(at))
    }

    /// The longest time between two acknowledged writes, from `at` on.
    #[must_use]
    pub fn longest_wait(&self, at: Instant) -> Option<Duration> {
        let written = self.acknowledged_writes();
        let first = written.partition_point(|(_, acknowledged)| *acknowledged < at);
        let after = &written[first.saturating_sub(1)..];
        after.windows(2).map(|pair| pair[1].1.duration_since(pair[0].1)).max()
    }

    /// The latency of each acknowledged write that was scheduled between `from` and `to`.
    #[must_use]
    pub fn latencies(&self, from: Instant, to: Instant) -> Vec<Duration> {
        let written = self.acknowledged_writes();
        let first = written.partition_point(|(due, _)| *due < from);
        let end = written.partition_point(|(due, _)| *due < to);
        written[first..end].iter().map(|(due, end)| end.duration_since(*due)).collect()
    }
}

fn write_loop(
    address: SocketAddr,
    path: &str,
    pace: WritePace,
    stop: &AtomicBool,
    written: &Mutex<Vec<WriteTiming>>,
) {
    let mut client = Client::default();
    let mut due = Instant::now();
    while !stop.load(Ordering::SeqCst) {
        if !client.is_connected() {
            let resumes_session = client.session.is_some();
            let params = ConnectParams { resumes_session, ..ConnectParams::new_session() };
            let _ = client.connect(address, &params, &[]);
            if !client.is_connected() {
                thread::sleep(RETRY_INTERVAL);
                continue;
            }
        }
        match pace {
            WritePace::AtOnce => due = Instant::now(),
            WritePace::Every(_) => thread::sleep(due.saturating_duration_since(Instant::now())),
        }
        let set = Request::set_data(path, RequestField::Bytes(vec![b'x'; 100]), -1);
        if client.call(set).is_ok_and(|(header, _)| header.err == 0) {
            let entry = (due, Instant::now());
            written.lock().unwrap_or_else(PoisonError::into_inner).push(entry);
        }
        if let WritePace::Every(interval) = pace {
            due += interval;
        }
    }
}
