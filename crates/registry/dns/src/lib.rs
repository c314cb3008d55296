//! The registry's DNS face: the bytes of a query in, the bytes of its answer out.
//!
//! [`NameServer`] answers for one domain, `consul` by default, with the names that Consul has in it.
//! It asks nobody else: what is outside of its domain is refused. Modules, from the bytes up: `query`
//! reads a message and `reply` writes one, `question` finds out what a name stands for, `place` where
//! something can be reached, `index` finds hosts and services by more than their exact names,
//! `service` has the records of services and `server` all others.
//!
//! Sources: RFC 1035 (messages), 2308 (negative answers), 2782 (SRV), 6891 (EDNS), 8020 (names
//! above others exist).

mod index;
mod place;
mod query;
mod question;
mod reply;
mod server;
mod service;
mod settings;
mod zone;

pub use server::{NameServer, Transport};
pub use settings::{Settings, Unusable};

#[cfg(test)]
mod tests;
