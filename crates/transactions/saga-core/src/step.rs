//! A step, as clients send it and as the ensemble stores it.
//!
//! Unset fields are not serialized, because stored ids end with a checksum of this form: a new
//! field must not change the id of an existing saga.

use crate::RouteId;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::time::Duration;

/// The try, confirm and cancel requests of one participating service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TccStep {
    /// Unique within the transaction.
    pub name: String,
    /// Without a URL, it succeeds without a call.
    #[serde(rename = "try")]
    pub attempt: StepRequest,
    /// The call that follows a commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirm: Option<StepRequest>,
    /// The call that follows an abort.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancel: Option<StepRequest>,
    /// Headers for all three requests.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: StepHeaders,
    /// The timeout of one call, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<f64>,
    /// How many times the try request is retried if it gets no response, or a status of 500 or
    /// more. By default it is not retried in a transaction, and until the timeout in a saga.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub try_retries: Option<u32>,
    /// How many times a confirm or cancel is retried before the step waits for an operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finish_retries: Option<u32>,
    /// The minimum time between two calls, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_interval: Option<f64>,
    /// The delivery failure. Present only in the ensemble, never in a client's request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<StepFailure>,
    /// Only for DTM: the body of all requests, which need not be JSON.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub payload: String,
    /// Only in a concurrent saga: the steps whose tries must succeed before this one's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
}

/// A `POST` request with a JSON body.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepRequest {
    /// The URL.
    pub url: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    body: Option<RawJsonBody>,
    /// Headers in addition to the step's.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: StepHeaders,
}

/// JSON that is never parsed, so that numbers keep their digits.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
struct RawJsonBody(Box<RawValue>);

impl PartialEq for RawJsonBody {
    fn eq(&self, other: &RawJsonBody) -> bool {
        self.0.get() == other.0.get()
    }
}

/// Header values by name.
pub type StepHeaders = BTreeMap<String, StepHeaderValue>;

/// The value of a header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "a header must be a string or {\"secret\": NAME}"
)]
pub enum StepHeaderValue {
    /// The value itself.
    Text(String),
    /// A reference to an entry in the server's secrets file.
    Secret {
        /// The entry's name.
        secret: String,
    },
}

/// What a call asks of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StepAction {
    /// To do or reserve the work.
    Try,
    /// To complete it.
    Confirm,
    /// To undo it.
    Cancel,
    /// To say whether the sender of a message has committed: the check-back.
    Check,
}

impl StepAction {
    /// The name in headers and lists.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            StepAction::Try => "try",
            StepAction::Confirm => "confirm",
            StepAction::Cancel => "cancel",
            StepAction::Check => "check",
        }
    }
}

/// Why a call has not succeeded yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepFailure {
    /// The call.
    pub action: StepAction,
    /// The number of failed calls.
    pub attempts: u32,
    /// The error of the last one.
    pub error: String,
    /// The time of the first failure, in Unix milliseconds.
    pub first_ms: u64,
    /// The time of the last one.
    pub last_ms: u64,
    /// Whether the service has said that it is still working.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_ongoing: bool,
}

impl TccStep {
    /// A step that has only a try.
    #[must_use]
    pub fn new(name: &str, attempt: StepRequest) -> TccStep {
        TccStep { name: name.to_owned(), attempt, ..TccStep::default() }
    }

    /// The request for an action, if the step needs a call for it.
    #[must_use]
    pub fn request(&self, action: StepAction) -> Option<&StepRequest> {
        match action {
            StepAction::Try | StepAction::Check => {
                Some(&self.attempt).filter(|request| !request.url.is_empty())
            }
            StepAction::Confirm => self.confirm.as_ref(),
            StepAction::Cancel => self.cancel.as_ref(),
        }
    }

    /// The URLs of all its calls.
    pub fn urls(&self) -> impl Iterator<Item = &str> {
        let actions = [StepAction::Try, StepAction::Confirm, StepAction::Cancel].into_iter();
        actions.filter_map(|action| self.request(action)).map(|request| request.url.as_str())
    }

    /// The step without the body and headers of its try, for when no server sends that any more.
    #[must_use]
    pub fn to_stored(&self) -> TccStep {
        let attempt = StepRequest::new(without_query(&self.attempt.url));
        TccStep { attempt, try_retries: None, failure: None, ..self.clone() }
    }

    /// The timeout of one call.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        duration_from_seconds(self.timeout).unwrap_or(DEFAULT_CALL_TIMEOUT)
    }

    /// The minimum time between two calls, if the client has set one.
    #[must_use]
    pub fn retry_interval(&self) -> Option<Duration> {
        duration_from_seconds(self.retry_interval)
    }

    /// Whether the step has exhausted its retries, and waits for an operator.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        let failure = self.failure.as_ref().filter(|failure| failure.action != StepAction::Try);
        failure.zip(self.finish_retries).is_some_and(|(it, max)| it.attempts > max)
    }

    /// The failure of the last call, unless the service is only working slowly.
    #[must_use]
    pub fn stuck_failure(&self) -> Option<&StepFailure> {
        self.failure.as_ref().filter(|failure| !failure.is_ongoing || self.is_suspended())
    }

    /// Whether the client has limited the retries of this call.
    pub(crate) fn has_retry_limit(&self, action: StepAction) -> bool {
        match action {
            StepAction::Try => self.try_retries.is_some(),
            StepAction::Confirm | StepAction::Cancel | StepAction::Check => {
                self.finish_retries.is_some()
            }
        }
    }

    /// The part of its service that this call goes to.
    #[must_use]
    pub fn route(&self, action: StepAction) -> RouteId {
        self.request(action).map_or_default(|request| RouteId::of(&request.url))
    }

    /// The place of this call among those that wait for its service: the number of its failures.
    /// A call with a retry limit has rank 0, because its client wants it to fail soon.
    #[must_use]
    pub fn rank(&self, action: StepAction) -> u32 {
        match &self.failure {
            Some(failure) if !self.has_retry_limit(action) => failure.attempts,
            Some(_) | None => 0,
        }
    }

    /// What is left of the retry interval after the last failure.
    pub(crate) fn interval_left(&self, now_ms: u64) -> Duration {
        let failure = self.failure.as_ref().filter(|failure| failure.attempts > 0);
        let interval = failure.zip(self.retry_interval());
        interval.map_or(Duration::ZERO, |(it, pause)| pause_left(now_ms, it.last_ms, pause))
    }
}

impl StepFailure {
    /// One failed call.
    #[must_use]
    pub fn new(now_ms: u64, action: StepAction, error: &str) -> StepFailure {
        StepFailure {
            action,
            attempts: 1,
            error: truncate_error(error),
            first_ms: now_ms,
            last_ms: now_ms,
            is_ongoing: false,
        }
    }
}

impl StepRequest {
    /// A request without a body.
    #[must_use]
    pub fn new(url: &str) -> StepRequest {
        StepRequest { url: url.to_owned(), ..StepRequest::default() }
    }

    /// The body as it is sent.
    #[must_use]
    pub fn body(&self) -> &str {
        self.body.as_ref().map_or("null", |body| body.0.get())
    }
}

/// Uses the absolute difference, because `since_ms` may come from a clock that is ahead.
pub(crate) fn pause_left(now_ms: u64, since_ms: u64, pause: Duration) -> Duration {
    pause.saturating_sub(Duration::from_millis(now_ms.abs_diff(since_ms)))
}

fn duration_from_seconds(seconds: Option<f64>) -> Option<Duration> {
    Duration::try_from_secs_f64(seconds?.min(STEP_SECONDS_MAX)).ok()
}

/// A URL without its query, which may hold credentials or ids.
#[must_use]
pub fn without_query(url: &str) -> &str {
    url.split_once('?').map_or(url, |(start, _)| start)
}

/// The part of an error that the ensemble stores.
#[must_use]
pub fn truncate_error(error: &str) -> String {
    error.chars().take(300).collect()
}

/// The longest timeout and retry interval of a step.
pub const STEP_SECONDS_MAX: f64 = 3_600.0;
const DEFAULT_CALL_TIMEOUT: Duration = Duration::from_secs(8);
