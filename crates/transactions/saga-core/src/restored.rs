//! An operator's decision on a saga from a backup.
//!
//! The saga may have gone on after the backup: any later call may have been made, and it may have
//! committed or been compensated. Nothing in the record shows which, so no server decides.
//! A resumed saga asks its services: it repeats its tries, and a barrier refuses the try of a step
//! that was cancelled.

use crate::{Refusal, Saga, SagaPhase, StepRequest};

/// What becomes of a suspended saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoredDecision {
    /// It repeats the tries that have succeeded, and then continues. A refusal compensates it.
    Resume,
    /// It commits, although the backup has it waiting for its caller.
    Commit,
    /// All of its steps are cancelled, including those that the backup shows as not tried.
    Compensate,
    /// Its record is deleted, and no service is called.
    Discard,
}

impl RestoredDecision {
    /// All decisions.
    pub const ALL: [RestoredDecision; 4] = [
        RestoredDecision::Resume,
        RestoredDecision::Commit,
        RestoredDecision::Compensate,
        RestoredDecision::Discard,
    ];
}

impl Saga {
    /// The saga that the servers take over after a decision; `None` if it is discarded.
    ///
    /// # Errors
    /// If it is not suspended, or if the decision contradicts what the backup shows.
    pub fn after_decision(
        &self,
        decision: RestoredDecision,
        now_ms: u64,
    ) -> Result<Option<Saga>, Refusal> {
        if let Some(why) = self.objection_to(decision) {
            return Err(Refusal::Conflict(why.to_owned()));
        }
        let mut saga = self.clone();
        saga.is_suspended = false;
        saga.progress.has_lost_progress = true;
        saga.all_steps_mut().for_each(|step| step.failure = None);
        match decision {
            RestoredDecision::Discard => return Ok(None),
            RestoredDecision::Compensate => saga.compensate("compensated after a restore"),
            RestoredDecision::Commit => saga.commit(now_ms),
            RestoredDecision::Resume => {
                // Its timeout has probably passed during the outage.
                if matches!(saga.progress.phase, SagaPhase::Trying(_)) {
                    let deadline_ms = now_ms.saturating_add(RESUMED_TIMEOUT_MS);
                    saga.progress.deadline_ms = saga.progress.deadline_ms.max(deadline_ms);
                    saga.rewind_tries();
                }
            }
        }
        Ok(Some(saga))
    }

    /// Whether it can be compensated, and a repeated try would reveal that. DTM's barrier answers
    /// an action after its compensation with success.
    pub(crate) fn repeats_tries_on_resume(&self) -> bool {
        !self.progress.rules.is_irrevocable && self.progress.dtm.is_none()
    }

    fn rewind_tries(&mut self) {
        if !self.repeats_tries_on_resume() {
            return;
        }
        for step in &mut self.steps {
            if self.progress.skipped.contains(&step.name) {
                // The operator has done its work, of which no barrier has a row.
                step.attempt = StepRequest::default();
            }
        }
        self.progress.repeatable_tries = 0;
        self.progress.phase = SagaPhase::Trying(0);
    }

    /// Why its state forbids this decision, if it does.
    #[must_use]
    pub fn objection_to(&self, decision: RestoredDecision) -> Option<&'static str> {
        use RestoredDecision::{Commit, Compensate, Discard, Resume};
        if !self.is_suspended {
            return Some("it is not suspended");
        }
        match (decision, &self.progress.phase) {
            (Resume, SagaPhase::Open) => Some(
                "the backup does not show whether its caller has committed: compensate it, or \
                 commit it with `quorate tx resolve`",
            ),
            (Resume, SagaPhase::Trying(_))
                if self.is_abortable() && self.progress.dtm.is_some() =>
            {
                Some(
                    "DTM's barrier does not reveal whether it was compensated after the backup: \
                     compensate or discard it",
                )
            }
            (Resume, SagaPhase::Trying(succeeded))
                if self.is_abortable() && self.progress.repeatable_tries < *succeeded =>
            {
                Some(
                    "an earlier release has stored it without the tries to repeat: compensate or \
                     discard it",
                )
            }
            (Commit, _) if !self.awaits_caller() => {
                Some("it does not wait for its caller: resume it instead")
            }
            (Compensate, SagaPhase::Confirming) => Some("it has committed: resume it instead"),
            (Compensate, SagaPhase::Held(_) | SagaPhase::Trying(_))
                if self.progress.rules.is_irrevocable =>
            {
                Some("it is a message without a cancel: resume or discard it")
            }
            (Resume | Commit | Compensate | Discard, _) => None,
        }
    }
}

/// The least time that a resumed saga has for its tries.
const RESUMED_TIMEOUT_MS: u64 = 3_600_000;
