//! Checks a certificate against a certificate revocation list (CRL; RFC 5280, 5 and 6.3).
//!
//! A CRL is used only if the certificate's issuer signed it. If it lists the certificate, that is
//! revoked. If it does not, the certificate is good only if the CRL's scope covers it and the
//! current time is within the CRL's validity period.

use super::cache::ExpiringResult;
use super::{CLOCK_SKEW_SECONDS, LIST_KEPT, RevocationStatus, SHORT_TTL, as_uri};
use crate::chain_link::{ChainLink, SignedData};
use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Choice, DateTime, Decode, Encode, Reader, Sequence, SliceReader, Tag};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use webpki::BorrowedCertRevocationList;
use x509_parser::extensions::DistributionPointName;
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};

/// Why a CRL says nothing about a certificate.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CrlError {
    /// This is normal in a file with the CRLs of several CAs.
    #[error("it was issued by another CA")]
    OtherIssuer,
    #[error("{0}")]
    Unusable(String),
}

/// The status of a certificate according to the CRLs of a file. An operator may have appended a
/// CA's new CRL to an older one, so one revocation in any of them counts.
///
/// # Errors
/// If none of the CRLs applies to the certificate.
pub(crate) fn status_from_lists(
    lists: &[CertificateRevocationListDer<'_>],
    link: &ChainLink,
    now: u64,
) -> Result<ExpiringResult<RevocationStatus>, String> {
    let mut cause = "the file has no revocation list from its CA".to_owned();
    let mut good = None;
    for list in lists {
        match status_from_crl(list, link, now) {
            Ok(result) if result.value == RevocationStatus::Good => good = Some(result),
            Ok(result) => return Ok(result),
            Err(CrlError::OtherIssuer) => {}
            Err(CrlError::Unusable(why)) => {
                cause = format!("its revocation list is unusable: {why}")
            }
        }
    }
    good.ok_or(cause)
}

/// The status of a certificate according to one CRL.
///
/// # Errors
/// Why the CRL cannot be used for the certificate.
pub(crate) fn status_from_crl(
    list: &[u8],
    link: &ChainLink,
    now: u64,
) -> Result<ExpiringResult<RevocationStatus>, CrlError> {
    let parsed = BorrowedCertRevocationList::from_der(list)
        .map_err(|it| CrlError::Unusable(describe_crl_error(&it)))?;
    let parsed = webpki::CertRevocationList::from(parsed);
    if parsed.issuer() != link.issuer.subject.as_ref() {
        return Err(CrlError::OtherIssuer);
    }
    status_from_issuers_crl(list, &parsed, link, now).map_err(CrlError::Unusable)
}

/// `parsed` is `list`, and names the certificate's CA as its issuer.
fn status_from_issuers_crl(
    list: &[u8],
    parsed: &webpki::CertRevocationList<'_>,
    link: &ChainLink,
    now: u64,
) -> Result<ExpiringResult<RevocationStatus>, String> {
    if !link.issuer_signs_crls {
        return Err("the keyUsage of its CA lacks cRLSign".to_owned());
    }
    let signed = SignedData::from_der(list).map_err(describe_der_error)?;
    let text = signed.data.to_der().map_err(describe_der_error)?;
    if !link.is_signed_by_issuer(signed.signature(&text)) {
        return Err("it is not signed by the CA that issued the certificate".to_owned());
    }
    let (_, certificate) =
        X509Certificate::from_der(&link.certificate).map_err(|error| error.to_string())?;
    let revoked = parsed.find_serial(certificate.raw_serial());
    if let Some(revoked) = revoked.map_err(|error| format!("it is damaged: {error:?}"))? {
        let reason = revoked.reason_code.map(|reason| format!(" ({reason:?})"));
        let since = std::time::Duration::from_secs(revoked.revocation_date.as_secs());
        let since = DateTime::from_unix_duration(since).map_err(|error| error.to_string())?;
        let value = RevocationStatus::Revoked(format!("{since}{}", reason.unwrap_or_default()));
        return Ok(ExpiringResult { value, until: now + LIST_KEPT });
    }
    let scope = parsed.issuing_distribution_point();
    if !scope.is_none_or(|scope| scope_covers(scope, &certificate).unwrap_or(false)) {
        return Err("it covers other certificates".to_owned());
    }
    // Limit the cache time, because CAs publish new CRLs long before the old ones expire.
    let until = check_dates(signed.data, now)?.clamp(now + SHORT_TTL, now + LIST_KEPT);
    Ok(ExpiringResult { value: RevocationStatus::Good, until })
}

/// Why `webpki` cannot parse a CRL, for the operator.
#[expect(clippy::wildcard_enum_match_arm, reason = "the library's other errors mean damage")]
pub(crate) fn describe_crl_error(error: &webpki::Error) -> String {
    let kind = match error {
        webpki::Error::UnsupportedDeltaCrl => "a delta CRL",
        webpki::Error::UnsupportedIndirectCrl => "an indirect CRL",
        webpki::Error::UnsupportedCrlVersion => "a CRL of version 1",
        webpki::Error::UnsupportedRevocationReasonsPartitioning => "a CRL for only some reasons",
        webpki::Error::UnsupportedCrlIssuingDistributionPoint => "a partial CRL without a URL",
        other => return format!("it cannot be read as a CRL of version 2: {other:?}"),
    };
    format!("it is {kind}, which is not supported")
}

fn describe_der_error(error: der::Error) -> String {
    format!("it cannot be read: {error}")
}

/// Checks that the signed part of a CRL is currently valid, and returns its expiry time.
fn check_dates(signed: AnyRef<'_>, now: u64) -> Result<u64, String> {
    let (begin, end) = update_dates(signed).map_err(describe_der_error)?;
    let end = end.ok_or("it has no nextUpdate time")?;
    if begin.unix_duration().as_secs() > now + CLOCK_SKEW_SECONDS {
        return Err(format!("it is not valid before {begin}: is a clock wrong?"));
    }
    if end.unix_duration().as_secs() + CLOCK_SKEW_SECONDS < now {
        return Err(format!("it expired at {end}"));
    }
    Ok(end.unix_duration().as_secs())
}

/// Whether a CRL with this scope covers the certificate. A CA may split its CRL into partitions.
/// Consulting the wrong partition would make a revoked certificate appear valid.
fn scope_covers(scope: &[u8], certificate: &X509Certificate<'_>) -> der::Result<bool> {
    let point = IssuingDistributionPoint::from_der(scope)?;
    if point.own_only && certificate.is_ca() || point.authorities_only && !certificate.is_ca() {
        return Ok(false);
    }
    let Some(names) = point.names()? else { return Ok(true) };
    let addresses = distribution_point_urls_in(certificate);
    Ok(addresses.iter().any(|address| names.contains(&address.as_bytes())))
}

/// The CRL distribution point URLs of a certificate.
pub(crate) fn distribution_point_urls(certificate: &CertificateDer<'_>) -> Vec<String> {
    let parsed = X509Certificate::from_der(certificate);
    parsed.map_or_else(|_| Vec::new(), |(_, certificate)| distribution_point_urls_in(&certificate))
}

fn distribution_point_urls_in(certificate: &X509Certificate<'_>) -> Vec<String> {
    let mut addresses = Vec::new();
    for extension in certificate.extensions() {
        let ParsedExtension::CRLDistributionPoints(points) = extension.parsed_extension() else {
            continue;
        };
        // Skip distribution points that are limited to some revocation reasons or have a different
        // issuer. They provide only partial information.
        for point in points.iter().filter(|p| p.reasons.is_none() && p.crl_issuer.is_none()) {
            let Some(DistributionPointName::FullName(names)) = &point.distribution_point else {
                continue;
            };
            addresses.extend(names.iter().filter_map(as_uri).map(str::to_owned));
        }
    }
    addresses
}

/// The `thisUpdate` and `nextUpdate` dates from the signed part of a CRL.
fn update_dates(signed: AnyRef<'_>) -> der::Result<(DateTime, Option<DateTime>)> {
    let mut reader = SliceReader::new(signed.value())?;
    let _version = Option::<u8>::decode(&mut reader)?;
    let _algorithm = AnyRef::decode(&mut reader)?;
    let _issuer = AnyRef::decode(&mut reader)?;
    let this_update = Asn1Time::decode(&mut reader)?;
    Ok((this_update.date(), Option::<Asn1Time>::decode(&mut reader)?.map(Asn1Time::date)))
}

#[derive(Clone, Copy, Choice)]
enum Asn1Time {
    #[asn1(type = "UTCTime")]
    Utc(UtcTime),
    #[asn1(type = "GeneralizedTime")]
    Generalized(GeneralizedTime),
}

impl Asn1Time {
    fn date(self) -> DateTime {
        match self {
            Asn1Time::Utc(time) => time.to_date_time(),
            Asn1Time::Generalized(time) => time.to_date_time(),
        }
    }
}

/// Parses the parts of a CRL that this module uses, and returns the number of its distribution
/// point names. For the fuzzer.
///
/// # Errors
/// If the bytes are not a CRL.
pub fn revocation_list(bytes: &[u8]) -> der::Result<usize> {
    update_dates(SignedData::from_der(bytes)?.data)?;
    let list = BorrowedCertRevocationList::from_der(bytes).map(webpki::CertRevocationList::from);
    let list = list.map_err(|_| Tag::Sequence.value_error())?;
    let Some(scope) = list.issuing_distribution_point() else { return Ok(0) };
    Ok(IssuingDistributionPoint::from_der(scope)?.names()?.map_or(0, |names| names.len()))
}

/// The scope of a CRL (its issuing distribution point). CRLs with other fields are rejected
/// earlier.
#[derive(Sequence)]
struct IssuingDistributionPoint<'a> {
    #[asn1(context_specific = "0", tag_mode = "EXPLICIT", optional = "true")]
    names: Option<AnyRef<'a>>,
    #[asn1(context_specific = "1", tag_mode = "IMPLICIT", default = "Default::default")]
    own_only: bool,
    #[asn1(context_specific = "2", tag_mode = "IMPLICIT", default = "Default::default")]
    authorities_only: bool,
}

impl<'a> IssuingDistributionPoint<'a> {
    /// The distribution point names, if the CRL is restricted to them.
    fn names(&self) -> der::Result<Option<Vec<&'a [u8]>>> {
        let Some(list) = &self.names else { return Ok(None) };
        let mut reader = SliceReader::new(list.value())?;
        let mut names = Vec::new();
        while !reader.is_finished() {
            names.push(AnyRef::decode(&mut reader)?.value());
        }
        Ok(Some(names))
    }
}
