//! The names under which use is counted. They have a bounded length, and contain no credentials.

use keeper::auth;
use member_status::escape_unprintable;
use wire::AuthId;

/// The names of a connection's identities, as `scheme:name`. Addresses are counted separately.
pub(crate) fn identity_names(auth: &auth::Config, ids: &[AuthId]) -> impl Iterator<Item = String> {
    ids.iter().filter(|id| USER_SCHEMES.contains(&id.scheme.as_str())).map(|id| {
        let user = auth.user_name(id);
        // Credentials without a colon become the user name, but may well be a password.
        let is_secret = id.scheme == "digest" && auth::digest_id(auth.digest_alg, user) == id.id;
        identity_name(&id.scheme, if is_secret { "(unnamed)" } else { user })
    })
}

/// The name of an identity, escaped and truncated.
pub(crate) fn identity_name(scheme: &str, user: &str) -> String {
    let mut name = format!("{scheme}:{}", escape_unprintable(truncate_name(user)));
    name.truncate(truncate_name(&name).len());
    name
}

fn truncate_name(text: &str) -> &str {
    let end = (0..=NAME_SIZE_MAX.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

/// The schemes whose identities name a user.
pub(crate) const USER_SCHEMES: [&str; 3] = ["digest", "sasl", "x509"];
const NAME_SIZE_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::{NAME_SIZE_MAX, identity_name};

    #[test]
    fn the_name_of_an_identity_is_short_and_printable() {
        assert_eq!(identity_name("digest", "a\nb"), "digest:a\\nb");
        assert!(identity_name("sasl", &"é".repeat(1_000)).len() <= NAME_SIZE_MAX);
    }
}
