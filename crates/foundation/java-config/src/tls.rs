//! What an operator sets: the files, and what both sides must prove.
//!
//! These are the settings of ZooKeeper's keys `ssl.*` and `ssl.quorum.*` as types. The defaults are
//! those for a client of a server, and the safest that ZooKeeper knows. The crate `tls` does what they
//! say; this one has no cryptography, so that a program can read settings without it.

use std::fmt;
use std::path::PathBuf;

/// The settings of one TLS endpoint, server or client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The file with this side's certificate and its private key. A server needs one; a client does
    /// if the server asks for a certificate.
    pub key_store: Option<Store>,
    /// The file with the certificates that are trusted: those of authorities, or of the other side
    /// itself. It is needed wherever the other side's certificate is checked.
    pub trust_store: Option<Store>,
    /// The versions that are spoken; never empty.
    pub versions: Vec<Version>,
    /// The cipher suites that may be used, by their names in Java; `None` allows all. Names of
    /// suites that this library does not have are left out, as long as one remains.
    pub cipher_suites: Option<Vec<String>>,
    /// Whether a server asks its clients for certificates.
    pub client_auth: ClientAuth,
    /// Whether a client checks that the server's certificate has the name that it connected to.
    pub check_server_name: bool,
    /// Whether a server checks that a client's certificate has the client's address or name.
    pub check_client_name: bool,
    /// Whether a server may look up the name of a client's address, if the certificate does not
    /// have the address itself. Who controls the DNS then decides which names are right.
    pub reverse_lookup: bool,
    /// A file with certificate revocation lists, as PEM or as one list in DER. With it, every
    /// certificate below a trusted one must be covered by a list that has not expired.
    pub revocation_lists: Option<PathBuf>,
    /// Who else is asked whether a certificate is revoked.
    pub revocation_online: Online,
    /// Whether files that change on disk are read again while the program runs.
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
            revocation_online: Online::Off,
            reload: false,
        }
    }
}

/// A key store or a trust store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Store {
    /// The file.
    pub path: PathBuf,
    /// Its format; `None` tells it by the file's extension, as ZooKeeper does.
    pub format: Option<Format>,
    /// The password of the file and of the key in it.
    pub password: Password,
}

impl Store {
    /// A file without a password, whose extension says its format.
    #[must_use]
    pub fn at(path: impl Into<PathBuf>) -> Store {
        Store { path: path.into(), format: None, password: Password::None }
    }
}

/// The format of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Java's own format, extension `jks`. Since Java 9, `keytool` writes PKCS#12 under that name
    /// as well; both are read under both names, as Java does.
    Jks,
    /// Certificates and a private key as text, extension `pem`.
    Pem,
    /// PKCS#12, extension `p12`.
    Pkcs12,
    /// A format of BouncyCastle's FIPS library, extension `bcfks`. It is known, and refused.
    Bcfks,
}

impl Format {
    /// The format that a value of `keyStore.type` means, in any case of letters.
    #[must_use]
    pub fn named(name: &str) -> Option<Format> {
        match name.to_ascii_uppercase().as_str() {
            "JKS" => Some(Format::Jks),
            "PEM" => Some(Format::Pem),
            "PKCS12" => Some(Format::Pkcs12),
            "BCFKS" => Some(Format::Bcfks),
            _ => None,
        }
    }
}

/// A password, or where it is. `Debug` does not show it.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Password {
    /// The empty password.
    #[default]
    None,
    /// The password itself.
    Text(String),
    /// A file that holds the password and nothing else, except a line end.
    File(PathBuf),
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("None"),
            Self::Text(_) => f.write_str("Text(***)"),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}

/// A version of the protocol. Older ones are broken, and this library does not have them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

impl Version {
    /// The version that has this name in Java.
    #[must_use]
    pub fn named(name: &str) -> Option<Version> {
        match name {
            "TLSv1.2" => Some(Version::Tls12),
            "TLSv1.3" => Some(Version::Tls13),
            _ => None,
        }
    }
}

/// Whether certificates below a trusted one are looked up by the addresses that they name. One of
/// which nobody can tell whether it is revoked is refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Online {
    /// They are not.
    #[default]
    Off,
    /// In the revocation lists at these addresses, unless there is a file with lists.
    Lists,
    /// By the responders (OCSP) at these addresses, and in the lists if a responder cannot tell.
    Responders,
}

impl Online {
    /// Who is asked by the settings `ssl.ocsp` and `ssl.crl` of ZooKeeper. Lists in a file need nobody
    /// to be asked for them. As in ZooKeeper 3.9, `ocsp` needs no `crl` beside it.
    #[must_use]
    pub const fn asked(ocsp: bool, crl: bool, has_file: bool) -> Online {
        match (ocsp, crl && !has_file) {
            (true, _) => Online::Responders,
            (false, true) => Online::Lists,
            (false, false) => Online::Off,
        }
    }
}

/// Whether a server asks its clients for certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// It does not ask.
    None,
    /// It asks. A client without a certificate may go on, one with a bad certificate may not.
    Want,
    /// It refuses clients without a certificate.
    #[default]
    Need,
}
