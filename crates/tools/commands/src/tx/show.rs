//! The text output of `quorate tx list`.

use member_status::escape_unprintable;
use quorate_tx::{InDoubtBranch, LockWaiter, TransactionOwner};
use std::cmp::Reverse;
use std::fmt::Write;
use std::time::Duration;
use tx_server::{
    InDoubtState, ManualRequest, State, StuckStep, Summary, UnfinishedSaga, next_action,
    outcome_name,
};

/// Formats a table of in-doubt branches, followed by the problems that need an operator.
pub(crate) fn format_in_doubt(doubts: &InDoubtState) -> String {
    let (doubt_report, mut text) = (&doubts.survey, String::new());
    if !doubt_report.branches.is_empty() {
        let _ = writeln!(text, "{:<20} {:<16} {:>8}  WHAT", "TRANSACTION", "DATABASE", "AGE");
    }
    for branch in &doubt_report.branches {
        let InDoubtBranch { transaction, database, age, .. } = branch;
        let age = age.map_or("?".to_owned(), format_age);
        let _ = writeln!(
            text,
            "{transaction:<20} {database:<16} {age:>8}  {}",
            describe_next_action(branch)
        );
        if let Some(error) = doubts.error_of(branch) {
            let _ = writeln!(
                text,
                "{transaction}: cannot finish its branch in {database}: {}",
                escape_unprintable(error)
            );
        }
    }
    for stuck in &doubts.steps {
        let _ =
            writeln!(text, "{}: {}", stuck.transaction, escape_unprintable(&describe_step(stuck)));
        text.extend(stuck.request.as_ref().map(format_request));
    }
    for saga in &doubts.suspended {
        text += &format_saga(saga, "suspended after a restore");
    }
    for (id, report) in &doubt_report.reports {
        let _ = writeln!(text, "{}: {}", escape_unprintable(id), escape_unprintable(report));
    }
    for LockWaiter { database, holder, statement } in &doubt_report.waiting {
        let _ = writeln!(
            text,
            "{database}: {} blocks: {}",
            escape_unprintable(holder),
            escape_unprintable(statement)
        );
    }
    for failure in &doubt_report.failures {
        let _ = writeln!(text, "not checked: {}", escape_unprintable(failure));
    }
    for warning in &doubt_report.warnings {
        let _ = writeln!(text, "{}", escape_unprintable(warning));
    }
    if !doubts.suspended.is_empty() {
        let _ = writeln!(
            text,
            "{} suspended: see `quorate tx resume`, `compensate` and `discard`",
            doubts.suspended.len()
        );
    }
    text
}

/// The line for a list without problems.
pub(crate) fn all_clear_line(has_databases: bool) -> &'static str {
    if has_databases {
        return "nothing is in doubt\n";
    }
    "nothing is in doubt in the ensemble; no database was checked\n"
}

/// The decided transactions, for a list that cannot show their branches.
pub(crate) fn format_records(doubts: &InDoubtState) -> String {
    let mut text = String::new();
    for (id, outcome) in &doubts.survey.records {
        let _ = writeln!(text, "{id}: {}, and may still have branches", outcome_name(*outcome));
    }
    text
}

/// The oldest sagas that are not stuck.
pub(crate) fn format_running(doubts: &InDoubtState) -> String {
    let mut text = String::new();
    let mut running = Vec::from_iter(doubts.running());
    running.sort_by_key(|saga| Reverse(saga.idle_seconds));
    text.extend(running.iter().take(RUNNING_SHOWN_MAX).map(|saga| format_running_saga(saga)));
    if running.len() > RUNNING_SHOWN_MAX {
        let more = running.len() - RUNNING_SHOWN_MAX;
        let _ = writeln!(text, "{more} more are not stuck: select them with --state or --service");
    }
    text
}

/// All entries that an operator has selected.
pub(crate) fn format_selected(doubts: &InDoubtState) -> String {
    let text: String = doubts.running().map(format_running_saga).collect();
    let count = doubts.running().count() + doubts.steps.len() + doubts.suspended.len();
    format!("{text}{}{count} selected\n", format_in_doubt(doubts))
}

/// The requests that [`format_in_doubt`] leaves out: those that wait without having failed, and all
/// those of a suspended saga.
pub(crate) fn format_other_requests(doubts: &InDoubtState) -> String {
    let mut text = String::new();
    for saga in doubts.sagas.iter().chain(&doubts.suspended) {
        for call in saga.calls.iter().filter(|call| !call.is_stuck) {
            let what = format!("the {} of step {}:", call.action.name(), call.step);
            let _ = writeln!(text, "{}", escape_unprintable(&what));
            text.extend(call.request.as_ref().map(format_request));
        }
    }
    text
}

fn format_running_saga(saga: &UnfinishedSaga) -> String {
    let mut what = state_name(saga.summary.state).to_owned();
    let _ = write!(what, ", unchanged for {}", format_age(Duration::from_secs(saga.idle_seconds)));
    let urls = Vec::from_iter(saga.calls.iter().map(|call| call.url.as_str()));
    if !urls.is_empty() {
        let _ = write!(what, "; its next call is to {}", urls.join(" and "));
    }
    format_saga(saga, &what)
}

fn format_saga(saga: &UnfinishedSaga, what: &str) -> String {
    let summary = &saga.summary;
    escape_unprintable(&format!("{}: {}{what}", summary.id, format_name(summary))) + "\n"
}

/// A call, indented below its step.
fn format_request(request: &ManualRequest) -> String {
    let mut lines = vec![format!("{} {}", request.method, request.url)];
    lines.extend(request.headers.iter().map(|(name, value)| format!("{name}: {value}")));
    lines.extend(request.body.lines().map(str::to_owned));
    lines.iter().map(|line| format!("  {}\n", escape_unprintable(line))).collect()
}

fn format_name(summary: &Summary) -> String {
    match (&summary.key, &summary.gid) {
        (Some(key), _) => format!("key {key:?}: "),
        (None, Some(gid)) => format!("gid {gid:?}: "),
        (None, None) => String::new(),
    }
}

fn describe_step(stuck: &StuckStep) -> String {
    let StuckStep { step, action, attempts, error, age_seconds, summary, .. } = stuck;
    let (name, action) = (format_name(summary), action.name());
    let age = format_age(Duration::from_secs(*age_seconds));
    let retries = if stuck.suspended { ", no retries left" } else { "" };
    format!(
        "{name}the {action} of step {step} is stuck ({attempts} calls in {age}{retries}): {error}"
    )
}

/// Describes what will happen to a branch next.
fn describe_next_action(branch: &InDoubtBranch) -> String {
    let text = escape_unprintable(&next_action(branch).0);
    match branch.owner == TransactionOwner::Unknown {
        true => format!("{text}: see `quorate tx resolve --help`"),
        false => text,
    }
}

/// The state as `quorate tx show` has always named it, on which scripts rely.
pub(crate) fn state_name(state: State) -> &'static str {
    if state == State::SagaSuspended {
        return "suspended";
    }
    if state == State::Open { "in progress" } else { state.name() }
}

pub(crate) fn format_summary(summary: &Summary) -> String {
    let Summary { id, gid, key, state, reason, steps, .. } = summary;
    let steps = steps.iter().map(|step| format!("step {}: {}", step.name, step.state));
    let reason = reason.iter().map(|reason| format!("reason: {reason}"));
    let state = [state.description().to_owned(), format!("{id}: {}", state_name(*state))];
    let gid = gid.iter().map(|gid| format!("gid: {gid}"));
    let key = key.iter().map(|key| format!("key: {key}"));
    let lines = gid.chain(key).chain(steps).chain(reason).chain(state);
    lines.map(|line| escape_unprintable(&line) + "\n").collect()
}

fn format_age(age: Duration) -> String {
    let seconds = age.as_secs();
    match seconds {
        0..=59 => format!("{:.1} s", age.as_secs_f64()),
        60..=5_999 => format!("{} min", seconds / 60),
        _ => format!("{} h", seconds / 3_600),
    }
}

const RUNNING_SHOWN_MAX: usize = 20;

#[cfg(test)]
mod tests {
    use super::format_in_doubt;
    use quorate_tx::{InDoubtBranch, InDoubtReport, LockWaiter, Outcome, TransactionOwner};
    use std::time::Duration;
    use tx_server::InDoubtState;

    #[test]
    fn list_shows_the_next_action_for_each_branch() {
        let branch = |transaction: &str, outcome, owner| InDoubtBranch {
            transaction: transaction.to_owned(),
            database: "bank".to_owned(),
            age: Some(Duration::from_secs(90)),
            outcome,
            owner,
        };
        let report = InDoubtReport {
            branches: vec![
                branch("12-1", Some(Outcome::Commit), TransactionOwner::Gone),
                branch("12-2", None, TransactionOwner::Gone),
                branch("13-1", None, TransactionOwner::Lives("app\x1b[2J".to_owned())),
                branch("99-1", None, TransactionOwner::Unknown),
            ],
            waiting: vec![LockWaiter {
                database: "bank".to_owned(),
                holder: "quorate/abcdefgh/12-1/0".to_owned(),
                statement: "UPDATE accounts".to_owned(),
            }],
            ..InDoubtReport::default()
        };
        let mut doubts = InDoubtState { survey: report, ..InDoubtState::default() };
        let shown = format_in_doubt(&doubts);
        for line in [
            "12-1                 bank                1 min  committed; the next sweep will finish \
             it",
            "13-1                 bank                1 min  in progress at app\\u{1b}[2J",
            "bank: quorate/abcdefgh/12-1/0 blocks: UPDATE accounts",
        ] {
            assert!(shown.lines().any(|shown| shown == line), "{shown}");
        }
        doubts.retain_transaction("12-1");
        assert_eq!(format_in_doubt(&doubts).lines().count(), 3);
    }
}
