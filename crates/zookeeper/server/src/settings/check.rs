//! Detects problems that would prevent a server from starting, without binding its ports or
//! changing its data.

use crate::settings::Settings;
use crate::settings::certificates::{self, CertificateWarning};
use crate::settings::configuration;
use crate::settings::engine;
use crate::settings::missing_data;
use crate::settings::start_error::StartError;
use crate::settings::tickets;
use config::{Config, TlsMode};
use rustix::fs::{Access, access};
use std::io;
use std::path::{Path, PathBuf};
use storage::{LockError, StdDisk};
use tls::OwnCertificateError;

/// What [`check_startup`] has found.
#[derive(Debug)]
pub struct StartupCheck {
    /// Every reason why the server would not start.
    pub errors: Vec<StartError>,
    /// Why members or clients may refuse a server that has started.
    pub certificates: Vec<CertificateWarning>,
}

/// Reads the key stores, keytabs and keyrings of a configuration, and checks its directories.
#[must_use]
pub fn check_startup(config: &Config) -> StartupCheck {
    let mut settings = Settings::new(config.clone(), String::new());
    let client_tls = check_client_tls(config);
    let dirs = dirs_to_check(&settings);
    let results = [
        adopt_reconfigured_members(&mut settings.config),
        settings.keeper.auth.validate().map_err(StartError::Auth),
        tickets::enable_client_kerberos(&mut settings),
        client_tls,
        settings.peer_settings().map(drop),
        settings.member_config().map(drop).map_err(StartError::from),
        engine::check_data_matches_engine(&StdDisk, &settings).map_err(StartError::from),
        missing_data::check_both_dirs(&StdDisk, &settings)
            .map_err(|error| StartError::Recover(error.into())),
    ];
    let mut errors: Vec<StartError> = results.into_iter().filter_map(Result::err).collect();
    for dir in dirs {
        if let Err(source) = check_directory(&dir, config.storage.dir_autocreate) {
            errors.push(LockError::Unusable { path: dir, source }.into());
        }
    }
    let mut certificates = certificates::member_warnings(&settings.config);
    // The trust store is for the clients' certificates, so it need not accept the server's.
    if has_client_tls(config)
        && tls::verify_own_certificate(&config.tls.clients.options)
            == Err(OwnCertificateError::OutsideValidity)
    {
        certificates.push(CertificateWarning::OutsideValidity("ssl.keyStore.location"));
    }
    StartupCheck { errors, certificates }
}

fn has_client_tls(config: &Config) -> bool {
    let mut ports = std::iter::once(&config.listen).chain(&config.tls.listen);
    ports.any(|port| port.tls_mode != TlsMode::Plain)
}

/// Reads the key stores for clients, if any port uses TLS.
fn check_client_tls(config: &Config) -> Result<(), StartError> {
    if has_client_tls(config) {
        tls::Server::open(config.tls.clients.options.clone())?;
    }
    Ok(())
}

/// The configured directories, and those subdirectories that an earlier start has created.
fn dirs_to_check(settings: &Settings) -> Vec<PathBuf> {
    let storage = &settings.config.storage;
    let mut dirs = vec![storage.data_dir.clone(), storage.data_log_dir.clone()];
    let own = settings.dirs();
    dirs.extend([own.snapshots(), own.logs()].into_iter().filter(|dir| dir.exists()));
    dirs.dedup();
    dirs
}

/// Lets the later checks see the members with which the server would start.
fn adopt_reconfigured_members(config: &mut Config) -> Result<(), StartError> {
    if config.features.reconfig
        && let Some(ensemble) = &mut config.ensemble
    {
        configuration::adopt_stored_config(&StdDisk, &config.storage.data_dir, ensemble)?;
    }
    Ok(())
}

fn check_directory(dir: &Path, may_create: bool) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let nearest = dir.ancestors().find(|above| !may_create || above.exists()).unwrap_or(&dir);
    if !nearest.metadata()?.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    Ok(access(nearest, Access::WRITE_OK | Access::EXEC_OK)?)
}
