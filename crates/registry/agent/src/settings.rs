//! Reads and validates the files that an agent's options name.
//!
//! The agent uses this code at startup and for a reload, and so does `quorate agent validate`. A
//! reload applies the result only if all of it is valid.

use crate::config::{DefinitionKind, TlsVersion};
use crate::options::AgentOptions;
use crate::recursors::Recursors;
use crate::start::{StartError, random_seeded_rng};
use crate::{acl_files, consul_bridge, definitions};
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
        consul_bridge::build_consul_client(&self.config.quorate.consul_bridge)?;
        crate::watches::validate_filter(&self.config.watches)?;
        self.ensemble_acl()?;
        match (&self.ensemble, self.bridges.first()) {
            (Some(name), _) => name
                .parse::<quorate_client::ConnectString>()
                .map(drop)
                .map_err(|error| StartError::Ensemble(name.clone(), error)),
            (None, Some(bridge)) => Err(StartError::Bridge(bridge.clone())),
            (None, None) => Ok(()),
        }
    }

    pub(crate) fn reloadable_settings(&self) -> Result<ReloadableSettings, StartError> {
        if !(1..=swim::NAME_MAX).contains(&self.name.len()) {
            let text = format!("a node name must have 1 to {} bytes", swim::NAME_MAX);
            return Err(StartError::Invalid(text));
        }
        let acl = acl_files::load_acl(&self.config, &self.name).map_err(StartError::Invalid)?;
        if !self.protects_znodes() {
            acl_files::require_own_tokens(&acl).map_err(StartError::Invalid)?;
        }
        let wide = self.wan.as_ref().and(self.config.serf_wan);
        let is_reachable = wide.into_iter().chain([self.bind.ip()]).any(|ip| !ip.is_loopback());
        if acl.is_enabled() && self.keys.is_empty() && is_reachable {
            return Err(StartError::OpenGossip);
        }
        let name_server = NameServer::new(self.dns_settings(), random_seeded_rng())?;
        let configured = self.config.definitions.iter().map(|definition| FileRegistration {
            origin: definition.origin.to_string(),
            is_service: definition.kind == DefinitionKind::Service,
            body: definition.body.to_string(),
        });
        let mut definitions: Vec<FileRegistration> = configured.collect();
        for path in &self.services {
            definitions.extend(definitions::read_definition_file(path)?);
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
        let mut authorities: Vec<PathBuf> = https.ca_file.iter().cloned().collect();
        if let Some(directory) = &https.ca_path {
            let failed =
                |error| StartError::Definition(directory.display().to_string(), format!("{error}"));
            let entries = std::fs::read_dir(directory).map_err(failed)?.flatten();
            authorities.extend(entries.map(|entry| entry.path()).filter(|path| path.is_file()));
        }
        let verifies = https.verify_incoming == Some(true);
        let mut options = tls::Options {
            key_store: pem_store(https.cert_file.iter().chain(&https.key_file)),
            trust_store: pem_store(authorities.iter()).filter(|_| verifies),
            client_auth: if verifies { ClientAuth::Need } else { ClientAuth::None },
            reload: true,
            ..tls::Options::default()
        };
        if https.min_version == Some(TlsVersion::Tls13) {
            options.versions = vec![Version::Tls13];
        }
        Ok(Some(tls::Server::open(options).map_err(web::PortSecurityError::from)?))
    }
}

/// A store that consists of these PEM files.
fn pem_store<'p>(files: impl Iterator<Item = &'p PathBuf>) -> Option<KeyOrTrustStore> {
    let files: Vec<String> = files.map(|file| file.display().to_string()).collect();
    (!files.is_empty()).then(|| KeyOrTrustStore {
        format: Some(StoreFormat::Pem),
        ..KeyOrTrustStore::at(files.join(","))
    })
}
