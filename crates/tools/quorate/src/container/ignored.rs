//! Warnings about a container's variables and files that look like settings, but have no effect.
//!
//! The server itself warns about keys of `zoo.cfg`, system properties, Java agents, JMX and a
//! closed admin port.

use super::{DEFAULT_SETTINGS, EnvLookup, bitnami, is_zookeeper_home};
use crate::config_sources::{env_variable, read_start_scripts};
use std::path::{Path, PathBuf};

/// Prints the warnings for a server with this `zoo.cfg`, whose start scripts are in `config_dir`.
pub(crate) fn warn_about_ignored_settings(file: &Path, config_dir: &Path) {
    let scripts = read_start_scripts(config_dir);
    let variable = |name: &str| {
        Some(config::variable_after_scripts(&env_variable, &scripts, name))
            .filter(|value| !value.is_empty())
    };
    let foreign = std::env::vars_os().filter_map(|(name, value)| {
        let name = name.into_string().ok()?;
        is_foreign_setting(&name, &value.to_string_lossy()).then_some((name, VARIABLES_HINT))
    });
    let files = ignored_files(config_dir).map(|(path, hint)| (path.display().to_string(), hint));
    for (what, hint) in java_settings(&variable).into_iter().chain(foreign).chain(files) {
        eprintln!("warning: Quorate ignores {what}: {hint}");
    }
    if let Some(dir) = bitnami::ignored_directory(&std::fs::read(file).unwrap_or_default()) {
        eprintln!(
            "warning: Quorate ignores {}, because dataDir is elsewhere: see \
             docs/operating/bitnami.md",
            dir.display()
        );
    }
}

/// The settings that only a JVM could apply, each with a hint.
fn java_settings(variable: EnvLookup<'_>) -> Vec<(String, &'static str)> {
    let set = JAVA_VARIABLES.into_iter().filter(|(name, _)| variable(name).is_some());
    let heaps = ["JVMFLAGS", "SERVER_JVMFLAGS", "JAVA_TOOL_OPTIONS"]
        .into_iter()
        .filter(|name| variable(name).is_some_and(|flags| flags.contains("-Xmx")))
        .map(|name| (format!("-Xmx in {name}"), MEMORY_HINT));
    set.map(|(name, hint)| (name.to_owned(), hint)).chain(heaps).collect()
}

/// Whether a variable is misspelled, or meant for another image, such as Bitnami's or Confluent's.
fn is_foreign_setting(name: &str, value: &str) -> bool {
    // Kubernetes adds such variables for a service with the name `zookeeper`.
    let is_service_link =
        value.starts_with("tcp://") || name.contains("_SERVICE_") || name.contains("_TCP_");
    let is_known = OTHER_VARIABLES.contains(&name)
        || DEFAULT_SETTINGS.iter().any(|(_, known, _)| *known == name)
        || JAVA_VARIABLES.iter().any(|(known, _)| *known == name);
    (name.starts_with("ZOO_") || name.starts_with("ZOOKEEPER_")) && !is_known && !is_service_link
}

fn ignored_files(config_dir: &Path) -> impl Iterator<Item = (PathBuf, &'static str)> {
    let logging = ["logback.xml", "log4j.properties"].map(|name| (config_dir.join(name), LOG_HINT));
    // These directories are empty in the image, so any file in them was added by the user.
    let homes = entries("/".into()).filter(|dir| is_zookeeper_home(dir));
    let jars = homes.flat_map(|home| entries(home.join("lib"))).map(|path| (path, JAVA_HINT));
    let mut mounted = Vec::new();
    if !bitnami::is_same_directory(config_dir, bitnami::CONFIG_DIR.as_ref()) {
        mounted.extend(entries(bitnami::CONFIG_DIR.into()).map(|path| (path, BITNAMI_HINT)));
    }
    logging.into_iter().filter(|(path, _)| path.exists()).chain(jars).chain(mounted)
}

fn entries(dir: PathBuf) -> impl Iterator<Item = PathBuf> {
    std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// The variables that take effect, apart from those in [`DEFAULT_SETTINGS`].
const OTHER_VARIABLES: [&str; 8] = [
    "ZOO_4LW_COMMANDS_WHITELIST",
    "ZOO_CFG_EXTRA",
    "ZOO_CONF_DIR",
    "ZOO_DATADIR_AUTOCREATE_DISABLE",
    "ZOO_LOG_DIR",
    "ZOO_LOG_FILE",
    "ZOO_MY_ID",
    "ZOO_SERVERS",
];
const JAVA_VARIABLES: [(&str, &str); 3] =
    [("ZOO_LOG4J_PROP", LOG_HINT), ("ZK_SERVER_HEAP", MEMORY_HINT), ("CLASSPATH", JAVA_HINT)];
const LOG_HINT: &str = "set the log level with QUORATE_LOG";
const MEMORY_HINT: &str = "set a memory limit on the container";
const JAVA_HINT: &str = "it cannot load Java classes";
const BITNAMI_HINT: &str = "it does not search Bitnami's directory; see docs/operating/bitnami.md";
const VARIABLES_HINT: &str = "`quorate container --help` lists the supported variables";

#[cfg(test)]
mod tests {
    use super::is_foreign_setting;

    #[test]
    fn settings_of_other_images_are_foreign_and_service_links_are_not() {
        for name in ["ZOO_PORT", "ZOO_ENABLE_AUTH", "ZOO_MYID", "ZOOKEEPER_CLIENT_PORT"] {
            assert!(is_foreign_setting(name, "1"), "{name}");
        }
        let links = ["ZOOKEEPER_SERVICE_PORT", "ZOOKEEPER_PORT_2181_TCP_PORT"];
        for name in ["ZOO_MY_ID", "ZOO_TICK_TIME", "ZOOCFG", "TZ"].into_iter().chain(links) {
            assert!(!is_foreign_setting(name, "1"), "{name}");
        }
        assert!(!is_foreign_setting("ZOO_PORT", "tcp://10.0.0.1:2181"));
    }
}
