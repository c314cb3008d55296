//! Converts the JSON of an agent's API. A missing field counts as empty, because the agent may be
//! of another release.

use crate::api::registry::{
    Check, CheckStatus, OperatorOverride, OperatorOverrides, ServiceSummary, Weights,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(crate) fn string_or_empty(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(crate) fn array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(crate) fn number_or_default<T: TryFrom<u64> + Default>(value: &Value) -> T {
    value.as_u64().and_then(|number| number.try_into().ok()).unwrap_or_default()
}

pub(super) fn parse_service_summary(service: &Value) -> ServiceSummary {
    ServiceSummary {
        name: string_or_empty(&service["Name"]),
        tags: array_items(&service["Tags"]).map(string_or_empty).collect(),
        instances: number_or_default(&service["Instances"]),
        offered: number_or_default(&service["Offered"]),
        passing: number_or_default(&service["Passing"]),
        warning: number_or_default(&service["Warning"]),
        critical: number_or_default(&service["Critical"]),
        overrides: number_or_default(&service["Notes"]),
        has_conflict: service["HasConflict"] == true,
    }
}

pub(super) fn parse_meta(meta: &Value) -> BTreeMap<String, String> {
    let entries = meta.as_object().into_iter().flatten();
    entries.map(|(key, value)| (key.clone(), string_or_empty(value))).collect()
}

pub(super) fn parse_checks(checks: &Value) -> Vec<Check> {
    array_items(checks).map(parse_check).collect()
}

pub(super) fn parse_check(check: &Value) -> Check {
    let output = Some(string_or_empty(&check["Output"])).filter(|output| !output.is_empty());
    Check {
        id: string_or_empty(&check["CheckID"]),
        name: string_or_empty(&check["Name"]),
        status: match check["Status"].as_str() {
            Some("passing") => CheckStatus::Passing,
            Some("warning") => CheckStatus::Warning,
            Some(_) | None => CheckStatus::Critical,
        },
        // The reason for maintenance is in the notes.
        output: output.unwrap_or_else(|| string_or_empty(&check["Notes"])),
        instance: Some(string_or_empty(&check["ServiceID"])).filter(|id| !id.is_empty()),
    }
}

pub(super) fn is_maintenance(check: &Check) -> bool {
    check.id == "_node_maintenance" || check.id.starts_with("_service_maintenance:")
}

pub(super) fn worst_status(checks: &[Check]) -> CheckStatus {
    let has = |status: &CheckStatus| checks.iter().any(|check| check.status == *status);
    [CheckStatus::Critical, CheckStatus::Warning]
        .into_iter()
        .find(has)
        .unwrap_or(CheckStatus::Passing)
}

pub(super) fn parse_weights(weights: &Value) -> Weights {
    Weights {
        passing: number_or_default(&weights["Passing"]),
        warning: number_or_default(&weights["Warning"]),
    }
}

pub(super) fn parse_overrides(response: &Value) -> OperatorOverrides {
    let one = |note: &Value| OperatorOverride {
        weights: note["Weights"].is_object().then(|| parse_weights(&note["Weights"])),
        is_disabled: note["Disabled"] == true,
        text: string_or_empty(&note["Text"]),
    };
    OperatorOverrides {
        all: array_items(&response["Notes"]).map(one).collect(),
        context: string_or_empty(&response["Context"]),
    }
}

/// The body that writes an override. An empty note removes the overrides.
pub(super) fn override_body(value: Option<&OperatorOverride>, context: &str) -> Value {
    let Some(OperatorOverride { weights, is_disabled, text }) = value else {
        return json!({ "Context": context });
    };
    let weights =
        weights.as_ref().map(|it| json!({ "Passing": it.passing, "Warning": it.warning }));
    json!({ "Weights": weights, "Disabled": is_disabled, "Text": text, "Context": context })
}
