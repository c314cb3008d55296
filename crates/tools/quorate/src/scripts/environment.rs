//! Locates the files that ZooKeeper's scripts use, by the rules of `zkEnv.sh`: from the
//! environment, from the scripts in the configuration directory, and from the location of the
//! invoked script.

use crate::config_sources::{env_variable, read_start_scripts};
use config::{ScriptFile, client_flags, variable_after_scripts};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The files of one server.
#[derive(Debug)]
pub(super) struct ScriptEnvironment {
    /// The path of `zoo.cfg`.
    pub(super) config: PathBuf,
    /// The directory with the scripts (`ZOOCFGDIR`).
    pub(super) config_dir: PathBuf,
    scripts: Vec<ScriptFile>,
    /// The parent of the script's directory.
    prefix: PathBuf,
}

impl ScriptEnvironment {
    /// Locates the files. `called` is the path by which the script was invoked, `folder` is the
    /// value of `--config`, and `file` is the configuration file given after the subcommand.
    pub(super) fn find(
        called: &Path,
        directory: Option<&str>,
        file: Option<&str>,
    ) -> ScriptEnvironment {
        let prefix = script_dir(called).join("..");
        let given = directory.map(str::to_owned).or_else(|| env_variable("ZOOCFGDIR"));
        let directory = given.map_or_else(|| default_config_dir(&prefix), PathBuf::from);
        let scripts = read_start_scripts(&directory);
        let named = file.map(str::to_owned).or_else(|| non_empty_variable(&scripts, "ZOOCFG"));
        let named = named.unwrap_or_else(|| "zoo.cfg".to_owned());
        // A path is used as it is; a bare file name is relative to the configuration directory.
        let config = if named.contains('/') { PathBuf::from(named) } else { directory.join(named) };
        ScriptEnvironment { config, config_dir: directory, scripts, prefix }
    }

    /// The value of a variable after the scripts have been applied, if it is set and not empty.
    pub(super) fn variable(&self, name: &str) -> Option<String> {
        non_empty_variable(&self.scripts, name)
    }

    /// The variables that hold JVM flags for clients. Prints warnings about flags that cannot be
    /// parsed.
    pub(super) fn client_flags(&self) -> BTreeMap<&'static str, String> {
        let (values, warnings) = client_flags(&env_variable, &self.scripts);
        warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
        values.into_iter().collect()
    }

    /// The log directory.
    pub(super) fn log_dir(&self) -> PathBuf {
        let given = self.variable("ZOO_LOG_DIR").map(PathBuf::from);
        given.unwrap_or_else(|| self.prefix.join("logs"))
    }

    /// The name of a log file without its extension.
    pub(super) fn log_name(&self) -> String {
        let user = self.variable("USER").unwrap_or_default();
        let host = platform::host_name();
        format!("zookeeper-{user}-server-{host}")
    }
}

fn non_empty_variable(scripts: &[ScriptFile], name: &str) -> Option<String> {
    Some(variable_after_scripts(&env_variable, scripts, name)).filter(|value| !value.is_empty())
}

/// The directory of a script. A bare name is looked up in `PATH`.
fn script_dir(called: &Path) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = match called.parent() {
        Some(parent) if !parent.is_empty() => Some(parent.to_owned()),
        _ => std::env::split_paths(&path).find(|directory| directory.join(called).is_file()),
    };
    let directory = found.unwrap_or_else(|| PathBuf::from("."));
    directory.canonicalize().unwrap_or(directory)
}

/// The first configuration directory that exists. It looks under `prefix` first, as for an unpacked
/// archive, and then in the locations that packages use.
fn default_config_dir(prefix: &Path) -> PathBuf {
    let beside = [prefix.join("conf"), prefix.join("etc/zookeeper")];
    let installed = ["/etc/quorate", "/etc/zookeeper/conf", "/etc/zookeeper"].map(PathBuf::from);
    let mut directories = beside.into_iter().chain(installed);
    directories.find(|directory| directory.is_dir()).unwrap_or_else(|| prefix.join("conf"))
}

/// Splits off `--config DIR`, which `zkEnv.sh` accepts before a script's own arguments.
pub(super) fn split_config_dir(words: &[String]) -> (Option<&str>, &[String]) {
    match words {
        [flag, dir, rest @ ..] if flag == "--config" => (Some(dir), rest),
        rest => (None, rest),
    }
}
