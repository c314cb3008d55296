//! The `sasl` scheme: a user is identified by the authenticated SASL name.
//!
//! This is a plain name, or a Kerberos principal with at most two parts before its realm.

/// Whether the id is valid in an ACL: a name without `@`, `user@REALM`, or `user/host@REALM`.
pub(crate) fn is_valid(id: &str) -> bool {
    match id.split_once('@') {
        None => true,
        Some((parts, realm)) => parts.matches('/').count() <= 1 && !realm.contains(['/', '@']),
    }
}

#[cfg(test)]
mod tests {
    use super::is_valid;

    #[test]
    fn validity_is_the_references() {
        for id in ["bob", "", "a/b/c", "a b", "bob@REALM", "bob/host@REALM", "@", "/@", "bob@"] {
            assert!(is_valid(id), "{id}");
        }
        for id in ["a/b/c@REALM", "bob@REALM/x", "bob@A@B"] {
            assert!(!is_valid(id), "{id}");
        }
    }
}
