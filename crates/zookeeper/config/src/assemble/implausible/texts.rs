//! Finds the syntax of other file formats in a value. A properties file has no quotes, trailing
//! comments or variables, so all of them become part of the value.

use crate::flags::is_quoted;
use crate::keys::{self, ValueType};
use crate::settings::ResolvedSetting;

/// Why the text of a setting cannot be meant.
pub(super) fn doubt(setting: &ResolvedSetting) -> Option<String> {
    let (value, kind) = (setting.entry.value.as_str(), setting.key.kind);
    let is_within = |open: &str, close: &str| {
        value.strip_prefix(open).is_some_and(|rest| rest.ends_with(close))
    };
    let stray = split_at_stray_text(value);
    let why = match value {
        // Values of all other types are errors, or have their own warnings, if they have such text.
        _ if !TEXT_TYPES.contains(&kind) => return None,
        _ if is_quoted(value) => "the quotes are part of the value",
        _ if is_within("${", "}") || is_within("{{", "}}") => NOT_EXPANDED,
        // A password may contain any character.
        _ if kind == ValueType::Secret => return None,
        _ if stray.is_some_and(|(_, rest)| rest.starts_with(['#', '/'])) => {
            "the comment is part of the value; move it to a line of its own"
        }
        _ if stray.is_some() => {
            "the next setting is part of the value; move it to a line of its own"
        }
        _ if has_variable(value) => NOT_EXPANDED,
        _ if value.starts_with("~/") => "~ is not expanded, so this is a directory named ~",
        _ if kind == ValueType::Path && value.contains(char::is_control) => {
            "a backslash starts an escape, such as \\t; write / or \\\\"
        }
        _ if kind == ValueType::Path && value.ends_with(';') => "the semicolon is part of the path",
        _ if kind == ValueType::Csv
            && value.split(',').any(|item| has_other_separator(setting, item)) =>
        {
            "only commas separate the items of a list"
        }
        _ => return None,
    };
    Some(why.to_owned())
}

/// Splits a value before a comment or a second setting, if it has one. `Team #1` has no comment.
pub(super) fn split_at_stray_text(value: &str) -> Option<(&str, &str)> {
    let is_stray = |word: &str| match (word.strip_prefix('#'), word.split_once('=')) {
        (Some(rest), _) => !rest.starts_with(|c: char| c.is_ascii_digit()),
        (None, Some((key, _))) => keys::find_on_command_line(key).is_some(),
        (None, None) => word == "//",
    };
    let mut splits =
        value.match_indices([' ', '\t']).map(|(at, _)| (&value[..at], &value[at + 1..]));
    splits.find(|(_, rest)| rest.split([' ', '\t']).next().is_some_and(is_stray))
}

/// `$1` in a Kerberos rule and `Outer$Inner` in a class name are not variables.
fn has_variable(value: &str) -> bool {
    let is_variable = |part: &str| {
        part.strip_prefix('$').is_some_and(|name| name.starts_with(|c: char| c.is_alphabetic()))
    };
    let has = |open, close| value.split_once(open).is_some_and(|(_, rest)| rest.contains(close));
    value.split('/').any(is_variable) || has("${", "}") || has("{{", "}}")
}

fn has_other_separator(setting: &ResolvedSetting, item: &str) -> bool {
    // An ensemble's name is free text, and a colon in a host precedes its port.
    let separators: &[char] = match setting.key.name {
        "ensembleAuthName" => &[],
        "quorate.http.allowedHosts" => &[' ', '\t', ';', '|'],
        _ => &[' ', '\t', ';', '|', ':'],
    };
    item.trim().contains(separators)
}

const TEXT_TYPES: [ValueType; 4] =
    [ValueType::Path, ValueType::Csv, ValueType::Text, ValueType::Secret];
const NOT_EXPANDED: &str = "variables are not expanded, so this text is used as it is";
