//! Fetches the members' reports, and prints their sum once or repeatedly.

use super::admin_client::AdminClients;
use super::{Arguments, CliResult, table};
use ensemble_status::EnsembleEndpoints;
use member_status::TopUsageReport;
use quorate_client::Properties;
use serde_json::{Value, json};
use std::io::{IsTerminal, stdout};
use std::ops::RangeInclusive;
use std::thread::sleep;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};

/// A member's name, with its report or the reason why there is none.
pub(super) type MemberReport = (String, Result<TopUsageReport, String>);

/// Where reports come from.
enum ReportSource {
    ClientPorts(Box<EnsembleEndpoints>, Runtime),
    AdminServers(AdminClients),
}

pub(super) fn run(arguments: &Arguments) -> CliResult {
    let source = ReportSource::new(arguments)?;
    if arguments.json || arguments.once || !stdout().is_terminal() {
        return print_once(arguments, &source);
    }
    loop {
        let reports = source.fetch_reports();
        print!(
            "{CLEAR_SCREEN}{}",
            table::format_screen(&reports, &ranked_totals(arguments, &reports))
        );
        sleep(Duration::from_secs(arguments.interval));
    }
}

fn print_once(arguments: &Arguments, source: &ReportSource) -> CliResult {
    let (started, mut reports) = (Instant::now(), source.fetch_reports());
    // A report averages over the time since the previous one, which may be a minute ago. A first
    // report is so short that it can miss a client that sends few, but large requests.
    let interval_ms = sum_reports(&reports).interval_ms;
    if interval_ms > 0 && !INTERVAL_MS.contains(&interval_ms) {
        sleep(Duration::from_secs(arguments.interval));
        reports = source.fetch_reports();
    }
    while sum_reports(&reports).is_scanning && started.elapsed() < SCAN_WAIT_MAX {
        sleep(Duration::from_secs(1));
        reports = source.fetch_reports();
    }
    let top = ranked_totals(arguments, &reports);
    if arguments.json {
        let mut json = json!(top);
        json["members"] = members_json(&reports);
        println!("{json:#}");
    } else {
        print!("{}", table::format_screen(&reports, &top));
    }
    let has_report = reports.iter().any(|(_, report)| report.is_ok());
    if has_report { Ok(()) } else { Err("no member has sent a report".into()) }
}

fn ranked_totals(arguments: &Arguments, reports: &[MemberReport]) -> TopUsageReport {
    let mut top = sum_reports(reports);
    if let Some(path) = &arguments.path {
        top.retain_subtree(path);
    }
    if !arguments.json {
        top.omit_ancestors(arguments.sort.into());
    }
    top.sort_by_column(arguments.sort.into());
    if let Some(rows) = arguments.rows.or((!arguments.json).then_some(ROWS_DEFAULT)) {
        top.tables().into_iter().for_each(|table| table.truncate(rows.into()));
    }
    top
}

pub(super) fn sum_reports(reports: &[MemberReport]) -> TopUsageReport {
    let mut sum = TopUsageReport::default();
    for (member, report) in reports {
        report.iter().for_each(|report| sum.add_member_report(member, report.clone()));
    }
    sum
}

pub(super) fn members_json(reports: &[MemberReport]) -> Value {
    let member =
        |(name, report): &MemberReport| json!({ "name": name, "error": report.as_ref().err() });
    reports.iter().map(member).collect()
}

impl ReportSource {
    fn new(arguments: &Arguments) -> CliResult<ReportSource> {
        if !arguments.local.is_empty() {
            return AdminClients::local(&arguments.local).map(ReportSource::AdminServers);
        }
        if !arguments.admin.is_empty() {
            let auth_file = arguments.auth_file.as_deref();
            return super::admin_clients(&arguments.admin, &arguments.http, auth_file)
                .map(ReportSource::AdminServers);
        }
        let properties = arguments.client_configuration.as_deref().map(Properties::read);
        let endpoints =
            EnsembleEndpoints::new(&arguments.server, &properties.transpose()?.unwrap_or_default());
        let endpoints = endpoints.map_err(|error| format!("--server: {error}"))?;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        Ok(ReportSource::ClientPorts(Box::new(endpoints), runtime))
    }

    fn fetch_reports(&self) -> Vec<MemberReport> {
        match self {
            ReportSource::ClientPorts(endpoints, runtime) => {
                runtime.block_on(endpoints.fetch_top_from_all())
            }
            ReportSource::AdminServers(clients) => clients.fetch_reports("top"),
        }
    }
}

impl AdminClients {
    /// The responses to a command that returns some or all fields of a report.
    pub(super) fn fetch_reports(&self, command: &str) -> Vec<MemberReport> {
        let malformed = |_| "the response is malformed".to_owned();
        self.map_concurrently(|client| {
            serde_json::from_value(client.get(command)?).map_err(malformed)
        })
    }
}

const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";
const ROWS_DEFAULT: u16 = 5;
/// A single report is fetched again unless the time that it covers is in this range.
const INTERVAL_MS: RangeInclusive<u64> = 1_000..=3_000;
/// How long a single report waits for the members' first scan of the tree.
const SCAN_WAIT_MAX: Duration = Duration::from_secs(15);
