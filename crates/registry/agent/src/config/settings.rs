//! Reads and validates the files that an agent's options name.
//!
//! The agent uses this code at startup and for a reload, and so does `quorate agent validate`. A
//! reload applies the result only if all of it is valid.

use crate::api::recursors::Recursors;
use crate::bridges;
use crate::config::acl_files;
use crate::config::options::AgentOptions;
use crate::config::service_files;
use crate::config::{DefinitionKind, HttpsConfig, TlsVersion};
use crate::host::start::{StartError, random_seeded_rng};
use crate::servers::{ServerAcceptor, ServerDialer};
use agent_core::{FileRegistration, ReloadableConfig};
use dns::NameServer;
use registry::AvailabilityPolicy;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tls::{ClientAuth, KeyOrTrustStore, StoreFormat, Version};

/// The settings that a reload changes.
#[derive(Debug)]
pub(crate) struct ReloadableSettings {
    pub(crate) core: ReloadableConfig,
    pub(crate) name_server: NameServer,
    pub(crate) recursors: Recursors,
}

impl AgentOptions {
    /// Checks everything that can be checked without starting the agent.
    ///
    /// # Errors
    /// The error with which the start would fail.
    pub fn validate(&self) -> Result<(), StartError> {
        self.reloadable_settings()?.core.validate(&self.name).map_err(StartError::Invalid)?;
        self.protection.load_tls_and_access()?;
        self.https_server()?;
        bridges::consul::build_consul_client(&self.config.quorate.consul_bridge)?;
        crate::api::watches::validate_filter(&self.config.watches)?;
        self.ensemble_acl()?;
        self.validate_store().map_err(|text| StartError::Invalid(text.to_owned()))?;
        if self.config.quorate.embedded_ensemble {
            ServerDialer::new(self).open_tls().map_err(StartError::Invalid)?;
        }
        if self.is_server() {
            ServerAcceptor::new(self).map_err(StartError::Invalid)?;
        }
        match (&self.ensemble, self.bridges.first()) {
            (Some(name), _) => name
                .parse::<quorate_client::ConnectString>()
                .map(drop)
                .map_err(|error| StartError::Ensemble(name.clone(), error)),
            (None, Some(bridge)) => Err(StartError::Bridge(bridge.clone())),
            (None, None) => Ok(()),
        }
    }

    fn validate_store(&self) -> Result<(), &'static str> {
        if self.config.quorate.embedded_ensemble && self.ensemble.is_some() {
            return Err(
                "--embedded-ensemble and --ensemble would give the keys two homes: choose one",
            );
        }
        if self.is_server() && self.data.is_none() {
            return Err("a server with --embedded-ensemble needs data_dir, and cannot have -dev");
        }
        let has_store = self.is_server() || self.ensemble.is_some();
        if self.forwards_keys_to_consul() == Some(true) && !has_store {
            return Err(
                "quorate.consul_bridge.forward_keys: run the bridge on a server, or on an \
                        agent with an ensemble",
            );
        }
        Ok(())
    }

    /// The settings that are valid, but unsafe or probably not meant.
    #[must_use]
    pub fn warnings(&self) -> Vec<&'static str> {
        let mut warnings = Vec::new();
        let config = &self.config;
        let has_store = self.is_server() || self.ensemble.is_some();
        if config.server && !has_store && !config.dev {
            warnings.push(
                "server: this agent stores no keys, sessions or ACLs: start the servers with \
                 --embedded-ensemble, or set quorate.embedded_ensemble",
            );
        }
        let has_tls = config.rpc.is_required() || !self.https.is_empty();
        let is_link_encrypted = self.login.properties.as_ref().is_some_and(|it| it.tls.is_some());
        if self.ensemble.is_some() && has_tls && !is_link_encrypted {
            warnings.push(
                "TLS is configured, but keys and token secrets travel to the ensemble in plain text: \
                 set zookeeper.client.secure=true in quorate.ensemble_client_config",
            );
        }
        let has_bridge = config.quorate.consul_bridge.url.is_some();
        if has_bridge && has_store && self.forwards_keys_to_consul().is_none() {
            warnings.push(
                "quorate.consul_bridge: Consul and the ensemble have separate keys: set forward_keys \
                 to true, or to false if no key or lock is used on both sides",
            );
        }
        warnings
    }

    pub(crate) fn reloadable_settings(&self) -> Result<ReloadableSettings, StartError> {
        if !(1..=swim::NAME_MAX).contains(&self.name.len()) {
            let text = format!("a node name must have 1 to {} bytes", swim::NAME_MAX);
            return Err(StartError::Invalid(text));
        }
        let acl = acl_files::load_acl(&self.config, &self.name).map_err(StartError::Invalid)?;
        if !self.protects_znodes() && !self.may_forward() {
            acl_files::require_own_tokens(&acl).map_err(StartError::Invalid)?;
        }
        let wide = self.wan.as_ref().and(self.config.serf_wan);
        let is_reachable = wide.into_iter().chain([self.bind.ip()]).any(|ip| !ip.is_loopback());
        let protection = if acl.is_enabled() { Some("ACLs") } else { self.api_restriction() };
        if let Some(protection) = protection
            && self.keys.is_empty()
            && is_reachable
        {
            return Err(StartError::OpenGossip(protection));
        }
        if let Some(restriction) = self.api_restriction() {
            self.require_login(restriction)?;
        }
        let name_server = NameServer::new(self.dns_settings(), random_seeded_rng())?;
        let configured = self.config.definitions.iter().map(|definition| FileRegistration {
            origin: definition.origin.to_string(),
            is_service: definition.kind == DefinitionKind::Service,
            body: definition.body.to_string(),
        });
        let mut definitions: Vec<FileRegistration> = configured.collect();
        for path in &self.services {
            definitions.extend(service_files::read_definition_file(path)?);
        }
        let core = ReloadableConfig {
            meta: self.meta.clone(),
            tagged_addresses: self.config.tagged_addresses.clone(),
            definitions,
            runs_programs: self.runs_programs,
            health: self.health_policy(),
            acl: Arc::new(acl),
        };
        Ok(ReloadableSettings { core, name_server, recursors: Recursors::new(&self.config) })
    }

    pub(crate) fn ensemble_acl(&self) -> Result<Vec<quorate_client::Acl>, StartError> {
        let entries = self.config.quorate.ensemble_acl.iter().map(|it| znode_acls::parse_entry(it));
        let invalid = |why| StartError::Invalid(format!("quorate.ensemble_acl: {why}"));
        entries.collect::<Result<_, _>>().map_err(invalid)
    }

    fn health_policy(&self) -> AvailabilityPolicy {
        let (guard, default) = (&self.config.quorate.guard, AvailabilityPolicy::default());
        AvailabilityPolicy {
            has_guard: guard.enabled.unwrap_or(default.has_guard),
            guard_percent: guard.percent.unwrap_or(default.guard_percent),
            guard_min: guard.min_instances.unwrap_or(default.guard_min),
            guard_window: guard.window.unwrap_or(default.guard_window),
            guard_max: guard.max_duration.unwrap_or(default.guard_max),
            flaps_max: self.config.quorate.flap_limit.unwrap_or(default.flaps_max),
            ..default
        }
    }

    fn dns_settings(&self) -> dns::Settings {
        let (given, default) = (&self.config.dns, dns::Settings::new(&self.datacenter));
        let limit = |limit: Option<u32>| limit.filter(|limit| *limit > 0).map(|it| it as usize);
        let bytes_max = self.config.quorate.dns_udp_bytes_max.and_then(|it| it.try_into().ok());
        dns::Settings {
            domain: self.domain.clone(),
            alt_domain: self.config.alt_domain.clone().filter(|domain| !domain.is_empty()),
            node_ttl: given.node_ttl.unwrap_or_default(),
            service_ttl: given.service_ttl.clone(),
            negative_ttl: Duration::from_secs(given.soa_min_ttl.unwrap_or(0).into()),
            udp_answers_max: limit(given.udp_answer_limit).unwrap_or(default.udp_answers_max),
            addresses_max: limit(given.a_record_limit).unwrap_or(default.addresses_max),
            only_passing: given.only_passing == Some(true),
            marks_shortened: given.enable_truncate == Some(true),
            udp_bytes_max: bytes_max.unwrap_or(default.udp_bytes_max),
            ..default
        }
    }

    /// The TLS server for the HTTPS port, if that port is enabled. The server reloads its files
    /// when they change.
    pub(crate) fn https_server(&self) -> Result<Option<tls::Server>, StartError> {
        if self.https.is_empty() {
            return Ok(None);
        }
        let https = &self.config.https;
        let mut options = tls_options(https)?;
        if https.verify_incoming != Some(true) {
            options.trust_store = None;
            options.client_auth = ClientAuth::None;
        }
        Ok(Some(tls::Server::open(options).map_err(web::PortSecurityError::from)?))
    }
}

/// The options for these files. They are reloaded when they change.
pub(crate) fn tls_options(config: &HttpsConfig) -> Result<tls::Options, StartError> {
    let mut authorities: Vec<PathBuf> = config.ca_file.iter().cloned().collect();
    if let Some(directory) = &config.ca_path {
        let failed =
            |error| StartError::Definition(directory.display().to_string(), format!("{error}"));
        let entries = std::fs::read_dir(directory).map_err(failed)?.flatten();
        authorities.extend(entries.map(|entry| entry.path()).filter(|path| path.is_file()));
    }
    let mut options = tls::Options {
        key_store: pem_store(config.cert_file.iter().chain(&config.key_file)),
        trust_store: pem_store(authorities.iter()),
        reload: true,
        ..tls::Options::default()
    };
    if config.min_version == Some(TlsVersion::Tls13) {
        options.versions = vec![Version::Tls13];
    }
    Ok(options)
}

/// A store that consists of these PEM files.
fn pem_store<'p>(files: impl Iterator<Item = &'p PathBuf>) -> Option<KeyOrTrustStore> {
    let files: Vec<String> = files.map(|file| file.display().to_string()).collect();
    (!files.is_empty()).then(|| KeyOrTrustStore {
        format: Some(StoreFormat::Pem),
        ..KeyOrTrustStore::at(files.join(","))
    })
}
