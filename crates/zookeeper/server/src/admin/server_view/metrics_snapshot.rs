//! A point-in-time copy of all metrics, for `mntr`, the admin server and Prometheus.

use super::ServerView;
use crate::process::environment;
use crate::process::sync::lock;
use crate::status::counters::ThreadCounters;
use member_status::ServerMode;
use metrics::{Gauges, Metrics, MetricsReport, QuotaGauges, ServerInfoLines, TrafficStats};
use std::sync::atomic::Ordering;

/// A copy of all metrics.
#[derive(Clone, Debug)]
pub struct MetricsSnapshot {
    version: String,
    server_state: &'static str,
    peer_state: Option<String>,
    observer_master_id: Option<i64>,
    ensemble_identity: Option<u64>,
    differing_settings: Vec<String>,
    gauges: Gauges,
    traffic: TrafficStats,
    metrics: Metrics,
}

impl MetricsSnapshot {
    /// A view of the metrics by name.
    #[must_use]
    pub fn view(&self) -> MetricsReport<'_> {
        let lines = ServerInfoLines {
            version: &self.version,
            server_state: self.server_state,
            peer_state: self.peer_state.as_deref(),
            observer_master_id: self.observer_master_id,
            ensemble_identity: self.ensemble_identity,
            differing_settings: &self.differing_settings,
        };
        let MetricsSnapshot { gauges, traffic, metrics, .. } = self;
        MetricsReport { identity: lines, gauges, traffic, metrics }
    }
}

impl ServerView {
    /// Copies all metrics. Each lock is held only while one thread's counters are copied.
    #[must_use]
    pub fn metrics_snapshot(&self) -> MetricsSnapshot {
        let counters = self.service.counters();
        let ThreadCounters { traffic, mut metrics, auth_failures, proposal_sizes, ring, .. } =
            counters;
        metrics.counters.digest_mismatches_count = self.service.shared.tree().digest_mismatches();
        let differing = self.role_status.as_ref().and_then(|status| status.differing_settings());
        let gauges = Gauges {
            differing_settings_count: (differing.as_ref())
                .map(|names| i64::try_from(names.len()).unwrap_or(i64::MAX)),
            auth_failed_count: i64::try_from(auth_failures).unwrap_or(i64::MAX),
            non_mtls_local_conn_count: counters.local_plaintext_connections,
            non_mtls_remote_conn_count: counters.remote_plaintext_connections,
            leader: self.leader_gauges(proposal_sizes),
            quorum_size: self.voter_count(),
            ring,
            alarms: Some(self.service.published.alarms.gauges()),
            synced_observers: self.synced_observers(),
            ..self.gauges()
        };
        MetricsSnapshot {
            version: self.service.settings.version.clone(),
            server_state: self.mode.map_or("looking", ServerMode::name),
            peer_state: self.peer_state(),
            observer_master_id: self.observer_master_id(),
            ensemble_identity: self.role_status.as_ref().and_then(|status| status.ensemble_id()),
            differing_settings: differing.unwrap_or_default(),
            gauges,
            traffic,
            metrics,
        }
    }

    fn gauges(&self) -> Gauges {
        let count = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        let watches = lock(&self.service.shared.watches).total_usage();
        let (open, max) = environment::file_descriptors();
        let local_sessions = self.local_sessions_count();
        let [client_expiry, quorum_expiry] = self.certificate_expiries();
        let handshakes = self.service.handshakes.as_ref().map_or(0, |it| it.in_progress());
        let tree = self.service.shared.tree();
        Gauges {
            num_alive_connections: count(self.service.limits.open_connections()),
            outstanding_requests: count(self.service.inbox.outstanding_requests()),
            connection_drop_probability: self.service.limits.drop_probability(),
            outstanding_tls_handshake: count(handshakes),
            // The iterator knows its length, so this does not visit the sessions.
            global_sessions: count(tree.sessions().size_hint().0),
            local_sessions,
            znode_count: count(tree.node_count()),
            watch_count: count(watches.count),
            watch_memory_bytes: Some(count(watches.bytes)),
            connection_buffer_bytes: Some(count(self.service.shared.buffers.bytes())),
            in_flight_write_bytes: Some(count(self.service.inbox.in_flight_bytes())),
            client_limit_refusals: Some(self.service.published.limit_log.total().cast_signed()),
            ephemerals_count: count(tree.ephemerals_count()),
            approximate_data_size: i64::try_from(tree.approximate_data_size()).unwrap_or(i64::MAX),
            tree_bytes: Some(count(tree.memory())),
            max_tree_bytes: Some(count(self.service.published.tree_limit.load(Ordering::Relaxed))),
            uptime: self.uptime_ms(),
            open_file_descriptor_count: open,
            max_file_descriptor_count: max,
            client_cert_expiry_timestamp_seconds: client_expiry,
            quorum_cert_expiry_timestamp_seconds: quorum_expiry,
            last_backup_timestamp_seconds: Some(
                self.service.published.last_backup.load(std::sync::atomic::Ordering::Relaxed),
            )
            .filter(|at| *at > 0),
            // Clients can set any number of quotas, on any paths.
            quotas: (tree.quotas().take(metrics::KEYS_MAX).map(|quota| quota_gauges(&quota)))
                .filter(|quota| quota.namespace.len() <= metrics::KEY_BYTES_MAX)
                .collect(),
            ..Gauges::default()
        }
    }
}

fn quota_gauges(quota: &tree::Quota) -> QuotaGauges {
    // If both limits are set, the hard limit is reported.
    let limit = |hard: i64, soft: i64| if hard >= 0 { hard } else { soft };
    QuotaGauges {
        namespace: quota.path.trim_start_matches('/').split('/').next().unwrap_or("").to_owned(),
        count_limit: limit(quota.limits.count_hard, quota.limits.count),
        bytes_limit: limit(quota.limits.bytes_hard, quota.limits.bytes),
        count_usage: quota.usage.count,
        bytes_usage: quota.usage.bytes,
    }
}
