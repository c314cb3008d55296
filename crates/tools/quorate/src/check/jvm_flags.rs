//! Finds the settings that a running ZooKeeper has from its JVM flags, and that Quorate would lack.
//!
//! A service's unit or container often passes such flags, and the shell of the check has none of
//! them. No four-letter word reports them, so they come from the admin server or from `/proc`.

use super::findings::{Findings, Unknown};
use crate::config_sources;
use crate::serve::Arguments;
use config::LoadedConfig;
use console::ServerUsage;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// One message for each setting that would change with the switch.
pub(super) fn find_lost_settings(
    arguments: &Arguments,
    loaded: &LoadedConfig,
    usage: &ServerUsage,
    findings: &mut Findings,
) -> Vec<String> {
    if usage.is_quorate {
        return Vec::new();
    }
    let Some(flags) = usage.jvm_flags.clone().or_else(|| local_zookeeper_flags(arguments)) else {
        findings.unknown(
            Unknown::JvmFlags,
            "not checked: ZooKeeper's JVM flags; check the zoo.cfg with which it was started, on \
             its machine, or give --running the URL of its admin server",
        );
        return Vec::new();
    };
    let text = Vec::from_iter(flags.iter().map(|flag| quote(flag))).join(" ");
    match config_sources::load_with_flags(arguments, &text) {
        Ok(with_flags) => describe_differences(loaded, &with_flags),
        Err(error) => vec![format!("a server would not start with ZooKeeper's JVM flags: {error}")],
    }
}

fn describe_differences(loaded: &LoadedConfig, with_flags: &LoadedConfig) -> Vec<String> {
    // ZooKeeper sets some properties itself, to values that the configuration implies.
    if loaded.config == with_flags.config {
        return Vec::new();
    }
    let mut messages = Vec::new();
    for theirs in &with_flags.effective {
        let ours = loaded.effective.iter().find(|it| it.name == theirs.name);
        let ours = ours.map_or("no value", |it| it.value.as_str());
        if ours != theirs.value {
            messages.push(format!(
                "ZooKeeper's JVM flags give {}={}, but this server would have {ours}: set it in \
                 zoo.cfg, or run the check and the server with those flags in SERVER_JVMFLAGS",
                theirs.name, theirs.value
            ));
        }
    }
    messages
}

/// The `-D` flags of the process on this machine that runs ZooKeeper with the checked file.
fn local_zookeeper_flags(arguments: &Arguments) -> Option<Vec<String>> {
    let [file] = arguments.positional.as_slice() else { return None };
    let wanted = file_identity(Path::new(file))?;
    for entry in std::fs::read_dir("/proc").ok()?.flatten() {
        let process = entry.path();
        // Most entries are no processes, or belong to other programs.
        let Ok(bytes) = std::fs::read(process.join("cmdline")) else { continue };
        let line = String::from_utf8_lossy(&bytes);
        let words = Vec::from_iter(line.split_terminator('\0'));
        let [flags @ .., class, file] = words.as_slice() else { continue };
        // The process may have another root or working directory.
        let path = match file.strip_prefix('/') {
            Some(below_root) => process.join("root").join(below_root),
            None => process.join("cwd").join(file),
        };
        if class.starts_with(SERVER_PACKAGE) && file_identity(&path) == Some(wanted) {
            let properties = flags.iter().filter(|flag| flag.starts_with("-D"));
            return Some(properties.map(ToString::to_string).collect());
        }
    }
    None
}

fn file_identity(path: &Path) -> Option<(u64, u64)> {
    let metadata = path.metadata().ok()?;
    Some((metadata.dev(), metadata.ino()))
}

/// Keeps a flag that contains whitespace in one word.
fn quote(flag: &str) -> String {
    if flag.contains('"') { format!("'{flag}'") } else { format!("\"{flag}\"") }
}

/// The package of `QuorumPeerMain` and `ZooKeeperServerMain`.
const SERVER_PACKAGE: &str = "org.apache.zookeeper.server.";
