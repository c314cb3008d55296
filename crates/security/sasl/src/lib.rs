//! SASL authentication, as client and as server, and a parser for the JAAS files that configure it.
//!
//! Authentication is an exchange of tokens: opaque bytes that the caller transports in its own
//! frames. Each side is a state machine that takes a token and returns the next one.
//!
//! ```ignore
//! let mut client = sasl::DigestInitiator::new(sasl::CLIENTS, user, password, random);
//! send(client.first_token());
//! while let InitiatorStep::Send(token) = client.step(&receive())? {
//!     send(token);
//! }
//! ```
//!
//! This crate implements DIGEST-MD5 (RFC 2831), with ZooKeeper's service names. DIGEST-MD5 never
//! sends the password itself. However, MD5 is weak and the connection remains unencrypted, so use
//! the mechanism over TLS. Other mechanisms implement [`Credentials`] and [`Acceptor`], as the
//! `kerberos` crate does.
//!
//! # Invariants
//!
//! - This crate does no I/O and has no source of randomness. The caller does the I/O and supplies
//!   random bytes.
//! - A token that exceeds the size limit is always rejected.

mod client;
mod digest;
mod directives;
mod jaas;
mod krb5;
pub mod members;
mod packet;
mod password;
mod server;

pub use client::{
    ClientError, Credentials, DigestCredentials, DigestInitiator, Initiator, InitiatorStep,
};
pub use digest::{BETWEEN_SERVERS, CLIENTS, DigestService};
pub use jaas::{JaasConfig, JaasError, Mechanism, Section};
pub use krb5::{Krb5Location, Krb5Options, Krb5Properties, TicketSourceError};
pub use password::Password;
pub use server::{
    Acceptor, AcceptorExchange, AcceptorStep, AuthError, AuthSuccess, DigestAcceptor,
};
