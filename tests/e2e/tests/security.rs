//! TLS, certificates, authentication, and access to the HTTP ports.

mod certificates;
pub(crate) mod http_access;
mod responder;
mod revocation;
mod sasl;
mod tls;
