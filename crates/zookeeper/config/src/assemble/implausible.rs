//! Warns of values that are well-formed, but that an operator cannot have meant.
//!
//! ZooKeeper accepts all of these values, so they keep their effect and cause no error. A rule must
//! not match a value that real installations use on purpose, such as ClickHouse's
//! `initLimit=30000`. Each key gets at most one such warning.

mod numbers;
mod texts;

use crate::flags::is_quoted;
use crate::keys::ValueType;
use crate::model::{Config, DigestAlgorithm, EnabledFourLetterWords, QuorumTlsMode};
use crate::settings::{ResolvedSetting, ResolvedSettings};
use crate::value::display_value;
use broadcast::EngineKind;
use member_status::Word;
use std::path::Path;

pub(super) fn warn_of_implausible_values(settings: &mut ResolvedSettings, config: &Config) {
    let mut found = Vec::new();
    for (name, setting) in settings.effective_settings() {
        let (entry, kind) = (&setting.entry, setting.key.kind);
        if settings.flags.get(&entry.key) == Some(&entry.value) && is_quoted(&entry.value) {
            continue; // the parser of JVM flags has warned of it
        }
        let doubt = texts::doubt(setting)
            .or_else(|| numbers::doubt(name, setting, settings))
            .or_else(|| doubt_about_meaning(name, setting, config))
            .or_else(|| missing_prerequisite(name, settings, config));
        if let Some(doubt) = doubt {
            // A comment or a second setting in the value may contain a secret.
            let value = match texts::split_at_stray_text(&entry.value) {
                Some((intended, _)) => display_value(kind, &format!("{intended} ...")),
                None => display_value(kind, &entry.value),
            };
            found.push((entry.at.clone(), format!("{}={value}: {doubt}", entry.key)));
        }
    }
    found.into_iter().for_each(|(at, text)| settings.warn(&at, text));
}

fn doubt_about_meaning(name: &str, setting: &ResolvedSetting, config: &Config) -> Option<String> {
    let value = setting.entry.value.as_str();
    match name {
        _ if value.is_empty() => None,
        "4lw.commands.whitelist" => unknown_words(&config.words),
        SUPER_DIGEST => malformed_digest(value, config.auth.digest_algorithm),
        "X509AuthenticationProvider.superUser" if !value.contains('=') => Some(
            "matches no certificate; write the whole subject, such as CN=admin,O=example".into(),
        ),
        "dataDir" | "dataLogDir" if Path::new(value).ends_with("version-2") => Some(
            "the server appends version-2 itself, so it does not find the files that are directly \
             in this directory; name the parent"
                .into(),
        ),
        _ if setting.key.kind == ValueType::Member => wildcard_peer(name, config),
        "reconfigEnabled" if config.features.reconfig => replicated_wildcard(config),
        // Nothing fails if an operator forgets the last of three rolling restarts.
        "portUnification" if config.tls.between_servers == QuorumTlsMode::TlsAcceptsBoth => Some(
            "this member still accepts peers without TLS; remove the line when all members have \
             sslQuorum=true"
                .into(),
        ),
        "quorum.auth.learnerRequireSasl" => {
            let members = config.logins.members.as_ref()?;
            (members.own.is_some() && !members.required).then(|| {
                "this member still accepts peers that do not authenticate; set \
                 quorum.auth.serverRequireSasl=true when all members have this line"
                    .into()
            })
        }
        _ => None,
    }
}

fn unknown_words(words: &EnabledFourLetterWords) -> Option<String> {
    let EnabledFourLetterWords::Only(words) = words else { return None };
    let known = |word: &str| Word::ALL.iter().any(|known| known.name() == word);
    let unknown: Vec<&str> = words.iter().map(String::as_str).filter(|it| !known(it)).collect();
    let hint = match *unknown.first()? {
        word if known(&word.to_lowercase()) => "; write it in lower case",
        word if word.eq_ignore_ascii_case("all") || word == "true" => "; * enables all words",
        _ => "",
    };
    let unknown = display_value(ValueType::Text, &unknown.join(", "));
    Some(format!("there is no four-letter word {unknown}{hint}"))
}

/// The message must not reveal anything about the value, which may be a password.
fn malformed_digest(value: &str, algorithm: DigestAlgorithm) -> Option<String> {
    let bytes: usize = match algorithm {
        DigestAlgorithm::Md5 => 16,
        DigestAlgorithm::Sha1 => 20,
        DigestAlgorithm::Sha224 | DigestAlgorithm::Sha512_224 | DigestAlgorithm::Sha3_224 => 28,
        DigestAlgorithm::Sha256 | DigestAlgorithm::Sha512_256 | DigestAlgorithm::Sha3_256 => 32,
        DigestAlgorithm::Sha384 | DigestAlgorithm::Sha3_384 => 48,
        DigestAlgorithm::Sha512 | DigestAlgorithm::Sha3_512 => 64,
    };
    let is_hash = |hash: &str| {
        let digits = hash.trim_end_matches('=');
        (hash.len(), digits.len()) == (bytes.div_ceil(3) * 4, (bytes * 4).div_ceil(3))
            && digits.chars().all(|c| c.is_ascii_alphanumeric() || c == '+' || c == '/')
    };
    value.split_once(':').is_none_or(|(_, hash)| !is_hash(hash)).then(|| {
        "no client can become the super user; write USER:HASH, where HASH is the Base64 of the \
         digestAlg hash of USER:PASSWORD, not the password itself"
            .to_owned()
    })
}

/// Many files have `0.0.0.0` in the server's own line. In another line it shows that the file or
/// `myid` was copied from that server, unless all members are on one machine.
fn wildcard_peer(name: &str, config: &Config) -> Option<String> {
    let ensemble = config.ensemble.as_ref()?;
    let peer = ensemble.committed.server(name.strip_prefix("server.")?.parse().ok()?)?;
    let own = ensemble.own_server().addresses().first()?.quorum();
    let is_own_local = own.is_wildcard() || own.is_loopback();
    (peer.addresses().first()?.quorum().is_wildcard() && !is_own_local).then(|| {
        format!("this address is the local machine, but myid is {}; name the host", ensemble.me.0)
    })
}

/// A ZAB leader replaces its followers' server lines with its own, as in ZooKeeper.
fn replicated_wildcard(config: &Config) -> Option<String> {
    let ensemble = config.ensemble.as_ref().filter(|it| it.engine.kind == EngineKind::Zab)?;
    let mut all = ensemble.committed.servers().flat_map(|it| it.addresses()).map(|it| it.quorum());
    let has_other_hosts = all.any(|it| !it.is_wildcard() && !it.is_loopback());
    (has_other_hosts && ensemble.own_server().addresses().first()?.quorum().is_wildcard()).then(|| {
        format!(
            "the other members will copy the wildcard address of server.{}, and then cannot reach \
             it; name the host, and set quorumListenOnAllIPs=true",
            ensemble.me.0
        )
    })
}

/// Finds a key that asks for protection or for a port, but that another key must enable.
fn missing_prerequisite(
    name: &str,
    settings: &ResolvedSettings,
    config: &Config,
) -> Option<String> {
    let is_empty = settings.setting(name)?.entry.value.is_empty();
    let needed = match name {
        _ if is_empty => return None,
        SUPER_DIGEST if !config.auth.digest => "DigestAuthenticationProvider.enabled=true",
        "enforce.auth.schemes"
            if config.auth.required_schemes.is_none()
                && !settings.is_mentioned("enforce.auth.enabled") =>
        {
            "enforce.auth.enabled=true"
        }
        "ensembleAuthName" if config.auth.further_schemes.ensemble_names.is_none() => {
            "an authProvider.* that names EnsembleAuthenticationProvider"
        }
        "metricsProvider.httpPort" | "metricsProvider.httpsPort"
            if config.web.metrics.is_none()
                && !settings.is_mentioned("metricsProvider.className") =>
        {
            "the Prometheus class in metricsProvider.className"
        }
        _ => return None,
    };
    Some(format!("has no effect without {needed}"))
}

const SUPER_DIGEST: &str = "DigestAuthenticationProvider.superDigest";
