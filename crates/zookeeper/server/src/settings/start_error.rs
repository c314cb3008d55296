//! Why a server does not start, and the exit code for each reason.

use crate::settings::engine::EngineConfigError;
use keeper::auth;
use node::RecoverError;
use node::migration::MigrateError;
use std::io;
use std::path::PathBuf;
use storage::{LockError, RestoreError};

/// Why a server did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory is missing or unusable, or another server has locked it.
    #[error(transparent)]
    DataDir(#[from] LockError),
    /// The client port cannot be bound.
    #[error("cannot listen on {address}: {source}{}", error_hint(source))]
    Listen {
        /// The host and the port, as configured.
        address: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// The contents of the data directory could not be recovered.
    #[error("{0}")]
    Recover(#[from] RecoverError),
    /// The ensemble has removed this server. If the server were started with its old server list,
    /// it could form a separate ensemble with other removed servers.
    #[error(
        "{}: this server is {me}, but configuration {version} lists the servers {servers}: it was \
         removed. To start it as a joining server, delete that file and list the current servers \
         and this one on the command line",
        path.display()
    )]
    Removed {
        /// This server's id.
        me: i64,
        /// The version of the committed configuration, in hex.
        version: String,
        /// The ids of the servers in that configuration.
        servers: String,
        /// The file that holds that configuration.
        path: PathBuf,
    },
    /// The data belongs to another engine, or the engine cannot run with these members.
    #[error("{0}")]
    Engine(#[from] EngineConfigError),
    /// The configuration enforces an authentication scheme that does not exist.
    #[error("enforce.auth.schemes: no such scheme: {}", .0.0.as_deref().unwrap_or("(none)"))]
    Auth(auth::UnknownSchemeError),
    /// The certificates cannot be used.
    #[error("TLS: {0}")]
    Tls(#[from] tls::Error),
    /// The other members would refuse this member's certificate.
    #[error(
        "the certificate in ssl.quorum.keyStore.location is not valid for {host}, the host in \
         server.{me}, so the other members would refuse it: issue one with that name in \
         subjectAltName, or set ssl.quorum.hostnameVerification=false on all members"
    )]
    CertificateName {
        /// This server's id.
        me: u64,
        /// The host in its line.
        host: String,
    },
    /// The keys for datagrams cannot be used.
    #[error("quorate.totem.keyFile: {}: {source}", path.display())]
    Keys {
        /// The key file.
        path: PathBuf,
        /// What is wrong with the file.
        source: keyring::KeyFileError,
    },
    /// The keys or the rules for Kerberos cannot be used.
    #[error("Kerberos: {0}")]
    Kerberos(String),
    /// The operating system cannot provide threads or randomness.
    #[error("cannot get a system resource that the server needs, such as memory for a thread: {0}")]
    System(io::Error),
}

fn error_hint(error: &io::Error) -> &'static str {
    if error.kind() == io::ErrorKind::AddrInUse {
        "; is another server running? choose another clientPort, or --port"
    } else {
        ""
    }
}

impl StartError {
    /// The process exit code, using ZooKeeper's values.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            StartError::Auth(_)
            | StartError::Tls(_)
            | StartError::CertificateName { .. }
            | StartError::Keys { .. }
            | StartError::Kerberos(_)
            | StartError::Removed { .. } => 2,
            StartError::Engine(
                EngineConfigError::Members(_)
                | EngineConfigError::Alone(_)
                | EngineConfigError::WriteQuorum(_),
            )
            | StartError::Recover(RecoverError::Members(_)) => 2,
            StartError::Engine(
                EngineConfigError::OtherData { .. }
                | EngineConfigError::EnsembleData { .. }
                | EngineConfigError::Recovering(_)
                | EngineConfigError::Restoring(_)
                | EngineConfigError::Data(MigrateError::TwoData { .. }),
            )
            | StartError::DataDir(_) => 3,
            StartError::Engine(EngineConfigError::Data(MigrateError::Storage(error))) => {
                storage_exit_code(error)
            }
            StartError::Engine(EngineConfigError::Data(_)) => 1,
            StartError::Recover(RecoverError::Restore(RestoreError::Storage(error)))
            | StartError::Recover(RecoverError::Storage(error)) => storage_exit_code(error),
            StartError::Recover(
                RecoverError::Slots { .. }
                | RecoverError::SnapshotLost { .. }
                | RecoverError::Engine(_),
            )
            | StartError::Recover(RecoverError::Restore(
                RestoreError::Target(_) | RestoreError::Snapshot { .. },
            ))
            | StartError::Listen { .. }
            | StartError::System(_) => 1,
        }
    }
}

fn storage_exit_code(error: &storage::Error) -> u8 {
    use storage::Error;
    match error {
        Error::MissingDir(_)
        | Error::LostLogs { .. }
        | Error::SnapshotsAmongLogs(_)
        | Error::LogsAmongSnapshots(_) => 3,
        Error::Io { source, .. } if source.kind() == io::ErrorKind::PermissionDenied => 3,
        Error::Io { .. }
        | Error::NoFiles { .. }
        | Error::Poisoned
        | Error::Corrupt { .. }
        | Error::RecordTooLong { .. }
        | Error::Gap { .. }
        | Error::NoSnapshot(_)
        | Error::NoValidSnapshot { .. }
        | Error::DamagedSnapshotAhead { .. }
        | Error::NotInLog { .. }
        | Error::TooLate { .. }
        | Error::Superseded { .. }
        | Error::BadFile { .. }
        | Error::Journal(_) => 1,
    }
}
