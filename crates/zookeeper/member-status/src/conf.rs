//! `conf` and `dirs`: the configuration in use, and the sizes of the directories.

use std::fmt;

/// The bytes in the server's directories, padding included. Its `Display` is the text of `dirs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DirectorySizes {
    /// Snapshots.
    pub data: u64,
    /// Transaction logs.
    pub log: u64,
}

/// The data for `conf`. `Display` prints the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfResponse {
    /// The port for clients, or -1.
    pub client_port: i32,
    /// The TLS port for clients, or -1.
    pub secure_client_port: i32,
    /// The snapshot directory, including `version-2`.
    pub data_dir: String,
    /// The transaction log directory, including `version-2`.
    pub data_log_dir: String,
    /// The sizes of these directories.
    pub sizes: DirectorySizes,
    /// The length of a tick in milliseconds.
    pub tick_time_ms: i64,
    /// The maximum number of connections per client address; 0 for no limit.
    pub max_client_connections: i64,
    /// The minimum session timeout, in ms.
    pub min_session_timeout_ms: i64,
    /// The maximum session timeout, in ms.
    pub max_session_timeout_ms: i64,
    /// The listen backlog; -1 for the server's default.
    pub client_port_listen_backlog: i64,
    /// `myid`; 0 for a standalone server.
    pub server_id: u64,
    /// The lines that only a member of an ensemble has.
    pub member: Option<EnsembleConfLines>,
}

/// The lines of `conf` that only a member of an ensemble has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnsembleConfLines {
    /// How many ticks a follower may take to connect and synchronize.
    pub init_limit: i64,
    /// How many ticks a follower may lag behind.
    pub sync_limit: i64,
    /// The election ports, one for each address of the server.
    pub election_ports: Vec<u16>,
    /// The quorum ports, one for each address of the server.
    pub quorum_ports: Vec<u16>,
    /// Whether the server is an observer, which never votes.
    pub is_observer: bool,
    /// The text of the dynamic configuration; not shown by a read-only server.
    pub membership: Option<String>,
}

impl fmt::Display for DirectorySizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "datadir_size: {}", self.data)?;
        writeln!(f, "logdir_size: {}", self.log)
    }
}

impl fmt::Display for ConfResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "clientPort={}", self.client_port)?;
        writeln!(f, "secureClientPort={}", self.secure_client_port)?;
        writeln!(f, "dataDir={}", self.data_dir)?;
        writeln!(f, "dataDirSize={}", self.sizes.data)?;
        writeln!(f, "dataLogDir={}", self.data_log_dir)?;
        writeln!(f, "dataLogSize={}", self.sizes.log)?;
        writeln!(f, "tickTime={}", self.tick_time_ms)?;
        writeln!(f, "maxClientCnxns={}", self.max_client_connections)?;
        writeln!(f, "minSessionTimeout={}", self.min_session_timeout_ms)?;
        writeln!(f, "maxSessionTimeout={}", self.max_session_timeout_ms)?;
        writeln!(f, "clientPortListenBacklog={}", self.client_port_listen_backlog)?;
        writeln!(f, "serverId={}", self.server_id)?;
        self.member.as_ref().map_or(Ok(()), |member| member.fmt(f))
    }
}

impl fmt::Display for EnsembleConfLines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "initLimit={}", self.init_limit)?;
        writeln!(f, "syncLimit={}", self.sync_limit)?;
        // 3 means fast leader election, the only algorithm since ZooKeeper 3.5.
        writeln!(f, "electionAlg=3")?;
        writeln!(f, "electionPort={}", join_ports(&self.election_ports))?;
        writeln!(f, "quorumPort={}", join_ports(&self.quorum_ports))?;
        writeln!(f, "peerType={}", u8::from(self.is_observer))?;
        if let Some(membership) = &self.membership {
            write!(f, "membership: \n{membership}")?;
        }
        Ok(())
    }
}

fn join_ports(ports: &[u16]) -> String {
    ports.iter().map(u16::to_string).collect::<Vec<_>>().join("|")
}
