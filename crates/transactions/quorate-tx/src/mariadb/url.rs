//! Parses a database's URL, which may have been written for MySQL's own clients or for a driver of
//! another language.
//!
//! Invariant: no error contains a part of the password.

use crate::database_tls::system_roots;
use crate::is_name;
use mysql_async::{Opts, OptsBuilder, SslOpts, UrlError};
use std::path::PathBuf;

/// What a URL asks for.
pub(super) struct MariaDbUrl {
    pub(super) options: Opts,
    /// Whether a connection may be plain text if the server has no usable TLS.
    pub(super) is_tls_optional: bool,
    /// The file of `sslrootcert`.
    pub(super) ca_file: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TlsMode {
    Disabled,
    Preferred,
    /// Also for `VERIFY_CA`, because the driver cannot leave out the check of the name.
    Verified,
}

impl MariaDbUrl {
    pub(super) fn parse(url: &str) -> Result<MariaDbUrl, String> {
        // The driver would take a `#` in a password for the start of a fragment.
        let url = url.replace('#', "%23");
        let (head, query) = url.split_once('?').unwrap_or((&url, ""));
        let (mut mode, mut root, mut rest) = (None, None, Vec::new());
        for parameter in query.split('&') {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            match &*name.to_ascii_lowercase().replace(['-', '_'], "") {
                "sslmode" => mode = Some(parse_tls_mode(value)?),
                "sslrootcert" | "sslca" => root = Some(value),
                "charset" => require_utf_8(value)?,
                // These select how Go's driver converts the times that it has read.
                "parsetime" | "loc" => {}
                _ => rest.push(parameter),
            }
        }
        let options = Opts::from_url(&format!("{head}?{}", rest.join("&")))
            .map_err(|error| describe_error(&error, query))?;
        let is_off = mode == Some(TlsMode::Disabled) || rest.contains(&"require_ssl=false");
        let mut tls = options.ssl_opts().cloned();
        if root.is_some() {
            tls = Some(tls.unwrap_or_default().with_disable_built_in_roots(true));
        }
        if mode == Some(TlsMode::Verified) {
            tls.get_or_insert_default();
        }
        let ca_file = root.filter(|root| *root != "system").map(PathBuf::from);
        tls = tls.map(|tls| trusting(tls, ca_file.clone()));
        // The driver has no TLS on a Unix socket.
        let is_tls_optional = tls.is_none() && !is_off && options.socket().is_none();
        if is_tls_optional {
            tls = Some(SslOpts::default().with_danger_accept_invalid_certs(true));
        }
        // By default the driver reconnects through the Unix socket whose path the server reports.
        // On this host, that path may belong to another server.
        let prefers_socket = rest.contains(&"prefer_socket=true");
        let options = OptsBuilder::from_opts(options).prefer_socket(prefers_socket).ssl_opts(tls);
        Ok(MariaDbUrl { options: options.into(), is_tls_optional, ca_file })
    }
}

/// Adds the CAs in this file, or else those of the operating system, which the driver ignores.
fn trusting(tls: SslOpts, ca_file: Option<PathBuf>) -> SslOpts {
    tls.with_root_certs(match ca_file {
        Some(file) => vec![file.into()],
        None => system_roots().iter().map(|root| root.to_vec().into()).collect(),
    })
}

/// Accepts the names of MySQL and of PostgreSQL.
fn parse_tls_mode(value: &str) -> Result<TlsMode, &'static str> {
    match &*value.to_ascii_lowercase().replace('-', "_") {
        "disabled" | "disable" => Ok(TlsMode::Disabled),
        "preferred" | "prefer" => Ok(TlsMode::Preferred),
        "required" | "require" | "verify_ca" | "verify_identity" | "verify_full" => {
            Ok(TlsMode::Verified)
        }
        _ => Err("ssl-mode must be DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY"),
    }
}

/// Go's driver takes a list of character sets, and uses the first that the server has.
fn require_utf_8(charsets: &str) -> Result<(), &'static str> {
    let first = charsets.split(',').next().unwrap_or_default().to_ascii_lowercase();
    if !["utf8mb4", "utf8mb3", "utf8", "utf-8"].contains(&&*first) {
        return Err("connections always use utf8mb4: remove the parameter charset");
    }
    Ok(())
}

/// The driver's own messages quote values.
fn describe_error(error: &UrlError, query: &str) -> String {
    // If the password has a `?`, the rest of it is in the query.
    let may_show = |name: &str| is_name(name) && !query.contains('@');
    match error {
        UrlError::UnknownParameter { param } if may_show(param) => {
            format!("the parameter {param} is not supported: remove it, and use ssl-mode for TLS")
        }
        UrlError::InvalidParamValue { param, .. } if may_show(param) => {
            format!("the parameter {param} has an invalid value")
        }
        UrlError::InvalidPoolConstraints { .. } => "pool_min is above pool_max".to_owned(),
        UrlError::UnknownParameter { .. }
        | UrlError::InvalidParamValue { .. }
        | UrlError::FeatureRequired { .. }
        | UrlError::Invalid
        | UrlError::Parse(_)
        | UrlError::UnsupportedScheme { .. } => EXPECTED_FORM.to_owned(),
    }
}

const EXPECTED_FORM: &str =
    "expected mysql://user:password@host:port/database, with %2F for / and %3F for ? in a password";

#[cfg(test)]
mod tests {
    use super::{MariaDbUrl, PathBuf, system_roots};
    use base::Rng;

    #[test]
    fn tls_is_optional_and_unverified_only_if_nothing_asks_for_more() {
        for (query, expected) in [
            ("", "optional"),
            ("?charset=utf8mb4,utf8&parseTime=True&loc=Local", "optional"),
            ("?ssl-mode=PREFERRED", "optional"),
            ("?ssl-mode=DISABLED", "off"),
            ("?require_ssl=false", "off"),
            ("?socket=/run/mysqld.sock", "off"),
            ("?ssl-mode=REQUIRED", "verified"),
            ("?sslMode=VERIFY_CA", "verified"),
            ("?ssl_mode=preferred&require_ssl=true", "verified"),
            ("?ssl-ca=ca.pem", "verified"),
            ("?ssl-ca=system", "verified"),
        ] {
            let url = MariaDbUrl::parse(&format!("mysql://app:a#b@db/shop{query}")).unwrap();
            let found = match url.options.ssl_opts() {
                None => "off",
                Some(tls) if tls.accept_invalid_certs() => "optional",
                Some(_) => "verified",
            };
            assert_eq!((found, url.is_tls_optional), (expected, expected == "optional"), "{query}");
            assert_eq!((url.options.pass(), url.options.db_name()), (Some("a#b"), Some("shop")));
        }
    }

    #[test]
    fn the_systems_cas_are_trusted_unless_a_file_is_named() {
        let of_system = Vec::from_iter(system_roots().iter().map(|root| root.to_vec().into()));
        for (query, roots) in [
            ("sslrootcert=system", &of_system),
            ("ssl-ca=system", &of_system),
            ("ssl-mode=REQUIRED", &of_system),
            ("require_ssl=true", &of_system),
            ("ssl-ca=ca.pem", &vec![PathBuf::from("ca.pem").into()]),
        ] {
            let url = MariaDbUrl::parse(&format!("mysql://db/shop?{query}")).unwrap();
            assert!(url.options.ssl_opts().unwrap().root_certs() == roots, "{query}");
        }
    }

    #[test]
    fn errors_name_the_parameter() {
        for (query, expected) in [
            ("charset=latin1", "remove the parameter charset"),
            ("ssl-mode=on", "ssl-mode must be"),
            ("useSSL=true", "the parameter useSSL is not supported"),
            ("require_ssl=1", "the parameter require_ssl has an invalid value"),
        ] {
            let error = MariaDbUrl::parse(&format!("mysql://db/shop?{query}")).err().unwrap();
            assert!(error.contains(expected), "{query}: {error}");
        }
    }

    #[test]
    fn no_error_shows_a_password() {
        let parts = ["s3cret", "12", "?", "#", "/", "&", "=", "@", ":", "%"];
        for seed in 0..5_000 {
            let mut rng = Rng::new(seed);
            let password = [(); 5].map(|()| parts[rng.next_u64() as usize % parts.len()]).concat();
            let error = MariaDbUrl::parse(&format!("mysql://app:{password}@db/shop")).err();
            assert!(error.is_none_or(|error| !error.contains("s3cret")), "{password}");
        }
    }
}
