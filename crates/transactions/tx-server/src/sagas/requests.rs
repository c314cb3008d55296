//! The requests that submit, decide and show sagas and messages.
//!
//! An id ends with a random number and a checksum of the steps. So a key that has expired gives a
//! new id, which barriers do not skip, and a key cannot be reused for other steps.

use crate::ApiError;
use crate::calls::policy::check_storable;
use crate::clock::{millis, now_ms};
use crate::sagas::store::WriteNotice;
use crate::steps::stored::watch_until;
use crate::{SagaRunner, State, Summary, parse_name};
use quorate_client::Error;
use quorate_tx::{Outcome, TransactionStatus, show_id};
use saga_core::dtm::clean_gid;
use saga_core::{
    Hold, Plan, Refusal, STEPS_MAX, Saga, SagaKind, SagaName, SagaPhase, SagaRecord, StepRequest,
    TccStep, checksum,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tx_layout::SagaPlace;

/// The commit on which a message depends.
pub(crate) enum MessageSender {
    /// A transaction of this ensemble, as `ID` or `DOMAIN/ID`.
    Transaction(String),
    /// A local transaction, whose outcome this call reveals if the caller is silent for this long.
    Local(StepRequest, Duration),
}

impl SagaRunner {
    /// Applies a plan to the record of a name. Returns the record, and whether the plan changed it.
    pub(crate) async fn change(
        self: &Arc<SagaRunner>,
        name: &SagaName,
        plan: impl Fn(&SagaRecord) -> Plan,
    ) -> Result<(SagaRecord, bool), ApiError> {
        let (client, mut is_current) = (self.client().await?, false);
        loop {
            let old = self.store.read(&client, name).await?;
            match plan(&old.record) {
                Ok(Some(saga)) if saga.is_suspended => {
                    return Err(ApiError::Suspended(saga.progress.id));
                }
                Ok(Some(saga)) => {
                    if old.has_fewer_steps_than(&saga) {
                        self.check_backlogs(&saga)?;
                    }
                    let notice = self.notice_for(&saga);
                    let written = self.store.write(&client, (name, &old), &saga, notice).await;
                    let may_have_claim = matches!(written, Ok(true) | Err(ApiError::Failed(_)));
                    if notice == WriteNotice::Claim && may_have_claim {
                        self.start(name, None);
                    }
                    if written? {
                        return Ok((SagaRecord::Unfinished(Box::new(saga)), true));
                    }
                }
                Ok(None) if is_current => return Ok((old.record, false)),
                Err(refusal) if is_current => return Err(refusal.into()),
                // A write would reveal a stale read, but any other response needs a sync.
                Ok(None) | Err(_) => {
                    client.sync(self.session.root()).await?;
                    is_current = true;
                }
            }
        }
    }

    fn notice_for(&self, saga: &Saga) -> WriteNotice {
        if !self.is_driving() {
            WriteNotice::Signal
        } else if saga.idle_time(now_ms()).is_zero() {
            WriteNotice::Claim
        } else {
            WriteNotice::None
        }
    }

    /// Refuses a saga that would call a service whose backlog has used up its share of the limit.
    fn check_backlogs(&self, saga: &Saga) -> Result<(), ApiError> {
        for url in saga.steps.iter().flat_map(TccStep::urls) {
            let Some(service) = self.caller.policy().allowed.service_of(url) else { continue };
            if !self.scheduler().read(|core| core.has_room_for(service, self.store.open_max)) {
                return Err(ApiError::TooMany(format!("too many sagas wait for {service}")));
            }
        }
        Ok(())
    }

    /// Stores a saga and starts it, unless its key has one already.
    pub(crate) async fn submit(
        self: &Arc<SagaRunner>,
        steps: Vec<TccStep>,
        key: Option<&str>,
        time: Duration,
    ) -> Result<Summary, ApiError> {
        let (name, id) = self.name_new_saga(SagaKind::Submitted, key, &steps)?;
        let deadline_ms = now_ms().saturating_add(millis(time));
        let mut saga = Saga::new(&id, SagaPhase::Trying(0), deadline_ms, steps);
        saga.progress.key = key.map(str::to_owned);
        self.store_once(&name, Ok(saga), &id).await
    }

    /// Stores a saga that starts if its sender commits, unless its key has one already.
    pub(crate) async fn submit_message(
        self: &Arc<SagaRunner>,
        steps: Vec<TccStep>,
        key: Option<&str>,
        time: Option<Duration>,
        sender: MessageSender,
    ) -> Result<Summary, ApiError> {
        let mut hold = Hold {
            check: TccStep::new(CHECK_STEP, StepRequest::default()),
            transaction: None,
            timeout_ms: time.map(millis),
        };
        let mut check_ms = now_ms();
        let mut scoped_key = key.map(str::to_owned);
        let mut has_sender_ended = false;
        match sender {
            MessageSender::Local(request, after) => {
                hold.check.attempt = request;
                check_ms = check_ms.saturating_add(millis(after));
                self.validate_stored_step(&hold.check)?;
            }
            MessageSender::Transaction(text) => {
                let (name, status) = self.transaction_status(&text).await?;
                // The next attempt of a block that has rolled back needs a message of its own.
                scoped_key = key.map(|key| format!("{name}\0{key}"));
                has_sender_ended = !matches!(status, TransactionStatus::InProgress(_));
                hold.transaction = Some(name);
            }
        }
        let (name, id) = self.name_new_saga(SagaKind::Message, scoped_key.as_deref(), &steps)?;
        let has_limit = time.is_some() || steps.iter().any(|step| step.try_retries.is_some());
        let mut message = Saga::message(&id, hold, check_ms, steps);
        message.progress.key = key.map(str::to_owned);
        if has_limit && message.progress.rules.is_irrevocable {
            let why = "no step has a cancel, so the tries are repeated until they succeed: \
                leave out timeout and try_retries";
            return Err(ApiError::Bad(why.to_owned()));
        }
        // It is too late for a new message, but a repeated request still gets the stored one.
        let new = if has_sender_ended {
            Err(Refusal::Conflict("the transaction is not in progress".to_owned()))
        } else {
            Ok(message)
        };
        self.store_once(&name, new, &id).await
    }

    /// The full name of a transaction of this ensemble, and its status.
    async fn transaction_status(
        &self,
        text: &str,
    ) -> Result<(String, TransactionStatus), ApiError> {
        let (domain, id) = parse_name(text).map_err(|error| ApiError::Bad(error.to_string()))?;
        let own = self.coordinator.domain().await?;
        if domain.is_some_and(|domain| domain != own) {
            return Err(ApiError::Bad(format!("{text} belongs to another ensemble or root")));
        }
        Ok((format!("{own}/{}", show_id(id)), self.coordinator.status(id).await?))
    }

    fn name_new_saga(
        &self,
        kind: SagaKind,
        key: Option<&str>,
        steps: &[TccStep],
    ) -> Result<(SagaName, String), ApiError> {
        if !(1..=STEPS_MAX).contains(&steps.len()) {
            return Err(ApiError::Bad(format!("a saga must have 1 to {STEPS_MAX} steps")));
        }
        for (at, step) in steps.iter().enumerate() {
            self.validate_stored_step(step)?;
            if steps[..at].iter().any(|other| other.name == step.name) {
                return Err(ApiError::Bad(format!("another step has the name {:?}", step.name)));
            }
        }
        let name = SagaName::of_key(kind, key.unwrap_or(&random_hex(16)?));
        let id = name.id(&(random_hex(8)? + &checksum(steps)));
        Ok((name, id))
    }

    fn validate_stored_step(&self, step: &TccStep) -> Result<(), ApiError> {
        self.caller.policy().validate(step)?;
        Ok(check_storable(&step.attempt.headers)?)
    }

    /// Stores `new`, or returns its refusal, unless an earlier request has stored the same steps.
    async fn store_once(
        self: &Arc<SagaRunner>,
        name: &SagaName,
        new: Result<Saga, Refusal>,
        id: &str,
    ) -> Result<Summary, ApiError> {
        let checksum = &id[id.len() - 8..];
        let plan = |record: &SagaRecord| match record.id() {
            None => new.clone().map(Some),
            Some(earlier) if earlier.ends_with(checksum) => Ok(None),
            Some(earlier) => Err(Refusal::Invalid(format!(
                "the key belongs to {earlier}, which has other steps"
            ))),
        };
        let (record, is_new) = self.change(name, plan).await?;
        Ok(Summary { repeated: !is_new, ..self.summary_of(&record).ok_or(Refusal::Unknown)? })
    }

    /// Makes a saga cancel its steps, unless that would contradict a commit.
    ///
    /// # Errors
    /// If it would, if the saga is unknown, or if the ensemble fails.
    pub async fn abort(self: &Arc<SagaRunner>, id: &str) -> Result<Summary, ApiError> {
        let summary =
            self.change_by_id(id, |record| record.plan_abort("aborted on request")).await?;
        tracing::warn!(saga = id, "a saga is aborted on request");
        Ok(summary)
    }

    /// Releases or drops a message, as its sender has decided.
    ///
    /// # Errors
    /// If the other outcome is stored, if the message is unknown, or if the ensemble fails.
    pub async fn decide_message(
        self: &Arc<SagaRunner>,
        id: &str,
        outcome: Outcome,
    ) -> Result<Summary, ApiError> {
        let is_message = parse_saga_id(id)?.kind == SagaKind::Message;
        let plan = |record: &SagaRecord| match outcome {
            _ if !is_message && record.unfinished().and_then(Saga::hold).is_none() => {
                Err(Refusal::Invalid(format!("{id} is no message that waits for its sender")))
            }
            Outcome::Commit => record.plan_release(now_ms()),
            Outcome::Abort => record.plan_drop(),
        };
        self.change_by_id(id, plan).await
    }

    pub(crate) async fn change_by_id(
        self: &Arc<SagaRunner>,
        id: &str,
        plan: impl Fn(&SagaRecord) -> Plan,
    ) -> Result<Summary, ApiError> {
        let plan = |it: &SagaRecord| if it.id() == Some(id) { plan(it) } else { Ok(None) };
        self.summary_with_id(&self.change(&parse_saga_id(id)?, plan).await?.0, id)
    }

    /// The state of a saga. Waits up to `wait` for a final state.
    pub(crate) async fn wait_for_state(
        &self,
        id: &str,
        wait: Duration,
    ) -> Result<Summary, ApiError> {
        let name = parse_saga_id(id)?;
        let summary = self.summary_with_id(&self.read_current(&name).await?, id)?;
        if summary.state.is_final() || wait.is_zero() {
            return Ok(summary);
        }
        self.summary_with_id(&self.wait_for_end(&name, Instant::now() + wait).await?, id)
    }

    /// The record as soon as the saga has ended, or at the latest at `until`.
    pub(crate) async fn wait_for_end(
        &self,
        name: &SagaName,
        until: Instant,
    ) -> Result<SagaRecord, ApiError> {
        let mut place = SagaPlace::Open;
        loop {
            let (client, path) = (self.client().await?, self.store.path(name, place));
            let _ = timeout_at(until, watch_until(&client, &path, |stat| stat.is_none())).await;
            if client.status().state.is_final() && Instant::now() < until {
                tokio::time::sleep(crate::transactions::entry::ASK_EVERY).await;
                continue;
            }
            let record = self.store.read(&client, name).await?.record;
            match record.unfinished().filter(|_| Instant::now() < until) {
                Some(saga) if saga.is_suspended => place = SagaPlace::Suspended,
                Some(_) => place = SagaPlace::Open,
                None => return Ok(record),
            }
        }
    }

    pub(crate) async fn read_current(&self, name: &SagaName) -> Result<SagaRecord, ApiError> {
        let client = self.client().await?;
        client.sync(self.session.root()).await?;
        Ok(self.store.read(&client, name).await?.record)
    }

    /// The sagas of all kinds that have this key or `gid`.
    pub(crate) async fn find_by_key(&self, key: &str) -> Result<Vec<Summary>, ApiError> {
        let mut found = Vec::new();
        for kind in [SagaKind::Submitted, SagaKind::Message] {
            found.extend(self.summary_of(&self.read_current(&SagaName::of_key(kind, key)).await?));
        }
        found.extend(self.find_by_gid(key).await?);
        Ok(found)
    }

    /// The transaction that a caller of DTM's protocol has begun with this `gid`.
    ///
    /// # Errors
    /// If the ensemble fails.
    pub async fn find_by_gid(&self, gid: &str) -> Result<Option<Summary>, ApiError> {
        let gid = clean_gid(gid);
        let record = self.read_current(&SagaName::of_key(SagaKind::Dtm, &gid)).await?;
        Ok(self.summary_of(&record).map(|summary| Summary { gid: Some(gid), ..summary }))
    }

    fn summary_with_id(&self, record: &SagaRecord, id: &str) -> Result<Summary, ApiError> {
        let summary = self.summary_of(record).filter(|summary| summary.id == id);
        summary.ok_or_else(|| ApiError::NoTransaction(id.to_owned()))
    }

    fn summary_of(&self, record: &SagaRecord) -> Option<Summary> {
        let (id, reason) = (record.id()?, record.abort_reason());
        let state = State::of_outcome(reason);
        Some(match record.unfinished() {
            Some(saga) => Summary::of_saga(saga),
            // A gid that is used again after its expiry has the same id.
            None => (self.activity.find(id).filter(|recent| recent.state == state))
                .unwrap_or_else(|| Summary::new(id, state, reason)),
        })
    }
}

pub(crate) fn parse_saga_id(id: &str) -> Result<SagaName, ApiError> {
    SagaName::of_id(id).ok_or_else(|| ApiError::Bad(format!("{id:?} is not a saga's id")))
}

pub(crate) fn random_hex(count: usize) -> Result<String, Error> {
    let mut bytes = vec![0; count];
    getrandom::fill(&mut bytes).map_err(|error| Error::NoEntropy(error.to_string()))?;
    Ok(hex::encode(bytes))
}

/// The `Quorate-Step` of a check-back.
const CHECK_STEP: &str = "message";
