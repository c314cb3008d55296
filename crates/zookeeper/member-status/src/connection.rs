//! A connection in `cons` and `stat`.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use base::{SessionId, WallTime, Zxid};
use metrics::Summary;

/// What the server waits for on a connection, as `cons` shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketInterest {
    /// Nothing: the connection is closing or throttled.
    None,
    /// Requests.
    Read,
    /// Buffer space to write replies.
    Write,
    /// Both requests and buffer space.
    Both,
}

/// One connection. Its `Display` is the full line of `cons`, without the newline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionInfo {
    /// The client's address.
    pub remote: SocketAddr,
    /// Whether the client has connected to `secureClientPort`. As in ZooKeeper, this is false for a
    /// TLS connection to a port that also accepts plaintext.
    pub is_at_secure_port: bool,
    /// Whether the server waits to read requests, to write replies, or both.
    pub interest: SocketInterest,
    /// The number of outstanding requests.
    pub queued: u64,
    /// The number of requests received.
    pub received: u64,
    /// The number of replies and events sent.
    pub sent: u64,
    /// The connection's session, once it is established.
    pub session: Option<ConnectionSessionInfo>,
}

/// A connection's session and its statistics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionSessionInfo {
    /// The session id.
    pub id: SessionId,
    /// The last operation's short name, such as `GETD`; `NA` before the first.
    pub last_operation: &'static str,
    /// When the connection was accepted.
    pub established: WallTime,
    /// The negotiated timeout in milliseconds.
    pub timeout_ms: i32,
    /// The last request's xid; omitted if negative.
    pub last_cxid: i64,
    /// The zxid in the last reply; -1 before the first.
    pub last_zxid: Zxid,
    /// When the last reply was sent: milliseconds of the server's monotonic clock.
    pub last_response_ms: u64,
    /// The latency of the last request, in milliseconds.
    pub last_latency_ms: u64,
    /// A summary of the latencies of all requests, in milliseconds.
    pub latency: Summary,
}

impl ConnectionInfo {
    /// The short form, which `stat` prints.
    #[must_use]
    pub fn short_form(&self) -> impl fmt::Display {
        fmt::from_fn(|f| {
            self.write_common_fields(f)?;
            f.write_str(")")
        })
    }

    fn write_common_fields(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let interest = match self.interest {
            SocketInterest::None => 0,
            SocketInterest::Read => 1,
            SocketInterest::Write => 4,
            SocketInterest::Both => 5,
        };
        write!(
            f,
            " {}[{interest}](queued={},recved={},sent={}",
            java_address(self.remote),
            self.queued,
            self.received,
            self.sent
        )
    }
}

impl fmt::Display for ConnectionInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_common_fields(f)?;
        if let Some(session) = &self.session {
            write!(
                f,
                ",sid={},lop={},est={},to={}",
                session.id, session.last_operation, session.established.0, session.timeout_ms
            )?;
            if session.last_cxid >= 0 {
                write!(f, ",lcxid={:#x}", session.last_cxid)?;
            }
            write!(
                f,
                ",lzxid={},lresp={},llat={},minlat={},avglat={},maxlat={}",
                session.last_zxid,
                session.last_response_ms,
                session.last_latency_ms,
                session.latency.min(),
                session.latency.whole_average(),
                session.latency.max()
            )?;
        }
        f.write_str(")")
    }
}

/// A peer's address as Java prints it: a slash, followed by either a dotted IPv4 address or eight
/// IPv6 groups in brackets. An IPv4-mapped address is printed as IPv4.
#[must_use]
pub fn java_address(address: SocketAddr) -> String {
    let port = address.port();
    match address.ip().to_canonical() {
        IpAddr::V4(v4) => format!("/{v4}:{port}"),
        IpAddr::V6(v6) => {
            let groups = v6.segments().map(|group| format!("{group:x}")).join(":");
            format!("/[{groups}]:{port}")
        }
    }
}
