//! The members of the servers' ensemble, and the servers that run them.
//!
//! A server is its data directory, which has the member's id. Each server advertises that id, so
//! the others reach a renamed server without a quorum.

use super::facts::KnownServer;

/// A member of the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerLine {
    /// The id in the member's data directory.
    pub id: i64,
    /// The last name under which its server has served.
    pub name: String,
    /// Whether it votes. A new member is an observer until it has caught up.
    pub is_voter: bool,
}

/// All members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerLines {
    /// Grows with each change. It is 0 for the founders, and for lines that were read from a file.
    pub version: i64,
    /// In the order of their ids.
    pub members: Vec<ServerLine>,
}

impl ServerLine {
    /// The live server at which this member is reached.
    #[must_use]
    pub fn holder<'s>(&self, servers: &'s [KnownServer]) -> Option<&'s KnownServer> {
        let holders = servers.iter().filter(|server| self.is_held_by(server));
        holders.min_by_key(|server| server.name != self.name)
    }

    /// A live server that has this member, and not this name.
    pub(super) fn other_holder<'s>(
        &self,
        name: &str,
        servers: &'s [KnownServer],
    ) -> Option<&'s KnownServer> {
        servers.iter().find(|server| self.is_held_by(server) && server.name != name)
    }

    /// Whether a live server has this member, or may take it over with an empty disk.
    pub(super) fn has_live_server(&self, servers: &[KnownServer]) -> bool {
        let is_namesake = |server: &KnownServer| server.is_alive && server.name == self.name;
        servers.iter().any(|server| self.is_held_by(server) || is_namesake(server))
    }

    fn is_held_by(&self, server: &KnownServer) -> bool {
        let has_member = match server.member_id {
            Some(advertised) => advertised == self.id,
            // Release 1.2 advertises no id, and never runs under another name.
            None => server.is_member && server.name == self.name,
        };
        server.is_alive && has_member
    }
}

impl ServerLines {
    /// The member with this id.
    #[must_use]
    pub fn with_id(&self, id: i64) -> Option<&ServerLine> {
        self.members.iter().find(|line| line.id == id)
    }

    /// The member with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&ServerLine> {
        self.members.iter().find(|line| line.name == name)
    }

    /// The members that vote.
    pub fn voters(&self) -> impl Iterator<Item = &ServerLine> {
        self.members.iter().filter(|line| line.is_voter)
    }

    /// Whether the member with this id exists, and votes.
    #[must_use]
    pub fn is_voter(&self, id: i64) -> bool {
        self.with_id(id).is_some_and(|line| line.is_voter)
    }
}
