//! The command line flags that secure an HTTP port, and the flags of commands that connect to one.

use crate::client::{Client, ClientError};
use crate::tokens::{self, TokenFile, TokenFileError};
use crate::{AccessRules, TlsMode};
use clap::Args;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use tls::{ClientAuth, KeyOrTrustStore, Options, StoreFormat};

/// The flags of a command that opens an HTTP port.
#[derive(Clone, Debug, Default, Args)]
pub struct PortSecurityFlags {
    #[command(flatten)]
    identity: ClientCertFlags,
    /// PEM file with CA certificates; HTTP clients must present a certificate signed by one of them
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_client_ca: Option<PathBuf>,
    /// File with bearer tokens, one per line; HTTP requests must carry one of them
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Additional host name to accept in the Host and Origin headers; may be repeated
    #[arg(long, value_name = "NAME")]
    allow_host: Vec<String>,
}

/// The flags of a command that calls an HTTP port.
#[derive(Clone, Debug, Default, Args)]
pub struct ClientFlags {
    /// PEM file with the CAs to trust for HTTPS [default: those of the system]
    #[arg(long, value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    #[command(flatten)]
    identity: ClientCertFlags,
    /// File whose first token is sent with HTTP requests
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

#[derive(Clone, Debug, Default, Args)]
struct ClientCertFlags {
    /// PEM file with the certificate to present in HTTPS
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's private key, if --tls-cert does not contain it
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
}

/// Why a port's certificate or token files cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PortSecurityError {
    /// A certificate or key file cannot be used.
    #[error(transparent)]
    Tls(#[from] tls::Error),
    /// The token file cannot be used.
    #[error(transparent)]
    Tokens(#[from] TokenFileError),
}

impl PortSecurityFlags {
    /// The scheme in the port's URL.
    #[must_use]
    pub fn scheme(&self) -> &'static str {
        if self.identity.tls_cert.is_some() { "https" } else { "http" }
    }

    /// A flag that makes the port refuse clients without credentials, if one is given.
    #[must_use]
    pub fn credentials_flag(&self) -> Option<&'static str> {
        if self.token_file.is_some() {
            return Some("--token-file");
        }
        self.tls_client_ca.as_ref().map(|_| "--tls-client-ca")
    }

    /// Reads the files. They are reloaded whenever they change.
    ///
    /// # Errors
    /// If a file cannot be used.
    pub fn load_tls_and_access(&self) -> Result<(TlsMode, AccessRules), PortSecurityError> {
        let access = AccessRules {
            tokens: self.token_file.as_deref().map(TokenFile::open).transpose()?,
            hosts: self.allow_host.clone(),
            hosts_setting: "--allow-host",
            ..AccessRules::default()
        };
        let key_store @ Some(_) = self.identity.to_key_store() else {
            return Ok((TlsMode::Plain, access));
        };
        let trust_store = self.tls_client_ca.as_ref().map(pem_store);
        let client_auth = if trust_store.is_some() { ClientAuth::Need } else { ClientAuth::None };
        let options =
            Options { key_store, trust_store, client_auth, reload: true, ..Options::default() };
        Ok((TlsMode::Tls(Arc::new(tls::Server::open(options)?)), access))
    }
}

impl ClientFlags {
    /// Builds the flags from these files, for a client that is not configured on the command line.
    #[must_use]
    pub fn from_files(
        tls_ca: Option<PathBuf>,
        [tls_cert, tls_key]: [Option<PathBuf>; 2],
        token_file: Option<PathBuf>,
    ) -> ClientFlags {
        ClientFlags { tls_ca, identity: ClientCertFlags { tls_cert, tls_key }, token_file }
    }

    /// Uses this token file unless the flags name one.
    #[must_use]
    pub fn or_token_file(mut self, file: Option<PathBuf>) -> ClientFlags {
        self.token_file = self.token_file.or(file);
        self
    }

    /// Creates a client for this URL. The flags override the key store and the trust store of
    /// `tls`.
    ///
    /// # Errors
    /// If the URL is invalid, or a file cannot be used.
    pub fn build_client(&self, url: &str, tls: Option<Options>) -> Result<Client, ClientError> {
        let tokens = self.token_file.as_deref().map(tokens::read_required_tokens).transpose()?;
        let has_tls_flags = self.tls_ca.is_some() || self.identity.tls_cert.is_some();
        let url = match url.split_once("://") {
            Some((scheme, _)) if has_tls_flags && !scheme.eq_ignore_ascii_case("https") => {
                return Err(ClientError::Url(url.to_owned(), "the --tls flags need https://"));
            }
            Some(_) => url.to_owned(),
            None => format!("{}://{url}", if has_tls_flags { "https" } else { "http" }),
        };
        let tls = tls.unwrap_or_default();
        let tls = Options {
            key_store: self.identity.to_key_store().or(tls.key_store),
            trust_store: self
                .tls_ca
                .as_ref()
                .map(pem_store)
                .or(tls.trust_store)
                .or_else(system_cas),
            ..tls
        };
        Client::new(&url, tls, tokens.and_then(|tokens| tokens.into_iter().next()))
    }
}

impl ClientCertFlags {
    fn to_key_store(&self) -> Option<KeyOrTrustStore> {
        let mut files = OsString::from(self.tls_cert.as_ref()?);
        if let Some(key) = &self.tls_key {
            files.extend([",".as_ref(), key.as_os_str()]);
        }
        Some(pem_store(files))
    }
}

fn pem_store(path: impl Into<PathBuf>) -> KeyOrTrustStore {
    KeyOrTrustStore { format: Some(StoreFormat::Pem), ..KeyOrTrustStore::at(path) }
}

fn system_cas() -> Option<KeyOrTrustStore> {
    let usual = SYSTEM_CAS.into_iter().map(PathBuf::from).find(|path| path.exists());
    std::env::var_os("SSL_CERT_FILE").map(PathBuf::from).or(usual).map(pem_store)
}

/// The locations of the system CA bundle on Debian, Red Hat, SUSE and Alpine.
const SYSTEM_CAS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

#[cfg(test)]
mod tests {
    use super::{ClientCertFlags, ClientError, ClientFlags, PortSecurityFlags, TlsMode};
    use std::path::{Path, PathBuf};

    fn testdata(name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../security/tls/testdata").join(name)
    }

    #[test]
    fn flags_require_a_token_and_a_client_certificate() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "first").unwrap();
        let flags = PortSecurityFlags {
            identity: ClientCertFlags { tls_cert: Some(testdata("v1.pem")), tls_key: None },
            tls_client_ca: Some(testdata("v1-authority.pem")),
            token_file: Some(file.path().to_owned()),
            allow_host: Vec::new(),
        };
        let (mode, access) = flags.load_tls_and_access().unwrap();
        assert!(matches!(mode, TlsMode::Tls(server) if server.needs_client_certificate()));
        assert!(access.tokens.is_some());
    }

    #[test]
    fn tls_flags_refuse_a_plain_url() {
        let flags = ClientFlags::from_files(Some(testdata("trust.pem")), [None, None], None);
        assert!(matches!(flags.build_client("http://localhost", None), Err(ClientError::Url(..))));
    }
}
