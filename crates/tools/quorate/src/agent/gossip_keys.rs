//! Chooses an agent's gossip keys. As in Consul, the keys that a rotation has saved take precedence
//! over `encrypt`.

use agent::config::Secret;
use agent::{AgentOptions, Keyring};
use std::fmt::Display;
use std::path::{Path, PathBuf};

/// Fills in the keys of `options`. `flag` is the file in `--keys`.
pub(super) fn load(
    options: &mut AgentOptions,
    flag: Option<&Path>,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    let config = &options.config;
    let rotated = options.data.as_ref().map(|it| it.join("keyring"));
    let named = flag.or(config.quorate.keys_file.as_deref());
    if let Some(path) = named.or(rotated.as_deref().filter(|path| path.exists())) {
        let text = text_files::read(path).map_err(error_with_path(path))?;
        if config.encrypt.as_ref().is_some_and(|key| !text.contains(&key.0)) {
            warnings.push(overridden_warning(path));
        }
        options.keys = Keyring::parse(&text, Some(path.into())).map_err(error_with_path(path))?;
        return Ok(());
    }
    let encrypt = config.encrypt.as_ref().map(|Secret(key)| key);
    if let Some(path) = consul_keyring(options) {
        if let Some(key) = encrypt.filter(|_| options.has_run_before()) {
            // The other agents use the key of this one's last run, so a change would cut it off.
            warnings.extend(retired_key_warning(key, &path));
        } else {
            let keys = read_consul_keys(&path)?;
            if encrypt.is_some_and(|key| !keys.contains(key)) {
                warnings.push(overridden_warning(&path));
            }
            options.has_unsaved_keys = keys.iter().ne(encrypt);
            options.keys =
                Keyring::parse(&keys.join("\n"), rotated).map_err(error_with_path(&path))?;
            return Ok(());
        }
    }
    if let Some(key) = encrypt {
        options.keys = Keyring::parse(key, rotated).map_err(|error| format!("encrypt: {error}"))?;
    }
    Ok(())
}

/// The file with the keys that Consul would use on this host.
fn consul_keyring(options: &AgentOptions) -> Option<PathBuf> {
    let config = &options.config;
    if config.disable_keyring_file && config.encrypt.is_some() {
        return None;
    }
    let directory = if options.has_run_before() {
        // An agent that has gossiped without a key must not begin to encrypt alone.
        config.data_dir.as_deref()
    } else {
        options.consul_data_dir()
    };
    // A keyring that the agent may not see must not leave the gossip unencrypted.
    Some(directory?.join("serf/local.keyring")).filter(|path| path.try_exists().unwrap_or(true))
}

/// The keys that Consul has saved. It encrypts with the first.
fn read_consul_keys(path: &Path) -> Result<Vec<String>, String> {
    let text = std::fs::read(path).map_err(error_with_path(path))?;
    serde_json::from_slice(&text).map_err(error_with_path(path))
}

fn overridden_warning(path: &Path) -> String {
    format!("encrypt: has no effect, because the keys are in {}", path.display())
}

fn retired_key_warning(encrypt: &str, consuls: &Path) -> Option<String> {
    let keys = read_consul_keys(consuls).ok()?;
    if keys.first()? == encrypt {
        return None;
    }
    Some(format!(
        "encrypt: this agent has already run with this key, although Consul has replaced it with \
         the first key in {}. Rotate to that key with `quorate agent keys`, because hosts that \
         move from Consul now start with it",
        consuls.display()
    ))
}

/// Prefixes an error with a path.
fn error_with_path<E: Display>(path: &Path) -> impl Fn(E) -> String {
    move |error| format!("{}: {error}", path.display())
}
