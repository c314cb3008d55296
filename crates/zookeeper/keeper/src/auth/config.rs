//! Access control settings, authentication (which identities a connection has proved) and
//! authorization (whether an ACL allows an operation).
//!
//! The callers in this crate decide the order of these checks and their error codes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use wire::{Acl, AuthId};

use crate::auth::digest::{self, DigestAlg, digest_id};
use crate::auth::{ip, principal, subject};

/// The operator's access control settings. They are independent of each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Whether clients can authenticate with a name and a password (scheme `digest`).
    pub digest_enabled: bool,
    /// The hash algorithm of the `digest` scheme. All servers must use the same one, since ACLs
    /// store the hashes.
    pub digest_alg: DigestAlg,
    /// The superuser's identity: `super:` and a hash, as produced by [`digest_id`].
    pub super_digest: Option<String>,
    /// Whether ACLs are ignored, so that every client may do everything.
    pub skip_acl: bool,
    /// A client must authenticate with one of these schemes before it may do anything else. `None`
    /// if authentication is not required.
    pub enforce: Option<Vec<String>>,
    /// Enables the `x509` scheme, which lets ACLs name the subjects of client certificates. `None`
    /// if the scheme is disabled.
    pub x509: Option<X509Config>,
    /// Enables the `sasl` scheme, which lets ACLs name SASL users. `None` if the scheme is
    /// disabled; clients can still authenticate with SASL.
    pub sasl: Option<SaslConfig>,
    /// The users who become superusers when they authenticate with SASL.
    pub super_users: BTreeSet<String>,
    /// The names of this ensemble. With the scheme `ensemble`, a client can demand that the
    /// server's ensemble has a given name. An empty set accepts any name. `None` if the scheme is
    /// disabled.
    pub ensemble: Option<BTreeSet<String>>,
}

/// Settings of the `x509` scheme.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct X509Config {
    /// The certificate subject of the superuser.
    pub super_user: Option<String>,
}

/// Settings of the `sasl` scheme.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SaslConfig {
    /// An ACL entry with this id matches every client that has authenticated with SASL.
    pub any_user: Option<String>,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            digest_enabled: true,
            digest_alg: DigestAlg::default(),
            super_digest: None,
            skip_acl: false,
            enforce: None,
            x509: None,
            sasl: None,
            super_users: BTreeSet::new(),
            ensemble: None,
        }
    }
}

/// Why an auth packet is rejected. The connection is closed in either case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthRejection {
    /// The credentials are not accepted. The client receives `AuthFailed`.
    AuthFailed,
    /// The client requires a different ensemble. The server sends no response, so that the client
    /// tries its next server. An error response would end the client's session.
    OtherEnsemble,
}

/// The error for an `enforce` list that no client can satisfy. It holds the listed scheme that the
/// server does not offer, or `None` if the list is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownSchemeError(pub Option<String>);

/// The schemes that have an authentication provider.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scheme<'a> {
    Digest,
    Ip,
    X509(&'a X509Config),
    Sasl(&'a SaslConfig),
    /// Has no ids, so ACLs cannot name it.
    Ensemble(&'a BTreeSet<String>),
}

impl Config {
    /// Checks that a server can start with these settings.
    ///
    /// # Errors
    /// If no client could ever satisfy `enforce`.
    pub fn validate(&self) -> Result<(), UnknownSchemeError> {
        let Some(schemes) = &self.enforce else { return Ok(()) };
        if schemes.is_empty() {
            return Err(UnknownSchemeError(None));
        }
        match schemes.iter().find(|scheme| self.parse_scheme(scheme).is_none()) {
            Some(unknown) => Err(UnknownSchemeError(Some(unknown.clone()))),
            None => Ok(()),
        }
    }

    /// Whether a connection with these `ids` has any of `perms` on a znode with this ACL. A znode
    /// without an ACL is open to all.
    #[inline] // most znodes are open to all, and every watch event calls this
    #[must_use]
    pub fn permits(&self, acl: Option<&[Acl]>, ids: &[AuthId], perms: i32) -> bool {
        let Some(list) = acl.filter(|list| !list.is_empty()) else { return true };
        self.skip_acl
            || list.iter().any(|entry| entry.perms & perms != 0 && is_anyone(&entry.id))
            || self.permits_by_acl_scan(list, ids, perms)
    }

    /// The slow path of `permits`, for a znode that is not open to all.
    #[inline(never)]
    fn permits_by_acl_scan(&self, list: &[Acl], ids: &[AuthId], perms: i32) -> bool {
        if ids.iter().any(|id| id.scheme == "super") {
            return true;
        }
        let mut granting = list.iter().filter(|entry| entry.perms & perms != 0);
        if list.len().min(ids.len()) <= COMPARED_IN_PAIRS_MAX {
            return granting.any(|entry| self.acl_id_matches(&entry.id, ids));
        }
        // A client can add any number of digest identities, but only a few of the other schemes.
        let is_digest = |id: &&AuthId| id.scheme == "digest";
        let digests: BTreeSet<&str> = ids.iter().filter(is_digest).map(|id| &*id.id).collect();
        let others: Vec<AuthId> = ids.iter().filter(|id| !is_digest(id)).cloned().collect();
        granting.any(|entry| match self.parse_scheme(&entry.id.scheme) {
            Some(Scheme::Digest) => digests.contains(&*entry.id.id),
            Some(Scheme::Ip | Scheme::X509(_) | Scheme::Sasl(_) | Scheme::Ensemble(_)) | None => {
                self.acl_id_matches(&entry.id, &others)
            }
        })
    }

    /// The ids of a newly accepted connection.
    #[must_use]
    pub fn initial_ids(&self, remote: IpAddr) -> Vec<AuthId> {
        vec![AuthId::new("ip", ip::id_of(remote))]
    }

    /// Handles an auth packet. Each identity that the credentials prove is added to `ids`, unless
    /// it is already there.
    ///
    /// `digest` always succeeds, because the id is derived from the password itself. `x509`
    /// succeeds if the client has presented a certificate. `sasl` never succeeds here, because SASL
    /// authentication uses a separate operation.
    ///
    /// # Errors
    /// If the scheme is not enabled, or the credentials are not accepted.
    pub fn authenticate(
        &self,
        scheme: &str,
        credentials: Option<&[u8]>,
        remote: IpAddr,
        ids: &mut Vec<AuthId>,
    ) -> Result<(), AuthRejection> {
        match self.parse_scheme(scheme).ok_or(AuthRejection::AuthFailed)? {
            Scheme::Ip => add_id(ids, AuthId::new("ip", ip::id_of(remote))),
            Scheme::Digest => {
                let credentials = credentials.ok_or(AuthRejection::AuthFailed)?;
                let id = digest_id(self.digest_alg, &String::from_utf8_lossy(credentials));
                if self.super_digest.as_ref() == Some(&id) {
                    add_id(ids, AuthId::new("super", ""));
                }
                add_id(ids, AuthId::new("digest", id));
            }
            Scheme::X509(_) if ids.iter().any(|id| id.scheme == "x509") => {}
            Scheme::X509(_) | Scheme::Sasl(_) => return Err(AuthRejection::AuthFailed),
            Scheme::Ensemble(names) => {
                let name = credentials.unwrap_or_default();
                let is_ours = |ours: &String| ours.as_bytes() == name;
                if !(name.is_empty() || names.is_empty() || names.iter().any(is_ours)) {
                    return Err(AuthRejection::OtherEnsemble);
                }
            }
        }
        Ok(())
    }

    /// Adds an identity that the client has proved without an auth packet: with a certificate
    /// (`x509`) or with SASL (`sasl`). A configured superuser also gets the `super` identity.
    pub fn add_proven_identity(&self, id: AuthId, ids: &mut Vec<AuthId>) {
        match id.scheme.as_str() {
            "x509" => {
                let super_user = self.x509.as_ref().and_then(|x509| x509.super_user.as_ref());
                if super_user == Some(&id.id) {
                    add_id(ids, AuthId::new("super", id.id.clone()));
                }
                add_id(ids, id);
            }
            "sasl" => {
                let is_super = self.super_users.contains(&id.id);
                add_id(ids, id);
                if is_super {
                    add_id(ids, AuthId::new("super", ""));
                }
            }
            _ => add_id(ids, id),
        }
    }

    /// The name that whoAmI shows: the user for a digest id, an empty string for an unknown scheme,
    /// and otherwise the id itself.
    #[must_use]
    pub fn user_name<'a>(&self, id: &'a AuthId) -> &'a str {
        match self.parse_scheme(&id.scheme) {
            Some(Scheme::Digest) => digest::user_name_of(&id.id),
            Some(Scheme::Ip | Scheme::X509(_) | Scheme::Sasl(_) | Scheme::Ensemble(_)) => &id.id,
            None => "",
        }
    }

    /// Whether `enforce` lists this scheme.
    #[must_use]
    pub fn enforces_scheme(&self, scheme: &str) -> bool {
        self.enforce.as_ref().is_some_and(|schemes| schemes.iter().any(|named| named == scheme))
    }

    /// Whether the connection satisfies `enforce`. Until it does, the client may do nothing except
    /// authenticate.
    #[must_use]
    pub fn is_enforced_satisfied(&self, ids: &[AuthId]) -> bool {
        match &self.enforce {
            None => true,
            Some(schemes) => ids
                .iter()
                .any(|id| schemes.contains(&id.scheme) || id.scheme == crate::auth::RESTORER),
        }
    }

    /// Whether the id is valid in an ACL.
    pub(crate) fn is_valid_id(&self, scheme: &str, id: &str) -> bool {
        match self.parse_scheme(scheme) {
            Some(Scheme::Digest) => digest::is_valid(id),
            Some(Scheme::Ip) => ip::is_valid(id),
            Some(Scheme::X509(_)) => subject::is_valid(id),
            Some(Scheme::Sasl(_)) => principal::is_valid(id),
            Some(Scheme::Ensemble(_)) => false,
            None => scheme == "world" && id == "anyone",
        }
    }

    /// Whether the scheme has an enabled authentication provider.
    pub(crate) fn has_provider(&self, scheme: &str) -> bool {
        self.parse_scheme(scheme).is_some()
    }

    /// Whether a client needs a secret to obtain an id of this scheme. An `auth` entry in an ACL
    /// expands only to such ids.
    pub(crate) fn scheme_needs_secret(&self, scheme: &str) -> bool {
        matches!(
            self.parse_scheme(scheme),
            Some(Scheme::Digest | Scheme::X509(_) | Scheme::Sasl(_))
        )
    }

    fn parse_scheme(&self, name: &str) -> Option<Scheme<'_>> {
        match name {
            "digest" if self.digest_enabled => Some(Scheme::Digest),
            "ip" => Some(Scheme::Ip),
            "x509" => self.x509.as_ref().map(Scheme::X509),
            "sasl" => self.sasl.as_ref().map(Scheme::Sasl),
            "ensemble" => self.ensemble.as_ref().map(Scheme::Ensemble),
            _ => None,
        }
    }

    fn acl_id_matches(&self, entry: &AuthId, ids: &[AuthId]) -> bool {
        let mut same = ids.iter().filter(|id| id.scheme == entry.scheme);
        match self.parse_scheme(&entry.scheme) {
            Some(Scheme::Digest) => same.any(|id| id.id == entry.id),
            Some(Scheme::Ip) => same.any(|id| ip::matches(&id.id, &entry.id)),
            Some(Scheme::X509(x509)) => {
                same.any(|id| id.id == entry.id || x509.super_user.as_ref() == Some(&id.id))
            }
            Some(Scheme::Sasl(sasl)) => {
                let is_for_any = sasl.any_user.as_ref() == Some(&entry.id);
                same.any(|id| id.id == entry.id || id.id == "super" || is_for_any)
            }
            Some(Scheme::Ensemble(_)) | None => false,
        }
    }
}

/// Removes the password hash from an entry, because the hash would allow offline guessing. getACL
/// shows this form to clients that may not change the ACL.
#[must_use]
pub fn mask_password_hash(acl: &Acl) -> Acl {
    let mut shown = acl.clone();
    if let ("digest", Some(colon)) = (acl.id.scheme.as_str(), acl.id.id.find(':')) {
        shown.id.id.replace_range(colon.., ":x");
    }
    shown
}

fn is_anyone(id: &AuthId) -> bool {
    id.scheme == "world" && id.id == "anyone"
}

fn add_id(ids: &mut Vec<AuthId>, id: AuthId) {
    if !ids.contains(&id) {
        ids.push(id);
    }
}

/// With more ACL entries and more identities than this, an ACL check indexes the identities instead
/// of comparing each of them with each entry.
const COMPARED_IN_PAIRS_MAX: usize = 16;

#[cfg(test)]
mod tests;
