//! Parses JVM flags such as those in `SERVER_JVMFLAGS`: `-Dzookeeper.snapCount=5 -Xmx1g`.
//!
//! A known property has the same meaning as in `zoo.cfg`; if both a flag and `zoo.cfg` set it,
//! `zoo.cfg` takes precedence. Three things cause a warning: unknown properties, Java agents, and
//! flags that name a file with further flags. Options that only tune a JVM are accepted without a
//! warning.
//!
//! [`java_config::split_words`] defines how the text is split into words.

use crate::error::{PendingWarning, SourceLocation, Warning};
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
    pub(crate) warnings: Vec<PendingWarning>,
}

impl ParsedJvmFlags {
    fn warn(&mut self, at: SourceLocation, text: String) {
        self.warnings.push(PendingWarning::Certain(Warning { at, text }));
    }
}

/// Parses flags. A flag whose text is only partly known is skipped.
pub(crate) fn parse_flags(fragments: &[LocatedText]) -> ParsedJvmFlags {
    let mut flags = ParsedJvmFlags::default();
    let mut others: Vec<(SourceLocation, Vec<String>)> = Vec::new();
    for LocatedWord { text, at: location, .. } in
        split_into_words(fragments).into_iter().filter(|word| word.is_whole)
    {
        let Some(property) = text.strip_prefix("-D") else {
            if let Some(text) = warning_about(&text) {
                flags.warn(location, text);
            }
            continue;
        };
        let (key, value) = property.split_once('=').unwrap_or((property, ""));
        flags.properties.push((key.to_owned(), value.to_owned()));
        if key.starts_with(keys::PROPERTY_PREFIX) || keys::find_in_file(key).is_some() {
            if is_quoted(value) {
                let text = format!("{key}: the quotes are part of the value, as in ZooKeeper");
                flags.warn(location.clone(), text);
            }
            flags.entries.push(RawSetting::new(key, value, location));
            continue;
        }
        if key == "com.sun.management.jmxremote.port" {
            let text = format!("-D{key} is ignored, because there is no JMX; {METRICS_HINT}");
            flags.warn(location, text);
            continue;
        }
        match others.iter_mut().find(|(first, _)| first.source == location.source) {
            Some((_, names)) => names.push(key.to_owned()),
            None => others.push((location, vec![key.to_owned()])),
        }
    }
    for (at, names) in others {
        flags.warnings.push(PendingWarning::JvmProperties { at, names });
    }
    flags
}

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
    let characters = fragments.iter().flat_map(|fragment| {
        let unknown = fragment.text.is_none().then_some(None);
        let known = fragment.text.iter().flat_map(|text| text.chars()).map(Some);
        known.chain(unknown).map(|character| (character, &fragment.at))
    });
    let words = java_config::split_words(&characters.collect::<Vec<_>>()).into_iter();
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
