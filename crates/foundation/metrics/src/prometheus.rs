//! All metrics in the Prometheus text format, version 0.0.4.
//!
//! Names, types and labels are those of ZooKeeper's provider. ZooKeeper 3.9 exports counters
//! without the suffix `_total`, and 3.10 exports them with the suffix. Dashboards exist for both
//! versions, so each counter is exported under both names. The quantiles of both versions are
//! exported too.
//!
//! Deviation: a quantile with no values is reported as 0. ZooKeeper reports NaN, which breaks sums.

use crate::gauges::OTHER_GAUGES;
use crate::view::visit_traffic;
use crate::{
    Distribution, Gauges, MetricDeclaration, MetricValue, Metrics, MetricsReport, Summary,
};
use std::collections::BTreeMap;
use std::fmt::{Display, Write};

/// Renders all metrics. Quantiles cover the values recorded since `earlier`, an older copy of the
/// metrics.
#[must_use]
pub fn prometheus(report: &MetricsReport<'_>, earlier: &Metrics) -> String {
    let mut writer =
        PrometheusWriter { text: String::with_capacity(PAGE_SIZE), gauges: gauge_help_texts() };
    report.gauges.for_each_unkeyed(&mut |name, value| writer.write_gauge(name, value));
    visit_traffic(report.traffic, &mut |name, value| writer.write_gauge(name, value));
    writer.write_quotas(report.gauges);
    let metrics = report.metrics;
    metrics.counters.each(&mut |row, value| writer.write_counter(row, *value));
    writer.write_exceeded_quotas(metrics);
    metrics.summaries.each_beside(&earlier.summaries, &mut |row, value, before| {
        writer.write_unkeyed_summary(row, value, before, &BASIC_QUANTILES);
    });
    metrics.distributions.each_beside(&earlier.distributions, &mut |row, value, before| {
        writer.write_unkeyed_summary(row, value, before, &ADVANCED_QUANTILES);
    });
    writer.write_keyed_summaries(metrics, earlier);
    writer.text
}

/// The single quantile of basic summaries.
const BASIC_QUANTILES: [f64; 1] = [0.5];
/// The quantiles of advanced summaries. ZooKeeper 3.9 reports the quantile 0.9, and ZooKeeper 3.10
/// reports the quantile 0.95.
const ADVANCED_QUANTILES: [f64; 4] = [0.5, 0.9, 0.95, 0.99];
/// The initial capacity of the output: about 1100 lines of 60 bytes.
const PAGE_SIZE: usize = 80 << 10;

/// The help text of each gauge, by name.
fn gauge_help_texts() -> BTreeMap<&'static str, &'static str> {
    Gauges::DECLARED.iter().chain(OTHER_GAUGES).map(|row| (row.name, row.help)).collect()
}

struct PrometheusWriter {
    text: String,
    gauges: BTreeMap<&'static str, &'static str>,
}

/// One series of a summary: its key, its totals, and its recent values if available.
type SummarySeries<'a> = (Option<&'a str>, &'a Summary, Option<&'a Distribution>);

impl PrometheusWriter {
    fn write_header(&mut self, name: &str, kind: &str, help: &str) {
        self.write_line(format_args!("# HELP {name} {help}\n# TYPE {name} {kind}"));
    }

    fn write_line(&mut self, line: impl Display) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.text, "{line}");
    }

    fn write_gauge(&mut self, name: &str, value: MetricValue<'_>) {
        let value = match value {
            MetricValue::Text(_) => return, // not numeric
            MetricValue::Integer(number) => number as f64,
            MetricValue::Decimal(number) => number,
        };
        self.write_header(name, "gauge", self.gauges.get(name).copied().unwrap_or_default());
        self.write_line(format_args!("{name} {value}"));
    }

    fn write_counter(&mut self, row: &MetricDeclaration, value: u64) {
        let MetricDeclaration { name, help, .. } = row;
        for name in [(*name).to_owned(), format!("{name}_total")] {
            self.write_header(&name, "counter", help);
            self.write_line(format_args!("{name} {value}"));
        }
    }

    fn write_quotas(&mut self, gauges: &Gauges) {
        let names = gauges.quotas.first().map(|quota| quota.values().map(|(name, _)| name));
        for (at, name) in names.into_iter().flatten().enumerate() {
            self.write_header(name, "gauge", "Quota of a namespace and its usage.");
            for quota in &gauges.quotas {
                let (_, value) = quota.values()[at];
                self.write_line(format_args!(
                    "{name}{{key=\"{}\"}} {value}",
                    escape_label_value(&quota.namespace)
                ));
            }
        }
    }

    fn write_exceeded_quotas(&mut self, metrics: &Metrics) {
        let set = &metrics.sets.quota_exceeded_error_per_namespace;
        if set.iter().next().is_none() {
            return;
        }
        for name in
            ["quota_exceeded_error_per_namespace", "quota_exceeded_error_per_namespace_total"]
        {
            self.write_header(name, "counter", "Writes that a quota refused, by namespace.");
            for (key, value) in set.iter() {
                self.write_line(format_args!(
                    "{name}{{key=\"{}\"}} {value}",
                    escape_label_value(key)
                ));
            }
        }
    }

    /// A summary without a key.
    fn write_unkeyed_summary(
        &mut self,
        row: &MetricDeclaration,
        all: &Distribution,
        before: &Distribution,
        q: &[f64],
    ) {
        let newer = all.since(before);
        self.write_summary(row.name, row.help, &[(None, all.summary(), Some(&newer))], q);
    }

    fn write_summary(
        &mut self,
        name: &str,
        help: &str,
        all: &[SummarySeries<'_>],
        quantiles: &[f64],
    ) {
        if all.is_empty() {
            return;
        }
        self.write_header(name, "summary", help);
        for (key, summary, newer) in all {
            let key = key.map(|key| format!("key=\"{}\"", escape_label_value(key)));
            for quantile in newer.iter().flat_map(|_| quantiles) {
                let value = newer.map_or(0, |newer| newer.quantile(*quantile));
                let key = key.as_ref().map_or_default(|key| format!("{key},"));
                self.write_line(format_args!("{name}{{{key}quantile=\"{quantile}\"}} {value}"));
            }
            let key = key.map_or_default(|key| format!("{{{key}}}"));
            self.write_line(format_args!("{name}_sum{key} {}", summary.sum()));
            self.write_line(format_args!("{name}_count{key} {}", summary.count()));
        }
    }

    /// Writes the keyed summaries. Per-namespace summaries do not store individual values, so they
    /// have no quantiles.
    fn write_keyed_summaries(&mut self, metrics: &Metrics, earlier: &Metrics) {
        let (keyed_metrics, before) = (&metrics.sets, &earlier.sets);
        for (name, help, set) in [
            ("read_per_namespace", "Bytes of each read.", &keyed_metrics.read_per_namespace),
            ("write_per_namespace", "Bytes of each write.", &keyed_metrics.write_per_namespace),
            ("learner_handler_qp_size", "Queued packets.", &keyed_metrics.learner_handler_qp_size),
        ] {
            let all: Vec<SummarySeries<'_>> =
                set.iter().map(|(key, summary)| (Some(key), summary, None)).collect();
            self.write_summary(name, help, &all, &BASIC_QUANTILES);
        }
        for (name, help, set, before) in [
            (
                "learner_handler_qp_time_ms",
                "Milliseconds that packets are queued for a learner.",
                &keyed_metrics.learner_handler_qp_time_ms,
                &before.learner_handler_qp_time_ms,
            ),
            (
                "ack_latency",
                "Milliseconds from a proposal to a voter's acknowledgement.",
                &keyed_metrics.ack_latency,
                &before.ack_latency,
            ),
        ] {
            let before: BTreeMap<&str, &Distribution> = before.iter().collect();
            let newer = |key: &str, now: &Distribution| match before.get(key) {
                Some(earlier) => now.since(earlier),
                None => now.clone(),
            };
            let newer: Vec<_> = set.iter().map(|(key, now)| (key, now, newer(key, now))).collect();
            let all: Vec<SummarySeries<'_>> = newer
                .iter()
                .map(|(key, now, newer)| (Some(*key), now.summary(), Some(newer)))
                .collect();
            self.write_summary(name, help, &all, &ADVANCED_QUANTILES);
        }
    }
}

/// Escapes a label value. Namespace names appear in labels, and clients can choose any name.
fn escape_label_value(key: &str) -> String {
    key.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::prometheus;
    use crate::{
        Gauges, LeaderGauges, Metrics, MetricsReport, QuotaGauges, ServerInfoLines, TrafficStats,
    };
    use std::collections::BTreeSet;

    fn page(gauges: &Gauges, metrics: &Metrics, earlier: &Metrics) -> String {
        let traffic = &TrafficStats::default();
        prometheus(
            &MetricsReport { identity: ServerInfoLines::default(), gauges, traffic, metrics },
            earlier,
        )
    }

    fn leading() -> Gauges {
        Gauges { quorum_size: Some(3), leader: Some(LeaderGauges::default()), ..Gauges::default() }
    }

    #[test]
    fn every_line_is_a_number_under_a_name_with_a_type() {
        let mut metrics = Metrics::default();
        metrics.sets.read_per_namespace.of("a\"b\\\n").unwrap().record(7);
        metrics.sets.ack_latency.of("2").unwrap().record(7);
        *metrics.sets.quota_exceeded_error_per_namespace.of("q").unwrap() += 1;
        let quotas = vec![QuotaGauges { namespace: "q".to_owned(), ..QuotaGauges::default() }];
        let page = page(&Gauges { quotas, ..leading() }, &metrics, &Metrics::default());
        let mut families = BTreeSet::new();
        let mut series = BTreeSet::new();
        let mut current = String::new();
        for line in page.lines() {
            if let Some(typed) = line.strip_prefix("# TYPE ") {
                current = typed.split(' ').next().unwrap().to_owned();
                assert!(families.insert(current.clone()), "{current} has two types");
            } else if !line.starts_with("# HELP ") {
                let (name, value) = line.rsplit_once(' ').unwrap();
                assert!(value.parse::<f64>().unwrap().is_finite(), "{line}");
                assert!(name.starts_with(&current), "{line} is no line of {current}");
                assert!(series.insert(name.to_owned()), "{name} is there twice");
            }
        }
        assert!(series.contains(r#"read_per_namespace_sum{key="a\"b\\\n"}"#), "{series:?}");
        assert!(series.contains(r#"ack_latency{key="2",quantile="0.99"}"#));
        assert!(series.contains(r#"quota_count_limit_per_namespace{key="q"}"#));
    }

    #[test]
    fn all_series_of_zookeepers_dashboard_are_exported() {
        let mut metrics = Metrics::default();
        metrics.sets.read_per_namespace.of("a").unwrap().record(7);
        metrics.sets.write_per_namespace.of("a").unwrap().record(7);
        metrics.sets.learner_handler_qp_size.of("2").unwrap().record(7);
        metrics.sets.ack_latency.of("2").unwrap().record(7);
        let page = page(&leading(), &metrics, &Metrics::default());
        let names: BTreeSet<&str> = page
            .lines()
            .filter(|line| !line.starts_with('#'))
            .map(|line| line.split(['{', ' ']).next().unwrap())
            .collect();
        let wanted = include_str!("../testdata/grafana-10465.txt").lines();
        let missing: Vec<&str> = wanted.filter(|name| !names.contains(name)).collect();
        assert_eq!(missing, Vec::<&str>::new());
    }

    #[test]
    fn quantiles_are_of_new_values_and_sums_of_all() {
        let mut metrics = Metrics::default();
        metrics.distributions.readlatency.record(100);
        metrics.summaries.fsynctime.record(50);
        let earlier = metrics.clone();
        let lines = |metrics: &Metrics| page(&Gauges::default(), metrics, &earlier);
        assert!(lines(&metrics).contains("\nreadlatency{quantile=\"0.99\"} 0\n"));
        metrics.distributions.readlatency.record(3);
        metrics.summaries.fsynctime.record(4);
        let page = lines(&metrics);
        for line in [
            "readlatency{quantile=\"0.5\"} 3",
            "readlatency{quantile=\"0.9\"} 3",
            "readlatency_sum 103",
            "readlatency_count 2",
            "fsynctime{quantile=\"0.5\"} 4",
            "fsynctime_sum 54",
            "# TYPE fsynctime summary",
            "commit_count 0",
            "commit_count_total 0",
        ] {
            assert!(page.lines().any(|other| other == line), "{line}");
        }
    }
}
