//! TLS for connections to PostgreSQL, and the trusted CAs of both databases.

use crate::ResourceFailure;
use crate::pool::DatabaseError;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tls::{KeyOrTrustStore, Options, StoreFormat};

/// Connection parameters, split into those for the certificate's check and the rest.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TlsParameters {
    /// The parameters that the database's client library understands.
    pub(crate) rest: String,
    /// A file of CA certificates: `sslrootcert=FILE`.
    pub(crate) root: Option<PathBuf>,
    /// False with `sslmode=verify-ca`.
    checks_name: bool,
}

impl TlsParameters {
    /// Takes what only libpq supports out of a URL or out of space-separated parameters.
    pub(crate) fn extract(parameters: &str) -> TlsParameters {
        let is_url = parameters.contains("://");
        let (head, options) = if is_url { split_query(parameters) } else { ("", parameters) };
        let separator = if is_url { "&" } else { " " };
        let (mut root, mut checks_name, mut rest) = (None, true, Vec::new());
        for option in options.split(separator) {
            match option.split_once('=') {
                Some(("sslrootcert", "system")) => rest.push("sslmode=require"),
                Some(("sslrootcert", file)) => root = Some(PathBuf::from(file)),
                // The certificate is always verified, even with `require`.
                Some(("sslmode", mode @ ("verify-ca" | "verify-full"))) => {
                    checks_name = mode == "verify-full";
                    rest.push("sslmode=require");
                }
                Some(("sslmode", "allow")) => rest.push("sslmode=prefer"),
                _ => rest.push(option),
            }
        }
        let rest = rest.join(separator);
        let mark = if is_url && !rest.is_empty() { "?" } else { "" };
        TlsParameters { rest: format!("{head}{mark}{rest}"), root, checks_name }
    }

    /// A configuration that verifies the server as these parameters ask.
    pub(crate) fn verifying_config(&self) -> Result<ClientConfig, String> {
        match &self.root {
            Some(path) if !self.checks_name => {
                open_client(Options { check_server_name: false, ..options_trusting(path) })
            }
            // Public CAs issue certificates to anyone, so only the name identifies the server.
            Some(_) | None => tls_config(self.root.as_deref()),
        }
    }
}

/// A TLS configuration that trusts the CAs in this file, or else those of the operating system.
pub(crate) fn tls_config(root: Option<&Path>) -> Result<ClientConfig, String> {
    match root {
        Some(path) => open_client(options_trusting(path)),
        None => config_with_system_roots().map_err(|error| error.to_string()),
    }
}

/// The usable CAs of the operating system, or of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
pub(crate) fn system_roots() -> Vec<CertificateDer<'static>> {
    let mut roots = rustls_native_certs::load_native_certs().certs;
    roots.retain(|root| RootCertStore::empty().add(root.clone()).is_ok());
    roots
}

/// Adds the remedy to an error, if the database's certificate is not trusted. Other clients do not
/// verify it with `require`, so a URL that works with them often has no `ca_file`.
pub(crate) fn with_certificate_advice(
    mut error: DatabaseError,
    ca_file: Option<&Path>,
) -> DatabaseError {
    // The database libraries keep only the text of the TLS library's error.
    let causes = ["UnknownIssuer", "BadSignature", CA_AS_SERVER_CERTIFICATE];
    if let ResourceFailure::Unclear(text) = &mut error.failure
        && causes.iter().any(|cause| text.contains(cause))
    {
        *text = match ca_file {
            Some(file) => format!("{text}: {} lacks the database's CA", file.display()),
            None => format!(
                "{text}: name the database's CA, or its self-signed certificate, in the URL with \
                 sslrootcert=FILE"
            ),
        };
    }
    error
}

/// The TLS library's error for what `openssl req -x509` creates by default.
pub(crate) const CA_AS_SERVER_CERTIFICATE: &str = "CaUsedAsEndEntity";

/// The file may hold a database's own certificate, which must not be trusted as an issuer.
fn options_trusting(path: &Path) -> Options {
    let store = KeyOrTrustStore { format: Some(StoreFormat::Pem), ..KeyOrTrustStore::at(path) };
    Options { trust_store: Some(store), ..Options::default() }
}

fn open_client(options: Options) -> Result<ClientConfig, String> {
    let client = tls::Client::open(options).map_err(|error| error.to_string())?;
    Ok(ClientConfig::clone(&client.config()))
}

/// Splits a URL at the `?` of its query. As for the client library, the password ends at the first
/// `@`, and may contain a `?`.
fn split_query(url: &str) -> (&str, &str) {
    let host = url.find('@').unwrap_or(0);
    match url[host..].find('?') {
        Some(at) => (&url[..host + at], &url[host + at + 1..]),
        None => (url, ""),
    }
}

fn config_with_system_roots() -> Result<ClientConfig, rustls::Error> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(system_roots());
    let builder = ClientConfig::builder_with_provider(Arc::new(tls::cryptography()));
    let builder = builder.with_safe_default_protocol_versions()?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

#[cfg(test)]
mod tests {
    use super::TlsParameters;

    #[test]
    fn sslrootcert_is_extracted() {
        for (text, rest, root) in [
            ("postgres://a@h/b", "postgres://a@h/b", None),
            ("postgres://a@h/b?sslrootcert=/ca.pem", "postgres://a@h/b", Some("/ca.pem")),
            (
                "postgres://a@h/b?sslmode=verify-full&sslrootcert=/ca.pem&connect_timeout=3",
                "postgres://a@h/b?sslmode=require&connect_timeout=3",
                Some("/ca.pem"),
            ),
            ("postgres://a@h/b?sslrootcert=system", "postgres://a@h/b?sslmode=require", None),
            ("postgres://a:p?w@h/b?sslrootcert=ca.pem", "postgres://a:p?w@h/b", Some("ca.pem")),
            ("host=h sslrootcert=ca.pem dbname=b", "host=h dbname=b", Some("ca.pem")),
            ("host=h password='a  b'", "host=h password='a  b'", None),
        ] {
            let (rest, root) = (rest.to_owned(), root.map(Into::into));
            let expected = TlsParameters { rest, root, checks_name: true };
            assert_eq!(TlsParameters::extract(text), expected, "{text}");
        }
    }
}
