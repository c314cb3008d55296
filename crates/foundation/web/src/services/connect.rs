//! Opens TCP connections, with or without TLS.

use crate::ConnectionIo;
use crate::services::TlsClientConfigs;
use crate::services::address::HostPort;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

/// TLS parameters for a connection.
#[derive(Clone, Copy, Debug)]
pub struct TlsParams<'a> {
    /// The name that the certificate must match. If it is empty, that is the host's name.
    pub server_name: &'a str,
    /// Whether any certificate is accepted.
    pub skips_verification: bool,
    /// The trusted CAs.
    pub trust: &'a TlsClientConfigs,
    /// The ALPN protocol name; empty for none.
    pub protocol: &'a str,
}

/// Connects to one of the host's addresses. The caller enforces the timeout.
///
/// # Errors
/// If no address accepts the connection, or the TLS handshake fails.
pub async fn connect(
    port: &HostPort,
    params: Option<TlsParams<'_>>,
) -> Result<Box<dyn ConnectionIo>, String> {
    let stream = TcpStream::connect((port.host.as_str(), port.port))
        .await
        .map_err(|error| format!("cannot connect: {error}"))?;
    let Some(tls) = params else {
        return Ok(Box::new(stream));
    };
    let name = if tls.server_name.is_empty() { port.host.as_str() } else { tls.server_name };
    let server = ServerName::try_from(name.to_owned())
        .map_err(|_| format!("{name:?} is not a valid TLS server name"))?;
    let stream = TlsConnector::from(tls.trust.client_config(&tls))
        .connect(server, stream)
        .await
        .map_err(|error| format!("TLS connection failed: {error}"))?;
    Ok(Box::new(stream))
}
