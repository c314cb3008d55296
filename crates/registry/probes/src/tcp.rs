//! TCP checks: whether a port accepts connections and, if configured, completes a TLS handshake.

use crate::tls_params;
use health::TlsVerification;
use web::services::{HostPort, TlsClientConfigs, connect};

pub(crate) async fn run(
    address: &str,
    tls: Option<&TlsVerification>,
    configs: &TlsClientConfigs,
) -> Result<(), String> {
    let params = tls.map(|tls| tls_params(tls, configs, ""));
    connect(&HostPort::parse(address)?, params).await.map(drop)
}
