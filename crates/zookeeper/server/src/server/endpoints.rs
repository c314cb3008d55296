//! Opens a starting server's ports.

use crate::peers::PeerSettings;
use crate::settings::Settings;
use crate::settings::certificates::wildcard_warning;
use crate::settings::start_error::StartError;
use crate::state::handshakes::TlsHandshakePool;
use crate::state::ports::{self, ClientListenPort};
use config::{ClientListener, TlsMode};
use std::net::SocketAddr;

/// The ports and TLS state for connections with clients and with other members. Both are set up
/// before recovery, so that errors are reported immediately.
pub(super) struct NetworkEndpoints {
    /// The address of the main port.
    pub(super) address: SocketAddr,
    pub(super) ports: Vec<ClientListenPort>,
    pub(super) handshakes: Option<TlsHandshakePool>,
    pub(super) peers: PeerSettings,
}

impl NetworkEndpoints {
    /// Binds the ports, records their actual numbers, and loads the certificates.
    pub(super) fn open(settings: &mut Settings) -> Result<NetworkEndpoints, StartError> {
        let (main, address) = open_client_port(&mut settings.config.listen)?;
        let mut ports = vec![main];
        if let Some(secure) = &mut settings.config.tls.listen {
            ports.push(open_client_port(secure)?.0);
        }
        let has_tls = ports.iter().any(|port| port.tls_mode != TlsMode::Plain);
        let handshakes = has_tls.then(|| TlsHandshakePool::start(&settings.config)).transpose()?;
        if let Some(warning) = wildcard_warning(&settings.config) {
            tracing::warn!("{warning}");
        }
        Ok(NetworkEndpoints { address, ports, handshakes, peers: settings.peer_settings()? })
    }
}

fn open_client_port(
    listen: &mut ClientListener,
) -> Result<(ClientListenPort, SocketAddr), StartError> {
    let host = listen.address.as_deref().unwrap_or("0.0.0.0");
    let failed = |source| StartError::Listen { address: format!("{host}:{}", listen.port), source };
    let listener = ports::bind(listen).map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    let what = match listen.tls_mode {
        TlsMode::Plain => "",
        TlsMode::Tls => " for TLS",
        TlsMode::Both => " for plaintext and TLS",
    };
    tracing::info!("binding to port {}{what}", ports::display_address(address));
    listen.port = address.port();
    Ok((ClientListenPort::new(listen.tls_mode, listener), address))
}
