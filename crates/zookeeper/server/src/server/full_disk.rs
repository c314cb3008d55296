//! Starts a server on a disk that may be full.

use super::{Options, RecoveredServer, Server, StartError};
use crate::jobs::disk_space::DiskSpaceMonitor;
use crate::settings::Settings;
use crate::settings::engine::EngineConfigError;
use crate::status::alarms::CHECK_INTERVAL;
use crate::status::disk_failure::DiskFailure;
use config::Config;
use node::RecoverError;
use node::migration::MigrateError;
use std::time::Duration;
use storage::{LockError, RestoreError, StdDisk};

impl Server {
    /// As [`Server::recover`], but while the disk is too full for a recovery, it waits for space
    /// and tries again. Meanwhile it purges, if purging is on. It passes the reason for waiting to
    /// `report`, and `None` when it tries again.
    ///
    /// # Errors
    /// As [`Server::start`], except for a full disk.
    pub fn recover_when_possible(
        config: &Config,
        options: &Options,
        report: &dyn Fn(Option<String>),
    ) -> Result<RecoveredServer<StdDisk>, StartError> {
        let mut pause = CHECK_INTERVAL;
        loop {
            let error = match Server::recover(config.clone(), options.clone()) {
                Ok(recovered) => return Ok(recovered),
                Err(error) => error,
            };
            let failure = storage_error(&error).map(DiskFailure::from_error);
            let Some(failure) = failure.filter(|it| it.full_dir.is_some()) else {
                return Err(error);
            };
            let mut monitor =
                DiskSpaceMonitor::new(StdDisk, &Settings::new(config.clone(), String::new()));
            let message =
                monitor.reason_not_to_resume(&failure, 0).unwrap_or_else(|| failure.message());
            tracing::error!("{message}");
            report(Some(message));
            // A recovery may need more space than the monitor asks for, and fail again.
            std::thread::sleep(pause);
            pause = (pause * 2).min(PAUSE_MAX);
            while let Some(message) = monitor.reason_not_to_resume(&failure, 0) {
                report(Some(message));
                std::thread::sleep(CHECK_INTERVAL);
            }
            report(None);
        }
    }
}

fn storage_error(error: &StartError) -> Option<&storage::Error> {
    match error {
        StartError::DataDir(LockError::Unmade(error))
        | StartError::Engine(EngineConfigError::Data(MigrateError::Storage(error)))
        | StartError::Recover(
            RecoverError::Storage(error) | RecoverError::Restore(RestoreError::Storage(error)),
        ) => Some(error),
        StartError::DataDir(_)
        | StartError::Engine(_)
        | StartError::Recover(_)
        | StartError::Listen { .. }
        | StartError::Removed { .. }
        | StartError::Auth(_)
        | StartError::Tls(_)
        | StartError::CertificateName { .. }
        | StartError::Keys { .. }
        | StartError::Kerberos(_)
        | StartError::System(_) => None,
    }
}

/// The longest pause after a recovery that has failed for lack of space.
const PAUSE_MAX: Duration = Duration::from_mins(1);
