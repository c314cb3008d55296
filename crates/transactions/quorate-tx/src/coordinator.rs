//! The coordinator, through which a process runs its transactions.

use crate::branch_errors::LastBranchErrors;
use crate::commit_store::{Access, CommitStore};
use crate::lease::CoordinatorLease;
use crate::marks::{MARKS_PER_BLOCK, OutcomeRetention};
use crate::recover::{self, SweepState};
use crate::slot::DynResource;
use crate::writer::QueuedWrite;
use crate::{Domain, Error, Resource, Transaction, parse_id};
use atomic_commit::Outcome;
use atomic_commit::sweep::GlobalTransactionId;
use quorate_client::{Acl, Builder, Client};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tx_layout::LIVE;

/// Begins transactions, and finishes those that other processes have left behind. Clones share the
/// same coordinator.
///
/// There is no central coordinator server that could fail: each process that uses transactions has
/// its own `Coordinator`, and the ensemble stores the outcomes.
#[derive(Clone)]
pub struct Coordinator {
    pub(crate) shared: Arc<CoordinatorState>,
}

/// The state that the transactions of a process share.
pub(crate) struct CoordinatorState {
    pub(crate) store: Arc<CommitStore>,
    databases: Mutex<BTreeMap<String, Arc<dyn DynResource>>>,
    in_progress: Mutex<BTreeMap<GlobalTransactionId, Instant>>,
    pub(crate) sweep: tokio::sync::Mutex<SweepState>,
    pub(crate) counters: TransactionCounters,
    pub(crate) errors: LastBranchErrors,
}

/// The settings of a [`Coordinator`].
#[must_use = "nothing happens before `start`"]
pub struct CoordinatorBuilder {
    builder: Builder,
    root: String,
    label: String,
    databases: Vec<Arc<dyn DynResource>>,
    sweep_every: Option<Duration>,
    retention: OutcomeRetention,
    protection: Option<Vec<Acl>>,
    is_protection_required: bool,
    access: Access,
}

/// A coordinator's session, for a [`Resource`] that stores its branches in the ensemble. For a
/// sweep to be correct, it must read the branches and the records in the same session.
#[derive(Clone, Debug)]
pub struct CoordinatorSession(Arc<CommitStore>);

impl CoordinatorSession {
    /// The client of the current session, and the domain. Do not cache them, because sessions are
    /// replaced.
    ///
    /// # Errors
    /// If no session is available within `time`.
    pub async fn client(&self, time: Duration) -> Result<(Client, Domain), Error> {
        let lease = self.0.lease_within(time).await?;
        Ok((lease.client.with_timeout(time), lease.domain))
    }

    /// The znode below which the transactions are stored.
    #[must_use]
    pub fn root(&self) -> &str {
        &self.0.root
    }

    /// The label of this process.
    #[must_use]
    pub fn label(&self) -> &str {
        &self.0.label
    }

    /// The path of a znode that exists only as long as this transaction can still commit. If a
    /// write is conditional on this znode, the write fails once a sweep has begun to finish the
    /// transaction.
    #[must_use]
    pub fn guard_path(&self, id: GlobalTransactionId) -> String {
        self.0.lease_path(id.epoch)
    }
}

/// Transaction counters of this process.
#[derive(Debug, Default)]
pub struct TransactionCounters {
    /// Transactions that were begun.
    pub begun: AtomicU64,
    /// Transactions that have committed.
    pub committed: AtomicU64,
    /// Transactions that were rolled back.
    pub aborted: AtomicU64,
    /// Transactions whose outcome was reported to the client as not known yet.
    pub unknown: AtomicU64,
    /// Abandoned branches that the sweeps of this process have finished.
    pub swept: AtomicU64,
}

impl Coordinator {
    /// Starts the setup for the ensemble at `host:port,...`. All processes that use the same
    /// databases must use the same ensemble.
    pub fn at(servers: &str) -> CoordinatorBuilder {
        Coordinator::with(Client::builder(servers).session_timeout(SESSION_TIMEOUT))
    }

    /// Like [`Coordinator::at`], but with your own client settings, for TLS and authentication.
    /// When a process crashes, other processes finish its transactions after the session timeout.
    pub fn with(builder: Builder) -> CoordinatorBuilder {
        let root = DEFAULT_ROOT.to_owned();
        let label = format!("process {}", std::process::id());
        let (sweep_every, retention) = (Some(SWEEP_EVERY), OutcomeRetention::default());
        let (resources, protection) = (Vec::new(), None);
        CoordinatorBuilder {
            builder,
            root,
            label,
            databases: resources,
            sweep_every,
            retention,
            protection,
            is_protection_required: false,
            access: Access::ReadWrite,
        }
    }

    /// Begins a transaction that must be prepared within `time`, or else it is rolled back. A
    /// database also rolls back its branch by itself if this process is idle for that long.
    ///
    /// # Errors
    /// If no session with the ensemble is available within `time`.
    pub async fn begin(&self, time: Duration) -> Result<Transaction, Error> {
        let lease = self.shared.store.lease_within(time).await?;
        self.shared.counters.begun.fetch_add(1, Ordering::Relaxed);
        Ok(Transaction::new(InProgressGuard::new(&self.shared, &lease), lease, time))
    }

    /// The outcome of a transaction. `None` if it is in progress or unknown to the ensemble;
    /// [`Coordinator::status`] distinguishes the two.
    ///
    /// # Errors
    /// If the ensemble cannot be queried.
    pub async fn outcome(&self, transaction: &str) -> Result<Option<Outcome>, Error> {
        let Some(id) = parse_id(transaction) else { return Ok(None) };
        Ok(self.status(id).await?.outcome())
    }

    /// The coordinator's session with the ensemble.
    #[must_use]
    pub fn session(&self) -> CoordinatorSession {
        CoordinatorSession(Arc::clone(&self.shared.store))
    }

    /// Waits until the outcomes that this process has reported so far are visible to other
    /// processes, or until writing them to the ensemble has failed.
    pub async fn flush(&self) {
        let (answer, told) = tokio::sync::oneshot::channel();
        self.shared.store.queue_write(QueuedWrite::Flush(answer));
        let _ = told.await;
    }

    /// Registers another database, in which sweeps finish the transactions of failed processes.
    pub fn add(&self, resource: &impl Resource) {
        self.shared.register_resource(resource);
    }

    /// The domain that is part of all branch names in the databases.
    ///
    /// # Errors
    /// If there is no session with the ensemble.
    pub async fn domain(&self) -> Result<Domain, Error> {
        Ok(self.shared.store.lease_within(START_MAX).await?.domain)
    }

    /// Waits until this process has no work left for a transaction, that is, until the databases
    /// that were unreachable have committed too.
    pub async fn wait_until_finished(&self, transaction: &str) {
        let Some(id) = parse_id(transaction) else { return };
        let mut pause = POLL_INTERVAL;
        while self.shared.in_progress().contains_key(&id) {
            tokio::time::sleep(pause).await;
            pause = (pause * 5 / 4).min(POLL_MAX);
        }
    }

    /// The label of the process that began a transaction, if that process is alive.
    ///
    /// # Errors
    /// If the ensemble cannot be queried.
    pub async fn owner_label(&self, id: GlobalTransactionId) -> Result<Option<String>, Error> {
        let lease = self.shared.store.wait_for_lease().await;
        Ok(self.shared.store.live_process_labels(&lease.client).await?.remove(&id.epoch))
    }

    /// The age of the oldest transaction that is in progress in this process.
    #[must_use]
    pub fn oldest_transaction_age(&self) -> Option<Duration> {
        self.shared.in_progress().values().min().map(Instant::elapsed)
    }

    /// The transaction counters of this process.
    #[must_use]
    pub fn counters(&self) -> &TransactionCounters {
        &self.shared.counters
    }

    /// Waits at most `time` for the transactions in progress to end. Other processes may then
    /// finish any remaining transactions immediately.
    pub async fn close(self, time: Duration) {
        let is_idle = async {
            while !self.shared.in_progress().is_empty() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(time, is_idle).await;
        if let Ok(lease) = self.shared.store.lease_within(Duration::ZERO).await {
            lease.release().await;
        }
    }
}

impl CoordinatorBuilder {
    /// Stores the records below this znode. The default is `/quorate/tx`.
    pub fn root(mut self, path: &str) -> CoordinatorBuilder {
        self.root = path.trim_end_matches('/').to_owned();
        self
    }

    /// The label that identifies this process to operators.
    pub fn label(mut self, text: &str) -> CoordinatorBuilder {
        self.label = text.to_owned();
        self
    }

    /// Registers a database in which sweeps finish the transactions of failed processes. Register
    /// every database that any process uses. Databases passed to [`Transaction::on`] are registered
    /// automatically.
    pub fn database(mut self, resource: &impl Resource) -> CoordinatorBuilder {
        self.databases.push(Arc::new(resource.clone()));
        self
    }

    /// How often to sweep for transactions that other processes have left behind; `None` disables
    /// sweeps. The default is every ten seconds, and whenever a process fails.
    pub fn sweep_every(mut self, time: Option<Duration>) -> CoordinatorBuilder {
        self.sweep_every = time;
        self
    }

    /// The minimum time for which the ensemble retains the outcomes of this process's transactions,
    /// so that [`Coordinator::status`] can report them. Each outcome takes half a byte. The default
    /// is one hour; zero disables retention. See also [`CoordinatorBuilder::old_outcomes`].
    pub fn keep_outcomes(mut self, time: Duration) -> CoordinatorBuilder {
        self.retention.time = time;
        self
    }

    /// About how many outcomes stay beyond [`CoordinatorBuilder::keep_outcomes`], before this
    /// process's sweeps delete the oldest. The number applies to this process, and also to all
    /// processes that have ended, each of which counts as at least 8,192. The default is 8,388,608,
    /// which take 4 MiB.
    pub fn old_outcomes(mut self, count: u64) -> CoordinatorBuilder {
        self.retention.old_blocks = count.div_ceil(MARKS_PER_BLOCK);
        self
    }

    /// Records every commit in the ensemble, even if the transaction has written to only one
    /// database. Also stores a mark (a retained outcome) for every abort. [`Coordinator::status`]
    /// then knows the outcome of each transaction.
    pub fn record_every_outcome(mut self) -> CoordinatorBuilder {
        self.retention.is_complete = true;
        self
    }

    /// Gives all znodes of transactions this ACL, including existing ones. An empty ACL stands for
    /// this process's logins, and is applied once all connected processes share one of them.
    /// Without this call, a process only keeps up a protection that another one has begun.
    pub fn protect_znodes(mut self, acl: Vec<Acl>) -> CoordinatorBuilder {
        self.protection = Some(acl);
        self
    }

    /// Makes [`protect_znodes`](Self::protect_znodes) close open znodes without waiting for
    /// processes that are down, and may come back without the login.
    pub fn require_protection(mut self) -> CoordinatorBuilder {
        self.is_protection_required = true;
        self
    }

    /// For `quorate tx`: the coordinator writes nothing to the ensemble, and can only be used for
    /// surveys and for the status of transactions.
    #[doc(hidden)]
    pub fn read_only(mut self) -> CoordinatorBuilder {
        self.access = Access::ReadOnly;
        self.sweep_every(None)
    }

    /// Opens a session, and replaces it whenever it is lost. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// If the ensemble cannot be used, or does not respond in time.
    pub async fn start(self) -> Result<Coordinator, Error> {
        let subtree = znode_acls::ProtectedSubtree {
            members: format!("{}/{LIVE}", self.root),
            process_name: |_, label| String::from_utf8_lossy(label).into_owned(),
            root: self.root,
            children: &[],
            may_protect: self.protection.is_some(),
            is_required: self.is_protection_required,
            acl: self.protection.unwrap_or_default(),
            acl_setting: "--znode-acl",
        };
        let store =
            CommitStore::open(self.builder, subtree, &self.label, self.retention, self.access);
        store.lease_within(START_MAX).await?;
        let resources = self.databases.into_iter().map(|one| (one.name().to_owned(), one));
        let state = Arc::new(CoordinatorState {
            store,
            databases: Mutex::new(resources.collect()),
            in_progress: Mutex::default(),
            sweep: tokio::sync::Mutex::default(),
            counters: TransactionCounters::default(),
            errors: LastBranchErrors::default(),
        });
        if let Some(every) = self.sweep_every {
            tokio::spawn(recover::keep_sweeping(Arc::downgrade(&state), every));
        }
        Ok(Coordinator { shared: state })
    }
}

impl CoordinatorState {
    /// The transactions that are in progress in this process.
    pub(crate) fn in_progress(
        &self,
    ) -> std::sync::MutexGuard<'_, BTreeMap<GlobalTransactionId, Instant>> {
        self.in_progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn databases(&self) -> Vec<Arc<dyn DynResource>> {
        let resources = self.databases.lock().unwrap_or_else(PoisonError::into_inner);
        resources.values().cloned().collect()
    }

    /// Registers a resource for sweeps. Every resource that takes part in transactions must be
    /// swept.
    pub(crate) fn register_resource(&self, resource: &impl Resource) {
        let mut resources = self.databases.lock().unwrap_or_else(PoisonError::into_inner);
        if !resources.contains_key(resource.name()) {
            resources.insert(resource.name().to_owned(), Arc::new(resource.clone()));
        }
    }
}

/// While this guard exists, the sweeps of this process skip its transaction.
pub(crate) struct InProgressGuard {
    pub(crate) shared: Arc<CoordinatorState>,
    pub(crate) id: GlobalTransactionId,
}

impl InProgressGuard {
    fn new(state: &Arc<CoordinatorState>, lease: &CoordinatorLease) -> InProgressGuard {
        // Assign the number and insert it under the same lock. Otherwise the transaction would
        // briefly be missing from `in_flight`, and would count as ended.
        let mut in_flight = state.in_progress();
        let id = GlobalTransactionId {
            epoch: lease.epoch,
            number: lease.next_number.fetch_add(1, Ordering::Relaxed),
        };
        in_flight.insert(id, Instant::now());
        InProgressGuard { shared: Arc::clone(state), id }
    }
}

impl Drop for InProgressGuard {
    fn drop(&mut self) {
        self.shared.in_progress().remove(&self.id);
    }
}

impl fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Coordinator")
            .field("figures", &self.shared.counters)
            .finish_non_exhaustive()
    }
}

const DEFAULT_ROOT: &str = "/quorate/tx";
/// The session timeout, after which other processes finish the transactions of a failed process.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
const SWEEP_EVERY: Duration = Duration::from_secs(10);
const START_MAX: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_millis(500);
