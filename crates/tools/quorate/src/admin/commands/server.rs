//! Commands about the server's state: configuration, statistics, sessions, digests, snapshots.

use crate::admin::json::{Json, JsonObject};
use member_status::{DumpedSessions, ServerDataSource};
use metrics::SizeStats;
use server::ServerView;
use std::time::UNIX_EPOCH;

pub(super) fn configuration(view: &mut ServerView) -> JsonObject {
    let conf = view.conf();
    JsonObject::default()
        .with("client_port", conf.client_port)
        .with("data_dir", conf.data_dir)
        .with("data_log_dir", conf.data_log_dir)
        .with("tick_time", conf.tick_time_ms)
        .with("max_client_cnxns", conf.max_client_connections)
        .with("min_session_timeout", conf.min_session_timeout_ms)
        .with("max_session_timeout", conf.max_session_timeout_ms)
        .with("server_id", conf.server_id)
        .with("client_port_listen_backlog", conf.client_port_listen_backlog)
}

pub(super) fn directories(view: &mut ServerView) -> JsonObject {
    let sizes = view.directory_sizes();
    JsonObject::default().with("datadir_size", sizes.data).with("logdir_size", sizes.log)
}

pub(super) fn dump(view: &mut ServerView) -> JsonObject {
    let dump = view.dump();
    let ids = |sessions: &[base::SessionId]| -> Json {
        sessions.iter().map(|session| session.0).collect::<Vec<i64>>().into()
    };
    let mut expiries = JsonObject::default();
    if let DumpedSessions::Tracked(buckets) = &dump.sessions {
        let local = dump.local_sessions.iter().flat_map(|local| &local.0);
        expiries =
            buckets.0.iter().chain(local).map(|(at, all)| (at.0.to_string(), ids(all))).collect();
    }
    let ephemerals: JsonObject = dump
        .ephemerals
        .into_iter()
        .map(|(session, paths)| (session.0.to_string(), paths))
        .collect();
    JsonObject::default()
        .with("expiry_time_to_session_ids", expiries)
        .with("session_id_to_ephemeral_paths", ephemerals)
}

pub(super) fn digests(view: &mut ServerView) -> JsonObject {
    let one = |(zxid, digest): (base::Zxid, i64)| {
        JsonObject::default()
            .with("zxid", zxid.0)
            .with("digest", digest)
            .with("digest_version", wire::TxnDigest::VERSION)
    };
    JsonObject::default().with("digests", view.digests().into_iter().map(one).collect::<Vec<_>>())
}

pub(super) fn is_read_only(view: &mut ServerView) -> JsonObject {
    JsonObject::default().with("read_only", view.is_read_only())
}

pub(super) fn last_snapshot(view: &mut ServerView) -> JsonObject {
    let (zxid, seconds) = match view.last_snapshot() {
        Some((zxid, written)) => {
            let since = written.duration_since(UNIX_EPOCH).unwrap_or_default();
            (zxid.0, i64::try_from(since.as_secs()).unwrap_or(i64::MAX))
        }
        None => (-1, -1),
    };
    JsonObject::default().with("zxid", format!("{zxid:x}")).with("timestamp", seconds)
}

pub(super) fn are_you_ok(_: &mut ServerView) -> JsonObject {
    JsonObject::default()
}

pub(super) fn reset_stats(view: &mut ServerView) -> JsonObject {
    view.reset_server_stats();
    JsonObject::default()
}

pub(super) fn statistics(view: &mut ServerView) -> JsonObject {
    let server = view.server_summary();
    let sizes = view.directory_sizes();
    let measured = view.metrics_snapshot();
    let gauges = measured.view().gauges;
    let replies = || buffer_sizes_json(&server.traffic.response_sizes);
    let statistics = JsonObject::default()
        .with("packets_sent", server.traffic.packets_sent)
        .with("packets_received", server.traffic.packets_received)
        .with("fsync_threshold_exceed_count", view.slow_sync_count())
        .with("client_response_stats", replies())
        .with("provider_null", false)
        .with("server_state", server.mode.name())
        .with("outstanding_requests", server.outstanding)
        .with("min_latency", server.traffic.latency.min())
        .with("avg_latency", server.traffic.latency.average())
        .with("max_latency", server.traffic.latency.max())
        .with("data_dir_size", sizes.data)
        .with("log_dir_size", sizes.log)
        .with("last_processed_zxid", server.zxid.0)
        .with("num_alive_client_connections", server.connections)
        .with("auth_failed_count", gauges.auth_failed_count)
        .with("non_mtlsremote_conn_count", gauges.non_mtls_remote_conn_count)
        .with("non_mtlslocal_conn_count", gauges.non_mtls_local_conn_count)
        .with("uptime", gauges.uptime);
    let mut answer = JsonObject::default()
        .with("version", server.version)
        .with("read_only", view.is_read_only())
        .with("server_stats", statistics)
        .with("client_response", replies());
    if let Some(sizes) = &server.proposal_sizes {
        answer.set("proposal_stats", buffer_sizes_json(sizes));
    }
    answer.with("node_count", server.node_count)
}

fn buffer_sizes_json(sizes: &SizeStats) -> JsonObject {
    JsonObject::default()
        .with("last_buffer_size", sizes.last)
        .with("min_buffer_size", sizes.min)
        .with("max_buffer_size", sizes.max)
}
