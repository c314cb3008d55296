//! The URL of a request.
//!
//! Invariant: a printed URL never contains the user name, the password or the query string. The
//! query string is omitted because it often holds a token.

use crate::services::address::HostPort;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use percent_encoding::percent_decode_str;
use std::fmt;

/// An `http` or `https` URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestUrl {
    /// Whether the scheme is `https`.
    pub is_secure: bool,
    /// Where to connect.
    pub address: HostPort,
    /// The host as written in the URL, with the port unless it is the scheme's default.
    pub host: String,
    /// Begins with a slash.
    pub path: String,
    /// The query including its question mark; empty if there is none.
    pub query: String,
    /// User name and password, as written in the URL.
    pub user: Option<String>,
}

impl RequestUrl {
    /// Parses a URL.
    ///
    /// # Errors
    /// If it is invalid, has no host, or has another scheme. The text does not repeat the URL.
    pub fn parse(url: &str) -> Result<RequestUrl, String> {
        let uri: Uri = url.parse().map_err(|error| format!("invalid URL: {error}"))?;
        let is_secure = match uri.scheme_str() {
            Some("http") => false,
            Some("https") => true,
            Some(_) | None => return Err("the URL must begin with http:// or https://".to_owned()),
        };
        let authority = uri.authority().ok_or("the URL has no host")?;
        let usual = if is_secure { 443 } else { 80 };
        let port = uri.port_u16().unwrap_or(usual);
        let name = authority.host();
        if name.is_empty() {
            return Err("the URL has no host".to_owned());
        }
        let bare = name.trim_start_matches('[').trim_end_matches(']');
        Ok(RequestUrl {
            is_secure,
            address: HostPort { host: bare.to_owned(), port },
            host: if port == usual { name.to_owned() } else { format!("{name}:{port}") },
            path: if uri.path().is_empty() { "/".to_owned() } else { uri.path().to_owned() },
            query: uri.query().map_or_default(|query| format!("?{query}")),
            user: authority.as_str().rsplit_once('@').map(|(user, _)| user.to_owned()),
        })
    }

    /// The value of `Authorization`, if the URL has a user.
    pub(crate) fn authorization(&self) -> Option<String> {
        let user: Vec<u8> = percent_decode_str(self.user.as_deref()?).collect();
        let colon: &[u8] = if user.contains(&b':') { b"" } else { b":" };
        Some(format!("Basic {}", STANDARD.encode([&user, colon].concat())))
    }
}

impl fmt::Display for RequestUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        let query = if self.query.is_empty() { "" } else { "?..." };
        write!(f, "{scheme}://{}{}{query}", self.host, self.path)
    }
}

/// Percent-decodes text (`%41`) into a string.
#[must_use]
pub fn decode_for_display(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::RequestUrl;

    fn parse(url: &str) -> RequestUrl {
        RequestUrl::parse(url).expect("it is a URL")
    }

    #[test]
    fn secrets_are_not_printed() {
        let request_url = parse("https://me:p%40ss@shop:8443/health?token=s3cr3t");
        assert_eq!(request_url.to_string(), "https://shop:8443/health?...");
        assert_eq!(request_url.authorization().as_deref(), Some("Basic bWU6cEBzcw=="));
        let complaint = |url| RequestUrl::parse(url).expect_err("it is wrong");
        for wrong in ["http://me:s3cr3t@", "ftp://me:s3cr3t@shop/", "http://s3cr3t shop/", "s3cr3t"]
        {
            assert!(!complaint(wrong).contains("s3cr3t"), "{}", complaint(wrong));
        }
    }
}
