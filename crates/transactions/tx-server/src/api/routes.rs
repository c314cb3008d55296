//! The routes of the API. `openapi.json` describes them, and is also served.

use crate::ApiError;
use crate::api::{dtm, prometheus};
use crate::calls::caller::CallResult;
use crate::ensemble::with_timeout;
use crate::sagas::requests::MessageSender;
use crate::transactions::client_database::{BranchResponse, ClientBranch};
use crate::transactions::entry::ANSWER_MAX;
use crate::transactions::service::{RESERVED_LABEL, TransactionResponse, TransactionService};
use crate::{
    InDoubtState, ManualResolution, Requests, ResolveError, SagaScope, StepChange, StuckStepAction,
};
use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use quorate_tx::{Error, GlobalTransactionId, Outcome, parse_id};
use saga_core::{SagaName, StepRequest, TccStep};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

#[derive(Clone)]
pub(crate) struct ApiState {
    service: Arc<TransactionService>,
    /// The runtime that owns the database connections and timers, as opposed to the HTTP threads.
    runtime: Handle,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct BeginRequest {
    /// The transaction timeout, in seconds.
    timeout: Option<f64>,
    /// An idempotency key: a request with the same key gets the same transaction.
    key: Option<String>,
    /// Whether to begin a new transaction if the key's transaction was aborted.
    #[serde(default)]
    retry: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SubmitSagaRequest {
    steps: Vec<TccStep>,
    /// The time in seconds after which the saga is compensated.
    timeout: Option<f64>,
    key: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SubmitMessageRequest {
    steps: Vec<TccStep>,
    /// The time in seconds from the commit until the message is compensated.
    timeout: Option<f64>,
    key: Option<String>,
    transaction: Option<String>,
    check: Option<StepRequest>,
    /// The time in seconds until the check-back.
    check_after: Option<f64>,
}

#[derive(Debug, Deserialize)]
struct BeginQuery {
    /// The databases in which to open a branch, separated by commas.
    reserve: Option<String>,
}

#[derive(Debug, Serialize)]
struct BeginResponse {
    #[serde(flatten)]
    transaction: TransactionResponse,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    branches: Vec<BranchResponse>,
}

#[derive(Debug, Deserialize)]
struct EndRequest {
    #[serde(default)]
    withdraw: Vec<ClientBranch>,
}

#[derive(Debug, Deserialize)]
struct WaitQuery {
    /// How long to wait for a final state, in seconds.
    wait: Option<f64>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ResolveRequest {
    transaction: String,
    resolution: ManualResolution,
}

#[derive(Debug, Deserialize)]
struct SearchQuery {
    /// An id or an idempotency key.
    text: String,
}

type ApiResult = Result<Response, ApiError>;

/// All routes. Must be called within the runtime that the service belongs to.
pub fn routes(service: Arc<TransactionService>) -> Router {
    let state = ApiState { service, runtime: Handle::current() };
    Router::new()
        .route("/v1/transactions", post(begin))
        .route("/v1/transactions/{id}", get(show_transaction))
        .route("/v1/transactions/{id}/branches", post(open_branch))
        .route("/v1/transactions/{id}/steps", post(add_step))
        .route("/v1/transactions/{id}/commit", post(commit))
        .route("/v1/transactions/{id}/abort", post(abort))
        .route("/v1/transactions/{id}/steps/{name}/retry", post(retry_step))
        .route("/v1/transactions/{id}/steps/{name}/give-up", post(give_up_step))
        .route("/v1/transactions/{id}/steps/{name}/skip", post(skip_step))
        .route("/v1/sagas", post(submit_saga))
        .route("/v1/sagas/{id}", get(show_saga))
        .route("/v1/sagas/{id}/abort", post(abort_saga))
        .route("/v1/messages", post(submit_message))
        .route("/v1/messages/{id}/commit", post(release_message))
        .route("/v1/messages/{id}/abort", post(drop_message))
        .route("/v1/activity", get(activity))
        .route("/v1/search", get(search))
        .route("/v1/in-doubt", get(list_in_doubt))
        .route("/v1/in-doubt/resolve", post(resolve))
        .route("/openapi.json", get(openapi_document))
        .route("/metrics", get(metrics))
        .merge(dtm::routes())
        .with_state(state)
}

impl ApiState {
    /// Runs a handler on the service's runtime. The handler continues if the client disconnects.
    pub(crate) async fn run_handler<F>(
        self,
        work: impl FnOnce(Arc<TransactionService>) -> F,
    ) -> Response
    where
        F: Future<Output = ApiResult> + Send + 'static,
    {
        let done = self.runtime.spawn(work(self.service)).await;
        match done {
            Ok(answer) => answer.unwrap_or_else(IntoResponse::into_response),
            Err(error) => {
                tracing::error!(%error, "a request handler did not finish");
                StatusCode::INTERNAL_SERVER_ERROR.into_response()
            }
        }
    }
}

/// Parses a JSON body. An empty body counts as `{}`.
fn parse_json_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let body = if body.is_empty() { b"{}" } else { body };
    serde_json::from_slice(body).map_err(|error| ApiError::Bad(format!("invalid body: {error}")))
}

fn duration_from_seconds(
    value: Option<f64>,
    default: Duration,
    max: Duration,
) -> Result<Duration, ApiError> {
    let Some(value) = value else { return Ok(default) };
    let time = Duration::try_from_secs_f64(value).ok().filter(|time| *time <= max);
    time.ok_or_else(|| {
        ApiError::Bad(format!("{value} is not a duration between 0 and {} s", max.as_secs()))
    })
}

fn check_key(key: Option<String>) -> Result<Option<String>, ApiError> {
    match key {
        Some(key) if key.len() > KEY_MAX => {
            Err(ApiError::Bad(format!("a key must not exceed {KEY_MAX} bytes")))
        }
        // All requests that lack a header would share this key, and only the first would run.
        Some(key) if key.trim().is_empty() => {
            Err(ApiError::Bad("a key must not be empty: omit it, or send null".to_owned()))
        }
        key => Ok(key),
    }
}

fn wait_time(query: Result<Query<WaitQuery>, QueryRejection>) -> Result<Duration, ApiError> {
    let Query(WaitQuery { wait }) = query.map_err(|error| ApiError::Bad(error.body_text()))?;
    duration_from_seconds(wait, Duration::ZERO, ANSWER_MAX)
}

fn parse_transaction_id(id: &str) -> Result<GlobalTransactionId, ApiError> {
    parse_id(id).ok_or_else(|| ApiError::Bad(format!("{id:?} is not a transaction name")))
}

async fn begin(
    State(state): State<ApiState>,
    query: Result<Query<BeginQuery>, QueryRejection>,
    body: Bytes,
) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let query = query.map_err(|error| ApiError::Bad(error.body_text()))?;
            let BeginRequest { timeout, key, retry } = parse_json_body(&body)?;
            let time =
                duration_from_seconds(timeout, TRANSACTION_TIMEOUT.0, TRANSACTION_TIMEOUT.1)?;
            let transaction = match check_key(key)? {
                Some(key) => service.begin_idempotent(&key, time, retry).await?,
                None if retry => return Err(ApiError::Bad("retry needs a key".to_owned())),
                None => service.begin(time).await?,
            };
            let mut branches = Vec::new();
            if let Some(names) = &query.reserve {
                for (name, sql) in service.reserve_branches(&transaction, names).await {
                    branches.push(BranchResponse::new(name, RESERVED_LABEL, sql));
                }
            }
            Ok((StatusCode::CREATED, Json(BeginResponse { transaction, branches })).into_response())
        })
        .await
}

async fn show_transaction(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    query: Result<Query<WaitQuery>, QueryRejection>,
) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            Ok(Json(
                service.transaction_state(parse_transaction_id(&id)?, wait_time(query)?).await?,
            )
            .into_response())
        })
        .await
}

async fn submit_saga(State(state): State<ApiState>, body: Bytes) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let SubmitSagaRequest { steps, timeout, key } = parse_json_body(&body)?;
            let (key, time) =
                (check_key(key)?, duration_from_seconds(timeout, SAGA_TIME.0, SAGA_TIME.1)?);
            let saga = service.sagas.submit(steps, key.as_deref(), time).await?;
            Ok((StatusCode::ACCEPTED, Json(saga)).into_response())
        })
        .await
}

async fn submit_message(State(state): State<ApiState>, body: Bytes) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let SubmitMessageRequest { steps, timeout, key, transaction, check, check_after } =
                parse_json_body(&body)?;
            let time = duration_from_seconds(timeout, SAGA_TIME.0, SAGA_TIME.1)?;
            let sender = match (transaction, check, check_after) {
                (Some(name), None, None) => MessageSender::Transaction(name),
                (None, Some(check), after) => MessageSender::Local(
                    check,
                    duration_from_seconds(after, CHECK_AFTER, SAGA_TIME.1)?,
                ),
                _ => {
                    return Err(ApiError::Bad(
                        "a message needs either transaction or check".into(),
                    ));
                }
            };
            let key = check_key(key)?;
            // Unlike a saga, a message has no timeout by default.
            let time = if timeout.is_some() { Some(time) } else { None };
            let message = service.sagas.submit_message(steps, key.as_deref(), time, sender);
            Ok((StatusCode::ACCEPTED, Json(with_timeout(message).await?)).into_response())
        })
        .await
}

async fn release_message(State(state): State<ApiState>, Path(id): Path<String>) -> Response {
    decide_message(state, id, Outcome::Commit).await
}

async fn drop_message(State(state): State<ApiState>, Path(id): Path<String>) -> Response {
    decide_message(state, id, Outcome::Abort).await
}

async fn decide_message(state: ApiState, id: String, outcome: Outcome) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            Ok(Json(with_timeout(service.sagas.decide_message(&id, outcome)).await?)
                .into_response())
        })
        .await
}

async fn show_saga(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    query: Result<Query<WaitQuery>, QueryRejection>,
) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            Ok(Json(service.sagas.wait_for_state(&id, wait_time(query)?).await?).into_response())
        })
        .await
}

async fn abort_saga(State(state): State<ApiState>, Path(id): Path<String>) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            Ok(Json(with_timeout(service.sagas.abort(&id)).await?).into_response())
        })
        .await
}

async fn activity(State(state): State<ApiState>) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let (count, sagas) = with_timeout(service.sagas.some_unfinished()).await?;
            let mut fields = service.sagas.activity.to_json();
            fields["open_transactions"] = service.open_count().into();
            (fields["unfinished_sagas"], fields["sagas"]) = (count.into(), json!(sagas));
            Ok(Json(fields).into_response())
        })
        .await
}

async fn search(
    State(state): State<ApiState>,
    query: Result<Query<SearchQuery>, QueryRejection>,
) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let query = query.map_err(|error| ApiError::Bad(error.body_text()))?;
            Ok(Json(with_timeout(service.search(&query.text)).await?).into_response())
        })
        .await
}

async fn open_branch(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    body: Bytes,
) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let ClientBranch { database, branch } = parse_json_body(&body)?;
            let statements =
                service.open_branch(parse_transaction_id(&id)?, &database, &branch).await?;
            Ok(Json(BranchResponse::new(&database, &branch, statements)).into_response())
        })
        .await
}

async fn add_step(State(state): State<ApiState>, Path(id): Path<String>, body: Bytes) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let step: TccStep = parse_json_body(&body)?;
            let name = step.name.clone();
            let (code, told) = match service.add_step(parse_transaction_id(&id)?, step).await? {
                CallResult::Response(status @ 200..=299, text) => {
                    (StatusCode::OK, json!({ "step": name, "status": status, "answer": text }))
                }
                CallResult::Response(status, text) => (
                    StatusCode::CONFLICT,
                    json!({ "step": name, "status": status, "answer": text }),
                ),
                CallResult::NoResponse(error) => {
                    (StatusCode::BAD_GATEWAY, json!({ "step": name, "error": error }))
                }
            };
            Ok((code, Json(told)).into_response())
        })
        .await
}

async fn commit(State(state): State<ApiState>, Path(id): Path<String>, body: Bytes) -> Response {
    commit_or_abort(state, id, true, body).await
}

async fn abort(State(state): State<ApiState>, Path(id): Path<String>, body: Bytes) -> Response {
    commit_or_abort(state, id, false, body).await
}

async fn commit_or_abort(state: ApiState, id: String, commits: bool, body: Bytes) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let EndRequest { withdraw } = parse_json_body(&body)?;
            Ok(Json(service.commit_or_abort(parse_transaction_id(&id)?, commits, withdraw).await?)
                .into_response())
        })
        .await
}

async fn retry_step(State(state): State<ApiState>, Path(step): Path<(String, String)>) -> Response {
    apply_step_action(state, step, StuckStepAction::Retry).await
}

async fn give_up_step(
    State(state): State<ApiState>,
    Path(step): Path<(String, String)>,
) -> Response {
    apply_step_action(state, step, StuckStepAction::GiveUp).await
}

async fn skip_step(State(state): State<ApiState>, Path(step): Path<(String, String)>) -> Response {
    apply_step_action(state, step, StuckStepAction::Skip).await
}

async fn apply_step_action(
    state: ApiState,
    (id, name): (String, String),
    action: StuckStepAction,
) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            if SagaName::of_id(&id).is_none() {
                parse_transaction_id(&id)?;
            }
            let change = StepChange { id, step: name.clone(), remedy: action, call: None };
            change.apply(&service.sagas, &service.resource).await?;
            Ok((StatusCode::ACCEPTED, Json(json!({ "step": name }))).into_response())
        })
        .await
}

async fn list_in_doubt(State(state): State<ApiState>) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let requests = if service.allows_resolve { Requests::Shown } else { Requests::Hidden };
            let doubts =
                InDoubtState::gather(&service.sagas, &service.resource, &SagaScope::Some, requests);
            let doubts = tokio::time::timeout(ANSWER_MAX, doubts).await;
            Ok(Json(doubts.unwrap_or(Err(Error::NoSession(ANSWER_MAX)))?.to_json()).into_response())
        })
        .await
}

async fn resolve(State(state): State<ApiState>, body: Bytes) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            if !service.allows_resolve {
                let why = "the transaction server was started without --allow-resolve";
                return Err(ApiError::Forbidden(why.to_owned()));
            }
            let ResolveRequest { transaction, resolution } = parse_json_body(&body)?;
            tracing::warn!(?transaction, ?resolution, "a client resolves a transaction by hand");
            if SagaName::of_id(&transaction).is_some() {
                let saga = with_timeout(service.sagas.resolve(&transaction, resolution)).await?;
                return Ok(Json(json!({ "result": saga.state.description() })).into_response());
            }
            let resolved = crate::resolve(&service.coordinator, &transaction, resolution);
            let resolved = tokio::time::timeout(ANSWER_MAX, resolved).await;
            match resolved.map_err(|_| Error::NoSession(ANSWER_MAX))? {
                Ok(result) => Ok(Json(json!({ "result": result })).into_response()),
                Err(ResolveError::Failed(error)) => Err(error.into()),
                Err(error) => Err(ApiError::Bad(error.to_string())),
            }
        })
        .await
}

async fn openapi_document() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], include_str!("openapi.json")).into_response()
}

async fn metrics(State(state): State<ApiState>) -> Response {
    state
        .run_handler(async move |service: Arc<TransactionService>| {
            let text = prometheus::render_metrics(&service).await;
            Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response())
        })
        .await
}

/// The default and the maximum timeout of a transaction. The timeout also bounds how long the
/// transaction holds locks.
const TRANSACTION_TIMEOUT: (Duration, Duration) =
    (Duration::from_secs(30), Duration::from_secs(3_600));
/// The default and the maximum timeout of a saga.
const SAGA_TIME: (Duration, Duration) = (Duration::from_hours(1), Duration::from_hours(30 * 24));
/// The default time that the sender of a message has for its local transaction.
const CHECK_AFTER: Duration = Duration::from_secs(10);
const KEY_MAX: usize = 200;
