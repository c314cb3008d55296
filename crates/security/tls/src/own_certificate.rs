//! Predicts whether peers accept this side's certificate, if their trust store equals its own.

use crate::endpoint::cryptography;
use crate::identity::{load_identity, parse_certificate};
use crate::purpose::CertificatePurpose;
use crate::trust::TrustStore;
use java_config::tls::{ClientAuth, Options};
use rustls::pki_types::UnixTime;
use std::sync::Arc;

/// Why such a peer would refuse the certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnCertificateError {
    /// It has expired, or is not valid yet.
    OutsideValidity,
    /// It cannot be verified, for this reason. A peer with another trust store may accept it.
    Unverified(String),
}

/// Verifies the certificate in the key store against the trust store: as a server's, and also as a
/// client's if the options ask clients for one. Host names and online revocation are not checked.
///
/// # Errors
/// If the certificate would be refused, or a store cannot be read.
pub fn verify_own_certificate(options: &Options) -> Result<(), OwnCertificateError> {
    let provider = Arc::new(cryptography());
    let identity = load_identity(options, &provider).map_err(unverified)?;
    let identity = identity.ok_or_else(|| unverified("there is no key store"))?;
    let (own, issuers) = (&identity.cert[0], &identity.cert[1..]);
    let trust = TrustStore::read(options, &provider);
    // A certificate that is itself in the trust store stays trusted after it has expired.
    if trust.as_ref().is_ok_and(|trust| trust.certificates.contains(own)) {
        return Ok(());
    }
    if parse_certificate(own).is_some_and(|fields| !fields.validity().is_valid()) {
        return Err(OwnCertificateError::OutsideValidity);
    }
    let trust = trust.map_err(unverified)?;
    let verify = |purpose| trust.verify_peer((own, issuers), (purpose, None), UnixTime::now());
    verify(CertificatePurpose::Server).map_err(unverified)?;
    if options.client_auth != ClientAuth::None {
        verify(CertificatePurpose::Client).map_err(unverified)?;
    }
    Ok(())
}

fn unverified(cause: impl ToString) -> OwnCertificateError {
    OwnCertificateError::Unverified(cause.to_string())
}
