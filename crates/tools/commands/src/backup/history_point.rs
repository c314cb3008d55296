//! A point in an ensemble's history, given as a zxid or a time.

use anyhow::{Result, anyhow};
use base::{WallTime, Zxid};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

/// The point in history whose state is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HistoryPoint {
    /// The state after this transaction.
    After(Zxid),
    /// The state at this time, according to the leaders' clocks.
    At(WallTime),
}

impl HistoryPoint {
    /// Parses `0x1a00000003`, `2026-12-24T18:00:00Z`, or a local time such as `2026-12-24 18:00`.
    ///
    /// # Errors
    /// If `text` has none of these forms.
    pub(crate) fn parse(text: &str) -> Result<HistoryPoint> {
        if let Some(hex) = text.strip_prefix("0x") {
            let zxid = i64::from_str_radix(hex, 16).ok().filter(|zxid| *zxid >= 0);
            return zxid
                .map(|zxid| HistoryPoint::After(Zxid(zxid)))
                .ok_or_else(|| anyhow!(SYNTAX_HINT));
        }
        let time = match text.parse::<Timestamp>() {
            Ok(time) => time,
            Err(_) => {
                let local: DateTime = text.parse().map_err(|_| anyhow!(SYNTAX_HINT))?;
                local.to_zoned_datetime(TimeZone::system())?.timestamp()
            }
        };
        Ok(HistoryPoint::At(WallTime(time.as_millisecond())))
    }
}

const SYNTAX_HINT: &str = "expected a zxid such as 0x1a00000003, a time such as 2026-12-24T18:00:00Z, \
                        or a local time such as 2026-12-24T18:00:00";

/// Formats a time in a readable form that `--at` also accepts.
pub(crate) fn format_time(time: WallTime) -> String {
    match Timestamp::from_millisecond(time.0) {
        Ok(time) => time.to_string(),
        Err(_) => format!("{} ms after 1970", time.0),
    }
}

#[cfg(test)]
mod tests {
    use super::{HistoryPoint, format_time};
    use base::{WallTime, Zxid};

    #[test]
    fn a_moment_is_a_zxid_or_a_time() {
        let parse = |text| HistoryPoint::parse(text).ok();
        assert_eq!(parse("0x1a00000003"), Some(HistoryPoint::After(Zxid(0x1a_0000_0003))));
        let noon = Some(HistoryPoint::At(WallTime(1_798_113_600_000)));
        for text in ["2026-12-24T12:00:00Z", "2026-12-24T13:00+01:00", "2026-12-24 12:00Z"] {
            assert_eq!(parse(text), noon, "{text}");
        }
        assert!(matches!(parse("2026-12-24 12:00"), Some(HistoryPoint::At(_))));
        for text in ["", "17", "0x", "0x-1", "0xffffffffffffffff", "yesterday", "2026-13-01"] {
            assert_eq!(parse(text), None, "{text}");
        }
        assert_eq!(format_time(WallTime(1_798_113_600_000)), "2026-12-24T12:00:00Z");
    }
}
