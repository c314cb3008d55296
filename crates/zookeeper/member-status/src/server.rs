//! `srvr` and `stat`: a summary of the server.

use std::fmt;

use base::Zxid;
use metrics::{SizeStats, TrafficStats, java_double};

use crate::ConnectionInfo;

/// The role of a server, as the four-letter words report it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerMode {
    /// The server is not part of an ensemble.
    Standalone,
    /// The server leads its ensemble.
    Leader,
    /// The server follows a leader, and can vote.
    Follower,
    /// The server follows a leader, and never votes.
    Observer,
    /// The server has no quorum, and serves only reads.
    ReadOnly,
}

impl ServerMode {
    /// The mode's name in `srvr`, and the `server_state` of `mntr`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            ServerMode::Standalone => "standalone",
            ServerMode::Leader => "leader",
            ServerMode::Follower => "follower",
            ServerMode::Observer => "observer",
            ServerMode::ReadOnly => "read-only",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<ServerMode> {
        use ServerMode::{Follower, Leader, Observer, ReadOnly, Standalone};
        let all = [Standalone, Leader, Follower, Observer, ReadOnly];
        all.into_iter().find(|mode| mode.name() == name)
    }
}

/// The data for `srvr`. `Display` prints the response.
#[derive(Clone, Debug)]
pub struct SrvrResponse {
    /// The full version.
    pub version: String,
    /// Packets and latencies of all connections together.
    pub traffic: TrafficStats,
    /// The number of open connections, including the one that sent the word.
    pub connections: usize,
    /// The number of outstanding requests.
    pub outstanding: u64,
    /// The last applied transaction.
    pub zxid: Zxid,
    /// The server's role.
    pub mode: ServerMode,
    /// The number of znodes.
    pub node_count: u64,
    /// The sizes of proposals, in bytes. Only a leader shows them, and only if it has made a
    /// proposal.
    pub proposal_sizes: Option<SizeStats>,
}

/// The data for `stat`. `Display` prints the response.
#[derive(Clone, Debug)]
pub struct StatResponse {
    /// The server.
    pub server: SrvrResponse,
    /// Every open connection.
    pub connections: Vec<ConnectionInfo>,
}

impl fmt::Display for SrvrResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_head(f)?;
        self.write_body(f)
    }
}

impl fmt::Display for StatResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.server.write_head(f)?;
        writeln!(f, "Clients:")?;
        for connection in &self.connections {
            writeln!(f, "{}", connection.short_form())?;
        }
        writeln!(f)?;
        self.server.write_body(f)
    }
}

impl SrvrResponse {
    fn write_head(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Zookeeper version: {}", self.version)?;
        if self.mode == ServerMode::ReadOnly {
            writeln!(f, "READ-ONLY mode; serving only read-only clients")?;
        }
        Ok(())
    }

    fn write_body(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let latency = &self.traffic.latency;
        let average = java_double(latency.average());
        writeln!(f, "Latency min/avg/max: {}/{average}/{}", latency.min(), latency.max())?;
        writeln!(f, "Received: {}", self.traffic.packets_received)?;
        writeln!(f, "Sent: {}", self.traffic.packets_sent)?;
        writeln!(f, "Connections: {}", self.connections)?;
        writeln!(f, "Outstanding: {}", self.outstanding)?;
        writeln!(f, "Zxid: {}", self.zxid)?;
        writeln!(f, "Mode: {}", self.mode.name())?;
        writeln!(f, "Node count: {}", self.node_count)?;
        if let Some(SizeStats { last, min, max }) = self.proposal_sizes {
            writeln!(f, "Proposal sizes last/min/max: {last}/{min}/{max}")?;
        }
        Ok(())
    }
}
