//! Names and contents of the files used for dynamic reconfiguration.
//!
//! - `zoo.cfg.dynamic.<version>` holds the committed configuration. The static file refers to it.
//! - `zoo.cfg.dynamic.next` holds a configuration that the server has seen but that is not
//!   committed yet.
//! - `zoo.cfg.bak` is a backup of the original static file, which listed the servers itself.
//!
//! `Membership::file_text` and `Membership::next_file_text` produce the first two.
//!
//! Deviation: ZooKeeper rewrites the whole static file, unescaped, in hash table order. Quorate
//! keeps the comments and the order of the remaining lines. Quorate also keeps the encoding, with
//! one exception: it converts a UTF-16 file to ASCII with escapes, because ZooKeeper cannot read
//! UTF-16.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use wire::quorum::{Membership, ServerSpec};

use crate::directories;
use crate::properties;

/// Parses the version from the name of a dynamic file: the hexadecimal digits after the last dot.
#[must_use]
pub fn version_of(name: &str) -> Option<i64> {
    let (_, digits) = name.rsplit_once('.')?;
    i64::from_str_radix(digits, 16).ok().filter(|version| *version >= 0)
}

/// The path of the file for a committed configuration.
#[must_use]
pub fn path_of_version(static_file: &Path, version: i64) -> PathBuf {
    with_suffix(static_file, &format!(".dynamic.{version:x}"))
}

/// The path of the file for a configuration that is not committed yet.
#[must_use]
pub fn next_path(static_file: &Path) -> PathBuf {
    with_suffix(static_file, ".dynamic.next")
}

/// The path of the backup of the original static file.
#[must_use]
pub fn backup_path(static_file: &Path) -> PathBuf {
    with_suffix(static_file, ".bak")
}

/// Whether a static file contains `server.N` lines.
#[must_use]
pub fn has_server_lines(text: &[u8]) -> bool {
    properties::read("", text).entries.iter().any(|setting| setting.key.starts_with("server."))
}

/// Returns the new text of the static file after a configuration is committed. `own` is this
/// server's entry in that configuration. The new text omits the entries that now belong in the
/// dynamic file. Its last line refers to the dynamic file by its absolute path, `dynamic_file`. A
/// static file that already refers to this configuration is returned unchanged.
#[must_use]
pub fn static_text(text: &[u8], own: Option<&ServerSpec>, dynamic_file: &str) -> Vec<u8> {
    let (client, secure) =
        own.map_or((false, false), |own| (own.client().is_some(), own.secure_client().is_some()));
    let goes = |key: &str| {
        ["server.", "group", "weight", "dynamicConfigFile", "peerType"]
            .iter()
            .any(|start| key.starts_with(start))
            || client && key.starts_with("clientPort") && key != BACKLOG_KEY
            || secure && key.starts_with("secureClientPort")
    };
    let mut text = properties::without_entries(&java_config::for_zookeeper(text), goes);
    properties::end_last_line(&mut text);
    text.extend(properties::write_entry("dynamicConfigFile", dynamic_file).bytes());
    text.push(b'\n');
    text
}

/// The files to write when a configuration is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReconfigFiles {
    /// The dynamic file's path.
    pub dynamic_file: PathBuf,
    /// The dynamic file's text. Write it before the static file that refers to it.
    pub dynamic_text: String,
    /// The static file's new text.
    pub static_text: Vec<u8>,
}

/// Returns the files that the server `me` must write when `committed` takes effect. `static_file`
/// is the absolute path of its static file, and `text` is that file's content.
#[must_use]
pub fn files_after_commit(
    static_file: &Path,
    text: &[u8],
    committed: &Membership,
    me: i64,
) -> ReconfigFiles {
    let dynamic_file = path_of_version(static_file, committed.version());
    let static_text =
        static_text(text, committed.server(me), &directories::path_to_text(&dynamic_file));
    ReconfigFiles { dynamic_file, dynamic_text: committed.file_text(), static_text }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    PathBuf::from(name)
}

/// This key is not part of an address, so it never appears in a dynamic file. ZooKeeper
/// nevertheless removes it from the static file.
const BACKLOG_KEY: &str = "clientPortListenBacklog";

#[cfg(test)]
mod tests;
