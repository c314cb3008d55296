//! Finds and reads configuration files.
//!
//! The files of a directory are read in the byte order of their names. Symbolic links are followed,
//! as a Kubernetes ConfigMap requires, and subdirectories are skipped.

use crate::config::document::{DOCUMENT_SIZE_MAX_BYTES, DocumentNode, Format, parse_document};
use crate::config::message::{ConfigDiagnostic, ConfigDiagnostics, SettingLocation};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// A parsed file or fragment.
pub(crate) struct ConfigDocument {
    pub(crate) name: String,
    pub(crate) root: DocumentNode,
}

impl ConfigDocument {
    pub(crate) fn parse(
        name: &str,
        bytes: impl AsRef<[u8]>,
        format: Format,
    ) -> Result<ConfigDocument, ConfigDiagnostic> {
        let root = parse_document(bytes, format).map_err(|error| {
            let column = Some(error.position.column);
            let location = SettingLocation { column, ..SettingLocation::new(name, error.position) };
            ConfigDiagnostic::new(location, "", &error.reason)
        })?;
        Ok(ConfigDocument { name: name.to_owned(), root })
    }

    pub(crate) fn read(path: &Path, format: Format) -> Result<ConfigDocument, ConfigDiagnostic> {
        let name = path.display().to_string();
        let mut bytes = Vec::new();
        let limit = DOCUMENT_SIZE_MAX_BYTES as u64 + 1;
        let read = File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes));
        read.map_err(|error| unreadable_file_error(path, &error))?;
        ConfigDocument::parse(&name, bytes, format)
    }
}

/// The files that `path` stands for. `forced` is the value of `-config-format`.
pub(crate) fn list_config_files(
    path: &Path,
    forced: Option<Format>,
    diagnostics: &mut ConfigDiagnostics,
) -> Vec<(PathBuf, Format)> {
    try_list_config_files(path, forced, diagnostics).unwrap_or_else(|error| {
        diagnostics.errors.push(error);
        Vec::new()
    })
}

fn try_list_config_files(
    path: &Path,
    forced: Option<Format>,
    diagnostics: &mut ConfigDiagnostics,
) -> Result<Vec<(PathBuf, Format)>, ConfigDiagnostic> {
    let metadata =
        |path: &Path| fs::metadata(path).map_err(|error| unreadable_file_error(path, &error));
    if !metadata(path)?.is_dir() {
        let format = forced.or_else(|| Format::of_path(path));
        let format = format
            .ok_or_else(|| ConfigDiagnostic::for_source(&path.display().to_string(), NO_FORMAT))?;
        return Ok(vec![(path.to_owned(), format)]);
    }
    let paths = fs::read_dir(path).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.map_err(|error| unreadable_file_error(path, &error))?;
    paths.sort();
    let mut files = Vec::new();
    for path in paths {
        // For a symbolic link, Consul derives the format from the file name of the link's target.
        // This crate also accepts the name of the link itself.
        let of_target = || Format::of_path(&fs::canonicalize(&path).ok()?);
        match forced.or_else(of_target).or_else(|| Format::of_path(&path)) {
            Some(format) if metadata(&path)?.is_file() => files.push((path, format)),
            None if path.is_file() => {
                let reason = format!("is skipped: {NO_FORMAT}");
                diagnostics
                    .warnings
                    .push(ConfigDiagnostic::for_source(&path.display().to_string(), reason));
            }
            Some(_) | None => {}
        }
    }
    Ok(files)
}

fn unreadable_file_error(path: &Path, error: &io::Error) -> ConfigDiagnostic {
    ConfigDiagnostic::for_source(&path.display().to_string(), format!("cannot be read: {error}"))
}

const NO_FORMAT: &str = "the name must end with .hcl or .json, unless -config-format is given";
