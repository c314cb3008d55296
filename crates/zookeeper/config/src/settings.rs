//! Merges the entries of all sources by key and provides typed access to them.
//!
//! Later sources override earlier ones. If a source has a key twice, the last entry wins, with a
//! warning. Only the value of the winning entry is parsed. This module also applies each key's
//! `KeySupport`: a key that Quorate ignores causes a warning, and a key that it refuses causes an
//! error.
//!
//! Errors are collected. An invalid value is replaced by the default, so that one mistake does not
//! cause further errors.

mod typed_values;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, PendingWarning, SourceLocation, Warning};
use crate::keys::{self, KeyDefinition, KeySpelling, KeySupport, PROPERTY_PREFIX, ValueType};
use crate::properties;
use crate::value::{self, InvalidValue, SettingValue, ValueWithNote};
use wire::quorum::Membership;

/// One `key=value` of any source.
#[derive(Clone)]
pub(crate) struct RawSetting {
    pub(crate) key: String,
    pub(crate) value: String,
    /// The value as ZooKeeper decodes it, one character per byte, if that differs.
    pub(crate) latin_1: Option<String>,
    pub(crate) at: SourceLocation,
}

impl RawSetting {
    pub(crate) fn new(key: &str, value: &str, location: SourceLocation) -> RawSetting {
        RawSetting { key: key.to_owned(), value: value.to_owned(), latin_1: None, at: location }
    }

    /// Creates an entry of the file named `source`.
    pub(crate) fn of_file(setting: properties::Entry, source: &Arc<str>) -> RawSetting {
        let properties::Entry { key, value, latin_1, line } = setting;
        RawSetting {
            key,
            value,
            latin_1,
            at: SourceLocation { source: Arc::clone(source), line: Some(line) },
        }
    }
}

/// The entries of one source. They override the entries of earlier layers.
#[derive(Clone)]
pub(crate) struct SourceLayer {
    pub(crate) entries: Vec<RawSetting>,
    pub(crate) names: KeyLookupMode,
}

/// How the names in a layer are looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyLookupMode {
    /// The names are keys of `zoo.cfg`. ZooKeeper turns any key that it does not parse itself into
    /// a system property, by adding the prefix `zookeeper.`.
    File,
    /// Full names of system properties.
    Flags,
    /// The names are keys of `zoo.cfg`, with or without the prefix `zookeeper.`. ZooKeeper has no
    /// such source.
    CommandLine,
}

/// The winning entry for a key, with the key's row in the key table and the parsed value.
#[derive(Clone)]
pub(crate) struct ResolvedSetting {
    pub(crate) entry: RawSetting,
    pub(crate) key: &'static KeyDefinition,
    pub(crate) value: SettingValue,
}

/// The winning entries, by canonical key name.
#[derive(Default)]
pub(crate) struct ResolvedSettings {
    map: BTreeMap<String, ResolvedSetting>,
    /// All `-D` flags, including unknown ones.
    pub(crate) flags: BTreeMap<String, String>,
    /// The names of the flags that a JAAS file refers to.
    pub(crate) used_flags: Vec<String>,
    /// Whether a port without an address listens on loopback, instead of on all addresses.
    pub(crate) defaults_to_loopback: bool,
    /// Keys with an invalid value. They count as set, so that they are not also reported as
    /// missing.
    invalid_keys: BTreeSet<String>,
    /// Errors that matter only in an ensemble, with their keys. They are deferred until it is known
    /// whether this server runs standalone.
    deferred_errors: Vec<(String, Error)>,
    /// Unknown keys in the file that resemble a known key. Maps the known name to the line and the
    /// spelling found.
    pub(crate) misspelt: BTreeMap<&'static str, (u32, String)>,
    pub(crate) warnings: Vec<PendingWarning>,
    pub(crate) errors: Vec<Error>,
}

impl ResolvedSettings {
    pub(crate) fn from_layers(layers: &[SourceLayer]) -> Self {
        let mut settings = Self::default();
        let mut holding: BTreeMap<String, (&'static KeyDefinition, &RawSetting, KeyLookupMode)> =
            BTreeMap::new();
        for layer in layers {
            let of_layer = settings.index_layer_by_key(layer).into_iter();
            holding.extend(
                of_layer.map(|(name, (key, raw_setting))| (name, (key, raw_setting, layer.names))),
            );
        }
        for (canonical, (key, raw_setting, from)) in holding {
            match settings.parse_and_store(key, raw_setting, from) {
                Some(setting) => _ = settings.map.insert(canonical, setting),
                None => _ = settings.invalid_keys.insert(canonical),
            }
        }
        settings
    }

    /// Sets a key whose value is implied by another line.
    pub(crate) fn set_implied(&mut self, name: &str, value: &str, location: &SourceLocation) {
        let key = keys::named(name).expect("callers name keys of the table");
        let setting = self.parse_and_store(
            key,
            &RawSetting::new(name, value, location.clone()),
            KeyLookupMode::File,
        );
        self.map.extend(setting.map(|setting| (name.to_owned(), setting)));
    }

    /// Returns the value of any `-D` flag, for `${name}` in a JAAS file, and marks the flag as
    /// used.
    pub(crate) fn use_flag(&mut self, name: &str) -> Option<String> {
        self.used_flags.push(name.to_owned());
        self.flags.get(name).cloned()
    }

    fn index_layer_by_key<'a>(
        &mut self,
        layer: &'a SourceLayer,
    ) -> BTreeMap<String, (&'static KeyDefinition, &'a RawSetting)> {
        let mut holding: BTreeMap<String, (&'static KeyDefinition, &RawSetting)> = BTreeMap::new();
        for setting in &layer.entries {
            let found = match layer.names {
                KeyLookupMode::File => keys::find_in_file(&setting.key),
                KeyLookupMode::Flags => keys::find_in_flags(&setting.key),
                KeyLookupMode::CommandLine => keys::find_on_command_line(&setting.key),
            };
            let Some((key, canonical)) = found else {
                self.warn_of_unknown_key(layer.names, setting);
                continue;
            };
            if let Some((_, earlier)) = holding.insert(canonical.to_owned(), (key, setting)) {
                let is_same = earlier.value == setting.value;
                if is_membership_key(key) && !is_same {
                    let before = earlier.at.line.map_or_default(|n| format!(" in line {n}"));
                    let wrong = format!("already set{before} to a different value");
                    self.reject_entry(key, setting, wrong, "one line per key".to_owned());
                    continue;
                }
                let text = match earlier.at.line {
                    Some(line) => format!("{}: already set in line {line}", setting.key),
                    None => format!("{}: set twice", setting.key),
                };
                let holds = if is_same { "to the same value" } else { "the last value is used" };
                let separator = if is_same { ", " } else { "; " };
                self.warn(&setting.at, format!("{text}{separator}{holds}"));
            }
        }
        holding
    }

    fn warn_of_unknown_key(&mut self, syntax: KeyLookupMode, setting: &RawSetting) {
        let name = value::display_value(ValueType::Text, &setting.key);
        let bare =
            setting.key.strip_prefix(PROPERTY_PREFIX).filter(|_| syntax == KeyLookupMode::File);
        if let Some(bare) = bare.filter(|bare| keys::find_in_file(bare).is_some()) {
            let why = "ZooKeeper adds that prefix to the keys of this file itself";
            self.warn(&setting.at, format!("{name}: has no effect: {why}; write {bare} instead"));
            return;
        }
        let hint = match (keys::nearest(&setting.key), syntax) {
            (None, _) => String::new(),
            (Some(near), KeyLookupMode::Flags) if near.spelling == KeySpelling::Own => {
                format!("; {} is a key of the file, not a flag", near.name)
            }
            (Some(near), KeyLookupMode::Flags) => {
                format!("; did you mean {}?", near.system_property().unwrap_or_default())
            }
            (Some(near), KeyLookupMode::File | KeyLookupMode::CommandLine) => {
                if let Some(line) = setting.at.line {
                    self.misspelt.insert(near.name, (line, name.clone()));
                }
                format!("; did you mean {}?", near.name)
            }
        };
        let text = format!("{name}: unknown key, ignored{hint}");
        let warning = Warning { at: setting.at.clone(), text };
        self.warnings.push(PendingWarning::UnknownKey { key: setting.key.clone(), warning });
    }

    /// Parses the value and applies the key's disposition. Returns `None` on error.
    fn parse_and_store(
        &mut self,
        key: &'static KeyDefinition,
        setting: &RawSetting,
        from: KeyLookupMode,
    ) -> Option<ResolvedSetting> {
        let parsed = match value::parse(key, &setting.value) {
            Ok(parsed) => parsed,
            Err(wrong) => {
                self.handle_invalid_value(key, setting, from, wrong);
                return None;
            }
        };
        let accepted = self.report_key_support(key, setting, &parsed);
        accepted.then(|| ResolvedSetting { entry: setting.clone(), key, value: parsed.value })
    }

    /// Handles an invalid value. If ZooKeeper would fall back to its default, this server does the
    /// same and warns. Otherwise the value is an error.
    fn handle_invalid_value(
        &mut self,
        key: &KeyDefinition,
        setting: &RawSetting,
        from: KeyLookupMode,
        wrong: InvalidValue,
    ) {
        let is_ours = from == KeyLookupMode::CommandLine || key.is_checked_by_zookeeper();
        if let (false, KeySupport::Ignored { reason, .. }) = (is_ours, key.disposition) {
            self.warn(&setting.at, format!("{}: has no effect: {reason}", setting.key));
        } else if !is_ours && wrong.is_unreadable {
            let (shown, wrong) = (value::display_value(key.kind, &setting.value), wrong.wrong);
            let default = key.fallback.describe();
            let text =
                format!("{}={shown}: {wrong}, so it is treated as unset ({default})", setting.key);
            self.warn(&setting.at, text);
        } else {
            self.reject_entry(key, setting, wrong.wrong, wrong.allowed);
            // Only errors in system properties can be deferred. ZooKeeper checks the keys that it
            // parses itself before it knows whether there are other servers.
            if key.spelling == KeySpelling::Property {
                self.defer_ensemble_error(key, setting);
            }
        }
    }

    /// Defers the last error if its key matters only in an ensemble.
    fn defer_ensemble_error(&mut self, key: &KeyDefinition, setting: &RawSetting) {
        if key.is_ensemble_only() {
            self.deferred_errors
                .extend(self.errors.pop().map(|error| (setting.key.clone(), error)));
        }
    }

    /// Marks this server as standalone: deferred errors become warnings.
    pub(crate) fn mark_standalone(&mut self) {
        for (key, error) in std::mem::take(&mut self.deferred_errors) {
            self.warn(error.at(), format!("{key}: has no effect: this server is standalone"));
        }
    }

    /// Marks this server as part of an ensemble: deferred errors are reported, unless
    /// [`ResolvedSettings::mark_standalone`] was called first.
    pub(crate) fn mark_ensemble_member(&mut self) {
        let errors = std::mem::take(&mut self.deferred_errors);
        self.errors.extend(errors.into_iter().map(|(_, error)| error));
    }

    /// Adds the warning or error that the key's disposition requires. Returns whether the value is
    /// accepted.
    fn report_key_support(
        &mut self,
        key: &KeyDefinition,
        setting: &RawSetting,
        parsed: &ValueWithNote,
    ) -> bool {
        let expected = |unless: Option<&str>| {
            let unless = unless.and_then(|text| value::parse(key, text).ok());
            unless.is_some_and(|unless| unless.value == parsed.value)
        };
        match key.disposition {
            KeySupport::Honoured => {
                if let Some(note) = parsed.note {
                    let shown = value::display_value(key.kind, &setting.value);
                    self.warn(&setting.at, format!("{}={shown}: {note}", setting.key));
                }
                true
            }
            KeySupport::Inert(_) => true,
            KeySupport::Ignored { reason, unless } => {
                if !expected(unless) {
                    self.warn(&setting.at, format!("{}: has no effect: {reason}", setting.key));
                }
                true
            }
            KeySupport::Refused { unless, .. } if expected(unless) => true,
            KeySupport::Refused { reason, unless } => {
                let other = unless.map_or_default(|value| format!("{value}, or "));
                self.reject_unsupported(key, setting, reason, format!("{other}omit the key"));
                self.defer_ensemble_error(key, setting);
                false
            }
        }
    }

    pub(crate) fn warn(&mut self, location: &SourceLocation, text: String) {
        self.warnings.push(PendingWarning::Certain(Warning { at: location.clone(), text }));
    }

    /// Warns at the entry of this key, if it has one.
    pub(crate) fn warn_key(&mut self, name: &str, text: String) {
        if let Some(setting) = self.setting(name) {
            self.warn(&setting.entry.at.clone(), text);
        }
    }

    /// Warns that this key has no effect, if it is set.
    pub(crate) fn warn_of_no_effect(&mut self, name: &str, why: &str) {
        self.warn_key(name, format!("{name}: has no effect: {why}"));
    }

    pub(crate) fn reject_entry(
        &mut self,
        key: &KeyDefinition,
        setting: &RawSetting,
        wrong: String,
        allowed: String,
    ) {
        self.errors.push(Error::BadValue {
            at: setting.at.clone(),
            key: setting.key.clone(),
            value: value::display_value(key.kind, &setting.value),
            wrong,
            allowed,
        });
    }

    /// Rejects the value of this key, if it has one.
    pub(crate) fn reject_key(&mut self, name: &str, wrong: &str, allowed: &str) {
        if let Some(setting) = self.setting(name).cloned() {
            self.reject_entry(setting.key, &setting.entry, wrong.to_owned(), allowed.to_owned());
        }
    }

    pub(crate) fn reject_unsupported(
        &mut self,
        key: &KeyDefinition,
        setting: &RawSetting,
        reason: &str,
        allowed: String,
    ) {
        self.errors.push(Error::Refused {
            at: setting.at.clone(),
            key: setting.key.clone(),
            value: value::display_value(key.kind, &setting.value),
            reason: reason.to_owned(),
            allowed,
        });
    }

    /// The setting of a key, if a source has it.
    pub(crate) fn setting(&self, name: &str) -> Option<&ResolvedSetting> {
        self.map.get(name)
    }

    /// The address of a port, by the key that sets it.
    pub(crate) fn listen_address(&self, name: &str) -> Option<String> {
        if self.defaults_to_loopback && self.setting(name).is_none() {
            return Some("127.0.0.1".to_owned());
        }
        self.text(name)
    }

    /// The settings that have an effect, under their canonical names.
    pub(crate) fn effective_settings(&self) -> impl Iterator<Item = (&str, &ResolvedSetting)> {
        let all = self.map.iter().map(|(name, setting)| (name.as_str(), setting));
        all.filter(|(_, setting)| setting.key.disposition == KeySupport::Honoured)
    }

    /// The settings whose keys have the given prefix, such as `authProvider.`.
    pub(crate) fn with_prefix(&self, beginning: &str) -> impl Iterator<Item = &ResolvedSetting> {
        let from_there = self.map.range(beginning.to_owned()..);
        let of_family = from_there.take_while(move |(name, _)| name.starts_with(beginning));
        of_family.map(|(_, setting)| setting)
    }

    /// The settings that are system properties in ZooKeeper, with secrets redacted.
    pub(crate) fn system_properties(&self) -> Vec<(String, String)> {
        let property = |(name, setting): (&String, &ResolvedSetting)| {
            let flag = match setting.key.spelling {
                KeySpelling::Own => return None,
                KeySpelling::Bare => name.clone(),
                KeySpelling::Property | KeySpelling::Either | KeySpelling::OwnOrProperty => {
                    format!("{PROPERTY_PREFIX}{name}")
                }
            };
            let is_secret = setting.key.kind == ValueType::Secret;
            let value = if is_secret { "***".to_owned() } else { setting.entry.value.clone() };
            Some((flag, value))
        };
        let mut properties: Vec<_> = self.map.iter().filter_map(property).collect();
        properties.sort();
        properties
    }

    /// Whether a source sets the key, even if its value is invalid.
    pub(crate) fn is_mentioned(&self, name: &str) -> bool {
        self.map.contains_key(name) || self.invalid_keys.contains(name)
    }

    /// Whether a source sets the key, and the key is one that has an effect in Quorate.
    pub(crate) fn is_set_and_effective(&self, name: &str) -> bool {
        self.setting(name).is_some_and(|setting| setting.key.disposition == KeySupport::Honoured)
    }

    /// The lines of servers, groups and weights, in the order of the sources.
    pub(crate) fn membership_lines(&self) -> Vec<RawSetting> {
        let is_of_membership = |setting: &&ResolvedSetting| is_membership_key(setting.key);
        let lines = self.map.values().filter(is_of_membership);
        let mut lines: Vec<RawSetting> = lines.map(|setting| setting.entry.clone()).collect();
        lines.sort_by_key(|line| line.at.line);
        lines
    }
}

/// Whether a key is a line of the ensemble's configuration: a server, a group or a weight.
fn is_membership_key(key: &KeyDefinition) -> bool {
    key.is_prefix_key() && Membership::is_key(key.name)
}

/// Converts milliseconds to a duration. Negative values become 0.
pub(crate) fn millis(number: i64) -> Duration {
    Duration::from_millis(u64::try_from(number).unwrap_or(0))
}
