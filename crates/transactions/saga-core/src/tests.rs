//! The stored form, the times of retries, and the requests of DTM's SDKs.

use crate::dtm::{DtmOperation, DtmRequest};
use crate::{
    CallOutcome, Saga, SagaCommand, SagaDriver, SagaPhase, SagaRecord, StepRequest,
    StuckStepAction, TccStep,
};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::time::Duration;

fn parse(operation: DtmOperation, body: &Value) -> Result<DtmRequest, String> {
    DtmRequest::parse(operation, body.to_string().as_bytes())
}

/// A request with two steps, and these fields.
fn request(mode: &str, fields: &Value) -> Value {
    let steps = json!([{ "action": "http://a/" }, { "action": "http://b/" }]);
    let mut body =
        json!({ "gid": "g", "trans_type": mode, "steps": steps, "payloads": ["1", "2"] });
    body.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    body
}

fn submitted(mode: &str, fields: &Value) -> SagaDriver {
    let request = parse(DtmOperation::Submit, &request(mode, fields)).unwrap();
    SagaDriver::new(request.plan(&SagaRecord::Missing, 0).unwrap().unwrap())
}

/// The times in seconds of the first calls, if each has this outcome.
fn call_times(mut driver: SagaDriver, outcome: &CallOutcome) -> Vec<f64> {
    let (mut now, mut times) = (Duration::ZERO, Vec::new());
    while times.len() < 9 {
        let now_ms = now.as_millis().try_into().unwrap();
        match driver.poll(now_ms) {
            SagaCommand::Save => {}
            SagaCommand::Finish => break,
            SagaCommand::Wait(time) => now += time,
            SagaCommand::Call(call) => {
                times.push(now_ms as f64 / 1_000.0);
                driver.respond(now_ms, &call, outcome);
            }
        }
    }
    times
}

#[test]
fn a_submitted_saga_is_stored_as_release_1_0_stores_it() {
    let step = TccStep::new("a", StepRequest::new("http://a/"));
    let saga = Saga::new("saga-1", SagaPhase::Trying(0), 7, vec![step]);
    let text = r#"{"saga":{"id":"saga-1","deadline_ms":7,"phase":{"trying":0}},"steps":[{"name":"a","try":{"url":"http://a/"}}]}"#;
    assert_eq!(serde_json::to_string(&saga).unwrap(), text);
    assert_eq!(serde_json::from_str::<Saga>(text).unwrap().steps, saga.steps);
}

#[test]
fn errors_back_off_and_ongoing_calls_do_not() {
    let [failed, ongoing, refused] =
        [CallOutcome::Failed, CallOutcome::Ongoing, CallOutcome::Refused]
            .map(|it| it(String::new()));
    let times = |mode, fields, outcome| call_times(submitted(mode, &fields), outcome);
    let backoff = [0.0, 0.2, 0.6, 1.4, 3.0, 6.2, 12.6, 22.6, 32.6];
    assert_eq!(times("saga", json!({}), &failed), backoff);
    assert_eq!(times("saga", json!({}), &ongoing)[..3], [0.0, 10.0, 20.0]);
    assert_eq!(times("saga", json!({ "retry_interval": 1 }), &ongoing)[6..], [6.0, 7.0, 8.0]);
    assert_eq!(times("saga", json!({ "retry_interval": 60 }), &failed)[..3], [0.0, 60.0, 120.0]);
    assert_eq!(times("saga", json!({ "retry_limit": 3, "retry_count": 1 }), &failed), backoff[..3]);
    assert_eq!(times("saga", json!({ "timeout_to_fail": 2 }), &failed), backoff[..4]);
    assert_eq!(times("saga", json!({}), &refused), [0.0]);
    assert_eq!(times("msg", json!({ "timeout_to_fail": 2 }), &refused), backoff);
    let delayed = json!({ "custom_data": r#"{"delay":5}"# });
    assert_eq!(times("msg", delayed, &CallOutcome::Succeeded), [5.0, 5.0]);
}

/// How often a driver saves while its first call fails 1,000 times, 10 s apart.
fn saves(fields: &Value, outcome: impl Fn(u64) -> CallOutcome) -> usize {
    let (mut driver, mut saves) = (submitted("saga", fields), 0);
    for now_ms in (1..=1_000).map(|round| round * 10_000) {
        if let SagaCommand::Call(call) = driver.poll(now_ms) {
            driver.respond(now_ms, &call, &outcome(now_ms));
            saves += usize::from(driver.poll(now_ms) == SagaCommand::Save);
        }
    }
    saves
}

#[test]
fn a_failure_is_saved_only_if_it_changes_something() {
    let failed = |_| CallOutcome::Failed("503".to_owned());
    assert_eq!(saves(&json!({}), failed), 10);
    assert_eq!(saves(&json!({}), |_| CallOutcome::Ongoing("425".to_owned())), 10);
    assert_eq!(saves(&json!({ "retry_limit": 2_000 }), failed), 1_000);
    assert_eq!(saves(&json!({ "retry_interval": 100 }), failed), 100);
    let with_time = saves(&json!({}), |now_ms| CallOutcome::Failed(format!("503 at {now_ms}")));
    assert!((160..180).contains(&with_time), "{with_time}");
}

#[test]
fn a_service_that_is_still_working_is_not_stuck() {
    let mut driver = submitted("saga", &json!({}));
    let outcomes = [CallOutcome::Ongoing, CallOutcome::Ongoing, CallOutcome::Failed];
    for (round, outcome) in (1..).zip(outcomes) {
        let now_ms = round * 10_000;
        let SagaCommand::Call(call) = driver.poll(now_ms) else { panic!("no call") };
        driver.respond(now_ms, &call, &outcome(String::new()));
        assert_eq!(driver.poll(now_ms), SagaCommand::Save);
        assert_eq!(driver.saga().steps[0].stuck_failure().is_some(), round == 3);
    }
}

#[test]
fn a_decision_on_a_restored_saga_respects_what_the_backup_shows() {
    use crate::RestoredDecision::{Commit, Compensate, Discard, Resume};
    let allowed = |saga: &Saga| {
        let saga = Saga { is_suspended: true, ..saga.clone() };
        [Resume, Commit, Compensate, Discard].map(|it| saga.after_decision(it, 0).is_ok())
    };
    let mut saga = submitted("saga", &json!({})).saga().clone();
    assert!(saga.after_decision(Discard, 0).is_err(), "it is not suspended");
    assert_eq!(allowed(&saga), [false, false, true, true]);
    let of_release_1_2 = r#"{"saga":{"id":"saga-1","deadline_ms":7,"phase":{"trying":1}},"steps":[
        {"name":"a","try":{"url":"http://a/"}},{"name":"b","try":{"url":"http://b/","body":1}}]}"#;
    assert_eq!(allowed(&serde_json::from_str(of_release_1_2).unwrap()), [false, false, true, true]);
    assert_eq!(allowed(submitted("msg", &json!({})).saga()), [true, false, false, true]);
    saga.progress.phase = SagaPhase::Confirming;
    assert_eq!(allowed(&saga), [true, false, false, true]);
    saga.progress.phase = SagaPhase::Open;
    assert_eq!(allowed(&saga), [false, true, true, true]);
}

/// Drives a saga until it ends or a call fails, and returns its calls with their URLs and bodies.
fn drive(saga: &mut Saga, respond: impl Fn(&str) -> CallOutcome) -> Vec<String> {
    let (mut driver, mut calls) = (SagaDriver::new(saga.clone()), Vec::new());
    loop {
        match driver.poll(0) {
            SagaCommand::Save => {}
            SagaCommand::Finish | SagaCommand::Wait(_) => break,
            SagaCommand::Call(call) => {
                let request = driver.saga().step(&call.step).unwrap().request(call.action).unwrap();
                let line = format!("{} {}", request.url, request.body());
                driver.respond(0, &call, &respond(&line));
                calls.push(line);
            }
        }
    }
    *saga = serde_json::from_slice(&serde_json::to_vec(driver.saga()).unwrap()).unwrap();
    calls
}

#[test]
fn a_resumed_saga_repeats_its_tries_except_the_skipped_ones() {
    let steps = r#"[
        {"name":"pay","try":{"url":"pay?to=7","body":5},"cancel":{"url":"refund"}},
        {"name":"pack","try":{"url":"pack"}},
        {"name":"ship","try":{"url":"ship"}}]"#;
    let mut saga = Saga::new("s", SagaPhase::Trying(0), 9, serde_json::from_str(steps).unwrap());
    let only_pay_works = |line: &str| match line {
        "pay?to=7 5" => CallOutcome::Succeeded,
        _ => CallOutcome::Failed("503".to_owned()),
    };
    drive(&mut saga, only_pay_works);
    saga.apply_step_action("pack", StuckStepAction::Skip, 0).unwrap();
    let resumed = |saga: &Saga| {
        let suspended = Saga { is_suspended: true, ..saga.clone() };
        suspended.after_decision(crate::RestoredDecision::Resume, 0).unwrap().unwrap()
    };
    // The second round resumes a saga that was resumed before.
    for _ in 0..2 {
        saga = resumed(&saga);
        assert_eq!(drive(&mut saga, only_pay_works), ["pay?to=7 5", "ship null"]);
    }
    let was_refunded = |line: &str| match line {
        "pay?to=7 5" => CallOutcome::Refused("409".to_owned()),
        _ => CallOutcome::Succeeded,
    };
    saga = resumed(&saga);
    assert_eq!(drive(&mut saga, was_refunded), ["pay?to=7 5", "refund null"]);
    assert_eq!(saga.abort_reason(), Some("pay: 409"));
}

#[test]
fn each_mode_takes_concurrency_from_where_dtm_does() {
    let (top, custom) =
        (json!({ "concurrent": true }), json!({ "custom_data": r#"{"concurrent":true}"# }));
    for (mode, fields, calls) in
        [("saga", &top, 1), ("saga", &custom, 2), ("msg", &top, 2), ("msg", &custom, 1)]
    {
        assert_eq!(submitted(mode, fields).saga().ready_calls().len(), calls, "{mode} {fields}");
    }
}

#[test]
fn an_operator_can_send_a_delayed_message_early_or_give_it_up() {
    let mut saga = submitted("msg", &json!({ "custom_data": r#"{"delay":600}"# })).saga().clone();
    assert_eq!(saga.step_statuses(1_000)[1].state.to_string(), "due in 599 s");
    assert!(saga.apply_step_action("02", StuckStepAction::GiveUp, 600_000).is_err());
    saga.apply_step_action("02", StuckStepAction::GiveUp, 0).unwrap();
    let times = |saga: &Saga| call_times(SagaDriver::new(saga.clone()), &CallOutcome::Succeeded);
    assert_eq!(times(&saga), [600.0]);
    saga.apply_step_action("01", StuckStepAction::Retry, 0).unwrap();
    assert_eq!(times(&saga), [0.0]);
}

#[test]
fn an_option_that_cannot_be_honoured_is_refused_by_name() {
    let custom = |text: &str| json!({ "custom_data": text });
    for (mode, fields, error) in [
        ("workflow", json!({}), "trans_type: "),
        ("saga", json!({ "gid": ";" }), "gid: "),
        ("saga", json!({ "gid": "é".repeat(129) }), "gid: "),
        ("saga", json!({ "protocol": "grpc" }), "protocol: "),
        ("saga", json!({ "passthrough_headers": ["a"] }), "passthrough_headers: "),
        ("saga", json!({ "payloads": ["1"] }), "payloads: "),
        ("saga", json!({ "timeout_to_fail": -1 }), "timeout_to_fail: "),
        ("saga", json!({ "branch_headers": { "a": "b".repeat(40_000) } }), "branch_headers: "),
        ("saga", custom("note"), "custom_data: "),
        ("saga", custom(r#"{"orders":{"1":[2]}}"#), "custom_data: orders names a step"),
        ("saga", custom(r#"{"orders":[[1],[0]]}"#), "custom_data: orders has a cycle"),
        ("msg", custom(r#"{"orders":{"1":[0]}}"#), "custom_data: orders applies only"),
        ("msg", json!({ "retry_limit": 1 }), "retry_limit: "),
        ("msg", json!({ "steps": [{ "action": "topic://news" }] }), "steps: topics"),
        ("tcc", json!({}), "steps: "),
    ] {
        let found = parse(DtmOperation::Submit, &request(mode, &fields)).unwrap_err();
        assert!(found.starts_with(error), "{error}{found}");
    }
}

/// Each SDK has its own way to write the options that are not set, and its own extra fields.
#[test]
fn the_sagas_of_all_sdks_are_the_same_transaction() {
    let plain = parse(DtmOperation::Submit, &request("saga", &json!({}))).unwrap();
    for fields in [
        // Go
        json!({ "concurrent": false, "protocol": "" }),
        // Python
        json!({ "custom_data": null, "query_prepared": null, "protocol": null, "wait_result": false,
            "timeout_to_fail": 0, "request_timeout": 8, "retry_interval": 0,
            "passthrough_headers": [], "branch_headers": {}, "concurrent": false }),
        // Java
        json!({ "subType": "saga", "custom_data": null, "wait_result": false, "timeout_to_fail": 0,
            "retry_interval": 0, "passthrough_headers": [], "branch_headers": {} }),
        // .NET
        json!({ "custom_data": null, "request_timeout": 0, "branch_headers": null, "retry_limit": 0,
            "retry_count": 0, "query_prepared": null, "protocol": null, "rollback_reason": null }),
        // PHP
        json!({ "branch_id": "", "sub_branch_id": 0, "branch_headers": [],
            "custom_data": r#"{"concurrent":true,"orders":null}"# }),
        // Before DTM 1.0
        json!({ "payloads": null, "steps": [{ "action": "http://a/", "data": "1" },
            { "action": "http://b/", "compensate": "", "data": "2" }] }),
    ] {
        let parsed = parse(DtmOperation::Submit, &request("saga", &fields)).unwrap();
        assert_eq!((&parsed.id, &parsed.unknown_fields), (&plain.id, &Vec::new()), "{fields}");
    }
    let typo = parse(DtmOperation::Submit, &request("saga", &json!({ "wait": true }))).unwrap();
    assert_eq!(typo.unknown_fields, ["wait"]);
}

proptest! {
    /// Any order of steps is refused, or lets a stored copy of the saga send each try once.
    #[test]
    fn an_accepted_order_runs_to_its_end(
        orders in prop::collection::btree_map(0..5usize, prop::collection::vec(0..5usize, 0..3), 0..4),
        gid in "[^;\r\n]{1,128}",
        payload in ".*",
    ) {
        let steps = vec![json!({ "action": "http://a/" }); 4];
        let custom = json!({ "concurrent": true, "orders": orders }).to_string();
        let fields = json!({ "gid": gid, "steps": steps, "payloads": vec![&payload; 4], "custom_data": custom });
        let Ok(request) = parse(DtmOperation::Submit, &request("saga", &fields)) else {
            let is_forward = |(step, before): (&usize, &Vec<usize>)| *step < 4 && before.iter().all(|it| it < step);
            prop_assert!(!orders.iter().all(is_forward));
            return Ok(());
        };
        let saga = request.plan(&SagaRecord::Missing, 0).unwrap().unwrap();
        let saga: Saga = serde_json::from_slice(&serde_json::to_vec(&saga).unwrap()).unwrap();
        prop_assert_eq!((&saga.progress.dtm.as_ref().unwrap().gid, &saga.steps[3].payload), (&gid, &payload));
        prop_assert_eq!(call_times(SagaDriver::new(saga), &CallOutcome::Succeeded), [0.0; 4]);
    }
}
