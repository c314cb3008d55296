//! Dates as Java prints them, always in UTC.

use base::WallTime;
use jiff::Timestamp;

/// The text of `Date.toString`, such as `Fri Nov 20 15:45:53 UTC 2026`. A time beyond the years
/// -9999 to 9999 is printed as its number of milliseconds.
#[must_use]
pub fn java_date(time: WallTime) -> String {
    match Timestamp::from_millisecond(time.0) {
        Ok(time) => time.strftime("%a %b %d %H:%M:%S UTC %Y").to_string(),
        Err(_) => time.0.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use base::WallTime;

    use super::java_date;

    #[test]
    fn dates_match_java_format() {
        for (ms, text) in [
            (0, "Thu Jan 01 00:00:00 UTC 1970"),
            (-1, "Wed Dec 31 23:59:59 UTC 1969"),
            (951_782_400_000, "Tue Feb 29 00:00:00 UTC 2000"),
            (951_868_800_000, "Wed Mar 01 00:00:00 UTC 2000"),
            (1_709_210_096_789, "Thu Feb 29 12:34:56 UTC 2024"),
            (1_795_189_553_999, "Fri Nov 20 15:45:53 UTC 2026"),
            (4_107_542_399_000, "Sun Feb 28 23:59:59 UTC 2100"),
            (4_107_542_400_000, "Mon Mar 01 00:00:00 UTC 2100"),
            (i64::MAX, "9223372036854775807"),
        ] {
            assert_eq!(java_date(WallTime(ms)), text);
        }
    }
}
