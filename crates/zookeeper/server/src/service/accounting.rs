//! Finds the clients and paths that use the most resources (`qtop`).
//!
//! The server measures only within a minute of the last report. Each connection then counts its own
//! requests, bytes and work, and a report collects these counts. The server also samples the paths
//! of requests, keeps the counts of closed connections, tallies the tree's growth, and scans the
//! tree.
//!
//! Invariants: a report is computed at most once per second. Its size is bounded, and so is the
//! memory for accounting, apart from a few numbers per connection and session.

mod growth;
mod scan;

use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::state::connection_table::ConnectionEntryState;
use crate::status::usage::{ConnectionTraffic, TopKSketch, names};
use base::{SessionId, Time};
use keeper::ClientIdentities;
use member_status::{TopUsageReport, TopUsageRow};
use scan::{TreeUsageReport, TreeUsageScanner};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tree::GrowthTally;

/// The server's accounting of clients.
#[derive(Debug, Default)]
pub(crate) struct UsageAccounting {
    /// The time until which requests are sampled. Every batch of requests reads it.
    measures_until: Arc<AtomicU64>,
    /// The latest report, and when it was made. The lock is held while a report is computed.
    latest: Mutex<Option<(Time, TopUsageReport)>>,
    /// The traffic of the connections that have closed since the latest report.
    closed: Mutex<UsageByClient>,
    scanner: TreeUsageScanner,
}

/// Use by session, by address and by identity.
#[derive(Debug, Default)]
struct UsageByClient {
    sessions: TopKSketch,
    addresses: TopKSketch,
    identities: TopKSketch,
}

/// What a report needs from a connection.
struct ConnectionUsage {
    session: SessionId,
    remote: SocketAddr,
    ids: ClientIdentities,
    used: TopUsageRow,
}

impl UsageAccounting {
    /// Whether an operator has asked for a report recently.
    #[inline]
    pub(crate) fn is_measuring(&self, now: Time) -> bool {
        now.0 < self.measures_until.load(Ordering::Relaxed)
    }
}

/// Keeps the traffic of a connection that closes, so that short-lived clients are reported too.
pub(crate) fn record_closed_connection(
    state: &SharedServerState,
    entry: &crate::state::connection_table::ConnectionEntry,
) {
    if state.accounting.is_measuring(state.clock.now()) {
        let mut usage = ConnectionUsage::from(&mut *entry.lock());
        if usage.session != SessionId::NONE {
            usage.used.growth = growth::take_of_session(state, usage.session);
            lock(&state.accounting.closed).add(state, &usage, None);
        }
    }
}

/// The current report. If measuring has to be started first, this blocks for [`FIRST_INTERVAL`].
pub(crate) fn usage_report(state: &SharedServerState) -> TopUsageReport {
    let accounting = &state.accounting;
    let mut latest = lock(&accounting.latest);
    let now = state.clock.now();
    let was_measuring = accounting.is_measuring(now);
    accounting.measures_until.store((now + MEASURING_TIME).0, Ordering::Relaxed);
    if !was_measuring {
        *latest = None;
        accounting.scanner.drop_stale_result();
        growth::stop_after_measuring(state);
    }
    accounting.scanner.start_if_due(state);
    let (at, top) = match latest.take() {
        Some((at, top)) if now.since(at) < INTERVAL_MIN => (at, top),
        Some((at, _)) => collect_usage(state, at),
        None => {
            collect_usage(state, now); // discards the counts, whose age is unknown
            std::thread::sleep(FIRST_INTERVAL);
            collect_usage(state, now)
        }
    };
    *latest = Some((at, top.clone()));
    TopUsageReport { rate_limits: state.rate_limits.list(), ..top }
}

/// Takes all counts since the previous report, which was made at `since`.
fn collect_usage(state: &SharedServerState, since: Time) -> (Time, TopUsageReport) {
    let now = state.clock.now();
    let interval_ms = crate::status::counters::millis(now.since(since)).max(1);
    let scanned = state.accounting.scanner.result();
    let is_scanning = scanned.is_none();
    let report = scanned.unwrap_or_default();
    let mut tally = growth::take_tally(state);
    let UsageByClient { sessions, addresses, identities } =
        collect_client_usage(state, &report, &mut tally);
    let (mut paths, mut writers) = (report.paths.clone(), TopKSketch::default());
    for worker in &state.workers {
        let samples = std::mem::take(&mut *lock(&worker.samples));
        paths.merge(&samples.paths);
        writers.merge(&samples.writers);
    }
    growth::add_subtrees(&tally, &mut paths, &mut writers);
    let writers = writers.into_writer_rates(interval_ms);
    let [sessions, addresses, identities, paths] =
        [sessions, addresses, identities, paths].map(|sketch| sketch.into_rates(interval_ms));
    let rate_limits = Vec::new();
    (
        now,
        TopUsageReport {
            interval_ms,
            is_scanning,
            sessions,
            addresses,
            identities,
            paths,
            writers,
            rate_limits,
        },
    )
}

/// Holds each lock for one connection or session at a time.
fn collect_client_usage(
    server_state: &SharedServerState,
    report: &TreeUsageReport,
    tally: &mut GrowthTally,
) -> UsageByClient {
    let connections = &server_state.shared;
    let owned = |session| TopUsageRow {
        ephemerals: connections.tree().ephemeral_usage(session).count as u64,
        stored_bytes: report.sessions.get(&session).copied().unwrap_or(0),
        ..TopUsageRow::default()
    };
    let mut clients = std::mem::take(&mut *lock(&server_state.accounting.closed));
    let mut connected = BTreeSet::new();
    for entry in connections.table.all() {
        let (id, mut usage) = {
            let mut state = entry.lock();
            (state.connection.id(), ConnectionUsage::from(&mut *state))
        };
        if usage.session == SessionId::NONE {
            continue;
        }
        usage.used.watches = lock(&connections.watches).usage(id).count as u64;
        usage.used.growth = tally.take_session(usage.session);
        if connected.insert(usage.session) {
            usage.used.add(&owned(usage.session));
        }
        clients.add(server_state, &usage, Some(usage.remote));
    }
    let owners = Vec::from_iter(connections.tree().sessions_with_ephemerals());
    for session in owners.into_iter().filter(|session| !connected.contains(session)) {
        clients.sessions.add(&session.to_string(), &owned(session));
    }
    for (session, bytes) in tally.sessions().iter().filter(|(id, _)| **id != SessionId::NONE) {
        clients.sessions.add(&session.to_string(), &growth::row_of(*bytes));
    }
    clients
}

impl UsageByClient {
    fn add(
        &mut self,
        state: &SharedServerState,
        usage: &ConnectionUsage,
        connected_from: Option<SocketAddr>,
    ) {
        let ConnectionUsage { session, remote, ids, used } = usage;
        let address = connected_from.map(|remote| remote.to_string());
        self.sessions.add(&session.to_string(), &TopUsageRow { address, ..used.clone() });
        self.addresses.add(&remote.ip().to_canonical().to_string(), used);
        let names = names::identity_names(&state.settings.keeper.auth, ids).take(IDENTITIES_MAX);
        BTreeSet::from_iter(names).iter().for_each(|name| self.identities.add(name, used));
    }
}

impl From<&mut ConnectionEntryState> for ConnectionUsage {
    fn from(state: &mut ConnectionEntryState) -> ConnectionUsage {
        let ConnectionTraffic { work, requests, bytes } = std::mem::take(&mut state.traffic);
        let connection = &state.connection;
        ConnectionUsage {
            session: connection.session(),
            remote: connection.remote(),
            ids: ClientIdentities::clone(connection.identities()),
            used: TopUsageRow { work, requests, bytes, ..TopUsageRow::default() },
        }
    }
}

/// How long the server keeps measuring after a report.
const MEASURING_TIME: Duration = Duration::from_secs(60);
/// The time over which the first report measures rates. The console waits 1.5 s for a response.
const FIRST_INTERVAL: Duration = Duration::from_millis(500);
/// A report is reused for this long.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// A connection's use is attributed to at most this many of its identities.
const IDENTITIES_MAX: usize = 16;
