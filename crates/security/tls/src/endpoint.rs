//! The two ends of a connection: [`Server`] accepts, [`Client`] connects.
//!
//! Both hold their configuration through a replaceable handle. With [`Options::reload`], a thread
//! checks every second whether a file has changed, and new connections use the reloaded files. Open
//! connections are unaffected. If the new files are invalid, the old configuration stays in place
//! and the error is logged once.

use crate::error::Error;
use crate::expiry::CertificateExpiry;
use crate::host_verification::{self, ExpectedHost};
use crate::identity;
use crate::purpose::{CertificatePurpose, unwrap_key_usage_error};
use crate::reload::{self, Reloadable};
use crate::trust::{ClientVerifier, ServerVerifier, TrustStore};
use java_config::tls::{ClientAuth, Options, Version};
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ServerConfig, SupportedCipherSuite, SupportedProtocolVersion, version};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

/// Accepts connections.
#[derive(Debug)]
pub struct Server {
    options: Options,
    current: Arc<Reloadable<LoadedServerConfig>>,
}

#[derive(Debug)]
struct LoadedServerConfig {
    config: Arc<ServerConfig>,
    parts: ServerConfigParts,
}

/// The components of a server configuration. If the host names of clients are verified, the
/// configuration is rebuilt for each client. The reason is that this check is part of the handshake
/// and needs the client's address.
#[derive(Debug)]
struct ServerConfigParts {
    provider: Arc<CryptoProvider>,
    versions: Vec<&'static SupportedProtocolVersion>,
    identity: Arc<SingleCertAndKey>,
    /// The first certificate of `identity`.
    certificate: CertificateDer<'static>,
    /// `None` if client certificates are not requested.
    trust: Option<Arc<TrustStore>>,
    is_mandatory: bool,
    expiry: Option<CertificateExpiry>,
}

impl Server {
    /// Reads the files.
    ///
    /// # Errors
    /// If a file cannot be used, or the settings conflict.
    pub fn open(options: Options) -> Result<Server, Error> {
        let reloadable =
            reload::load_reloadable(&options, load_server_config, Some(warn_of_expiry))?;
        Ok(Server { options, current: reloadable })
    }

    /// The earliest expiry of the current certificate and the CA certificates in its chain.
    #[must_use]
    pub fn expiry(&self) -> Option<CertificateExpiry> {
        self.current.get().parts.expiry.clone()
    }

    /// Whether a client needs a certificate.
    #[must_use]
    pub fn needs_client_certificate(&self) -> bool {
        self.options.client_auth == ClientAuth::Need
    }

    /// Whether the current certificate has the name or address that [`Client::connect_member`]
    /// requires of `host`. It may block on DNS.
    #[must_use]
    pub fn is_valid_for_member(&self, host: &str) -> bool {
        let side = self.current.get();
        host_verification::is_valid_for_member(&side.parts.certificate, host, &self.options)
    }

    /// The current configuration for new connections. With this configuration alone, the host names
    /// of clients are not verified, and revocation is not checked online. [`Server::accept`] does
    /// both.
    #[must_use]
    pub fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.current.get().config)
    }

    /// Performs the server handshake on a stream from the client at `remote`. The caller must apply
    /// a timeout.
    ///
    /// # Errors
    /// If the stream fails, or one side rejects the other. The rejected side has then been sent an
    /// alert.
    pub async fn accept<S>(&self, stream: S, remote: IpAddr) -> io::Result<server::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let side = self.current.get();
        let config = self.config_for(&side, remote).await?;
        side.accept(config, stream).await
    }

    /// Like [`Server::accept`], but the client's certificate may also be for one of `members`, the
    /// hosts of the ensemble. A member can connect from another address than the one in its line,
    /// and its address may have no reverse record.
    ///
    /// # Errors
    /// The same as [`Server::accept`], but a wrong name causes no alert.
    pub async fn accept_member<S>(
        &self,
        stream: S,
        remote: IpAddr,
        members: &[String],
    ) -> io::Result<server::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let side = self.current.get();
        let stream = side.accept(Arc::clone(&side.config), stream).await?;
        if self.options.check_client_name
            && let Some(trust) = &side.parts.trust
        {
            let peer = (stream.get_ref().1.peer_certificates(), CertificatePurpose::Client);
            let mut hosts = vec![ExpectedHost::at(remote)];
            hosts.extend(members.iter().map(|host| ExpectedHost::parse(host)));
            let reverse = if self.options.reverse_lookup { Some(remote) } else { None };
            trust.verify_member_host(peer, hosts, reverse).await?;
        }
        Ok(stream)
    }

    async fn config_for(
        &self,
        side: &LoadedServerConfig,
        remote: IpAddr,
    ) -> io::Result<Arc<ServerConfig>> {
        if !self.options.check_client_name || side.parts.trust.is_none() {
            return Ok(Arc::clone(&side.config));
        }
        let name = if self.options.reverse_lookup {
            host_verification::verified_reverse_name(remote).await
        } else {
            None
        };
        let host = ExpectedHost { address: Some(remote), name };
        side.parts.build_config(Some(host)).map_err(io::Error::other)
    }
}

impl LoadedServerConfig {
    async fn accept<S>(
        &self,
        config: Arc<ServerConfig>,
        stream: S,
    ) -> io::Result<server::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut stream =
            TlsAcceptor::from(config).accept(stream).await.map_err(unwrap_key_usage_error)?;
        if let Some(trust) = &self.parts.trust {
            let shown = stream.get_ref().1.peer_certificates();
            if let Err(error) =
                trust.check_online_revocation(shown, CertificatePurpose::Client).await
            {
                let _ = stream.shutdown().await; // the connection closes anyway
                return Err(error);
            }
        }
        Ok(stream)
    }
}

impl ServerConfigParts {
    fn read(options: &Options) -> Result<ServerConfigParts, Error> {
        let provider = restricted_provider(options)?;
        let identity = identity::load_identity(options, &provider)?.ok_or_else(|| {
            Error::Settings("a TLS server needs a key store with its certificate".to_owned())
        })?;
        let trust = match options.client_auth {
            ClientAuth::None => None,
            ClientAuth::Want | ClientAuth::Need => Some(TrustStore::read(options, &provider)?),
        };
        let trusted = trust.as_ref().map_or(&[][..], |trust| &trust.certificates);
        Ok(ServerConfigParts {
            expiry: CertificateExpiry::earliest_in_chain(&identity.cert, trusted),
            versions: enabled_tls_versions(options)?,
            certificate: identity.cert[0].clone(),
            identity: Arc::new(SingleCertAndKey::from(identity)),
            trust,
            is_mandatory: options.client_auth == ClientAuth::Need,
            provider,
        })
    }

    /// Builds the configuration for the client at `host`. With `None`, host names are not verified
    /// and the configuration serves all clients.
    fn build_config(&self, host: Option<ExpectedHost>) -> Result<Arc<ServerConfig>, rustls::Error> {
        let verifier: Arc<dyn ClientCertVerifier> = match &self.trust {
            None => WebPkiClientVerifier::no_client_auth(),
            Some(trust) => {
                let (trust, is_mandatory) = (Arc::clone(trust), self.is_mandatory);
                Arc::new(ClientVerifier { trust, is_mandatory, host })
            }
        };
        let builder = ServerConfig::builder_with_provider(Arc::clone(&self.provider));
        let mut config = builder
            .with_protocol_versions(&self.versions)?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::clone(&self.identity) as Arc<dyn ResolvesServerCert>);
        // Disable session resumption, so that every connection is verified again and a certificate
        // that is no longer trusted is rejected immediately.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }
}

fn load_server_config(options: &Options) -> Result<LoadedServerConfig, Error> {
    let parts = ServerConfigParts::read(options)?;
    let config = parts.build_config(None).map_err(|error| Error::Settings(error.to_string()))?;
    Ok(LoadedServerConfig { config, parts })
}

fn warn_of_expiry(options: &Options, side: &LoadedServerConfig) {
    let now = i64::try_from(UnixTime::now().as_secs()).unwrap_or(i64::MAX);
    let warning = side.parts.expiry.as_ref().and_then(|expiry| expiry.warning(now));
    if let Some((warning, store)) = warning.zip(options.key_store.as_ref()) {
        tracing::warn!(key_store = %store.path.display(), "{warning}");
    }
}

/// Opens connections.
#[derive(Debug)]
pub struct Client {
    options: Options,
    current: Arc<Reloadable<LoadedClientConfig>>,
}

#[derive(Debug)]
struct LoadedClientConfig {
    config: Arc<ClientConfig>,
    trust: Arc<TrustStore>,
}

impl Client {
    /// Reads the files.
    ///
    /// # Errors
    /// If a file cannot be used, or the settings conflict.
    pub fn open(options: Options) -> Result<Client, Error> {
        Ok(Client {
            current: reload::load_reloadable(&options, load_client_config, None)?,
            options,
        })
    }

    /// The current configuration for new connections. With this configuration alone, there is no
    /// online check whether the server's certificate is revoked. [`Client::connect`] makes that
    /// check.
    #[must_use]
    pub fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.current.get().config)
    }

    /// Performs the client handshake on a stream to the server with this name or address. The
    /// caller must apply a timeout.
    ///
    /// # Errors
    /// If the stream fails, or one side rejects the other. With TLS 1.3, a server rejects the
    /// client's certificate only after this call returns, so the first read fails instead.
    pub async fn connect<S>(&self, stream: S, host: &str) -> io::Result<client::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let host = host.trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned())
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        let side = self.current.get();
        side.connect(Arc::clone(&side.config), name, stream).await
    }

    /// Like [`Client::connect`], but follows the rules that ZooKeeper's `ZKTrustManager` applies to
    /// ensemble members: the certificate may contain either the peer's name or its `address`. If
    /// `host` is an IP address, the name is found by reverse DNS lookup, provided that the settings
    /// allow it.
    ///
    /// # Errors
    /// The same as [`Client::connect`].
    pub async fn connect_member<S>(
        &self,
        stream: S,
        host: &str,
        address: IpAddr,
    ) -> io::Result<client::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = name.unwrap_or_else(|_| address.into());
        let needs_lookup = self.options.reverse_lookup && !matches!(name, ServerName::DnsName(_));
        let side = self.current.get();
        // The name is checked after the handshake, which cannot wait for a reverse lookup.
        let verifier = ServerVerifier { trust: Arc::clone(&side.trust), checks_name: false };
        let mut config = ClientConfig::clone(&side.config);
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
        let stream = side.connect(Arc::new(config), name, stream).await?;
        if self.options.check_server_name {
            let peer = (stream.get_ref().1.peer_certificates(), CertificatePurpose::Server);
            let hosts = vec![ExpectedHost::parse(host), ExpectedHost::at(address)];
            let reverse = if needs_lookup { Some(address) } else { None };
            side.trust.verify_member_host(peer, hosts, reverse).await?;
        }
        Ok(stream)
    }
}

impl LoadedClientConfig {
    async fn connect<S>(
        &self,
        config: Arc<ClientConfig>,
        name: ServerName<'static>,
        stream: S,
    ) -> io::Result<client::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut stream = TlsConnector::from(config)
            .connect(name, stream)
            .await
            .map_err(unwrap_key_usage_error)?;
        let shown = stream.get_ref().1.peer_certificates();
        if let Err(error) =
            self.trust.check_online_revocation(shown, CertificatePurpose::Server).await
        {
            let _ = stream.shutdown().await; // the connection closes anyway
            return Err(error);
        }
        Ok(stream)
    }
}

fn load_client_config(options: &Options) -> Result<LoadedClientConfig, Error> {
    let provider = restricted_provider(options)?;
    let identity = identity::load_identity(options, &provider)?;
    let trust = TrustStore::read(options, &provider)?;
    let verifier =
        ServerVerifier { trust: Arc::clone(&trust), checks_name: options.check_server_name };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&enabled_tls_versions(options)?)
        .map_err(|error| Error::Settings(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity {
        Some(identity) => {
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
        }
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(LoadedClientConfig { config: Arc::new(config), trust })
}

fn enabled_tls_versions(
    options: &Options,
) -> Result<Vec<&'static SupportedProtocolVersion>, Error> {
    if options.versions.is_empty() {
        return Err(Error::Settings("no TLS version is enabled".to_owned()));
    }
    let versions = options.versions.iter().map(|version| match version {
        Version::Tls12 => &version::TLS12,
        Version::Tls13 => &version::TLS13,
    });
    Ok(versions.collect())
}

/// The cryptography provider for all TLS in this project.
#[expect(
    deprecated,
    reason = "ring builds everywhere without a C toolchain; its lack of key exchange against quantum computers is known"
)]
#[must_use]
pub fn cryptography() -> CryptoProvider {
    ring::default_provider()
}

/// The cryptography provider, restricted to the enabled cipher suites.
fn restricted_provider(options: &Options) -> Result<Arc<CryptoProvider>, Error> {
    let mut provider = cryptography();
    if let Some(allowed) = &options.cipher_suites {
        provider.cipher_suites.retain(|suite| allowed.contains(&java_suite_name(suite)));
        if provider.cipher_suites.is_empty() {
            let all: Vec<String> = ring::ALL_CIPHER_SUITES.iter().map(java_suite_name).collect();
            return Err(Error::Settings(format!(
                "none of the cipher suites {} is supported; the supported suites are {}",
                allowed.join(", "),
                all.join(", ")
            )));
        }
    }
    Ok(Arc::new(provider))
}

fn java_suite_name(suite: &SupportedCipherSuite) -> String {
    let name = suite.suite().as_str().unwrap_or_default();
    name.strip_prefix("TLS13_").map_or_else(|| name.to_owned(), |rest| format!("TLS_{rest}"))
}

#[cfg(test)]
pub(crate) mod tests;
