//! Merges documents and flags into one configuration.
//!
//! All sources become one list of entries in Consul's order. Only the last value of a scalar key is
//! evaluated. An earlier value is therefore harmless, even if it is a template or a value that
//! would be rejected. Source: `agent/config/builder.go` and `deprecated.go` in Consul.

use crate::config::decode::ConfigField;
use crate::config::keys::{self, KeySpec, KeySupportLevel};
use crate::config::message::{ConfigDiagnostics, Error};
use crate::config::model::Config;
use crate::config::network::HostEnvironment;
use crate::config::rules;
use crate::config::slot::ConfigDraft;
use crate::config::sources::LoadedConfig;
use crate::config::unknown_keys::report_unknown_key;
use std::collections::BTreeSet;

/// One occurrence of a key.
pub(crate) struct KeyOccurrence<'a> {
    pub(crate) key: &'static KeySpec,
    /// The key's name in the table. For a supported key, this is the current spelling.
    pub(crate) name: &'static str,
    pub(crate) field: ConfigField<'a>,
}

impl KeyOccurrence<'_> {
    pub(crate) fn accumulates(&self) -> bool {
        match self.key.effect {
            KeySupportLevel::Works(slot) => slot(&mut ConfigDraft::default()).accumulates(),
            KeySupportLevel::Ignored | KeySupportLevel::Refused => {
                !self.field.is_scalar() || self.name.ends_with("_cidrs")
            }
        }
    }

    /// Whether the value needs no message, because it is empty or matches what the agent does
    /// anyway. For a block, the value of its `enabled` key is compared.
    fn needs_no_warning(&self) -> bool {
        let members = self.field.members().unwrap_or_default();
        let enabled = members.iter().rfind(|(name, _)| *name == "enabled");
        let field = enabled.map_or(&self.field, |(_, field)| field);
        let is_value = |quiet: &str| match quiet.parse::<bool>() {
            Ok(quiet) => field.boolean() == Ok(quiet),
            Err(_) => field.text() == Ok(quiet),
        };
        self.field.is_empty() || self.key.quiet_values.split_ascii_whitespace().any(is_value)
    }
}

/// The entries of one document. Within it, a key's current spelling overrides the older ones.
pub(crate) fn document_entries<'a>(
    document: &ConfigField<'a>,
    diagnostics: &mut ConfigDiagnostics,
) -> Vec<KeyOccurrence<'a>> {
    let mut ranked = Vec::new();
    flatten_block(document, &mut ranked, diagnostics);
    let mut entries = Vec::new();
    let mut best = std::collections::BTreeMap::new();
    for (rank, occurrence) in &ranked {
        let best = best.entry(occurrence.name).or_insert(*rank);
        *best = (*best).min(*rank);
    }
    let mut last = Vec::new();
    for (rank, occurrence) in ranked {
        if occurrence.name == "acl_datacenter" {
            // In Consul, this key overrides `acl.enabled` in the same file.
            last.push(occurrence);
        } else if rank == best[occurrence.name] || occurrence.accumulates() {
            entries.push(occurrence);
        }
    }
    entries.extend(last);
    entries
}

/// Collects the keys in a block, each with the index of its spelling.
fn flatten_block<'a>(
    block: &ConfigField<'a>,
    out: &mut Vec<(usize, KeyOccurrence<'a>)>,
    diagnostics: &mut ConfigDiagnostics,
) {
    let members = block.members().unwrap_or_else(|error| {
        diagnostics.errors.push(error);
        Vec::new()
    });
    for (_, field) in members {
        if diagnostics.errors.len() >= ERRORS_MAX {
            return;
        } else if let Some((key, name)) = keys::find(&field.key) {
            let works = matches!(key.effect, KeySupportLevel::Works(_));
            let rank = key.names().position(|other| other == name).filter(|_| works);
            let name = if works { key.name() } else { name };
            out.push((rank.unwrap_or(0), KeyOccurrence { key, name, field }));
        } else if keys::is_block(&field.key) {
            flatten_block(&field, out, diagnostics);
        } else {
            report_unknown_key(&field, diagnostics);
        }
    }
}

/// Evaluates the entries of all sources.
pub(crate) fn merge(
    mut entries: Vec<KeyOccurrence<'_>>,
    host: &HostEnvironment,
    mut diagnostics: ConfigDiagnostics,
) -> Result<LoadedConfig, Error> {
    let mut seen = BTreeSet::new();
    entries.reverse();
    entries.retain(|occurrence| occurrence.accumulates() || seen.insert(occurrence.name));
    entries.reverse();

    let mut draft = ConfigDraft::default();
    for KeyOccurrence { key, field, .. } in &entries {
        if let KeySupportLevel::Works(slot) = key.effect {
            diagnostics
                .errors
                .extend(slot(&mut draft).store(field, host, &mut diagnostics.warnings).err());
        }
    }
    // Count an invalid gossip key as present here, because a separate error already reports that it
    // is invalid.
    let has_gossip_key = host.has_gossip_key
        || draft.config.quorate.keys_file.is_some()
        || entries
            .iter()
            .any(|occurrence| occurrence.name == "encrypt" && !occurrence.field.is_empty());
    report_unsupported_keys(&entries, &mut diagnostics);
    report_server_tls_keys(&entries, &draft.config, has_gossip_key, &mut diagnostics);
    if diagnostics.errors.is_empty() {
        rules::apply_cross_key_rules(&mut draft, &entries, has_gossip_key, &mut diagnostics);
    }
    if !diagnostics.errors.is_empty() {
        diagnostics.errors.truncate(ERRORS_MAX);
        return Err(Error { messages: diagnostics.errors });
    }
    diagnostics
        .warnings
        .sort_by(|a, b| (&a.origin.file, a.origin.line).cmp(&(&b.origin.file, b.origin.line)));
    Ok(LoadedConfig { config: draft.config, warnings: diagnostics.warnings })
}

/// Reports each unsupported key, once per source.
fn report_unsupported_keys(entries: &[KeyOccurrence<'_>], diagnostics: &mut ConfigDiagnostics) {
    let mut seen = BTreeSet::new();
    for occurrence @ KeyOccurrence { key, name, field } in entries {
        if occurrence.needs_no_warning() || !seen.insert((field.file, name)) {
            continue;
        }
        match key.effect {
            KeySupportLevel::Works(_) => {}
            KeySupportLevel::Ignored => {
                diagnostics.warnings.push(field.no_effect_warning(key.description));
            }
            KeySupportLevel::Refused => {
                diagnostics
                    .errors
                    .push(field.message(&format!("is not supported: {}", key.description)));
            }
        }
    }
}

/// Reports the TLS settings that protect less than in Consul, once per source.
fn report_server_tls_keys(
    entries: &[KeyOccurrence<'_>],
    config: &Config,
    has_gossip_key: bool,
    diagnostics: &mut ConfigDiagnostics,
) {
    let mut seen = BTreeSet::new();
    for occurrence @ KeyOccurrence { key, field, .. } in entries {
        if !key.needs_gossip_key || occurrence.needs_no_warning() || !seen.insert(field.file) {
            continue;
        }
        if !has_gossip_key {
            diagnostics.errors.push(field.message(rules::NO_GOSSIP_KEY));
        } else if !config.quorate.embedded_ensemble {
            diagnostics.warnings.push(field.message(ONLY_FOR_SERVERS));
        }
    }
}

const ONLY_FOR_SERVERS: &str = "applies only to connections to servers that run with \
    --embedded-ensemble; the gossip key encrypts the other traffic between agents";
/// The maximum number of errors that one load reports. More errors would make the first ones hard
/// to find.
const ERRORS_MAX: usize = 50;
