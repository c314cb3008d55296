//! A server's machine: its member's directory, and its process.

use agent_core::servers::{
    KnownServer, MemberFacts, MemberRole, Observation, ServerCommand, ServerFacts, ServerLine,
    ServerLines, ServerSupervisor,
};
use base::Time;
use std::collections::VecDeque;

#[derive(Default)]
pub(super) struct ServerHost {
    pub(super) name: String,
    pub(super) directory: MemberDirectory,
    /// Whether the data directory has a member that was removed.
    pub(super) has_old_data: bool,
    pub(super) process: Option<ServerProcess>,
    /// When a process starts, if there is none. `None` once the host is gone.
    pub(super) starts_at: Option<Time>,
    /// Only hosts on the same side of a partition reach each other.
    pub(super) is_on_far_side: bool,
    /// Until then gossip takes the host for dead, although it runs.
    pub(super) muted_until: Time,
}

/// The directory `server`.
#[derive(Default)]
pub(super) struct MemberDirectory {
    /// Tells this directory from others that have had the same id.
    pub(super) token: u64,
    pub(super) id: Option<i64>,
    pub(super) lines: Option<ServerLines>,
    pub(super) has_joined: bool,
    pub(super) is_permitted: bool,
    pub(super) has_identity: bool,
    /// Whether the member has ever caught up.
    pub(super) has_data: bool,
}

#[derive(Default)]
pub(super) struct ServerProcess {
    pub(super) supervisor: ServerSupervisor,
    pub(super) commands: VecDeque<ServerCommand>,
    /// The responses that have arrived for the supervisor.
    pub(super) reports: Option<Vec<ServerFacts>>,
    pub(super) next_step: Time,
    pub(super) paused_until: Time,
    /// The servers as this process sees them; empty until it has joined.
    pub(super) view: Vec<KnownServer>,
    pub(super) member: Option<ModelMember>,
    /// Whether the server has told the operator that only a restart helps.
    pub(super) stays_out: bool,
}

/// A member that runs.
#[derive(Default)]
pub(super) struct ModelMember {
    pub(super) role: MemberRole,
    /// How many more ticks the member keeps its role without contact to a quorum.
    pub(super) role_ticks: u64,
    pub(super) is_vote_suspended: bool,
}

impl ServerHost {
    /// The id in complete files.
    pub(super) fn member_id(&self) -> Option<i64> {
        self.directory.lines.as_ref().and(self.directory.id)
    }

    pub(super) fn member(&self) -> Option<&ModelMember> {
        self.process.as_ref()?.member.as_ref()
    }

    pub(super) fn member_mut(&mut self) -> Option<&mut ModelMember> {
        self.process.as_mut()?.member.as_mut()
    }

    pub(super) fn is_serving(&self) -> bool {
        self.member().is_some_and(|member| member.role != MemberRole::Waiting)
    }

    /// Whether the process runs, and is not paused.
    pub(super) fn is_active(&self, now: Time) -> bool {
        self.process.as_ref().is_some_and(|process| process.paused_until <= now)
    }

    pub(super) fn view(&self) -> &[KnownServer] {
        self.process.as_ref().map_or(&[], |process| &process.view)
    }

    /// The host at which this one looks for a member.
    pub(super) fn host_of(&self, line: &ServerLine) -> Option<usize> {
        let namesake = self.view().iter().find(|server| server.name == line.name);
        line.holder(self.view()).or(namesake).map(host_at)
    }

    pub(super) fn facts(&self, settings: &ServerSettings) -> ServerFacts {
        let directory = &self.directory;
        let mut lines = directory.lines.clone();
        if self.member().is_none()
            && let Some(lines) = &mut lines
        {
            lines.version = 0;
        }
        let live_servers = self.view().iter().filter(|server| server.is_alive);
        ServerFacts {
            name: self.name.clone(),
            expected: Some(settings.expected),
            min_quorum: settings.min_quorum,
            keeps_dead_servers: settings.keeps_dead_servers,
            live_servers: live_servers.map(|server| server.name.clone()).collect(),
            lines,
            member: self.member().map(|member| self.member_facts(member)),
            old_data: (self.has_old_data || directory.has_joined).then(String::new),
            unreached_agent: None,
        }
    }

    fn member_facts(&self, member: &ModelMember) -> MemberFacts {
        MemberFacts {
            id: self.member_id().expect("a member starts from complete files"),
            identity: self.directory.has_identity.then(String::new),
            is_empty: !self.directory.has_identity,
            role: member.role.clone(),
            is_vote_suspended: member.is_vote_suspended,
        }
    }

    pub(super) fn observe(&self, settings: &ServerSettings) -> Observation {
        let has_joined = !self.view().is_empty();
        Observation {
            own: self.facts(settings),
            member_id: self.member_id(),
            is_started: self.member().is_some(),
            servers: self.view().to_vec(),
            has_met_cluster: has_joined,
            has_joined,
            is_name_taken: false,
            other_store: None,
        }
    }
}

/// The configuration of all servers.
#[derive(Clone, Copy, Debug)]
pub(super) struct ServerSettings {
    pub(super) expected: usize,
    pub(super) min_quorum: usize,
    pub(super) keeps_dead_servers: bool,
}

impl ServerSettings {
    /// How many voters in sync make a dead one dispensable.
    pub(super) fn voters_min(&self) -> usize {
        self.expected.max(self.min_quorum).max(3)
    }
}

/// A host's port is its number.
pub(super) fn host_at(server: &KnownServer) -> usize {
    server.address.port().into()
}
