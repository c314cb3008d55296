//! Sagas: lists of calls to services that any server can continue.
//!
//! A [`Saga`] is one record in a store with compare-and-set. It moves through these phases, and
//! never back:
//!
//! ```text
//! Held (a message) ---> Trying ---> Confirming    <--- Open (DTM's TCC and XA)
//!        |                 |                            |
//!        +-----------------+------> Compensating  <-----+
//! ```
//!
//! # How to host it
//! - For a request, read the [`SagaRecord`] and ask for its [`Plan`]. Write the planned saga on the
//!   condition that the record is unchanged, and start again if it is not.
//! - To make progress, give the saga to a [`SagaDriver`] and perform its commands. Before each call,
//!   get a turn from the [`Scheduler`].
//! - Show every unfinished saga to the scheduler, as a [`SagaDemand`]. It says when a saga that no
//!   server drives needs a driver.
//!
//! # Invariants
//! - A try is sent only if the stored saga shows that it may have been sent, so the cancels cover
//!   every try.
//! - A confirm or cancel is sent only after its decision is stored. Even several drivers of one
//!   saga therefore reach one decision.
//! - A saga without [`SagaRules`] is stored without them, as are all sagas of release 1.0.

mod demand;
mod driver;
pub mod dtm;
mod name;
mod record;
mod restored;
mod saga;
mod schedule;
mod status;
mod step;

#[cfg(test)]
mod tests;

pub use demand::{CallDemand, SagaDemand, ServiceName};
pub use driver::{CallOutcome, SagaCommand, SagaDriver};
pub use name::{SagaName, checksum};
pub use record::{Plan, Refusal, SagaRecord, StuckStepAction};
pub use restored::RestoredDecision;
pub use saga::{Hold, Saga, SagaPhase, SagaProgress, SagaRules, StepCall};
pub use schedule::{
    Grant, Observation, RouteId, SagaCounts, Scheduler, ServiceLoad, Ticket, Turn, TurnResult,
    Waiter,
};
pub use status::{StepState, StepStatus};
pub use step::{
    STEP_SECONDS_MAX, StepAction, StepFailure, StepHeaderValue, StepHeaders, StepRequest, TccStep,
    truncate_error, without_query,
};
pub use tx_layout::SagaKind;

/// The most steps that a saga may be submitted with. Each successful try rewrites its record.
pub const STEPS_MAX: usize = 100;
