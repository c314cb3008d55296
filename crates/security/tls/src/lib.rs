//! Builds TLS configurations from the key stores and settings that ZooKeeper accepts.
//!
//! [`Options`] specifies the files and verification rules. [`Server::open`] and [`Client::open`]
//! load them, and optionally reload files that change. `Server::accept` and `Client::connect` work
//! on any tokio stream. Other libraries can get the plain rustls configuration from `config`.
//!
//! # Invariants
//!
//! - A certificate that cannot be verified is rejected, except by [`unverified_client_config`].
//! - No error or log line contains a password.
//! - Revocation checks connect only to URLs in certificates that a trusted CA has signed.

mod certification_path;
mod chain_link;
mod endpoint;
mod error;
mod expiry;
mod fuzzing;
mod host_verification;
mod identity;
mod own_certificate;
mod purpose;
mod reload;
mod revocation;
mod session;
mod signature;
mod signer;
mod store;
mod subject;
mod trust;
mod unverified;

pub use endpoint::{Client, Server, cryptography};
pub use error::Error;
pub use expiry::CertificateExpiry;
#[doc(hidden)]
pub use fuzzing::fuzz_certificate_chain;
pub use host_verification::require_peer_name;
pub use java_config::tls::{
    ClientAuth, KeyOrTrustStore, Options, PasswordSource, RevocationCheckMode, StoreFormat, Version,
};
pub use own_certificate::{OwnCertificateError, verify_own_certificate};
#[doc(hidden)]
pub use revocation::{ocsp_statuses, revocation_list};
pub use session::{NonBlockingWriter, Session};
#[doc(hidden)]
pub use store::{jks_entries, pem_blocks};
pub use subject::subject;
pub use tokio_rustls::{client, rustls, server};
pub use unverified::unverified_client_config;

use std::io;
use tokio::net::TcpStream;

/// A client or server TLS connection over a tokio stream.
pub use tokio_rustls::TlsStream as Stream;

/// Whether the first bytes of a connection are the header of a TLS handshake record. ZooKeeper's
/// plain-text protocols cannot be mistaken for one: they begin with a length below 16 MiB, a
/// four-letter word or a protocol number.
#[must_use]
pub fn is_tls(first: &[u8]) -> bool {
    matches!(first, [HANDSHAKE_CONTENT_TYPE] | [HANDSHAKE_CONTENT_TYPE, 3, ..])
}

/// Waits for the first bytes of a connection, and returns whether it uses TLS. The bytes remain in
/// the socket. The caller must apply a timeout.
///
/// # Errors
/// If the socket fails.
pub async fn detect(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0; 2];
    let count = stream.peek(&mut first).await?;
    Ok(is_tls(&first[..count]))
}

/// The content type of TLS handshake records.
const HANDSHAKE_CONTENT_TYPE: u8 = 22;
