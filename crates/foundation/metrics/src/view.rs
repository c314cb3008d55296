//! All metrics of a server as names and values, and as the text of `mntr`.

use std::fmt;

use crate::{Distribution, Gauges, Metrics, Summary, TrafficStats, java_double};

/// The descriptive lines that precede the metrics, such as version and state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServerInfoLines<'a> {
    /// The full version, as `srvr` shows it.
    pub version: &'a str,
    /// `standalone`, `leader`, `follower`, `observer`, `read-only`, or `looking` while not serving.
    pub server_state: &'a str,
    /// The state and phase of an ensemble member, such as `following - broadcast`.
    pub peer_state: Option<&'a str>,
    /// The id of the server that an observer follows.
    pub observer_master_id: Option<i64>,
    /// The identity of the ensemble.
    pub ensemble_identity: Option<u64>,
    /// The names of the settings in which connected members differ from this one.
    pub differing_settings: &'a [String],
}

/// Everything that a metrics page shows.
#[derive(Clone, Copy, Debug)]
pub struct MetricsReport<'a> {
    /// The descriptive lines that precede the metrics.
    pub identity: ServerInfoLines<'a>,
    /// Current values, sampled on request.
    pub gauges: &'a Gauges,
    /// Packets and latencies, merged over all connections.
    pub traffic: &'a TrafficStats,
    /// The recorded metrics, merged over all threads.
    pub metrics: &'a Metrics,
}

/// The value of one metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum MetricValue<'a> {
    /// A string.
    Text(&'a str),
    /// An integer.
    Integer(i64),
    /// A number that is always shown with decimals.
    Decimal(f64),
}

impl From<i64> for MetricValue<'_> {
    fn from(value: i64) -> Self {
        MetricValue::Integer(value)
    }
}

impl From<u64> for MetricValue<'_> {
    fn from(value: u64) -> Self {
        MetricValue::Integer(i64::try_from(value).unwrap_or(i64::MAX))
    }
}

impl From<f64> for MetricValue<'_> {
    fn from(value: f64) -> Self {
        MetricValue::Decimal(value)
    }
}

impl fmt::Display for MetricValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MetricValue::Text(text) => f.write_str(text),
            MetricValue::Integer(number) => number.fmt(f),
            MetricValue::Decimal(number) => f.write_str(&java_double(*number)),
        }
    }
}

impl MetricsReport<'_> {
    /// Visits every metric by its name without `zk_`, in this order: identity, gauges, counters,
    /// summaries, keyed sets.
    pub fn each(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
        self.identity.visit_zookeepers_lines(visit);
        self.identity.visit_own_lines_as_text(visit);
        self.visit_measurements(visit);
    }

    fn visit_measurements(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
        self.gauges.for_each(visit);
        visit_traffic(self.traffic, visit);
        let metrics = self.metrics;
        metrics.counters.each(&mut |row, value| visit(row.name, (*value).into()));
        for (key, value) in metrics.sets.quota_exceeded_error_per_namespace.iter() {
            visit(&format!("{key}_quota_exceeded_error_per_namespace"), (*value).into());
        }
        metrics.summaries.each(&mut |row, value| visit_summary(row.name, value.summary(), visit));
        metrics.distributions.each(&mut |row, value| visit_distribution(row.name, value, visit));
        visit_keyed_metrics(metrics, visit);
    }
}

impl ServerInfoLines<'_> {
    fn visit_zookeepers_lines(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
        visit("version", MetricValue::Text(self.version));
        visit("server_state", MetricValue::Text(self.server_state));
        if let Some(state) = self.peer_state {
            visit("peer_state", MetricValue::Text(state));
        }
        if let Some(id) = self.observer_master_id {
            visit("observer_master_id", id.into());
        }
    }

    fn visit_own_lines_as_text(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
        if let Some(identity) = self.ensemble_identity {
            visit("ensemble_identity", MetricValue::Text(&format!("{identity:016x}")));
        }
        if !self.differing_settings.is_empty() {
            visit("differing_settings", MetricValue::Text(&self.differing_settings.join(",")));
        }
    }

    /// Monitoring agents take every value whose name they do not know for a number. Telegraf also
    /// fails on a name with a label, and takes an integer beyond 63 bits for another type.
    fn visit_own_lines_as_numbers(&self, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
        if let Some(identity) = self.ensemble_identity {
            visit("ensemble_identity", identity.cast_signed().into());
        }
        if !self.differing_settings.is_empty() {
            visit("differing_settings", (self.differing_settings.len() as u64).into());
        }
        for setting in self.differing_settings {
            let setting = setting.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            visit(&format!("differing_settings_{setting}"), MetricValue::Integer(1));
        }
    }
}

/// Renders the output of `mntr`.
#[must_use]
pub fn mntr(report: &MetricsReport<'_>) -> String {
    let mut text = String::with_capacity(LINES_SIZE);
    let mut add_line =
        |name: &str, value: MetricValue<'_>| text.push_str(&format!("zk_{name}\t{value}\n"));
    report.identity.visit_zookeepers_lines(&mut add_line);
    report.identity.visit_own_lines_as_numbers(&mut add_line);
    report.visit_measurements(&mut add_line);
    text
}

/// The initial capacity of the output: about 500 lines of 40 bytes.
const LINES_SIZE: usize = 20 << 10;

pub(crate) fn visit_traffic(traffic: &TrafficStats, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
    visit("avg_latency", traffic.latency.average().into());
    visit("min_latency", traffic.latency.min().into());
    visit("max_latency", traffic.latency.max().into());
    visit("packets_received", traffic.packets_received.into());
    visit("packets_sent", traffic.packets_sent.into());
    visit("last_client_response_size", traffic.response_sizes.last.into());
    visit("min_client_response_size", traffic.response_sizes.min.into());
    visit("max_client_response_size", traffic.response_sizes.max.into());
}

fn visit_summary(name: &str, summary: &Summary, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
    visit(&format!("avg_{name}"), summary.average().into());
    visit(&format!("min_{name}"), summary.min().into());
    visit(&format!("max_{name}"), summary.max().into());
    visit(&format!("cnt_{name}"), summary.count().into());
    visit(&format!("sum_{name}"), summary.sum().into());
}

fn visit_distribution(
    name: &str,
    value: &Distribution,
    visit: &mut dyn FnMut(&str, MetricValue<'_>),
) {
    visit_summary(name, value.summary(), visit);
    for (prefix, quantile) in [("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999)] {
        visit(&format!("{prefix}_{name}"), value.quantile(quantile).into());
    }
}

fn visit_keyed_metrics(metrics: &Metrics, visit: &mut dyn FnMut(&str, MetricValue<'_>)) {
    let keyed_metrics = &metrics.sets;
    for (name, set) in [
        ("read_per_namespace", &keyed_metrics.read_per_namespace),
        ("write_per_namespace", &keyed_metrics.write_per_namespace),
        ("learner_handler_qp_size", &keyed_metrics.learner_handler_qp_size),
    ] {
        for (key, summary) in set.iter() {
            visit_summary(&format!("{key}_{name}"), summary, visit);
        }
    }
    for (name, set) in [
        ("learner_handler_qp_time_ms", &keyed_metrics.learner_handler_qp_time_ms),
        ("ack_latency", &keyed_metrics.ack_latency),
    ] {
        for (key, distribution) in set.iter() {
            visit_distribution(&format!("{key}_{name}"), distribution, visit);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{MetricsReport, ServerInfoLines, mntr};
    use crate::{
        Gauges, LeaderGauges, Metrics, QuotaGauges, TotemRingGauges, TrafficStats, declared,
    };

    fn identity() -> ServerInfoLines<'static> {
        ServerInfoLines {
            version: "3.9.5-x",
            server_state: "standalone",
            ..ServerInfoLines::default()
        }
    }

    fn lines(gauges: &Gauges, traffic: &TrafficStats, metrics: &Metrics) -> Vec<String> {
        let text = mntr(&MetricsReport { identity: identity(), gauges, traffic, metrics });
        text.lines().map(str::to_owned).collect()
    }

    fn idle() -> Vec<String> {
        lines(&Gauges::default(), &TrafficStats::default(), &Metrics::default())
    }

    #[test]
    fn the_keys_are_those_of_an_idle_java_server() {
        let keys: BTreeSet<String> =
            idle().iter().map(|line| line.split('\t').next().unwrap().to_owned()).collect();
        let javas: BTreeSet<String> =
            include_str!("../testdata/mntr-keys-3.9.5.txt").lines().map(str::to_owned).collect();
        assert_eq!(javas.difference(&keys).collect::<Vec<_>>(), Vec::<&String>::new());
        assert_eq!(keys.difference(&javas).collect::<Vec<_>>(), Vec::<&String>::new());
        assert_eq!(idle().len(), keys.len());
    }

    #[test]
    fn every_declared_name_is_shown() {
        let gauges = Gauges {
            tree_bytes: Some(0),
            max_tree_bytes: Some(0),
            quorum_size: Some(3),
            leader: Some(LeaderGauges::default()),
            ring: Some(TotemRingGauges::default()),
            alarms: Some(crate::AlarmGauges::default()),
            differing_settings_count: Some(0),
            watch_memory_bytes: Some(0),
            connection_buffer_bytes: Some(0),
            in_flight_write_bytes: Some(0),
            client_limit_refusals: Some(0),
            client_cert_expiry_timestamp_seconds: Some(0),
            quorum_cert_expiry_timestamp_seconds: Some(0),
            last_backup_timestamp_seconds: Some(0),
            ..Gauges::default()
        };
        let shown = lines(&gauges, &TrafficStats::default(), &Metrics::default()).join("\n");
        for row in declared() {
            assert!(shown.contains(&format!("_{}\t", row.name)), "{row:?}");
            assert!(!row.help.is_empty());
        }
    }

    #[test]
    fn values_are_formatted_as_javas() {
        let mut traffic = TrafficStats::default();
        for latency in [0, 6, 1] {
            traffic.latency.record(latency);
        }
        traffic.response_sizes.record(98);
        let mut metrics = Metrics::default();
        metrics.counters.watch_bytes += 32;
        metrics.summaries.fsynctime.record(3);
        for latency in [1, 1, 2] {
            metrics.distributions.readlatency.record(latency);
        }
        metrics.sets.read_per_namespace.of("a").unwrap().record(76);
        metrics.sets.ack_latency.of("2").unwrap().record(5);
        *metrics.sets.quota_exceeded_error_per_namespace.of("q").unwrap() += 1;
        let shown = lines(&Gauges::default(), &traffic, &metrics);
        assert_eq!(shown[..2], ["zk_version\t3.9.5-x", "zk_server_state\tstandalone"]);
        for line in [
            "zk_connection_drop_probability\t0.0",
            "zk_avg_latency\t2.3333",
            "zk_last_client_response_size\t98",
            "zk_watch_bytes\t32",
            "zk_avg_fsynctime\t3.0",
            "zk_avg_readlatency\t1.3333",
            "zk_cnt_readlatency\t3",
            "zk_p50_readlatency\t1",
            "zk_p999_readlatency\t2",
            "zk_sum_a_read_per_namespace\t76",
            "zk_p95_2_ack_latency\t5",
            "zk_q_quota_exceeded_error_per_namespace\t1",
        ] {
            assert!(shown.iter().any(|shown| shown == line), "{line}");
        }
        assert!(idle().contains(&"zk_last_client_response_size\t-1".to_owned()));
    }

    #[test]
    fn members_and_leaders_report_additional_metrics() {
        let lines = ServerInfoLines {
            peer_state: Some("leading - broadcast"),
            observer_master_id: Some(3),
            ..identity()
        };
        let gauges = Gauges {
            quorum_size: Some(3),
            leader: Some(LeaderGauges { learners: 2, ..LeaderGauges::default() }),
            ring: Some(TotemRingGauges { tokens_lost: 5, ..TotemRingGauges::default() }),
            quotas: vec![QuotaGauges {
                namespace: "q".to_owned(),
                count_limit: 7,
                ..QuotaGauges::default()
            }],
            ..Gauges::default()
        };
        let (traffic, metrics) = (TrafficStats::default(), Metrics::default());
        let text = mntr(&MetricsReport {
            identity: lines,
            gauges: &gauges,
            traffic: &traffic,
            metrics: &metrics,
        });
        for line in [
            "zk_peer_state\tleading - broadcast\n",
            "zk_observer_master_id\t3\n",
            "zk_quorum_size\t3\n",
            "zk_learners\t2\n",
            "zk_max_proposal_size\t-1\n",
            "zk_ring_tokens_lost\t5\n",
            "zk_q_quota_count_limit_per_namespace\t7\n",
        ] {
            assert!(text.contains(line), "{line}");
        }
    }

    #[test]
    fn mntr_has_text_only_where_zookeeper_has_and_the_admin_server_keeps_its_text() {
        let report = MetricsReport {
            identity: ServerInfoLines {
                peer_state: Some("leading - broadcast"),
                ensemble_identity: Some(0xffff_ffff_ffff_ff00),
                differing_settings: &["jute.maxbuffer".to_owned(), "syncLimit".to_owned()],
                ..identity()
            },
            gauges: &Gauges::default(),
            traffic: &TrafficStats::default(),
            metrics: &Metrics::default(),
        };
        let text = mntr(&report);
        let mut names_with_text = Vec::new();
        for line in text.lines() {
            let (name, value) = line.split_once('\t').unwrap();
            assert!(name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'), "{name}");
            if value.parse::<f64>().is_err() {
                names_with_text.push(name);
            }
        }
        assert_eq!(names_with_text, ["zk_version", "zk_server_state", "zk_peer_state"]);
        let own_lines = "zk_ensemble_identity\t-256\nzk_differing_settings\t2\n\
            zk_differing_settings_jute_maxbuffer\t1\nzk_differing_settings_syncLimit\t1\n";
        assert!(text.contains(own_lines), "{text}");

        let mut fields = Vec::new();
        report.each(&mut |name, value| fields.push(format!("{name}={value}")));
        assert_eq!(
            fields[3..5],
            ["ensemble_identity=ffffffffffffff00", "differing_settings=jute.maxbuffer,syncLimit"]
        );
    }

    #[test]
    fn blocks_merge() {
        let mut one = Metrics::default();
        one.counters.watch_bytes = 1;
        one.summaries.fsynctime.record(1);
        one.distributions.readlatency.record(1);
        let mut both = one.clone();
        both.merge(&one);
        assert_eq!(both.counters.watch_bytes, 2);
        assert_eq!(both.summaries.fsynctime.summary().count(), 2);
        assert_eq!(both.distributions.readlatency.summary().count(), 2);
    }
}
