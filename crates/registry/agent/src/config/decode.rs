//! Converts the values of a document to Rust types. The conversion is lenient: a number or boolean
//! may be in quotes, a single value may stand for a list, and a list of objects may stand for one
//! object.

use crate::config::document::{DocumentNode, Value};
use crate::config::message::{ConfigDiagnostic, SettingLocation};
use std::time::Duration;

/// A value with its source and key, which error messages about the value need.
#[derive(Clone)]
pub(crate) struct ConfigField<'a> {
    pub(crate) file: &'a str,
    /// The dotted key. Empty for a document and for a flag.
    pub(crate) key: String,
    pub(crate) node: &'a DocumentNode,
}

impl<'a> ConfigField<'a> {
    pub(crate) fn origin(&self) -> SettingLocation {
        SettingLocation::new(self.file, self.node.position)
    }

    pub(crate) fn message(&self, reason: &str) -> ConfigDiagnostic {
        ConfigDiagnostic::new(self.origin(), &self.key, reason)
    }

    pub(crate) fn no_effect_warning(&self, reason: &str) -> ConfigDiagnostic {
        self.message(&format!("has no effect: {reason}"))
    }

    pub(crate) fn text(&self) -> Result<&'a str, ConfigDiagnostic> {
        match &self.node.value {
            Value::Text(text) | Value::Number(text) => Ok(text),
            Value::Bool(flag) => Ok(if *flag { "true" } else { "false" }),
            Value::Null | Value::List(_) | Value::Object(_) => {
                Err(self.message("expected a string"))
            }
        }
    }

    /// A string. As in Consul, an empty string is the same as none.
    pub(crate) fn optional_text(&self) -> Result<Option<String>, ConfigDiagnostic> {
        Ok(Some(self.text()?.to_owned()).filter(|text| !text.is_empty()))
    }

    /// A boolean in any spelling of Go's `strconv.ParseBool`.
    pub(crate) fn boolean(&self) -> Result<bool, ConfigDiagnostic> {
        match self.text() {
            Ok("1" | "t" | "T" | "true" | "TRUE" | "True") => Ok(true),
            Ok("0" | "f" | "F" | "false" | "FALSE" | "False") => Ok(false),
            Ok(_) | Err(_) => Err(self.message("expected true or false")),
        }
    }

    pub(crate) fn integer(&self, min: i64, max: i64) -> Result<i64, ConfigDiagnostic> {
        let text = self.text().unwrap_or_default();
        let number = parse_integer(text.trim_suffix(".0"));
        let number = number.filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| self.message(&format!("expected an integer from {min} to {max}")))
    }

    pub(crate) fn duration(&self) -> Result<Duration, ConfigDiagnostic> {
        let duration = self.text().ok().and_then(consul::parse_duration);
        duration.ok_or_else(|| self.message("expected a duration such as \"10s\" or \"1h30m\""))
    }

    /// The index of the value in `names`, regardless of case.
    pub(crate) fn choice_index(&self, names: &[&str]) -> Result<usize, ConfigDiagnostic> {
        let text = self.text()?;
        let index = names.iter().position(|name| name.eq_ignore_ascii_case(text));
        index.ok_or_else(|| self.message(&format!("expected one of {}", names.join(", "))))
    }

    pub(crate) fn items(&self) -> Vec<ConfigField<'a>> {
        let Value::List(items) = &self.node.value else { return vec![self.clone()] };
        items.iter().map(|element| ConfigField { node: element, ..self.clone() }).collect()
    }

    pub(crate) fn texts(&self) -> Result<Vec<String>, ConfigDiagnostic> {
        self.items().iter().map(|item| item.text().map(str::to_owned)).collect()
    }

    /// The members that are not `null`, each with its name.
    pub(crate) fn members(&self) -> Result<Vec<(&'a str, ConfigField<'a>)>, ConfigDiagnostic> {
        let mut all = Vec::new();
        let dot = if self.key.is_empty() { "" } else { "." };
        for item in self.items() {
            let Value::Object(members) = &item.node.value else {
                return Err(item.message("expected an object"));
            };
            for (name, element) in
                members.iter().filter(|(_, element)| element.value != Value::Null)
            {
                let key = format!("{}{dot}{name:.KEY_LENGTH_MAX$}", self.key);
                all.push((name.as_str(), ConfigField { file: self.file, key, node: element }));
            }
        }
        Ok(all)
    }

    pub(crate) fn is_scalar(&self) -> bool {
        !matches!(self.node.value, Value::List(_) | Value::Object(_))
    }

    /// Whether the value is an empty string, list or object.
    pub(crate) fn is_empty(&self) -> bool {
        match &self.node.value {
            Value::Null => true,
            Value::Bool(_) | Value::Number(_) => false,
            Value::Text(text) => text.is_empty(),
            Value::List(items) => items.is_empty(),
            Value::Object(members) => members.is_empty(),
        }
    }
}

/// Whether two names are equal apart from case and underscores, such as `ServiceID` and
/// `service_id`.
pub(crate) fn is_same_name(a: &str, b: &str) -> bool {
    let plain = |name| str::bytes(name).filter(|b| *b != b'_').map(|b| b.to_ascii_lowercase());
    plain(a).eq(plain(b))
}

/// Parses an integer as Go does: `0x` starts a hexadecimal number, and `0` an octal one.
pub(crate) fn parse_integer(text: &str) -> Option<i64> {
    match text.strip_prefix('0').filter(|rest| !rest.is_empty()) {
        Some(rest) => match rest.strip_prefix(['x', 'X']) {
            Some(digits) => i64::from_str_radix(digits, 16).ok(),
            None => i64::from_str_radix(rest, 8).ok(),
        },
        None => text.parse().ok(),
    }
}

/// How many characters of a name are shown in messages. The limit is needed because each nested
/// field copies the name.
const KEY_LENGTH_MAX: usize = 128;
