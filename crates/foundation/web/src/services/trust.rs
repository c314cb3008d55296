//! The CAs that are trusted for TLS connections to services.

use crate::services::TlsParams;
use std::sync::Arc;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{
    CryptoProvider, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

/// The TLS settings for all connections of a process.
#[derive(Clone, Debug)]
pub struct TlsClientConfigs {
    strict: ClientConfig,
    lenient: ClientConfig,
}

impl TlsClientConfigs {
    /// Trusts the operating system's CAs. If the system has no CAs, every connection that verifies
    /// certificates fails with an error that says so.
    #[must_use]
    pub fn with_system_roots() -> TlsClientConfigs {
        let mut roots = RootCertStore::empty();
        // Skip unparsable certificates; the others remain usable.
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        TlsClientConfigs::with_roots(roots)
    }

    /// Trusts the given CAs.
    #[must_use]
    pub fn with_roots(roots: RootCertStore) -> TlsClientConfigs {
        let config = ClientConfig::builder_with_provider(Arc::new(tls::cryptography()))
            .with_safe_default_protocol_versions()
            .expect("ring has what the versions need")
            .with_root_certificates(roots)
            .with_no_client_auth();
        TlsClientConfigs::new(config)
    }

    /// Uses the given client configuration, including its client certificate if it has one.
    #[must_use]
    pub fn new(strict: ClientConfig) -> TlsClientConfigs {
        let mut lenient = strict.clone();
        let anybody = AcceptAnyCertificate(Arc::clone(strict.crypto_provider()));
        lenient.dangerous().set_certificate_verifier(Arc::new(anybody));
        TlsClientConfigs { strict, lenient }
    }

    /// The configuration for one connection.
    pub(crate) fn client_config(&self, tls: &TlsParams<'_>) -> Arc<ClientConfig> {
        let config = if tls.skips_verification { &self.lenient } else { &self.strict };
        let mut config = config.clone();
        config.alpn_protocols = match tls.protocol {
            "" => Vec::new(),
            name => vec![name.as_bytes().to_vec()],
        };
        Arc::new(config)
    }
}

/// Accepts any certificate, but still verifies that the server holds the matching private key.
#[derive(Debug)]
struct AcceptAnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
