//! Compares two servers that were measured alternately (A B A B), as ratios with their spread.

use crate::report::outcome::MeasurementResult;
use crate::report::text::{format_count, format_duration};
use serde::Serialize;
use std::fmt::Write;

/// The results of one workload on two servers.
#[derive(Clone, Debug, Serialize)]
pub struct Comparison {
    /// The workload's name.
    pub workload: String,
    /// The ratio A/B of throughput.
    pub throughput: Ratio,
    /// The ratio A/B of median latency.
    pub p50: Ratio,
    /// The ratio A/B of 99th percentile latency.
    pub p99: Ratio,
    /// The ratio A/B of 99.9th percentile latency.
    pub p999: Ratio,
    /// The ratio A/B of server CPU time per operation; `None` unless pids were given for both.
    pub server_cpu: Option<Ratio>,
    /// The ratio A/B of resident memory; `None` unless pids were given for both.
    pub resident: Option<Ratio>,
    /// The results of each round on A.
    pub a: Vec<MeasurementResult>,
    /// The results of each round on B.
    pub b: Vec<MeasurementResult>,
}

/// The ratio of two servers' values over several rounds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Ratio {
    /// The ratio of the means.
    pub mean: f64,
    /// The smallest ratio in a single round.
    pub min: f64,
    /// The largest ratio in a single round.
    pub max: f64,
}

impl Ratio {
    /// Computes the ratios of `a` to `b`, round by round.
    #[must_use]
    pub fn of(a: &[f64], b: &[f64]) -> Ratio {
        let rounds = a.iter().zip(b).map(|(a, b)| a / b);
        Ratio {
            mean: a.iter().sum::<f64>() / b.iter().sum::<f64>(),
            min: rounds.clone().fold(f64::INFINITY, f64::min),
            max: rounds.fold(f64::NEG_INFINITY, f64::max),
        }
    }
}

impl Comparison {
    /// Compares the rounds of two servers.
    ///
    /// # Panics
    /// If the numbers of rounds differ.
    #[must_use]
    pub fn of(workload: &str, a: Vec<MeasurementResult>, b: Vec<MeasurementResult>) -> Comparison {
        assert_eq!(a.len(), b.len(), "rounds come in pairs");
        let ratio = |f: &dyn Fn(&MeasurementResult) -> f64| {
            let values = |side: &[MeasurementResult]| side.iter().map(f).collect::<Vec<_>>();
            Ratio::of(&values(&a), &values(&b))
        };
        let has_pids = a.iter().chain(&b).all(|result| !result.servers.is_empty());
        let cpu = |result: &MeasurementResult| result.server_cpu_s_per_million.unwrap_or_default();
        let resident =
            |result: &MeasurementResult| result.resident_bytes().unwrap_or_default() as f64;
        Comparison {
            workload: workload.to_owned(),
            throughput: ratio(&|result| result.operations_per_s),
            p50: ratio(&|result| result.latency[0].p50_us),
            p99: ratio(&|result| result.latency[0].p99_us),
            p999: ratio(&|result| result.latency[0].p999_us),
            server_cpu: has_pids.then(|| ratio(&cpu)),
            resident: has_pids.then(|| ratio(&resident)),
            a,
            b,
        }
    }
}

/// Formats the results of one server, with a row for each workload.
#[must_use]
pub fn results_table(rows: &[(String, Vec<MeasurementResult>)]) -> String {
    let head =
        ["workload", "per s", "p50", "p99", "p99.9", "errors", "CPU/M", "client CPU/M", "MiB"];
    let rows = rows.iter().map(|(name, results)| row_cells(name, results));
    align_columns(std::iter::once(head.map(str::to_owned).to_vec()).chain(rows).collect())
}

fn row_cells(name: &str, results: &[MeasurementResult]) -> Vec<String> {
    let mean = |f: &dyn Fn(&MeasurementResult) -> f64| {
        results.iter().map(f).sum::<f64>() / results.len().max(1) as f64
    };
    let has_pids = results.iter().all(|result| !result.servers.is_empty());
    let cost = |text: String| if has_pids { text } else { "-".to_owned() };
    let errors: u64 = results.iter().map(|o| o.error_count() + o.connections_lost).sum();
    vec![
        name.to_owned(),
        format_count(mean(&|o| o.operations_per_s)),
        format_duration(mean(&|o| o.latency[0].p50_us)),
        format_duration(mean(&|o| o.latency[0].p99_us)),
        format_duration(mean(&|o| o.latency[0].p999_us)),
        format_count(errors as f64),
        cost(format!("{:.2} s", mean(&|o| o.server_cpu_s_per_million.unwrap_or_default()))),
        format!("{:.2} s", mean(&|o| o.client_cpu_s_per_million)),
        cost(format!(
            "{:.0}",
            mean(&|o| o.resident_bytes().unwrap_or_default() as f64) / f64::from(1 << 20)
        )),
    ]
}

/// Formats the ratios A/B, each with its spread over the rounds.
#[must_use]
pub fn ratios_table(comparisons: &[Comparison]) -> String {
    let head = [
        "workload",
        "A per s",
        "B per s",
        "A/B",
        "p50 A/B",
        "p99 A/B",
        "p99.9 A/B",
        "CPU/op A/B",
        "RSS A/B",
    ];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for comparison in comparisons {
        let mean = |side: &[MeasurementResult]| {
            side.iter().map(|o| o.operations_per_s).sum::<f64>() / side.len().max(1) as f64
        };
        rows.push(vec![
            comparison.workload.clone(),
            format_count(mean(&comparison.a)),
            format_count(mean(&comparison.b)),
            format_ratio(Some(comparison.throughput)),
            format_ratio(Some(comparison.p50)),
            format_ratio(Some(comparison.p99)),
            format_ratio(Some(comparison.p999)),
            format_ratio(comparison.server_cpu),
            format_ratio(comparison.resident),
        ]);
    }
    align_columns(rows)
}

fn format_ratio(ratio: Option<Ratio>) -> String {
    ratio.map_or("-".to_owned(), |r| format!("{:.2} ({:.2}..{:.2})", r.mean, r.min, r.max))
}

/// Left-aligns the first column, and right-aligns the others. `tabwriter` has one alignment for all
/// columns.
fn align_columns(rows: Vec<Vec<String>>) -> String {
    let columns = rows.first().map_or(0, Vec::len);
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns).map(width).collect();
    let mut text = String::new();
    for row in &rows {
        write!(text, "{:<1$}", row[0], widths[0]).expect("a string takes everything");
        for (cell, width) in row.iter().zip(&widths).skip(1) {
            write!(text, "  {cell:>width$}").expect("a string takes everything");
        }
        text.push('\n');
    }
    text
}
