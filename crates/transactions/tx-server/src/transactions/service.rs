//! Tracks the transactions that clients begin on this server, and looks up the outcome of a
//! transaction of any server.
//!
//! The table of a server holds that server's transactions until their outcome is final. It also
//! caches recent outcomes. All other outcomes are read from the ensemble.

use crate::calls::caller::{CallResult, ServiceCaller};
use crate::ensemble::{ENSEMBLE_MAX, with_timeout};
use crate::idempotency_keys::IdempotencyKeyStore;
use crate::transactions::client_database::ClientBranch;
use crate::transactions::entry::{ASK_EVERY, TransactionEntry, TransactionState};
use crate::transactions::tcc_resource::TryError;
use crate::{ApiError, ClientDatabase, SagaRunner, State, Summary, TccResource};
use quorate_tx::{
    BranchStatements, Coordinator, Error, GlobalTransactionId, TransactionStatus, is_name,
    parse_id, show_id,
};
use saga_core::TccStep;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// The limits of a server.
#[derive(Clone, Copy, Debug)]
pub struct ServiceLimits {
    /// The minimum time for which an idempotency key is kept after its transaction's timeout. The
    /// coordinator must keep outcomes for at least as long.
    pub keep_keys: Duration,
    /// The approximate maximum number of idempotency keys in the ensemble.
    pub keys_max: u32,
    /// About how many of the newest keys of each kind are kept beyond `keep_keys`. The keys of
    /// aborted sagas count separately.
    pub old_keys: u32,
    /// The maximum number of transactions on this server that have no final outcome.
    pub open_max: usize,
    /// The maximum number of unfinished sagas of each kind in the ensemble. Half as many may wait
    /// for one service. Their names must fit into [`RESPONSE_SIZE_MAX`](crate::RESPONSE_SIZE_MAX).
    pub sagas_max: usize,
    /// Whether clients may resolve transactions by hand, which can break their atomicity.
    pub allows_resolve: bool,
}

impl Default for ServiceLimits {
    fn default() -> ServiceLimits {
        ServiceLimits {
            keep_keys: Duration::from_secs(3_600),
            keys_max: 5_000_000,
            old_keys: 100_000,
            open_max: 200_000,
            sagas_max: 250_000,
            allows_resolve: false,
        }
    }
}

/// The transactions of the clients of this server.
pub struct TransactionService {
    pub(crate) coordinator: Coordinator,
    pub(crate) databases: BTreeMap<String, ClientDatabase>,
    pub(crate) resource: TccResource,
    pub(crate) caller: ServiceCaller,
    pub(crate) sagas: Arc<SagaRunner>,
    pub(crate) allows_resolve: bool,
    pub(crate) keys: IdempotencyKeyStore,
    open_max: usize,
    table: Mutex<TransactionTable>,
    /// The fields of DTM requests that the log has warned of.
    unknown_dtm_fields: Mutex<BTreeSet<String>>,
}

#[derive(Default)]
struct TransactionTable {
    entries: BTreeMap<GlobalTransactionId, Arc<TransactionEntry>>,
    /// Recent outcomes. They include the reasons for aborts, whereas the ensemble stores no
    /// reasons.
    recent: BTreeMap<GlobalTransactionId, TransactionState>,
    oldest_first: VecDeque<GlobalTransactionId>,
}

/// The result of looking up a transaction.
enum TransactionLookup {
    Local(Arc<TransactionEntry>),
    Decided(TransactionState),
}

/// A transaction as the API returns it.
#[derive(Debug, serde::Serialize)]
pub(crate) struct TransactionResponse {
    #[serde(flatten)]
    summary: Summary,
    /// Seconds until the transaction is rolled back.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_in: Option<f64>,
    /// The server on which the transaction is open, if it is not this server.
    #[serde(skip_serializing_if = "Option::is_none")]
    server: Option<String>,
}

impl TransactionService {
    /// Creates the service for these databases and `resource`. The coordinator must record every
    /// outcome.
    #[must_use]
    pub fn new(
        coordinator: Coordinator,
        databases: BTreeMap<String, ClientDatabase>,
        resource: TccResource,
        limits: ServiceLimits,
    ) -> Arc<TransactionService> {
        let ServiceLimits { open_max, allows_resolve, .. } = limits;
        coordinator.add(&resource);
        let keys =
            IdempotencyKeyStore::new(coordinator.session(), tx_layout::KEYS.to_owned(), limits);
        let caller = resource.caller().clone();
        let sagas = SagaRunner::new(coordinator.clone(), caller.clone(), limits);
        sagas.begin_driving();
        let service = Arc::new(TransactionService {
            coordinator,
            databases,
            resource,
            caller,
            sagas,
            keys,
            allows_resolve,
            open_max,
            table: Mutex::default(),
            unknown_dtm_fields: Mutex::default(),
        });
        tokio::spawn(evict_keys(Arc::downgrade(&service), service.keys.eviction_interval()));
        service
    }

    /// Gives up this server's sagas before it stops, so that other servers continue them at once.
    pub async fn release_sagas(&self) {
        self.sagas.release_claims().await;
    }

    pub(crate) fn lock_unknown_dtm_fields(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.unknown_dtm_fields.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_table(&self) -> MutexGuard<'_, TransactionTable> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn open_count(&self) -> usize {
        self.lock_table().entries.len()
    }

    /// Begins a transaction with the idempotency key `name`. If any server has already begun a
    /// transaction with that key, returns that transaction instead. If `retries` is true and the
    /// earlier transaction was aborted, begins a new one.
    pub(crate) async fn begin_idempotent(
        self: &Arc<TransactionService>,
        name: &str,
        time: Duration,
        retries: bool,
    ) -> Result<TransactionResponse, ApiError> {
        loop {
            let key = self.keys.read(name).await?;
            if let Some(id) = key.transaction() {
                match self.transaction_state(id, Duration::ZERO).await {
                    Ok(view) if retries && view.summary.state == State::Aborted => {}
                    Err(ApiError::NoTransaction(id)) => {
                        return Err(ApiError::Conflict(format!(
                            "the key belongs to transaction {id}, which may have committed, but \
                             the ensemble no longer has its outcome: look for its work, and use \
                             another key if it is missing"
                        )));
                    }
                    Ok(view) => return Ok(view.repeated()),
                    Err(ApiError::Elsewhere(_, server)) => {
                        return Ok(TransactionResponse {
                            server: Some(server),
                            ..TransactionResponse::new(id, TransactionState::Open).repeated()
                        });
                    }
                    Err(error) => return Err(error),
                }
            }
            if key.is_over_limit {
                return Err(self.keys.over_limit_error());
            }
            // The transaction must be in the table before another request can read its key.
            let (id, entry) = self.begin_and_track(time).await?;
            match self.keys.bind(&key, &show_id(id), time).await {
                Ok(true) => return Ok(TransactionResponse::of(id, &entry, TransactionState::Open)),
                unbound => {
                    entry.commit_or_abort(false).await;
                    unbound?;
                }
            }
        }
    }

    /// Begins a transaction. If its client does not end it in time, it is rolled back.
    pub(crate) async fn begin(
        self: &Arc<TransactionService>,
        time: Duration,
    ) -> Result<TransactionResponse, ApiError> {
        let (id, entry) = self.begin_and_track(time).await?;
        Ok(TransactionResponse::of(id, &entry, TransactionState::Open))
    }

    async fn begin_and_track(
        self: &Arc<TransactionService>,
        time: Duration,
    ) -> Result<(GlobalTransactionId, Arc<TransactionEntry>), ApiError> {
        if self.open_count() >= self.open_max {
            let count = self.open_max;
            return Err(ApiError::TooMany(format!("{count} transactions are already in progress")));
        }
        let transaction = with_timeout(self.coordinator.begin(time)).await?;
        let id = parse_id(&transaction.id()).expect("a coordinator writes what it reads");
        let entry = Arc::new(TransactionEntry::new(transaction, time));
        self.lock_table().entries.insert(id, Arc::clone(&entry));
        let (service, running) = (Arc::clone(self), Arc::clone(&entry));
        tokio::spawn(async move {
            let state = running.run_to_completion(id, &service.coordinator).await;
            if state.is_final() {
                service.sagas.activity.record(state.clone().summary(id));
            }
            service.lock_table().mark_ended(id, state);
        });
        Ok((id, entry))
    }

    async fn find(&self, id: GlobalTransactionId) -> Result<TransactionLookup, ApiError> {
        if let Some(lookup) = self.lock_table().find(id) {
            return Ok(lookup);
        }
        let status = with_timeout(self.coordinator.status(id)).await?;
        if let TransactionStatus::InProgress(label) = &status
            && label.starts_with("http")
        {
            return Err(match label == self.coordinator.session().label() {
                true => ApiError::OwnerUnreachable(show_id(id)),
                false => ApiError::Elsewhere(show_id(id), label.clone()),
            });
        }
        TransactionState::from_outcome(&status)
            .map(TransactionLookup::Decided)
            .ok_or(ApiError::NoTransaction(show_id(id)))
    }

    async fn local_entry(
        &self,
        id: GlobalTransactionId,
    ) -> Result<Arc<TransactionEntry>, ApiError> {
        match self.find(id).await? {
            TransactionLookup::Local(entry) => Ok(entry),
            TransactionLookup::Decided(state) => Err(ApiError::Ended(state)),
        }
    }

    /// The statements with which a client works in a database.
    pub(crate) async fn open_branch(
        &self,
        id: GlobalTransactionId,
        database: &str,
        label: &str,
    ) -> Result<BranchStatements, ApiError> {
        let known = self.databases.get(database);
        let known = known.ok_or_else(|| {
            ApiError::NotFound(format!("{database:?} is not a database of this server"))
        })?;
        if !label.is_empty() && !is_name(label) {
            return Err(ApiError::Bad(
                "a branch name may have up to 64 letters, digits and -_.".into(),
            ));
        }
        let entry = self.local_entry(id).await?;
        let mut guard = entry.work.lock().await;
        let Some(command) = guard.as_mut() else {
            drop(guard);
            return Err(ApiError::Ended(entry.wait_for_end().await));
        };
        if command.client_branches.len() >= BRANCHES_MAX {
            return Err(ApiError::Bad(format!(
                "a transaction may have at most {BRANCHES_MAX} branches"
            )));
        }
        let (branch, statements) =
            known.branch_statements(&mut command.transaction, label, entry.timeout).await?;
        if !command.client_branches.iter().any(|(_, other)| *other == branch) {
            command.client_branches.push((known.clone(), branch));
        }
        Ok(statements)
    }

    /// Opens a branch in each of the comma-separated `databases`, for a transaction that has just
    /// begun. The client may not need them, so this leaves out a database that is unknown, or that
    /// could cause a wait.
    pub(crate) async fn reserve_branches<'a>(
        &self,
        begun: &TransactionResponse,
        databases: &'a str,
    ) -> Vec<(&'a str, BranchStatements)> {
        let mut branches = Vec::new();
        if begun.summary.repeated {
            return branches;
        }
        let id = parse_id(&begun.summary.id).expect("a coordinator writes what it reads");
        for database in databases.split(',').collect::<BTreeSet<_>>() {
            if self.databases.get(database).is_some_and(ClientDatabase::has_connected)
                && let Ok(statements) = self.open_branch(id, database, RESERVED_LABEL).await
            {
                branches.push((database, statements));
            }
        }
        branches
    }

    /// Adds a step to a transaction, and sends its try.
    pub(crate) async fn add_step(
        &self,
        id: GlobalTransactionId,
        step: TccStep,
    ) -> Result<CallResult, ApiError> {
        self.caller.policy().validate(&step)?;
        let entry = self.local_entry(id).await?;
        let result = match entry.work.lock().await.as_mut() {
            Some(command) => match command.transaction.on(&self.resource).await {
                Ok(branch) => self.resource.send_try(branch, step, entry.deadline).await,
                Err(_) => Err(TryError::Ensemble(Error::NoSession(ENSEMBLE_MAX))),
            },
            None => Err(TryError::Fenced),
        };
        match result {
            Ok(result) => Ok(result),
            Err(TryError::Rejected(violation)) => Err(violation.into()),
            Err(TryError::Ensemble(error)) => Err(error.into()),
            Err(TryError::Fenced) => Err(ApiError::Ended(entry.commit_or_abort(false).await)),
        }
    }

    /// Commits or aborts a transaction, and returns its state.
    pub(crate) async fn commit_or_abort(
        &self,
        id: GlobalTransactionId,
        commits: bool,
        withdrawn: Vec<ClientBranch>,
    ) -> Result<TransactionResponse, ApiError> {
        Ok(match self.find(id).await? {
            TransactionLookup::Local(entry) => {
                entry.withdrawn.get_or_init(|| withdrawn);
                TransactionResponse::new(id, entry.commit_or_abort(commits).await)
            }
            TransactionLookup::Decided(state) => TransactionResponse::new(id, state),
        })
    }

    /// The state of a transaction. Waits up to `wait` for a final state.
    pub(crate) async fn transaction_state(
        &self,
        id: GlobalTransactionId,
        wait: Duration,
    ) -> Result<TransactionResponse, ApiError> {
        let until = Instant::now() + wait;
        loop {
            let lookup = match self.find(id).await {
                Err(ApiError::OwnerUnreachable(_)) => {
                    TransactionLookup::Decided(TransactionState::Unknown)
                }
                lookup => lookup?,
            };
            match lookup {
                TransactionLookup::Local(entry) => {
                    return Ok(TransactionResponse::of(
                        id,
                        &entry,
                        entry.current_state(id, &self.coordinator, wait).await,
                    ));
                }
                TransactionLookup::Decided(state)
                    if state.is_final() || Instant::now() >= until =>
                {
                    return Ok(TransactionResponse::new(id, state));
                }
                TransactionLookup::Decided(_) => {
                    tokio::time::sleep_until(until.min(Instant::now() + ASK_EVERY)).await
                }
            }
        }
    }
}

impl TransactionTable {
    fn find(&self, id: GlobalTransactionId) -> Option<TransactionLookup> {
        let here = self.entries.get(&id).cloned().map(TransactionLookup::Local);
        here.or_else(|| self.recent.get(&id).cloned().map(TransactionLookup::Decided))
    }

    fn mark_ended(&mut self, id: GlobalTransactionId, state: TransactionState) {
        self.entries.remove(&id);
        if state.is_final() {
            self.recent.insert(id, state);
            self.oldest_first.push_back(id);
        }
        if self.oldest_first.len() > RECENT_MAX {
            self.oldest_first.pop_front().and_then(|oldest| self.recent.remove(&oldest));
        }
    }
}

impl TransactionResponse {
    fn repeated(mut self) -> TransactionResponse {
        self.summary.repeated = true;
        self
    }

    fn new(id: GlobalTransactionId, state: TransactionState) -> TransactionResponse {
        TransactionResponse { summary: state.summary(id), expires_in: None, server: None }
    }

    fn of(
        id: GlobalTransactionId,
        entry: &TransactionEntry,
        state: TransactionState,
    ) -> TransactionResponse {
        let left = entry.deadline.saturating_duration_since(Instant::now());
        TransactionResponse {
            expires_in: (state == TransactionState::Open).then_some(left.as_secs_f64()),
            ..TransactionResponse::new(id, state)
        }
    }
}

impl std::fmt::Debug for TransactionService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Service").field("databases", &self.databases).finish_non_exhaustive()
    }
}

async fn evict_keys(service: Weak<TransactionService>, period: Duration) {
    while let Some((keys, ended)) =
        service.upgrade().map(|it| (it.keys.clone(), it.sagas.store.ended.clone()))
    {
        for keys in ended.into_iter().chain([keys]) {
            if let Err(error) = keys.evict().await {
                tracing::warn!(%error, "cannot remove expired keys; retrying later");
            }
        }
        tokio::time::sleep(period).await;
    }
}

/// The label of the branches that are opened when a transaction begins.
pub(crate) const RESERVED_LABEL: &str = "reserved";
const BRANCHES_MAX: usize = 1_000;
const RECENT_MAX: usize = 10_000;
