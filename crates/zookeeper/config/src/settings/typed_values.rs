//! Reads a key's value, or its default, as the type that the caller needs.

use super::{ResolvedSettings, millis};
use crate::keys::{self, DefaultValue};
use crate::value::{self, SettingValue};
use std::time::Duration;

impl ResolvedSettings {
    /// The configured value, or else the default from the key table, or else `None`.
    pub(super) fn value(&self, name: &str) -> Option<SettingValue> {
        if let Some(setting) = self.map.get(name) {
            return Some(setting.value.clone());
        }
        let key = keys::named(name).expect("only names of the table are asked for");
        match key.fallback {
            DefaultValue::Is(text) => value::parse(key, text).ok().map(|parsed| parsed.value),
            DefaultValue::Derived(_) | DefaultValue::Unset | DefaultValue::Required => None,
        }
    }

    /// An integer; `None` if no source sets it and there is no fixed default.
    pub(crate) fn int_if_set(&self, name: &str) -> Option<i64> {
        match self.value(name)? {
            SettingValue::Int(number) => Some(number),
            SettingValue::Ratio(_)
            | SettingValue::Bool(_)
            | SettingValue::Interval(_)
            | SettingValue::Text(_) => None,
        }
    }

    /// A size or a count of at least 1; `None` if no source sets it and there is no fixed default.
    pub(crate) fn size_if_set(&self, name: &str) -> Option<u64> {
        self.int_if_set(name).map(i64::unsigned_abs)
    }

    /// An integer with a fixed default.
    pub(crate) fn int(&self, name: &str) -> i64 {
        self.int_if_set(name).expect("the row is a number with a default")
    }

    /// A count, at least 0.
    pub(crate) fn count(&self, name: &str) -> u32 {
        u32::try_from(self.int(name).max(0)).unwrap_or(u32::MAX)
    }

    /// A count, where 0 or less means "off".
    pub(crate) fn count_unless_off(&self, name: &str) -> Option<u32> {
        Some(self.count(name)).filter(|&count| count > 0)
    }

    pub(crate) fn millis(&self, name: &str) -> Duration {
        millis(self.int(name))
    }

    /// A duration, where 0 or less means "off".
    pub(crate) fn millis_unless_off(&self, name: &str) -> Option<Duration> {
        Some(self.millis(name)).filter(|time| !time.is_zero())
    }

    /// A size configured in KiB, converted to bytes, where 0 or less means "off".
    pub(crate) fn kib_unless_off(&self, name: &str) -> Option<u64> {
        u64::try_from(self.int(name)).ok().filter(|&kib| kib > 0).map(|kib| kib * 1024)
    }

    pub(crate) fn bool(&self, name: &str) -> bool {
        self.bool_if_set(name).expect("the row is a boolean with a default")
    }

    /// A boolean; `None` if no source sets it and there is no fixed default.
    pub(crate) fn bool_if_set(&self, name: &str) -> Option<bool> {
        match self.value(name)? {
            SettingValue::Bool(value) => Some(value),
            SettingValue::Int(_)
            | SettingValue::Ratio(_)
            | SettingValue::Interval(_)
            | SettingValue::Text(_) => None,
        }
    }

    pub(crate) fn ratio(&self, name: &str) -> f64 {
        match self.value(name) {
            Some(SettingValue::Ratio(value)) => value,
            other => unreachable!("{name} is a ratio with a default, not {other:?}"),
        }
    }

    pub(crate) fn interval(&self, name: &str) -> Duration {
        match self.value(name) {
            Some(SettingValue::Interval(value)) => value,
            other => unreachable!("{name} is an interval with a default, not {other:?}"),
        }
    }

    /// The text of a key; `None` if no source sets it and there is no fixed default.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        match self.value(name)? {
            SettingValue::Text(text) => Some(text),
            SettingValue::Int(_)
            | SettingValue::Ratio(_)
            | SettingValue::Bool(_)
            | SettingValue::Interval(_) => None,
        }
    }
}
