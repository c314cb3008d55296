//! One call of a step, and what its result means.

use crate::calls::caller::{CallResult, ServiceCaller};
use crate::calls::policy::PolicyViolation;
use crate::ensemble::with_timeout;
use crate::parse_name;
use quorate_tx::{Coordinator, TransactionStatus};
use saga_core::dtm::DtmTransaction;
use saga_core::{CallOutcome, Saga, StepAction, StepCall, TccStep};

/// What one call needs, so that it can run while its saga changes.
pub(super) struct PendingCall {
    id: String,
    action: StepAction,
    step: TccStep,
    refusals: Refusals,
    dtm: Option<DtmTransaction>,
    /// The transaction whose outcome takes the place of a check-back.
    transaction: Option<(Coordinator, String)>,
}

/// Which responses count as a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusals {
    /// Every status that no retry would change.
    Permanent,
    /// Only the barrier's 409. A wrong URL or token says nothing about work that may be done.
    OnlyConflict,
}

impl PendingCall {
    pub(super) fn new(
        saga: &Saga,
        call: &StepCall,
        coordinator: Option<&Coordinator>,
    ) -> PendingCall {
        let transaction = saga.hold().and_then(|hold| hold.transaction.clone());
        // A check-back asks about earlier work, and so may any try of a resumed saga.
        let may_be_done = call.action == StepAction::Check || saga.progress.has_lost_progress;
        PendingCall {
            refusals: if may_be_done { Refusals::OnlyConflict } else { Refusals::Permanent },
            id: saga.progress.id.clone(),
            action: call.action,
            step: saga.step(&call.step).expect("a driver calls only its steps").clone(),
            dtm: saga.progress.dtm.clone(),
            transaction: coordinator.cloned().zip(transaction),
        }
    }

    pub(super) async fn perform(self, caller: &ServiceCaller) -> CallOutcome {
        let PendingCall { id, action, step, refusals, dtm, transaction } = self;
        let outcome = match (transaction, step.request(action), dtm) {
            (Some((coordinator, name)), ..) => Ok(transaction_outcome(&coordinator, &name).await),
            (None, None, _) => Ok(CallOutcome::Succeeded),
            (None, Some(request), Some(dtm)) => {
                caller.call_dtm_service(&dtm, &step, action, request).await
            }
            (None, Some(request), None) => {
                let result = caller.call_service(&id, &step, action, request, step.timeout());
                result.await.map(|result| outcome_of(&result, refusals))
            }
        };
        // An operator may still allow the URL on this server.
        let outcome = outcome.unwrap_or_else(|violation| match violation {
            PolicyViolation::Forbidden(why) | PolicyViolation::Invalid(why) => {
                CallOutcome::NotSent(why)
            }
        });
        let is_refusal = matches!(outcome, CallOutcome::Refused(_))
            && matches!(action, StepAction::Try | StepAction::Check);
        if let CallOutcome::Refused(error)
        | CallOutcome::Failed(error)
        | CallOutcome::NotSent(error) = &outcome
            && step.failure.is_none()
            && !is_refusal
        {
            let error = saga_core::truncate_error(error);
            tracing::warn!(transaction = id, step = ?step.name, ?action, ?error, "a step is stuck");
        }
        outcome
    }
}

pub(crate) fn outcome_of(result: &CallResult, refusals: Refusals) -> CallOutcome {
    let Some(error) = result.error() else { return CallOutcome::Succeeded };
    let is_refusal = match result {
        CallResult::NoResponse(_) | CallResult::Response(408 | 429 | 500.., _) => false,
        CallResult::Response(status, _) => refusals == Refusals::Permanent || *status == 409,
    };
    if is_refusal { CallOutcome::Refused(error) } else { CallOutcome::Failed(error) }
}

/// A message waits until all branches have committed, so that its services can read their data.
async fn transaction_outcome(coordinator: &Coordinator, name: &str) -> CallOutcome {
    let status = async {
        let Ok((domain, id)) = parse_name(name) else { return Ok(TransactionStatus::NotKnown) };
        match domain == Some(coordinator.domain().await?) {
            true => coordinator.status(id).await,
            false => Ok(TransactionStatus::NotKnown),
        }
    };
    match with_timeout(status).await {
        Ok(TransactionStatus::Committed) => CallOutcome::Succeeded,
        Ok(TransactionStatus::Aborted) => CallOutcome::Refused(String::new()),
        Ok(TransactionStatus::NotKnown) => {
            CallOutcome::Failed(format!("the ensemble has no outcome of the transaction {name}"))
        }
        Ok(TransactionStatus::InProgress(_) | TransactionStatus::Committing) | Err(_) => {
            CallOutcome::Undecided
        }
    }
}
