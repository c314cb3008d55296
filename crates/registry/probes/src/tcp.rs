//! TCP checks: whether a port accepts connections and, if configured, completes a TLS handshake.

use crate::Trust;
use crate::address::Address;
use crate::connect::{Secure, connect};
use health::Tls;

pub(crate) async fn run(address: &str, tls: Option<&Tls>, trust: &Trust) -> Result<(), String> {
    let secure = tls.map(|tls| Secure { tls, trust, protocol: "" });
    connect(&Address::parse(address)?, secure).await.map(drop)
}
