//! Parses the text of a value into its key's type, or reports what is wrong and what is allowed.
//!
//! Every text yields either a value or an [`InvalidValue`]. The result does not depend on other
//! keys.

use std::time::Duration;

use crate::keys::{DefaultValue, INT_MAX, KeyDefinition, KeySpelling, Unit, ValueType};

/// A parsed value of the key's type.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SettingValue {
    Int(i64),
    Ratio(f64),
    Bool(bool),
    Interval(Duration),
    Text(String),
}

/// Why a text is not a valid value for its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvalidValue {
    pub(crate) wrong: String,
    pub(crate) allowed: String,
    /// Whether Java also fails to parse the text as a number. In that case ZooKeeper uses the
    /// default for some keys.
    pub(crate) is_unreadable: bool,
}

/// A value, and a note for the operator if its interpretation may be surprising.
pub(crate) struct ValueWithNote {
    pub(crate) value: SettingValue,
    pub(crate) note: Option<&'static str>,
}

/// Reads `text` as a value of `key`.
pub(crate) fn parse(key: &KeyDefinition, text: &str) -> Result<ValueWithNote, InvalidValue> {
    let bad = |wrong: String, is_unreadable| InvalidValue {
        wrong,
        allowed: key.kind.describe(),
        is_unreadable,
    };
    let wrong = |text: String| bad(text, false);
    let plain = |value| Ok(ValueWithNote { value, note: None });
    match key.kind {
        ValueType::Int { min, max, unit } => {
            let (number, note) =
                parse_int(key, text).ok_or_else(|| bad(not_an_integer_message(unit), true))?;
            if !(min..=max).contains(&number) {
                let fits_java = max > INT_MAX || i32::try_from(number).is_ok();
                return Err(bad("out of range".to_owned(), !fits_java));
            }
            Ok(ValueWithNote { value: SettingValue::Int(number), note })
        }
        ValueType::Ratio => match text.parse() {
            Ok(ratio) if (0.0..=1.0).contains(&ratio) => plain(SettingValue::Ratio(ratio)),
            Ok(_) => Err(wrong("out of range".to_owned())),
            Err(_) => Err(wrong("not a decimal number".to_owned())),
        },
        ValueType::Decimal => match text.parse::<f64>() {
            Ok(number) if number.is_finite() => plain(SettingValue::Ratio(number)),
            Ok(_) | Err(_) => Err(bad("not a decimal number".to_owned(), true)),
        },
        ValueType::StrictBool => match text.to_ascii_lowercase().as_str() {
            "true" => plain(SettingValue::Bool(true)),
            "false" => plain(SettingValue::Bool(false)),
            _ => Err(wrong("neither true nor false".to_owned())),
        },
        ValueType::LenientBool => Ok(parse_lenient_bool(text)),
        ValueType::YesNo => Ok(parse_yes_no(key.fallback, text)),
        ValueType::Interval => parse_interval(text).map_or_else(
            || Err(wrong("not a duration".to_owned())),
            |interval| plain(SettingValue::Interval(interval)),
        ),
        ValueType::Choice(words) => match words.iter().find(|word| word.eq_ignore_ascii_case(text))
        {
            Some(word) => plain(SettingValue::Text((*word).to_owned())),
            None => Err(wrong("not one of the allowed values".to_owned())),
        },
        ValueType::Path if text.is_empty() => Err(wrong("the path is empty".to_owned())),
        ValueType::Path if text.contains('\0') => {
            Err(wrong("the path contains a NUL byte".to_owned()))
        }
        ValueType::Address if !is_address(text) => Err(wrong("not an address".to_owned())),
        ValueType::Path
        | ValueType::Address
        | ValueType::Csv
        | ValueType::Text
        | ValueType::Secret
        | ValueType::Member => plain(SettingValue::Text(text.to_owned())),
    }
}

/// Formats a value for messages: truncated, on one line, and redacted if it is a secret.
pub(crate) fn display_value(value_type: ValueType, text: &str) -> String {
    if value_type == ValueType::Secret {
        return "***".to_owned();
    }
    let mut shown: String = text.chars().take(SHOWN_MAX_CHARS).collect();
    if shown.len() < text.len() {
        shown.push_str("...");
    }
    member_status::escape_unprintable(&shown)
}

/// Longer values are truncated in messages, so that a message fits on one line.
const SHOWN_MAX_CHARS: usize = 80;

fn not_an_integer_message(unit: Unit) -> String {
    match unit {
        Unit::Port => "not a port number".to_owned(),
        Unit::Size => "not a size".to_owned(),
        Unit::Count => "not a whole number".to_owned(),
        Unit::Milliseconds | Unit::Seconds | Unit::Bytes | Unit::Kibibytes | Unit::Ticks => {
            format!("not a whole number of {}", unit.describe())
        }
    }
}

/// Parses an integer. Most properties follow Java's `decode`, where `0x` starts a hexadecimal
/// number and a leading zero an octal number.
fn parse_int(key: &KeyDefinition, text: &str) -> Option<(i64, Option<&'static str>)> {
    if matches!(key.kind, ValueType::Int { unit: Unit::Size, .. }) {
        return parse_size(text).map(|bytes| (bytes, None));
    }
    if key.spelling == KeySpelling::Own || DECIMAL_ONLY_KEYS.contains(&key.name) {
        return text.parse().ok().map(|number| (number, None));
    }
    let (negative, digits) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let hex = digits.strip_prefix("0x").or(digits.strip_prefix("0X")).or(digits.strip_prefix('#'));
    let octal = digits.strip_prefix('0').filter(|rest| !rest.is_empty());
    let (digits, radix) = match (hex, octal) {
        (Some(hex), _) => (hex, 16),
        (None, Some(octal)) => (octal, 8),
        (None, None) => (digits, 10),
    };
    if !digits.starts_with(|c: char| c.is_digit(radix)) {
        return None;
    }
    let number = i64::from_str_radix(digits, radix).ok()?;
    let note = (radix == 8).then_some("read as an octal number, because it starts with 0");
    Some((if negative { -number } else { number }, note))
}

/// Parses a size as the JVM (`4g`), Kubernetes (`4Gi`) or people (`4 GB`) write it. All
/// units are powers of 1024, as in the JVM; libraries read `4g` as a power of 1000.
#[must_use]
pub fn parse_size(text: &str) -> Option<i64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let suffix = text[digits.len()..].to_ascii_lowercase();
    let power = match suffix.trim_suffix('b') {
        "" => 0,
        "k" | "ki" => 10,
        "m" | "mi" => 20,
        "g" | "gi" => 30,
        "t" | "ti" => 40,
        _ => return None,
    };
    digits.trim_end().parse::<i64>().ok()?.checked_mul(1 << power)
}

/// The properties that ZooKeeper reads as decimal numbers only.
const DECIMAL_ONLY_KEYS: [&str; 3] = ["preAllocSize", "commitLogCount", "cnxTimeout"];

fn parse_lenient_bool(text: &str) -> ValueWithNote {
    let value = text.eq_ignore_ascii_case("true");
    let doubtful = !value && !text.eq_ignore_ascii_case("false");
    let note = doubtful.then_some("read as false, because any value other than true means false");
    ValueWithNote { value: SettingValue::Bool(value), note }
}

fn parse_yes_no(default_value: DefaultValue, text: &str) -> ValueWithNote {
    let otherwise = default_value == DefaultValue::Is("yes");
    let (value, note) = match (text, otherwise) {
        ("yes", _) => (true, None),
        ("no", _) => (false, None),
        (_, true) => (true, Some("read as yes, because any value other than no means yes")),
        (_, false) => (false, Some("read as no, because any value other than yes means no")),
    };
    ValueWithNote { value: SettingValue::Bool(value), note }
}

fn parse_interval(text: &str) -> Option<Duration> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit_ms: i64 = match &text[digits.len()..] {
        "ms" => 1,
        "s" => 1000,
        "m" => 60_000,
        "" | "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    let ms = digits.trim_end().parse::<i64>().ok()?.checked_mul(unit_ms)?;
    Some(Duration::from_millis(u64::try_from(ms).unwrap_or(0)))
}

fn is_address(text: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_alphanumeric() || matches!(c, '.' | '-' | '_' | ':' | '%' | '[' | ']'))
}
