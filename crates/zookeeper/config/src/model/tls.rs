//! The TLS settings: which ports use TLS, and the certificates for clients and between servers.

use super::ClientListener;
use java_config::tls::Options;
use std::time::Duration;

/// The TLS settings, for clients and between servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfig {
    /// The TLS-only client port, if there is also a plaintext port (`secureClientPort`). If a
    /// server has only one client port, that port is [`Config::listen`](crate::Config::listen),
    /// whether or not it uses TLS.
    pub listen: Option<ClientListener>,
    /// The certificates for clients (`ssl.*`).
    pub clients: TlsEndpointConfig,
    /// The maximum number of client handshakes in progress. Further connections are closed
    /// (`netty.server.outstandingHandshake.limit`). `None` uses the server's default.
    pub handshakes_max: Option<u32>,
    /// Whether a server without a leader rejects clients before the handshake instead of after it
    /// (`netty.server.earlyDropSecureConnectionHandshakes`).
    pub drop_early: bool,
    /// Whether connections between members use TLS.
    pub between_servers: QuorumTlsMode,
    /// The certificates for connections between servers, and for the admin port (`ssl.quorum.*`).
    pub servers: TlsEndpointConfig,
    /// A name that every member's certificate must have (`quorate.memberCertificateName`).
    pub member_name: Option<String>,
}

/// Whether connections between members use TLS. The variants are the steps for migrating a running
/// ensemble from plaintext to TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QuorumTlsMode {
    /// Plain text only.
    #[default]
    Plain,
    /// The server connects in plaintext and accepts both (`portUnification`).
    PlainAcceptsBoth,
    /// The server connects with TLS and accepts both (`portUnification` and `sslQuorum`).
    TlsAcceptsBoth,
    /// TLS only (`sslQuorum`).
    Tls,
}

/// This server's certificate, and the rules for verifying peer certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsEndpointConfig {
    /// The certificate files and the verification rules, in the form that the `tls` crate takes.
    pub options: Options,
    /// How long a port that accepts both TLS and plaintext waits for the peer's first byte, which
    /// shows whether the peer uses TLS.
    pub detection_timeout: Duration,
}
