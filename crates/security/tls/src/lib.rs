//! Makes TLS configurations of the key stores and settings that ZooKeeper takes.
//!
//! [`Options`] says which files and rules count. [`Server::open`] and [`Client::open`] make of them
//! what a connection needs, and take up changed files if they are told to. `Server::accept` and
//! `Client::connect` work on any stream of tokio; other libraries get the bare configuration of
//! rustls by `config`.
//!
//! Guarantee: neither an error nor a log line has a password in it, and a certificate that cannot
//! be checked is refused.

mod endpoint;
mod error;
mod expiry;
mod identity;
mod link;
mod names;
mod path;
mod purpose;
mod reload;
mod revocation;
mod session;
mod signature;
mod signer;
mod store;
mod subject;
mod trust;

pub use endpoint::{Client, Server, cryptography};
pub use error::Error;
pub use expiry::Expiry;
pub use java_config::tls::{ClientAuth, Format, Online, Options, Password, Store, Version};
#[doc(hidden)]
pub use revocation::{ocsp_statuses, revocation_list};
pub use session::{Now, Session};
#[doc(hidden)]
pub use store::{jks_entries, pem_blocks};
pub use subject::subject;
pub use tokio_rustls::{client, rustls, server};

use std::io;
use tokio::net::TcpStream;

/// A TLS connection of either side over a stream of tokio.
pub use tokio_rustls::TlsStream as Stream;

/// Whether a connection speaks TLS, by its first bytes: the head of a record of a handshake. Plain
/// text of ZooKeeper begins with a length below 16 MiB, a four-letter word or a protocol's number.
#[must_use]
pub fn is_tls(first: &[u8]) -> bool {
    matches!(first, [HANDSHAKE] | [HANDSHAKE, 3, ..])
}

/// Waits for the first bytes of a connection, and tells whether it speaks TLS. They stay in the
/// socket. The caller limits the time.
///
/// # Errors
/// If the socket fails.
pub async fn detect(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0; 2];
    let count = stream.peek(&mut first).await?;
    Ok(is_tls(&first[..count]))
}

/// The number of the kind of records that a handshake consists of.
const HANDSHAKE: u8 = 22;
