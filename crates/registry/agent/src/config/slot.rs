//! The kinds of values that keys have, and how each is checked and stored.
//!
//! Storing a value follows Consul's merge rules: a scalar is replaced, a list is appended to, and a
//! map is extended.

use crate::config::decode::ConfigField;
use crate::config::definitions::{self, ServiceOrCheckDefinition};
use crate::config::message::{ConfigDiagnostic, Warning};
use crate::config::model::{
    Config, DefaultPolicy, HttpsConfig, LogLevel, PortSetting, RecursorStrategy, Secret, TlsVersion,
};
use crate::config::network::{HostEnvironment, IpNetwork};
use crate::config::sockaddr;
use crate::config::watches::{self, WatchConfig};
use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use consul::acl::DownPolicy;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

/// A configuration that is being merged, with the settings that `rules` resolves afterwards.
#[derive(Default)]
pub(crate) struct ConfigDraft {
    pub(crate) config: Config,
    pub(crate) tls_defaults: HttpsConfig,
    pub(crate) default_cipher_suites: Option<String>,
    pub(crate) https_cipher_suites: Option<String>,
}

/// A field of a draft, and the kind of value that it accepts.
#[derive(PartialEq)]
pub(crate) enum TypedFieldRef<'a> {
    Text(&'a mut Option<String>),
    Uuid(&'a mut Option<String>),
    Datacenter(&'a mut Option<String>),
    Url(&'a mut Option<String>),
    Secret(&'a mut Option<Secret>),
    GossipKey(&'a mut Option<Secret>),
    Path(&'a mut Option<PathBuf>),
    Bool(&'a mut Option<bool>),
    Switch(&'a mut bool),
    /// Any non-empty string sets the field to true.
    Enables(&'a mut Option<bool>),
    /// An integer, with its minimum and maximum.
    Count(&'a mut Option<u32>, u32, u32),
    /// With its minimum.
    Integer(&'a mut Option<i64>, i64),
    Duration(&'a mut Option<Duration>),
    Port(&'a mut Option<PortSetting>),
    Ip(&'a mut Option<IpAddr>),
    Advertised(&'a mut Option<IpAddr>),
    /// Addresses to listen on. An empty string means no address.
    Listeners(&'a mut Option<Vec<IpAddr>>),
    /// Addresses to listen on. An empty string means those of `client_addr`.
    Override(&'a mut Option<Vec<IpAddr>>),
    Level(&'a mut Option<LogLevel>),
    Strategy(&'a mut Option<RecursorStrategy>),
    Policy(&'a mut Option<DefaultPolicy>),
    DownPolicy(&'a mut Option<DownPolicy>),
    Version(&'a mut Option<TlsVersion>),
    Texts(&'a mut Vec<String>),
    Hosts(&'a mut Vec<String>),
    Paths(&'a mut Vec<PathBuf>),
    Networks(&'a mut Vec<IpNetwork>),
    Map(&'a mut BTreeMap<String, String>),
    Meta(&'a mut BTreeMap<String, String>),
    Headers(&'a mut BTreeMap<String, String>),
    Durations(&'a mut BTreeMap<String, Duration>),
    Services(&'a mut Vec<ServiceOrCheckDefinition>),
    Checks(&'a mut Vec<ServiceOrCheckDefinition>),
    Watches(&'a mut Vec<WatchConfig>),
}

impl TypedFieldRef<'_> {
    /// Whether a later value is added to the earlier ones instead of replacing them.
    pub(crate) fn accumulates(&self) -> bool {
        matches!(
            self,
            TypedFieldRef::Texts(_)
                | TypedFieldRef::Hosts(_)
                | TypedFieldRef::Paths(_)
                | TypedFieldRef::Networks(_)
        ) || matches!(
            self,
            TypedFieldRef::Map(_)
                | TypedFieldRef::Meta(_)
                | TypedFieldRef::Headers(_)
                | TypedFieldRef::Durations(_)
        ) || matches!(
            self,
            TypedFieldRef::Services(_) | TypedFieldRef::Checks(_) | TypedFieldRef::Watches(_)
        )
    }

    pub(crate) fn store(
        self,
        field: &ConfigField<'_>,
        host: &HostEnvironment,
        warnings: &mut Vec<Warning>,
    ) -> Result<(), ConfigDiagnostic> {
        let given = Some(field).filter(|field| !field.is_empty() || !field.is_scalar());
        match self {
            TypedFieldRef::Text(to) => *to = field.optional_text()?,
            TypedFieldRef::Uuid(to) => *to = given.map(parse_uuid).transpose()?,
            TypedFieldRef::Datacenter(to) => *to = given.map(parse_datacenter).transpose()?,
            TypedFieldRef::Url(to) => *to = given.map(parse_url).transpose()?,
            TypedFieldRef::Secret(to) => *to = field.optional_text()?.map(Secret),
            TypedFieldRef::GossipKey(to) => *to = given.map(parse_gossip_key).transpose()?,
            TypedFieldRef::Path(to) => *to = field.optional_text()?.map(PathBuf::from),
            TypedFieldRef::Bool(to) => *to = Some(field.boolean()?),
            TypedFieldRef::Switch(to) => *to = field.boolean()?,
            TypedFieldRef::Enables(to) => *to = field.optional_text()?.map(|_| true).or(*to),
            TypedFieldRef::Count(to, min, max) => {
                *to = field.integer(min.into(), max.into())?.try_into().ok()
            }
            TypedFieldRef::Integer(to, min) => *to = Some(field.integer(min, i64::MAX)?),
            TypedFieldRef::Duration(to) => *to = given.map(ConfigField::duration).transpose()?,
            TypedFieldRef::Port(to) => *to = Some(parse_port(field)?),
            TypedFieldRef::Ip(to) => {
                *to = given.map(|field| parse_single_ip(field, host)).transpose()?
            }
            TypedFieldRef::Advertised(to) => {
                *to = given.map(|field| parse_advertised_address(field, host)).transpose()?
            }
            TypedFieldRef::Listeners(to) => {
                *to = Some(parse_listen_addresses(field, host, warnings)?)
            }
            TypedFieldRef::Override(to) => {
                *to = given.map(|f| parse_listen_addresses(f, host, warnings)).transpose()?
            }
            TypedFieldRef::Level(to) => *to = given.map(parse_log_level).transpose()?,
            TypedFieldRef::Strategy(to) => *to = given.map(parse_recursor_strategy).transpose()?,
            TypedFieldRef::Policy(to) => *to = Some(parse_default_policy(field)?),
            TypedFieldRef::DownPolicy(to) => *to = given.map(parse_down_policy).transpose()?,
            TypedFieldRef::Version(to) => {
                *to = given.map(|field| parse_tls_version(field, warnings)).transpose()?
            }
            TypedFieldRef::Texts(to) => to.extend(field.texts()?),
            TypedFieldRef::Hosts(to) => append_hosts(field, host, to, warnings)?,
            TypedFieldRef::Paths(to) => to.extend(field.texts()?.into_iter().map(PathBuf::from)),
            TypedFieldRef::Networks(to) => to.extend(parse_networks(field)?),
            TypedFieldRef::Map(to) => to.extend(parse_string_map(field, |_, _| Ok(()))?),
            TypedFieldRef::Meta(to) => to.extend(parse_string_map(field, validate_metadata_entry)?),
            TypedFieldRef::Headers(to) => to.extend(parse_string_map(field, check_header)?),
            TypedFieldRef::Durations(to) => {
                for (name, value) in field.members()? {
                    to.insert(name.to_owned(), value.duration()?);
                }
            }
            TypedFieldRef::Services(to) => to.extend(definitions::parse_services(field, warnings)?),
            TypedFieldRef::Checks(to) => to.extend(definitions::parse_checks(field, warnings)?),
            TypedFieldRef::Watches(to) => to.extend(watches::parse_watches(field, warnings)?),
        }
        Ok(())
    }
}

fn parse_uuid(field: &ConfigField<'_>) -> Result<String, ConfigDiagnostic> {
    let text = field.text()?.to_ascii_lowercase();
    consul::acl::is_uuid(&text).then_some(text).ok_or_else(|| field.message("expected a UUID"))
}

fn parse_datacenter(field: &ConfigField<'_>) -> Result<String, ConfigDiagnostic> {
    let text = field.text()?.to_ascii_lowercase();
    let is_valid = is_simple_name(&text);
    is_valid.then_some(text).ok_or_else(|| field.message("expected only letters, digits, _ and -"))
}

fn is_simple_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-')
}

fn parse_url(field: &ConfigField<'_>) -> Result<String, ConfigDiagnostic> {
    let text = field.text()?;
    if text.contains('@') {
        return Err(field.message("the URL must not contain credentials; use token_file"));
    }
    Ok(text.to_owned())
}

fn parse_gossip_key(field: &ConfigField<'_>) -> Result<Secret, ConfigDiagnostic> {
    // Be as lenient as Go's decoder, which ignores line breaks and unused bits. The result is in
    // the canonical form.
    let settings = GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireCanonical);
    let engine = GeneralPurpose::new(&base64::alphabet::STANDARD, settings);
    let key = engine.decode(field.text()?.replace(['\r', '\n'], "")).unwrap_or_default();
    if ![16, 24, 32].contains(&key.len()) {
        return Err(field.message("expected 16, 24 or 32 bytes in Base64"));
    }
    Ok(Secret(engine.encode(key)))
}

fn parse_port(field: &ConfigField<'_>) -> Result<PortSetting, ConfigDiagnostic> {
    let number = u16::try_from(field.integer(-1, 65_535)?).ok();
    Ok(number.filter(|number| *number > 0).map_or(PortSetting::Disabled, PortSetting::Number))
}

/// Expands the templates in a value, and splits it at white space.
fn expand_and_split(
    field: &ConfigField<'_>,
    host: &HostEnvironment,
) -> Result<Vec<String>, ConfigDiagnostic> {
    let text = sockaddr::expand_templates(field.text()?, host)
        .map_err(|reason| field.message(&format!("invalid address template: {reason}")))?;
    Ok(text.split_whitespace().map(str::to_owned).collect())
}

/// The error for a template without a result. At boot, an interface may get its address later.
fn no_address_error(field: &ConfigField<'_>) -> ConfigDiagnostic {
    ConfigDiagnostic { is_temporary: true, ..field.message("no address of this host matches") }
}

fn parse_ip(field: &ConfigField<'_>, word: &str) -> Result<IpAddr, ConfigDiagnostic> {
    let bare = word.strip_circumfix('[', ']').unwrap_or(word);
    if bare.is_empty() {
        return Err(no_address_error(field));
    }
    bare.parse().map_err(|_| field.message(&format!("{word:?} is not an IP address")))
}

fn parse_single_ip(
    field: &ConfigField<'_>,
    host: &HostEnvironment,
) -> Result<IpAddr, ConfigDiagnostic> {
    match &expand_and_split(field, host)?[..] {
        [] => Err(no_address_error(field)),
        [word] => parse_ip(field, word),
        all => Err(field.message(&format!("expected one address, not {}", all.join(" ")))),
    }
}

fn parse_advertised_address(
    field: &ConfigField<'_>,
    host: &HostEnvironment,
) -> Result<IpAddr, ConfigDiagnostic> {
    let address = Some(parse_single_ip(field, host)?).filter(|address| !address.is_unspecified());
    address.ok_or_else(|| field.message("other agents cannot connect to a wildcard address"))
}

fn parse_listen_addresses(
    field: &ConfigField<'_>,
    host: &HostEnvironment,
    warnings: &mut Vec<Warning>,
) -> Result<Vec<IpAddr>, ConfigDiagnostic> {
    let words = expand_and_split(field, host)?;
    let is_socket = |word: &String| word.starts_with("unix://");
    let mut addresses = Vec::new();
    for word in words.iter().filter(|word| !is_socket(word)) {
        let address = parse_ip(field, word)?;
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    match (words.iter().any(is_socket), addresses.is_empty()) {
        // Do not fall back to a TCP port instead of the Unix socket. A port would admit users whom
        // the socket's permissions exclude.
        (true, true) => {
            return Err(
                field.message("the agent cannot listen on a Unix socket; give an IP address")
            );
        }
        (true, false) => {
            warnings.push(field.message(
                "the Unix socket has no effect: the agent listens only on the IP addresses",
            ))
        }
        (false, true) if !field.is_empty() => return Err(no_address_error(field)),
        (false, true) => warnings.push(field.message("is empty, so clients cannot connect")),
        (false, false) => {}
    }
    Ok(addresses)
}

fn append_hosts(
    field: &ConfigField<'_>,
    host: &HostEnvironment,
    to: &mut Vec<String>,
    warnings: &mut Vec<Warning>,
) -> Result<(), ConfigDiagnostic> {
    for item in field.items() {
        if item.text()?.contains("provider=") {
            warnings
                .push(item.no_effect_warning("cloud auto-join is not supported; use a DNS name"));
            continue;
        }
        for word in expand_and_split(&item, host)? {
            if !to.contains(&word) {
                to.push(word);
            }
        }
    }
    Ok(())
}

fn parse_networks(field: &ConfigField<'_>) -> Result<Vec<IpNetwork>, ConfigDiagnostic> {
    let parse = |item: &ConfigField<'_>| {
        IpNetwork::parse(item.text()?)
            .ok_or_else(|| item.message("expected a network in CIDR form"))
    };
    field.items().iter().map(parse).collect()
}

fn parse_log_level(field: &ConfigField<'_>) -> Result<LogLevel, ConfigDiagnostic> {
    use LogLevel::{Debug, Error, Info, Trace, Warn};
    let index = field.choice_index(&["trace", "debug", "info", "warn", "err", "error"])?;
    Ok([Trace, Debug, Info, Warn, Error, Error][index])
}

fn parse_recursor_strategy(field: &ConfigField<'_>) -> Result<RecursorStrategy, ConfigDiagnostic> {
    let index = field.choice_index(&["sequential", "random"])?;
    Ok([RecursorStrategy::Sequential, RecursorStrategy::Random][index])
}

fn parse_default_policy(field: &ConfigField<'_>) -> Result<DefaultPolicy, ConfigDiagnostic> {
    Ok([DefaultPolicy::Allow, DefaultPolicy::Deny][field.choice_index(&["allow", "deny"])?])
}

fn parse_down_policy(field: &ConfigField<'_>) -> Result<DownPolicy, ConfigDiagnostic> {
    use DownPolicy::{Allow, Deny, ExtendCache};
    let index = field.choice_index(&["extend-cache", "async-cache", "deny", "allow"])?;
    Ok([ExtendCache, ExtendCache, Deny, Allow][index])
}

fn parse_tls_version(
    field: &ConfigField<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<TlsVersion, ConfigDiagnostic> {
    match field.text()?.to_ascii_lowercase().as_str() {
        "tlsv1_3" | "tls13" => Ok(TlsVersion::Tls13),
        "tlsv1_2" | "tls12" | "tls_auto" => Ok(TlsVersion::Tls12),
        "tlsv1_0" | "tls10" | "tlsv1_1" | "tls11" => {
            warnings.push(field.no_effect_warning("the agent requires at least TLS 1.2"));
            Ok(TlsVersion::Tls12)
        }
        _ => Err(field.message("expected TLSv1_2 or TLSv1_3")),
    }
}

/// Checks the name and value of one member of a map.
pub(crate) type MapEntryValidator = fn(&str, &str) -> Result<(), &'static str>;

pub(crate) fn parse_string_map(
    field: &ConfigField<'_>,
    check: MapEntryValidator,
) -> Result<Vec<(String, String)>, ConfigDiagnostic> {
    let mut pairs = Vec::new();
    for (name, value) in field.members()? {
        check(name, value.text()?).map_err(|reason| value.message(reason))?;
        pairs.push((name.to_owned(), value.text()?.to_owned()));
    }
    Ok(pairs)
}

pub(crate) fn validate_metadata_entry(name: &str, value: &str) -> Result<(), &'static str> {
    if !is_simple_name(name) || name.len() > 128 {
        return Err("a metadata key must have 1 to 128 letters, digits, _ and -");
    }
    if value.len() > 512 {
        return Err("a metadata value must have at most 512 bytes");
    }
    Ok(())
}

pub(crate) fn check_header(name: &str, value: &str) -> Result<(), &'static str> {
    let is_token = |c: char| c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c);
    let has_control = value.chars().any(|c| c.is_ascii_control() && c != '\t');
    if name.is_empty() || !name.chars().all(is_token) || has_control {
        return Err("not a valid HTTP header");
    }
    Ok(())
}
