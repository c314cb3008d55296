//! The settings of TLS: which ports speak it, and the certificates for clients and between servers.

use super::Listen;
use java_config::tls::Options;
use std::time::Duration;

/// The settings of TLS: for clients and between servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    /// The port for clients that speaks only TLS, if there is another for plain text
    /// (`secureClientPort`). The only port of a server is [`Config::listen`](crate::Config::listen),
    /// whatever it speaks.
    pub listen: Option<Listen>,
    /// The certificates for clients (`ssl.*`).
    pub clients: Certificates,
    /// How many handshakes with clients may be under way; a connection beyond that is closed
    /// (`netty.server.outstandingHandshake.limit`).
    pub handshakes_max: Option<u32>,
    /// Whether a client is turned away before its handshake while the server has no leader
    /// (`netty.server.earlyDropSecureConnectionHandshakes`). Otherwise it is after that.
    pub drop_early: bool,
    /// What this server speaks with other members.
    pub between_servers: BetweenServers,
    /// The certificates between servers, and of the admin port (`ssl.quorum.*`).
    pub servers: Certificates,
}

/// What this server speaks with other members. The values are the steps by which a running ensemble
/// changes from plain text to TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BetweenServers {
    /// Plain text only.
    #[default]
    Plain,
    /// It connects in plain text, and accepts both (`portUnification`).
    PlainAcceptsBoth,
    /// It connects by TLS, and accepts both (`portUnification` and `sslQuorum`).
    TlsAcceptsBoth,
    /// TLS only (`sslQuorum`).
    Tls,
}

/// The certificate of this server, and the rules for those of others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificates {
    /// The files and the rules, for the crate `tls`.
    pub options: Options,
    /// How long a port that takes both waits for the first byte, which tells them apart.
    pub detection_timeout: Duration,
}
