//! Loads the TLS configuration for connections between members.

use crate::peers::PeerTlsConfig;
use config::{Config, QuorumTlsMode};
use std::sync::Arc;

/// The TLS configuration for connections between members; `None` if all are plaintext.
pub(super) fn load_peer_tls(config: &Config) -> Result<Option<Arc<PeerTlsConfig>>, tls::Error> {
    let (connects, accepts_plain) = match config.tls.between_servers {
        QuorumTlsMode::Plain => return Ok(None),
        QuorumTlsMode::PlainAcceptsBoth => (false, true),
        QuorumTlsMode::TlsAcceptsBoth => (true, true),
        QuorumTlsMode::Tls => (true, false),
    };
    let certificates = &config.tls.servers;
    let options = certificates.options.clone();
    let key = connects.then(|| tls::Client::open(options.clone())).transpose()?;
    let server = tls::Server::open(options)?;
    Ok(Some(Arc::new(PeerTlsConfig {
        client: key,
        server,
        accepts_plain,
        detection_timeout: certificates.detection_timeout,
        member_name: config.tls.member_name.clone(),
    })))
}

#[cfg(test)]
mod tests {
    use crate::tests::certificates::TestCa;
    use config::QuorumTlsMode;

    #[test]
    fn members_accept_plaintext_only_during_the_tls_rollout() {
        let (authority, dir) = (TestCa::new(), tempfile::tempdir().unwrap());
        let mut config = crate::tests::config(dir.path(), &[]);
        config.tls.servers.options = authority.options("member");
        for (mode, accepts_plain) in
            [(QuorumTlsMode::TlsAcceptsBoth, true), (QuorumTlsMode::Tls, false)]
        {
            config.tls.between_servers = mode;
            let loaded = super::load_peer_tls(&config).unwrap().unwrap();
            assert_eq!(loaded.accepts_plain, accepts_plain);
        }
    }
}
