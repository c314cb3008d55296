//! Finds transactions and sagas by their id or their idempotency key, for operators.

use crate::ApiError;
use crate::operator::wording::State;
use crate::transactions::service::TransactionService;
use crate::{SagaRunner, parse_name};
use quorate_tx::show_id;
use saga_core::{Saga, SagaName, StepStatus};
use serde::Serialize;
use std::time::Duration;

/// A transaction or a saga, as the API returns it.
#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    /// The id.
    pub id: String,
    /// The name that a caller of DTM's protocol has given it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gid: Option<String>,
    /// The idempotency key of a saga or a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The state.
    #[serde(flatten)]
    pub state: State,
    /// Why it is aborted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The steps of a saga.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<StepStatus>,
    /// Whether this is a saga that can still be aborted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) abortable: bool,
    /// Whether an earlier request with the same key has begun it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) repeated: bool,
}

impl Summary {
    pub(crate) fn new(id: &str, state: State, reason: Option<&str>) -> Summary {
        Summary {
            id: id.to_owned(),
            gid: None,
            key: None,
            state,
            reason: reason.map(str::to_owned),
            steps: Vec::new(),
            abortable: false,
            repeated: false,
        }
    }

    pub(crate) fn of_saga(saga: &Saga) -> Summary {
        Summary {
            gid: saga.progress.dtm.as_ref().map(|dtm| dtm.gid.clone()),
            key: saga.progress.key.clone(),
            steps: saga.step_statuses(crate::clock::now_ms()),
            abortable: saga.is_abortable() && !saga.is_suspended,
            ..Summary::new(&saga.progress.id, State::of_saga(saga), saga.abort_reason())
        }
    }
}

impl SagaRunner {
    /// The state of the transaction or saga with this id.
    ///
    /// # Errors
    /// If the text is no id, if no saga has it, or if the ensemble fails.
    pub async fn summarize(&self, id: &str) -> Result<Summary, ApiError> {
        if SagaName::of_id(id).is_some() {
            return self.wait_for_state(id, Duration::ZERO).await;
        }
        let state = match parse_name(id).map_err(|error| ApiError::Bad(error.to_string()))? {
            (None, id) => State::of_status(&self.coordinator.status(id).await?),
            (Some(_), _) => State::NotKnown,
        };
        Ok(self.activity.find(id).unwrap_or_else(|| Summary::new(id, state, None)))
    }
}

impl TransactionService {
    /// Transactions and sagas have separate keys, so a text may match more than one.
    pub(crate) async fn search(&self, text: &str) -> Result<Vec<Summary>, ApiError> {
        let mut found = self.sagas.find_by_key(text).await?;
        let by_key = self.keys.find(text).await?.transaction().map(show_id);
        for id in by_key.as_deref().into_iter().chain([text.trim()]) {
            match self.sagas.summarize(id).await {
                Err(ApiError::Bad(_) | ApiError::NoTransaction(_)) => {}
                summary => found.push(summary?),
            }
        }
        found.retain(|summary| summary.state != State::NotKnown);
        Ok(found)
    }
}
