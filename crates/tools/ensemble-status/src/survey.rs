//! Polls an ensemble for `quorate ensemble`, until each link has been tested anew.

use crate::monitor::{MonitorState, PollResults, PolledMember, unix_millis};
use crate::{EnsembleEndpoints, EnsembleMonitor, EnsembleStatus, MemberPollReport, lock};
use client_core::Host;
use member_status::{MemberStatus, escape_unprintable};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use web::http::{Request, StatusCode};
use wire::quorum::Membership;

/// The ports at which the members are asked.
pub enum StatusPorts {
    /// Four-letter words on the client ports.
    Client(Box<EnsembleEndpoints>),
    /// `/statusz` on the admin servers.
    Admin(Vec<Arc<web::Client>>),
    /// The agents that run the members.
    Agents(Vec<Arc<dyn MemberStatusSource>>),
}

/// Asks one member for its status, by another way than its own ports.
pub trait MemberStatusSource: Send + Sync {
    /// The host and the port at which the member is asked.
    fn address(&self) -> (String, u16);

    /// The member's response to `qsts`.
    fn read_status(
        &self,
    ) -> Pin<Box<dyn Future<Output = Result<MemberStatus, String>> + Send + '_>>;
}

impl StatusPorts {
    /// The state of the ensemble. It contains no link test from before this call.
    pub async fn poll_status(&self) -> EnsembleStatus {
        EnsembleStatus::of(&self.poll().await, unix_millis())
    }

    /// The same for a list in which some addresses are guesses. An address is dropped if it does not
    /// respond, or leads to the same server as an earlier one.
    pub async fn poll_running(&self) -> EnsembleStatus {
        let mut state = self.poll().await;
        // If no address responds, all of them stay, so that the status says why.
        if state.current_reports().next().is_some() {
            state.members = distinct_responding_members(state.members);
        }
        EnsembleStatus::of(&state, unix_millis())
    }

    async fn poll(&self) -> MonitorState {
        let (monitor, started) = (EnsembleMonitor::default(), Instant::now());
        // The tests that the first request starts then pass the age limit in the second, even if
        // the second request is slower.
        sleep(LINK_POLL_INTERVAL).await;
        loop {
            let age_max = started.elapsed();
            let reports = match self {
                StatusPorts::Client(endpoints) => monitor.poll_members(endpoints).await,
                StatusPorts::Admin(clients) => poll_admin_ports(clients).await,
                StatusPorts::Agents(sources) => poll_sources(sources).await,
            };
            if monitor.record_poll(reports, age_max)
                && let StatusPorts::Client(endpoints) = self
                && let Ok(client) = endpoints.builder.clone().connect().await
            {
                monitor.read_configuration(&client).await;
                let _ = client.close().await; // otherwise the session expires
            }
            if lock(&monitor.0).has_all_link_tests() || age_max > TESTS_TIME_MAX {
                return std::mem::take(&mut lock(&monitor.0));
            }
            sleep(LINK_POLL_INTERVAL).await;
        }
    }
}

impl MonitorState {
    fn has_all_link_tests(&self) -> bool {
        self.current_reports().all(|report| has_tested_all_links(&report.status))
    }
}

/// Whether a member has a result for every other server of its own configuration.
fn has_tested_all_links(status: &MemberStatus) -> bool {
    // There is nothing to wait for if the member tests no links, or its peers are unknown.
    let Some(tests) = &status.links else { return true };
    let Some(lines) = &status.membership else { return true };
    let Some(membership) = Membership::of_text(lines.as_bytes(), true) else { return true };
    for server in membership.servers() {
        let is_self = status.id == Some(server.id());
        let is_tested = tests.iter().any(|test| test.to == server.id());
        if !is_self && !is_tested {
            return false;
        }
    }
    true
}

/// Keeps the first address of each server that has responded.
fn distinct_responding_members(members: Vec<PolledMember>) -> Vec<PolledMember> {
    let mut distinct: Vec<PolledMember> = Vec::new();
    for member in members {
        let Some(report) = member.current_report() else { continue };
        let mut known = distinct.iter().filter_map(PolledMember::current_report);
        if !known.any(|other| other.status.is_same_server(&report.status)) {
            distinct.push(member);
        }
    }
    distinct
}

async fn poll_sources(sources: &[Arc<dyn MemberStatusSource>]) -> PollResults {
    let mut reports = Vec::new();
    for source in sources {
        let (name, port) = source.address();
        let report = source.read_status().await.map(native_report);
        reports.push((Host { name, port }, report));
    }
    reports
}

fn native_report(status: MemberStatus) -> MemberPollReport {
    MemberPollReport { status, is_native: true, ..MemberPollReport::default() }
}

async fn poll_admin_ports(clients: &[Arc<web::Client>]) -> PollResults {
    let tasks =
        Vec::from_iter(clients.iter().map(|it| tokio::spawn(poll_admin_port(Arc::clone(it)))));
    let mut reports = Vec::new();
    for (client, task) in clients.iter().zip(tasks) {
        let (name, port) = client.address();
        let report = task.await.expect("the task neither panics nor is aborted");
        reports.push((Host { name: name.to_owned(), port }, report));
    }
    reports
}

async fn poll_admin_port(client: Arc<web::Client>) -> Result<MemberPollReport, String> {
    let request = Request::get("/statusz").body(String::new()).expect("the path is valid");
    let response = timeout(ADMIN_TIME_MAX, client.fetch(request, ADMIN_TIME_MAX)).await;
    let response = response.map_err(|_| "no response within 3 s")?.map_err(|it| it.to_string())?;
    match response.status() {
        StatusCode::OK => {
            let status = serde_json::from_slice(response.body());
            Ok(native_report(status.map_err(|_| "the response to /statusz is malformed")?))
        }
        StatusCode::UNAUTHORIZED => Err("it needs a valid token in --token-file".to_owned()),
        StatusCode::NOT_FOUND => Err("it has no /statusz; for ZooKeeper use --server".to_owned()),
        status => {
            let text = String::from_utf8_lossy(response.body());
            Err(format!(
                "{status}: {}",
                escape_unprintable(&String::from_iter(text.trim().chars().take(200)))
            ))
        }
    }
}

const LINK_POLL_INTERVAL: Duration = Duration::from_millis(250);
const ADMIN_TIME_MAX: Duration = Duration::from_secs(3);
/// Enough for a test that was already running and a new one. Links without a result are unknown.
const TESTS_TIME_MAX: Duration = Duration::from_secs(15);
