//! Parses JVM flags such as those in `SERVER_JVMFLAGS`: `-Dzookeeper.snapCount=5 -Xmx1g`.
//!
//! A known property has the same meaning as in `zoo.cfg`; if both a flag and `zoo.cfg` set it,
//! `zoo.cfg` takes precedence. Three things cause a warning: unknown properties, Java agents, and
//! flags that name a file with further flags. Options that only tune a JVM are accepted without a
//! warning.
//!
//! [`java_config::split_words`] defines how the text is split into words.

use std::sync::Arc;

use crate::error::{SourceLocation, Warning};
use crate::keys;
use crate::settings::RawSetting;
use crate::sources::ConfigSources;

/// Creates configuration sources from a string of whitespace-separated JVM flags. Quoted text is
/// not split.
#[must_use]
pub fn from_jvm_flags(text: &str) -> ConfigSources {
    ConfigSources::new().flags(text)
}

/// A fragment of text and its source location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocatedText {
    /// `None` if only a shell could evaluate the text.
    pub(crate) text: Option<String>,
    pub(crate) at: SourceLocation,
}

impl LocatedText {
    pub(crate) fn new(text: impl Into<String>, location: SourceLocation) -> LocatedText {
        LocatedText { text: Some(text.into()), at: location }
    }

    /// The length of the text in bytes; an unknown text counts as 1.
    pub(crate) fn len(&self) -> usize {
        self.text.as_ref().map_or(1, String::len)
    }
}

/// A command-line word and the location where it begins.
pub(crate) type LocatedWord = java_config::FlagToken<SourceLocation>;

/// The entries for known properties, and the warnings about all other flags.
#[derive(Default)]
pub(crate) struct ParsedJvmFlags {
    pub(crate) entries: Vec<RawSetting>,
    /// All properties, including unknown ones, because a JAAS file may refer to them.
    pub(crate) properties: Vec<(String, String)>,
    pub(crate) warnings: Vec<Warning>,
}

/// Parses flags. A flag whose text is only partly known is skipped.
pub(crate) fn parse_flags(fragments: &[LocatedText]) -> ParsedJvmFlags {
    let mut flags = ParsedJvmFlags::default();
    let mut others: Vec<(Arc<str>, SourceLocation, String)> = Vec::new();
    for LocatedWord { text, at: location, .. } in
        split_into_words(fragments).into_iter().filter(|word| word.is_whole)
    {
        let Some(property) = text.strip_prefix("-D") else {
            flags.warnings.extend(warning_about(&text).map(|text| Warning { at: location, text }));
            continue;
        };
        let (key, value) = property.split_once('=').unwrap_or((property, ""));
        flags.properties.push((key.to_owned(), value.to_owned()));
        if key.starts_with(keys::PROPERTY_PREFIX) || keys::find_in_file(key).is_some() {
            if is_quoted(value) {
                let text = format!("{key}: the quotes are part of the value, as in ZooKeeper");
                flags.warnings.push(Warning { at: location.clone(), text });
            }
            flags.entries.push(RawSetting::new(key, value, location));
            continue;
        }
        if key == "com.sun.management.jmxremote.port" {
            let text = format!("-D{key} is ignored, because there is no JMX; {METRICS_HINT}");
            flags.warnings.push(Warning { at: location, text });
            continue;
        }
        // The warning shows names only: the value of an unknown property may be a secret.
        match others.iter_mut().find(|(source, ..)| *source == location.source) {
            Some((.., names)) => names.push_str(&format!(" -D{key}")),
            None => others.push((Arc::clone(&location.source), location, format!("-D{key}"))),
        }
    }
    flags.warnings.extend(
        others
            .into_iter()
            .map(|(_, location, names)| Warning { at: location, text: format!("{NO_JVM}{names}") }),
    );
    flags
}

/// Removes the properties in `used` from the warnings about unknown properties.
pub(crate) fn mark_used(warnings: &mut Vec<Warning>, used: &[String]) {
    let is_used = |flag: &str| used.iter().any(|name| flag.strip_prefix("-D") == Some(name));
    warnings.retain_mut(|warning| {
        let Some(flags) = warning.text.strip_prefix(NO_JVM) else { return true };
        let unused: Vec<&str> = flags.split(' ').filter(|flag| !is_used(flag)).collect();
        warning.text = format!("{NO_JVM}{}", unused.join(" "));
        warning.text != NO_JVM
    });
}

const NO_JVM: &str = "no effect, because there is no JVM: ";

/// Returns the warning for an option, unless the option only tunes the JVM. The warning omits a
/// Java agent's arguments, because they may be secret.
fn warning_about(option: &str) -> Option<String> {
    let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| option.starts_with(prefix));
    if begins(&["-javaagent:", "-agentlib:", "-agentpath:"]) {
        let agent = option.split('=').next().unwrap_or_default();
        return Some(format!("{agent} is not loaded, because there is no JVM; {METRICS_HINT}"));
    }
    begins(&["@", "-XX:VMOptionsFile="])
        .then(|| format!("{option} is not read: pass its -D flags in SERVER_JVMFLAGS"))
}

pub(crate) const METRICS_HINT: &str =
    "quorate.jmxExporterNames=true serves the JMX exporter's metrics to Prometheus";

/// Splits the pieces into words.
pub(crate) fn split_into_words(fragments: &[LocatedText]) -> Vec<LocatedWord> {
    let messages = fragments.iter().flat_map(|fragment| {
        let unknown = fragment.text.is_none().then_some(None);
        let known = fragment.text.iter().flat_map(|text| text.chars()).map(Some);
        known.chain(unknown).map(|message| (message, &fragment.at))
    });
    let words = java_config::split_words(&messages.collect::<Vec<_>>()).into_iter();
    words
        .map(|java_config::FlagToken { text, is_whole, at: location }| LocatedWord {
            text,
            is_whole,
            at: location.clone(),
        })
        .collect()
}

pub(crate) fn is_quoted(value: &str) -> bool {
    value.len() > 1 && ['"', '\''].iter().any(|q| value.starts_with(*q) && value.ends_with(*q))
}
