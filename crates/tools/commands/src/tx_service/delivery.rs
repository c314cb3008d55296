//! Sends confirms and cancels, and lets operators list, retry and abandon those that fail.

use crate::tx_service::calls::{Calls, unclear};
use crate::tx_service::step::{Objection, Step, Trouble};
use base::boxed;
use quorate_client::{Client, Error, if_there};
use quorate_tx::{BranchName, Failure, Found, Id, Outcome, show_id};
use serde::Serialize;
use sorted::SortedSet;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

/// The znodes whose steps this process is currently delivering.
#[derive(Debug, Default)]
pub(crate) struct Deliveries(Mutex<SortedSet<String>>);

impl Deliveries {
    fn lock(&self) -> MutexGuard<'_, SortedSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A step whose confirm or cancel has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StuckStep {
    /// The transaction id.
    pub transaction: String,
    /// The name of the step.
    pub step: String,
    /// `confirm` or `cancel`.
    pub action: String,
    /// The number of failed calls.
    pub attempts: u32,
    /// The error of the last call.
    pub error: String,
    /// The time since the first failure.
    pub age_seconds: u64,
    /// Whether the step has exhausted its retries.
    pub suspended: bool,
}

/// An operator's action on a stuck step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Calls the step again, with its retry count reset.
    Retry,
    /// Abandons the step, and continues with the next one.
    GiveUp,
}

/// The remaining steps, with the version of their znode.
struct List {
    node: String,
    steps: VecDeque<Step>,
    version: i32,
}

impl Calls {
    /// Delivers the outcome in a separate task, because a call may take longer than the caller
    /// waits.
    pub(crate) async fn deliver(
        &self,
        branch: &BranchName,
        outcome: Outcome,
    ) -> Result<Found, Failure> {
        let in_flight = || Failure::Unclear("a service has not responded yet".to_owned());
        let (calls, node, id) = (self.clone(), self.node(branch), branch.id);
        if !self.shared.deliveries.lock().insert(node.clone()) {
            return Err(in_flight());
        }
        let task = tokio::spawn(boxed(async move {
            let result = calls.send_all(id, &node, outcome).await;
            calls.shared.deliveries.lock().remove(&node);
            result
        }));
        let result = tokio::time::timeout(WAIT_MAX, task).await;
        result.ok().and_then(Result::ok).unwrap_or_else(|| Err(in_flight()))
    }

    /// Confirms the steps in order, or cancels them in reverse order.
    async fn send_all(&self, id: Id, node: &str, outcome: Outcome) -> Result<Found, Failure> {
        let client = self.client().await.map_err(unclear)?;
        let Some(mut list) = List::read(&client, node).await.map_err(unclear)? else {
            return Ok(Found::Nothing);
        };
        let (commits, mut saved) = (outcome == Outcome::Commit, Instant::now());
        while let Some(step) = if commits { list.steps.front_mut() } else { list.steps.back_mut() }
        {
            let before = step.failure.clone();
            if let Err(failure) = self.send(id, step, outcome).await {
                if step.failure != before {
                    list.save(&client).await.map_err(unclear)?;
                }
                return Err(failure);
            }
            drop(if commits { list.steps.pop_front() } else { list.steps.pop_back() });
            if saved.elapsed() > SAVE_EVERY && !list.steps.is_empty() {
                list.save(&client).await.map_err(unclear)?;
                saved = Instant::now();
            }
        }
        if_there(client.delete(node, None).await).map_err(unclear)?;
        Ok(Found::Branch)
    }

    /// Calls one step if its next attempt is due, and records a failure in the step.
    async fn send(&self, id: Id, step: &mut Step, outcome: Outcome) -> Result<(), Failure> {
        let (action, request) = match outcome {
            Outcome::Commit => ("confirm", &step.confirm),
            Outcome::Abort => ("cancel", &step.cancel),
        };
        let Some(request) = request else { return Ok(()) };
        let fail = |why: &str| Failure::Unclear(format!("{} failed to {action}: {why}", step.name));
        if let Some(trouble) = step.failure.as_ref().filter(|trouble| trouble.attempts > 0) {
            // Use the absolute difference: another server may have recorded the last failure, and
            // its clock may be ahead of this server's.
            let waited = Duration::from_millis(now_ms().abs_diff(trouble.last_ms));
            if step.is_suspended() || step.retry_interval().is_some_and(|pause| waited < pause) {
                return Err(fail(&trouble.error));
            }
        }
        let (error, calls) = match self.call(id, step, (action, request), step.timeout()).await {
            Ok(tried) => match tried.error() {
                Some(error) => (error, 1),
                None => return Ok(()),
            },
            // This server is not allowed to call the step. Keep the failure that is already
            // recorded: it is more informative if it came from a server that did make the call.
            Err(Objection::Forbidden(why) | Objection::Invalid(why)) if step.failure.is_some() => {
                return Err(fail(&why));
            }
            Err(Objection::Forbidden(why) | Objection::Invalid(why)) => (why, 0),
        };
        let error: String = error.chars().take(ERROR_MAX).collect();
        let (failure, last_ms) = (fail(&error), now_ms());
        let (attempts, first_ms) =
            step.failure.as_ref().map_or((0, last_ms), |it| (it.attempts, it.first_ms));
        if attempts == 0 {
            tracing::warn!(transaction = show_id(id), %failure, "a step is stuck");
        }
        let (action, attempts) = (action.to_owned(), attempts.saturating_add(calls));
        step.failure = Some(Trouble { action, attempts, error, first_ms, last_ms });
        Err(failure)
    }

    /// The steps whose confirm or cancel has failed, on any server.
    ///
    /// # Errors
    /// If the ensemble cannot be queried, or a list of steps cannot be parsed.
    pub async fn stuck(&self) -> Result<Vec<StuckStep>, quorate_tx::Error> {
        let (client, mut stuck) = (self.client().await?, Vec::new());
        for branch in self.branches().await? {
            let Some(list) = List::read(&client, &self.node(&branch)).await? else { continue };
            stuck.extend(list.steps.into_iter().filter_map(|step| {
                let suspended = step.is_suspended();
                let Trouble { action, attempts, error, first_ms, .. } = step.failure?;
                let (transaction, age_seconds) =
                    (show_id(branch.id), now_ms().saturating_sub(first_ms) / 1_000);
                Some(StuckStep {
                    transaction,
                    step: step.name,
                    action,
                    attempts,
                    error,
                    age_seconds,
                    suspended,
                })
            }));
        }
        Ok(stuck)
    }

    /// Updates a stuck step in the ensemble; the server that finishes its transaction then acts on
    /// the change. Returns whether such a step exists.
    ///
    /// # Errors
    /// If the ensemble cannot be used.
    pub async fn remedy(
        &self,
        id: Id,
        name: &str,
        remedy: Remedy,
    ) -> Result<bool, quorate_tx::Error> {
        let client = self.client().await?;
        let branches = self.branches().await?;
        let Some(branch) = branches.iter().find(|branch| branch.id == id) else { return Ok(false) };
        loop {
            let Some(mut list) = List::read(&client, &self.node(branch)).await? else {
                return Ok(false);
            };
            let is_it = |step: &Step| step.name == name && step.failure.is_some();
            let Some(at) = list.steps.iter().position(is_it) else { return Ok(false) };
            match remedy {
                Remedy::Retry => list.steps[at].failure.iter_mut().for_each(|it| it.attempts = 0),
                Remedy::GiveUp => drop(list.steps.remove(at)),
            }
            match list.save(&client).await {
                Ok(()) => break,
                Err(Error::BadVersion | Error::NoNode) => {}
                Err(error) => return Err(error.into()),
            }
        }
        tracing::warn!(
            transaction = show_id(id),
            step = name,
            ?remedy,
            "an operator changed a stuck step"
        );
        Ok(true)
    }
}

impl List {
    async fn read(client: &Client, node: &str) -> Result<Option<List>, Error> {
        let Some((data, stat)) = if_there(client.get(node).await)? else { return Ok(None) };
        let steps = serde_json::from_slice(&data).map_err(|error| Error::Unfit {
            path: node.to_owned(),
            why: format!("not a list of steps: {error}"),
        })?;
        Ok(Some(List { node: node.to_owned(), steps, version: stat.version }))
    }

    /// Fails if an operator or another server has changed the list.
    async fn save(&mut self, client: &Client) -> Result<(), Error> {
        let text = serde_json::to_vec(&self.steps).expect("a step is plain data");
        self.version = client.set(&self.node, text, Some(self.version)).await?.version;
        Ok(())
    }
}

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// How long a commit or a sweep waits for the services of one transaction.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// How often progress is saved. After a crash, the calls since the last save are repeated.
const SAVE_EVERY: Duration = Duration::from_secs(1);
/// The maximum number of characters of an error that are stored in the ensemble.
const ERROR_MAX: usize = 300;
