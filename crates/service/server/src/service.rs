//! The running service: everything that its threads share, and the lock by which one of them drives
//! the member.
//!
//! A thread that brings work only tries that lock. If another thread has it, that one takes the new
//! work too, so no worker ever waits for another one's round.

use crate::clock::Clock;
use crate::connection::Handshakes;
use crate::counters::Counters;
use crate::driver::{Deadline, Driver, Pace};
use crate::failure::Failure;
use crate::hub::Hub;
use crate::inbox::Inbox;
use crate::journalist::Journalist;
use crate::limits::Limits;
use crate::listener::{self, Port};
use crate::peers::PeerTls;
use crate::published::Published;
use crate::reads::Reads;
use crate::relief::{Absences, Relief};
use crate::settings::Settings;
use crate::snapshots::Snapshots;
use crate::standing::Standing;
use crate::sync::{StopOnPanic, lock, must};
use crate::wakes::Wakes;
use config::Speaks;
use four_letter_words::Mode;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, TryLockError};
use std::time::Duration;
use tokio::sync::Notify;
use wire::quorum::Address;

/// The service. Its alignment keeps it on cache lines of its own: every worker reads it all the
/// time, and should not have to wait because something else beside it in memory is written.
#[repr(align(128))]
pub(crate) struct Service {
    pub(crate) clock: Clock,
    pub(crate) settings: Settings,
    pub(crate) hub: Arc<Hub>,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) driver: Mutex<Driver>,
    pub(crate) published: Arc<Published>,
    pub(crate) journalist: Journalist,
    pub(crate) relief: Relief,
    pub(crate) deadline: Deadline,
    /// Wakes the task that keeps the member's time: the deadline is earlier than before, or the
    /// expiry that the task reported has been handled.
    pub(crate) earlier: Notify,
    /// The ports for clients: the main one, and perhaps one for TLS beside it.
    pub(crate) ports: Vec<Port>,
    /// The TLS handshakes of clients; `None` if no port speaks TLS.
    pub(crate) handshakes: Option<Handshakes>,
    /// `None` if no connection between members uses TLS.
    pub(crate) peer_tls: Option<Arc<PeerTls>>,
    pub(crate) limits: Limits,
    pub(crate) snapshots: Snapshots,
    pub(crate) reads: Reads,
    /// Why the server has to be stopped, if the member cannot go on.
    pub(crate) failure: Failure,
    pub(crate) workers: Vec<Arc<Worker>>,
    /// Whether the server is being stopped: then no more requests are read.
    pub(crate) stopping: AtomicBool,
    /// What `gtmk` shows and `stmk` sets, without any other effect.
    pub(crate) trace_mask: AtomicI64,
}

/// A worker, as other threads see it. Its alignment keeps what one worker counts off the cache
/// lines that other workers need.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(crate) struct Worker {
    /// Makes the worker drive the member, because something waits in the inbox.
    pub(crate) kick: Notify,
    /// Ends the thread.
    pub(crate) end: Notify,
    /// Whether it has left its connections to drive the member.
    pub(crate) absences: Absences,
    /// Its connections that have new output, until it wakes them.
    pub(crate) wakes: Wakes,
    /// What its connections count.
    pub(crate) counters: Mutex<Counters>,
    /// How many connections it has, with those on their way to it.
    open: AtomicUsize,
}

impl Worker {
    /// How many connections it has. Those that were accepted for it elsewhere count at once.
    pub(crate) fn open(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }
}

/// One connection's share in its worker's count, until this is dropped.
pub(crate) struct Seat(Arc<Worker>);

impl Seat {
    /// Counts one more connection for `worker`.
    pub(crate) fn take(worker: &Arc<Worker>) -> Seat {
        worker.open.fetch_add(1, Ordering::Relaxed);
        Seat(Arc::clone(worker))
    }
}

impl Deref for Seat {
    type Target = Arc<Worker>;

    fn deref(&self) -> &Arc<Worker> {
        &self.0
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Service {
    /// Whether the server is being stopped.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// Drives the member for one round, unless another thread does so already. Returns whether
    /// something waits now, so that the caller has to drive again.
    ///
    /// No work is forgotten: a thread that found the lock taken has put its work into the inbox
    /// before, and the thread that had the lock looks there after it has released it.
    pub(crate) fn drive(self: &Arc<Self>, pace: Pace) -> bool {
        let mut driver = match self.driver.try_lock() {
            Ok(driver) => driver,
            Err(TryLockError::WouldBlock) => return false,
            Err(TryLockError::Poisoned(poisoned)) => must(Err(poisoned)),
        };
        self.round(&mut driver, pace);
        let has_more = driver.has_more();
        drop(driver);
        // A thread that found the lock taken has left its work in the inbox.
        has_more || self.inbox.is_pending()
    }

    /// Whether the journalist should drive the next round. A worker that waits for a slow disk
    /// serves nobody meanwhile, and with many connections there is always one that needs it.
    pub(crate) fn disk_is_slow(&self) -> bool {
        let commit = self.published.commit();
        commit > SLOW_COMMIT || (commit > MEDIUM_COMMIT && self.limits.open() > CONNECTIONS_FEW)
    }

    /// Drives the member until nothing waits, and waits for the thread that drives it now. For
    /// starts, stops and tests.
    pub(crate) fn settle(self: &Arc<Self>) {
        loop {
            let mut driver = lock(&self.driver);
            self.round(&mut driver, Pace::Whole);
            let has_more = driver.has_more();
            drop(driver);
            if !self.inbox.is_pending() {
                return self.leave_to_worker(has_more);
            }
        }
    }

    /// Gives access to the driver, after the round that is under way: that may take as long as the
    /// disk does.
    pub(crate) fn look<R>(&self, look: impl FnOnce(&mut Driver) -> R) -> R {
        let mut driver = lock(&self.driver);
        let result = look(&mut driver);
        let has_more = driver.has_more();
        drop(driver);
        self.leave_to_worker(has_more);
        result
    }

    /// Lets some time pass at once, and does what is due then.
    pub(crate) fn skip(self: &Arc<Self>, time: Duration) {
        // No round may see the jump, or it takes it for a time in which it could not read.
        self.look(|_| {
            self.clock.skip(time);
            self.hub.hear_all(self.clock.now());
        });
        self.inbox.timer_expired();
        self.settle();
    }

    /// Has a worker drive the member if something waits in the inbox, or the journal `has_more`. A
    /// thread that wanted to drive while we had the driver locked has left both to us.
    fn leave_to_worker(&self, has_more: bool) {
        if has_more || self.inbox.is_pending() {
            self.workers.iter().take(1).for_each(|worker| worker.kick.notify_one());
        }
    }

    /// What this server is for its clients, as `srvr` shows it; `None` while it serves nobody.
    pub(crate) fn mode(&self) -> Option<Mode> {
        let Some(ensemble) = &self.settings.config.ensemble else {
            return Some(Mode::Standalone);
        };
        self.published.standing()?.mode(ensemble.leader_serves)
    }

    /// The member's role and progress in its ensemble, as fresh as they can be had without waiting
    /// for the disk; `None` on a server alone.
    pub(crate) fn standing(&self) -> Option<Arc<Standing>> {
        if let Ok(mut driver) = self.driver.try_lock() {
            driver.publish();
            let has_more = driver.has_more();
            drop(driver);
            self.leave_to_worker(has_more);
        }
        self.published.standing()
    }

    fn round(self: &Arc<Self>, driver: &mut Driver, pace: Pace) {
        let _stop = StopOnPanic("the member panicked");
        let timer = driver.round(&self.inbox, pace);
        if driver.take_snapshot_due() {
            self.snapshots.start(self);
        }
        if let Some(address) = driver.take_client_address() {
            self.move_to(&address);
        }
        for read in driver.take_reads_due() {
            self.reads.start(self, read);
        }
        if self.deadline.set(driver.deadline()) || timer {
            self.earlier.notify_one();
        }
    }

    /// Accepts clients at another address from now on. Existing connections stay.
    fn move_to(&self, address: &Address) {
        // A server that serves by TLS alone has no other port.
        let Some(port) = self.ports.first().filter(|port| port.speaks != Speaks::Tls) else {
            return;
        };
        let host = Some(address.host.clone()).filter(|_| !address.is_wildcard());
        let mut listen = self.settings.config.listen.clone();
        (listen.address, listen.port) = (host, address.port);
        match listener::bind(&listen) {
            Ok(listener) => {
                tracing::info!(%address, "now accepting clients at a new address");
                port.move_to(listener);
            }
            Err(error) => tracing::error!(
                %address, %error,
                "cannot serve clients at the new address, still using the old one: restart the \
                 server"
            ),
        }
    }

    pub(crate) fn handshakes_under_way(&self) -> usize {
        self.handshakes.as_ref().map_or(0, Handshakes::under_way)
    }

    /// The sum of what all threads have counted. Each lock is held for a copy only: the threads
    /// need it for every request.
    pub(crate) fn counters(&self) -> Counters {
        let mut all = self.published.counters(|counters| counters.clone());
        let of_watches = lock(&self.hub.watches).metrics().clone();
        all.metrics.merge(&of_watches);
        let workers = self.workers.iter().map(|worker| &worker.counters);
        for block in [&self.hub.counters, &self.limits.counters].into_iter().chain(workers) {
            let block = lock(block).clone();
            all.merge(&block);
        }
        all
    }

    /// Sets all counters back, as `srst` asks.
    pub(crate) fn reset_counters(&self) {
        self.published.counters(|counters| *counters = Counters::default());
        *lock(&self.hub.counters) = Counters::default();
        *lock(&self.hub.watches).metrics() = metrics::Metrics::default();
        *lock(&self.limits.counters) = Counters::default();
        for worker in &self.workers {
            *lock(&worker.counters) = Counters::default();
        }
    }
}

/// While commits take longer than this, the journalist drives the member, and no worker.
const SLOW_COMMIT: Duration = Duration::from_millis(5);
/// The same limit for a server with more than a few connections. To wake another thread costs far
/// less than this.
const MEDIUM_COMMIT: Duration = Duration::from_micros(300);
/// Up to this many connections usually all wait for the same commit, so a worker that waits for it,
/// too, keeps nobody waiting.
const CONNECTIONS_FEW: usize = 4;
