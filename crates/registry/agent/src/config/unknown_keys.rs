//! Decides whether a key that is not in the table stops the agent.
//!
//! Each release of Consul adds keys, and most concern features that agents lack. So an unknown key
//! only causes a warning, unless ignoring it could leave the agent less protected than its operator
//! thinks, or lose a setting that works. In doubt it is an error.

use crate::config::decode::ConfigField;
use crate::config::keys::{self, KeySpec, KeySupportLevel};
use crate::config::message::{ConfigDiagnostics, similar_name};

pub(crate) fn report_unknown_key(field: &ConfigField<'_>, diagnostics: &mut ConfigDiagnostics) {
    let effective = keys::all_keys().filter(|key| !matches!(key.effect, KeySupportLevel::Ignored));
    let reason = if let Some(name) = similar_key(field, effective) {
        format!("unknown key; did you mean {name}?")
    } else if may_be_protection(field) {
        "unknown key, which may be meant as a protection; correct or remove it".to_owned()
    } else if diagnostics.warnings.len() >= WARNINGS_MAX {
        "unknown key, and there are too many to ignore".to_owned()
    } else {
        diagnostics.warnings.push(field.no_effect_warning("the agent does not know this key"));
        return;
    };
    diagnostics.errors.push(field.message(&reason));
}

/// The name of one of these keys, or of its block, that the operator may have meant.
fn similar_key(
    field: &ConfigField<'_>,
    keys: impl Iterator<Item = &'static KeySpec>,
) -> Option<&'static str> {
    let with_block = |name: &'static str| [name, name.rsplit_once('.').map_or(name, |it| it.0)];
    similar_name(&field.key, &mut keys.flat_map(KeySpec::names).flat_map(with_block))
}

fn may_be_protection(field: &ConfigField<'_>) -> bool {
    let key = field.key.to_ascii_lowercase();
    let (block, name) = key.rsplit_once('.').unwrap_or(("", &key));
    !HARMLESS_BLOCKS.contains(&block) || has_protection_word(name) || contains_settings(field)
}

/// Whether an unknown block has a protection or a known key at any depth.
fn contains_settings(block: &ConfigField<'_>) -> bool {
    let items = block.items();
    let mut members = items.iter().flat_map(|item| item.members().unwrap_or_default());
    members.any(|(name, member)| {
        has_protection_word(name)
            || keys::find(name).is_some()
            || keys::is_block(name)
            || contains_settings(&member)
    })
}

/// Whether a name contains one of [`PROTECTION_WORDS`], or a word that is one edit away.
fn has_protection_word(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_misspelled = |known: &str, word: &str| {
        word.len().abs_diff(known.len()) <= 1 && strsim::osa_distance(word, known) <= 1
    };
    PROTECTION_WORDS.split_ascii_whitespace().any(|known| {
        name.contains(known) || name.split(['_', '-']).any(|word| is_misspelled(known, word))
    })
}

/// The blocks in which a key may be harmless. The empty name is the top level. All other blocks
/// decide who can reach the agent, or are Quorate's own.
const HARMLESS_BLOCKS: [&str; 4] = ["", "dns_config", "dns_config.soa", "ui_config"];
const PROTECTION_WORDS: &str = "access acl addr address allow audit auth bind block cert cidr \
    cipher crypt deny encrypt enforce http key listen password permission policy protect require \
    script secret secure security ssl strict tls token verification verify";
/// Each unknown key is compared with the whole table, so their number needs a limit.
const WARNINGS_MAX: usize = 200;
