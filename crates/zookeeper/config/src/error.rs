//! Configuration errors and warnings, each with its file and line.
//!
//! Errors are collected and reported together, so that a single run shows everything that must be
//! fixed. Every error states what is wrong and what is allowed. Messages never include the values
//! of secret keys.

use std::fmt;
use std::sync::Arc;

/// The source of an entry, and its line if the source has lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceLocation {
    /// The file's name as given by the caller, or `JVM flags`, or `command line`.
    pub source: Arc<str>,
    /// The 1-based line on which the entry begins; `None` if the source has no lines.
    pub line: Option<u32>,
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{} line {line}", self.source),
            None => f.write_str(&self.source),
        }
    }
}

/// A configuration error. The operator must correct the input; retrying does not help.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text cannot be parsed as properties, flags or arguments.
    #[error("{at}: {wrong} (allowed: {allowed})")]
    Malformed {
        /// The file and line that cannot be parsed.
        at: SourceLocation,
        /// A description of the error.
        wrong: String,
        /// A description of valid input.
        allowed: String,
    },
    /// The value of a known key is invalid or contradicts another key.
    #[error("{at}: {key}={value}: {wrong} (allowed: {allowed})")]
    BadValue {
        /// The file and the line of the entry.
        at: SourceLocation,
        /// The key as it was written.
        key: String,
        /// The value, truncated and with secrets redacted.
        value: String,
        /// A description of the error.
        wrong: String,
        /// The allowed values.
        allowed: String,
    },
    /// The value is valid in ZooKeeper, but Quorate does not support it, or cannot do so safely.
    #[error("{at}: {key}={value}: refused: {reason} (allowed: {allowed})")]
    Refused {
        /// The file and the line of the entry.
        at: SourceLocation,
        /// The key as it was written.
        key: String,
        /// The value, truncated and with secrets redacted.
        value: String,
        /// Why Quorate does not support the value.
        reason: String,
        /// What the operator can write instead.
        allowed: String,
    },
    /// The server's id is missing, invalid, or not that of a configured server.
    #[error("{at}: {wrong} (allowed: the N of this server's server.N, and nothing else)")]
    MyId {
        /// The file `myid`, or the command line.
        at: SourceLocation,
        /// A description of the error.
        wrong: String,
    },
    /// A required key is not set in any source.
    #[error("{at}: {key} is not set (allowed: {allowed})")]
    Missing {
        /// The source that should have the key.
        at: SourceLocation,
        /// The name of the key in `zoo.cfg`.
        key: &'static str,
        /// The allowed values.
        allowed: String,
    },
}

impl Error {
    /// The source and line that the error is about.
    #[must_use]
    pub fn at(&self) -> &SourceLocation {
        match self {
            Self::Malformed { at: location, .. }
            | Self::BadValue { at: location, .. }
            | Self::Refused { at: location, .. }
            | Self::MyId { at: location, .. }
            | Self::Missing { at: location, .. } => location,
        }
    }
}

/// All errors of a configuration, in the order of its lines; never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Errors(pub Vec<Error>);

impl fmt::Display for Errors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, error) in self.0.iter().enumerate() {
            let separator = if index == 0 { "" } else { "\n" };
            write!(f, "{separator}{error}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Errors {}

/// A problem that the operator should know about but that does not prevent startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The file and the line that the warning is about.
    pub at: SourceLocation,
    /// The message. It begins with the key if it is about one.
    pub text: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.at, self.text)
    }
}

/// A warning that may become needless, because a JAAS file can refer to any `-D` flag.
#[derive(Clone, Debug)]
pub(crate) enum PendingWarning {
    Certain(Warning),
    UnknownKey {
        key: String,
        warning: Warning,
    },
    /// The properties of one source that only a JVM would read. The warning shows no values,
    /// because they may be secrets.
    JvmProperties {
        at: SourceLocation,
        names: Vec<String>,
    },
}

impl PendingWarning {
    /// What remains of the warning if a JAAS file has used these flags.
    pub(crate) fn unless_used(self, used: &[String]) -> Option<Warning> {
        match self {
            PendingWarning::Certain(warning) => Some(warning),
            PendingWarning::UnknownKey { key, .. } if used.contains(&key) => None,
            PendingWarning::UnknownKey { warning, .. } => Some(warning),
            PendingWarning::JvmProperties { at, mut names } => {
                names.retain(|name| !used.contains(name));
                if names.is_empty() {
                    return None;
                }
                let text = format!("no effect, because there is no JVM: -D{}", names.join(" -D"));
                Some(Warning { at, text })
            }
        }
    }
}
