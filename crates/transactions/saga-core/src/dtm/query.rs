//! The response to DTM's `query`.

use super::DtmMode;
use crate::{Saga, SagaPhase, SagaRecord, StepAction, StepState};
use serde_json::{Value, json};

/// Describes the record of a `gid`. Only an unfinished transaction has branches.
#[must_use]
pub fn describe(gid: &str, record: &SagaRecord) -> Value {
    let Some(mode) = record.id().and_then(DtmMode::of_id) else {
        return json!({ "transaction": null, "branches": [] });
    };
    let saga = record.unfinished();
    let state = match (saga, record.abort_reason()) {
        (Some(saga), None) if saga.awaits_caller() => "prepared",
        (Some(_), None) => "submitted",
        (Some(_), Some(_)) => "aborting",
        (None, None) => "succeed",
        (None, Some(_)) => "failed",
    };
    let mut transaction =
        json!({ "gid": gid, "trans_type": mode.name(), "protocol": "http", "status": state });
    let custom_data = saga.and_then(|saga| saga.progress.dtm.as_ref()).map(|it| &*it.custom_data);
    for (name, text) in [("rollback_reason", record.abort_reason()), ("custom_data", custom_data)] {
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            transaction[name] = text.into();
        }
    }
    let branches = saga.map_or_default(|saga| describe_branches(gid, mode, saga));
    json!({ "transaction": transaction, "branches": branches })
}

/// One entry for each step, with the call that the transaction's direction needs.
fn describe_branches(gid: &str, mode: DtmMode, saga: &Saga) -> Vec<Value> {
    let action = match saga.progress.phase {
        SagaPhase::Compensating(_) => StepAction::Cancel,
        SagaPhase::Open | SagaPhase::Confirming if mode.registers_branches() => StepAction::Confirm,
        SagaPhase::Open | SagaPhase::Held(_) | SagaPhase::Trying(_) | SagaPhase::Confirming => {
            StepAction::Try
        }
    };
    let mut branches = Vec::new();
    // Only the states of finished calls are shown, and those do not depend on the time.
    for status in saga.step_statuses(0) {
        let is_done = matches!(
            status.state,
            StepState::Succeeded | StepState::Confirmed | StepState::Cancelled
        );
        let state = if is_done { "succeed" } else { "prepared" };
        let mut branch =
            json!({ "gid": gid, "branch_id": status.name, "op": mode.op(action), "status": state });
        if let Some(request) = saga.step(&status.name).and_then(|step| step.request(action)) {
            branch["url"] = request.url.as_str().into();
        }
        branches.push(branch);
    }
    branches
}
