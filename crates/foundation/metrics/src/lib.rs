//! Counters, gauges and summaries of one server, and their output for `mntr` and Prometheus.
//!
//! All metrics are plain, non-atomic fields. Each thread or connection records into its own block
//! ([`Metrics`], [`TrafficStats`]), and the blocks are merged when metrics are requested.
//!
//! Names, kinds and formats are those of ZooKeeper 3.9.5's default provider. Metrics of components
//! that this server does not have are marked `absent` in the tables. They are always reported as
//! zero, as on an idle Java server, so that dashboards do not break.
//!
//! # Invariants
//!
//! - There is no global state, so one simulation can run many servers.
//! - No metric name is declared twice.

mod distribution;
mod gauges;
mod number;
mod prometheus;
mod sets;
mod summary;
mod table;
mod traffic;
mod view;

pub use distribution::Distribution;
pub use gauges::{AlarmGauges, Gauges, LeaderGauges, QuotaGauges, TotemRingGauges};
pub use number::java_double;
pub use prometheus::prometheus;
pub use sets::{KEY_BYTES_MAX, KEYS_MAX, KeyedMetrics, MetricByKey};
pub use summary::Summary;
pub use table::{
    Counters, Distributions, MetricDeclaration, MetricKind, Metrics, Summaries, declared,
};
pub use traffic::{SizeStats, TrafficStats};
pub use view::{MetricValue, MetricsReport, ServerInfoLines, mntr};
