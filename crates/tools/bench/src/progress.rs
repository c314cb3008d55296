//! Shows the progress of a measurement in one terminal line.

use crate::report::outcome::IntervalResult;
use crate::report::text::{format_count, format_duration};
use indicatif::{ProgressBar, ProgressStyle};

/// A line on stderr that shows its message, if stderr is a terminal.
pub(crate) fn message_line() -> ProgressBar {
    let style = ProgressStyle::with_template("{msg}").expect("the template is valid");
    ProgressBar::no_length().with_style(style)
}

pub(crate) fn progress_line(title: &str, result: &IntervalResult) -> String {
    let errors =
        if result.errors == 0 { String::new() } else { format!("  {} errors", result.errors) };
    format!(
        "{title}  {:.1} s  {}/s  p50 {}  p99 {}  max {}{errors}",
        result.at_s,
        format_count(result.operations_per_s),
        format_duration(result.p50_us),
        format_duration(result.p99_us),
        format_duration(result.max_us),
    )
}

#[cfg(test)]
mod tests {
    use super::progress_line;
    use crate::report::outcome::IntervalResult;

    #[test]
    fn progress_line_shows_rate_latency_and_errors() {
        let result = IntervalResult {
            at_s: 1.5,
            operations_per_s: 123_456.0,
            p50_us: 250.0,
            p99_us: 1800.0,
            max_us: 20_000.0,
            errors: 3,
        };
        let expected = "get a  1.5 s  123,456/s  p50 250 us  p99 1.80 ms  max 20.0 ms  3 errors";
        assert_eq!(progress_line("get a", &result), expected);
    }
}
