//! Durations in Go's format, such as `1m30s`, which Consul's clients send and parse.

use std::time::Duration;

/// Parses a duration into nanoseconds, negative if it has a minus sign. `None` if it is invalid.
pub(crate) fn parse(text: &str) -> Option<i64> {
    let (sign, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.trim_prefix('+')),
    };
    if rest == "0" {
        return Some(0);
    }
    if rest.is_empty() {
        return None;
    }
    let mut sum = 0_i64;
    while !rest.is_empty() {
        let is_number = |c: char| c.is_ascii_digit() || c == '.';
        let (number, behind) = rest.split_at(rest.find(|c| !is_number(c))?);
        let (unit, behind) = behind.split_at(behind.find(is_number).unwrap_or(behind.len()));
        let (_, size) = UNITS.iter().find(|(name, _)| *name == unit)?;
        sum = sum.checked_add(decimal_to_nanos(number, *size)?)?;
        rest = behind;
    }
    Some(sign * sum)
}

/// Parses a duration in Go's format. `None` if it is invalid or negative.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    u64::try_from(parse(text)?).ok().map(Duration::from_nanos)
}

/// Converts a decimal number to nanoseconds. `size` is the length of the number's unit in
/// nanoseconds.
fn decimal_to_nanos(number: &str, size: i64) -> Option<i64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() || fraction.contains('.') {
        return None;
    }
    let whole: i64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let mut sum = whole.checked_mul(size)?;
    let mut size = size;
    for digit in fraction.bytes() {
        size /= 10;
        sum = sum.checked_add(i64::from(digit - b'0') * size)?;
    }
    Some(sum)
}

/// Formats a duration, truncated to milliseconds.
#[must_use]
pub fn format(span: Duration) -> String {
    let (seconds, ms) = (span.as_secs(), span.subsec_millis());
    if seconds == 0 && ms > 0 {
        return format!("{ms}ms");
    }
    let mut text = String::new();
    if seconds >= 3600 {
        text += &format!("{}h", seconds / 3600);
    }
    if seconds >= 60 {
        text += &format!("{}m", seconds / 60 % 60);
    }
    let fraction = format!(".{ms:03}");
    text + &format!("{}{}s", seconds % 60, fraction.trim_end_matches('0').trim_end_matches('.'))
}

/// The units, each with its length in nanoseconds.
const UNITS: [(&str, i64); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

#[cfg(test)]
mod tests {
    use super::{format, parse};
    use proptest::prelude::*;
    use std::time::Duration;

    #[test]
    fn durations_are_read_as_go_reads_them() {
        let ms = |text| parse(text).map(|nanos| nanos / 1_000_000);
        for (text, expected) in [
            ("10s", 10_000),
            ("1h2m3.5s", 3_723_500),
            ("1.5s", 1500),
            (".5m", 30_000),
            ("0", 0),
            ("0s", 0),
            ("-5ms", -5),
            ("+2000us", 2),
        ] {
            assert_eq!(ms(text), Some(expected), "{text}");
        }
        for text in ["", "10", "s", "1 s", "1d", ".s", "1.2.3s", "1s2", "-", "99999999999h", "ü"] {
            assert_eq!(ms(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_duration_round_trips(ms in 0..10_000_000_000_u64) {
            let text = format(Duration::from_millis(ms));
            prop_assert_eq!(parse(&text), Some(ms as i64 * 1_000_000), "{}", text);
        }

        #[test]
        fn no_text_ends_the_program(text in "[-+0-9.a-zµ]{0,12}") {
            parse(&text);
        }
    }
}
