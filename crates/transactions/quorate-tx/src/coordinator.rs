//! The handle that a process has on its transactions.

use crate::ledger::Ledger;
use crate::marks::Retention;
use crate::recover::{self, Sweep};
use crate::seat::Seat;
use crate::slot::Database;
use crate::writer::Entry;
use crate::{Domain, Error, Resource, Transaction, parse_id};
use atomic_commit::Outcome;
use atomic_commit::sweep::Id;
use quorate_client::{Builder, Client};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Begins transactions, and finishes what other processes have left. A clone is the same one.
///
/// There is no server to lose: each process that uses transactions has one of these, and the ensemble
/// keeps the outcomes.
#[derive(Clone)]
pub struct Coordinator {
    pub(crate) shared: Arc<Shared>,
}

/// What the transactions of a process share.
pub(crate) struct Shared {
    pub(crate) ledger: Arc<Ledger>,
    databases: Mutex<BTreeMap<String, Arc<dyn Database>>>,
    under_way: Mutex<BTreeMap<Id, Instant>>,
    pub(crate) sweep: tokio::sync::Mutex<Sweep>,
    pub(crate) figures: Figures,
}

/// The settings of a [`Coordinator`].
#[must_use = "nothing happens before `start`"]
pub struct Setup {
    builder: Builder,
    root: String,
    label: String,
    databases: Vec<Arc<dyn Database>>,
    sweep_every: Option<Duration>,
    retention: Retention,
}

/// A coordinator's session, for a [`Resource`] that keeps its branches in the ensemble. A sweep relies
/// on reading these in the same session as the records.
#[derive(Clone, Debug)]
pub struct Session(Arc<Ledger>);

impl Session {
    /// The client of the present session, and the domain. Do not keep them: sessions are replaced.
    ///
    /// # Errors
    /// If there is no session within this time.
    pub async fn client(&self, time: Duration) -> Result<(Client, Domain), Error> {
        let seat = self.0.seat_within(time).await?;
        Ok((seat.client.with_timeout(time), seat.domain))
    }

    /// The node below which the transactions are kept.
    #[must_use]
    pub fn root(&self) -> &str {
        &self.0.root
    }

    /// The node that exists as long as this transaction can still commit. A write that checks it
    /// cannot come after a sweep has begun to finish the transaction.
    #[must_use]
    pub fn guard(&self, id: Id) -> String {
        self.0.live_path(id.epoch)
    }
}

/// Counts what has happened in this process.
#[derive(Debug, Default)]
pub struct Figures {
    /// Transactions that were begun.
    pub begun: AtomicU64,
    /// Those that have committed.
    pub committed: AtomicU64,
    /// Those that were rolled back.
    pub aborted: AtomicU64,
    /// Those whose client was told that nobody knows the outcome yet.
    pub unknown: AtomicU64,
    /// Branches of others that this process has finished.
    pub swept: AtomicU64,
}

impl Coordinator {
    /// The settings for an ensemble: `host:port,...`. Take the one that serves all processes that use
    /// the same databases.
    pub fn at(servers: &str) -> Setup {
        Coordinator::with(Client::builder(servers).session_timeout(SESSION))
    }

    /// The same with a client of your own, for TLS and logins. When a process dies, others finish its
    /// transactions after the session time-out.
    pub fn with(builder: Builder) -> Setup {
        let root = ROOT.to_owned();
        let label = format!("process {}", std::process::id());
        let (sweep_every, retention) =
            (Some(SWEEP_EVERY), Retention { time: KEEP, is_complete: false });
        Setup { builder, root, label, databases: Vec::new(), sweep_every, retention }
    }

    /// Begins a transaction, which has to be prepared within this time. Else it is rolled back, and a
    /// database does so by itself if it has not heard from this process for as long.
    ///
    /// # Errors
    /// If there is no session at the ensemble within this time.
    pub async fn begin(&self, time: Duration) -> Result<Transaction, Error> {
        let seat = self.shared.ledger.seat_within(time).await?;
        self.shared.figures.begun.fetch_add(1, Ordering::Relaxed);
        Ok(Transaction::new(UnderWay::new(&self.shared, &seat), seat, time))
    }

    /// The decision on a transaction. `None` if it is in progress, or the ensemble does not know it:
    /// [`Coordinator::status`] tells which.
    ///
    /// # Errors
    /// If the ensemble cannot be asked.
    pub async fn outcome(&self, transaction: &str) -> Result<Option<Outcome>, Error> {
        let Some(id) = parse_id(transaction) else { return Ok(None) };
        Ok(self.status(id).await?.outcome())
    }

    /// Its session at the ensemble.
    #[must_use]
    pub fn session(&self) -> Session {
        Session(Arc::clone(&self.shared.ledger))
    }

    /// Waits until other processes can see the outcomes that this one has reported so far, or the
    /// attempt to write them has failed.
    pub async fn flush(&self) {
        let (answer, told) = tokio::sync::oneshot::channel();
        self.shared.ledger.write(Entry::Flush(answer));
        let _ = told.await;
    }

    /// One more database whose transactions are finished if their process was lost.
    pub fn add(&self, resource: &impl Resource) {
        self.shared.remember(resource);
    }

    /// The domain of all names in the databases.
    ///
    /// # Errors
    /// If there is no session at the ensemble.
    pub async fn domain(&self) -> Result<Domain, Error> {
        Ok(self.shared.ledger.seat_within(START_MAX).await?.domain)
    }

    /// Waits until this process has nothing more to do for a transaction: until all databases have
    /// committed that were away.
    pub async fn settled(&self, transaction: &str) {
        let Some(id) = parse_id(transaction) else { return };
        let mut pause = POLL;
        while self.shared.under_way().contains_key(&id) {
            tokio::time::sleep(pause).await;
            pause = (pause * 5 / 4).min(POLL_MAX);
        }
    }

    /// What the process that began a transaction says of itself, if it lives.
    ///
    /// # Errors
    /// If the ensemble cannot be asked.
    pub async fn process(&self, id: Id) -> Result<Option<String>, Error> {
        let seat = self.shared.ledger.seat().await;
        Ok(self.shared.ledger.processes(&seat.client).await?.remove(&id.epoch))
    }

    /// The age of the oldest transaction that this process has under way.
    #[must_use]
    pub fn oldest(&self) -> Option<Duration> {
        self.shared.under_way().values().min().map(Instant::elapsed)
    }

    /// Counts what has happened.
    #[must_use]
    pub fn figures(&self) -> &Figures {
        &self.shared.figures
    }

    /// Waits until nothing is under way, but not for longer than this. Then other processes may finish
    /// at once what is left.
    pub async fn close(self, time: Duration) {
        let is_idle = async {
            while !self.shared.under_way().is_empty() {
                tokio::time::sleep(POLL).await;
            }
        };
        let _ = tokio::time::timeout(time, is_idle).await;
        if let Ok(seat) = self.shared.ledger.seat_within(Duration::ZERO).await {
            seat.leave().await;
        }
    }
}

impl Setup {
    /// Keeps the records below this node. The default is `/quorate/tx`.
    pub fn root(mut self, path: &str) -> Setup {
        self.root = path.trim_end_matches('/').to_owned();
        self
    }

    /// What people see of this process.
    pub fn label(mut self, text: &str) -> Setup {
        self.label = text.to_owned();
        self
    }

    /// A database whose transactions are finished if their process was lost. Name all that any process
    /// uses; those of [`Transaction::on`] come by themselves.
    pub fn database(mut self, resource: &impl Resource) -> Setup {
        self.databases.push(Arc::new(resource.clone()));
        self
    }

    /// How often to look for what others have left behind; `None` for never. The default is every ten
    /// seconds, and whenever a process is lost.
    pub fn sweep_every(mut self, time: Option<Duration>) -> Setup {
        self.sweep_every = time;
        self
    }

    /// How long at least the ensemble keeps the outcomes of this process for [`Coordinator::status`].
    /// Each takes half a byte. The default is an hour; with zero none are kept. Sweeps delete them.
    pub fn keep_outcomes(mut self, time: Duration) -> Setup {
        self.retention.time = time;
        self
    }

    /// Records every commit in the ensemble, even of a transaction that has written to one database
    /// only, and marks every abort. [`Coordinator::status`] then knows the outcome of each transaction.
    pub fn record_every_outcome(mut self) -> Setup {
        self.retention.is_complete = true;
        self
    }

    /// Opens a session, and keeps one from now on. To be called within a tokio runtime.
    ///
    /// # Errors
    /// If the ensemble cannot be used, or does not answer in time.
    pub async fn start(self) -> Result<Coordinator, Error> {
        let ledger = Ledger::open(self.builder, &self.root, &self.label, self.retention);
        ledger.seat_within(START_MAX).await?;
        let databases = self.databases.into_iter().map(|one| (one.name().to_owned(), one));
        let shared = Arc::new(Shared {
            ledger,
            databases: Mutex::new(databases.collect()),
            under_way: Mutex::default(),
            sweep: tokio::sync::Mutex::default(),
            figures: Figures::default(),
        });
        if let Some(every) = self.sweep_every {
            tokio::spawn(recover::keep_sweeping(Arc::downgrade(&shared), every));
        }
        Ok(Coordinator { shared })
    }
}

impl Shared {
    /// The transactions that this process has in its hands.
    pub(crate) fn under_way(&self) -> std::sync::MutexGuard<'_, BTreeMap<Id, Instant>> {
        self.under_way.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn databases(&self) -> Vec<Arc<dyn Database>> {
        let databases = self.databases.lock().unwrap_or_else(PoisonError::into_inner);
        databases.values().cloned().collect()
    }

    /// What takes part in transactions has to be swept as well.
    pub(crate) fn remember(&self, resource: &impl Resource) {
        let mut databases = self.databases.lock().unwrap_or_else(PoisonError::into_inner);
        if !databases.contains_key(resource.name()) {
            databases.insert(resource.name().to_owned(), Arc::new(resource.clone()));
        }
    }
}

/// A transaction that no sweep of this process may touch, until this is dropped.
pub(crate) struct UnderWay {
    pub(crate) shared: Arc<Shared>,
    pub(crate) id: Id,
}

impl UnderWay {
    fn new(shared: &Arc<Shared>, seat: &Seat) -> UnderWay {
        // A number that is taken and not in the table counts as ended, so both change under the lock.
        let mut under_way = shared.under_way();
        let id = Id { epoch: seat.epoch, number: seat.next.fetch_add(1, Ordering::Relaxed) };
        under_way.insert(id, Instant::now());
        UnderWay { shared: Arc::clone(shared), id }
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.shared.under_way().remove(&self.id);
    }
}

impl fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Coordinator").field("figures", &self.shared.figures).finish_non_exhaustive()
    }
}

const ROOT: &str = "/quorate/tx";
/// Others finish the transactions of a lost process after this time.
const SESSION: Duration = Duration::from_secs(10);
const SWEEP_EVERY: Duration = Duration::from_secs(10);
const KEEP: Duration = Duration::from_secs(3_600);
const START_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_millis(500);
