//! Collects the state of the running service for four-letter words, admin commands and metrics.
//!
//! Every method copies the data it needs and holds no lock when it returns, so formatting does not
//! block the server. Methods that are polled regularly do not traverse the tree: metrics read only
//! totals.

mod member;
mod metrics_snapshot;
mod status;

pub use metrics_snapshot::MetricsSnapshot;

use crate::process::environment;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::status::counters::duration_distribution;
use crate::status::role_status::RoleStatus;
use base::{ConnectionId, SessionId, WallTime, Zxid};
use config::Config;
use keeper::Stats;
use member_status::{
    ConfResponse, ConnectionInfo, ConnectionSessionInfo, DirectorySizes, DumpResponse,
    EnviResponse, ExpiryBuckets, MemberStatus, ServerDataSource, ServerMode, SocketInterest,
    SrvrResponse, WatchListEntry, WatchesByPath, WatchesBySession, WatchesSummary, Word,
};
use metrics::Summary;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};
use storage::Disk;
use wire::OpCode;

/// The response to a four-letter word that the whitelist allows.
pub(crate) fn answer_four_letter_word(
    state: &Arc<SharedServerState>,
    word: Word,
    argument: &[u8],
) -> String {
    let mut view = ServerView::of(state);
    if matches!(word, Word::Wchc | Word::Wchp)
        && let Err(refusal) = view.check_room_to_list_watches()
    {
        return format!("{refusal}\n");
    }
    member_status::build_response(word, argument, &mut view)
}

/// A view of a running server's state. The role is captured when the view is created; everything
/// else is looked up on demand.
pub struct ServerView {
    service: Arc<SharedServerState>,
    role_status: Option<Arc<RoleStatus>>,
    /// The server's role toward clients; `None` while it is not serving.
    mode: Option<ServerMode>,
    created: Instant,
}

impl ServerView {
    pub(crate) fn of(state: &Arc<SharedServerState>) -> ServerView {
        let role_status = state.role_status();
        ServerView {
            service: Arc::clone(state),
            role_status,
            mode: state.serving_mode(),
            created: Instant::now(),
        }
    }

    /// The configuration that the server was started with.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.service.settings.config
    }

    /// The last transaction that was applied.
    #[must_use]
    pub fn last_zxid(&self) -> Zxid {
        self.service.shared.tree().last_zxid()
    }

    /// The newest snapshot on the disk, and when it was written.
    #[must_use]
    pub fn last_snapshot(&self) -> Option<(Zxid, SystemTime)> {
        let dir = self.service.settings.dirs().snapshots();
        let newest = storage::list_snapshots(&storage::StdDisk, &dir)
            .ok()?
            .into_iter()
            .max_by_key(|s| s.zxid)?;
        let written = std::fs::metadata(&newest.path).and_then(|file| file.modified()).ok()?;
        Some((newest.zxid, written))
    }

    /// Shared watches take far less memory in the table than in a list.
    ///
    /// # Errors
    /// If a list of all data watches would take more than half of the free memory.
    pub fn check_room_to_list_watches(&self) -> Result<(), String> {
        let needed = lock(&self.service.shared.watches).data_listing_bytes();
        let used = self.service.shared.memory_usage();
        let budget = self.service.settings.memory.bytes;
        if needed <= budget.saturating_sub(used.tree + used.watches + used.buffers) / 2 {
            return Ok(());
        }
        Err(format!(
            "The server has no room for a list of all watches, which needs {} MB; \
             wchs and quorate top summarize them",
            needed / 1_000_000
        ))
    }

    /// The number of commits that exceeded the warning threshold.
    #[must_use]
    pub fn slow_sync_count(&self) -> u64 {
        self.service.counters().slow_syncs
    }
}

impl ServerDataSource for ServerView {
    fn mode(&self) -> Option<ServerMode> {
        self.mode
    }

    fn is_read_only(&self) -> bool {
        self.mode == Some(ServerMode::ReadOnly)
            || self.service.published.disk_failure.get().is_some()
    }

    fn server_summary(&self) -> SrvrResponse {
        let (zxid, node_count) = {
            let tree = self.service.shared.tree();
            (tree.last_zxid(), tree.node_count() as u64)
        };
        let counters = self.service.counters();
        SrvrResponse {
            version: self.service.settings.version.clone(),
            traffic: counters.traffic,
            connections: self.service.limits.open_connections(),
            outstanding: self.service.inbox.outstanding_requests() as u64,
            zxid,
            mode: self.serving_mode(),
            node_count,
            proposal_sizes: self.is_leader().then_some(counters.proposal_sizes),
        }
    }

    fn connections(&self) -> Vec<ConnectionInfo> {
        let entries = self.iter_with_yields(self.service.shared.table.all());
        entries.map(|entry| self.connection_info(&entry.lock())).collect()
    }

    fn conf(&self) -> ConfResponse {
        let config = &self.service.settings.config;
        let dirs = self.service.settings.dirs();
        let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        ConfResponse {
            client_port: self.service.settings.client_port_number(false),
            secure_client_port: self.service.settings.client_port_number(true),
            data_dir: absolute_path_text(&dirs.snapshots()),
            data_log_dir: absolute_path_text(&dirs.logs()),
            sizes: self.directory_sizes(),
            tick_time_ms: ms(config.sessions.tick),
            max_client_connections: config.limits.connections_per_address.map_or(0, i64::from),
            min_session_timeout_ms: ms(config.sessions.timeout_min),
            max_session_timeout_ms: ms(config.sessions.timeout_max),
            client_port_listen_backlog: config.listen.backlog.map_or(-1, i64::from),
            server_id: config.ensemble.as_ref().map_or(0, |ensemble| ensemble.me.0),
            member: self.member_conf(),
        }
    }

    fn directory_sizes(&self) -> DirectorySizes {
        let dirs = self.service.settings.dirs();
        DirectorySizes {
            data: directory_size(&dirs.snapshots()),
            log: directory_size(&dirs.logs()),
        }
    }

    fn dump(&self) -> DumpResponse {
        // Locking the tree blocks writes, so lock it for only one session at a time.
        let tree = || self.service.shared.tree();
        let sessions = Vec::from_iter(tree().sessions_with_ephemerals());
        let paths = |session| (session, Vec::from_iter(tree().ephemerals(session)));
        let ephemerals =
            self.iter_with_yields(sessions).map(paths).filter(|it| !it.1.is_empty()).collect();
        DumpResponse {
            local_sessions: self.local_sessions(),
            sessions: self.sessions(),
            ephemerals,
            connections: self.connections_by_deadline(),
        }
    }

    fn environment(&self) -> EnviResponse {
        environment::environment(&self.service.settings.version)
    }

    fn digests(&self) -> Vec<(Zxid, i64)> {
        self.service
            .shared
            .tree()
            .digest_log()
            .map(|(zxid, digest)| (zxid, digest as i64))
            .collect()
    }

    fn metrics(&self) -> String {
        metrics::mntr(&self.metrics_snapshot().view())
    }

    fn watches_summary(&self) -> WatchesSummary {
        let (connections, paths, watches) = lock(&self.service.shared.watches).data_summary();
        WatchesSummary { connections, paths, watches }
    }

    fn watches_by_session(&self) -> WatchesBySession {
        let paths = |paths: Vec<Arc<str>>| paths.iter().map(|path| path.to_string()).collect();
        WatchesBySession(
            self.data_watches().into_iter().map(|(session, all)| (session, paths(all))).collect(),
        )
    }

    fn watches_by_path(&self) -> WatchesByPath {
        let mut by_path: BTreeMap<String, Vec<SessionId>> = BTreeMap::new();
        for (session, paths) in self.iter_with_yields(self.data_watches()) {
            for path in paths {
                by_path.entry(path.to_string()).or_default().push(session);
            }
        }
        WatchesByPath(by_path.into_iter().collect())
    }

    fn member_status(&self) -> MemberStatus {
        self.own_status()
    }

    fn watches_of(&self, session: SessionId) -> Vec<WatchListEntry> {
        self.session_watches(session)
    }

    fn top_usage(&self) -> member_status::TopUsageReport {
        crate::service::accounting::usage_report(&self.service)
    }

    fn trace_mask(&self) -> i64 {
        self.service.trace_mask.load(Ordering::Relaxed)
    }

    fn set_trace_mask(&mut self, mask: i64) {
        self.service.trace_mask.store(mask, Ordering::Relaxed);
    }

    fn reset_connection_stats(&mut self) {
        self.service
            .shared
            .table
            .all()
            .iter()
            .for_each(|entry| entry.lock().connection.stats.reset());
    }

    fn reset_server_stats(&mut self) {
        self.service.reset_counters();
    }

    /// Yields the processor. A worker that shares it with this thread would otherwise wait for the
    /// end of this thread's time slice, which takes milliseconds.
    fn before_line(&self, line: usize) {
        if (line + 1).is_multiple_of(LINES_PER_YIELD) && self.created.elapsed() < YIELDING_MAX {
            std::thread::yield_now();
        }
    }
}

impl ServerView {
    /// Iterates over the entries of a listing, and yields the processor now and then. The caller
    /// must hold no lock between two entries.
    fn iter_with_yields<T>(&self, entries: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        entries.into_iter().enumerate().map(|(line, entry)| {
            self.before_line(line);
            entry
        })
    }

    fn connection_info(
        &self,
        state: &crate::state::connection_table::ConnectionEntryState,
    ) -> ConnectionInfo {
        let connection = &state.connection;
        let stats = connection.stats;
        let interest = match (connection.wants_more(), state.is_sending) {
            (false, false) => SocketInterest::None,
            (true, false) => SocketInterest::Read,
            (false, true) => SocketInterest::Write,
            (true, true) => SocketInterest::Both,
        };
        let session = Some(connection.session()).filter(|id| *id != SessionId::NONE);
        ConnectionInfo {
            remote: connection.remote(),
            is_at_secure_port: state.is_at_secure_port,
            interest,
            queued: connection.outstanding() as u64,
            received: stats.received,
            sent: stats.sent,
            session: session.map(|id| self.session_info(id, connection, &stats)),
        }
    }

    fn session_info(
        &self,
        id: SessionId,
        connection: &keeper::Connection,
        stats: &Stats,
    ) -> ConnectionSessionInfo {
        let timeout_ms = i32::try_from(connection.timeout().as_millis()).unwrap_or(i32::MAX);
        let latency_ms = u64::try_from(stats.last_latency.as_millis()).unwrap_or(u64::MAX);
        ConnectionSessionInfo {
            id,
            last_operation: stats.last_op.map_or("NA", short_operation_name),
            established: self.service.clock.wall_at(stats.established),
            timeout_ms,
            last_cxid: i64::from(stats.last_xid),
            last_zxid: stats.last_zxid,
            last_response_ms: stats.last_response.as_millis(),
            last_latency_ms: latency_ms,
            latency: latency_summary(stats),
        }
    }

    fn connections_by_deadline(&self) -> ExpiryBuckets<(std::net::SocketAddr, SessionId)> {
        let sessionless = self.service.settings.config.limits.sessionless_timeout;
        let tick = self.service.settings.config.sessions.tick.as_nanos().max(1);
        let mut buckets: BTreeMap<WallTime, Vec<_>> = BTreeMap::new();
        for entry in self.iter_with_yields(self.service.shared.table.all()) {
            let state = entry.lock();
            let connection = &state.connection;
            // Rounded up to the next tick, like session expiry times.
            let deadline = u128::from(connection.idle_deadline(sessionless).0);
            let rounded = (deadline / tick + 1) * tick;
            let at = base::Time(u64::try_from(rounded).unwrap_or(u64::MAX));
            let one = (connection.remote(), connection.session());
            drop(state);
            buckets.entry(self.service.clock.wall_at(at)).or_default().push(one);
        }
        ExpiryBuckets(buckets.into_iter().collect())
    }

    /// The paths on which each session has data watches.
    fn data_watches(&self) -> BTreeMap<SessionId, Vec<Arc<str>>> {
        let connections = lock(&self.service.shared.watches).data_watch_connections();
        let session_of = |id: ConnectionId| {
            let entry = self.service.shared.table.lock_entries().get(id).map(Arc::clone)?;
            let session = entry.lock().connection.session();
            Some(session)
        };
        self.iter_with_yields(connections)
            .filter_map(|id| Some((session_of(id)?, self.data_watch_paths(id))))
            .collect()
    }

    /// Locking the watches blocks writes, so a connection's paths are copied in pages.
    fn data_watch_paths(&self, id: ConnectionId) -> Vec<Arc<str>> {
        let mut paths: Vec<Arc<str>> = Vec::new();
        let mut next = 0;
        loop {
            let before = paths.len();
            paths.reserve(PATHS_PER_PAGE);
            let watches = lock(&self.service.shared.watches);
            for (position, path) in watches.data_watch_paths_from(id, next).take(PATHS_PER_PAGE) {
                paths.push(Arc::clone(path));
                next = position + 1;
            }
            drop(watches);
            if paths.len() < before + PATHS_PER_PAGE {
                break;
            }
            std::thread::yield_now();
        }
        paths.sort_unstable();
        // A watch that has fired and was set again in the meantime can have a later position.
        paths.dedup();
        paths.shrink_to_fit();
        paths
    }
}

/// A connection's request latency in milliseconds, approximated from the few statistics that are
/// kept.
fn latency_summary(stats: &Stats) -> Summary {
    let mut summary = Summary::default();
    let mut all = stats.reads;
    all.merge(&stats.writes);
    duration_distribution(&all).into_iter().for_each(|(ms, times)| summary.record_many(ms, times));
    summary
}

/// The short name of an operation in `cons`.
fn short_operation_name(op: OpCode) -> &'static str {
    match op {
        OpCode::CreateSession => "SESS",
        OpCode::CloseSession => "CLOS",
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => "CREA",
        OpCode::Delete | OpCode::DeleteContainer => "DELE",
        OpCode::Exists => "EXIS",
        OpCode::GetData => "GETD",
        OpCode::SetData => "SETD",
        OpCode::GetAcl => "GETA",
        OpCode::SetAcl => "SETA",
        OpCode::GetChildren | OpCode::GetChildren2 => "GETC",
        OpCode::GetAllChildrenNumber => "GETACN",
        OpCode::GetEphemerals => "GETE",
        OpCode::Sync => "SYNC",
        OpCode::Ping => "PING",
        OpCode::Check => "CHEC",
        OpCode::Multi => "MULT",
        OpCode::MultiRead => "MLTR",
        OpCode::Reconfig => "RECO",
        OpCode::SetWatches => "SETW",
        OpCode::SetWatches2 => "STW2",
        OpCode::AddWatch => "ADDW",
        OpCode::CheckWatches => "CHKW",
        OpCode::RemoveWatches => "REMW",
        OpCode::WhoAmI => "HOMI",
        OpCode::Error | OpCode::Auth | OpCode::Sasl => "NA",
    }
}

fn absolute_path_text(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

/// The total size of a directory's files in bytes; 0 if it cannot be read.
fn directory_size(dir: &Path) -> u64 {
    let entries = storage::StdDisk.list(dir).unwrap_or_default();
    entries.iter().map(|entry| entry.len).sum()
}

/// The number of watched paths that are copied while the watches stay locked.
const PATHS_PER_PAGE: usize = 4096;
/// About 50 µs of work.
const LINES_PER_YIELD: usize = 32;
/// A listing stops yielding after this time. On a saturated machine each yield costs a time slice,
/// and the client would time out.
const YIELDING_MAX: Duration = Duration::from_millis(150);
