//! Compares a znode's ACL with the one in an exported file.

use crate::api::tree::Acl;
use crate::tree::has_hidden_digest;
use std::collections::BTreeSet;

/// Whether the two have different entries, in any order; `None` if that is unknown.
pub(super) fn differs(existing: &[Acl], in_file: &[Acl]) -> Option<bool> {
    // A server replaces `auth` with the identities of the client.
    if in_file.iter().any(|entry| entry.scheme == "auth") {
        return None;
    }
    if !existing.iter().chain(in_file).any(has_hidden_digest) {
        return Some(entries(existing, |entry| &entry.id) != entries(in_file, |entry| &entry.id));
    }
    if entries(existing, id_without_digest) != entries(in_file, id_without_digest) {
        return Some(true);
    }
    None
}

fn entries(acl: &[Acl], id_of: fn(&Acl) -> &str) -> BTreeSet<(&str, &str, BTreeSet<char>)> {
    acl.iter().map(|it| (it.scheme.as_str(), id_of(it), it.permissions.chars().collect())).collect()
}

fn id_without_digest(entry: &Acl) -> &str {
    match entry.id.split_once(':') {
        Some((user, _)) if entry.scheme == "digest" => user,
        Some(_) | None => &entry.id,
    }
}
