//! Resolves non-ASCII directory names. Choosing the wrong directory would start a new, empty
//! database.
//!
//! ZooKeeper reads `zoo.cfg` as ISO-8859-1 and encodes file names according to its locale. A `ü` in
//! a UTF-8 file therefore becomes two other characters, and ZooKeeper uses a different directory
//! than the file appears to name. Earlier versions of Quorate used the directory that the file
//! appears to name.
//!
//! Depending on the encoding, one name can refer to several directories. The server uses the
//! candidate that contains a database. If two candidates contain a database, that is an error,
//! because either could be meant. If none does, the order of preference is: a directory with
//! `myid`, any existing directory, and the directory that ZooKeeper would use in a UTF-8 locale.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use crate::properties;
use crate::settings::{RawSetting, ResolvedSettings};

/// What a directory contains. The variants are ordered from the least to the most valuable data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DirectoryContents {
    /// The directory does not exist.
    Missing,
    /// The directory contains no server files.
    Nothing,
    /// The directory contains a `myid` file.
    MyId,
    /// The directory contains snapshots or logs of any engine.
    Database,
}

/// The result of inspecting a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryInfo {
    /// The contents of the directory.
    pub holds: DirectoryContents,
    /// The path with symbolic links resolved. Names that resolve to the same path are the same
    /// directory.
    pub path: PathBuf,
}

/// Inspects a directory, which may not exist.
pub type InspectDirectoryFn<'a> = &'a dyn Fn(&Path) -> DirectoryInfo;

/// Resolves the directory named by a key. Warns if the choice is not obvious, and reports an error
/// if two candidates contain a database.
pub(crate) fn resolve_directory(
    settings: &mut ResolvedSettings,
    name: &str,
    look: InspectDirectoryFn<'_>,
) -> Option<PathBuf> {
    let path = settings.text(name)?;
    let setting = settings.setting(name)?.entry.clone();
    warn_of_relative_path(settings, name, &setting);
    let readings = candidate_paths(&setting);
    if readings.len() < 2 {
        return Some(PathBuf::from(path));
    }
    let written = look(Path::new(&path)).path;
    let mut found: Vec<(PathBuf, DirectoryInfo)> = Vec::new();
    for reading in readings {
        let directory_info = look(&reading);
        // Paths that are linked to each other count as one directory.
        if found.iter().all(|(_, other)| other.path != directory_info.path) {
            found.push((reading, directory_info));
        }
    }
    let most = found.iter().map(|(_, directory_info)| directory_info.holds).max()?;
    let mut best = found.iter().filter(|(_, directory_info)| directory_info.holds == most);
    let (chosen, at) = best.next()?;
    let zookeepers = &found.first()?.0;
    if let Some((other, _)) = best.next().filter(|_| most == DirectoryContents::Database) {
        let whose = if chosen == zookeepers { " (ZooKeeper uses the first)" } else { "" };
        let wrong =
            format!("this can mean {chosen:?} or {other:?}, and both hold a database{whose}");
        settings.reject_key(name, &wrong, "one of them: move the other away");
    } else if chosen != zookeepers || at.path != written {
        warn_of_chosen_directory(settings, name, &setting, chosen, zookeepers);
    }
    Some(chosen.clone())
}

/// Returns the paths that an entry's value may refer to, with ZooKeeper's interpretation first.
pub(crate) fn candidate_paths(setting: &RawSetting) -> Vec<PathBuf> {
    let value = setting.value.as_str();
    if value.is_ascii() || setting.at.line.is_none() {
        return vec![PathBuf::from(value)];
    }
    let by_letter = setting.latin_1.as_deref().unwrap_or(value);
    let as_bytes: String = value.bytes().map(char::from).collect();
    let in_utf_8 = [by_letter, value, &as_bytes].map(PathBuf::from);
    let in_latin_1 = [by_letter, value].map(latin_1_path);
    let in_ascii = [by_letter, value].map(|text| PathBuf::from(ascii_path(text)));
    let mut readings: Vec<PathBuf> = Vec::new();
    for path in in_utf_8.into_iter().chain(in_latin_1).chain(in_ascii) {
        if !readings.contains(&path) {
            readings.push(path);
        }
    }
    readings
}

/// Converts a path to text that [`candidate_paths`] can convert back to the same path. If the path
/// is not UTF-8, each byte becomes one character.
pub(crate) fn path_to_text(path: &Path) -> String {
    match path.to_str() {
        Some(text) => text.to_owned(),
        None => path.as_os_str().as_encoded_bytes().iter().copied().map(char::from).collect(),
    }
}

/// Encodes a path as a program in an ISO-8859-1 locale would: one byte per character.
fn latin_1_path(text: &str) -> PathBuf {
    let bytes = text.chars().map(|c| u8::try_from(u32::from(c)).unwrap_or(b'?'));
    PathBuf::from(OsString::from_vec(bytes.collect()))
}

/// Encodes a path as a program in the `C` locale would.
fn ascii_path(text: &str) -> String {
    text.chars().map(|c| if c.is_ascii() { c } else { '?' }).collect()
}

/// Warns, as ZooKeeper does, about a relative path that does not begin with `./`.
fn warn_of_relative_path(settings: &mut ResolvedSettings, name: &str, setting: &RawSetting) {
    let path = &setting.value;
    if setting.at.line.is_some() && !path.starts_with('/') && !path.starts_with("./") {
        let text = "is relative to the working directory; prefix it with ./ if that is intended";
        settings.warn(&setting.at, format!("{name}={path}: {text}"));
    }
}

/// Warns that the chosen directory differs from the name as written, or from the directory that
/// ZooKeeper would use.
fn warn_of_chosen_directory(
    settings: &mut ResolvedSettings,
    name: &str,
    setting: &RawSetting,
    chosen: &Path,
    zookeepers: &Path,
) {
    let (value, as_written) = (&setting.value, Path::new(&setting.value));
    let escaped = properties::write_entry(name, value);
    let text = if chosen == zookeepers {
        format!(
            "using the directory {chosen:?}, because ZooKeeper reads this file as ISO-8859-1; to \
             use the name as written, stop the server, rename the directory, and write {escaped}"
        )
    } else if chosen == as_written {
        format!(
            "ZooKeeper would use {zookeepers:?}, because it reads this file as ISO-8859-1; write \
             {escaped}, which names this directory for both"
        )
    } else {
        format!(
            "using the directory {chosen:?}, because it holds the data; ZooKeeper may use \
             {zookeepers:?}"
        )
    };
    settings.warn(&setting.at, format!("{name}={value}: {text}"));
}

#[cfg(test)]
mod tests;
