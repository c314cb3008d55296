//! The metrics under the names that Prometheus's JMX exporter gives ZooKeeper's MBeans.
//!
//! The names depend on the exporter's rules. Most sites use those of its own example, Strimzi's or
//! Confluent's, which differ mainly in their spelling. So each attribute appears twice: as in the
//! example, and in lower case with the labels of all three.

use member_status::{ConfResponse, ServerDataSource, ServerMode};
use metrics::MetricsReport;
use server::ServerView;
use std::collections::BTreeMap;
use std::fmt::{Display, Write};
use wire::quorum::PeerStatus;

/// Renders the attributes. As in ZooKeeper, a member without a quorum has only those of its
/// ensemble and of its replicas.
pub(super) fn jmx_exporter_metrics(view: &ServerView, report: &MetricsReport<'_>) -> String {
    let mut page = Page::default();
    let conf = view.conf();
    if let Some(status) = view.ensemble_status() {
        add_ensemble(&mut page, &conf, status);
    }
    if let Some(mode) = view.mode() {
        let labels = match member_type(mode) {
            Some(member_type) => Labels::of_serving_member(conf.server_id, member_type),
            None => Labels::default(),
        };
        add_traffic(&mut page, &labels, report);
        add_settings(&mut page, &labels, &conf);
        add_tree(&mut page, &labels, report, mode);
        page.gauge("JuteMaxBufferSize", &labels, view.config().limits.frame_size_max_bytes);
        page.gauge("DataDirSize", &labels, conf.sizes.data);
        page.gauge("LogDirSize", &labels, conf.sizes.log);
        page.gauge("FsyncThresholdExceedCount", &labels, view.slow_sync_count());
    }
    page.render()
}

/// The name of the MBean of a serving member.
fn member_type(mode: ServerMode) -> Option<&'static str> {
    match mode {
        ServerMode::Standalone => None,
        ServerMode::Leader => Some("Leader"),
        ServerMode::Follower => Some("Follower"),
        ServerMode::Observer => Some("Observer"),
        ServerMode::ReadOnly => Some("ReadOnlyServer"),
    }
}

fn add_ensemble(page: &mut Page, conf: &ConfResponse, status: &PeerStatus) {
    let voters = status.configuration.voters().count();
    page.gauge("QuorumSize", &Labels::default(), voters);
    let confluent_label = format!("server_id=\"{}\"", conf.server_id);
    page.add("zookeeper_status_quorumsize", "gauge", &confluent_label, &voters);
    for server in status.configuration.servers() {
        let id = server.id().cast_unsigned();
        let is_leader = status.leader.is_some_and(|leader| leader.0 == id);
        page.gauge("Leader", &Labels::of_replica(id), u8::from(is_leader));
    }
    let own = Labels::of_replica(conf.server_id);
    let is_listed = status.configuration.server(conf.server_id.cast_signed()).is_some();
    page.gauge("PartOfEnsemble", &own, u8::from(is_listed));
    add_settings(page, &own, conf);
    if let Some(member) = &conf.member {
        for labels in [&Labels::default(), &own] {
            page.gauge("InitLimit", labels, member.init_limit);
            page.gauge("SyncLimit", labels, member.sync_limit);
        }
    }
}

fn add_settings(page: &mut Page, labels: &Labels, conf: &ConfResponse) {
    page.gauge("TickTime", labels, conf.tick_time_ms);
    page.gauge("MaxClientCnxnsPerHost", labels, conf.max_client_connections);
    page.gauge("MinSessionTimeout", labels, conf.min_session_timeout_ms);
    page.gauge("MaxSessionTimeout", labels, conf.max_session_timeout_ms);
}

fn add_traffic(page: &mut Page, labels: &Labels, report: &MetricsReport<'_>) {
    let MetricsReport { gauges, traffic, .. } = report;
    page.gauge("NumAliveConnections", labels, gauges.num_alive_connections);
    page.gauge("OutstandingRequests", labels, gauges.outstanding_requests);
    page.gauge("AuthFailedCount", labels, gauges.auth_failed_count);
    page.gauge("NonMTLSLocalConnCount", labels, gauges.non_mtls_local_conn_count);
    page.gauge("NonMTLSRemoteConnCount", labels, gauges.non_mtls_remote_conn_count);
    page.gauge("MinRequestLatency", labels, traffic.latency.min());
    page.gauge("AvgRequestLatency", labels, traffic.latency.average());
    page.gauge("MaxRequestLatency", labels, traffic.latency.max());
    page.counter("PacketsReceived", labels, traffic.packets_received);
    page.counter("PacketsSent", labels, traffic.packets_sent);
    page.gauge("LastClientResponseSize", labels, traffic.response_sizes.last);
    page.gauge("MinClientResponseSize", labels, traffic.response_sizes.min);
    page.gauge("MaxClientResponseSize", labels, traffic.response_sizes.max);
    if let Some(leader) = &gauges.leader {
        page.gauge("LastProposalSize", labels, leader.proposal_sizes.last);
        page.gauge("MinProposalSize", labels, leader.proposal_sizes.min);
        page.gauge("MaxProposalSize", labels, leader.proposal_sizes.max);
    }
}

fn add_tree(page: &mut Page, labels: &Labels, report: &MetricsReport<'_>, mode: ServerMode) {
    page.gauge("InMemoryDataTree_NodeCount", labels, report.gauges.znode_count);
    page.gauge("InMemoryDataTree_WatchCount", labels, report.gauges.watch_count);
    // The exporter's example omits the MBean's name on a standalone server.
    if mode == ServerMode::Standalone {
        page.gauge("NodeCount", labels, report.gauges.znode_count);
        page.gauge("WatchCount", labels, report.gauges.watch_count);
    }
}

/// The labels of an MBean's series, in Prometheus's syntax.
#[derive(Default)]
struct Labels {
    mixed_case: String,
    lower_case: String,
}

impl Labels {
    fn of_replica(id: u64) -> Labels {
        Labels {
            mixed_case: format!("replicaId=\"{id}\""),
            lower_case: format!("replicaId=\"{id}\",replicaid=\"{id}\",server_id=\"{id}\""),
        }
    }

    fn of_serving_member(id: u64, role: &str) -> Labels {
        let Labels { mixed_case, lower_case } = Labels::of_replica(id);
        Labels {
            mixed_case: format!("{mixed_case},memberType=\"{role}\""),
            lower_case: format!(
                "{lower_case},memberType=\"{role}\",membertype=\"{role}\",member_type=\"{role}\",\
                 server_name=\"ReplicatedServer_id{id}\""
            ),
        }
    }
}

/// The lines of each metric. Prometheus's format wants all series of a name in one place.
#[derive(Default)]
struct Page(BTreeMap<String, String>);

impl Page {
    fn gauge(&mut self, attribute: &str, labels: &Labels, value: impl Display) {
        self.add_both_spellings(attribute, "gauge", labels, &value);
    }

    /// Newer exporters append `_total` to the name of a counter.
    fn counter(&mut self, attribute: &str, labels: &Labels, value: u64) {
        self.add_both_spellings(attribute, "counter", labels, &value);
        self.add_both_spellings(&format!("{attribute}_total"), "counter", labels, &value);
    }

    fn add_both_spellings(&mut self, name: &str, kind: &str, labels: &Labels, value: &dyn Display) {
        let name = format!("zookeeper_{name}");
        self.add(&name, kind, &labels.mixed_case, value);
        self.add(&name.to_lowercase(), kind, &labels.lower_case, value);
    }

    fn add(&mut self, name: &str, kind: &str, labels: &str, value: &dyn Display) {
        let header = || format!("# TYPE {name} {kind}\n");
        let lines = self.0.entry(name.to_owned()).or_insert_with(header);
        // Writing to a string cannot fail.
        let _ = if labels.is_empty() {
            writeln!(lines, "{name} {value}")
        } else {
            writeln!(lines, "{name}{{{labels}}} {value}")
        };
    }

    fn render(self) -> String {
        self.0.into_values().collect()
    }
}
