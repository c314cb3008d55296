//! Configuration files: any text must yield a configuration or a list of printable errors.

use ::config::{ConfigSources, Errors, LoadedConfig, from_jvm_flags, parse, properties};
use quorate_client::Properties;
use std::path::Path;

/// Parses the bytes as a `zoo.cfg`.
pub(crate) fn zoo_cfg(data: &[u8]) {
    check_loaded(&parse("zoo.cfg", data));
    let read = properties::read("zoo.cfg", data);
    for entry in &read.entries {
        check_round_trip(&entry.key, &entry.value);
    }
    let text = String::from_utf8_lossy(data);
    let (key, value) = text.split_once('=').unwrap_or((&text, ""));
    check_round_trip(key, value);
}

/// Checks that parsing a written entry gives the same entry, except for the whitespace around key
/// and value.
fn check_round_trip(key: &str, value: &str) {
    let text = properties::write_entry(key, value);
    let again = properties::read("again", text.as_bytes());
    assert!(again.errors.is_empty());
    assert_eq!(again.entries.len(), 1);
    let trim = |text: &str| text.trim_matches(|c| c <= ' ').to_owned();
    let entry = &again.entries[0];
    assert_eq!((&entry.key, &entry.value), (&trim(key), &trim(value)));
}

/// Parses the bytes as a properties file. Entries must round-trip, and a removed key must be
/// absent.
pub(crate) fn properties_file(data: &[u8]) {
    let Ok(messages) = java_config::decode(data) else { return };
    let keys: Vec<String> = java_config::entries(messages.as_str())
        .filter_map(|entry| {
            let (key, value) = entry.split();
            let (key, value) =
                (java_config::unescape(key).ok()?, java_config::unescape(value).ok()?);
            let written = java_config::write_entry(&key, &value);
            let again = java_config::entries(&written).next().expect("an entry was written");
            let (again_key, again_value) = again.split();
            assert_eq!(java_config::unescape(again_key).as_ref(), Ok(&key));
            assert_eq!(java_config::unescape(again_value).as_ref(), Ok(&value));
            Some(key)
        })
        .collect();
    if let (Some(first), java_config::DecodedText::OfBytes(_)) = (keys.first(), &messages) {
        let mut rest = java_config::without_entries(data, |key| key == java_config::trim(first));
        java_config::end_last_line(&mut rest);
        let rest = rest.iter().map(|byte| char::from(*byte)).collect::<String>();
        let left = java_config::entries(&rest)
            .filter_map(|entry| java_config::unescape(entry.split().0).ok());
        assert!(!left.into_iter().any(|key| java_config::trim(&key) == java_config::trim(first)));
    }
}

/// Parses the bytes as client properties. If the server's properties parser finds no error, the
/// client's parser must agree with it.
pub(crate) fn client_properties(data: &[u8]) {
    const KEY: &str = "zookeeper.ssl.trustStore.location";
    let Ok(text) = std::str::from_utf8(data) else { return };
    let properties = match Properties::parse("client", text) {
        Ok(properties) => properties,
        Err(error) => return assert!(!error.to_string().is_empty()),
    };
    let read = properties::read("client", data);
    if let Some(tls) = properties.tls
        // Skip inputs with NUL bytes, which the server's parser refuses at the start of a file.
        && text.is_ascii()
        && !text.contains('\0')
        && read.errors.is_empty()
    {
        let entry = read.entries.iter().rfind(|entry| entry.key == KEY);
        let expected = entry.map(|entry| entry.value.as_str()).filter(|value| !value.is_empty());
        let store = tls.trust_store.map(|store| store.path);
        assert_eq!(store.as_deref(), expected.map(Path::new));
    }
}

/// Parses the bytes as JVM flags, alone and on top of a complete file.
pub(crate) fn jvm_flags(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    check_loaded(&from_jvm_flags(&text).config());
    check_loaded(&from_jvm_flags(&text).file("zoo.cfg", b"dataDir=/d\nclientPort=1\n").config());
}

/// Parses the bytes as a `java.env` script next to `zoo.cfg`.
pub(crate) fn start_script(data: &[u8]) {
    let variable =
        |name: &str| (name == "JVMFLAGS").then(|| "-Xmx1g -Dzookeeper.snapCount=5".to_owned());
    let scripts = [("/conf/java.env".to_owned(), Ok(data.to_vec()))];
    check_loaded(
        &ConfigSources::new()
            .start_script(&variable, &scripts, config::StartScriptKind::Kafka)
            .config(),
    );
}

fn check_loaded(loaded: &Result<LoadedConfig, Errors>) {
    match loaded {
        Ok(loaded) => {
            let sessions = &loaded.config.sessions;
            assert!(sessions.timeout_min <= sessions.timeout_max);
            assert!(loaded.warnings.iter().all(|warning| !warning.to_string().is_empty()));
        }
        Err(errors) => assert!(!errors.to_string().is_empty() && !errors.0.is_empty()),
    }
}
