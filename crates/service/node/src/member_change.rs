//! Finds the next safe step from an ensemble's present members to the wanted server lines.
//!
//! The step depends only on what the running members report, so a change can be interrupted at any
//! time, or given another goal. `quorate ensemble change` and the simulator's operator use it.
//!
//! The engines keep one history whatever the steps are (decision 30). Their order here keeps a
//! quorum, and causes as few elections as possible.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use wire::quorum::{Membership, PeerAddress, PeerType, ServerSpec};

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
    /// Write these lines into this member's file, and let it reload them.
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
        let resolve = |all: &Membership| {
            all.servers().filter(|it| has_wildcard(it)).try_fold(all.clone(), |all, vague| {
                let id = vague.id();
                let files = self.running.iter().filter(|it| self.members.server(it.id).is_some());
                let listed =
                    files.map(|it| &it.lines).chain([wanted]).filter_map(|it| it.server(id));
                // While any member lists another host than the wanted one, it may run there.
                let found = listed
                    .filter(|it| !has_wildcard(it))
                    .min_by_key(|it| !is_elsewhere(wanted, it));
                let found = found.filter(|_| !self.is_dynamic).ok_or(id)?;
                Ok::<_, i64>(with_server(&all, with_role(found, vague.role())))
            })
        };
        let members = resolve(&self.members)?;
        if !self.is_dynamic
            && let Some(at) = self.running.iter().position(|it| it.id == self.leader)
        {
            self.running[at].lines = resolve(&self.running[at].lines)?;
        }
        self.members = members;
        Ok(())
    }

    /// The next step toward `wanted`. Neither membership may have groups.
    #[must_use]
    pub fn next_step(&self, wanted: &Membership) -> Step {
        let step = self.move_a_member(wanted).or_else(|| match self.is_dynamic {
            true => self.reconfigure(wanted),
            false => self.edit_files(&self.next_lines(wanted)),
        });
        step.unwrap_or(Step::Done)
    }

    /// Members that keep their ids and change their addresses come first, one at a time.
    fn move_a_member(&self, wanted: &Membership) -> Option<Step> {
        let staying = || wanted.servers().filter(|it| self.members.server(it.id()).is_some());
        let is_known = |server: &ServerSpec| {
            let leader = self.member(self.leader).filter(|_| !self.is_dynamic);
            let files = leader.map(|it| &it.lines).filter(|it| it.server(server.id()).is_some());
            !is_elsewhere(files.unwrap_or(&self.members), server)
        };
        let runs_elsewhere = |server: &ServerSpec| {
            let is_old = |it: &RunningMember| {
                // The ports of a wildcard address do not show on which host a member runs.
                let is_vague = it.lines.server(it.id).is_some_and(has_wildcard);
                is_elsewhere(&it.lines, server) || is_vague && !is_known(server)
            };
            self.running.iter().any(|it| it.id == server.id() && is_old(it))
        };
        let present = || {
            lines(self.members.servers().map(|it| {
                let known = wanted.server(it.id()).filter(|it| is_known(it));
                with_role(known.unwrap_or(it), it.role())
            }))
        };
        if let Some(moved) = staying().find(|it| !is_known(it) && !runs_elsewhere(it)) {
            let moved = with_role(moved, self.members.server(moved.id())?.role());
            if self.is_dynamic {
                return Some(Step::Add(moved));
            }
            return self.reload(&with_server(&present(), moved), |_| true);
        }
        if let Some(down) = staying().find(|it| self.member(it.id()).is_none()) {
            return Some(Step::Start(down.id(), present()));
        }
        let next =
            staying().filter(|it| runs_elsewhere(it)).min_by_key(|it| it.id() == self.leader)?;
        let others = staying().map(ServerSpec::id).filter(|id| *id != next.id());
        self.await_members(others).or(Some(Step::Stop(next.id())))
    }

    /// The lines that the files get next. If the staying voters are no quorum, the leaving ones must
    /// take part: they first admit the new members, and then become observers.
    fn next_lines(&self, wanted: &Membership) -> Membership {
        let stays = |id| wanted.is_voter(id) && self.member(id).is_some();
        if self.members.is_quorum_where(stays) {
            return wanted.clone();
        }
        let adds_voters = wanted.voters().any(|id| !self.members.is_voter(id));
        let role = if adds_voters { PeerType::Participant } else { PeerType::Observer };
        let leaving = self.members.servers().filter(|it| {
            self.members.is_voter(it.id())
                && !wanted.is_voter(it.id())
                && self.member(it.id()).is_some()
        });
        leaving.fold(wanted.clone(), |all, server| with_server(&all, with_role(server, role)))
    }

    /// The leader reloads last. With ZAB, that is the one election of the change.
    fn edit_files(&self, next: &Membership) -> Option<Step> {
        let ids = || next.servers().map(ServerSpec::id);
        if let Some(id) = ids().find(|id| self.member(*id).is_none()) {
            return Some(Step::Start(id, next.clone()));
        }
        let stop = || {
            let leaving =
                self.running.iter().map(|it| it.id).filter(|id| next.server(*id).is_none());
            leaving.min_by_key(|id| *id == self.leader).map(Step::Stop)
        };
        let is_in_force = self.members.voters().eq(next.voters())
            && self.members.observers().eq(next.observers());
        // Until a single ZAB voter lists others, it does not tell them that it leads. Nor can a
        // new member follow a leader that its file lacks.
        let can_join_early =
            self.is_zab && next.server(self.leader).is_some() && self.members.voters().count() > 1;
        self.reload(next, |id| id != self.leader)
            .or_else(|| {
                self.await_members(ids().filter(|id| can_join_early || self.members.is_voter(*id)))
            })
            .or_else(stop)
            .or_else(|| self.reload(next, |_| true))
            .or_else(|| self.await_members(ids()))
            .or((!is_in_force).then_some(Step::AwaitLeader))
    }

    fn reload(&self, next: &Membership, is_due: impl Fn(i64) -> bool) -> Option<Step> {
        let outdated = self.running.iter().filter(|it| {
            is_due(it.id) && next.server(it.id).is_some() && !has_same_lines(&it.lines, next)
        });
        Some(Step::Reload(outdated.min_by_key(|it| it.id == self.leader)?.id, next.clone()))
    }

    /// One vote at a time. Dead voters leave first, so that they do not raise the size of a quorum.
    /// Running ones leave last, and the leader after all others.
    fn reconfigure(&self, wanted: &Membership) -> Option<Step> {
        let leaving =
            || self.members.servers().map(ServerSpec::id).filter(|id| wanted.server(*id).is_none());
        let present = || lines(self.members.servers().cloned());
        let new = wanted.servers().find(|it| self.members.server(it.id()).is_none());
        if let Some(server) = new.filter(|it| self.member(it.id()).is_none()) {
            return Some(Step::Start(server.id(), with_server(&present(), server.clone())));
        }
        if let Some(dead) = leaving().find(|id| self.member(*id).is_none()) {
            return Some(Step::Remove(dead));
        }
        let staying =
            wanted.servers().map(ServerSpec::id).filter(|id| self.members.server(*id).is_some());
        if let Some(wait) = self.await_members(staying) {
            return Some(wait);
        }
        if let Some(promoted) = self.members.observers().find(|id| wanted.is_voter(*id)) {
            return Some(Step::Add(wanted.server(promoted)?.clone()));
        }
        match new {
            Some(server) if self.is_zab => {
                self.await_members([server.id()]).or(Some(Step::Add(server.clone())))
            }
            Some(server) => Some(Step::Add(with_role(server, PeerType::Observer))),
            None => {
                let demoted = self.members.voters().filter(|id| !wanted.is_voter(*id));
                let id = leaving().chain(demoted).min_by_key(|id| *id == self.leader)?;
                Some(wanted.server(id).cloned().map_or(Step::Remove(id), Step::Add))
            }
        }
    }

    fn await_members(&self, ids: impl IntoIterator<Item = i64>) -> Option<Step> {
        ids.into_iter()
            .find(|id| !self.member(*id).is_some_and(|it| it.is_ready))
            .map(Step::AwaitMember)
    }

    fn member(&self, id: i64) -> Option<&RunningMember> {
        self.running.iter().find(|it| it.id == id)
    }
}

fn has_same_lines(file: &Membership, wanted: &Membership) -> bool {
    file.voters().eq(wanted.voters())
        && file.observers().eq(wanted.observers())
        && !wanted.servers().any(|server| is_elsewhere(file, server))
}

/// Whether `lines` give this server another address. A member may list itself with a wildcard, and
/// the client port may be a separate setting.
#[must_use]
pub fn is_elsewhere(lines: &Membership, server: &ServerSpec) -> bool {
    let Some(listed) = lines.server(server.id()) else { return false };
    let place = |it: &PeerAddress| {
        let host = Some(it.host.to_ascii_lowercase()).filter(|_| !has_wildcard(listed));
        // The log of Raft, Paxos and Totem has no election ports.
        let has_election_port = listed.addresses().iter().all(|it| it.election_port != 0);
        (host, it.quorum_port, has_election_port.then_some(it.election_port))
    };
    let places = |it: &ServerSpec| it.addresses().iter().map(place).collect::<BTreeSet<_>>();
    places(listed) != places(server)
        || listed.client().zip(server.client()).is_some_and(|(one, other)| one != other)
}

/// Whether a server's line has a wildcard in place of its host.
#[must_use]
pub fn has_wildcard(server: &ServerSpec) -> bool {
    server.addresses().iter().any(|it| it.quorum().is_wildcard())
}

fn with_role(server: &ServerSpec, role: PeerType) -> ServerSpec {
    let text = server.to_string();
    let (peers, clients) = text.split_at(text.find(';').unwrap_or(text.len()));
    let text = format!("{}{}{clients}", peers.trim_end_matches(server.role().name()), role.name());
    let rules = wire::quorum::MembershipRules { multi_address: true, standalone: false };
    ServerSpec::parse(server.id(), &text, &rules).expect("only the role has changed")
}

fn with_server(all: &Membership, server: ServerSpec) -> Membership {
    let id = server.id();
    lines(all.servers().filter(|it| it.id() != id).cloned().chain([server]))
}

fn lines(servers: impl Iterator<Item = ServerSpec>) -> Membership {
    let text = String::from_iter(servers.map(|it| format!("server.{}={it}\n", it.id())));
    Membership::of_text(text.as_bytes(), true).expect("the lines are valid, and include a voter")
}
