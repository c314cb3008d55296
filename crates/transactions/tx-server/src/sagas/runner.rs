//! Starts the tasks that drive sagas on this server, and tells the scheduler about all sagas.
//!
//! A saga has a claim only while a task drives it. One that waits for its caller has none, so the
//! server that gets the caller's decision can act at once. Nor has one in the backlog of a service,
//! so a backlog costs the ensemble no writes, and a server that stops has little to hand over.

use crate::calls::caller::ServiceCaller;
use crate::calls::turns::{CallScheduler, CallTurn};
use crate::clock::now_ms;
use crate::ensemble::current_client;
use crate::operator::activity::Activity;
use crate::sagas::reading::{Claim, READS_AT_ONCE, SagaContent, SagaReading};
use crate::sagas::scan::scan_periodically;
use crate::sagas::store::SagaStore;
use crate::sagas::task::SagaTask;
use crate::steps::stored::StoredSteps;
use crate::transactions::service::ServiceLimits;
use quorate_client::Client;
use quorate_tx::{Coordinator, CoordinatorSession};
use saga_core::{Observation, Saga, SagaCounts, SagaDemand, SagaName};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tokio::sync::{mpsc, watch};
use tx_layout::SagaPlace;

/// The sagas of an ensemble, as one process sees them.
pub struct SagaRunner {
    pub(super) caller: ServiceCaller,
    pub(super) session: CoordinatorSession,
    pub(crate) coordinator: Coordinator,
    pub(crate) store: SagaStore,
    /// It also has the outcomes of this server's transactions.
    pub(crate) activity: Activity,
    /// The sagas that have a task.
    tasks: Mutex<BTreeMap<SagaName, TaskView>>,
    /// Why the ensemble refuses the writes of a task.
    refusals: Mutex<BTreeMap<SagaName, String>>,
    /// Whether the scheduler has seen all sagas in the current session.
    pub(super) has_scanned: watch::Sender<bool>,
    is_driving: AtomicBool,
}

/// Whether a request has changed a saga since its task has read it.
#[derive(PartialEq, Eq)]
enum TaskView {
    Current,
    Outdated,
}

impl SagaRunner {
    /// A runner that reads and changes sagas, but leaves their calls to the servers.
    #[must_use]
    pub fn new(
        coordinator: Coordinator,
        caller: ServiceCaller,
        limits: ServiceLimits,
    ) -> Arc<SagaRunner> {
        let session = coordinator.session();
        Arc::new(SagaRunner {
            store: SagaStore::new(&session, limits),
            caller,
            session,
            coordinator,
            activity: Activity::new(),
            tasks: Mutex::default(),
            refusals: Mutex::default(),
            has_scanned: watch::Sender::new(false),
            is_driving: AtomicBool::new(false),
        })
    }

    pub(crate) async fn client(&self) -> Result<Client, quorate_tx::Error> {
        current_client(&self.session).await
    }

    pub(crate) fn scheduler(&self) -> &CallScheduler {
        self.caller.scheduler()
    }

    pub(crate) fn begin_driving(self: &Arc<SagaRunner>) {
        self.is_driving.store(true, Ordering::Relaxed);
        tokio::spawn(start_in_turn(Arc::downgrade(self), self.scheduler().receive_saga_turns()));
        tokio::spawn(scan_periodically(Arc::downgrade(self)));
    }

    pub(crate) fn is_driving(&self) -> bool {
        self.is_driving.load(Ordering::Relaxed)
    }

    /// The totals of the unfinished sagas, as soon as this server has seen them all.
    pub(crate) async fn counts(&self) -> SagaCounts {
        let _ = self.has_scanned.subscribe().wait_for(|has_scanned| *has_scanned).await;
        self.scheduler().read(saga_core::Scheduler::counts)
    }

    fn lock_tasks(&self) -> MutexGuard<'_, BTreeMap<SagaName, TaskView>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn lock_refusals(&self) -> MutexGuard<'_, BTreeMap<SagaName, String>> {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn has_task(&self, name: &SagaName) -> bool {
        self.lock_tasks().contains_key(name)
    }

    /// Makes sure that a task reads the saga after this call.
    pub(crate) fn start(self: &Arc<SagaRunner>, name: &SagaName, turn: Option<CallTurn>) {
        let is_new = self.lock_tasks().insert(name.clone(), TaskView::Outdated).is_none();
        if is_new {
            tokio::spawn(SagaTask::new(Arc::clone(self), name.clone(), turn).run());
        }
    }

    /// Records that the task of a saga is about to read it.
    pub(super) fn begin_reading(&self, name: &SagaName) {
        self.lock_tasks().insert(name.clone(), TaskView::Current);
    }

    /// Removes the task of a saga, unless a request has changed the saga since the task has read it.
    pub(super) fn end_task(&self, name: &SagaName) -> bool {
        let mut tasks = self.lock_tasks();
        tasks.get(name) == Some(&TaskView::Current) && tasks.remove(name).is_some()
    }

    pub(super) fn demand_of(&self, saga: &Saga) -> SagaDemand {
        let policy = self.caller.policy();
        SagaDemand::of(saga, now_ms(), &|step, action| policy.service_of(saga, step, action))
    }

    /// What the scheduler must know of a stored saga.
    pub(super) fn observation_of(&self, name: &SagaName, list: &StoredSteps) -> Observation {
        let mut demand = self.demand_of(list.saga());
        if self.lock_refusals().contains_key(name) {
            demand.stuck_steps = demand.stuck_steps.max(1);
        }
        let (created, changed) = (list.stat.czxid, Some(list.stat.mzxid));
        Observation { created, changed, is_claimed: self.has_task(name), demand }
    }

    /// Tells the scheduler what was read.
    pub(super) fn observe(&self, reading: &SagaReading) {
        let name = &reading.name;
        let mut seen = match &reading.content {
            SagaContent::Missing => return self.scheduler().update(|core| core.forget(name)),
            SagaContent::Stored(list) => self.observation_of(name, list),
            SagaContent::Unreadable(why) => {
                if !self.scheduler().read(|core| core.knows(name)) {
                    tracing::warn!(?why, "cannot read a saga");
                }
                let demand = SagaDemand::unreadable();
                Observation { created: 0, changed: None, is_claimed: false, demand }
            }
        };
        seen.is_claimed |= reading.claim != Claim::Free;
        if reading.refusal.is_some() {
            seen.demand.stuck_steps = seen.demand.stuck_steps.max(1);
        }
        self.scheduler().update(|core| core.observe(name, seen));
    }

    /// Gives up this server's claims, so that other servers need not wait for its session to end.
    pub(crate) async fn release_claims(&self) {
        self.is_driving.store(false, Ordering::Relaxed);
        self.scheduler().update(saga_core::Scheduler::forget_all);
        let names = Vec::from_iter(self.lock_tasks().keys().cloned());
        let Ok(client) = self.client().await else { return };
        let mut deletes = Vec::new();
        for names in names.chunks(READS_AT_ONCE) {
            let readings = self.store.read_some(&client, names, SagaPlace::Open).await;
            for own in readings.iter().flatten().filter(|reading| reading.claim == Claim::Own) {
                deletes.push(client.delete(&self.store.path(&own.name, SagaPlace::Claims), None));
            }
        }
        for delete in deletes {
            let _ = delete.await; // the end of the session has the same effect
        }
    }
}

impl std::fmt::Debug for SagaRunner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SagaRunner").field("store", &self.store).finish_non_exhaustive()
    }
}

async fn start_in_turn(
    runner: Weak<SagaRunner>,
    mut turns: mpsc::UnboundedReceiver<(SagaName, CallTurn)>,
) {
    while let Some((name, turn)) = turns.recv().await {
        let Some(runner) = runner.upgrade() else { return };
        runner.start(&name, Some(turn));
    }
}
