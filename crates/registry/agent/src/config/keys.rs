//! The table of configuration keys. The parser, the flags, the reload rules and the reference page
//! are all derived from it. The rows are in the modules `working` and `inactive`.

mod supported;
mod unsupported;

use crate::config::model::Config;
use crate::config::slot::{ConfigDraft, TypedFieldRef};

/// A row of the table.
pub(crate) struct KeySpec {
    /// Dotted names, separated by spaces. For a supported key, the names after the first are older
    /// spellings. For an unsupported key, the names are separate keys that are all treated alike.
    names: &'static str,
    /// The flags that set this key, separated by spaces. If `names` lists several keys, the flags
    /// set the first.
    flags: &'static str,
    /// Whether the flags are booleans, which take no separate value.
    pub(crate) is_switch: bool,
    reloads: bool,
    /// Whether the key protects traffic between hosts in Consul. Here it covers only the traffic of
    /// servers, so it is an error without a gossip key.
    pub(crate) needs_gossip_key: bool,
    /// The values that match what the agent does anyway, separated by spaces. They cause no warning
    /// or error.
    pub(crate) quiet_values: &'static str,
    pub(crate) effect: KeySupportLevel,
    /// What the key does, or why it is not supported.
    pub(crate) description: &'static str,
}

/// What happens when a key is set.
#[derive(Clone, Copy)]
pub(crate) enum KeySupportLevel {
    /// The value is stored in this slot.
    Works(for<'a> fn(&'a mut ConfigDraft) -> TypedFieldRef<'a>),
    /// A warning.
    Ignored,
    /// An error.
    Refused,
}

impl KeySpec {
    const fn new(
        names: &'static str,
        level: KeySupportLevel,
        description: &'static str,
    ) -> KeySpec {
        KeySpec {
            names,
            flags: "",
            is_switch: false,
            reloads: false,
            needs_gossip_key: false,
            quiet_values: "",
            effect: level,
            description,
        }
    }

    const fn with_flag(self, flags: &'static str) -> KeySpec {
        KeySpec { flags, ..self }
    }

    const fn with_switch(self, flags: &'static str) -> KeySpec {
        KeySpec { flags, is_switch: true, ..self }
    }

    const fn reloadable(self) -> KeySpec {
        KeySpec { reloads: true, ..self }
    }

    const fn with_gossip_key(self) -> KeySpec {
        KeySpec { needs_gossip_key: true, quiet_values: "false", ..self }
    }

    const fn with_quiet_values(self, quiet_values: &'static str) -> KeySpec {
        KeySpec { quiet_values, ..self }
    }

    pub(crate) fn name(&self) -> &'static str {
        self.names().next().expect("a row has a name")
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.names.split_ascii_whitespace()
    }

    pub(crate) fn flags(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.flags.split_ascii_whitespace()
    }
}

pub(crate) fn all_keys() -> impl Iterator<Item = &'static KeySpec> {
    supported::KEYS.iter().chain(unsupported::KEYS)
}

/// Finds a key regardless of case, as Consul does. Returns its row and its name in the table.
pub(crate) fn find(name: &str) -> Option<(&'static KeySpec, &'static str)> {
    all_keys()
        .find_map(|key| Some((key, key.names().find(|known| known.eq_ignore_ascii_case(name))?)))
}

/// Whether the table has keys below `name`.
pub(crate) fn is_block(name: &str) -> bool {
    let prefix = name.to_ascii_lowercase() + ".";
    all_keys().flat_map(KeySpec::names).any(|known| known.starts_with(&prefix))
}

pub(crate) fn find_flag(name: &str) -> Option<&'static KeySpec> {
    all_keys().find(|key| key.flags().any(|flag| flag == name))
}

pub(crate) fn keys_needing_restart(new: &Config, old: &Config) -> Vec<&'static str> {
    let draft = |config: &Config| ConfigDraft { config: config.clone(), ..ConfigDraft::default() };
    let (mut new, mut old) = (draft(new), draft(old));
    let differs = |key: &&KeySpec| match key.effect {
        KeySupportLevel::Works(slot) => !key.reloads && slot(&mut new) != slot(&mut old),
        KeySupportLevel::Ignored | KeySupportLevel::Refused => false,
    };
    all_keys().filter(differs).map(KeySpec::name).collect()
}

/// The tables of the reference page, as Markdown. A key without effect explains itself in its warning.
pub fn reference_markdown() -> String {
    let mut sections = [
        "## Keys that work\n\nWhere a row has several names, they are aliases of the same key.\n\n\
         | key | flag | reloads | meaning |\n|---|---|---|---|\n",
        "## Keys that need a gossip key\n\nThese protect [the servers' traffic](servers.md#tls). The \
         gossip key protects the rest, so an agent\nwithout one stops.\n\n\
         | key | flag | silent values | meaning |\n|---|---|---|---|\n",
        "## Keys that stop the agent\n\n\
         | key | flag | silent values | reason |\n|---|---|---|---|\n",
    ]
    .map(str::to_owned);
    let code = |words: &str, dash: &str| {
        let words = words.split_ascii_whitespace().map(|word| format!("`{dash}{word}`"));
        words.collect::<Vec<_>>().join(", ")
    };
    for key in all_keys() {
        let section = match key.effect {
            _ if key.needs_gossip_key => 1,
            KeySupportLevel::Works(_) => 0,
            KeySupportLevel::Refused => 2,
            KeySupportLevel::Ignored => continue,
        };
        let third = if key.reloads { "yes".to_owned() } else { code(key.quiet_values, "") };
        let (names, flags) = (code(key.names, ""), code(key.flags, "-"));
        sections[section] += &format!("| {names} | {flags} | {third} | {} |\n", key.description);
    }
    sections.join("\n")
}
