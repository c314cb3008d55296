//! The stored state of a saga, and its transitions.

use crate::dtm::DtmTransaction;
use crate::status::{StepState, StepStatus};
use crate::{StepAction, StepHeaders, TccStep, truncate_error};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// The record of an unfinished saga.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Saga {
    /// Everything but the steps.
    #[serde(rename = "saga")]
    pub progress: SagaProgress,
    /// The steps for which a call may still be due.
    pub steps: VecDeque<TccStep>,
    /// Whether it comes from a backup, and waits for a [`RestoredDecision`](crate::RestoredDecision).
    /// The place of its record shows that.
    #[serde(skip)]
    pub is_suspended: bool,
}

/// How far a saga has come.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SagaProgress {
    /// Services and operators see this id.
    pub id: String,
    /// The Unix time in milliseconds at which an undecided saga is compensated, or at which the
    /// check-back of a held one is due.
    pub deadline_ms: u64,
    /// The phase.
    pub phase: SagaPhase,
    /// How many succeeded tries are stored whole, so that they can be repeated after a restore.
    /// Release 1.2 drops this field, and the bodies and headers of the tries that it completes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) repeatable_tries: usize,
    /// For display only: the steps that have left the list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) finished: Vec<StepStatus>,
    /// The steps whose try an operator has skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) skipped: Vec<String>,
    /// For display only: the caller's idempotency key, of which the name has only a hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Whether it was resumed after a restore, so that any of its tries may have been sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lost_progress: bool,
    /// How it differs from a submitted saga.
    #[serde(default, skip_serializing_if = "SagaRules::is_default")]
    pub rules: SagaRules,
    /// Set if its services expect DTM's calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dtm: Option<DtmTransaction>,
}

/// The phases, in the order in which a saga can reach them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SagaPhase {
    /// Callers add steps, and send their tries themselves.
    Open,
    /// No try may be sent until the sender is known to have committed.
    Held(Box<Hold>),
    /// The tries before this position have succeeded, and each one that is ready may have been
    /// sent.
    Trying(usize),
    /// It has committed.
    Confirming,
    /// It is aborted, for this reason.
    Compensating(String),
}

/// How a server learns whether the sender of a message has committed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hold {
    /// The try of this step is the check-back.
    pub check: TccStep,
    /// If set, the outcome of this transaction takes the place of a call.
    pub transaction: Option<String>,
    /// The saga's timeout, which begins with the commit.
    pub timeout_ms: Option<u64>,
}

/// The variations of a saga.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SagaRules {
    /// Whether only [`TccStep::after`] orders the calls.
    pub is_concurrent: bool,
    /// Whether the tries must succeed, because nothing could undo the sender's commit.
    pub is_irrevocable: bool,
    /// Whether the last step that was added is confirmed first.
    pub confirms_in_reverse: bool,
    /// No try is sent before this Unix time in milliseconds.
    pub not_before_ms: u64,
}

impl SagaRules {
    fn is_default(&self) -> bool {
        *self == SagaRules::default()
    }
}

/// One call of a step.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StepCall {
    /// What it asks of the service.
    pub action: StepAction,
    /// The name of the step.
    pub step: String,
}

impl Saga {
    /// A saga with the rules of a submitted one.
    #[must_use]
    pub fn new(id: &str, phase: SagaPhase, deadline_ms: u64, steps: Vec<TccStep>) -> Saga {
        let progress = SagaProgress {
            id: id.to_owned(),
            deadline_ms,
            phase,
            repeatable_tries: 0,
            finished: Vec::new(),
            skipped: Vec::new(),
            key: None,
            has_lost_progress: false,
            rules: SagaRules::default(),
            dtm: None,
        };
        Saga { progress, steps: steps.into(), is_suspended: false }
    }

    /// A message whose check-back is due at `check_ms`. Unless a step has a cancel, a compensation
    /// would just lose the message, so its tries must succeed.
    #[must_use]
    pub fn message(id: &str, hold: Hold, check_ms: u64, steps: Vec<TccStep>) -> Saga {
        let mut saga = Saga::new(id, SagaPhase::Held(Box::new(hold)), check_ms, steps);
        saga.progress.rules.is_irrevocable = saga.steps.iter().all(|step| step.cancel.is_none());
        saga
    }

    /// Why it is aborted, if it is.
    #[must_use]
    pub fn abort_reason(&self) -> Option<&str> {
        let SagaPhase::Compensating(reason) = &self.progress.phase else { return None };
        Some(reason)
    }

    /// Set while it is a message that waits for its sender.
    #[must_use]
    pub fn hold(&self) -> Option<&Hold> {
        let SagaPhase::Held(hold) = &self.progress.phase else { return None };
        Some(hold)
    }

    /// Whether it waits for a caller's commit or rollback.
    #[must_use]
    pub fn awaits_caller(&self) -> bool {
        matches!(self.progress.phase, SagaPhase::Open | SagaPhase::Held(_))
    }

    /// For how long no server has work with it, unless a request changes it.
    #[must_use]
    pub fn idle_time(&self, now_ms: u64) -> Duration {
        let until = if self.awaits_caller() { self.progress.deadline_ms } else { 0 };
        Duration::from_millis(until.saturating_sub(now_ms))
    }

    /// Whether it is a released message whose calls are not due yet.
    pub(crate) fn is_delayed(&self, now_ms: u64) -> bool {
        matches!(self.progress.phase, SagaPhase::Trying(_))
            && now_ms < self.progress.rules.not_before_ms
    }

    /// Whether an abort could not contradict any commit.
    #[must_use]
    pub fn is_abortable(&self) -> bool {
        match self.progress.phase {
            SagaPhase::Open => true,
            SagaPhase::Trying(_) => !self.progress.rules.is_irrevocable,
            SagaPhase::Held(_) | SagaPhase::Confirming | SagaPhase::Compensating(_) => false,
        }
    }

    /// Whether a service decides anything by refusing this action. Otherwise the call is retried.
    #[must_use]
    pub fn may_refuse(&self, action: StepAction) -> bool {
        match action {
            StepAction::Check => true,
            StepAction::Try => !self.progress.rules.is_irrevocable,
            StepAction::Confirm | StepAction::Cancel => false,
        }
    }

    /// The check-back of a held message, and the steps.
    pub fn all_steps(&self) -> impl Iterator<Item = &TccStep> {
        self.hold().map(|hold| &hold.check).into_iter().chain(&self.steps)
    }

    pub(crate) fn all_steps_mut(&mut self) -> impl Iterator<Item = &mut TccStep> {
        let SagaPhase::Held(hold) = &mut self.progress.phase else {
            return None.into_iter().chain(&mut self.steps);
        };
        Some(&mut hold.check).into_iter().chain(&mut self.steps)
    }

    /// The headers that all requests of a step have.
    #[must_use]
    pub fn shared_headers<'a>(&'a self, step: &'a TccStep) -> &'a StepHeaders {
        self.progress.dtm.as_ref().map_or(&step.headers, |dtm| &dtm.headers)
    }

    /// The step with this name. In a held message, the check-back takes precedence.
    #[must_use]
    pub fn step(&self, name: &str) -> Option<&TccStep> {
        self.all_steps().find(|step| step.name == name)
    }

    pub(crate) fn step_mut(&mut self, name: &str) -> Option<&mut TccStep> {
        self.all_steps_mut().find(|step| step.name == name)
    }

    /// Whether no call is left.
    pub(crate) fn is_finished(&self) -> bool {
        self.steps.is_empty()
            && matches!(self.progress.phase, SagaPhase::Confirming | SagaPhase::Compensating(_))
    }

    /// The calls that wait for no other call.
    #[must_use]
    pub fn ready_calls(&self) -> Vec<StepCall> {
        let (action, ready): (_, Vec<&TccStep>) = match &self.progress.phase {
            SagaPhase::Open => return Vec::new(),
            SagaPhase::Held(hold) => (StepAction::Check, vec![&hold.check]),
            SagaPhase::Trying(at) => (StepAction::Try, self.ready_tries(*at)),
            SagaPhase::Confirming if self.progress.rules.is_concurrent => {
                (StepAction::Confirm, self.steps.iter().collect())
            }
            SagaPhase::Confirming => (StepAction::Confirm, Vec::from_iter(self.steps.front())),
            SagaPhase::Compensating(_) if self.progress.rules.is_concurrent => {
                let needed: BTreeSet<_> = self.steps.iter().flat_map(|step| &step.after).collect();
                let ready = self.steps.iter().filter(|step| !needed.contains(&step.name));
                (StepAction::Cancel, ready.collect())
            }
            SagaPhase::Compensating(_) => (StepAction::Cancel, Vec::from_iter(self.steps.back())),
        };
        ready.into_iter().map(|step| StepCall { action, step: step.name.clone() }).collect()
    }

    pub(crate) fn ready_tries(&self, succeeded: usize) -> Vec<&TccStep> {
        let rest = self.steps.iter().skip(succeeded);
        if !self.progress.rules.is_concurrent {
            return rest.take(1).collect();
        }
        let done: BTreeSet<_> = self.steps.iter().take(succeeded).map(|step| &step.name).collect();
        rest.filter(|step| step.after.iter().all(|name| done.contains(name))).collect()
    }

    /// Follows the commit of the caller that it waits for.
    pub(crate) fn commit(&mut self, now_ms: u64) {
        debug_assert!(self.awaits_caller());
        if let Some(hold) = self.hold() {
            let deadline_ms = hold.timeout_ms.map_or(u64::MAX, |it| now_ms.saturating_add(it));
            self.progress.deadline_ms = deadline_ms;
            return self.set_succeeded_tries(0);
        }
        if self.progress.rules.confirms_in_reverse {
            self.steps.make_contiguous().reverse();
        }
        self.progress.phase = SagaPhase::Confirming;
    }

    pub(crate) fn set_succeeded_tries(&mut self, count: usize) {
        self.progress.phase =
            if count < self.steps.len() { SagaPhase::Trying(count) } else { SagaPhase::Confirming };
    }

    /// Moves the step behind the others that have succeeded.
    pub(crate) fn complete_try(&mut self, name: &str) {
        let SagaPhase::Trying(count) = self.progress.phase else { return };
        let at = self.steps.iter().position(|step| step.name == name).filter(|at| *at >= count);
        let Some(step) = at.and_then(|at| self.steps.remove(at)) else { return };
        if self.repeats_tries_on_resume() {
            self.steps.insert(count, TccStep { try_retries: None, failure: None, ..step });
            self.progress.repeatable_tries += 1;
        } else {
            self.steps.insert(count, step.to_stored());
        }
        self.set_succeeded_tries(count + 1);
    }

    /// Aborts it. A step whose try is ready is cancelled too, because a call may have succeeded.
    pub(crate) fn compensate(&mut self, reason: &str) {
        let all = || self.steps.iter().map(|step| step.name.clone()).collect();
        let tried: BTreeSet<String> = match self.progress.phase {
            SagaPhase::Open => all(),
            SagaPhase::Held(_) | SagaPhase::Trying(_) if self.progress.has_lost_progress => all(),
            SagaPhase::Held(_) => BTreeSet::new(),
            SagaPhase::Trying(at) => {
                let tried = self.steps.iter().take(at).chain(self.ready_tries(at));
                tried.map(|step| step.name.clone()).collect()
            }
            SagaPhase::Confirming | SagaPhase::Compensating(_) => return,
        };
        for step in std::mem::take(&mut self.steps).into_iter().rev() {
            if tried.contains(&step.name) {
                self.steps.push_front(step.to_stored());
            } else {
                self.progress.finished.push(StepStatus::new(&step.name, StepState::NotTried));
            }
        }
        self.progress.phase = SagaPhase::Compensating(truncate_error(reason));
    }

    /// Aborts it, with a reason that names the step that it waits for.
    pub(crate) fn interrupt(&mut self, why: &str) {
        let calls = self.ready_calls();
        let steps = calls.iter().filter_map(|call| self.step(&call.step));
        let reason = match steps.min_by_key(|step| step.failure.is_none()) {
            Some(TccStep { name, failure: Some(failure), .. }) => {
                format!("{name}: {why}: {}", failure.error)
            }
            Some(TccStep { name, .. }) => format!("{name}: {why}"),
            None => why.to_owned(),
        };
        self.compensate(&reason);
    }

    /// Removes a step for which no more calls are due.
    pub(crate) fn finish_step(&mut self, name: &str, state: StepState) {
        let at = self.steps.iter().position(|step| step.name == name);
        if at.and_then(|at| self.steps.remove(at)).is_some() {
            self.progress.finished.push(StepStatus::new(name, state));
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}
