//! The files of a configuration that changes while the ensemble runs: their names and their texts.
//!
//! - `zoo.cfg.dynamic.<version>` holds the configuration in force. The static file names it.
//! - `zoo.cfg.dynamic.next` holds one that was seen and is not in force yet.
//! - `zoo.cfg.bak` is the static file as it was while it listed the servers itself.
//!
//! `Membership::file_text` and `Membership::next_file_text` write the first two.
//!
//! Deviation: the rest of a static file keeps its comments and its order. ZooKeeper writes the file
//! anew, unescaped, in the order of a hash table. Only a file in UTF-16, which ZooKeeper cannot
//! read, becomes ASCII with escapes.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use wire::quorum::{Membership, Server};

use crate::folders;
use crate::properties;

/// The version in the name of a dynamic file: the hexadecimal digits behind its last dot.
#[must_use]
pub fn version_of(name: &str) -> Option<i64> {
    let (_, digits) = name.rsplit_once('.')?;
    i64::from_str_radix(digits, 16).ok().filter(|version| *version >= 0)
}

/// The file for a configuration in force.
#[must_use]
pub fn path_of_version(static_file: &Path, version: i64) -> PathBuf {
    with_suffix(static_file, &format!(".dynamic.{version:x}"))
}

/// The file for a configuration that is not in force yet.
#[must_use]
pub fn next_path(static_file: &Path) -> PathBuf {
    with_suffix(static_file, ".dynamic.next")
}

/// The file that keeps the static file as it was.
#[must_use]
pub fn backup_path(static_file: &Path) -> PathBuf {
    with_suffix(static_file, ".bak")
}

/// Whether a static file names servers itself.
#[must_use]
pub fn names_servers(text: &[u8]) -> bool {
    properties::read("", text).entries.iter().any(|entry| entry.key.starts_with("server."))
}

/// The new text of the static file for a configuration in force, in which `own` is this server. It
/// loses all that the dynamic file says, and its last line names that file by its absolute path,
/// `dynamic_file`. If the static file already names this configuration, it does not change.
#[must_use]
pub fn static_text(text: &[u8], own: Option<&Server>, dynamic_file: &str) -> Vec<u8> {
    let (client, secure) =
        own.map_or((false, false), |own| (own.client().is_some(), own.secure_client().is_some()));
    let goes = |key: &str| {
        ["server.", "group", "weight", "dynamicConfigFile", "peerType"]
            .iter()
            .any(|start| key.starts_with(start))
            || client && key.starts_with("clientPort") && key != BACKLOG
            || secure && key.starts_with("secureClientPort")
    };
    let mut text = properties::without(&java_config::for_zookeeper(text), goes);
    properties::end_last_line(&mut text);
    text.extend(properties::write_entry("dynamicConfigFile", dynamic_file).bytes());
    text.push(b'\n');
    text
}

/// What must be written when a configuration comes into force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// The dynamic file's path.
    pub dynamic_file: PathBuf,
    /// Its text. Write it before the static file that names it.
    pub dynamic_text: String,
    /// The static file's new text.
    pub static_text: Vec<u8>,
}

/// What must be written when `committed` comes into force at the server `me`. `static_file` is its
/// absolute path, and `text` what is in it.
#[must_use]
pub fn committed(static_file: &Path, text: &[u8], committed: &Membership, me: i64) -> Written {
    let dynamic_file = path_of_version(static_file, committed.version());
    let static_text = static_text(text, committed.server(me), &folders::text_of(&dynamic_file));
    Written { dynamic_file, dynamic_text: committed.file_text(), static_text }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    PathBuf::from(name)
}

/// This key says nothing about an address, so no dynamic file has it. ZooKeeper removes it from the
/// static file all the same.
const BACKLOG: &str = "clientPortListenBacklog";

#[cfg(test)]
mod tests;
