//! Host name verification by ZooKeeper's rules.
//!
//! If the certificate has DNS or IP subject alternative names, only these are used. Otherwise the
//! subject's common name is used, which is all that `keytool` sets by default. A wildcard in a name
//! matches part of a single label.

use crate::identity::parse_certificate;
use java_config::tls::Options;
use rustls::CertificateError;
use std::net::{IpAddr, ToSocketAddrs};
use x509_parser::prelude::{GeneralName, X509Certificate};

/// The identifiers of a host that are matched against a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExpectedHost {
    /// The address of the host's connection, if known.
    pub(crate) address: Option<IpAddr>,
    /// The host name, if there is one.
    pub(crate) name: Option<String>,
}

impl ExpectedHost {
    /// The host with this name, or with this address in text form.
    pub(crate) fn parse(host: &str) -> ExpectedHost {
        match host.trim_matches(['[', ']']).parse() {
            Ok(address) => ExpectedHost::at(address),
            Err(_) => ExpectedHost { address: None, name: Some(host.to_owned()) },
        }
    }

    pub(crate) fn at(address: IpAddr) -> ExpectedHost {
        ExpectedHost { address: Some(address), name: None }
    }

    /// Checks that an already trusted certificate belongs to this host.
    pub(crate) fn verify_certificate(&self, certificate: &[u8]) -> Result<(), CertificateError> {
        let certificate = parse_certificate(certificate).ok_or(CertificateError::BadEncoding)?;
        if self.address.is_some_and(|address| has_address(&certificate, address))
            || self.name.as_ref().is_some_and(|name| has_name(&certificate, name))
        {
            return Ok(());
        }
        Err(CertificateError::NotValidForName)
    }

    /// Like [`ExpectedHost::verify_certificate`], but ignores the common name.
    pub(crate) fn check_alternative_names(
        &self,
        certificate: &[u8],
    ) -> Result<(), CertificateError> {
        if parse_certificate(certificate).is_some_and(|parsed| subject_alt_names(&parsed).is_none())
        {
            return Err(CertificateError::NotValidForName);
        }
        self.verify_certificate(certificate)
    }
}

/// Checks that the certificate which a peer has shown in the handshake is valid for this name.
///
/// # Errors
/// If it is not, or the peer has shown none.
pub fn require_peer_name(connection: &rustls::CommonState, name: &str) -> std::io::Result<()> {
    let host = ExpectedHost { address: None, name: Some(name.to_owned()) };
    let shown = connection.peer_certificates().and_then(<[_]>::first);
    if shown.is_some_and(|certificate| host.verify_certificate(certificate).is_ok()) {
        return Ok(());
    }
    let text = format!("the peer has no certificate for the name {name}");
    Err(std::io::Error::new(std::io::ErrorKind::InvalidData, text))
}

/// The reverse DNS name of an address, if that name resolves back to the address.
pub(crate) async fn verified_reverse_name(address: IpAddr) -> Option<String> {
    tokio::task::spawn_blocking(move || look_up_reverse_name(address)).await.ok()?
}

fn look_up_reverse_name(address: IpAddr) -> Option<String> {
    confirm_name(dns_lookup::lookup_addr(&address).ok()?, address)
}

/// Whether a member that dials `host` would accept the names in this certificate. It may block on
/// DNS, unless the certificate has `host` itself.
pub(crate) fn is_valid_for_member(certificate: &[u8], host: &str, options: &Options) -> bool {
    let is_valid = |host: ExpectedHost| host.verify_certificate(certificate).is_ok();
    let expected = ExpectedHost::parse(host);
    if is_valid(expected.clone()) {
        return true;
    }
    let Some(address) = expected.address else {
        let mut found = (host, 0).to_socket_addrs().into_iter().flatten();
        return found.any(|found| is_valid(ExpectedHost::at(found.ip())));
    };
    options.reverse_lookup
        && is_valid(ExpectedHost { address: None, name: look_up_reverse_name(address) })
}

/// Returns `name` if it resolves to `address`. The owner of an address controls its reverse record,
/// and could claim any name there.
fn confirm_name(name: String, address: IpAddr) -> Option<String> {
    let mut addresses = (name.as_str(), 0).to_socket_addrs().ok()?;
    addresses.any(|found| found.ip().to_canonical() == address.to_canonical()).then_some(name)
}

fn has_address(certificate: &X509Certificate<'_>, address: IpAddr) -> bool {
    let address = address.to_canonical();
    match subject_alt_names(certificate) {
        Some(names) => names.iter().any(|name| {
            let GeneralName::IPAddress(bytes) = name else { return false };
            match address {
                IpAddr::V4(v4) => v4.octets() == **bytes,
                IpAddr::V6(v6) => v6.octets() == **bytes,
            }
        }),
        None => common_name(certificate)
            .is_some_and(|name| matches_host_pattern(&name, &address.to_string())),
    }
}

fn has_name(certificate: &X509Certificate<'_>, host: &str) -> bool {
    match subject_alt_names(certificate) {
        Some(names) => names.iter().any(
            |name| matches!(name, GeneralName::DNSName(name) if matches_host_pattern(name, host)),
        ),
        None => common_name(certificate).is_some_and(|name| matches_host_pattern(&name, host)),
    }
}

/// The subject alternative names, if they include a DNS name or an IP address.
fn subject_alt_names<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a [GeneralName<'a>]> {
    let names = &certificate.subject_alternative_name().ok()??.value.general_names;
    let is_host = |name: &GeneralName<'_>| {
        matches!(name, GeneralName::DNSName(_) | GeneralName::IPAddress(_))
    };
    names.iter().any(is_host).then_some(names)
}

fn common_name(certificate: &X509Certificate<'_>) -> Option<String> {
    let name = certificate.subject().iter_common_name().last()?;
    name.as_str().ok().map(ToOwned::to_owned)
}

fn matches_host_pattern(pattern: &str, host: &str) -> bool {
    let (pattern, host) = (pattern.to_ascii_lowercase(), host.to_ascii_lowercase());
    let host = host.trim_suffix('.');
    let Some((before, after)) = pattern.split_once('*') else { return pattern == host };
    let rest = host.strip_circumfix(before, after);
    // A wildcard never matches an IP address.
    rest.is_some_and(|rest| !rest.contains('.')) && host.parse::<IpAddr>().is_err()
}

#[cfg(test)]
mod tests {
    use super::{ExpectedHost, confirm_name, matches_host_pattern};
    use rcgen::{CertificateParams, DnType, KeyPair};

    #[test]
    fn a_reverse_name_must_resolve_to_its_address() {
        let confirmed = |address: [u8; 4]| confirm_name("localhost".to_owned(), address.into());
        assert_eq!(confirmed([127, 0, 0, 1]).as_deref(), Some("localhost"));
        assert_eq!(confirmed([192, 0, 2, 1]), None);
    }

    #[test]
    fn wildcard_matches_part_of_one_label() {
        for (pattern, host, expected) in [
            ("zk1.example.com", "ZK1.example.com.", true),
            ("zk1.example.com", "zk2.example.com", false),
            ("*.example.com", "zk1.example.com", true),
            ("*.example.com", "a.zk1.example.com", false),
            ("*.example.com", "example.com", false),
            ("zk*.example.com", "zk12.example.com", true),
            ("zk*.example.com", "other.example.com", false),
            ("a*a", "a", false),
            ("127.0.0.*", "127.0.0.1", false),
        ] {
            assert_eq!(matches_host_pattern(pattern, host), expected, "{pattern} {host}");
        }
    }

    #[test]
    fn common_name_counts_only_without_alternative_names() {
        let key = KeyPair::generate().unwrap();
        for (alternative, common, host, expected) in [
            (None, "a.example", "a.example", true),
            (None, "a.example", "b.example", false),
            (None, "10.0.0.1", "10.0.0.1", true),
            (None, "10.0.0.1", "10.0.0.2", false),
            (Some("b.example"), "a.example", "a.example", false),
            (Some("10.0.0.2"), "a.example", "a.example", false),
            (Some("::1"), "a.example", "::1", true),
            (Some("::1"), "a.example", "::2", false),
        ] {
            let names: Vec<String> = alternative.into_iter().map(str::to_owned).collect();
            let mut params = CertificateParams::new(names).unwrap();
            params.distinguished_name.push(DnType::CommonName, common);
            let certificate = params.self_signed(&key).unwrap();
            let address: Option<std::net::IpAddr> = host.parse().ok();
            let name = address.is_none().then(|| host.to_owned());
            let verdict = ExpectedHost { address, name }.verify_certificate(certificate.der());
            assert_eq!(verdict.is_ok(), expected, "{alternative:?} {common} {host}");
        }
    }
}
