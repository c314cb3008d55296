//! Advances one saga: decides which call is due, and when the saga must be saved.

use crate::step::pause_left;
use crate::{Saga, SagaPhase, StepAction, StepCall, StepFailure, StepState, TccStep};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The work of one server on one saga. Make a new one whenever the stored saga has changed.
#[derive(Debug)]
pub struct SagaDriver {
    saga: Saga,
    in_flight: BTreeSet<StepCall>,
    pauses: BTreeMap<StepCall, RetryPause>,
    /// Set by a change on which a call may depend.
    must_save: bool,
    /// When the first confirm or cancel succeeded that is not saved.
    unsaved_since_ms: Option<u64>,
    unsaved_failures: UnsavedFailures,
    saved_at_ms: u64,
}

/// How the failures since the last save differ from the stored ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum UnsavedFailures {
    None,
    SameError,
    OtherError,
}

/// What the host must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SagaCommand {
    /// Replace the record with [`SagaDriver::saga`] if it is unchanged. Poll again only after that
    /// has succeeded, and otherwise drop the driver.
    Save,
    /// Begin this call, and report its result with [`SagaDriver::respond`].
    Call(StepCall),
    /// Replace the record with the outcome if it is unchanged, and drop the driver.
    Finish,
    /// Poll again after this time, or after a response.
    Wait(Duration),
}

/// The result of a call, with the text of any error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// The service has done the work, or the sender of a message has committed.
    Succeeded,
    /// The service will not do the work, or the sender will never commit.
    Refused(String),
    /// There was no response, or one that decides nothing.
    Failed(String),
    /// The service is still working, and asks to be called again without backoff.
    Ongoing(String),
    /// This server may not make the call.
    NotSent(String),
    /// The transaction of a message has not ended. That is no failure.
    Undecided,
}

#[derive(Clone, Copy, Debug, Default)]
struct RetryPause {
    since_ms: u64,
    length: Duration,
    doublings: u32,
}

impl SagaDriver {
    /// A driver of a saga as it is stored.
    #[must_use]
    pub fn new(saga: Saga) -> SagaDriver {
        SagaDriver {
            saga,
            in_flight: BTreeSet::new(),
            pauses: BTreeMap::new(),
            must_save: false,
            unsaved_since_ms: None,
            unsaved_failures: UnsavedFailures::None,
            saved_at_ms: 0,
        }
    }

    /// The saga, with the changes that are not saved yet.
    #[must_use]
    pub fn saga(&self) -> &Saga {
        &self.saga
    }

    /// Whether it waits for a response.
    #[must_use]
    pub fn has_calls_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Whether it still wants the response to this call. If not, the host need not send the call.
    #[must_use]
    pub fn awaits(&self, call: &StepCall) -> bool {
        self.in_flight.contains(call)
    }

    /// Whether the host should save the saga before it drops the driver, so that the next driver
    /// continues the pauses, and repeats no call that has succeeded.
    #[must_use]
    pub fn has_unsaved_changes(&self) -> bool {
        self.unsaved_since_ms.is_some() || self.unsaved_failures != UnsavedFailures::None
    }

    /// The next command.
    pub fn poll(&mut self, now_ms: u64) -> SagaCommand {
        self.enforce_deadline(now_ms);
        let ready = self.complete_steps_without_calls(now_ms);
        if self.saga.is_finished() {
            return SagaCommand::Finish;
        }
        let is_stale = self.unsaved_since_ms.is_some_and(|it| it.abs_diff(now_ms) > SAVE_EVERY_MS);
        if self.must_save || is_stale {
            (self.must_save, self.unsaved_since_ms) = (false, None);
            (self.unsaved_failures, self.saved_at_ms) = (UnsavedFailures::None, now_ms);
            return SagaCommand::Save;
        }
        let deadline_ms = self.saga.is_abortable().then_some(self.saga.progress.deadline_ms);
        let mut wait = deadline_ms.map_or(Duration::MAX, |it| time_until(now_ms, it));
        for call in ready.into_iter().filter(|call| !self.in_flight.contains(call)) {
            let pause = self.pause_before(now_ms, &call);
            if pause.is_zero() {
                self.in_flight.insert(call.clone());
                return SagaCommand::Call(call);
            }
            wait = wait.min(pause);
        }
        SagaCommand::Wait(wait)
    }

    /// Takes the result of a call. A try that an abort has overtaken is ignored.
    pub fn respond(&mut self, now_ms: u64, call: &StepCall, outcome: &CallOutcome) {
        self.enforce_deadline(now_ms);
        if !self.in_flight.remove(call) {
            return;
        }
        let may_refuse = self.saga.may_refuse(call.action);
        let failure = |error| StepFailure::new(now_ms, call.action, error);
        match (call.action, outcome) {
            (_, CallOutcome::Succeeded) => self.complete_call(now_ms, call),
            (StepAction::Check, CallOutcome::Refused(_)) => self.abort(Saga::drop_message),
            (StepAction::Try, CallOutcome::Refused(error)) if may_refuse => {
                self.abort(|saga| saga.compensate(&format!("{}: {error}", call.step)));
            }
            (_, CallOutcome::Undecided) => self.back_off(now_ms, call, POLL_AFTER),
            (_, CallOutcome::Ongoing(error)) => {
                let interval = self.saga.step(&call.step).and_then(|step| step.retry_interval());
                let interval = interval.unwrap_or(RETRY_AFTER.1);
                self.back_off(now_ms, call, (interval, interval));
                self.record_failure(call, StepFailure { is_ongoing: true, ..failure(error) });
            }
            (action, CallOutcome::NotSent(error)) if action != StepAction::Try => {
                self.back_off(now_ms, call, RETRY_AFTER);
                // The error of a server that did make the call is more informative.
                if self.saga.step(&call.step).is_some_and(|step| step.failure.is_none()) {
                    self.record_failure(call, StepFailure { attempts: 0, ..failure(error) });
                }
            }
            (
                _,
                CallOutcome::Refused(error)
                | CallOutcome::Failed(error)
                | CallOutcome::NotSent(error),
            ) => {
                self.back_off(now_ms, call, RETRY_AFTER);
                self.record_failure(call, failure(error));
            }
        }
    }

    fn enforce_deadline(&mut self, now_ms: u64) {
        if self.saga.is_abortable() && now_ms >= self.saga.progress.deadline_ms {
            let what = match self.saga.awaits_caller() {
                true => "the transaction's timeout has passed",
                false => "the saga's timeout has passed",
            };
            self.abort(|saga| saga.interrupt(what));
        }
    }

    fn abort(&mut self, abort: impl FnOnce(&mut Saga)) {
        abort(&mut self.saga);
        self.in_flight.clear();
        self.must_save = true;
    }

    /// Returns the calls that are ready afterwards.
    fn complete_steps_without_calls(&mut self, now_ms: u64) -> Vec<StepCall> {
        if let SagaPhase::Trying(count) = self.saga.progress.phase {
            // DTM's callers may submit a saga without steps.
            self.saga.set_succeeded_tries(count);
        }
        loop {
            let ready = self.saga.ready_calls();
            let needs_no_call = |call: &&StepCall| {
                call.action != StepAction::Check
                    && self.saga.step(&call.step).and_then(|it| it.request(call.action)).is_none()
            };
            let empty: Vec<&StepCall> = ready.iter().filter(needs_no_call).collect();
            if empty.is_empty() {
                return ready;
            }
            empty.into_iter().for_each(|call| self.complete_call(now_ms, call));
        }
    }

    fn complete_call(&mut self, now_ms: u64, call: &StepCall) {
        let request = self.saga.step(&call.step).and_then(|step| step.request(call.action));
        let state = match (call.action, request) {
            (StepAction::Check, _) => {
                self.must_save = true;
                return self.saga.commit(now_ms);
            }
            (StepAction::Try, _) => {
                self.must_save = true;
                return self.saga.complete_try(&call.step);
            }
            (StepAction::Confirm, Some(_)) => StepState::Confirmed,
            (StepAction::Confirm, None) => StepState::Succeeded,
            (StepAction::Cancel, Some(_)) => StepState::Cancelled,
            (StepAction::Cancel, None) => StepState::HasNoCancel,
        };
        self.saga.finish_step(&call.step, state);
        self.unsaved_since_ms.get_or_insert(now_ms);
    }

    /// Adds a failure to the earlier ones of its call. Most repetitions need no save.
    fn record_failure(&mut self, call: &StepCall, mut failure: StepFailure) {
        let Some(step) = self.saga.step_mut(&call.step) else { return };
        let mut change = UnsavedFailures::SameError;
        if let Some(earlier) = &step.failure {
            failure.attempts = failure.attempts.saturating_add(earlier.attempts);
            failure.first_ms = earlier.first_ms;
            if failure.error != earlier.error {
                change = UnsavedFailures::OtherError;
            }
        }
        self.unsaved_failures = self.unsaved_failures.max(change);
        // An error may quote a time or a request's id, and then differs in every call.
        let is_error_outdated = self.unsaved_failures == UnsavedFailures::OtherError
            && failure.last_ms.abs_diff(self.saved_at_ms) >= NEW_ERROR_EVERY_MS;
        self.must_save |= is_error_outdated || needs_save(step, &failure);

        let is_last_try = call.action == StepAction::Try
            && step.try_retries.is_some_and(|max| failure.attempts > max);
        let reason = format!("{}: {}", call.step, failure.error);
        step.failure = Some(failure);
        if is_last_try {
            self.abort(|saga| saga.compensate(&reason));
        }
    }

    fn back_off(&mut self, now_ms: u64, call: &StepCall, (first, longest): (Duration, Duration)) {
        let pause = self.pauses.entry(call.clone()).or_default();
        (pause.since_ms, pause.length) = (now_ms, longest.min(first * (1 << pause.doublings)));
        pause.doublings += u32::from(pause.length < longest);
    }

    fn pause_before(&self, now_ms: u64, call: &StepCall) -> Duration {
        let backoff = self.pauses.get(call).map(|it| pause_left(now_ms, it.since_ms, it.length));
        self.saga.required_pause(now_ms, call).max(backoff.unwrap_or_default())
    }
}

impl Saga {
    /// For how long the caller's options forbid a call.
    pub(crate) fn required_pause(&self, now_ms: u64, call: &StepCall) -> Duration {
        let step = self.step(&call.step).filter(|step| !step.is_suspended());
        let Some(step) = step else { return Duration::MAX };
        let start = match call.action {
            StepAction::Check => self.idle_time(now_ms),
            StepAction::Try => time_until(now_ms, self.progress.rules.not_before_ms),
            StepAction::Confirm | StepAction::Cancel => Duration::ZERO,
        };
        start.max(step.interval_left(now_ms))
    }
}

/// What is left of the backoff after the stored failure of a step that has no driver.
pub(crate) fn stored_backoff(now_ms: u64, step: &TccStep) -> Duration {
    let Some(failure) = step.failure.as_ref().filter(|failure| failure.attempts > 0) else {
        return Duration::ZERO;
    };
    let (first, longest) = RETRY_AFTER;
    let length = if failure.is_ongoing {
        step.retry_interval().unwrap_or(longest)
    } else {
        longest.min(first.saturating_mul(2_u32.saturating_pow(failure.attempts - 1)))
    };
    pause_left(now_ms, failure.last_ms, length)
}

/// Whether operators or other servers must learn of a new failure of this step.
fn needs_save(step: &TccStep, failure: &StepFailure) -> bool {
    let Some(earlier) = &step.failure else { return true };
    earlier.is_ongoing != failure.is_ongoing
        || step.has_retry_limit(failure.action)
        || step.retry_interval() >= Some(LONG_INTERVAL)
        // The count that operators see is then at least half of the true one.
        || failure.attempts.is_power_of_two()
}

fn time_until(now_ms: u64, then_ms: u64) -> Duration {
    Duration::from_millis(then_ms.saturating_sub(now_ms))
}

/// The first and the longest pause after a failed call.
const RETRY_AFTER: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(10));
/// The same for the queries of a transaction's outcome.
const POLL_AFTER: (Duration, Duration) = (Duration::from_millis(10), Duration::from_secs(1));
/// After a crash, the confirms and cancels since the last save are repeated.
const SAVE_EVERY_MS: u64 = 1_000;
/// How often a saga is saved only because its error has changed.
const NEW_ERROR_EVERY_MS: u64 = 60_000;
/// A retry interval that outlasts a restart of the server, so the time of the last call is saved.
const LONG_INTERVAL: Duration = Duration::from_secs(60);
