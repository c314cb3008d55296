//! Loads the TLS configuration for connections between members, and predicts whether they accept
//! this member's certificate.

use crate::peers::{PeerTlsConfig, member_hosts};
use crate::settings::start_error::StartError;
use config::{Config, EnsembleConfig, QuorumTlsMode, TlsConfig};
use std::sync::{Arc, Mutex};
use tls::OwnCertificateError;

/// A problem with a certificate that does not keep the server from starting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateWarning {
    /// Peers refuse the certificate in the key store with this setting.
    #[error("the certificate in {0} has expired or is not valid yet: replace it")]
    OutsideValidity(&'static str),
    /// The member's own trust store refuses its certificate, for this reason.
    #[error(
        "ssl.quorum.trustStore.location does not accept this member's certificate, so it is \
         unknown whether the other members do: they must trust its CA ({0})"
    )]
    Unverified(String),
    /// The line of the member with this id does not have the host that the others expect.
    #[error(
        "server.{0} has a wildcard address, so it is unknown whether the other members accept \
         this member's certificate: it must be valid for the host that they list"
    )]
    WildcardAddress(u64),
}

/// Why the other members may refuse this member's certificate.
pub(super) fn member_warnings(config: &Config) -> Vec<CertificateWarning> {
    if config.ensemble.is_none() || config.tls.between_servers == QuorumTlsMode::Plain {
        return Vec::new();
    }
    let mut warnings = Vec::from_iter(wildcard_warning(config));
    match tls::verify_own_certificate(&config.tls.servers.options) {
        Ok(()) => {}
        Err(OwnCertificateError::OutsideValidity) => {
            warnings.push(CertificateWarning::OutsideValidity("ssl.quorum.keyStore.location"));
        }
        Err(OwnCertificateError::Unverified(cause)) => {
            warnings.push(CertificateWarning::Unverified(cause));
        }
    }
    warnings
}

/// The warning for a member that cannot check the name in its certificate.
pub(crate) fn wildcard_warning(config: &Config) -> Option<CertificateWarning> {
    let ensemble = config.ensemble.as_ref()?;
    let checks_names = config.tls.between_servers != QuorumTlsMode::Plain
        && config.tls.servers.options.check_server_name;
    if checks_names && has_wildcard_address(ensemble) {
        return Some(CertificateWarning::WildcardAddress(ensemble.me.0));
    }
    None
}

fn has_wildcard_address(ensemble: &EnsembleConfig) -> bool {
    let Some(own) = ensemble.committed.server(ensemble.me.0.cast_signed()) else { return false };
    own.addresses().iter().any(|address| address.quorum().is_wildcard())
}

/// The TLS configuration for connections between members; `None` if all are plaintext.
pub(super) fn load_peer_tls(
    config: &TlsConfig,
    ensemble: &EnsembleConfig,
) -> Result<Option<Arc<PeerTlsConfig>>, StartError> {
    let (connects, accepts_plain) = match config.between_servers {
        QuorumTlsMode::Plain => return Ok(None),
        QuorumTlsMode::PlainAcceptsBoth => (false, true),
        QuorumTlsMode::TlsAcceptsBoth => (true, true),
        QuorumTlsMode::Tls => (true, false),
    };
    let certificates = &config.servers;
    let options = certificates.options.clone();
    let key = connects.then(|| tls::Client::open(options.clone())).transpose()?;
    let server = tls::Server::open(options)?;
    if certificates.options.check_server_name && !has_wildcard_address(ensemble) {
        check_own_name(&server, ensemble)?;
    }
    Ok(Some(Arc::new(PeerTlsConfig {
        client: key,
        server,
        accepts_plain,
        detection_timeout: certificates.detection_timeout,
        member_name: config.member_name.clone(),
        hosts: Mutex::new(member_hosts(&ensemble.committed).map(str::to_owned).collect()),
    })))
}

/// Members that do not verify names yet would hide a wrong certificate, until a rolling upgrade has
/// replaced so many of them that the quorum is lost.
fn check_own_name(server: &tls::Server, ensemble: &EnsembleConfig) -> Result<(), StartError> {
    let me = ensemble.me.0;
    let Some(own) = ensemble.committed.server(me.cast_signed()) else { return Ok(()) };
    if own.addresses().iter().any(|address| server.is_valid_for_member(&address.host)) {
        return Ok(());
    }
    Err(StartError::CertificateName { me, host: own.addresses()[0].host.clone() })
}

#[cfg(test)]
mod tests {
    use crate::tests::certificates::TestCa;
    use crate::{StartError, check_startup};
    use config::{Config, ConfigSources, QuorumTlsMode};

    /// A member at `host`, whose certificate is for `localhost` and 127.0.0.1.
    fn member(authority: &TestCa, host: &str, line: &str) -> Config {
        let (own, trust) = (authority.sign("member"), authority.trust());
        let text = format!(
            "dataDir={}\nclientPort=0\ninitLimit=5\nsyncLimit=2\nserver.1={host}:1:2\n\
             server.2=127.0.0.1:3:4\nsslQuorum=true\nssl.quorum.keyStore.location={}\n\
             ssl.quorum.trustStore.location={}\nssl.quorum.allowReverseDnsLookup=false\n{line}",
            own.with_file_name("data").display(),
            own.display(),
            trust.display()
        );
        ConfigSources::new().file("zoo.cfg", text.as_bytes()).my_id(1).config().unwrap().config
    }

    #[test]
    fn a_member_whose_certificate_is_for_another_host_does_not_start() {
        let authority = TestCa::new();
        let wrong = member(&authority, "127.0.0.2", "");
        let errors = check_startup(&wrong).errors;
        assert!(matches!(errors[..], [StartError::CertificateName { me: 1, .. }]));
        let options = crate::Options { workers: 1, version: String::new(), dialer: None };
        let error = crate::Server::start(wrong, options).err().unwrap();
        assert!(error.to_string().contains(OPT_OUT), "{error}");
        for (host, line) in
            [("127.0.0.1", ""), ("localhost", ""), ("0.0.0.0", ""), ("127.0.0.2", OPT_OUT)]
        {
            let errors = check_startup(&member(&authority, host, line)).errors;
            assert!(errors.is_empty(), "{host}: {errors:?}");
        }
    }

    #[test]
    fn members_accept_plaintext_only_during_the_tls_rollout() {
        let authority = TestCa::new();
        let mut config = member(&authority, "localhost", "");
        for (mode, accepts_plain) in
            [(QuorumTlsMode::TlsAcceptsBoth, true), (QuorumTlsMode::Tls, false)]
        {
            config.tls.between_servers = mode;
            let ensemble = config.ensemble.as_ref().unwrap();
            let loaded = super::load_peer_tls(&config.tls, ensemble).unwrap().unwrap();
            assert_eq!(loaded.accepts_plain, accepts_plain);
        }
    }

    const OPT_OUT: &str = "ssl.quorum.hostnameVerification=false";
}
