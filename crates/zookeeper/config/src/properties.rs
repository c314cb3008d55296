//! Parses `zoo.cfg` as Java does, but with size limits and with line numbers in errors.
//!
//! The [`java_config`] crate implements the file syntax. Non-ASCII text can be decoded as UTF-8 or
//! the way ZooKeeper decodes it, and an [`Entry`] keeps both results.
//!
//! Deviation: it is an error if a trailing backslash joins a line to the next entry. Operators
//! never intend such a join; the backslash is just the last character of a Windows path.
//!
//! The parser never panics. Its memory use is proportional to the size of its input, and that size
//! is limited.

use std::sync::Arc;

use crate::error::{Error, SourceLocation};
use crate::keys::{self, ValueType};
use java_config::LogicalLine;
pub use java_config::{end_last_line, without_entries, write_entry};

/// The maximum file size; a real `zoo.cfg` has a few KiB.
pub const FILE_SIZE_MAX_BYTES: usize = 1024 * 1024;

/// The maximum number of entries in a file; the largest known ensembles need a few hundred.
pub const ENTRIES_MAX: usize = 4096;

/// One `key=value` of a file, with both sides unescaped and trimmed, as in ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: String,
    /// The value, read as UTF-8 if it is valid UTF-8; empty if there is none.
    pub value: String,
    /// The value as ZooKeeper decodes it, one character per byte, if that differs.
    pub latin_1: Option<String>,
    /// The 1-based line on which the entry begins.
    pub line: u32,
}

/// The entries of a file, and its errors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties {
    /// The entries in the order of the file, repeated keys included.
    pub entries: Vec<Entry>,
    /// The errors: every invalid escape with its line, or the size limit that the file exceeded.
    /// Empty if the whole file was parsed.
    pub errors: Vec<Error>,
}

/// Parses a file. `name` identifies the file in error messages. Valid entries are returned along
/// with the errors, so that invalid values can be reported in the same run.
#[must_use]
pub fn read(name: &str, bytes: &[u8]) -> Properties {
    let source: Arc<str> = Arc::from(name);
    let fail = |line: Option<u32>, wrong: String, allowed: String| Error::Malformed {
        at: SourceLocation { source: Arc::clone(&source), line },
        wrong,
        allowed,
    };
    if bytes.len() > FILE_SIZE_MAX_BYTES {
        let wrong = format!("the file has {} bytes", bytes.len());
        let error = fail(None, wrong, format!("at most {FILE_SIZE_MAX_BYTES} bytes"));
        return Properties { entries: Vec::new(), errors: vec![error] };
    }
    let decoded = match java_config::decode(bytes) {
        Ok(decoded) => decoded,
        Err(wrong) => {
            let error =
                fail(None, wrong.to_string(), "a file that is entirely UTF-8 or UTF-16".to_owned());
            return Properties { entries: Vec::new(), errors: vec![error] };
        }
    };
    let (mut entries, mut errors) = (Vec::new(), Vec::new());
    for entry in java_config::entries(decoded.as_str()) {
        let line = entry.line;
        if entries.len() == ENTRIES_MAX {
            let wrong = "too many entries".to_owned();
            errors.push(fail(Some(line), wrong, format!("at most {ENTRIES_MAX} entries")));
            break;
        }
        if let Some(next) = find_accidental_continuation(&entry) {
            let wrong =
                format!("the backslash that ends line {} joins line {next} to it", next - 1);
            let allowed =
                "\\\\ for a backslash, / in a path, or no backslash at the end of the line"
                    .to_owned();
            errors.push(fail(Some(line), wrong, allowed));
            continue;
        }
        let (key, value) = entry.split();
        match (decoded.unescape_and_trim(key), decoded.unescape_and_trim(value)) {
            (Ok((key, _)), Ok((value, latin_1))) => {
                entries.push(Entry { key, value, latin_1, line });
            }
            (Err(wrong), _) | (_, Err(wrong)) => {
                let allowed = "\\u with 4 hex digits, or \\\\ for a backslash".to_owned();
                errors.push(fail(Some(line), wrong.to_string(), allowed));
            }
        }
    }
    Properties { entries, errors }
}

/// Returns the text of a file for display. It omits the keys that hold secrets, and the keys whose
/// names suggest a secret.
#[must_use]
pub fn without_secrets(bytes: &[u8]) -> String {
    let is_secret = |key: &str| {
        let known = crate::keys::find_in_file(key).map(|(key, _)| key.kind);
        let name = key.to_ascii_lowercase();
        let sounds = ["passw", "secret", "token", "digest."].iter().any(|part| name.contains(part));
        known == Some(crate::keys::ValueType::Secret) || (sounds && known.is_none())
    };
    // The secrets cannot be found in a file that cannot be decoded.
    if let Err(error) = java_config::decode(bytes) {
        return error.to_string();
    }
    let shown = without_entries(&java_config::for_zookeeper(bytes), is_secret);
    String::from_utf8_lossy_owned(shown)
}

/// Finds the first line that a trailing backslash has probably joined to the previous line by
/// accident. A join counts as accidental in two cases: the joined line sets a known key, or it is a
/// comment that follows a path.
fn find_accidental_continuation(entry: &LogicalLine) -> Option<u32> {
    let mut parts = entry.parts();
    let first = parts.next().unwrap_or_default();
    let (key, _) = java_config::split(first);
    let is_path = keys::find_in_file(key).is_some_and(|(key, _)| key.kind == ValueType::Path);
    let swallows = |part: &str| is_path && part.starts_with(['#', '!']) || sets_known_key(part);
    let lines = (entry.line + 1..).zip(parts);
    lines.into_iter().find(|(_, part)| swallows(part)).map(|(line, _)| line)
}

/// Whether a line sets a known key with `=`.
fn sets_known_key(line: &str) -> bool {
    let (key, _) = java_config::split(line);
    let separator = line[key.len()..].trim_start_matches([' ', '\t', '\x0c']);
    separator.starts_with('=') && keys::find_in_file(key).is_some()
}

#[cfg(test)]
mod tests;
