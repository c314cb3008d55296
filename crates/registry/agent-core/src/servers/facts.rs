//! What a server knows when it decides: about itself, from gossip, and from the other servers.

use super::lines::ServerLines;
use std::net::SocketAddr;

/// What a server sees without asking another one.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// What it would say about itself.
    pub own: ServerFacts,
    /// The id of the member in its files, if they are complete.
    pub member_id: Option<i64>,
    /// Whether this process has started that member.
    pub is_started: bool,
    /// The servers that gossip lists, by name. This one is among them.
    pub servers: Vec<KnownServer>,
    /// Whether it knows another agent, or was told to join none.
    pub has_met_cluster: bool,
    /// Whether it also has the cluster's catalog.
    pub has_joined: bool,
    /// Whether another agent runs under its name.
    pub is_name_taken: bool,
    /// Set if an agent may keep keys in another store. It has the advice for the operator.
    pub other_store: Option<String>,
}

/// What a server says about itself.
#[derive(Clone, Debug, Default)]
pub struct ServerFacts {
    /// Its node name.
    pub name: String,
    /// Its `bootstrap_expect`.
    pub expected: Option<usize>,
    /// Its `autopilot.min_quorum`, or 0.
    pub min_quorum: usize,
    /// Whether it has `autopilot.cleanup_dead_servers = false`.
    pub keeps_dead_servers: bool,
    /// The names of the live servers that it knows.
    pub live_servers: Vec<String>,
    /// The lines of its member, if it has one.
    pub lines: Option<ServerLines>,
    /// Its member, if that runs.
    pub member: Option<MemberFacts>,
    /// A directory which shows that it has joined an ensemble, or has left one.
    pub old_data: Option<String>,
    /// While it has no member: an agent that is in its catalog, but that gossip has not found.
    pub unreached_agent: Option<String>,
}

/// A member that runs.
#[derive(Clone, Debug, Default)]
pub struct MemberFacts {
    /// The id of its line.
    pub id: i64,
    /// The identity of its ensemble, once it has met that.
    pub identity: Option<String>,
    /// Whether it has neither an identity nor data.
    pub is_empty: bool,
    /// Its part in the ensemble.
    pub role: MemberRole,
    /// Whether its vote does not count until a quorum has readmitted it.
    pub is_vote_suspended: bool,
}

/// A member's part in the ensemble, as the member sees it. A leader may have been deposed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum MemberRole {
    /// It has no leader, or is catching up.
    #[default]
    Waiting,
    /// It has caught up with a leader.
    Following,
    /// It leads. The members with these ids respond, have caught up, and have been readmitted.
    Leading(Vec<i64>),
}

/// A server as gossip lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownServer {
    /// Its node name.
    pub name: String,
    /// Its gossip port, at which it serves other agents.
    pub address: SocketAddr,
    /// The port of its member.
    pub raft_port: u16,
    /// Whether gossip has not declared it dead.
    pub is_alive: bool,
    /// Whether it may have the data of an ensemble.
    pub is_member: bool,
    /// The id of the member in its data directory.
    pub member_id: Option<i64>,
    /// The identity of its ensemble, while it serves keys from it.
    pub serves_in: Option<String>,
}

/// What a server advertises. The others see it as a [`KnownServer`], also after the server's death.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerTags {
    /// See [`KnownServer::is_member`].
    pub is_member: bool,
    /// See [`KnownServer::member_id`].
    pub member_id: Option<i64>,
    /// See [`KnownServer::serves_in`].
    pub serves_in: Option<String>,
}

impl ServerFacts {
    /// Its member and that member's lines, if the member runs.
    pub(super) fn running(&self) -> Option<(&MemberFacts, &ServerLines)> {
        self.member.as_ref().zip(self.lines.as_ref())
    }

    /// The version of its lines.
    pub(super) fn version(&self) -> i64 {
        self.lines.as_ref().map_or(0, |lines| lines.version)
    }

    /// The id of its member, if that serves and its vote counts.
    pub(super) fn id_in_sync(&self) -> Option<i64> {
        let member = self.member.as_ref()?;
        if member.is_serving() && !member.is_vote_suspended { Some(member.id) } else { None }
    }
}

impl MemberFacts {
    pub(super) fn is_serving(&self) -> bool {
        self.role != MemberRole::Waiting
    }

    pub(super) fn is_leader(&self) -> bool {
        matches!(self.role, MemberRole::Leading(_))
    }
}

/// The leader among these servers. If several claim to lead, the one with the latest lines.
pub(super) fn find_leader(servers: &[ServerFacts]) -> Option<&ServerFacts> {
    let leads = |server: &&ServerFacts| server.running().is_some_and(|(it, _)| it.is_leader());
    servers.iter().filter(leads).max_by_key(|server| server.version())
}
