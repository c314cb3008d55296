//! ZooKeeper's file tools: translates their options to `quorate inspect` and `quorate purge`
//! commands.

use super::ScriptOutcome;
use super::environment::{ScriptEnvironment, split_config_dir};
use crate::own_binary;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

/// `zkTxnLogToolkit.sh`: prints a log. With `-r` it repairs the checksums in a copy, and with `-c
/// -z ZXID` it truncates a copy after that transaction.
pub(super) fn txn_log_toolkit(words: &[String]) -> ScriptOutcome {
    let (mut print, mut files, mut fixes_checksums, mut chops, mut zxid) =
        (Vec::new(), Vec::new(), false, false, None);
    let mut rest = words.iter();
    while let Some(word) = rest.next() {
        match word.as_str() {
            // No confirmation is needed, because the original log is not modified.
            "-d" | "--dump" | "-y" | "--yes" => {}
            "-v" | "--verbose" => print.push("--verbose"),
            "-r" | "--recover" => fixes_checksums = true,
            "-c" | "--chop" => chops = true,
            "-z" | "--zxid" => zxid = rest.next(),
            other => files.push(other),
        }
    }
    match (files.as_slice(), chops, zxid) {
        ([file], true, Some(zxid)) => repair_copy(file, "chopped", &["--chop", zxid]),
        (_, true, _) => ScriptOutcome::failed(2, "-c needs -z ZXID and one log"),
        ([file], false, _) if fixes_checksums => repair_copy(file, "fixed", &["--fix-checksums"]),
        _ => ScriptOutcome::run_subcommand(&["inspect", "log"], &[print, files].concat()),
    }
}

/// Repairs a copy of a log. The copy's name is the log's name with `extension` appended.
fn repair_copy(file: &str, extension: &str, way: &[&str]) -> ScriptOutcome {
    let copy = format!("{file}.{extension}");
    let backup = format!("{copy}.backup");
    let repair = || -> io::Result<bool> {
        if Path::new(&copy).exists() {
            return Err(io::Error::other("it already exists"));
        }
        // `fs::copy` would copy the mode too, regardless of the umask.
        let mut original = File::open(file)?;
        let mode = original.metadata()?.mode();
        io::copy(
            &mut original,
            &mut File::options().write(true).create_new(true).mode(mode).open(&copy)?,
        )?;
        let mut command = own_binary::command();
        command.args(["inspect", "repair", &copy]).args(way).args(["--backup-to", &backup]);
        let is_done = command.status()?.success();
        for path in [Some(&backup), (!is_done).then_some(&copy)].into_iter().flatten() {
            if Path::new(path).exists() {
                fs::remove_file(path)?;
            }
        }
        Ok(is_done)
    };
    match repair() {
        Ok(is_done) => ScriptOutcome::Done(u8::from(!is_done)),
        Err(error) => ScriptOutcome::failed(1, &format!("{copy}: {error}")),
    }
}

/// `zkSnapShotToolkit.sh`: prints a snapshot.
pub(super) fn snapshot_toolkit(words: &[String]) -> ScriptOutcome {
    let ours = words.iter().map(|word| match word.as_str() {
        "-json" => "--json",
        other => other,
    });
    ScriptOutcome::run_subcommand(&["inspect", "snapshot"], &ours.collect::<Vec<_>>())
}

/// `zkCleanup.sh [--config DIR] [LOG_DIR [DATA_DIR]] -n COUNT`: removes old snapshots and logs from
/// the given directories, or else from those in `zoo.cfg`.
pub(super) fn cleanup(called: &Path, words: &[String]) -> ScriptOutcome {
    let (directory, words) = split_config_dir(words);
    let mut ours = Vec::new();
    let mut names_folders = false;
    let mut rest = words.iter();
    while let Some(word) = rest.next() {
        match word.as_str() {
            "-n" => ours.extend(["--keep".to_owned()].into_iter().chain(rest.next().cloned())),
            other => {
                names_folders |= !other.starts_with('-');
                ours.push(other.to_owned());
            }
        }
    }
    if !names_folders {
        let config = ScriptEnvironment::find(called, directory, None).config;
        ours.extend(["--config".to_owned(), config.to_string_lossy().into_owned()]);
    }
    ScriptOutcome::run_subcommand(&["purge"], &ours)
}
