//! The Prometheus metrics.

use crate::clock::now_ms;
use crate::operator::stuck_steps::list_transaction_steps;
use crate::{Requests, TransactionService};
use quorate_tx::{Error, InDoubtReport, TransactionCounters};
use saga_core::Scheduler;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::timeout;
use tx_layout::SagaPlace;

/// Renders the counters of this process, and the branches that are currently prepared in the
/// databases. The databases are queried on every scrape. A database that fails is omitted, and all
/// are omitted if the survey times out.
pub(crate) async fn render_metrics(service: &TransactionService) -> String {
    let coordinator = &service.coordinator;
    let TransactionCounters { begun, committed, aborted, unknown, swept } = coordinator.counters();
    let mut text = String::new();
    for (name, value, about) in [
        ("begun", begun, "Transactions started."),
        ("committed", committed, "Transactions committed."),
        ("aborted", aborted, "Transactions rolled back."),
        ("unknown", unknown, "Responses that reported an unknown outcome."),
        (
            "recovered_branches",
            swept,
            "Branches of failed processes that this process has finished.",
        ),
    ] {
        let name = format!("{name}_total");
        let value = value.load(Ordering::Relaxed).to_string();
        write_metric_family(&mut text, &name, "counter", about, [(String::new(), value)]);
    }
    for (outcome, count) in
        ["committed", "aborted"].iter().zip(service.sagas.activity.saga_totals())
    {
        let about = format!("Sagas, messages and DTM's transactions that have {outcome}.");
        let name = format!("sagas_{outcome}_total");
        write_metric_family(
            &mut text,
            &name,
            "counter",
            &about,
            [(String::new(), count.to_string())],
        );
    }
    let oldest = coordinator.oldest_transaction_age().unwrap_or_default().as_secs_f64().to_string();
    let about = "Age of the oldest transaction in progress in this process.";
    write_metric_family(&mut text, "oldest_seconds", "gauge", about, [(String::new(), oldest)]);
    write_key_gauges(&mut text, service);
    write_service_gauges(&mut text, service);
    let (steps, survey) = tokio::join!(
        timeout(SURVEY_MAX, count_steps(service)),
        timeout(SURVEY_MAX, coordinator.survey())
    );
    let mut unchecked_steps = 1;
    if let Ok(Ok(counts)) = steps {
        unchecked_steps = counts.unreadable;
        write_step_gauges(&mut text, &counts);
    }
    if let Ok(Ok(survey)) = survey {
        let unchecked = survey.failures.len() + unchecked_steps;
        let about = "Databases, commits and records that could not be checked.";
        write_gauge(&mut text, "unchecked", about, unchecked);
        write_survey_gauges(&mut text, service, &survey);
    }
    text
}

/// The totals of the sagas, and of the steps of transactions.
struct StepCounts {
    unfinished_sagas: usize,
    suspended_sagas: usize,
    stuck: usize,
    unreadable: usize,
}

/// Reads no saga, because there may be very many.
async fn count_steps(service: &TransactionService) -> Result<StepCounts, Error> {
    let sagas = service.sagas.counts().await;
    let (client, store) = (service.sagas.client().await?, &service.sagas.store);
    let (stuck, unreadable) =
        list_transaction_steps(&client, &service.resource, Requests::Hidden).await?;
    Ok(StepCounts {
        unfinished_sagas: store.count(&client, SagaPlace::Open).await?,
        suspended_sagas: store.count(&client, SagaPlace::Suspended).await?,
        stuck: sagas.stuck_steps + stuck.len(),
        unreadable: sagas.unreadable + unreadable.len(),
    })
}

fn write_step_gauges(text: &mut String, counts: &StepCounts) {
    let about = "Unfinished sagas, messages and DTM's transactions.";
    write_gauge(text, "sagas_unfinished", about, counts.unfinished_sagas);
    let about = "Sagas from a backup that wait for an operator.";
    write_gauge(text, "sagas_suspended", about, counts.suspended_sagas);
    let about = "Steps whose last call has failed, or whose progress cannot be saved.";
    write_gauge(text, "stuck_steps", about, counts.stuck);
}

fn write_key_gauges(text: &mut String, service: &TransactionService) {
    let [sagas, messages, dtm] = &service.sagas.store.ended;
    let stores =
        [("transaction", &service.keys), ("saga", sagas), ("message", messages), ("dtm", dtm)];
    let ages = stores.map(|(kind, keys)| {
        (format!("{{kind={kind:?}}}"), keys.oldest_age(now_ms()).as_secs().to_string())
    });
    let about = "Age of the oldest idempotency key or gid that is remembered; 0 if there is none.";
    write_metric_family(text, "oldest_key_seconds", "gauge", about, ages);
}

fn write_service_gauges(text: &mut String, service: &TransactionService) {
    let (mut in_flight, mut waiting) = (Vec::new(), Vec::new());
    for (name, load) in service.sagas.scheduler().read(Scheduler::service_loads) {
        let label = format!("{{service={name:?}}}");
        in_flight.push((label.clone(), load.in_flight.to_string()));
        waiting.push((label, load.waiting.to_string()));
    }
    let about = "Calls of this server that a service has not answered yet.";
    write_metric_family(text, "service_calls", "gauge", about, in_flight);
    let about = "Calls that the unfinished sagas of all servers wait to make to a service.";
    write_metric_family(text, "service_backlog", "gauge", about, waiting);
}

fn write_survey_gauges(text: &mut String, service: &TransactionService, survey: &InDoubtReport) {
    write_gauge(text, "reports", "Transactions that need an operator.", survey.reports.len());
    let silent = |name: &String| {
        let start = format!("{name}: ");
        survey.failures.iter().any(|failure| failure.starts_with(&start))
    };
    let mut prepared: BTreeMap<&str, (usize, Duration)> = BTreeMap::new();
    for name in service.databases.keys().filter(|name| !silent(name)) {
        prepared.insert(name, (0, Duration::ZERO));
    }
    for branch in &survey.branches {
        // A branch whose database is uncertain counts once.
        let name = branch.database.split(" or ").next().unwrap_or_default();
        let (count, oldest) = prepared.entry(name).or_default();
        *count += 1;
        *oldest = (*oldest).max(branch.age.unwrap_or_default());
    }
    let label = |name: &str| format!("{{database=\"{name}\"}}");
    let counts = prepared.iter().map(|(name, (count, _))| (label(name), count.to_string()));
    write_metric_family(text, "prepared", "gauge", "Prepared branches of all processes.", counts);
    let ages = prepared.iter().map(|(name, (_, age))| (label(name), age.as_secs_f64().to_string()));
    let about = "Age of the oldest prepared branch; 0 if the database does not report it.";
    write_metric_family(text, "prepared_oldest_seconds", "gauge", about, ages);
    let about = "Database clients waiting for a prepared branch.";
    write_gauge(text, "waiting", about, survey.waiting.len());
}

fn write_gauge(text: &mut String, name: &str, about: &str, value: usize) {
    write_metric_family(text, name, "gauge", about, [(String::new(), value.to_string())]);
}

fn write_metric_family(
    text: &mut String,
    name: &str,
    kind: &str,
    about: &str,
    values: impl IntoIterator<Item = (String, String)>,
) {
    let _ = writeln!(text, "# HELP quorate_tx_{name} {about}\n# TYPE quorate_tx_{name} {kind}");
    for (label, value) in values {
        let _ = writeln!(text, "quorate_tx_{name}{label} {value}");
    }
}

/// The survey timeout, below Prometheus's default scrape timeout of 10 s.
const SURVEY_MAX: Duration = Duration::from_secs(8);
