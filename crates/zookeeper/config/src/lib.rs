//! Server configuration: combines `zoo.cfg`, JVM flags and the command line into one [`Config`].
//!
//! This crate opens no files. It takes the bytes of the sources and returns either a typed
//! configuration or all errors at once. Each key is declared once, in the [`keys`] table, which
//! drives the parser, the help text and the rows of `docs/compatibility.md`.
//!
//! Each key is honoured, accepted with one warning, or refused. A refusal states the line, what is
//! wrong and what is allowed. Where ZooKeeper silently replaces an invalid value with a default,
//! this crate uses the same default and warns.
//!
//! Deviations from ZooKeeper: properties that ZooKeeper reads only from JVM flags
//! (`jute.maxbuffer`) also work in the file, and files may be in UTF-8 or UTF-16.
//!
//! # Invariants
//!
//! - A key is ignored silently only if it could not change the server's behaviour, or if its value
//!   matches what the server does anyway.
//! - Parsing does not stop at the first error in a file: all errors are reported together.

mod assemble;
mod directories;
pub mod dynamic;
mod effective;
mod ensemble;
mod error;
mod flags;
pub mod keys;
mod model;
pub mod properties;
mod settings;
mod sources;
mod start_script;
mod value;

pub use broadcast::BootstrapPolicy;
pub use directories::{DirectoryContents, DirectoryInfo, InspectDirectoryFn};
pub use effective::EffectiveSetting;
pub use ensemble::ReadFileFn;
pub use error::{Error, Errors, SourceLocation, Warning};
pub use flags::from_jvm_flags;
pub use model::{
    AcceptedPeerCredentials, AdminServerConfig, AuditLogConfig, ClientAuthConfig,
    ClientKerberosConfig, ClientListener, Config, ConfigFilePaths, ConnectionResourceLimits,
    ConnectionThrottle, ContainerReaperConfig, DigestAlgorithm, EnabledFourLetterWords,
    EngineSettings, EnsembleConfig, EnsembleTimeouts, Features, HttpAccessControl, HttpConfig,
    HttpTlsMode, Limits, MemberSaslConfig, MetricsServerConfig, OptionalAclSchemes,
    OwnSaslCredentials, QuorumTlsMode, RequestThrottle, SaslConfig, Secret, SessionTimeouts,
    SnapshotCompression, StorageConfig, TlsConfig, TlsEndpointConfig, TlsMode, TotemUdpConfig,
    UserPasswords, WriteLimits,
};
pub use sources::{ConfigSources, LoadedConfig};
pub use start_script::{
    EnvLookupFn, START_SCRIPTS, ScriptFile, StartScriptKind, client_flags, variable_after_scripts,
};
pub use value::parse_size;

/// Parses one `zoo.cfg`. Errors and warnings refer to the file as `name`.
///
/// # Errors
/// All errors in the file, in line order.
pub fn parse(name: &str, bytes: &[u8]) -> Result<LoadedConfig, Errors> {
    ConfigSources::new().file(name, bytes).config()
}

#[cfg(test)]
mod tests;
