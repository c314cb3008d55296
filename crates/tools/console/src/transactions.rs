//! Shows and finishes transactions through a transaction server's HTTP API.

use crate::access::Caller;
use crate::api::access::EmptyPayload;
use crate::api::transactions::{
    AbortSagaRequest, BlockedStatement, Branch, InDoubtTransactions, Resolution, ResolveTxRequest,
    ResolveTxResponse, SagaStep, StuckStepRequest, StuckTxStep, Transaction, TxActivity,
    TxSearchRequest, TxSearchResponse, TxSummary,
};
use crate::failure::{Result, invalid_request};
use crate::registry::agent_json::{array_items, number_or_default, string_or_empty};
use crate::upstream::UpstreamClient;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use web::percent_encode;

fn tx_server_client<'a>(caller: &'a Caller<'_>) -> Result<UpstreamClient<'a>> {
    let upstream = caller.console.options.tx.as_deref();
    let upstream =
        upstream.ok_or_else(|| invalid_request("the console was started without --tx"))?;
    Ok(UpstreamClient { upstream, token: caller.credentials.tx_token.as_deref() })
}

pub(crate) async fn list_in_doubt(
    caller: &Caller<'_>,
    _: EmptyPayload,
) -> Result<InDoubtTransactions> {
    // Do not use `get`, whose timeout is short. The server responds slowly while a database is
    // down, and operators need this view exactly then.
    let server = tx_server_client(caller)?;
    Ok(group_by_transaction(
        &server.parse(&server.send("GET", "/v1/in-doubt", String::new()).await?)?,
    ))
}

pub(crate) async fn retry_or_abandon_step(
    caller: &Caller<'_>,
    wanted: StuckStepRequest,
) -> Result<EmptyPayload> {
    let (id, step) = (percent_encode(&wanted.transaction), percent_encode(&wanted.step));
    let action = if wanted.gives_up { "give-up" } else { "retry" };
    let target = format!("/v1/transactions/{id}/steps/{step}/{action}");
    tx_server_client(caller)?.send("POST", &target, String::new()).await?;
    Ok(EmptyPayload {})
}

pub(crate) async fn resolve(
    caller: &Caller<'_>,
    wanted: ResolveTxRequest,
) -> Result<ResolveTxResponse> {
    let server = tx_server_client(caller)?;
    let body = json!({ "transaction": wanted.transaction, "resolution": wanted.resolution });
    let response = server.send("POST", "/v1/in-doubt/resolve", body.to_string()).await?;
    let result: Value = server.parse(&response)?;
    Ok(ResolveTxResponse { message: result["result"].as_str().unwrap_or("done").to_owned() })
}

pub(crate) async fn abort_saga(
    caller: &Caller<'_>,
    wanted: AbortSagaRequest,
) -> Result<EmptyPayload> {
    let target = format!("/v1/sagas/{}/abort", percent_encode(&wanted.saga));
    tx_server_client(caller)?.send("POST", &target, String::new()).await?;
    Ok(EmptyPayload {})
}

pub(crate) async fn activity(caller: &Caller<'_>, _: EmptyPayload) -> Result<TxActivity> {
    let fields: Value = tx_server_client(caller)?.get("/v1/activity").await?;
    Ok(TxActivity {
        committed_last_minute: number_or_default(&fields["committed_last_minute"]),
        aborted_last_minute: number_or_default(&fields["aborted_last_minute"]),
        open_transactions: number_or_default(&fields["open_transactions"]),
        unfinished_sagas: number_or_default(&fields["unfinished_sagas"]),
        sagas: array_items(&fields["sagas"]).map(parse_summary).collect(),
        recent: array_items(&fields["recent"]).map(parse_summary).collect(),
    })
}

pub(crate) async fn search(
    caller: &Caller<'_>,
    wanted: TxSearchRequest,
) -> Result<TxSearchResponse> {
    let target = format!("/v1/search?text={}", percent_encode(&wanted.text));
    let found: Vec<Value> = tx_server_client(caller)?.get(&target).await?;
    Ok(TxSearchResponse { found: found.iter().map(parse_summary).collect() })
}

fn parse_summary(fields: &Value) -> TxSummary {
    let step = |it: &Value| SagaStep {
        name: string_or_empty(&it["name"]),
        state: string_or_empty(&it["state"]),
    };
    TxSummary {
        id: string_or_empty(&fields["id"]),
        name: fields["key"].as_str().or(fields["gid"].as_str()).map(str::to_owned),
        state: string_or_empty(&fields["state"]),
        description: string_or_empty(&fields["description"]),
        reason: fields["reason"].as_str().map(str::to_owned),
        age_seconds: fields["age_seconds"].as_f64(),
        is_abortable_saga: fields["abortable"] == true,
        steps: array_items(&fields["steps"]).map(step).collect(),
    }
}

/// Groups the server's lists by transaction.
fn group_by_transaction(doubts: &Value) -> InDoubtTransactions {
    let mut all: BTreeMap<String, Transaction> = BTreeMap::new();
    for step in array_items(&doubts["steps"]) {
        let transaction = upsert_transaction(
            &mut all,
            string_or_empty(&step["transaction"]),
            &step["age_seconds"],
        );
        if step["action"] == "check" {
            transaction.resolutions = vec![Resolution::Commit, Resolution::Abort];
        }
        transaction.steps.push(StuckTxStep {
            name: string_or_empty(&step["step"]),
            action: string_or_empty(&step["action"]),
            attempts: number_or_default(&step["attempts"]),
            error: string_or_empty(&step["error"]),
            age_seconds: number_or_default(&step["age_seconds"]),
            is_suspended: step["suspended"] == true,
        });
    }
    for branch in array_items(&doubts["branches"]) {
        let transaction = upsert_transaction(
            &mut all,
            string_or_empty(&branch["transaction"]),
            &branch["age_seconds"],
        );
        // The server lists all steps of a transaction as one branch. Skip that branch if stuck
        // steps are listed, because they give more detail.
        if branch["database"] == STEPS_DATABASE && !transaction.steps.is_empty() {
            continue;
        }
        transaction.resolutions =
            serde_json::from_value(branch["resolutions"].clone()).unwrap_or_default();
        transaction.branches.push(Branch {
            database: string_or_empty(&branch["database"]),
            age_seconds: branch["age_seconds"].as_f64(),
            next: string_or_empty(&branch["next"]),
            error: branch["error"].as_str().map(str::to_owned),
        });
    }
    for (id, transaction) in &mut all {
        let summary = parse_summary(&doubts["transactions"][id]);
        transaction.name = summary.name;
        transaction.state = summary.state;
        transaction.description = summary.description;
        transaction.is_abortable_saga = summary.is_abortable_saga;
    }
    for (id, report) in doubts["reports"].as_object().into_iter().flatten() {
        let transaction = upsert_transaction(&mut all, id.clone(), &Value::Null);
        transaction.report = Some(string_or_empty(report));
        transaction.resolutions.push(Resolution::Seen);
    }
    let mut problems: Vec<String> = array_items(&doubts["failures"])
        .chain(array_items(&doubts["warnings"]))
        .map(string_or_empty)
        .collect();
    if array_items(&doubts["suspended"]).next().is_some() {
        problems.push(SUSPENDED.to_owned());
    }
    let mut blocked = Vec::new();
    for waiting in array_items(&doubts["waiting"]) {
        let (database, statement) =
            (string_or_empty(&waiting["database"]), string_or_empty(&waiting["statement"]));
        let holder = string_or_empty(&waiting["holder"]);
        match all.values_mut().find(|it| holder.contains(&format!("/{}/", it.id))) {
            Some(transaction) => transaction.blocked.push(BlockedStatement { database, statement }),
            None => blocked.push(BlockedStatement { database, statement }),
        }
    }
    let mut transactions: Vec<Transaction> = all.into_values().collect();
    let age = |it: &Transaction| it.age_seconds.unwrap_or(f64::MAX);
    transactions.sort_by(|a, b| age(b).total_cmp(&age(a)));
    InDoubtTransactions { transactions, blocked, problems }
}

fn upsert_transaction<'a>(
    all: &'a mut BTreeMap<String, Transaction>,
    id: String,
    age: &Value,
) -> &'a mut Transaction {
    let entry = all.entry(id.clone()).or_insert(Transaction { id, ..Transaction::default() });
    entry.age_seconds = entry.age_seconds.into_iter().chain(age.as_f64()).reduce(f64::max);
    entry
}

const SUSPENDED: &str = "A restore has suspended unfinished sagas. See `quorate tx list`, and \
    resume, compensate or discard them.";
/// The database name of the branch that stands for a transaction's steps.
const STEPS_DATABASE: &str = "services";
