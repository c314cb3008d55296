//! An operator's decisions on sagas that wait for one: those from a backup, and messages whose
//! check-back is stuck.

use crate::clock::now_ms;
use crate::sagas::reading::SagaContent;
use crate::sagas::requests::parse_saga_id;
use crate::{ApiError, ManualResolution, SagaRunner, State, Summary};
use quorate_tx::Outcome;
use saga_core::RestoredDecision;
use std::sync::Arc;
use tx_layout::SagaPlace;

impl SagaRunner {
    /// Ends the suspension of a saga. Unless it is discarded, the servers then take it over.
    ///
    /// # Errors
    /// If no suspended saga has this id, if its state forbids the decision, or if the ensemble fails.
    pub async fn decide_restored(
        &self,
        id: &str,
        decision: RestoredDecision,
    ) -> Result<(), ApiError> {
        let (names, client) = ([parse_saga_id(id)?], self.client().await?);
        let reading = self.store.read_some(&client, &names, SagaPlace::Suspended).await?.remove(0);
        let saga = match reading.content {
            SagaContent::Stored(list) if list.saga().progress.id == id => list.into_saga(),
            SagaContent::Unreadable(why) => return Err(ApiError::Conflict(why)),
            SagaContent::Stored(_) | SagaContent::Missing => {
                return Err(ApiError::NotFound("no suspended saga has this id".to_owned()));
            }
        };
        let next = saga.after_decision(decision, now_ms())?;
        if !self.store.end_suspension(&client, &reading.name, next.as_ref()).await? {
            let why = "it was decided meanwhile, or another saga has taken its key";
            return Err(ApiError::Conflict(why.to_owned()));
        }
        tracing::warn!(saga = id, ?decision, "an operator decided on a restored saga");
        Ok(())
    }

    /// Does for a saga what [`resolve`](crate::resolve) does for a transaction.
    ///
    /// # Errors
    /// If the resolution does not apply, if the saga is unknown, or if the ensemble fails.
    pub async fn resolve(
        self: &Arc<SagaRunner>,
        id: &str,
        how: ManualResolution,
    ) -> Result<Summary, ApiError> {
        match (how, self.summarize(id).await?.state) {
            (ManualResolution::Commit, State::MessageHeld) => {
                self.decide_message(id, Outcome::Commit).await
            }
            (ManualResolution::Abort, State::MessageHeld) => {
                self.decide_message(id, Outcome::Abort).await
            }
            (ManualResolution::Commit, State::SagaSuspended) => {
                self.decide_restored(id, RestoredDecision::Commit).await?;
                self.summarize(id).await
            }
            (ManualResolution::Abort, _) => self.abort(id).await,
            _ => Err(ApiError::Bad(
                "a saga can only be aborted, and a waiting message also committed".to_owned(),
            )),
        }
    }
}
