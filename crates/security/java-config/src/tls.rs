//! The operator's TLS settings: key and trust stores, and how each side verifies the other.
//!
//! These types represent ZooKeeper's keys `ssl.*` and `ssl.quorum.*`. The defaults are those for
//! client connections, and are the safest that ZooKeeper supports. The `tls` crate implements the
//! settings. This module has no cryptography and does no I/O, so that a program can parse the
//! settings without that crate.

use std::fmt;
use std::path::PathBuf;

/// The settings of one TLS endpoint, server or client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The file with this side's certificate and private key. A server always needs one; a client
    /// needs one if the server requests a certificate.
    pub key_store: Option<KeyOrTrustStore>,
    /// The file with the trusted certificates: CA certificates, or the peer's own certificate.
    /// Required whenever the peer's certificate is verified.
    pub trust_store: Option<KeyOrTrustStore>,
    /// The enabled protocol versions; never empty.
    pub versions: Vec<Version>,
    /// The enabled cipher suites, by their Java names; `None` allows all. Unsupported suites are
    /// ignored, as long as at least one suite remains.
    pub cipher_suites: Option<Vec<String>>,
    /// Whether a server requests client certificates.
    pub client_auth: ClientAuth,
    /// Whether a client verifies that the server's certificate contains the host name that it
    /// connected to.
    pub check_server_name: bool,
    /// Whether a server verifies that a client's certificate contains the client's address or host
    /// name.
    pub check_client_name: bool,
    /// Whether a server may do a reverse DNS lookup of a client's address if the certificate does
    /// not contain the address. Host name verification is then only as trustworthy as the DNS.
    pub reverse_lookup: bool,
    /// A file with certificate revocation lists (CRLs), as PEM or as a single CRL in DER. If set,
    /// every certificate below the trust anchor must be covered by an unexpired CRL.
    pub revocation_lists: Option<PathBuf>,
    /// Which online sources are queried for the revocation status of a certificate.
    pub revocation_online: RevocationCheckMode,
    /// Whether files that change on disk are reloaded while the program runs.
    pub reload: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            key_store: None,
            trust_store: None,
            versions: vec![Version::Tls12, Version::Tls13],
            cipher_suites: None,
            client_auth: ClientAuth::Need,
            check_server_name: true,
            check_client_name: false,
            reverse_lookup: false,
            revocation_lists: None,
            revocation_online: RevocationCheckMode::Off,
            reload: false,
        }
    }
}

/// A key store or a trust store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyOrTrustStore {
    /// The file.
    pub path: PathBuf,
    /// The file format; `None` infers it from the file extension, as ZooKeeper does.
    pub format: Option<StoreFormat>,
    /// The password of the file and of the key in it.
    pub password: PasswordSource,
}

impl KeyOrTrustStore {
    /// A store without a password, whose format is inferred from the file extension.
    #[must_use]
    pub fn at(path: impl Into<PathBuf>) -> KeyOrTrustStore {
        KeyOrTrustStore { path: path.into(), format: None, password: PasswordSource::None }
    }
}

/// The format of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFormat {
    /// Java's own format, extension `jks`. Since Java 9, `keytool` also writes PKCS#12 files with
    /// this extension. As in Java, the settings `Jks` and `Pkcs12` each accept both file formats.
    Jks,
    /// Certificates and a private key as text, extension `pem`.
    Pem,
    /// PKCS#12, extension `p12`.
    Pkcs12,
    /// A format of BouncyCastle's FIPS library, extension `bcfks`. It is recognized but not
    /// supported.
    Bcfks,
}

impl StoreFormat {
    /// Parses a value of `keyStore.type`, ignoring case.
    #[must_use]
    pub fn named(name: &str) -> Option<StoreFormat> {
        match name.to_ascii_uppercase().as_str() {
            "JKS" => Some(StoreFormat::Jks),
            "PEM" => Some(StoreFormat::Pem),
            "PKCS12" => Some(StoreFormat::Pkcs12),
            "BCFKS" => Some(StoreFormat::Bcfks),
            _ => None,
        }
    }
}

/// A password, or the file that contains it. `Debug` does not show the password.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum PasswordSource {
    /// The empty password.
    #[default]
    None,
    /// The password itself.
    Text(String),
    /// A file that contains only the password and an optional line terminator.
    File(PathBuf),
}

impl fmt::Debug for PasswordSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("None"),
            Self::Text(_) => f.write_str("Text(***)"),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}

/// A TLS protocol version. Older versions are insecure and not supported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

impl Version {
    /// Each version with its Java name, oldest first.
    pub const NAMES: [(Version, &str); 2] =
        [(Version::Tls12, "TLSv1.2"), (Version::Tls13, "TLSv1.3")];

    /// Parses the Java name of a version.
    #[must_use]
    pub fn named(name: &str) -> Option<Version> {
        Version::NAMES.into_iter().find(|(_, known)| *known == name).map(|(version, _)| version)
    }
}

/// Whether certificates below the trust anchor are checked for revocation online, at the URLs in
/// the certificates. A certificate whose status cannot be determined is rejected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RevocationCheckMode {
    /// No online checks.
    #[default]
    Off,
    /// Fetch the CRLs from these URLs, unless a CRL file is configured.
    Lists,
    /// Query the OCSP responders at these URLs, and fall back to CRLs if a responder cannot give
    /// the status.
    Responders,
}

impl RevocationCheckMode {
    /// The mode that ZooKeeper's settings `ssl.ocsp` and `ssl.crl` select. If there is a CRL file,
    /// CRLs are not fetched online. As in ZooKeeper 3.9, `ocsp` does not require `crl`.
    #[must_use]
    pub const fn from_settings(ocsp: bool, crl: bool, has_file: bool) -> RevocationCheckMode {
        match (ocsp, crl && !has_file) {
            (true, _) => RevocationCheckMode::Responders,
            (false, true) => RevocationCheckMode::Lists,
            (false, false) => RevocationCheckMode::Off,
        }
    }
}

/// Whether a server requests client certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// The server does not request a certificate.
    None,
    /// The server requests a certificate. It accepts a client without one, but rejects a client
    /// with an invalid one.
    Want,
    /// The server rejects clients without a certificate.
    #[default]
    Need,
}
