//! Verifies certificates against a trust store.
//!
//! A certificate is trusted if it is in the store itself, or if it chains to a CA in the store. The
//! first rule is taken from Java: many operators put the certificates of all servers into one trust
//! store and have no CA. As in Java, a certificate in the store remains trusted even if it is
//! expired or revoked. A stored certificate that is not a CA cannot vouch for other certificates.

use crate::chain_link::ChainLink;
use crate::error::Error;
use crate::host_verification::{ExpectedHost, verified_reverse_name};
use crate::purpose::{self, CertificatePurpose, KeyUsageError};
use crate::revocation::{
    RevocationChecker, RevocationStatus, describe_crl_error, status_from_lists,
};
use crate::signature::{SCHEMES, SignatureError, SignatureMethod, SignaturePublicKey};
use crate::{certification_path, store};
use java_config::tls::{Options, RevocationCheckMode};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, PeerMisbehaved, ProtocolVersion,
    RootCertStore, SignatureScheme,
};
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, Once};
use webpki::BorrowedCertRevocationList;
use x509_parser::prelude::{FromDer, X509Certificate};

/// The certificates of a trust store, and the revocation lists.
#[derive(Debug)]
pub(crate) struct TrustStore {
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    /// The subjects of all stored certificates. Java clients choose their certificate from this
    /// list.
    subjects: Vec<DistinguishedName>,
    /// The stored certificates that may issue other certificates.
    roots: Arc<RootCertStore>,
    /// The CRLs that are checked during the handshake.
    crls: Vec<CertificateRevocationListDer<'static>>,
    /// `None` if online revocation checks are disabled.
    revocation: Option<RevocationChecker>,
    warned_of_issuer: Once,
}

impl TrustStore {
    /// Reads the trust store and the revocation lists.
    pub(crate) fn read(
        options: &Options,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Arc<TrustStore>, Error> {
        let Some(store) = &options.trust_store else {
            let cause = "a trust store is required to verify the peer's certificate";
            return Err(Error::Settings(cause.to_owned()));
        };
        let certificates = store::read_store(store)?.trusted;
        // A certificate that cannot be parsed is skipped, without affecting the others.
        let [mut all, mut roots] = [(); 2].map(|()| RootCertStore::empty());
        all.add_parsable_certificates(certificates.iter().cloned());
        if all.is_empty() {
            return Err(Error::file(&store.path, NOTHING_TRUSTED));
        }
        let issuers = certificates.iter().filter(|it| purpose::check_issuer(it).is_ok());
        roots.add_parsable_certificates(issuers.cloned());
        let roots = Arc::new(roots);
        let lists = options.revocation_lists.as_deref().map(read_crl_file).transpose()?;
        let (crls, revocation) = match options.revocation_online {
            RevocationCheckMode::Off => (lists.unwrap_or_default(), None),
            online @ (RevocationCheckMode::Lists | RevocationCheckMode::Responders) => {
                (Vec::new(), Some(start_revocation_checker(&roots, provider, online, lists)?))
            }
        };
        Ok(Arc::new(TrustStore {
            certificates,
            subjects: all.subjects(),
            roots,
            crls,
            revocation,
            warned_of_issuer: Once::new(),
        }))
    }

    /// Verifies the certificate of a peer, and its host name if `host` is given.
    pub(crate) fn verify_peer(
        &self,
        (own, others): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        (purpose, host): (CertificatePurpose, Option<&ExpectedHost>),
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        if self.certificates.contains(own) {
            self.warn_of_issuer(own);
            return Ok(host.map_or(Ok(()), |host| host.verify_certificate(own))?);
        }
        let issuers = || {
            let (others, stored) = (others.iter().map(AsRef::as_ref), self.certificates.iter());
            let chain = others.clone().chain([own.as_ref()]);
            purpose::named_issuers(chain, others.chain(stored.map(AsRef::as_ref)))
        };
        let path = certification_path::find_certification_path(
            (own, others),
            &self.roots.roots,
            purpose,
            now,
        );
        if matches!(path, Err(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer))) {
            // The certificate is rejected anyway. Check its issuers only to report a more specific
            // error.
            issuers().try_for_each(|issuer| purpose::check_intermediate(issuer, purpose))?;
        }
        path?.iter().try_for_each(|link| self.check_crls(link, now))?;
        match host {
            None => Ok(()),
            // If an issuer has name constraints, match the host only against subject alternative
            // names, because `webpki` does not apply the constraints to other names.
            Some(host) if issuers().any(purpose::has_name_constraints) => {
                Ok(host.check_alternative_names(own)?)
            }
            Some(host) => Ok(host.verify_certificate(own)?),
        }
    }

    /// Checks that a member's certificate is for one of `hosts`, or else for the name that a
    /// reverse lookup of the address `reverse` finds. The lookup comes last, so that members whose
    /// certificates do not need it can connect while DNS hangs.
    ///
    /// # Errors
    /// If the peer has shown a certificate for none of them.
    pub(crate) async fn verify_member_host(
        &self,
        (shown, purpose): (Option<&[CertificateDer<'static>]>, CertificatePurpose),
        hosts: Vec<ExpectedHost>,
        reverse: Option<IpAddr>,
    ) -> io::Result<()> {
        let Some([own, others @ ..]) = shown else { return Ok(()) };
        let mut host = ExpectedHost { address: None, name: None };
        if let Some(found) = hosts.into_iter().find(|host| host.verify_certificate(own).is_ok()) {
            host = found;
        } else if let Some(address) = reverse {
            host.name = verified_reverse_name(address).await;
        }
        self.verify_peer((own, others), (purpose, Some(&host)), UnixTime::now())
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    /// Warns once if a peer's certificate in the trust store is marked as a CA. By default,
    /// `openssl req -x509` marks every self-signed certificate as a CA.
    fn warn_of_issuer(&self, peer: &CertificateDer<'_>) {
        if !self.warned_of_issuer.is_completed() && purpose::check_issuer(peer).is_ok() {
            let subject = crate::subject(peer).unwrap_or_default();
            self.warned_of_issuer.call_once(|| tracing::warn!(subject, "{PEER_IS_ISSUER}"));
        }
    }

    fn check_crls(&self, link: &ChainLink, now: UnixTime) -> Result<(), rustls::Error> {
        if self.crls.is_empty() {
            return Ok(());
        }
        match status_from_lists(&self.crls, link, now.as_secs()).map(|result| result.value) {
            Ok(RevocationStatus::Good) => Ok(()),
            Ok(RevocationStatus::Revoked(_)) => Err(CertificateError::Revoked.into()),
            Ok(RevocationStatus::Unknown(cause)) | Err(cause) => {
                Err(KeyUsageError::new(&link.certificate, format!("may be revoked: {cause}"))
                    .into())
            }
        }
    }

    /// Checks online whether the peer's certificates are revoked. Does nothing if the peer
    /// presented no certificate or online checks are disabled. The handshake must be complete, so
    /// that the certificates are known to be trusted.
    ///
    /// # Errors
    /// If a certificate is revoked, or its status cannot be determined.
    pub(crate) async fn check_online_revocation(
        &self,
        shown: Option<&[CertificateDer<'static>]>,
        purpose: CertificatePurpose,
    ) -> io::Result<()> {
        match (&self.revocation, shown) {
            (Some(revocation), Some([own, others @ ..])) if !self.certificates.contains(own) => {
                revocation.check_chain((own, others), purpose).await
            }
            _ => Ok(()),
        }
    }
}

/// Verifies that the peer holds the private key of its certificate.
pub(crate) fn verify_handshake(
    version: ProtocolVersion,
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    let (_, parsed) =
        X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let refused = |error| match error {
        SignatureError::Invalid => rustls::Error::from(CertificateError::BadSignature),
        SignatureError::Unsafe(_) | SignatureError::Unsupported(_) => {
            KeyUsageError::new(certificate, format!("has {error}")).into()
        }
    };
    let key = SignaturePublicKey::read(parsed.public_key().raw).map_err(refused)?;
    let scheme = SCHEMES.iter().find(|(scheme, ..)| *scheme == signed.scheme);
    let scheme = scheme.filter(|(_, kind, method)| match (version, method) {
        // In TLS 1.2 a scheme does not name the curve.
        (ProtocolVersion::TLSv1_2, SignatureMethod::Ecdsa(_)) => true,
        (ProtocolVersion::TLSv1_3, SignatureMethod::Pkcs1(_)) => false,
        _ => *kind == key.kind,
    });
    let (.., method) = scheme.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    key.verify(*method, message, signed.signature()).map_err(refused)?;
    Ok(HandshakeSignatureValid::assertion())
}

/// The signature schemes offered to the peer. A Java peer presents its certificate only if this
/// list includes the algorithm with which the CA signed that certificate. The list therefore ends
/// with the SHA-1 schemes, although SHA-1 is never accepted for the handshake's own signature.
pub(crate) fn offered_schemes() -> Vec<SignatureScheme> {
    let of_certificates = [SignatureScheme::ECDSA_SHA1_Legacy, SignatureScheme::RSA_PKCS1_SHA1];
    SCHEMES.iter().map(|(scheme, ..)| *scheme).chain(of_certificates).collect()
}

fn start_revocation_checker(
    roots: &Arc<RootCertStore>,
    provider: &Arc<CryptoProvider>,
    online: RevocationCheckMode,
    lists: Option<Vec<CertificateRevocationListDer<'static>>>,
) -> Result<RevocationChecker, Error> {
    let asks_responders = online == RevocationCheckMode::Responders;
    RevocationChecker::start(Arc::clone(roots), Arc::clone(provider), asks_responders, lists)
        .map_err(|error| Error::Settings(format!("cannot check for revoked certificates: {error}")))
}

fn read_crl_file(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, Error> {
    let bytes = store::read_file(path).map_err(|error| Error::file(path, error))?;
    let blocks = store::pem_blocks(&bytes).map_err(|cause| Error::file(path, cause))?;
    let is_der = blocks.is_empty() && !bytes.is_empty();
    // Text between PEM blocks is ignored, and a CRL in DER must not pass for such text. It always
    // has an object identifier, whose tag is a control character.
    if !is_der && bytes.contains(&OBJECT_IDENTIFIER_TAG) {
        return Err(Error::file(path, "it mixes PEM and DER; convert DER with openssl crl"));
    }
    let lists = blocks.into_iter().filter(|(label, _)| label == "X509 CRL").map(|(_, der)| der);
    let lists: Vec<_> = if is_der { vec![bytes] } else { lists.collect() };
    if lists.is_empty() {
        return Err(Error::file(path, "it has no revocation list (BEGIN X509 CRL)"));
    }
    for list in &lists {
        BorrowedCertRevocationList::from_der(list)
            .map_err(|error| Error::file(path, describe_crl_error(&error)))?;
    }
    Ok(lists.into_iter().map(CertificateRevocationListDer::from).collect())
}

/// Checks the certificates of clients.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) trust: Arc<TrustStore>,
    pub(crate) is_mandatory: bool,
    /// The client's address and name, if its certificate must contain one of them.
    pub(crate) host: Option<ExpectedHost>,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.trust.verify_peer(
            (end_entity, intermediates),
            (CertificatePurpose::Client, self.host.as_ref()),
            now,
        )?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_handshake(ProtocolVersion::TLSv1_2, message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_handshake(ProtocolVersion::TLSv1_3, message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        offered_schemes()
    }
}

/// Checks the certificates of servers.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) trust: Arc<TrustStore>,
    /// Whether the certificate must contain the name that the client connected to.
    pub(crate) checks_name: bool,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let host = self.checks_name.then(|| expected_host(server_name));
        self.trust.verify_peer(
            (end_entity, intermediates),
            (CertificatePurpose::Server, host.as_ref()),
            now,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_handshake(ProtocolVersion::TLSv1_2, message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_handshake(ProtocolVersion::TLSv1_3, message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        offered_schemes()
    }
}

fn expected_host(name: &ServerName<'_>) -> ExpectedHost {
    if let ServerName::IpAddress(address) = name {
        return ExpectedHost { address: Some((*address).into()), name: None };
    }
    ExpectedHost { address: None, name: Some(name.to_str().into_owned()) }
}

const OBJECT_IDENTIFIER_TAG: u8 = 6;
const PEER_IS_ISSUER: &str = "a peer's own certificate is a CA in the trust store, so that peer can \
     issue certificates with any name; replace it by one with basicConstraints CA:FALSE";
const NOTHING_TRUSTED: &str =
    "it has no usable trusted certificate; add one with keytool -importcert";

#[cfg(test)]
mod tests;
