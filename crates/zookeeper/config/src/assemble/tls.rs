//! Builds the TLS settings, for clients and between servers.

use crate::model::{ClientListener, QuorumTlsMode, TlsConfig, TlsEndpointConfig};
use crate::settings::ResolvedSettings;
use java_config::tls::{
    ClientAuth, KeyOrTrustStore, Options, PasswordSource, RevocationCheckMode, StoreFormat, Version,
};
use std::path::PathBuf;

/// Builds the TLS settings. `listen` is the second client port, if there is one.
pub(super) fn build_tls(
    settings: &mut ResolvedSettings,
    listen: Option<ClientListener>,
    has_others: bool,
) -> TlsConfig {
    let clients = build_tls_endpoint(settings, "ssl.", "client.certReload");
    let servers = build_tls_endpoint(settings, "ssl.quorum.", "sslQuorumReloadCertFiles");
    for port in ["secureClientPort", "client.portUnification"] {
        check_stores(settings, port, "ssl.", &clients);
    }
    if has_others {
        for use_of_tls in ["sslQuorum", "portUnification"] {
            check_stores(settings, use_of_tls, "ssl.quorum.", &servers);
        }
    }
    TlsConfig {
        listen,
        clients,
        handshakes_max: settings.count_unless_off("netty.server.outstandingHandshake.limit"),
        drop_early: settings.bool("netty.server.earlyDropSecureConnectionHandshakes"),
        between_servers: match (settings.bool("sslQuorum"), settings.bool("portUnification")) {
            (false, false) => QuorumTlsMode::Plain,
            (false, true) => QuorumTlsMode::PlainAcceptsBoth,
            (true, true) => QuorumTlsMode::TlsAcceptsBoth,
            (true, false) => QuorumTlsMode::Tls,
        },
        servers,
        member_name: settings.text("quorate.memberCertificateName"),
    }
}

/// Reads the keys that exist in two variants, one for client connections and one for connections
/// between servers. `reload` is the key that enables reloading of changed certificate files.
fn build_tls_endpoint(
    settings: &mut ResolvedSettings,
    prefix: &str,
    reload: &str,
) -> TlsEndpointConfig {
    let key = |suffix: &str| format!("{prefix}{suffix}");
    let is_between_servers = prefix == "ssl.quorum.";
    let check_server_name = settings.bool(&key("hostnameVerification"));
    let check_client_name = settings.bool_if_set(&key("clientHostnameVerification"));
    let reverse_lookup = settings.bool_if_set(&key("allowReverseDnsLookup"));
    let timeout = settings.millis(&key("handshakeDetectionTimeoutMillis"));
    let (revocation_lists, revocation_online) = revocation_checks(settings, prefix);
    let options = Options {
        key_store: key_or_trust_store(settings, &key("keyStore")),
        trust_store: key_or_trust_store(settings, &key("trustStore")),
        versions: enabled_versions(settings, prefix),
        cipher_suites: list_setting(settings, &key("ciphersuites")),
        client_auth: match settings.text(&key("clientAuth")).as_deref() {
            Some("none") => ClientAuth::None,
            Some("want") => ClientAuth::Want,
            Some(_) | None => ClientAuth::Need,
        },
        check_server_name,
        check_client_name: check_server_name && check_client_name.unwrap_or(is_between_servers),
        reverse_lookup: reverse_lookup.unwrap_or(is_between_servers),
        revocation_lists,
        revocation_online,
        reload: settings.bool(reload),
    };
    TlsEndpointConfig { options, detection_timeout: timeout.max(crate::settings::millis(1)) }
}

/// Returns the key store or trust store whose settings have the prefix `name`. A password file
/// takes precedence over an inline password.
pub(super) fn key_or_trust_store(
    settings: &ResolvedSettings,
    name: &str,
) -> Option<KeyOrTrustStore> {
    let text = |suffix: &str| {
        let key = format!("{name}.{suffix}");
        // Some of these settings do not exist for every store.
        settings.setting(&key)?;
        settings.text(&key).filter(|text| !text.is_empty())
    };
    let file = text("passwordPath").map(|path| PasswordSource::File(path.into()));
    Some(KeyOrTrustStore {
        path: text("location")?.into(),
        format: text("type").and_then(|name| StoreFormat::named(&name)),
        password: file.or_else(|| text("password").map(PasswordSource::Text)).unwrap_or_default(),
    })
}

/// Returns the enabled TLS versions. As in ZooKeeper, `enabledProtocols` lists them. If that key is
/// not set but `protocol` is, `protocol` names the only version for clients (`ClientX509Util`), and
/// the highest version between members (`SSLContextAndOptions`).
pub(super) fn enabled_versions(settings: &mut ResolvedSettings, prefix: &str) -> Vec<Version> {
    let name = format!("{prefix}enabledProtocols");
    let Some(listed) = list_setting(settings, &name) else {
        let key = format!("{prefix}protocol");
        return match settings.setting(&key).and_then(|_| settings.text(&key)).as_deref() {
            Some("TLSv1.3") if prefix == "ssl." => vec![Version::Tls13],
            Some("TLSv1.2") => vec![Version::Tls12],
            Some(_) | None => vec![Version::Tls12, Version::Tls13],
        };
    };
    let mut versions = Vec::new();
    let mut unknown = Vec::new();
    for version in listed {
        match Version::named(&version) {
            Some(version) => versions.push(version),
            None => unknown.push(version),
        }
    }
    if let Some(setting) = settings.setting(&name).cloned() {
        let unknown = unknown.join(", ");
        if versions.is_empty() {
            let allowed = "TLSv1.2, TLSv1.3, or both".to_owned();
            settings.reject_unsupported(setting.key, &setting.entry, NO_OLD_VERSIONS, allowed);
        } else if !unknown.is_empty() {
            let text = format!("{name}: {unknown} is ignored: {NO_OLD_VERSIONS}");
            settings.warn(&setting.entry.at, text);
        }
    }
    versions
}

/// Returns the CRL file and the online revocation checks to perform.
fn revocation_checks(
    settings: &mut ResolvedSettings,
    prefix: &str,
) -> (Option<PathBuf>, RevocationCheckMode) {
    let asks_lists = settings.bool_if_set(&format!("{prefix}crl")) == Some(true);
    let asks_responders = settings.bool(&format!("{prefix}ocsp"));
    let lists = settings.text(&format!("{prefix}crl.location")).map(PathBuf::from);
    if lists.is_some() && !asks_lists && !asks_responders {
        let why = format!("revoked certificates are accepted unless {prefix}crl=true is set");
        settings.warn_of_no_effect(&format!("{prefix}crl.location"), &why);
    }
    let lists = lists.filter(|_| asks_lists || asks_responders);
    let online = RevocationCheckMode::from_settings(asks_responders, asks_lists, lists.is_some());
    (lists, online)
}

/// Reports an error if the setting `name` enables TLS but a required key store or trust store is
/// not configured.
fn check_stores(
    settings: &mut ResolvedSettings,
    name: &str,
    prefix: &str,
    config: &TlsEndpointConfig,
) {
    let is_on = settings.bool_if_set(name).unwrap_or_else(|| settings.is_set_and_effective(name));
    let certificates = &config.options;
    let needs_trust = certificates.client_auth != ClientAuth::None || prefix == "ssl.quorum.";
    let lacking = [
        ("keyStore.location", certificates.key_store.is_none()),
        ("trustStore.location", certificates.trust_store.is_none() && needs_trust),
    ];
    for (key, _) in lacking.into_iter().filter(|(_, is_lacking)| is_on && *is_lacking) {
        // If the setting is present but invalid, an error was already reported.
        if !settings.is_mentioned(&format!("{prefix}{key}")) {
            let wrong = format!("{prefix}{key} is not set");
            let allowed = format!("the same, and a file in {prefix}{key}");
            settings.reject_key(name, &wrong, &allowed);
        }
    }
}

pub(super) fn list_setting(settings: &ResolvedSettings, name: &str) -> Option<Vec<String>> {
    let text = settings.text(name).filter(|text| !text.trim().is_empty())?;
    Some(text.split(',').map(|word| word.trim().to_owned()).collect())
}

const NO_OLD_VERSIONS: &str = "versions before TLSv1.2 are insecure and not supported";
