//! SASL authentication with Kerberos (GSSAPI, RFC 4752), as server and as client.
//!
//! The system's GSSAPI library verifies tickets with the keys of a keytab, and obtains new tickets.
//! `PrincipalMapper` maps Kerberos principals to users, as ZooKeeper does.
//!
//! # Invariants
//!
//! - A caller blocks on the KDC only when it starts authenticating as a client.
//! - The crate needs no writable directory.
#![cfg(feature = "library")]

mod acceptor;
mod client_credentials;
mod configuration;
mod credentials;
mod gssapi;
mod host_refresh;
mod initiator;
mod java_regex;
mod keytab_tickets;
mod names;
mod renewal;
mod replay;
mod server_keys;
mod target;
mod ticket_cache;

pub use acceptor::{AllowedPrincipals, KerberosAcceptor};
pub use client_credentials::{KerberosCredentials, RenewalErrorCallback};
pub use configuration::{configure, default_realm, prepare_environment};
pub use credentials::ticket_owner;
pub use names::{InvalidRulesError, PrincipalMapper};
pub use target::ServerPrincipalPattern;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Runs the parser of login tokens on arbitrary bytes.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    assert!(
        replay::fingerprint(data).is_none_or(|found| data.array_windows().any(|it| *it == found))
    );
}

/// Parses arbitrary bytes as `auth_to_local` rules, and applies them.
#[doc(hidden)]
pub fn fuzz_rules(data: &[u8]) {
    if let Ok(mapper) = PrincipalMapper::new(&String::from_utf8_lossy(data), "R", true, true) {
        for principal in ["bob@EXAMPLE.COM", "hdfs/h@A.B"] {
            let user = mapper.user(principal);
            assert!(user == principal || !user.contains(['/', '@']));
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
