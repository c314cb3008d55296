//! Access control: which identities a connection has, and what ACLs allow them to do.
//!
//! The default schemes are `world`, `ip`, `digest` and `auth`; `auth` appears only in requests and
//! is never stored. The configuration can also enable `x509`, `sasl` and `ensemble`. Any other
//! scheme is unknown.
//! Source: ZooKeeper's documented ACL schemes, behaviour of version 3.9.5.
//!
//! # Invariants
//!
//! - Every result depends only on a [`Config`] and the arguments. The module performs no external
//!   lookups.

mod config;
mod digest;
mod fix_up;
mod ip;
mod principal;
mod subject;

pub use config::{
    AuthRejection, Config, SaslConfig, UnknownSchemeError, X509Config, mask_password_hash,
};
pub use digest::{DigestAlg, digest_id};
pub use fix_up::{AclSize, InvalidAcl, NormalizedAcl, RESTORER};
