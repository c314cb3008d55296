//! Finds the programs that tests start: the `quorate` binary, ZooKeeper, and the tools that
//! `.ci/install` installs. Also reserves ports for them.

pub mod databases;
mod ports;

pub use ports::free_port;

use anyhow::{Context, Result, ensure};
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The root of the checkout.
#[must_use]
pub fn repository_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The directory into which `.ci/install` puts software that is not a system package.
///
/// # Errors
/// If neither `QUORATE_CACHE` nor `HOME` is set.
pub fn tool_cache_dir() -> Result<PathBuf> {
    let home = || Some(Path::new(&env::var_os("HOME")?).join(".cache/quorate"));
    env::var_os("QUORATE_CACHE").map(PathBuf::from).or_else(home).context("HOME is not set")
}

/// The binary that `QUORATE_BIN` names, or else the one built with the same profile as the caller.
///
/// # Errors
/// If it has not been built.
pub fn quorate_binary() -> Result<PathBuf> {
    if let Some(path) = env::var_os("QUORATE_BIN") {
        return Ok(PathBuf::from(path));
    }
    let caller = env::current_exe()?;
    // Cargo puts programs into the profile's directory, and tests into `build/PACKAGE/HASH/out`
    // below it.
    let is_test = caller.parent().is_some_and(|directory| directory.ends_with("out"));
    let profile = caller.ancestors().nth(if is_test { 5 } else { 1 });
    let path = profile.context("the caller is in no directory")?.join("quorate");
    ensure!(
        path.exists(),
        "{} does not exist: run `cargo build` with the same profile first, or set QUORATE_BIN",
        path.display()
    );
    Ok(path)
}

/// The binary of the last release, which `xtask/scripts/previous-release` builds.
///
/// # Errors
/// If it has not been built.
pub fn previous_release_binary() -> Result<PathBuf> {
    let commit = include_str!("../../../xtask/last-release").trim();
    let path = tool_cache_dir()?.join("releases").join(commit).join("quorate");
    ensure!(path.exists(), "{} does not exist: run xtask/scripts/previous-release", path.display());
    Ok(path)
}

/// The command that runs ZooKeeper `3.8` or `3.9`. The caller adds the path of a `zoo.cfg`.
#[must_use]
pub fn zookeeper_command(release: &str) -> Command {
    let mut command = Command::new(repository_root().join("tests/interop/zookeeper/reference"));
    command.arg(release);
    command
}
