//! SASL authentication with Kerberos (GSSAPI, RFC 4752), as server and as client.
//!
//! The system's GSSAPI library verifies tickets with the keys of a keytab, and obtains new tickets.
//! `Names` maps Kerberos principals to users, as ZooKeeper does.
//!
//! # Invariants
//!
//! - A caller blocks on the KDC only when it starts authenticating as a client.
#![cfg(feature = "library")]

mod acceptor;
mod credentials;
mod earned;
mod holder;
mod initiator;
mod names;
mod renewal;
mod target;

pub use acceptor::{Guests, Tickets};
pub use holder::{Holder, Report};
pub use names::{BadRules, Names};
pub use target::{Target, default_realm};
