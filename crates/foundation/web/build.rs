//! Embeds all files in the directories `pages` and `lessons`, so that a new file does not have to
//! be added to a list. The crates `lab` and `console` use this script too.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let path = |name| env::var_os(name).map(PathBuf::from).ok_or(io::ErrorKind::NotFound);
    for directory in ["pages", "lessons"] {
        let (root, mut files) = (path("CARGO_MANIFEST_DIR")?.join(directory), Vec::new());
        if !root.exists() {
            continue;
        }
        println!("cargo::rerun-if-changed={directory}");
        collect_embedded_files(&root, "", &mut files)?;
        files.sort();
        let mut list = String::new();
        for name in files {
            let _infallible = write!(list, "({name:?}, include_str!({:?})),", root.join(&name));
        }
        fs::write(path("OUT_DIR")?.join(format!("{directory}.rs")), format!("&[{list}]"))?;
    }
    Ok(())
}

/// Adds the files below a directory, except type declarations and the hidden files of editors.
fn collect_embedded_files(
    directory: &Path,
    prefix: &str,
    files: &mut Vec<String>,
) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type()?.is_dir() {
            collect_embedded_files(&entry.path(), &format!("{prefix}{name}/"), files)?;
        } else if !name.starts_with('.') && !name.ends_with('~') && !name.ends_with(".d.ts") {
            files.push(format!("{prefix}{name}"));
        }
    }
    Ok(())
}
