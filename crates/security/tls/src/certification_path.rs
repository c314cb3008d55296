//! Builds the certification path from a trusted CA to a certificate.
//!
//! `webpki` builds the path and checks dates, path lengths and name constraints. It follows the
//! rules for public web servers, so it rejects many certificates that private CAs issue and Java
//! accepts. Examples are version 1 certificates, peer certificates with the CA flag, policy
//! extensions marked as critical, and many signature algorithms. `webpki` has no options to allow
//! these.
//!
//! `webpki` is therefore given a *placeholder* for each certificate, with only the fields that it
//! has to check. In a placeholder, the key and the signature are replaced by indexes. When `webpki`
//! verifies a signature, [`ChainValidator`] uses these indexes to find the real certificates and
//! verify the real signature. [`crate::purpose`] checks the omitted extensions.

use crate::chain_link::{ChainLink, PublicKeyInfo, SignedData};
use crate::purpose::{self, CertificatePurpose, KeyUsageError};
use crate::signature::{SignatureError, SignatureMethod};
use der::asn1::{AnyRef, BitStringRef, OctetStringRef};
use der::{Decode, Encode, Sequence, Tag};
use rustls::CertificateError;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
    TrustAnchor, UnixTime,
};
use std::sync::{Once, OnceLock};
use webpki::{EndEntityCert, KeyUsage};

/// Finds the path from one of the `trusted` CAs down to the peer's certificate `own`. The `others`
/// may serve as intermediate CAs.
///
/// # Errors
/// If there is no valid path.
pub(crate) fn find_certification_path(
    (own, others): (&CertificateDer<'_>, &[CertificateDer<'_>]),
    trusted: &[TrustAnchor<'_>],
    purpose: CertificatePurpose,
    now: UnixTime,
) -> Result<Vec<ChainLink>, rustls::Error> {
    let may_issue = |it: &&CertificateDer<'_>| purpose::check_intermediate(it, purpose).is_ok();
    let chain: Vec<_> = [own].into_iter().chain(others.iter().filter(may_issue)).collect();
    let originals =
        ChainValidator::new(chain, trusted).map_err(|_| CertificateError::BadEncoding)?;
    let links = originals.validate(now).map_err(|error| match originals.refusal.get() {
        Some(usage_error) => usage_error.clone().into(),
        None => convert_webpki_error(error, own),
    })?;
    purpose::check_peer(own, purpose)?;
    links.iter().for_each(warn_of_sha_1);
    Ok(links)
}

/// Validates one chain with `webpki`, to which it passes itself as the signature algorithm of the
/// placeholders. Asked to verify a placeholder's signature, it verifies the real certificate's.
#[derive(Debug)]
struct ChainValidator<'a> {
    /// The peer's own certificate is first.
    chain: Vec<&'a CertificateDer<'a>>,
    placeholders: Vec<CertificateDer<'static>>,
    /// The possible issuers. The certificates of the chain come first. They are followed by each
    /// trusted CA that a certificate of the chain names as its issuer.
    issuers: Vec<TrustAnchor<'a>>,
    /// The first signature that was rejected because of its type.
    refusal: OnceLock<KeyUsageError>,
}

impl<'a> ChainValidator<'a> {
    fn new(
        chain: Vec<&'a CertificateDer<'a>>,
        trusted: &[TrustAnchor<'a>],
    ) -> der::Result<ChainValidator<'a>> {
        let (mut placeholders, mut issuers, mut named) = (Vec::new(), Vec::new(), Vec::new());
        for (index, certificate) in chain.iter().enumerate() {
            let signed = SignedData::from_der(certificate)?;
            let tbs_certificate: TbsCertificate<'a> = signed.data.decode_as()?;
            // RFC 5280, 4.1.1.2: the signature algorithm outside the signed data must equal the one
            // inside it.
            if tbs_certificate.algorithm != signed.algorithm || signed.certificates.is_some() {
                return Err(Tag::Sequence.value_error().into());
            }
            named.push(tbs_certificate.issuer.value());
            issuers.push(TrustAnchor {
                subject: tbs_certificate.subject.value().into(),
                subject_public_key_info: tbs_certificate.key.value().into(),
                name_constraints: None,
            });
            placeholders.push(placeholder_certificate(tbs_certificate, index)?.into());
        }
        issuers.extend(trusted.iter().filter(|ca| named.contains(&&*ca.subject)).cloned());
        Ok(ChainValidator { chain, placeholders, issuers, refusal: OnceLock::new() })
    }

    fn validate(&self, now: UnixTime) -> Result<Vec<ChainLink>, webpki::Error> {
        let mut anchors = Vec::new();
        for (index, ca) in self.issuers.iter().enumerate().skip(self.chain.len()) {
            let key = index_as_public_key(index).map_err(|_| webpki::Error::BadDer)?;
            anchors.push(TrustAnchor { subject_public_key_info: key.into(), ..ca.clone() });
        }
        let own = EndEntityCert::try_from(&self.placeholders[0])?;
        // Placeholders have no extended key usage, so any usage is accepted.
        let (others, any) = (&self.placeholders[1..], KeyUsage::client_auth());
        let path = own.verify_for_usage(&[self], &anchors, others, now, any, None, None)?;
        let index_of =
            |it: &webpki::Cert<'_>| self.placeholders.iter().position(|o| *o == it.der());
        let anchor = anchors.iter().position(|anchor| anchor == path.anchor());
        let issuers = path.intermediate_certificates().map(index_of);
        let (mut links, mut below) = (Vec::new(), 0);
        for issuer in issuers.chain([anchor.map(|index| self.chain.len() + index)]) {
            let issuer = issuer.expect("a path consists of the certificates that were given");
            links.insert(0, self.verified_link(below, issuer).expect("its signature was verified"));
            below = issuer;
        }
        Ok(links)
    }

    fn verified_link(&self, certificate: usize, issuer: usize) -> Option<ChainLink> {
        Some(ChainLink {
            certificate: (*self.chain.get(certificate)?).clone().into_owned(),
            issuer: self.issuers.get(issuer)?.to_owned(),
            issuer_signs_crls: self.chain.get(issuer).is_none_or(|it| purpose::can_sign_crls(it)),
        })
    }
}

impl SignatureVerificationAlgorithm for ChainValidator<'_> {
    fn verify_signature(
        &self,
        key: &[u8],
        _placeholder: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let index = |bytes: &[u8]| bytes.try_into().map(usize::from_be_bytes);
        let (Ok(issuer), Ok(certificate)) = (index(key), index(signature)) else {
            return Err(InvalidSignature);
        };
        let link = self.verified_link(certificate, issuer).ok_or(InvalidSignature)?;
        link.verify().map_err(|error| {
            if error != SignatureError::Invalid {
                let reason = format!("is signed with {error}");
                self.refusal.get_or_init(|| KeyUsageError::new(&link.certificate, reason));
            }
            InvalidSignature
        })
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        AlgorithmIdentifier::from_slice(BY_INDEX)
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        AlgorithmIdentifier::from_slice(BY_INDEX)
    }
}

/// Builds the placeholder that `webpki` sees for the certificate at this index of the chain.
fn placeholder_certificate(certificate: TbsCertificate<'_>, index: usize) -> der::Result<Vec<u8>> {
    let is_kept = |extension: &Extension<'_>| {
        let name = extension.name.value();
        matches!(name, ALTERNATIVE_NAMES | NAME_CONSTRAINTS)
            || name == BASIC_CONSTRAINTS && index > 0
    };
    let extensions: Vec<_> = certificate.extensions.into_iter().flatten().filter(is_kept).collect();
    let (algorithm, key) = (AnyRef::new(Tag::Sequence, BY_INDEX)?, index_as_public_key(index)?);
    let data = TbsCertificate {
        version: Some(VERSION_3),
        algorithm,
        key: AnyRef::new(Tag::Sequence, &key)?,
        issuer_id: None,
        subject_id: None,
        extensions: Some(extensions).filter(|kept| !kept.is_empty()),
        ..certificate
    };
    let (data, index) = (data.to_der()?, index.to_be_bytes());
    let (data, signature) = (AnyRef::from_der(&data)?, BitStringRef::from_bytes(&index)?);
    SignedData { data, algorithm, signature, certificates: None }.to_der()
}

/// The content of a `SubjectPublicKeyInfo` that holds an index.
fn index_as_public_key(index: usize) -> der::Result<Vec<u8>> {
    let (algorithm, index) = (AnyRef::new(Tag::Sequence, BY_INDEX)?, index.to_be_bytes());
    let key = PublicKeyInfo { algorithm, bits: BitStringRef::from_bytes(&index)? }.to_der()?;
    Ok(AnyRef::from_der(&key)?.value().to_vec())
}

/// Converts a `webpki` error. If TLS has an alert for the cause, returns the error that makes
/// `rustls` send that alert.
#[expect(clippy::wildcard_enum_match_arm, reason = "the library's other errors are rare")]
fn convert_webpki_error(error: webpki::Error, own: &[u8]) -> rustls::Error {
    let misuse = |reason: &str| KeyUsageError::new(own, reason).into();
    match error {
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer.into(),
        webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature.into(),
        webpki::Error::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }.into()
        }
        webpki::Error::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }.into()
        }
        webpki::Error::InvalidCertValidity => {
            misuse("or its issuer expires before it becomes valid")
        }
        webpki::Error::NameConstraintViolation => {
            misuse("has a name that the nameConstraints of its CA do not allow")
        }
        webpki::Error::PathLenConstraintViolated => {
            misuse("has more CAs above it than the pathlen of one of them allows")
        }
        webpki::Error::MaximumPathDepthExceeded => misuse("has more than 6 intermediate CAs"),
        other => misuse(&format!("has no valid path to a trusted CA: {other:?}")),
    }
}

fn warn_of_sha_1(link: &ChainLink) {
    static WARNED: Once = Once::new();
    let method = SignedData::from_der(&link.certificate)
        .map(|it| SignatureMethod::read(it.algorithm.value()));
    if matches!(method, Ok(Ok(method)) if method.uses_sha_1()) {
        WARNED.call_once(|| tracing::warn!("{link} is signed with SHA-1; {SHA_1_ADVICE}"));
    }
}

/// The signed part of a certificate (RFC 5280, 4.1).
#[derive(Sequence)]
struct TbsCertificate<'a> {
    #[asn1(context_specific = "0", optional = "true")]
    version: Option<u8>,
    serial: AnyRef<'a>,
    algorithm: AnyRef<'a>,
    issuer: AnyRef<'a>,
    validity: AnyRef<'a>,
    subject: AnyRef<'a>,
    key: AnyRef<'a>,
    #[asn1(context_specific = "1", tag_mode = "IMPLICIT", optional = "true")]
    issuer_id: Option<BitStringRef<'a>>,
    #[asn1(context_specific = "2", tag_mode = "IMPLICIT", optional = "true")]
    subject_id: Option<BitStringRef<'a>>,
    #[asn1(context_specific = "3", optional = "true")]
    extensions: Option<Vec<Extension<'a>>>,
}

#[derive(Sequence)]
struct Extension<'a> {
    /// The extension's OID. It is not an `ObjectIdentifier`, because that type cannot hold the long
    /// OIDs that some CAs use.
    name: AnyRef<'a>,
    is_critical: Option<bool>,
    value: &'a OctetStringRef,
}

const VERSION_3: u8 = 2;
/// The identifiers 2.5.29.17, 2.5.29.19 and 2.5.29.30.
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1D, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1D, 19];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 0x1D, 30];
/// The OID of the placeholders' signature algorithm: 2.999, reserved for examples. It never
/// leaves this module.
const BY_INDEX: &[u8] = &[0x06, 2, 0x88, 0x37];
const SHA_1_ADVICE: &str = "such signatures can be forged, so have the CA sign with SHA-256";
