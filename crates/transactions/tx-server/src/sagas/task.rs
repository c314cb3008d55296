//! The task that drives one saga on this server, until the saga ends or joins the backlog.

use crate::calls::turns::{CallTurn, KeptDriver};
use crate::clock::now_ms;
use crate::ensemble::is_refusal;
use crate::sagas::reading::{Claim, SagaContent, SagaReading};
use crate::steps::drive::{Drive, DriveEvent};
use crate::steps::stored::StoredSteps;
use crate::{SagaRunner, State, Summary};
use quorate_client::{Client, if_there};
use quorate_tx::Error;
use saga_core::SagaName;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tx_layout::SagaPlace;

pub(super) struct SagaTask {
    runner: Arc<SagaRunner>,
    name: SagaName,
    /// The turn for which the scheduler has started the task.
    turn: Option<CallTurn>,
    kept_driver: Option<KeptDriver>,
}

/// What a task does next.
enum Next {
    /// It goes on with its driver.
    Continue,
    ReadAgain,
    /// It ends, unless a request has changed the saga meanwhile. The scheduler gets this reading.
    Stop(SagaReading),
}

impl SagaTask {
    pub(super) fn new(runner: Arc<SagaRunner>, name: SagaName, turn: Option<CallTurn>) -> SagaTask {
        SagaTask { runner, name, turn, kept_driver: None }
    }

    pub(super) async fn run(mut self) {
        self.runner.scheduler().update(|core| core.mark_claimed(&self.name));
        // Otherwise the whole backlog could be called and claimed, with no way to save it.
        while self.turn.is_some() && self.runner.lock_refusals().len() >= REFUSED_TASKS_MAX {
            sleep(RETRY_AFTER).await;
        }
        while self.runner.is_driving() {
            self.runner.begin_reading(&self.name);
            match self.advance().await {
                Ok(Next::Stop(reading)) if self.runner.end_task(&self.name) => {
                    self.runner.lock_refusals().remove(&self.name);
                    // Only now, because the scheduler may start the next task at once.
                    return self.runner.observe(&reading);
                }
                Ok(Next::Stop(_) | Next::ReadAgain | Next::Continue) => {}
                Err(error) => {
                    tracing::debug!(name = ?self.name, %error, "cannot reach the record of a saga");
                    sleep(RETRY_AFTER).await;
                }
            }
        }
    }

    /// Reads the saga, and drives it if it is this server's, or if its turn has come.
    async fn advance(&mut self) -> Result<Next, Error> {
        let client = self.runner.client().await?;
        let store = &self.runner.store;
        let names = std::slice::from_ref(&self.name);
        let mut reading = store.read_some(&client, names, SagaPlace::Open).await?.remove(0);
        match (reading.content, reading.claim) {
            (SagaContent::Stored(list), Claim::Own) => self.drive(&client, *list).await,
            (SagaContent::Stored(list), Claim::Free) if self.has_turn_for(&list) => {
                match store.claim(&client, &self.name, &list).await {
                    Ok(true) => return self.drive(&client, *list).await,
                    Ok(false) => {}
                    Err(error) => self.wait_out_refusal(&client, &list, error.into()).await?,
                }
                Ok(Next::ReadAgain)
            }
            (SagaContent::Missing | SagaContent::Unreadable(_), Claim::Own) => {
                if_there(client.delete(&self.claim_path(), None).await)?;
                Ok(Next::ReadAgain)
            }
            (content, Claim::Free | Claim::OtherServer) => {
                reading.content = content;
                Ok(Next::Stop(reading))
            }
        }
    }

    /// Another server may have advanced the saga since it was queued.
    fn has_turn_for(&self, list: &StoredSteps) -> bool {
        let Some(turn) = &self.turn else { return false };
        let demand = self.runner.demand_of(list.saga());
        demand.has_own_work(now_ms()) || demand.has_due_call(now_ms(), turn.service())
    }

    async fn drive(&mut self, client: &Client, list: StoredSteps) -> Result<Next, Error> {
        let coordinator = self.runner.coordinator.clone();
        let mut drive = Drive::new(&self.runner.caller, list, Some(coordinator));
        drive.turn = self.turn.take();
        loop {
            match self.take_step(client, &mut drive).await {
                Ok(Next::Continue) => {}
                Ok(next) => return Ok(next),
                Err(error) => {
                    drive.turn = None;
                    self.wait_out_refusal(client, &drive.list, error).await?;
                }
            }
        }
    }

    async fn take_step(&mut self, client: &Client, drive: &mut Drive) -> Result<Next, Error> {
        match drive.advance(client).await? {
            DriveEvent::Saved => {
                self.end_refusal(client).await;
                self.observe_own(&drive.list);
                Ok(Next::Continue)
            }
            DriveEvent::Changed => Ok(Next::ReadAgain),
            DriveEvent::Finished => self.finish(client, &drive.list).await,
            DriveEvent::Idle(_) if !self.may_keep_driver(drive) => {
                if drive.save_before_leaving(client).await? {
                    if_there(client.delete(&self.claim_path(), None).await)?;
                }
                Ok(Next::ReadAgain)
            }
            DriveEvent::Idle(time) => {
                let is_unchanged = drive.wait(client, time).await;
                Ok(if is_unchanged { Next::Continue } else { Next::ReadAgain })
            }
        }
    }

    fn may_keep_driver(&mut self, drive: &Drive) -> bool {
        if drive.has_sent_calls() || self.kept_driver.is_some() {
            return true;
        }
        let demand = self.runner.demand_of(drive.saga());
        // A message that polls its transaction would be started again at once.
        if demand.has_own_work(now_ms()) {
            return true;
        }
        let service = demand.calls.first().map_or_default(|call| call.service.clone());
        self.kept_driver = self.runner.scheduler().keep_driver(service);
        self.kept_driver.is_some()
    }

    async fn finish(&self, client: &Client, list: &StoredSteps) -> Result<Next, Error> {
        if !self.runner.store.finish(client, &self.name, list).await? {
            return Ok(Next::ReadAgain);
        }
        let state = State::of_outcome(list.saga().abort_reason());
        self.runner.activity.record_saga(Summary { state, ..Summary::of_saga(list.saga()) });
        let (name, content) = (self.name.clone(), SagaContent::Missing);
        Ok(Next::Stop(SagaReading { name, content, claim: Claim::Free, refusal: None }))
    }

    /// Keeps the counts current. Most sagas end without a failure before a scan has seen them.
    fn observe_own(&self, list: &StoredSteps) {
        let scheduler = self.runner.scheduler();
        let has_failed = list.saga().all_steps().any(|step| step.failure.is_some());
        if has_failed || scheduler.read(|core| core.knows(&self.name)) {
            let seen = self.runner.observation_of(&self.name, list);
            scheduler.update(|core| core.observe(&self.name, seen));
        }
    }

    /// Reports a write that the ensemble has refused, and pauses before the next attempt. Any other
    /// error is returned, because the write may have taken effect.
    async fn wait_out_refusal(
        &self,
        client: &Client,
        list: &StoredSteps,
        error: Error,
    ) -> Result<(), Error> {
        let Error::Ensemble(refusal) = &error else { return Err(error) };
        if !is_refusal(refusal) {
            return Err(error);
        }
        let text = format!("the ensemble refuses to save {}: {refusal}", list.node);
        let is_new = self.runner.lock_refusals().insert(self.name.clone(), text.clone()).is_none();
        if is_new {
            tracing::warn!(transaction = list.saga().progress.id, error = ?text, "a step is stuck");
            let seen = self.runner.observation_of(&self.name, list);
            self.runner.scheduler().update(|core| core.observe(&self.name, seen));
            // For other servers and `quorate tx list`. The ensemble may refuse this too.
            let _ = client.set(&self.claim_path(), text, None).await;
        }
        sleep(REFUSAL_PAUSE).await;
        Ok(())
    }

    async fn end_refusal(&self, client: &Client) {
        let was_refused = self.runner.lock_refusals().remove(&self.name).is_some();
        if was_refused {
            let _ = client.set(&self.claim_path(), "", None).await; // the claim ends with the saga
        }
    }

    fn claim_path(&self) -> String {
        self.runner.store.path(&self.name, SagaPlace::Claims)
    }
}

const RETRY_AFTER: Duration = Duration::from_secs(1);
const REFUSAL_PAUSE: Duration = Duration::from_secs(3);
/// While the ensemble refuses the writes of this many tasks, the backlog stays where it is.
const REFUSED_TASKS_MAX: usize = 1_000;
