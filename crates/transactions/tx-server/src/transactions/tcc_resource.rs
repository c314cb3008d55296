//! Services that take part in transactions through try, confirm and cancel (TCC).
//!
//! Each step is stored in the list at `ROOT/calls/ID-BRANCH` before it is tried. Any server can
//! therefore deliver the outcome to the services, and can find a transaction that never ends.

use crate::calls::caller::{CallResult, ServiceCaller};
use crate::calls::policy::PolicyViolation;
use crate::ensemble::ENSEMBLE_MAX;
use crate::steps::call::{Refusals, outcome_of};
use crate::steps::stored::{LIST_MAX, encode};
use crate::transactions::delivery::DeliveriesInProgress;
use quorate_client::{Error, Transaction, ZnodeMode, if_there};
use quorate_tx::{
    BranchName, CoordinatorSession, FinishBranchResult, Outcome, PreparedBranch, Resource,
    ResourceFailure, show_id,
};
use saga_core::{StepAction, TccStep, TurnResult};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tx_layout::CALLS;

/// All services, as one resource: a transaction has a single branch for all the services that it
/// calls.
#[derive(Clone)]
pub struct TccResource {
    pub(super) shared: Arc<TccResourceInner>,
}

pub(super) struct TccResourceInner {
    pub(super) session: CoordinatorSession,
    pub(super) caller: ServiceCaller,
    pub(super) deliveries: DeliveriesInProgress,
}

/// The steps of one transaction.
#[derive(Debug)]
pub struct TccBranch {
    branch: BranchName,
    list: Vec<(TccStep, CallResult)>,
    /// The number of steps that are known to be stored in the ensemble.
    stored: usize,
    /// Whether the znode may exist.
    is_created: bool,
}

/// Why a step was not tried.
#[derive(Debug)]
pub(crate) enum TryError {
    Rejected(PolicyViolation),
    /// The session of the transaction has ended, so it cannot commit.
    Fenced,
    Ensemble(quorate_tx::Error),
}

impl TccResource {
    /// The name of this resource in records and lists.
    pub const NAME: &str = "services";

    /// Creates the resource, which stores its steps through a coordinator's session.
    #[must_use]
    pub fn new(session: CoordinatorSession, caller: ServiceCaller) -> TccResource {
        let deliveries = DeliveriesInProgress::default();
        TccResource { shared: Arc::new(TccResourceInner { session, caller, deliveries }) }
    }

    /// What sends this resource's calls. The sagas of the process must share it.
    #[must_use]
    pub fn caller(&self) -> &ServiceCaller {
        &self.shared.caller
    }

    /// Sends the try request of a step, with `until` as the deadline. If the client repeats a step,
    /// the try is sent again only if the earlier try got no response.
    pub(crate) async fn send_try(
        &self,
        branch: &mut TccBranch,
        step: TccStep,
        until: Instant,
    ) -> Result<CallResult, TryError> {
        let invalid = |text| TryError::Rejected(PolicyViolation::Invalid(text));
        let at = match branch.list.iter().position(|(other, _)| other.name == step.name) {
            Some(at) if branch.list[at].0 == step => at,
            Some(_) => return Err(invalid(format!("another step has the name {:?}", step.name))),
            None => {
                branch
                    .list
                    .push((step.clone(), CallResult::NoResponse("it was not tried".to_owned())));
                branch.list.len() - 1
            }
        };
        if at >= branch.stored {
            let list: Vec<TccStep> = branch.list.iter().map(|(step, _)| step.to_stored()).collect();
            let text = encode(&list);
            if text.len() > LIST_MAX {
                branch.list.pop();
                return Err(invalid(format!(
                    "the steps of a transaction must not exceed {LIST_MAX} bytes"
                )));
            }
            // Even if this call fails, the ensemble may have stored the step. So the step stays in
            // the list, marked as not tried. The transaction then cannot commit, and the step is
            // never confirmed.
            self.store_steps(branch, text).await?;
        }
        let result = &mut branch.list[at].1;
        if let CallResult::NoResponse(_) = result {
            for left in (0..=step.try_retries.unwrap_or(0)).rev() {
                let time = step.timeout().min(until.saturating_duration_since(Instant::now()));
                let id = show_id(branch.branch.id);
                *result = self.try_in_turn(&id, &step, time).await.map_err(TryError::Rejected)?;
                let next = Instant::now() + step.retry_interval().unwrap_or(TRY_AGAIN_AFTER);
                if left == 0 || next >= until || matches!(result, CallResult::Response(..500, _)) {
                    break;
                }
                tokio::time::sleep_until(next).await;
            }
        }
        Ok(result.clone())
    }

    /// Sends one try. `time` includes the wait for a turn.
    async fn try_in_turn(
        &self,
        id: &str,
        step: &TccStep,
        time: Duration,
    ) -> Result<CallResult, PolicyViolation> {
        let (caller, until) = (self.caller(), Instant::now() + time);
        let service = caller.policy().allowed.service_of(&step.attempt.url);
        let service = service.expect("the step was validated");
        let turn = caller.scheduler().first_turn(service, step.route(StepAction::Try));
        let Ok(turn) = timeout_at(until, turn).await else {
            return Ok(CallResult::NoResponse(format!("{service} has too many calls in flight")));
        };
        let time = until.saturating_duration_since(Instant::now());
        let result = caller.call_service(id, step, StepAction::Try, &step.attempt, time).await?;
        turn.end(TurnResult::of(&outcome_of(&result, Refusals::Permanent), true));
        Ok(result)
    }

    async fn store_steps(&self, branch: &mut TccBranch, text: Vec<u8>) -> Result<(), TryError> {
        let (client, domain) =
            self.shared.session.client(ENSEMBLE_MAX).await.map_err(TryError::Ensemble)?;
        let (node, guard) =
            (self.branch_path(&branch.branch), self.shared.session.guard_path(branch.branch.id));
        let failed = |error: Error| TryError::Ensemble(error.into());
        if domain != branch.branch.domain {
            return Err(TryError::Fenced);
        }
        loop {
            // A sweep cancels only the steps that it finds, so no step may be added once a sweep
            // could have begun. This check ensures that, because the guard znode is gone before any
            // sweep begins.
            let request = Transaction::new().check(&guard, None);
            let request = match std::mem::replace(&mut branch.is_created, true) {
                true => request.set(&node, text.clone(), None),
                false => request.create(&node, text.clone(), ZnodeMode::Persistent),
            };
            match client.multi(request).await {
                Ok(_) => break,
                Err(Error::Transaction { index: 0, .. }) => return Err(TryError::Fenced),
                Err(Error::Transaction { error, .. }) if *error == Error::NoNode => {
                    branch.is_created = false;
                    client.create_all(&self.parent_path()).await.map_err(failed)?;
                }
                Err(Error::Transaction { error, .. }) if *error == Error::NodeExists => {}
                Err(error) => return Err(failed(error)),
            }
        }
        branch.stored = branch.list.len();
        Ok(())
    }

    pub(crate) fn branch_path(&self, branch: &BranchName) -> String {
        format!("{}/{}-{}", self.parent_path(), show_id(branch.id), branch.branch)
    }

    fn parent_path(&self) -> String {
        format!("{}/{CALLS}", self.shared.session.root())
    }

    /// The branches that have steps in the ensemble.
    pub(crate) async fn list_branches(&self) -> Result<Vec<BranchName>, quorate_tx::Error> {
        let (client, domain) = self.shared.session.client(ENSEMBLE_MAX).await?;
        let names = if_there(client.children(&self.parent_path()).await)?.unwrap_or_default();
        let branches = names.into_iter().filter_map(|name| {
            let (id, branch) = name.rsplit_once('-')?;
            BranchName::parse(&format!("quorate/{domain}/{id}/{branch}"))
        });
        Ok(branches.collect())
    }
}

impl Resource for TccResource {
    type Work = TccBranch;

    /// A one-phase commit would not be atomic: one service may confirm, and the next one may fail.
    const COMMITS_ALONE: bool = false;
    /// A service that hangs must not delay the calls of other transactions, or the next sweep.
    const FINISHES_AT_ONCE: usize = 4_096;

    fn name(&self) -> &str {
        TccResource::NAME
    }

    async fn identity(&self) -> Result<String, ResourceFailure> {
        Ok(self.shared.session.client(ENSEMBLE_MAX).await.map_err(unknown_outcome)?.1.to_string())
    }

    async fn begin(
        &self,
        branch: &BranchName,
        _time: Duration,
    ) -> Result<TccBranch, ResourceFailure> {
        Ok(TccBranch { branch: branch.clone(), list: Vec::new(), stored: 0, is_created: false })
    }

    async fn has_written(
        &self,
        branch: &mut TccBranch,
        _: &BranchName,
    ) -> Result<bool, ResourceFailure> {
        Ok(!branch.list.is_empty())
    }

    async fn prepare(
        &self,
        branch: &mut TccBranch,
        _: &BranchName,
    ) -> Result<String, ResourceFailure> {
        let failed =
            branch.list.iter().find_map(|(step, result)| Some((&step.name, result.error()?)));
        failed.map_or(Ok(String::new()), |(name, why)| {
            Err(ResourceFailure::Refused(format!("{name}: {why}")))
        })
    }

    async fn commit_alone(&self, _: &mut TccBranch, _: &BranchName) -> Result<(), ResourceFailure> {
        Ok(()) // nothing was tried
    }

    async fn finish(
        &self,
        _: Option<&mut TccBranch>,
        branch: &BranchName,
        outcome: Outcome,
    ) -> Result<FinishBranchResult, ResourceFailure> {
        self.deliver_outcome(branch, outcome).await
    }

    async fn prepared(&self) -> Result<Vec<PreparedBranch>, ResourceFailure> {
        let branches = self.list_branches().await.map_err(unknown_outcome)?.into_iter();
        Ok(branches.map(|branch| PreparedBranch { name: branch.to_string(), age: None }).collect())
    }
}

pub(crate) fn unknown_outcome(error: impl Into<quorate_tx::Error>) -> ResourceFailure {
    ResourceFailure::Unclear(error.into().to_string())
}

impl fmt::Debug for TccResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Calls").field("parent", &self.parent_path()).finish_non_exhaustive()
    }
}

const TRY_AGAIN_AFTER: Duration = Duration::from_millis(200);
