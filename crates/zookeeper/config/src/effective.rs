//! The effective settings and their sources, for `quorate serve --check`.

use crate::keys::{self, DefaultValue, KeySupport, ValueType};
use crate::model::Config;
use crate::settings::ResolvedSettings;
use java_config::tls::Version;
use std::collections::BTreeMap;
use wire::quorum::Address;

/// A setting that has an effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveSetting {
    /// Its name in `zoo.cfg`.
    pub name: String,
    /// Its value on one line; `***` for a secret.
    pub value: String,
    /// The file and line, the variable, `command line`, or `default`.
    pub source: String,
}

/// Lists the explicit settings first and then the defaults, each sorted by name.
pub(crate) fn list_effective_settings(
    settings: &ResolvedSettings,
    config: &Config,
) -> Vec<EffectiveSetting> {
    let mut set = BTreeMap::new();
    for (name, setting) in settings.effective_settings() {
        let value =
            if setting.key.kind == ValueType::Secret { "***" } else { &setting.entry.value };
        set.insert(name.to_owned(), (value.to_owned(), setting.entry.at.to_string()));
    }
    if let Some(ensemble) = &config.ensemble {
        let file = ensemble.files.as_ref().and_then(|files| files.dynamic_file.as_ref());
        if let Some(file) = file {
            let lines = ensemble.committed.to_string();
            for (name, value) in lines.lines().filter_map(|line| line.split_once('=')) {
                set.insert(name.to_owned(), (value.to_owned(), file.display().to_string()));
            }
        }
        set.insert("myid".to_owned(), (ensemble.me.0.to_string(), "file myid or --id".to_owned()));
    }
    let unset = keys::all().filter(|key| !key.is_prefix_key() && !set.contains_key(key.name));
    let defaults: BTreeMap<_, _> = unset
        .filter(|key| key.disposition == KeySupport::Honoured)
        .filter_map(|key| {
            let value =
                computed_default(key.name, settings, config).or_else(|| match key.fallback {
                    DefaultValue::Is(value) => Some(value.to_owned()),
                    DefaultValue::Derived(how) => Some(format!("({how})")),
                    DefaultValue::Unset | DefaultValue::Required => None,
                })?;
            Some((key.name.to_owned(), (value, "default".to_owned())))
        })
        .collect();
    let all = set.into_iter().chain(defaults);
    all.map(|(name, (value, source))| EffectiveSetting {
        name,
        value: member_status::escape_unprintable(&value),
        source,
    })
    .collect()
}

/// Returns the value of a default that depends on other settings.
fn computed_default(name: &str, settings: &ResolvedSettings, config: &Config) -> Option<String> {
    Some(match name {
        "admin.enableServer" => config.web.admin.is_some().to_string(),
        "clientPort" if config.listen.tls_mode != crate::TlsMode::Tls => {
            config.listen.port.to_string()
        }
        "clientPortAddress" if config.listen.tls_mode != crate::TlsMode::Tls => {
            config.listen.address.as_deref().unwrap_or(Address::ANY_HOST).to_owned()
        }
        "admin.serverAddress" | "metricsProvider.httpHost" | "secureClientPortAddress" => {
            settings.listen_address(name)?
        }
        "dataDir" => config.storage.data_dir.display().to_string(),
        "dataLogDir" => config.storage.data_log_dir.display().to_string(),
        "maxSessionTimeout" => config.sessions.timeout_max.as_millis().to_string(),
        "minSessionTimeout" => config.sessions.timeout_min.as_millis().to_string(),
        _ => return computed_tls_default(name, config),
    })
}

/// Returns the value in effect for a TLS key. The defaults in the key table can differ from it,
/// because some keys act only if they are set explicitly.
fn computed_tls_default(name: &str, config: &Config) -> Option<String> {
    let (suffix, options) = match name.strip_prefix("ssl.quorum.") {
        Some(suffix) => (suffix, &config.tls.servers.options),
        None => (name.strip_prefix("ssl.")?, &config.tls.clients.options),
    };
    Some(match suffix {
        // This value restricts no version.
        "protocol" => "TLS".to_owned(),
        "enabledProtocols" => {
            let enabled =
                Version::NAMES.into_iter().filter(|(it, _)| options.versions.contains(it));
            enabled.map(|(_, name)| name).collect::<Vec<_>>().join(",")
        }
        "hostnameVerification" => options.check_server_name.to_string(),
        "clientHostnameVerification" => options.check_client_name.to_string(),
        "allowReverseDnsLookup" => options.reverse_lookup.to_string(),
        _ => return None,
    })
}
