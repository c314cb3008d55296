//! Access control for a port: checks of `Host`, `Origin` and bearer tokens.
//!
//! A web page can make a browser send requests to any address, including loopback. If the page is
//! from another site, the browser reveals that in the `Origin` or `Sec-Fetch-Site` header. A page
//! can avoid being revealed by pointing its own DNS name at 127.0.0.1 (DNS rebinding), but then the
//! `Host` header contains that name.

use crate::tokens::TokenFile;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

/// The access rules of a port. By default all programs are allowed, and web pages of other sites
/// are not.
#[derive(Clone, Debug, Default)]
pub struct AccessRules {
    /// If set, a request must carry one of these tokens.
    pub tokens: Option<Arc<TokenFile>>,
    /// Whether the routes check tokens themselves. This affects only the startup warning about an
    /// unprotected port.
    pub has_acl: bool,
    /// Paths that need no token, such as those of health probes.
    pub public_paths: &'static [&'static str],
    /// The start of the paths whose clients may be unable to set a header. They can put the token
    /// into their URL: before an `@`, or by beginning the path with `/token/TOKEN`.
    pub url_token_path: Option<&'static str>,
    /// Additional names that are accepted in `Host` and `Origin`.
    pub hosts: Vec<String>,
    /// The flag or key that sets `hosts`, for error messages.
    pub hosts_setting: &'static str,
}

/// The rules for one connection.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionAccess {
    pub(crate) access: Arc<AccessRules>,
    /// Whether the client has connected to a loopback address.
    pub(crate) is_loopback: bool,
    pub(crate) is_encrypted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccessDenial {
    ForeignPage,
    UnknownHost,
    NoToken,
}

/// What the headers of a request reveal about its sender.
#[derive(Default)]
struct RequestOrigin<'a> {
    host: Option<&'a str>,
    origin: Option<&'a str>,
    is_cross_site: bool,
    is_navigation: bool,
    is_proxied: bool,
    /// Whether the request has an `Accept-Language` header. Browsers always send one: a page can
    /// change the header's value, but cannot remove the header.
    may_be_browser: bool,
    has_token: bool,
    authorization: Option<&'a str>,
}

impl ConnectionAccess {
    /// Checks a request by its path and query, and its headers.
    pub(crate) fn check_request<'a>(
        &self,
        target: &str,
        headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    ) -> Result<(), AccessDenial> {
        let mut origin = self.parse_request_origin(headers);
        if self.is_cross_origin(&origin) {
            return Err(AccessDenial::ForeignPage);
        }
        let path = target.split_once('?').map_or(target, |(path, _)| path);
        if self.access.tokens.is_some() && !self.access.public_paths.contains(&path) {
            origin.has_token |= self.has_url_token(path, origin.authorization);
            return if origin.has_token { Ok(()) } else { Err(AccessDenial::NoToken) };
        }
        // DNS rebinding does not work over TLS, because the browser checks the name against the
        // certificate.
        let may_be_rebound =
            self.is_loopback && !self.is_encrypted && (origin.may_be_browser || !origin.is_proxied);
        let is_known =
            |host| is_safe_from_rebinding(host_of(host)) || self.is_allowed_host(host_of(host));
        if may_be_rebound && !origin.host.is_none_or(is_known) {
            return Err(AccessDenial::UnknownHost);
        }
        Ok(())
    }

    fn has_url_token(&self, path: &str, authorization: Option<&str>) -> bool {
        let (Some(start), Some(tokens)) = (self.access.url_token_path, &self.access.tokens) else {
            return false;
        };
        let token = match path.strip_prefix("/token/").and_then(|rest| rest.rsplit_once(start)) {
            Some((token, _)) => Some(percent_decode_str(token).decode_utf8_lossy().into_owned()),
            None => authorization.filter(|_| path.starts_with(start)).and_then(parse_basic_token),
        };
        token.is_some_and(|token| tokens.accepts(&token))
    }

    pub(crate) fn denial_response(&self, denial: AccessDenial) -> Response {
        let setting = self.access.hosts_setting;
        let forbidden = |what| {
            (StatusCode::FORBIDDEN, format!("{what}; to allow a name, add it to {setting}\n"))
                .into_response()
        };
        match denial {
            AccessDenial::ForeignPage => {
                forbidden("cross-origin requests to this port are not allowed")
            }
            AccessDenial::UnknownHost => forbidden("the Host header does not name this machine"),
            AccessDenial::NoToken => {
                let text = "a valid token is required: send `Authorization: Bearer TOKEN`\n";
                (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, "Bearer")], text)
                    .into_response()
            }
        }
    }

    fn parse_request_origin<'a>(
        &self,
        headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    ) -> RequestOrigin<'a> {
        let mut origin = RequestOrigin::default();
        let accepts = |token: &str| self.access.tokens.as_ref().is_some_and(|it| it.accepts(token));
        for (name, value) in headers {
            let is = |other: &str| name.eq_ignore_ascii_case(other);
            let text = || str::from_utf8(value).unwrap_or(NOT_TEXT).trim();
            match () {
                () if is("host") => origin.host = Some(text()),
                () if is("origin") => origin.origin = Some(text()),
                () if is("sec-fetch-site") => origin.is_cross_site = text().ends_with("-site"),
                () if is("sec-fetch-mode") => origin.is_navigation = text() == "navigate",
                () if is("accept-language") => origin.may_be_browser = true,
                () if is("authorization") => {
                    origin.authorization = Some(text());
                    origin.has_token |= parse_bearer_token(text()).is_some_and(accepts)
                }
                () if TOKEN_HEADERS.into_iter().any(is) => origin.has_token |= accepts(text()),
                () => origin.is_proxied |= PROXY_HEADERS.into_iter().any(is),
            }
        }
        origin
    }

    fn is_cross_origin(&self, request_origin: &RequestOrigin<'_>) -> bool {
        let Some(origin) = request_origin.origin else {
            // Allow cross-site navigation, because dashboards often link to servers. Loopback ports
            // are the exception: some commands take effect on a GET, so following a link to such a
            // port must be refused.
            return request_origin.is_cross_site
                && (self.is_loopback || !request_origin.is_navigation);
        };
        origin.split_once("://").is_none_or(|(_, site)| {
            let is_own = request_origin.host.is_some_and(|host| host.eq_ignore_ascii_case(site));
            !is_own && !self.is_allowed_host(host_of(site))
        })
    }

    fn is_allowed_host(&self, name: &str) -> bool {
        self.access.hosts.iter().any(|listed| host_of(listed).eq_ignore_ascii_case(name))
    }
}

/// The token that a request's headers carry, if any. Consul's header takes precedence.
pub fn token_from_headers<'a>(
    headers: impl Iterator<Item = (&'a str, &'a [u8])>,
) -> Option<&'a str> {
    let mut found = None;
    for (name, value) in headers {
        let text = || str::from_utf8(value).unwrap_or(NOT_TEXT).trim();
        if name.eq_ignore_ascii_case(TOKEN_HEADERS[0]) && !text().is_empty() {
            return Some(text());
        } else if name.eq_ignore_ascii_case("authorization") {
            found = parse_bearer_token(text());
        }
    }
    found
}

/// Whether a request's headers show that a proxy has forwarded it.
#[must_use]
pub fn is_proxied(headers: &HeaderMap) -> bool {
    PROXY_HEADERS.into_iter().any(|name| headers.contains_key(name))
}

fn parse_bearer_token(authorization: &str) -> Option<&str> {
    let (scheme, token) = authorization.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

fn parse_basic_token(authorization: &str) -> Option<String> {
    let (_, pair) =
        authorization.split_once(' ').filter(|it| it.0.eq_ignore_ascii_case("basic"))?;
    let pair = String::from_utf8(STANDARD.decode(pair.trim()).ok()?).ok()?;
    let (user, password) = pair.split_once(':')?;
    Some(if password.is_empty() { user } else { password }.to_owned())
}

/// The name or address in `host:port`. An operator may also list a URL.
fn host_of(site: &str) -> &str {
    let site = site.split_once("://").map_or(site, |(_, rest)| rest);
    let name = match site.strip_prefix('[') {
        Some(rest) => rest.split_once(']').map_or(site, |(address, _)| address),
        None => site.split([':', '/']).next().unwrap_or(site),
    };
    name.trim_end_matches('.')
}

/// True if no outsider can control what this name resolves to.
fn is_safe_from_rebinding(name: &str) -> bool {
    static OWN: LazyLock<Vec<String>> = LazyLock::new(|| {
        let hosts = std::fs::read_to_string("/etc/hosts").unwrap_or_default();
        let text = hosts + "\n" + &platform::host_name();
        let lines = text.lines().filter_map(|line| line.split('#').next());
        lines.flat_map(str::split_whitespace).map(str::to_owned).collect()
    });
    let Some((_, top)) = name.rsplit_once('.') else { return true };
    name.parse::<IpAddr>().is_ok()
        || PRIVATE_DOMAINS.iter().any(|private| top.eq_ignore_ascii_case(private))
        || OWN.iter().any(|own| own.eq_ignore_ascii_case(name))
}

/// Other headers that may carry the token. They are for Consul clients, and for requests whose
/// `Authorization` header carries ZooKeeper credentials.
const TOKEN_HEADERS: [&str; 2] = ["x-consul-token", "x-quorate-token"];
const PROXY_HEADERS: [&str; 4] = ["forwarded", "via", "x-forwarded-for", "x-forwarded-proto"];
/// Top-level domains in which the public cannot register names.
const PRIVATE_DOMAINS: [&str; 6] =
    ["consul", "internal", "local", "localdomain", "localhost", "svc"];
/// The placeholder for a header value that is not UTF-8. It matches no host, origin or token.
const NOT_TEXT: &str = "not text.invalid";

#[cfg(test)]
mod tests;
