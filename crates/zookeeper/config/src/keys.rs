//! The table of all configuration keys: name, value type (`ValueType`), default, how Quorate
//! handles the key, and a line of help.
//!
//! The parser looks keys up here, `describe` formats the table as help text, and `compat_rows`
//! formats it for docs/compatibility.md. ARCHITECTURE.md lists the steps that add a key.
//!
//! Invariant: names are unique, and every fixed default is a valid value of the key's type
//! (tested).

mod audit;
mod authentication;
mod connections;
mod features;
mod limits;
mod monitoring;
mod quorum;
mod storage;
mod tls;

/// One key of `zoo.cfg`, or a family of keys: all keys with a common prefix, such as `server.*`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyDefinition {
    /// The spelling in `zoo.cfg`; for a family, the common prefix followed by `.*`.
    pub name: &'static str,
    /// Whether the key is also a JVM flag, and under which name.
    pub spelling: KeySpelling,
    /// The values that the key accepts.
    pub kind: ValueType,
    /// The default if no source sets the key.
    pub fallback: DefaultValue,
    /// Whether the key has an effect and, if not, whether setting it causes a warning or an error.
    pub disposition: KeySupport,
    /// One line of help, without a full stop.
    pub help: &'static str,
}

/// How a key may be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySpelling {
    /// A key that exists only in `zoo.cfg` and has no JVM flag.
    Own,
    /// The system property `zookeeper.<name>`. In the file it is written without the prefix, which
    /// ZooKeeper adds itself.
    Property,
    /// A system property without the `zookeeper.` prefix. ZooKeeper reads it only from JVM flags;
    /// if the key is in the file, ZooKeeper adds the prefix and so no longer recognises it. Quorate
    /// also reads it from the file.
    Bare,
    /// A system property that ZooKeeper reads with and without prefix.
    Either,
    /// A key of the file. The JVM flag `zookeeper.<name>` applies if the file does not set the key.
    OwnOrProperty,
}

/// The values that a key accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    /// An integer from `min` to `max` inclusive. Properties may be written in hex, such as `0x1f`.
    Int {
        /// The smallest allowed number.
        min: i64,
        /// The largest allowed number.
        max: i64,
        /// The unit of the number.
        unit: Unit,
    },
    /// A decimal from 0 to 1.
    Ratio,
    /// A decimal.
    Decimal,
    /// `true` or `false`, case-insensitive; anything else is an error.
    StrictBool,
    /// `true`, case-insensitive; anything else is false, with a warning unless it is `false`.
    LenientBool,
    /// `yes` or `no`; anything else means the default, with a warning.
    YesNo,
    /// A number of hours, or a number with the suffix `ms`, `s`, `m`, `h` or `d`; 0 or less means
    /// off.
    Interval,
    /// A path.
    Path,
    /// A host name or an IP address.
    Address,
    /// Words separated by commas.
    Csv,
    /// One of these words, case-insensitive.
    Choice(&'static [&'static str]),
    /// Any text.
    Text,
    /// Any text. Messages never show it.
    Secret,
    /// `host:port:port[:role][;[host:]port]`, a server of an ensemble.
    Member,
}

/// The unit of an integer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// 1/1000 s.
    Milliseconds,
    /// Seconds.
    Seconds,
    /// Bytes.
    Bytes,
    /// Bytes, or with the suffix `k`, `m`, `g` or `t` multiples of 1024, as in JVM flags.
    Size,
    /// 1024 bytes.
    Kibibytes,
    /// Multiples of tickTime.
    Ticks,
    /// A TCP port.
    Port,
    /// A plain count.
    Count,
}

/// The default if no source sets a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultValue {
    /// This value, written as in the file.
    Is(&'static str),
    /// A value that is computed from other keys; the text says how.
    Derived(&'static str),
    /// No value: the feature is off, or the platform default applies.
    Unset,
    /// There is no default: a file without the key is an error.
    Required,
}

/// How Quorate handles a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySupport {
    /// The key has the same effect as in ZooKeeper.
    Honoured,
    /// The key could not change any behaviour, so it is accepted without a warning. The text says
    /// why it has no effect.
    Inert(&'static str),
    /// The key has no effect, and one warning says why.
    Ignored {
        /// Why the key has no effect.
        reason: &'static str,
        /// A value that causes no warning, because it describes what Quorate does anyway.
        unless: Option<&'static str>,
    },
    /// Setting the key is an error. This is for keys that an operator relies on, such as those that
    /// require encryption: a server that ignored them would not be safe.
    Refused {
        /// Why Quorate does not support the key.
        reason: &'static str,
        /// A value that causes no error, because it describes what Quorate does anyway.
        unless: Option<&'static str>,
    },
}

/// Rows under one heading.
#[derive(Clone, Copy, Debug)]
pub struct KeyGroup {
    /// The heading.
    pub title: &'static str,
    /// The rows.
    pub rows: &'static [KeyDefinition],
}

/// The whole table.
pub const GROUPS: &[KeyGroup] = &[
    KeyGroup { title: "Storage", rows: storage::ROWS },
    KeyGroup { title: "Client connections", rows: connections::ROWS },
    KeyGroup { title: "Limits of connections", rows: connections::LIMITS },
    KeyGroup { title: "Throttling", rows: connections::THROTTLING },
    KeyGroup { title: "Memory and stored data", rows: limits::ROWS },
    KeyGroup { title: "Features and access", rows: features::ROWS },
    KeyGroup { title: "Authentication", rows: authentication::ROWS },
    KeyGroup { title: "TLS for clients", rows: tls::CLIENT_ROWS },
    KeyGroup { title: "TLS", rows: tls::ROWS },
    KeyGroup { title: "Ensembles", rows: quorum::ROWS },
    KeyGroup { title: "Ensemble tuning", rows: quorum::TUNING },
    KeyGroup { title: "Ensembles: authentication", rows: authentication::BETWEEN_SERVERS },
    KeyGroup { title: "Ensembles: TLS", rows: tls::BETWEEN_SERVERS },
    KeyGroup { title: "Monitoring and administration", rows: monitoring::ROWS },
    KeyGroup { title: "Audit log", rows: audit::ROWS },
];

/// All rows of the table, in order.
pub fn all() -> impl Iterator<Item = &'static KeyDefinition> {
    GROUPS.iter().flat_map(|group| group.rows)
}

/// The row with exactly this name.
#[must_use]
pub fn named(name: &str) -> Option<&'static KeyDefinition> {
    all().find(|key| key.name == name)
}

/// Returns the table row for a key in a file, and the key's canonical name. The canonical name has
/// no `zookeeper.` prefix. If the row covers several keys (`server.*`), it is the name of the
/// specific key (`server.3`).
#[must_use]
pub fn find_in_file(written: &str) -> Option<(&'static KeyDefinition, &str)> {
    find_matching_row(written, |_| true)
}

/// Returns the row for a key on the command line, where it may be written as in a file or with the
/// property prefix.
#[must_use]
pub fn find_on_command_line(written: &str) -> Option<(&'static KeyDefinition, &str)> {
    let bare = written.strip_prefix(PROPERTY_PREFIX);
    find_matching_row(written, |_| true)
        .or_else(|| find_matching_row(bare?, |spelling| spelling != KeySpelling::Own))
}

/// The row for a system property given as a JVM flag, and its canonical name.
#[must_use]
pub fn find_in_flags(written: &str) -> Option<(&'static KeyDefinition, &str)> {
    match written.strip_prefix(PROPERTY_PREFIX) {
        Some(bare) => find_matching_row(bare, |spelling| {
            !matches!(spelling, KeySpelling::Own | KeySpelling::Bare)
        }),
        None => find_matching_row(written, |spelling| {
            matches!(spelling, KeySpelling::Bare | KeySpelling::Either)
        }),
    }
}

/// The prefix of almost all ZooKeeper system properties.
pub(crate) const PROPERTY_PREFIX: &str = "zookeeper.";

/// Returns the known key most similar to a misspelt one, if any is close enough.
#[must_use]
pub fn nearest(written: &str) -> Option<&'static KeyDefinition> {
    let bare = written.trim_prefix(PROPERTY_PREFIX).to_ascii_lowercase();
    let reach = (bare.chars().count() / 3).min(NEAR_EDITS_MAX);
    all()
        .filter(|key| !key.name.ends_with(".*") && bare.len().abs_diff(key.name.len()) <= reach)
        .map(|key| (strsim::levenshtein(&bare, &key.name.to_ascii_lowercase()), key))
        .filter(|&(distance, _)| distance <= reach)
        .min_by_key(|&(distance, key)| (distance, key.name))
        .map(|(_, key)| key)
}

/// Formats the table as help text: every key with its values, default and effect.
#[must_use]
pub fn describe() -> String {
    let mut text = String::new();
    for group in GROUPS {
        text.push_str(&format!("{}\n", group.title));
        for key in group.rows {
            let (name, kind) = (key.name, key.kind.describe());
            let flag = key.system_property().map_or_default(|flag| format!(" (-D{flag})"));
            text.push_str(&format!("  {name}{flag}: {kind}; {}\n", key.fallback.describe()));
            text.push_str(&format!("      {}. {}.\n", key.help, key.support_status()));
        }
    }
    text
}

/// The rows of docs/compatibility.md: key, JVM spelling, values, default, state, meaning.
#[must_use]
pub fn compat_rows() -> Vec<String> {
    all()
        .map(|key| {
            let property = key.system_property().map_or("-".to_owned(), |flag| format!("`{flag}`"));
            let (kind, fallback) = (key.kind.describe(), key.fallback.describe());
            let state = key.support_status();
            format!(
                "| `{}` | {property} | {kind} | {fallback} | {state} | {} |",
                key.name, key.help
            )
        })
        .collect()
}

impl KeyDefinition {
    /// The name of the JVM's system property, if there is one.
    #[must_use]
    pub fn system_property(&self) -> Option<String> {
        match self.spelling {
            KeySpelling::Own => None,
            KeySpelling::Property | KeySpelling::Either | KeySpelling::OwnOrProperty => {
                Some(format!("{PROPERTY_PREFIX}{}", self.name))
            }
            KeySpelling::Bare => Some(self.name.to_owned()),
        }
    }

    /// Whether this row represents all keys with a common prefix.
    #[must_use]
    pub fn is_prefix_key(&self) -> bool {
        self.name.ends_with(".*")
    }

    /// Whether ZooKeeper refuses to start if this key's value is invalid. That is the case for the
    /// keys of `zoo.cfg` itself, except `metricsProvider.*`, which the metrics provider validates.
    /// If a system property is invalid, ZooKeeper uses the default.
    pub(crate) fn is_checked_by_zookeeper(&self) -> bool {
        let is_own = matches!(self.spelling, KeySpelling::Own | KeySpelling::OwnOrProperty);
        is_own && !self.name.starts_with("metricsProvider.") || self.name == "cnxTimeout"
    }

    /// Whether a bad value of this key (invalid or unsupported) matters only when the server is
    /// part of an ensemble. Only system properties and keys that Quorate refuses can qualify; all
    /// other keys are validated on a standalone server too.
    pub(crate) fn is_ensemble_only(&self) -> bool {
        let groups =
            [quorum::ROWS, quorum::TUNING, authentication::BETWEEN_SERVERS, tls::BETWEEN_SERVERS];
        let is_refused = matches!(self.disposition, KeySupport::Refused { .. });
        (is_refused || self.spelling == KeySpelling::Property)
            && groups.into_iter().flatten().any(|row| row == self)
    }

    fn support_status(&self) -> String {
        let state = self.disposition.describe();
        match self.disposition {
            KeySupport::Refused { .. } if self.is_ensemble_only() => {
                format!("{state}; a standalone server ignores it with a warning")
            }
            KeySupport::Honoured
            | KeySupport::Inert(_)
            | KeySupport::Ignored { .. }
            | KeySupport::Refused { .. } => state,
        }
    }
}

impl ValueType {
    /// The allowed values, for errors and for help.
    #[must_use]
    pub fn describe(self) -> String {
        match self {
            Self::Int { min, max, unit: Unit::Count | Unit::Port } => format!("{min} to {max}"),
            Self::Int { unit: Unit::Size, .. } => "bytes, or a size such as 512m or 4g".to_owned(),
            Self::Int { min, max, unit } => format!("{min} to {max} {}", unit.describe()),
            Self::Ratio => "0.0 to 1.0".to_owned(),
            Self::Decimal => "a decimal number".to_owned(),
            Self::StrictBool | Self::LenientBool => "true or false".to_owned(),
            Self::YesNo => "yes or no".to_owned(),
            Self::Interval => "a whole number of hours, or one with ms, s, m, h or d".to_owned(),
            Self::Path => "a path".to_owned(),
            Self::Address => "a host name or an IP address".to_owned(),
            Self::Csv => "a comma-separated list".to_owned(),
            Self::Choice(words) => {
                let shown = |word: &&'static str| if word.is_empty() { "empty" } else { *word };
                words.iter().map(shown).collect::<Vec<_>>().join(", ")
            }
            Self::Text => "text".to_owned(),
            Self::Secret => "text, never shown".to_owned(),
            Self::Member => "host:port:port[:role][;[host:]port]".to_owned(),
        }
    }
}

impl Unit {
    /// The plural of the unit, for messages.
    #[must_use]
    pub fn describe(self) -> &'static str {
        match self {
            Self::Milliseconds => "milliseconds",
            Self::Seconds => "seconds",
            Self::Bytes | Self::Size => "bytes",
            Self::Kibibytes => "KiB",
            Self::Ticks => "ticks",
            Self::Port => "ports",
            Self::Count => "things",
        }
    }
}

impl DefaultValue {
    pub(crate) fn describe(self) -> String {
        match self {
            Self::Is("") => "default empty".to_owned(),
            Self::Is(value) => format!("default {value}"),
            Self::Derived(how) => format!("default: {how}"),
            Self::Unset => "no default".to_owned(),
            Self::Required => "required".to_owned(),
        }
    }
}

impl KeySupport {
    fn describe(self) -> String {
        let unless_text =
            |unless: Option<&str>| unless.map_or_default(|value| format!(" unless {value}"));
        match self {
            Self::Honoured => "Honoured".to_owned(),
            Self::Inert(reason) => format!("Accepted without effect: {reason}"),
            Self::Ignored { reason, unless } => {
                format!("Ignored with a warning{}: {reason}", unless_text(unless))
            }
            Self::Refused { reason, unless } => format!("Refused{}: {reason}", unless_text(unless)),
        }
    }
}

/// Finds the row for a name. An exact name takes precedence over a wildcard row (`prefix.*`), and a
/// longer prefix takes precedence over a shorter one.
fn find_matching_row(
    name: &str,
    allowed: impl Fn(KeySpelling) -> bool,
) -> Option<(&'static KeyDefinition, &str)> {
    let mut longest: Option<&KeyDefinition> = None;
    for key in all().filter(|key| allowed(key.spelling)) {
        if key.name == name && !key.is_prefix_key() {
            return Some((key, name));
        }
        let Some(prefix) = key.name.strip_suffix('*') else { continue };
        let is_match = name.len() > prefix.len() && name.starts_with(prefix);
        if is_match && longest.is_none_or(|longest| key.name.len() >= longest.name.len()) {
            longest = Some(key);
        }
    }
    Some((longest?, name))
}

/// The maximum edit distance between a typo and a known key. A name that differs by more is not
/// considered a typo.
const NEAR_EDITS_MAX: usize = 3;

/// The maximum value of ZooKeeper's 32-bit settings.
pub(crate) const INT_MAX: i64 = i32::MAX as i64;
/// The minimum value of ZooKeeper's 32-bit settings.
const INT_MIN: i64 = i32::MIN as i64;

const fn int_at_least(min: i64, unit: Unit) -> ValueType {
    ValueType::Int { min, max: INT_MAX, unit }
}

/// A number for which 0 and all negative values mean "off".
const fn int_or_off(unit: Unit) -> ValueType {
    ValueType::Int { min: INT_MIN, max: INT_MAX, unit }
}

/// A size in bytes.
const SIZE: ValueType = ValueType::Int { min: 1, max: i64::MAX, unit: Unit::Size };
const PORT: ValueType = ValueType::Int { min: 0, max: 65_535, unit: Unit::Port };

const fn ignored(reason: &'static str) -> KeySupport {
    KeySupport::Ignored { reason, unless: None }
}

const fn ignored_unless(value: &'static str, reason: &'static str) -> KeySupport {
    KeySupport::Ignored { reason, unless: Some(value) }
}

const fn refused(reason: &'static str) -> KeySupport {
    KeySupport::Refused { reason, unless: None }
}

const fn refused_unless(value: &'static str, reason: &'static str) -> KeySupport {
    KeySupport::Refused { reason, unless: Some(value) }
}

const NO_COMPONENT: &str = "Quorate has no such component";
const NO_ADMIN: &str = "the connection's own address is used";
const TEST_AID: &str = "it is a test aid of the Java server";

/// Rows of the table: `Spelling "name" kind, fallback, disposition, "help";`.
macro_rules! keys {
    ($($spelling:ident $name:literal $kind:expr, $fallback:expr, $disposition:expr,
       $help:literal;)*) => {
        &[$($crate::keys::KeyDefinition {
            name: $name,
            spelling: $crate::keys::KeySpelling::$spelling,
            kind: $kind,
            fallback: $fallback,
            disposition: $disposition,
            help: $help,
        }),*]
    };
}
use keys;
