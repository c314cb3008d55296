//! Finds the next safe step from an ensemble's present members to the wanted server lines.
//!
//! The step depends only on what the running members report, so a change can be interrupted at any
//! time, or given another goal. `quorate ensemble change` and the simulator's operator use it.
//!
//! The engines keep one history whatever the steps are (decision 30). Their order here keeps a
//! quorum, and causes as few elections as possible.
//!
//! | module | plans |
//! |---|---|
//! | `moves` | new addresses of members that keep their ids; these come first |
//! | `reconfiguration` | other ids and roles, with `reconfigEnabled` |
//! | `file_edits` | other ids and roles, without it |
//!
//! Each of them is a list of rules, and the first rule that applies gives the step. `server_lines`
//! compares and edits the lines, `spelling` keeps their spelling out of the plan, and `reloads`
//! says which members may reload at the same time.

mod file_edits;
mod moves;
mod reconfiguration;
mod reloads;
mod server_lines;
mod spelling;
#[cfg(test)]
mod tests;

pub use server_lines::{has_wildcard, is_elsewhere};

use server_lines::with_server;
use wire::quorum::{Membership, ServerSpec};

/// What a running member reports.
#[derive(Clone, Debug)]
pub struct RunningMember {
    /// Its `myid`.
    pub id: i64,
    /// The server lines of its own file.
    pub lines: Membership,
    /// Whether it has a leader and has caught up.
    pub is_ready: bool,
}

/// An ensemble that has a leader.
#[derive(Clone, Debug)]
pub struct EnsembleState {
    /// The members in force, as the leader reports them.
    pub members: Membership,
    /// The leader, which is among `running`.
    pub leader: i64,
    /// The servers that respond, including those that are not members.
    pub running: Vec<RunningMember>,
    /// The value of `reconfigEnabled`.
    pub is_dynamic: bool,
    /// Whether the engine is ZAB, where a server catches up before it is a member.
    pub is_zab: bool,
}

/// The next thing to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The wanted members are in force, and have caught up.
    Done,
    /// Wait until this member has caught up.
    AwaitMember(i64),
    /// Wait until the leader has put the lines of the files in force.
    AwaitLeader,
    /// Start this server with these lines.
    Start(i64, Membership),
    /// Write these lines into this member's file, and let it reload them. See also
    /// [`EnsembleState::simultaneous_reloads`] and [`EnsembleState::in_spelling_of`].
    Reload(i64, Membership),
    /// Stop this server, once the quorum does not need it.
    Stop(i64),
    /// Add or replace this line by a reconfiguration.
    Add(ServerSpec),
    /// Remove this member by a reconfiguration.
    Remove(i64),
}

impl EnsembleState {
    /// Replaces each wildcard in the members and in the leader's file with the host that the other
    /// members list. Otherwise a move of the leader would go unnoticed, and other hosts would get its
    /// wildcard.
    ///
    /// # Errors
    /// The id of a member whose host is unknown, or whose wildcard a reconfiguration would spread.
    pub fn resolve_wildcards(&mut self, wanted: &Membership) -> Result<(), i64> {
        let members = self.without_wildcards(&self.members, wanted)?;
        if !self.is_dynamic
            && let Some(leader) = self.running.iter().position(|member| member.id == self.leader)
        {
            let lines = self.without_wildcards(&self.running[leader].lines, wanted)?;
            self.running[leader].lines = lines;
        }
        self.members = members;
        Ok(())
    }

    /// The next step toward `wanted`. Neither membership may have groups.
    #[must_use]
    pub fn next_step(&self, wanted: &Membership) -> Step {
        if let Some(step) = self.next_move(wanted) {
            return step;
        }
        if self.is_dynamic {
            self.next_reconfiguration(wanted)
        } else {
            self.next_file_edit(wanted)
        }
    }

    fn without_wildcards(
        &self,
        lines: &Membership,
        wanted: &Membership,
    ) -> Result<Membership, i64> {
        let mut resolved = lines.clone();
        for server in lines.servers() {
            if !has_wildcard(server) {
                continue;
            }
            if self.is_dynamic {
                // A reconfiguration would send the wildcard to the other members.
                return Err(server.id());
            }
            let listed = self.line_with_host(server.id(), wanted).ok_or(server.id())?;
            resolved = with_server(&resolved, listed.clone().with_role(server.role()));
        }
        Ok(resolved)
    }

    /// A line that names this server's host, from the running members' files or else from `wanted`.
    fn line_with_host<'a>(&'a self, id: i64, wanted: &'a Membership) -> Option<&'a ServerSpec> {
        let mut candidates = Vec::new();
        for running in &self.running {
            if self.is_member(running.id) {
                candidates.extend(running.lines.server(id));
            }
        }
        candidates.extend(wanted.server(id));
        candidates.retain(|line| !has_wildcard(line));
        // While any member lists another host than the wanted one, the server may run there.
        let elsewhere = candidates.iter().find(|line| is_elsewhere(wanted, line));
        elsewhere.or(candidates.first()).copied()
    }

    /// The first of these servers that does not lead, or else the leader if it is among them.
    /// Handling the leader last causes at most one election.
    fn first_with_leader_last(&self, ids: impl IntoIterator<Item = i64>) -> Option<i64> {
        let mut leader = None;
        for id in ids {
            if id != self.leader {
                return Some(id);
            }
            leader = Some(id);
        }
        leader
    }

    /// The wanted lines of the servers that are members already.
    fn staying_servers<'w>(&self, wanted: &'w Membership) -> Vec<&'w ServerSpec> {
        wanted.servers().filter(|server| self.is_member(server.id())).collect()
    }

    fn is_member(&self, id: i64) -> bool {
        self.members.server(id).is_some()
    }

    fn is_running(&self, id: i64) -> bool {
        self.running_server(id).is_some()
    }

    fn is_ready(&self, id: i64) -> bool {
        self.running_server(id).is_some_and(|running| running.is_ready)
    }

    fn running_server(&self, id: i64) -> Option<&RunningMember> {
        self.running.iter().find(|running| running.id == id)
    }
}
