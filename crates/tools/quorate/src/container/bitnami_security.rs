//! Finds the settings of Bitnami's image without which a server would be more open than before.
//!
//! Quorate does not apply them. A setting counts as replaced when the operator has set the
//! corresponding keys, to whatever values, or has removed it.

use super::bitnami::{CONFIG_DIR, MANUAL};
use config::properties;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// A container's environment variables.
pub(super) type Variables = BTreeMap<String, String>;

/// Fails if the server with this `zoo.cfg` would drop a protection that Bitnami's image applied.
pub(super) fn check(zoo_cfg: &[u8], variables: &Variables) -> Result<(), String> {
    let mounted = Path::new(CONFIG_DIR).join("zoo.cfg");
    if !mounted.exists() {
        return check_variables(zoo_cfg, variables);
    }
    // With this file, Bitnami's image ignores the variables too.
    if fs::read(&mounted).is_ok_and(|bytes| bytes == zoo_cfg) {
        return Ok(());
    }
    Err(format!(
        "The server would ignore {}. Remove that file, or use it with:\n  \
         ZOO_CONF_DIR={CONFIG_DIR}\n  ZOOCFGDIR={CONFIG_DIR}\n{MANUAL}",
        mounted.display()
    ))
}

fn check_variables(zoo_cfg: &[u8], variables: &Variables) -> Result<(), String> {
    let entries = properties::read("zoo.cfg", zoo_cfg).entries;
    let settings = Variables::from_iter(entries.into_iter().map(|entry| (entry.key, entry.value)));
    let is_set = |key: &str| settings.contains_key(key) || is_in_jvm_flags(key, variables);
    let mut advice = Vec::new();
    for (name, lines) in PROTECTIONS {
        let missing = Vec::from_iter(lines.iter().copied().filter(|line| !is_set(key_of(line))));
        if switch(name, variables) == Some(true) && !missing.is_empty() {
            advice.push(format!("{name}: add to ZOO_CFG_EXTRA: {}", missing.join(" ")));
        }
    }
    // Bitnami's image turns these into keys, such as sessionRequireClientSASLAuth.
    for name in variables.keys() {
        let Some(key) = name.strip_prefix("ZOO_CFG_") else { continue };
        let key = key.replace('_', ".");
        if name != "ZOO_CFG_EXTRA" && !is_set(&key) {
            advice.push(format!("{name}: add to ZOO_CFG_EXTRA: {key}=VALUE"));
        }
    }
    let has_admin_server = settings.get("admin.enableServer").is_some_and(|it| it.trim() == "true");
    if switch("ZOO_ENABLE_ADMIN_SERVER", variables) == Some(false) && has_admin_server {
        advice.push("ZOO_ENABLE_ADMIN_SERVER: set ZOO_ADMINSERVER_ENABLED=false".to_owned());
    }
    if advice.is_empty() {
        return Ok(());
    }
    Err(format!(
        "Quorate ignores these variables of Bitnami's image, so the server could be more open \
         than before. Replace each one, or remove it to run without it:\n  {}\n{MANUAL}",
        advice.join("\n  ")
    ))
}

/// A Boolean variable as Bitnami's image reads it; `None` if it is not set.
fn switch(name: &str, variables: &Variables) -> Option<bool> {
    let file = variables.get(&format!("{name}_FILE"));
    let from_file = file.and_then(|path| fs::read_to_string(path).ok());
    let value = from_file.as_ref().or(variables.get(name))?.trim().to_lowercase();
    if value.is_empty() {
        return None;
    }
    Some(matches!(value.as_str(), "1" | "yes" | "true"))
}

fn is_in_jvm_flags(key: &str, variables: &Variables) -> bool {
    // The quorum's SASL keys work only in zoo.cfg.
    if key.starts_with("quorum.auth.") {
        return false;
    }
    let prefix = if key.starts_with("java.") { "-D" } else { "-Dzookeeper." };
    let mut values =
        ["JVMFLAGS", "SERVER_JVMFLAGS"].into_iter().filter_map(|name| variables.get(name));
    values.any(|flags| flags.contains(&format!("{prefix}{key}=")))
}

fn key_of(line: &str) -> &str {
    line.split_once('=').map_or(line, |(key, _)| key)
}

/// Bitnami's switches, each with the lines of `zoo.cfg` that turn the same protection on.
const PROTECTIONS: [(&str, &[&str]); 4] = [
    (
        "ZOO_ENABLE_AUTH",
        &[
            "java.security.auth.login.config=FILE",
            "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        ],
    ),
    (
        "ZOO_ENABLE_QUORUM_AUTH",
        &[
            "java.security.auth.login.config=FILE",
            "quorum.auth.enableSasl=true",
            "quorum.auth.learnerRequireSasl=true",
            "quorum.auth.serverRequireSasl=true",
        ],
    ),
    ("ZOO_TLS_CLIENT_ENABLE", &["secureClientPort=3181", "ssl.keyStore.location=FILE"]),
    ("ZOO_TLS_QUORUM_ENABLE", &["sslQuorum=true", "ssl.quorum.keyStore.location=FILE"]),
];

#[cfg(test)]
mod tests {
    use super::{Variables, check_variables};

    fn check(zoo_cfg: &str, variables: &[(&str, &str)]) -> Result<(), String> {
        let pairs = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
        check_variables(zoo_cfg.as_bytes(), &Variables::from_iter(pairs))
    }

    #[test]
    fn a_protection_is_refused_until_the_advised_keys_are_set() {
        for variable in [
            ("ZOO_ENABLE_AUTH", "yes"),
            ("ZOO_ENABLE_QUORUM_AUTH", "YES"),
            ("ZOO_TLS_CLIENT_ENABLE", "true"),
            ("ZOO_TLS_QUORUM_ENABLE", "1"),
            ("ZOO_CFG_enforce_auth_enabled", "true"),
        ] {
            let refusal = check("", &[variable]).unwrap_err();
            let (_, advice) = refusal.split_once("ZOO_CFG_EXTRA: ").unwrap();
            let lines = Vec::from_iter(advice.lines().next().unwrap().split(' '));
            assert!(check(&lines[1..].join("\n"), &[variable]).is_err(), "{refusal}");
            assert_eq!(check(&lines.join("\n"), &[variable]), Ok(()));
        }
    }

    #[test]
    fn a_closed_admin_port_stays_closed() {
        let variables = [("ZOO_ENABLE_ADMIN_SERVER", "no")];
        assert!(check("admin.enableServer=true", &variables).is_err());
        assert_eq!(check("admin.enableServer=false", &variables), Ok(()));
    }

    #[test]
    fn switches_that_are_off_and_keys_in_jvm_flags_are_accepted() {
        assert_eq!(check("", &[("ZOO_ENABLE_AUTH", "no"), ("ZOO_CFG_EXTRA", "a=b")]), Ok(()));
        let flags =
            ("JVMFLAGS", "-Djava.security.auth.login.config=/jaas -Dzookeeper.authProvider.1=P");
        assert_eq!(check("", &[("ZOO_ENABLE_AUTH", "yes"), flags]), Ok(()));
    }
}
