//! Writes the summary of a measurement as text, and formats numbers.

use crate::report::outcome::MeasurementResult;
use std::fmt::Write;

/// The summary of a measurement, in a few lines.
#[must_use]
pub fn summary(result: &MeasurementResult) -> String {
    let load = &result.load;
    let pace = match load.rate {
        Some(rate) => format!("{} per s", format_count(rate)),
        None => format!("window {}", load.window),
    };
    let mut text = format!(
        "{} on {}: {} connections, {pace}, {:.1} s\n  {}/s, {} operations, {} errors, {} connections lost\n",
        result.workload,
        result.target,
        load.connections,
        result.seconds,
        format_count(result.operations_per_s),
        format_count(result.operations as f64),
        format_count(result.error_count() as f64),
        result.connections_lost,
    );
    for latency in &result.latency {
        let columns = [
            ("p50", latency.p50_us),
            ("p90", latency.p90_us),
            ("p99", latency.p99_us),
            ("p99.9", latency.p999_us),
            ("p99.99", latency.p9999_us),
            ("max", latency.max_us),
            ("mean", latency.mean_us),
        ];
        let columns = columns.map(|(name, value)| format!("{name} {}", format_duration(value)));
        push_line(&mut text, &format!("{:<8} {}", latency.name, columns.join("  ")));
    }
    for (name, times) in &result.errors {
        push_line(&mut text, &format!("error {name}: {}", format_count(*times as f64)));
    }
    if let Some(why) = &result.last_error {
        push_line(&mut text, &format!("a connection was lost: {why}"));
    }
    push_line(
        &mut text,
        &format!(
            "CPU per million operations: client {:.2} s{}",
            result.client_cpu_s_per_million,
            result.server_cpu_s_per_million.map_or_default(|s| format!(", server {s:.2} s")),
        ),
    );
    for usage in &result.servers {
        let (now, peak) = (format_mib(usage.resident_bytes), format_mib(usage.resident_peak_bytes));
        push_line(&mut text, &format!("process {}: {now} resident, {peak} at its peak", usage.pid));
    }
    if let Some(size) = result.resident_bytes_per_session {
        push_line(&mut text, &format!("memory per session: {:.1} KiB", size / 1024.0));
    }
    text
}

fn push_line(text: &mut String, words: &str) {
    writeln!(text, "  {}", words.trim_end()).expect("a string takes everything");
}

/// Formats a number with thousands separators. A fractional number below 100 gets one decimal.
#[must_use]
pub fn format_count(number: f64) -> String {
    if number < 100.0 && number.fract() != 0.0 {
        return format!("{number:.1}");
    }
    let digits = format!("{number:.0}");
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a duration given in us, with three digits and a suitable unit.
#[must_use]
pub fn format_duration(us: f64) -> String {
    let (value, unit) = match us {
        us if us < 1e3 => (us, "us"),
        us if us < 1e6 => (us / 1e3, "ms"),
        us => (us / 1e6, "s"),
    };
    let decimals = match value {
        value if unit == "us" || value >= 100.0 => usize::from(value < 10.0 && value > 0.0),
        value if value >= 10.0 => 1,
        _ => 2,
    };
    format!("{value:.decimals$} {unit}")
}

/// Formats a size given in bytes as MiB.
#[must_use]
pub fn format_mib(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}
