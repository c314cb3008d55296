//! The rules that involve several keys. They run after all sources are merged.
//!
//! Invariant: if a configuration passes these rules, the agent provides at least the protection
//! that its keys request.

use crate::config::decode::ConfigField;
use crate::config::definitions::DefinitionKind;
use crate::config::keys::KeySupportLevel;
use crate::config::merge::KeyOccurrence;
use crate::config::message::ConfigDiagnostics;
use crate::config::model::{
    Config, ConsulBridgeConfig, DefaultPolicy, HttpsConfig, PortSetting, TlsVersion,
};
use crate::config::slot::ConfigDraft;

pub(crate) const NO_GOSSIP_KEY: &str = "promises protected traffic between hosts, but agents use \
    a gossip key for that, not TLS: set encrypt or quorate.keys_file";

pub(crate) fn apply_cross_key_rules(
    draft: &mut ConfigDraft,
    entries: &[KeyOccurrence<'_>],
    has_gossip_key: bool,
    diagnostics: &mut ConfigDiagnostics,
) {
    let mut validator = CrossKeyValidator { entries, report: diagnostics };
    let is_rpc_exempt = draft.config.rpc.endpoint.verify_incoming == Some(false);
    if draft.tls_defaults.verify_incoming == Some(true) && !has_gossip_key && !is_rpc_exempt {
        validator.error("tls.defaults.verify_incoming", NO_GOSSIP_KEY);
    }
    inherit_tls_defaults(&mut draft.config.https, &draft.tls_defaults);
    inherit_tls_defaults(&mut draft.config.rpc.endpoint, &draft.tls_defaults);
    if matches!(draft.config.ports.https, Some(PortSetting::Number(_))) {
        validator.check_https(draft);
    } else if draft.config.quorate.embedded_ensemble || draft.config.rpc.is_required() {
        let unused = ["tls.https.", "tls.defaults.tls_cipher_suites"];
        validator.warn_unused(&unused, "the HTTPS port is disabled");
        if !draft.config.quorate.embedded_ensemble {
            let reason = "the HTTPS port is disabled, and this agent has no --embedded-ensemble";
            validator.warn_unused(&["tls.defaults.verify_incoming"], reason);
        }
    } else {
        validator.warn_unused(
            &["tls.https.", "tls.defaults."],
            "the HTTPS port is disabled, and agents use the gossip key, not TLS",
        );
    }
    validator.check_acl(&draft.config);
    validator.check_other_keys(&draft.config);
    // A check may refer to a service from a later file.
    draft.config.definitions.sort_by_key(|definition| definition.kind == DefinitionKind::Check);
}

fn inherit_tls_defaults(https: &mut HttpsConfig, defaults: &HttpsConfig) {
    let (own, defaults) = (std::mem::take(https), defaults.clone());
    *https = HttpsConfig {
        cert_file: own.cert_file.or(defaults.cert_file),
        key_file: own.key_file.or(defaults.key_file),
        ca_file: own.ca_file.or(defaults.ca_file),
        ca_path: own.ca_path.or(defaults.ca_path),
        verify_incoming: own.verify_incoming.or(defaults.verify_incoming),
        min_version: own.min_version.or(defaults.min_version),
    };
}

struct CrossKeyValidator<'a> {
    entries: &'a [KeyOccurrence<'a>],
    report: &'a mut ConfigDiagnostics,
}

impl<'a> CrossKeyValidator<'a> {
    fn check_https(&mut self, draft: &ConfigDraft) {
        let https = &draft.config.https;
        if https.cert_file.is_none() || https.key_file.is_none() {
            self.error("ports.https", "HTTPS needs cert_file and key_file; no agent issues them");
        }
        if https.verify_incoming == Some(true) && https.ca_file.is_none() && https.ca_path.is_none()
        {
            self.error("ports.https", "verify_incoming needs ca_file or ca_path");
        }
        let (name, suites) = match &draft.https_cipher_suites {
            Some(suites) => ("tls.https.tls_cipher_suites", Some(suites)),
            None => ("tls.defaults.tls_cipher_suites", draft.default_cipher_suites.as_ref()),
        };
        let Some(suites) = suites else { return };
        let is_listed = |suite: &&str| {
            suites.split(',').any(|listed| {
                listed.trim().trim_end_matches("_SHA256") == suite.trim_end_matches("_SHA256")
            })
        };
        match CIPHER_SUITES.iter().find(|suite| !is_listed(suite)) {
            Some(suite) if https.min_version != Some(TlsVersion::Tls13) => {
                let reason = format!(
                    "the agent cannot disable {suite}; list it, remove this key, or set \
                     tls_min_version to TLSv1_3"
                );
                self.error(name, &reason);
            }
            Some(_) | None => {
                self.warn(name, "has no effect: the agent's cipher suites are fixed, and comply");
            }
        }
    }

    fn check_acl(&mut self, config: &Config) {
        if config.acl.enabled.is_none() && config.acl.default_policy == Some(DefaultPolicy::Deny) {
            let reason = "has no effect, and the agent would know no token: set acl.enabled";
            self.error("acl.default_policy", reason);
        } else if config.acl.enabled != Some(true) {
            self.warn_unused(
                &["acl.", "quorate.acl_", "quorate.bridge_token"],
                "acl.enabled is not true on this agent",
            );
        } else if config.acl.default_policy.is_none() {
            // The configuration of a Consul client agent often omits the default policy, because
            // the servers apply it.
            let name = if self.find_field("acl.enabled").is_some() {
                "acl.enabled"
            } else {
                "acl_datacenter"
            };
            let reason = "requests without a token are allowed unless another agent denies them by \
                          default: set acl.default_policy on each agent";
            self.warn(name, reason);
        }
    }

    fn check_other_keys(&mut self, config: &Config) {
        if config.enable_script_checks == Some(true) {
            let reason = "is treated as enable_local_script_checks: checks from the HTTP API never \
                          run programs";
            self.warn("enable_script_checks", reason);
        }
        if config.ports.serf_lan == Some(PortSetting::Disabled) {
            self.error("ports.serf_lan", "the gossip port cannot be disabled");
        }
        if !config.quorate.embedded_ensemble || !config.server {
            self.warn_unused(&["ports.server"], "this agent is no server with --embedded-ensemble");
        } else if config.ports.server == Some(PortSetting::Disabled) {
            self.error("ports.server", "a server needs this port");
        }
        if config.ports.serf_wan == Some(PortSetting::Disabled) && !config.retry_join_wan.is_empty()
        {
            self.error(
                "retry_join_wan",
                "cannot join other datacenters: ports.serf_wan is disabled",
            );
        }
        let bridge = &config.quorate.consul_bridge;
        let occurrence =
            self.entries.iter().find(|occurrence| occurrence.name.contains(".consul_bridge."));
        if let Some(occurrence) = occurrence.filter(|_| *bridge != ConsulBridgeConfig::default()) {
            if bridge.url.is_none() {
                self.error(occurrence.name, "the bridge needs a url");
            } else if bridge.cert_file.is_some() != bridge.key_file.is_some() {
                self.error(
                    occurrence.name,
                    "the bridge needs both cert_file and key_file, or neither",
                );
            }
        }
    }

    /// Warns that keys have no effect. The warning is given for each supported key that starts with
    /// one of the `prefixes`, unless the key's value is empty, `false` or `allow`.
    fn warn_unused(&mut self, prefixes: &[&str], reason: &str) {
        for KeyOccurrence { key, name, field } in self.entries {
            let is_concerned = matches!(key.effect, KeySupportLevel::Works(_))
                && prefixes.iter().any(|prefix| name.starts_with(prefix));
            let is_quiet =
                field.is_empty() || field.boolean() == Ok(false) || field.text() == Ok("allow");
            if is_concerned && !is_quiet {
                let warning = field.no_effect_warning(reason);
                self.report.warnings.retain(|w| w.origin != warning.origin || w.key != warning.key);
                self.report.warnings.push(warning);
            }
        }
    }

    fn find_field(&self, name: &str) -> Option<&'a ConfigField<'a>> {
        self.entries
            .iter()
            .rfind(|occurrence| occurrence.name == name)
            .map(|occurrence| &occurrence.field)
    }

    fn warn(&mut self, name: &str, reason: &str) {
        self.report
            .warnings
            .push(self.find_field(name).expect("the key was given").message(reason));
    }

    fn error(&mut self, name: &str, reason: &str) {
        self.report.errors.push(self.find_field(name).expect("the key was given").message(reason));
    }
}

/// The cipher suites that rustls offers for TLS 1.2. As in Consul, the suites of TLS 1.3 are not
/// configurable.
const CIPHER_SUITES: [&str; 6] = [
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
];
