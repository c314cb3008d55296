//! Warnings and errors, and the places that they refer to.
//!
//! Invariant: a message never repeats the value of a key that holds a secret.

use crate::config::document::Position;
use std::fmt;

/// Where a setting was given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingLocation {
    /// The path of a file, or the name of a flag or an environment variable.
    pub file: String,
    /// The line, counted from 1. `None` for a flag or a whole file.
    pub line: Option<usize>,
    /// The column, counted from 1. Only syntax errors have one.
    pub column: Option<usize>,
}

impl SettingLocation {
    pub(crate) fn new(file: &str, position: Position) -> SettingLocation {
        let line = Some(position.line).filter(|line| *line > 0);
        SettingLocation { file: file.to_owned(), line, column: None }
    }
}

impl fmt::Display for SettingLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        self.line.iter().chain(&self.column).try_for_each(|number| write!(f, ":{number}"))
    }
}

/// A statement about one setting. Displays as `file:line[:column]: key: reason`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigDiagnostic {
    /// Where the setting was given.
    pub origin: SettingLocation,
    /// The dotted key as the operator spelled it. Empty if the message is not about a key.
    pub key: String,
    /// What is wrong, or why the setting has no effect.
    pub reason: String,
    /// Whether the cause is an address that this host may still get.
    pub is_temporary: bool,
}

impl ConfigDiagnostic {
    pub(crate) fn new(origin: SettingLocation, key: &str, reason: &str) -> ConfigDiagnostic {
        ConfigDiagnostic {
            origin,
            key: key.to_owned(),
            reason: reason.to_owned(),
            is_temporary: false,
        }
    }

    /// A message about a whole file, flag or variable.
    pub(crate) fn for_source(source: &str, reason: impl fmt::Display) -> ConfigDiagnostic {
        let location = SettingLocation::new(source, Position::default());
        ConfigDiagnostic::new(location, "", &reason.to_string())
    }
}

impl fmt::Display for ConfigDiagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.key.is_empty() { "" } else { ": " };
        write!(f, "{}: {}{separator}{}", self.origin, self.key, self.reason)
    }
}

/// A message about a setting. Unlike an error, it does not stop the agent.
pub type Warning = ConfigDiagnostic;

/// The reasons why a configuration cannot be used. Displays one per line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// At least one message.
    pub messages: Vec<ConfigDiagnostic>,
}

impl Error {
    /// Whether the same configuration may load later, once this host has all of its addresses.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        self.messages.iter().all(|message| message.is_temporary)
    }
}

impl From<ConfigDiagnostic> for Error {
    fn from(diagnostic: ConfigDiagnostic) -> Error {
        Error { messages: vec![diagnostic] }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<String> = self.messages.iter().map(ConfigDiagnostic::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for Error {}

/// The messages of one load.
#[derive(Default)]
pub(crate) struct ConfigDiagnostics {
    pub(crate) warnings: Vec<Warning>,
    pub(crate) errors: Vec<ConfigDiagnostic>,
}

/// Says that a name is unknown, and suggests the most similar of the `known` names.
pub(crate) fn unknown_name_message(
    what: &str,
    name: &str,
    known: &mut dyn Iterator<Item = &str>,
) -> String {
    match similar_name(name, known) {
        Some(other) => format!("unknown {what}; did you mean {other}?"),
        None => format!("unknown {what}"),
    }
}

/// The known name of which `name` is most likely a misspelling, or a copy in the wrong block.
pub(crate) fn similar_name<'a>(
    name: &str,
    known: &mut dyn Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let name: String = name.to_ascii_lowercase().chars().take(NAME_LENGTH_MAX).collect();
    let distance = |other: &str| {
        let is_misplaced = other.rsplit('.').next() == name.rsplit('.').next();
        strsim::osa_distance(&name, other).min(if is_misplaced { 2 } else { usize::MAX })
    };
    let (distance, other) = known.map(|other| (distance(other), other)).min()?;
    (distance <= 2 + name.len() / 10).then_some(other)
}

/// How many characters of a name are compared to find a suggestion. The limit bounds the cost of
/// the search.
const NAME_LENGTH_MAX: usize = 64;
