//! Finds numbers that were written for another unit, and limits that another limit makes
//! unreachable.

use crate::keys::{Unit, ValueType};
use crate::settings::{ResolvedSetting, ResolvedSettings};
use crate::value::SettingValue;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Why the number in a setting cannot be meant.
pub(super) fn doubt(
    name: &str,
    setting: &ResolvedSetting,
    settings: &ResolvedSettings,
) -> Option<String> {
    let has_unit = setting.entry.value.ends_with(char::is_alphabetic);
    let number = match setting.value {
        SettingValue::Int(number) => number,
        SettingValue::Interval(time) if !has_unit && time >= PURGE_INTERVAL_MAX => {
            return Some(format!("the unit is hours, so this is {} days", time.as_secs() / 86_400));
        }
        SettingValue::Interval(_)
        | SettingValue::Ratio(_)
        | SettingValue::Bool(_)
        | SettingValue::Text(_) => return None,
    };
    let tick_ms = settings.int("tickTime");
    let is_size = matches!(setting.key.kind, ValueType::Int { unit: Unit::Size, .. });
    let rule = WRONG_UNITS.iter().find(|(key, range, _)| *key == name && range.contains(&number));
    match name {
        "minSessionTimeout" | "maxSessionTimeout" if (1..tick_ms.min(1000)).contains(&number) => {
            Some(format!("{MILLISECONDS} or ticks, so this is less than one tick"))
        }
        "syncLimit" if number >= 1000 && number.saturating_mul(tick_ms) >= SYNC_MS_MAX => {
            let minutes = number.saturating_mul(tick_ms) / 60_000;
            Some(format!(
                "the unit is ticks, so a silent leader is replaced only after {minutes} minutes"
            ))
        }
        _ if is_size && !has_unit && number <= bare_size_max(name) => {
            Some("the unit is bytes; add k, m or g".to_owned())
        }
        _ => rule.map(|(.., why)| (*why).to_owned()).or_else(|| above_outer_limit(name, settings)),
    }
}

/// The largest number of bytes that is too small for this limit to be of any use.
fn bare_size_max(name: &str) -> i64 {
    match name {
        "quorate.memoryBudget" => 1 << 20,
        "quorate.maxAclBytes" => 512,
        _ => 8192,
    }
}

fn above_outer_limit(name: &str, settings: &ResolvedSettings) -> Option<String> {
    let (_, outer) = NESTED_LIMITS.iter().find(|(inner, _)| *inner == name)?;
    (settings.int_if_set(name)? > settings.int_if_set(outer)?)
        .then(|| format!("can never be reached, because {outer} is lower"))
}

const MILLISECONDS: &str = "the unit is milliseconds, not seconds";

/// Keys, the values that only make sense in another unit, and the explanation.
const WRONG_UNITS: &[(&str, RangeInclusive<i64>, &str)] = &[
    ("tickTime", 1..=9, MILLISECONDS),
    ("tickTime", 600_000..=i64::MAX, "the unit is milliseconds, so a tick is 10 minutes or more"),
    ("cnxTimeout", 1..=60, MILLISECONDS),
    ("quorumCnxnTimeoutMs", 1..=60, MILLISECONDS),
    ("nio.sessionlessCnxnTimeout", 1..=60, MILLISECONDS),
    ("admin.idleTimeout", 1..=60, MILLISECONDS),
    ("ssl.handshakeDetectionTimeoutMillis", 1..=60, MILLISECONDS),
    ("ssl.quorum.handshakeDetectionTimeoutMillis", 1..=60, MILLISECONDS),
    ("jute.maxbuffer", 1..=2048, "the unit is bytes, so all but the smallest requests are refused"),
    ("preAllocSize", 4 << 20..=i64::MAX, "the unit is KiB, so each log takes 4 GiB or more"),
    ("snapSizeLimitInKb", 1..=16, "the unit is KiB, so a snapshot follows every few writes"),
];

/// Pairs of a limit and a limit that includes it.
const NESTED_LIMITS: [(&str, &str); 6] = [
    ("quorate.maxTreeBytes", "quorate.memoryBudget"),
    ("quorate.maxWatchBytes", "quorate.memoryBudget"),
    ("quorate.maxBufferBytes", "quorate.memoryBudget"),
    ("quorate.maxEphemeralBytes", "quorate.maxTreeBytes"),
    ("quorate.maxEphemeralBytesPerSession", "quorate.maxTreeBytes"),
    ("quorate.maxWatchBytesPerSession", "quorate.maxWatchBytes"),
];

/// 1440 is a day in minutes, and 3600 an hour in seconds. A monthly purge is still plausible.
const PURGE_INTERVAL_MAX: Duration = Duration::from_hours(1440);
const SYNC_MS_MAX: i64 = 30 * 60_000;
