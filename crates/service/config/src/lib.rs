//! The configuration of a server: `zoo.cfg`, JVM flags and the command line become one [`Config`].
//!
//! This crate opens no file. It takes the bytes of the sources, and returns either a typed
//! configuration or all errors at once. What a key means is declared once, in the table of
//! [`keys`], from which the parser, the help text and the rows of `COMPAT.md` are made.
//!
//! Each key is honoured, accepted with one warning, or refused; a refusal names the line, what is
//! wrong and what is allowed. A key is ignored without a warning only if its value asks for what
//! the server does anyway. Where ZooKeeper silently takes a default in place of a wrong value, this
//! crate takes the same default and warns.
//!
//! Deviations from ZooKeeper: properties that it reads from JVM flags only (`jute.maxbuffer`) also
//! work in the file; files may be in UTF-8 or UTF-16.

mod assemble;
pub mod dynamic;
mod effective;
mod ensemble;
mod error;
mod flags;
mod folders;
pub mod keys;
mod model;
pub mod properties;
mod settings;
mod sources;
mod start_script;
mod value;

pub use effective::Effective;
pub use ensemble::ReadFile;
pub use error::{At, Error, Errors, Warning};
pub use flags::from_jvm_flags;
pub use folders::{Folder, Holds, LookAt};
pub use model::{
    Admin, Audit, Auth, BetweenServers, Certificates, Config, ConnectionThrottle, Containers,
    DigestAlgorithm, Encryption, Engine, Ensemble, Features, Files, FurtherSchemes, HttpAccess,
    Kerberos, Limits, Listen, Logins, MemberGuests, MemberLogins, MetricsPort, OwnLogin,
    RequestThrottle, Secret, Sessions, SnapshotCompression, Speaks, Storage, Times, Tls, Udp,
    Users, Web, Words,
};
pub use sources::{Loaded, Sources};
pub use start_script::{Launcher, START_SCRIPTS, Script, Variable, client_flags, variable_after};

/// Reads one `zoo.cfg`. Errors and warnings call the file `name`.
///
/// # Errors
/// All errors of the file, in the order of its lines.
pub fn parse(name: &str, bytes: &[u8]) -> Result<Loaded, Errors> {
    Sources::new().file(name, bytes).config()
}

#[cfg(test)]
mod tests;
