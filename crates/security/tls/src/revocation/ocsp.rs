//! Builds the OCSP request for one certificate, and validates the response (RFC 6960).
//!
//! A response is used only if it meets three conditions. It is signed by the certificate's issuer,
//! or by a responder that the issuer has authorized. It is about this certificate. And the current
//! time is within its validity period. Any other response results in an error message for the
//! operator.

use super::cache::ExpiringResult;
use super::message::{
    AlgorithmIdentifier, BASIC_RESPONSE_OID, CertStatus, CertificateId, NONCE_OID, OcspResponse,
    ResponseData, ResponseStatus, RevokedInfo, SHA1, SingleResponse, encode_request,
};
use super::{CLOCK_SKEW_SECONDS, RevocationStatus, SHORT_TTL, as_uri};
use crate::chain_link::{ChainLink, SignedData};
use der::asn1::{AnyRef, GeneralizedTime, OctetStringRef};
use der::{Decode, Encode, Tag};
use rustls::pki_types::{CertificateDer, UnixTime};
use sha1::{Digest, Sha1};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};

/// An OCSP request about one certificate.
#[derive(Clone, Debug)]
pub(crate) struct OcspQuery {
    link: ChainLink,
    issuer_name: [u8; 20],
    issuer_key: [u8; 20],
    serial: Vec<u8>,
    nonce: [u8; 16],
}

impl OcspQuery {
    /// Creates a request about this certificate. `nonce` must be random.
    pub(crate) fn for_certificate(link: ChainLink, nonce: [u8; 16]) -> der::Result<OcspQuery> {
        let parsed = X509Certificate::from_der(&link.certificate);
        let (_, certificate) = parsed.map_err(|_| Tag::Sequence.value_error())?;
        Ok(OcspQuery {
            issuer_name: Sha1::digest(link.issuer_name()?).into(),
            issuer_key: Sha1::digest(link.issuer_key()?).into(),
            serial: certificate.raw_serial().to_vec(),
            nonce,
            link,
        })
    }

    /// The DER encoding of the request.
    pub(crate) fn encode(&self) -> der::Result<Vec<u8>> {
        encode_request(self.certificate_id()?, &self.nonce)
    }

    /// The cache key, which is equal for requests about the same certificate.
    pub(crate) fn cache_key(&self) -> Vec<u8> {
        [&self.issuer_name[..], &self.issuer_key, &self.serial].concat()
    }

    /// Validates a response at time `now`, and returns the certificate's status.
    ///
    /// # Errors
    /// Why the response cannot be used.
    pub(crate) fn validate_response(
        &self,
        answer: &[u8],
        now: UnixTime,
    ) -> Result<ExpiringResult<RevocationStatus>, String> {
        let unreadable = |error: der::Error| format!("its response cannot be read: {error}");
        let response = OcspResponse::from_der(answer).map_err(unreadable)?;
        let bytes = match (response.status, response.content) {
            (ResponseStatus::Successful, Some(bytes)) if bytes.kind == BASIC_RESPONSE_OID => bytes,
            (status, _) => return Err(format!("it rejected the request ({status:?})")),
        };
        let signed = SignedData::from_der(bytes.bytes.as_bytes()).map_err(unreadable)?;
        let text = signed.data.to_der().map_err(unreadable)?;
        if !self.has_valid_signature(&signed, &text, now) {
            return Err(NOT_SIGNED.to_owned());
        }
        let data = ResponseData::from_der(&text).map_err(unreadable)?;
        self.check_nonce(&data)?;
        let id = self.certificate_id().map_err(unreadable)?;
        let single_response = data
            .statuses
            .iter()
            .find(|single_response| single_response.id.is_same_certificate(&id));
        revocation_status(
            single_response.ok_or("its response is about another certificate")?,
            now.as_secs(),
        )
    }

    fn certificate_id(&self) -> der::Result<CertificateId<'_>> {
        Ok(CertificateId {
            hash: AlgorithmIdentifier { id: SHA1, parameters: Some(AnyRef::NULL) },
            issuer_name: OctetStringRef::new(&self.issuer_name)?,
            issuer_key: OctetStringRef::new(&self.issuer_key)?,
            serial: AnyRef::new(Tag::Integer, &self.serial)?,
        })
    }

    fn has_valid_signature(&self, signed: &SignedData<'_>, text: &[u8], now: UnixTime) -> bool {
        let signature = signed.signature(text);
        let is_delegate = |certificate: &AnyRef<'_>| {
            certificate.to_der().is_ok_and(|certificate| {
                let certificate = CertificateDer::from(certificate);
                self.link.is_signed_by_delegate(&certificate, signature, now)
            })
        };
        let certificates = signed.certificates.iter().flatten();
        self.link.is_signed_by_issuer(signature) || certificates.take(SIGNERS_MAX).any(is_delegate)
    }

    /// A response may omit the nonce, as pre-signed responses do.
    fn check_nonce(&self, data: &ResponseData<'_>) -> Result<(), String> {
        let nonce = data.extensions.iter().flatten().find(|extension| extension.id == NONCE_OID);
        let is_other = nonce.is_some_and(|nonce| {
            <&OctetStringRef>::from_der(nonce.value.as_bytes())
                .map_or(true, |nonce| nonce.as_bytes() != self.nonce)
        });
        if is_other { Err("its response belongs to another request".to_owned()) } else { Ok(()) }
    }
}

impl CertificateId<'_> {
    /// Whether `self` and `other` identify the same certificate. The parameters of the hash
    /// algorithm are ignored, because they can be encoded in two ways.
    fn is_same_certificate(&self, other: &CertificateId<'_>) -> bool {
        self.hash.id == other.hash.id
            && self.issuer_name == other.issuer_name
            && self.issuer_key == other.issuer_key
            && self.serial == other.serial
    }
}

fn revocation_status(
    response: &SingleResponse<'_>,
    now: u64,
) -> Result<ExpiringResult<RevocationStatus>, String> {
    let seconds = |time: &GeneralizedTime| time.to_unix_duration().as_secs();
    if seconds(&response.this_update) > now + CLOCK_SKEW_SECONDS {
        let begin = response.this_update.to_date_time();
        return Err(format!("its response is not valid before {begin}: is a clock wrong?"));
    }
    // A response without `nextUpdate` expires at `thisUpdate`, plus the allowed clock skew.
    let end = response.next_update.as_ref().unwrap_or(&response.this_update);
    if seconds(end) + CLOCK_SKEW_SECONDS < now {
        return Err(format!("its response expired at {}", end.to_date_time()));
    }
    let value = match &response.state {
        CertStatus::Good(_) => RevocationStatus::Good,
        CertStatus::Revoked(RevokedInfo { since, reason }) => {
            let reason = reason.map_or_default(|reason| format!(" ({reason:?})"));
            RevocationStatus::Revoked(format!("{}{reason}", since.to_date_time()))
        }
        CertStatus::Unknown(_) => return Err("it does not know the certificate".to_owned()),
    };
    Ok(ExpiringResult { value, until: seconds(end).max(now + SHORT_TTL) })
}

/// The URL of the first OCSP responder in a certificate.
pub(crate) fn responder_url(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    certificate.extensions().iter().find_map(|extension| {
        let ParsedExtension::AuthorityInfoAccess(ways) = extension.parsed_extension() else {
            return None;
        };
        let mut by_ocsp = ways.iter().filter(|way| way.access_method.to_id_string() == BY_OCSP);
        by_ocsp.find_map(|way| as_uri(&way.access_location).map(str::to_owned))
    })
}

/// The maximum number of certificates in a response that are tried as the signer. There is usually
/// one.
const SIGNERS_MAX: usize = 4;
/// The OID that identifies an OCSP responder's URL among the other URLs in a certificate.
const BY_OCSP: &str = "1.3.6.1.5.5.7.48.1";
const NOT_SIGNED: &str = "its response is signed neither by the CA that issued the certificate nor \
                          by a responder that this CA has authorized";
