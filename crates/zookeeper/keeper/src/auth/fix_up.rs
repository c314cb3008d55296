//! Validates and normalizes a client's ACL before the tree stores it.
//!
//! Guarantee: the result is not empty, has no duplicates except those produced by expanding `auth`,
//! and every entry is `world:anyone` or valid for an enabled scheme.

use std::borrow::Cow;
use std::collections::BTreeSet;

use wire::{Acl, AuthId, EncodedAclList};

use crate::auth::Config;

/// Why an ACL is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidAcl {
    /// The ACL is null, is empty, or has an entry that no scheme accepts. The client receives
    /// `InvalidACL`.
    Refused,
    /// An entry has a null id although its scheme needs one. The client receives
    /// `MarshallingError`.
    NullId,
}

/// A validated ACL that can be stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NormalizedAcl<'a> {
    /// The ACL as the client sent it.
    Unchanged(EncodedAclList<'a>),
    /// A modified ACL: duplicates were removed, or `auth` was replaced by the client's identities.
    Owned(Vec<Acl>),
}

impl NormalizedAcl<'_> {
    /// The entries.
    #[must_use]
    pub fn into_vec(self) -> Vec<Acl> {
        match self {
            NormalizedAcl::Unchanged(acls) => acls.to_vec(),
            NormalizedAcl::Owned(acls) => acls,
        }
    }

    /// Whether it is exactly `world:anyone` with all permissions.
    #[must_use]
    pub fn is_open(&self) -> bool {
        match self {
            NormalizedAcl::Unchanged(acls) => *acls == EncodedAclList::OPEN,
            NormalizedAcl::Owned(acls) => *acls == Acl::open(),
        }
    }
}

/// The scheme of the identity that servers use while they restore znodes. A request with this
/// identity may set ACLs whose ids are not valid in this server's configuration. No client can
/// authenticate with this scheme.
pub const RESTORER: &str = "quorate-restorer";

impl Config {
    /// Validates the ACL of a create or setACL, removes exact duplicates, and replaces each `auth`
    /// entry with the connection's authenticated `ids`.
    ///
    /// # Errors
    /// [`InvalidAcl`], which rejects the whole ACL.
    pub fn fix_up<'a>(
        &self,
        acl: Option<EncodedAclList<'a>>,
        ids: &[AuthId],
    ) -> Result<NormalizedAcl<'a>, InvalidAcl> {
        self.fix_up_with_size_limit(acl, ids, &mut { usize::MAX })
    }

    /// Like [`Config::fix_up`], but subtracts the encoded size of the result from `room`.
    ///
    /// # Errors
    /// Also [`InvalidAcl::Refused`] if the result would be larger than `room`. It is not built
    /// then.
    #[inline]
    pub fn fix_up_with_size_limit<'a>(
        &self,
        acl: Option<EncodedAclList<'a>>,
        ids: &[AuthId],
        room: &mut usize,
    ) -> Result<NormalizedAcl<'a>, InvalidAcl> {
        let Some(acls) = acl.filter(|acls| !acls.is_empty()) else {
            return Err(InvalidAcl::Refused);
        };
        if acls == EncodedAclList::OPEN {
            return Ok(NormalizedAcl::Unchanged(acls));
        }
        self.fix_up_entries(acls, ids, room)
    }

    /// The size of the ACL that [`Config::fix_up`] would return. The time does not depend on that
    /// size.
    ///
    /// # Errors
    /// [`InvalidAcl`], if an entry is invalid.
    pub fn measure_acl(
        &self,
        acls: EncodedAclList<'_>,
        ids: &[AuthId],
    ) -> Result<AclSize, InvalidAcl> {
        Ok(self.distinct_entries(acls, ids)?.1)
    }

    fn fix_up_entries<'a>(
        &self,
        acls: EncodedAclList<'a>,
        ids: &[AuthId],
        room: &mut usize,
    ) -> Result<NormalizedAcl<'a>, InvalidAcl> {
        let (entries, size) = self.distinct_entries(acls, ids)?;
        *room = room.checked_sub(size.bytes).ok_or(InvalidAcl::Refused)?;
        if entries.len() == acls.len() && entries.iter().all(|(_, scheme, _)| scheme != "auth") {
            return Ok(NormalizedAcl::Unchanged(acls));
        }
        let own: Vec<&AuthId> = self.authenticated_ids(ids).collect();
        let mut fixed = Vec::with_capacity(size.entries);
        for (perms, scheme, id) in entries {
            if scheme == "auth" {
                fixed.extend(own.iter().map(|&id| Acl { perms, id: id.clone() }));
            } else {
                fixed.push(Acl { perms, id: AuthId::new(scheme, id) });
            }
        }
        Ok(NormalizedAcl::Owned(fixed))
    }

    /// Validates the entries, and returns them without duplicates, and their size once `auth` is
    /// replaced.
    fn distinct_entries<'a>(
        &self,
        acls: EncodedAclList<'a>,
        ids: &[AuthId],
    ) -> Result<(Vec<AclEntryKey<'a>>, AclSize), InvalidAcl> {
        // Use a set to find duplicates: the client controls the length of the list, so a linear
        // search could be slow.
        let mut seen: BTreeSet<AclEntryKey<'a>> = BTreeSet::new();
        let (mut entries, mut size) = (Vec::new(), AclSize { entries: 0, bytes: 4 });
        let is_restored = ids.iter().any(|id| id.scheme == RESTORER);
        let mut of_auth = AclSize { entries: 0, bytes: 0 };
        self.authenticated_ids(ids).for_each(|id| of_auth.add_entry(&id.scheme, &id.id));
        for acl in acls.iter() {
            let Some(scheme) = acl.scheme else { return Err(InvalidAcl::Refused) };
            if acl.id.is_none() && (scheme == "world" || self.has_provider(&scheme)) {
                return Err(InvalidAcl::NullId);
            }
            // kazoo sends an empty id as null, and `auth` ignores the id.
            let id = acl.id.unwrap_or_default();
            if !seen.insert((acl.perms, scheme.clone(), id.clone())) {
                continue;
            }
            if scheme == "auth" && of_auth.entries > 0 {
                size.entries += of_auth.entries;
                size.bytes += of_auth.bytes;
            } else if scheme != "auth" && (is_restored || self.is_valid_id(&scheme, &id)) {
                size.add_entry(&scheme, &id);
            } else {
                return Err(InvalidAcl::Refused);
            }
            entries.push((acl.perms, scheme, id));
        }
        Ok((entries, size))
    }

    /// The identities that replace an `auth` entry.
    fn authenticated_ids<'a>(&self, ids: &'a [AuthId]) -> impl Iterator<Item = &'a AuthId> {
        ids.iter().filter(|id| self.scheme_needs_secret(&id.scheme))
    }
}

/// The permissions, the scheme and the id of an ACL entry.
type AclEntryKey<'a> = (i32, Cow<'a, str>, Cow<'a, str>);

/// The size of an ACL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AclSize {
    /// The number of entries.
    pub entries: usize,
    /// The encoded size.
    pub bytes: usize,
}

impl AclSize {
    fn add_entry(&mut self, scheme: &str, id: &str) {
        self.entries += 1;
        self.bytes += Acl::entry_size(scheme, id);
    }
}

#[cfg(test)]
mod tests {
    use jute::{Reader, Writer};
    use wire::{Acl, AuthId, EncodedAclList, perms};

    use super::{InvalidAcl, NormalizedAcl};
    use crate::auth::Config;

    fn acl(perms: i32, scheme: &str, id: &str) -> Acl {
        Acl { perms, id: AuthId::new(scheme, id) }
    }

    /// Whether the ACL was modified, and the resulting entries; `None` if it is rejected.
    fn fix(config: &Config, list: &[Acl], ids: &[AuthId]) -> Option<(bool, Vec<Acl>)> {
        let mut bytes = Vec::new();
        Writer::new(&mut bytes).vector(list);
        let acls = EncodedAclList::decode(&mut Reader::new(&bytes)).unwrap();
        let acl = config.fix_up(acls, ids).ok()?;
        let (is_changed, entries) = (matches!(acl, NormalizedAcl::Owned(_)), acl.into_vec());
        let mut encoded = Vec::new();
        Writer::new(&mut encoded).vector(&entries);
        let size = super::AclSize { entries: entries.len(), bytes: encoded.len() };
        assert_eq!(config.measure_acl(acls.unwrap(), ids), Ok(size));
        Some((is_changed, entries))
    }

    #[test]
    fn null_and_empty_lists_and_null_fields_are_refused() {
        let config = Config::default();
        assert_eq!(config.fix_up(None, &[]), Err(InvalidAcl::Refused));
        assert_eq!(fix(&config, &[], &[]), None);
        let mut bytes = Vec::new();
        Writer::new(&mut bytes).int(1).int(perms::ALL).buffer(None).buffer(None);
        let acls = EncodedAclList::decode(&mut Reader::new(&bytes)).unwrap();
        assert_eq!(config.fix_up(acls, &[]), Err(InvalidAcl::Refused));
    }

    #[test]
    fn only_a_restore_may_bring_identities_of_unknown_schemes() {
        let (config, list) = (Config::default(), vec![acl(31, "sasl", "somebody")]);
        assert_eq!(fix(&config, &list, &[AuthId::new("super", "")]), None);
        let restorer = [AuthId::new(super::RESTORER, "")];
        assert_eq!(fix(&config, &list, &restorer), Some((false, list.clone())));
        let mut ids = Vec::new();
        let proved = config.authenticate(
            super::RESTORER,
            None,
            std::net::Ipv4Addr::LOCALHOST.into(),
            &mut ids,
        );
        assert!(proved.is_err() && ids.is_empty());
    }

    #[test]
    fn a_null_id_is_an_empty_one() {
        let mut bytes = Vec::new();
        Writer::new(&mut bytes).int(1).int(perms::ALL).string("auth").buffer(None);
        let acls = EncodedAclList::decode(&mut Reader::new(&bytes)).unwrap();
        let ids = [AuthId::new("digest", "u:h")];
        let normalized_acl = Config::default().fix_up(acls, &ids).unwrap();
        assert_eq!(normalized_acl.into_vec(), [acl(31, "digest", "u:h")]);
    }

    #[test]
    fn valid_lists_stay_as_they_are() {
        let config = Config::default();
        for list in [
            Acl::open(),
            Acl::read_only(),
            vec![acl(31, "digest", "u:h"), acl(1, "digest", "u:h"), acl(-7, "ip", "10.0.0.0/8")],
        ] {
            assert_eq!(fix(&config, &list, &[]), Some((false, list)));
        }
    }

    #[test]
    fn duplicates_are_removed_in_order() {
        let (b, a) = (acl(31, "digest", "b:h"), acl(31, "digest", "a:h"));
        let list = [b.clone(), a.clone(), b.clone(), a.clone()];
        assert_eq!(fix(&Config::default(), &list, &[]), Some((true, vec![b, a])));
    }

    #[test]
    fn unknown_schemes_and_bad_ids_are_refused() {
        for (scheme, id) in [
            ("world", "everyone"),
            ("world", ""),
            ("super", ""),
            ("sasl", "user"),
            ("x509", "CN=user"),
            ("", ""),
            ("digest", "user"),
            ("ip", "localhost"),
            ("AUTH", ""),
        ] {
            let list = [acl(31, "world", "anyone"), acl(31, scheme, id)];
            assert_eq!(fix(&Config::default(), &list, &[]), None, "{scheme}:{id}");
        }
        let config = Config { digest_enabled: false, ..Config::default() };
        assert_eq!(fix(&config, &[acl(31, "digest", "u:h")], &[]), None);
    }

    #[test]
    fn auth_expands_to_the_authenticated_ids() {
        let config = Config::default();
        let ids = [
            AuthId::new("ip", "127.0.0.1"),
            AuthId::new("digest", "u:h"),
            AuthId::new("super", ""),
            AuthId::new("digest", "v:h"),
        ];
        let list = [acl(3, "auth", ""), acl(1, "world", "anyone"), acl(4, "auth", "ignored")];
        let expected = vec![
            acl(3, "digest", "u:h"),
            acl(3, "digest", "v:h"),
            acl(1, "world", "anyone"),
            acl(4, "digest", "u:h"),
            acl(4, "digest", "v:h"),
        ];
        assert_eq!(fix(&config, &list, &ids), Some((true, expected)));
        assert_eq!(fix(&config, &list, &ids[..1]), None);
        let without = Config { digest_enabled: false, ..Config::default() };
        assert_eq!(fix(&without, &list, &ids), None);
    }

    #[test]
    fn the_open_list_is_recognised() {
        assert!(Config::default().fix_up(Some(EncodedAclList::OPEN), &[]).unwrap().is_open());
        assert!(NormalizedAcl::Owned(Acl::open()).is_open());
        assert!(!NormalizedAcl::Owned(Acl::read_only()).is_open());
    }
}
