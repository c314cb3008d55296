//! Finds the folder that a name beyond ASCII means. A wrong guess would begin a new, empty
//! database.
//!
//! ZooKeeper reads `zoo.cfg` as ISO-8859-1 and writes names in the encoding of its locale. So the
//! `ü` of a file in UTF-8 becomes two other characters there, and ZooKeeper uses another folder
//! than the file seems to name. Earlier versions of Quorate used the one that the file seems to
//! name.
//!
//! The rule: of all folders that an encoding can have made of the name, the one that holds a
//! database counts. Two of them are an error, since nobody can know which one is meant. Without a
//! database, the folder with `myid` counts, then one that exists, then the one that ZooKeeper would
//! use in a UTF-8 locale.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use crate::properties;
use crate::settings::{Entry, Settings};

/// What a folder holds. The order is by how much would be lost without the folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holds {
    /// The folder does not exist.
    Missing,
    /// The folder has no files of a server.
    Nothing,
    /// The folder has the id of a server, `myid`.
    MyId,
    /// The folder has snapshots or logs, of any engine.
    Database,
}

/// A folder as it was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder {
    /// What is in it.
    pub holds: Holds,
    /// Its path without links. Two names with the same path are one folder.
    pub path: PathBuf,
}

/// Says what a folder holds. The folder may be missing.
pub type LookAt<'a> = &'a dyn Fn(&Path) -> Folder;

/// The folder that an entry names. If the choice is doubtful there is a warning, and an error if
/// two folders hold a database.
pub(crate) fn folder(settings: &mut Settings, name: &str, look: LookAt<'_>) -> Option<PathBuf> {
    let path = settings.text(name)?;
    let entry = settings.setting(name)?.entry.clone();
    warn_of_relative(settings, name, &entry);
    let readings = readings(&entry);
    if readings.len() < 2 {
        return Some(PathBuf::from(path));
    }
    let written = look(Path::new(&path)).path;
    let mut found: Vec<(PathBuf, Folder)> = Vec::new();
    for reading in readings {
        let folder = look(&reading);
        // If one of the paths is a link to another, both are one folder.
        if found.iter().all(|(_, other)| other.path != folder.path) {
            found.push((reading, folder));
        }
    }
    let most = found.iter().map(|(_, folder)| folder.holds).max()?;
    let mut best = found.iter().filter(|(_, folder)| folder.holds == most);
    let (chosen, at) = best.next()?;
    let zookeepers = &found.first()?.0;
    if let Some((other, _)) = best.next().filter(|_| most == Holds::Database) {
        let whose = if chosen == zookeepers { " (ZooKeeper uses the first)" } else { "" };
        let wrong =
            format!("this can mean {chosen:?} or {other:?}, and both hold a database{whose}");
        let allowed = "one of them: move the other away".to_owned();
        let setting = settings.setting(name)?.clone();
        settings.reject(setting.key, &setting.entry, wrong, allowed);
    } else if chosen != zookeepers || at.path != written {
        explain(settings, name, &entry, chosen, zookeepers);
    }
    Some(chosen.clone())
}

/// The paths that the value of an entry may mean, beginning with ZooKeeper's.
pub(crate) fn readings(entry: &Entry) -> Vec<PathBuf> {
    let value = entry.value.as_str();
    if value.is_ascii() || entry.at.line.is_none() {
        return vec![PathBuf::from(value)];
    }
    let by_letter = entry.latin_1.as_deref().unwrap_or(value);
    let as_bytes: String = value.bytes().map(char::from).collect();
    let in_utf_8 = [by_letter, value, &as_bytes].map(PathBuf::from);
    let in_latin_1 = [by_letter, value].map(latin_1);
    let in_ascii = [by_letter, value].map(|text| PathBuf::from(ascii(text)));
    let mut readings: Vec<PathBuf> = Vec::new();
    for path in in_utf_8.into_iter().chain(in_latin_1).chain(in_ascii) {
        if !readings.contains(&path) {
            readings.push(path);
        }
    }
    readings
}

/// A path as text from which [`readings`] finds it again. Each byte becomes a character if the path
/// is not UTF-8.
pub(crate) fn text_of(path: &Path) -> String {
    match path.to_str() {
        Some(text) => text.to_owned(),
        None => path.as_os_str().as_encoded_bytes().iter().copied().map(char::from).collect(),
    }
}

/// The path that a program in a locale of ISO-8859-1 writes: a byte for each character.
fn latin_1(text: &str) -> PathBuf {
    let bytes = text.chars().map(|c| u8::try_from(u32::from(c)).unwrap_or(b'?'));
    PathBuf::from(OsString::from_vec(bytes.collect()))
}

/// The path that a program in the locale `C` writes.
fn ascii(text: &str) -> String {
    text.chars().map(|c| if c.is_ascii() { c } else { '?' }).collect()
}

/// Gives ZooKeeper's warning of a relative path that does not begin with `./`.
fn warn_of_relative(settings: &mut Settings, name: &str, entry: &Entry) {
    let path = &entry.value;
    if entry.at.line.is_some() && !path.starts_with('/') && !path.starts_with("./") {
        let text = "is relative to the working directory; prefix it with ./ if that is intended";
        settings.warn(&entry.at, format!("{name}={path}: {text}"));
    }
}

/// Warns if the chosen folder is not the one that the file seems to name, or not ZooKeeper's.
fn explain(settings: &mut Settings, name: &str, entry: &Entry, chosen: &Path, zookeepers: &Path) {
    let (value, as_written) = (&entry.value, Path::new(&entry.value));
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
    settings.warn(&entry.at, format!("{name}={value}: {text}"));
}

#[cfg(test)]
mod tests;
