//! Lists the unfinished and the suspended sagas, for operators.

use crate::calls::manual::ManualRequest;
use crate::clock::now_ms;
use crate::sagas::reading::{READS_AT_ONCE, SagaContent, SagaReading};
use crate::steps::stored::StoredSteps;
use crate::{InDoubtState, Requests, SagaRunner, StuckStep, Summary};
use quorate_client::Client;
use quorate_tx::Error;
use saga_core::{
    RestoredDecision, Saga, SagaName, StepAction, StepFailure, TccStep, without_query,
};
use serde::Serialize;
use tx_layout::SagaPlace;

/// Which sagas a list has.
#[derive(Clone, Debug)]
pub enum SagaScope {
    /// All of them.
    All,
    /// All of them, or if there are very many, some that are stuck. For a server's API.
    Some,
    /// Only the saga with this id, if it is the id of a saga.
    One(String),
}

/// A saga that has not ended.
#[derive(Clone, Debug, Serialize)]
pub struct UnfinishedSaga {
    /// Its state, without its steps.
    #[serde(flatten)]
    pub summary: Summary,
    /// The time since its record was last changed.
    pub idle_seconds: u64,
    /// The calls that it waits for. For a suspended saga, all its calls.
    #[serde(skip)]
    pub calls: Vec<ListedCall>,
    /// Whether it has a stuck step.
    #[serde(skip)]
    pub is_stuck: bool,
    /// For a suspended saga, the decisions that its state forbids, with the reasons.
    #[serde(skip)]
    pub objections: Vec<(RestoredDecision, &'static str)>,
    /// Whether a step has no cancel.
    #[serde(skip)]
    pub lacks_cancel: bool,
}

/// A call of an unfinished saga.
#[derive(Clone, Debug)]
pub struct ListedCall {
    /// The name of its step.
    pub step: String,
    /// Which call of the step it is.
    pub action: StepAction,
    /// Its URL, without the query.
    pub url: String,
    /// Whether it is among the stuck steps too.
    pub is_stuck: bool,
    /// The request, if the reader may make it by hand.
    pub request: Option<ManualRequest>,
}

impl SagaRunner {
    /// Adds the sagas and their stuck steps.
    pub(super) async fn add_sagas(
        &self,
        doubts: &mut InDoubtState,
        scope: &SagaScope,
        requests: Requests,
    ) -> Result<(), Error> {
        let client = self.client().await?;
        for place in [SagaPlace::Open, SagaPlace::Suspended] {
            let names = match scope {
                SagaScope::All => self.store.list(&client, place).await?,
                SagaScope::Some => self.some_names(&client, place, doubts).await?,
                SagaScope::One(id) => Vec::from_iter(SagaName::of_id(id)),
            };
            for names in names.chunks(READS_AT_ONCE) {
                for reading in self.store.read_some(&client, names, place).await? {
                    self.add_reading(doubts, reading, requests);
                }
            }
        }
        Ok(())
    }

    /// The number of unfinished sagas in the ensemble, and some of them.
    pub(crate) async fn some_unfinished(&self) -> Result<(usize, Vec<Summary>), Error> {
        let client = self.client().await?;
        let count = self.store.count(&client, SagaPlace::Open).await?;
        let mut names = if count <= LISTED_MAX {
            self.store.list(&client, SagaPlace::Open).await?
        } else {
            self.scheduler().read(|core| core.sagas_from(None).take(SHOWN_MAX).cloned().collect())
        };
        names.sort_unstable_by(|a, b| a.hash.cmp(&b.hash));
        names.truncate(SHOWN_MAX);
        let mut some = Vec::new();
        for reading in self.store.read_some(&client, &names, SagaPlace::Open).await? {
            if let SagaContent::Stored(list) = reading.content {
                some.push(Summary::of_saga(list.saga()));
            }
        }
        Ok((count, some))
    }

    /// The console asks every few seconds, so a large backlog is not read whole.
    async fn some_names(
        &self,
        client: &Client,
        place: SagaPlace,
        doubts: &mut InDoubtState,
    ) -> Result<Vec<SagaName>, Error> {
        let count = self.store.count(client, place).await?;
        if count <= LISTED_MAX {
            return Ok(self.store.list(client, place).await?);
        }
        let warnings = &mut doubts.survey.warnings;
        if place == SagaPlace::Suspended {
            warnings.push(format!("{count} sagas are suspended; {SEE_ALL}"));
            let mut names = self.store.list(client, place).await?;
            names.truncate(SHOWN_MAX);
            return Ok(names);
        }
        let stuck = self.counts().await.stuck_steps;
        warnings.push(format!("{count} sagas are unfinished, with {stuck} stuck steps; {SEE_ALL}"));
        Ok(self.scheduler().read(|core| core.troubled().take(LISTED_MAX).cloned().collect()))
    }

    fn add_reading(&self, doubts: &mut InDoubtState, reading: SagaReading, requests: Requests) {
        let list = match reading.content {
            SagaContent::Missing => return,
            SagaContent::Unreadable(why) => return doubts.survey.failures.push(why),
            SagaContent::Stored(list) => list,
        };
        let mut listed = UnfinishedSaga::of(&list, requests);
        let saga = list.saga();
        if saga.is_suspended {
            return doubts.suspended.push(listed);
        }
        let refusal = reading.refusal.or_else(|| self.lock_refusals().get(&reading.name).cloned());
        for (step, failure) in stuck_calls(&list, refusal) {
            let summary = listed.summary.clone();
            doubts.steps.push(StuckStep::new((saga, step), &failure, summary, requests));
            listed.is_stuck = true;
            if let Some(call) = listed.calls.iter_mut().find(|call| call.step == step.name) {
                call.is_stuck = true;
            }
        }
        doubts.sagas.push(listed);
    }
}

/// If the ensemble refuses to save the saga, its record shows the call that was due before.
fn stuck_calls(list: &StoredSteps, refusal: Option<String>) -> Vec<(&TccStep, StepFailure)> {
    let saga = list.saga();
    if let Some(error) = refusal
        && let Some(call) = saga.ready_calls().first()
        && let Some(step) = saga.step(&call.step)
    {
        let failure = StepFailure::new(list.stat.mtime.cast_unsigned(), call.action, &error);
        return vec![(step, failure)];
    }
    saga.all_steps().filter_map(|step| Some((step, step.stuck_failure()?.clone()))).collect()
}

impl UnfinishedSaga {
    fn of(list: &StoredSteps, requests: Requests) -> UnfinishedSaga {
        let saga = list.saga();
        let mut objections = Vec::new();
        if saga.is_suspended {
            for decision in RestoredDecision::ALL {
                objections.extend(saga.objection_to(decision).map(|why| (decision, why)));
            }
        }
        UnfinishedSaga {
            summary: Summary { steps: Vec::new(), ..Summary::of_saga(saga) },
            idle_seconds: now_ms().saturating_sub(list.stat.mtime.cast_unsigned()) / 1_000,
            calls: calls_of(saga, requests),
            is_stuck: false,
            objections,
            lacks_cancel: saga.steps.iter().any(|step| step.cancel.is_none()),
        }
    }
}

fn calls_of(saga: &Saga, requests: Requests) -> Vec<ListedCall> {
    let mut calls = Vec::new();
    if saga.is_suspended {
        if let Some(hold) = saga.hold() {
            calls.extend(ListedCall::of(saga, &hold.check, StepAction::Check, requests));
        }
        for step in &saga.steps {
            for action in [StepAction::Try, StepAction::Confirm, StepAction::Cancel] {
                calls.extend(ListedCall::of(saga, step, action, requests));
            }
        }
        return calls;
    }
    for call in saga.ready_calls() {
        let step = saga.step(&call.step).expect("a ready call belongs to a step");
        calls.extend(ListedCall::of(saga, step, call.action, requests));
    }
    calls
}

impl ListedCall {
    /// `None` if the step needs no call for this action.
    fn of(
        saga: &Saga,
        step: &TccStep,
        action: StepAction,
        requests: Requests,
    ) -> Option<ListedCall> {
        Some(ListedCall {
            step: step.name.clone(),
            action,
            url: without_query(&step.request(action)?.url).to_owned(),
            is_stuck: false,
            request: requests.show(saga, step, action),
        })
    }
}

const SEE_ALL: &str = "only some are listed here: see `quorate tx list`";
/// How many sagas the API reads for one list.
const LISTED_MAX: usize = 2_000;
/// How many it shows as examples.
const SHOWN_MAX: usize = 20;
