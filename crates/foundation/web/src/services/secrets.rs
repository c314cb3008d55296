//! Redacts a request's credentials from its response. The whole cluster can read the output of a
//! health check, and the errors of a transaction's steps are logged and stored.
//!
//! Many services echo the request in their response, credentials included.

use crate::services::url::{RequestUrl, decode_for_display};

/// The strings to redact.
#[derive(Debug, Default)]
pub struct SecretRedactor(Vec<String>);

impl SecretRedactor {
    /// Collects the secrets from a URL and from headers whose names suggest credentials.
    #[must_use]
    pub fn new(url: &RequestUrl, headers: &[(String, String)]) -> SecretRedactor {
        let mut secrets = Vec::new();
        if let Some(user) = &url.user {
            let password = user.split_once(':').map_or(user.as_str(), |(_, password)| password);
            secrets.extend([password.to_owned(), decode_for_display(password)]);
        }
        if let Some(value) = url.authorization() {
            secrets.push(value.trim_start_matches("Basic ").to_owned());
        }
        for pair in url.query.trim_start_matches('?').split('&') {
            let value = pair.split_once('=').map_or(pair, |(_, value)| value);
            secrets.extend([value.to_owned(), decode_for_display(value)]);
        }
        for (_, value) in headers.iter().filter(|(name, _)| is_secret_header(name)) {
            secrets.extend(value.split([' ', ';', ',']).map(str::to_owned));
            secrets.push(value.clone());
        }
        secrets.retain(|secret| secret.len() >= LENGTH_MIN);
        SecretRedactor::default().with_known_secrets(&secrets)
    }

    /// Adds strings that are known to be secret, however short they are.
    pub(crate) fn with_known_secrets(mut self, secrets: &[String]) -> SecretRedactor {
        self.0.extend(secrets.iter().filter(|secret| !secret.is_empty()).cloned());
        self.0.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        self.0.dedup();
        self
    }

    /// Redacts the secrets from `text`. The text may have been truncated in the middle of a secret,
    /// so the beginning of a secret at the very end of the text is redacted too.
    #[must_use]
    pub fn redact(&self, mut text: String) -> String {
        for secret in &self.0 {
            if text.contains(secret) {
                text = text.replace(secret, HIDDEN);
            }
            let starts = secret.char_indices().map(|(at, _)| &secret[..at]).rev();
            let cut = starts.filter(|start| start.len() >= LENGTH_MIN);
            if let Some(start) = cut.into_iter().find(|start| text.ends_with(start)) {
                text.truncate(text.len() - start.len());
                text.push_str(HIDDEN);
            }
        }
        text
    }
}

fn is_secret_header(header: &str) -> bool {
    let header = header.to_ascii_lowercase();
    ["auth", "cookie", "token", "key", "secret", "password", "credential"]
        .iter()
        .any(|word| header.contains(word))
}

const HIDDEN: &str = "[hidden]";

/// Minimum length of a secret. Shorter values, such as `yes`, also occur in ordinary text.
/// Redacting them there would reveal them, because a reader could guess the missing word.
const LENGTH_MIN: usize = 4;

#[cfg(test)]
mod tests {
    use super::SecretRedactor;
    use crate::services::url::RequestUrl;

    #[test]
    fn echoed_credentials_are_redacted() {
        let url =
            RequestUrl::parse("http://me:pass%20word@shop/?all=1&token=abcdef").expect("a URL");
        let headers = [("Authorization", "Bearer xyz123"), ("Accept", "text/plain")];
        let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let secrets = SecretRedactor::new(&url, &headers);
        for (text, expected) in [
            ("you are me:pass word", "you are me:[hidden]"),
            (
                "accept: text/plain, authorization: Bearer xyz123",
                "accept: text/plain, authorization: [hidden]",
            ),
            ("got xyz123", "got [hidden]"),
            ("?all=1&token=abcdef", "?all=1&token=[hidden]"),
            ("the end is abcde", "the end is [hidden]"),
            ("abc", "abc"),
        ] {
            assert_eq!(secrets.redact(text.to_owned()), expected);
        }
    }
}
