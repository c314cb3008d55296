//! The rounds of a server: which decision is due, and the commands that follow from it.
//!
//! In: what the server observes, and what the others report. Out: commands, of which each changes
//! at most one file or directory. Their order makes a crash between any two harmless.

use super::changes::MemberChange;
use super::cleanup::DeadServers;
use super::facts::{MemberFacts, Observation, ServerFacts, ServerTags, find_leader};
use super::founding::{FirstStep, ProposalStep, first_step, review_proposal};
use super::lines::ServerLines;
use super::renaming::{has_lost_member, reason_to_stay_out, reason_to_wait};
use base::Time;
use std::time::Duration;

/// Decides what one process of a server does with its member.
#[derive(Clone, Debug, Default)]
pub struct ServerSupervisor {
    tags: ServerTags,
    /// When the member was started.
    started_at: Time,
    /// When the other servers were last asked on behalf of a member that runs.
    asked_at: Time,
    /// Whether another server has run the member in the files since this process started.
    is_copy: bool,
    is_permitted: bool,
    dead_servers: DeadServers,
}

/// What the host of a [`ServerSupervisor`] must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerCommand {
    /// Ask the other live servers for their facts, and call [`ServerSupervisor::handle_reports`].
    /// It is the last command of its call.
    AskServers,
    /// Ask the server with this name to make a [`MemberChange::Add`] for this one.
    AskToJoin(String),
    /// Try this change through the own member. A later round repeats it if it fails.
    Change(MemberChange),
    /// Replace this server's tags in gossip.
    Advertise(ServerTags),
    /// Record in the member's directory that an ensemble exists: see [`ServerFacts::old_data`].
    RecordEnsemble,
    /// Write the member's id.
    WriteMemberId(i64),
    /// Write the lines of the member with this id. From then on the server has a member.
    WriteLines(i64, ServerLines),
    /// Permit the member to found an ensemble.
    PermitFounding,
    /// Start the member in the files.
    StartMember,
    /// Stop the member, if it runs.
    StopMember,
    /// Rename the member's directory. From then on the server has no member.
    SetAside(AsideReason),
    /// Tell the operator and the clients why no member runs.
    Wait(String),
    /// The same, but only a restart by the operator ends the wait.
    StayOut(String),
    /// Tell the operator why the member, which runs and is empty, has no ensemble.
    ReportNoEnsemble(String),
    /// Tell the operator that the leader with this name belongs to another ensemble.
    ReportOtherEnsemble(String),
}

/// Why a server gives up its member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AsideReason {
    /// The ensemble does without it. The directory becomes [`ServerFacts::old_data`].
    Removed,
    /// It was empty, and meant for an ensemble that was not founded.
    Withdrawn,
}

impl ServerSupervisor {
    /// The supervisor of a new process, whose files have the member with this id, or none.
    #[must_use]
    pub fn recover(member_id: Option<i64>) -> ServerSupervisor {
        let tags = ServerTags { is_member: member_id.is_some(), member_id, serves_in: None };
        ServerSupervisor { tags, ..ServerSupervisor::default() }
    }

    /// What the server advertises.
    #[must_use]
    pub fn tags(&self) -> &ServerTags {
        &self.tags
    }

    /// Starts a round. The list of servers may lag behind gossip.
    pub fn begin_round(&mut self, now: Time, seen: &Observation, out: &mut Vec<ServerCommand>) {
        self.dead_servers.observe(now, seen);
        match seen.member_id {
            None if seen.is_name_taken => {
                out.push(ServerCommand::Wait("another agent has this name".to_owned()));
            }
            None => out.push(ServerCommand::AskServers),
            Some(_) if seen.is_started => self.watch_member(now, &seen.own, out),
            Some(_) if self.is_copy => {}
            Some(id) if has_own_name(&seen.own, id) => self.start_member(now, out),
            Some(_) => out.push(ServerCommand::AskServers),
        }
    }

    /// Continues a round with the facts of the other servers that have responded. `seen` must be
    /// made after their responses, and have all servers that gossip lists at that moment.
    pub fn handle_reports(
        &mut self,
        now: Time,
        seen: &Observation,
        others: &[ServerFacts],
        out: &mut Vec<ServerCommand>,
    ) {
        self.dead_servers.observe(now, seen);
        match seen.member_id {
            None => self.take_first_step(now, seen, others, out),
            Some(_) if seen.is_started => self.review_running_member(now, seen, others, out),
            Some(id) => self.review_stored_member(now, id, seen, others, out),
        }
    }

    fn take_first_step(
        &mut self,
        now: Time,
        seen: &Observation,
        others: &[ServerFacts],
        out: &mut Vec<ServerCommand>,
    ) {
        let (lines, is_member) = match first_step(seen, others) {
            Ok(FirstStep::Propose(lines)) => (lines, false),
            Ok(FirstStep::Adopt(lines)) => {
                out.push(ServerCommand::RecordEnsemble);
                (lines, true)
            }
            Ok(FirstStep::AskToJoin(leader)) => return out.push(ServerCommand::AskToJoin(leader)),
            Err(why) => return out.push(ServerCommand::Wait(why)),
        };
        let id = lines.named(&seen.own.name).expect("the lines list this server").id;
        out.push(ServerCommand::WriteMemberId(id));
        out.push(ServerCommand::WriteLines(id, lines));
        self.advertise(ServerTags { is_member, member_id: Some(id), serves_in: None }, out);
        self.start_member(now, out);
    }

    /// Decides about a member whose line has another name, or which has learned of its removal.
    fn review_stored_member(
        &mut self,
        now: Time,
        id: i64,
        seen: &Observation,
        others: &[ServerFacts],
        out: &mut Vec<ServerCommand>,
    ) {
        let Some(line) = seen.own.lines.as_ref().and_then(|lines| lines.with_id(id)) else {
            if find_leader(others).is_some() {
                return self.set_aside(AsideReason::Removed, out);
            }
            let why = "it has been removed, and keeps its data until a leader can add it again";
            return out.push(ServerCommand::Wait(why.to_owned()));
        };
        let Some(why) = reason_to_wait(line, seen, others) else {
            return self.start_member(now, out);
        };
        if let Some(why) = reason_to_stay_out(id, others) {
            self.is_copy = true;
            return out.push(ServerCommand::StayOut(why));
        }
        out.push(ServerCommand::Wait(why));
    }

    fn watch_member(&mut self, now: Time, own: &ServerFacts, out: &mut Vec<ServerCommand>) {
        let Some(member) = &own.member else { return };
        let mut tags = ServerTags { serves_in: None, ..self.tags.clone() };
        tags.is_member |= !member.is_empty;
        if member.is_serving() {
            tags.serves_in.clone_from(&member.identity);
        }
        self.advertise(tags, out);
        let is_active_voter = is_active_voter(own, member);
        if member.is_serving() && !is_active_voter {
            let (id, name) = (member.id, own.name.clone());
            out.push(ServerCommand::Change(MemberChange::Claim { id, name }));
        }
        let is_founder = member.is_empty && own.old_data.is_none();
        let may_clean_up = member.is_leader()
            && !own.keeps_dead_servers
            && self.dead_servers.overdue(now).next().is_some();
        let is_due = now.since(self.asked_at) >= ASK_INTERVAL;
        if is_founder || (is_due && (may_clean_up || !is_active_voter)) {
            self.asked_at = now;
            out.push(ServerCommand::AskServers);
        }
    }

    fn review_running_member(
        &mut self,
        now: Time,
        seen: &Observation,
        others: &[ServerFacts],
        out: &mut Vec<ServerCommand>,
    ) {
        let Some((member, lines)) = seen.own.running() else { return };
        if is_active_voter(&seen.own, member) {
            let removal = self.dead_servers.choose_removal(now, &seen.own, others);
            out.extend(removal.map(ServerCommand::Change));
        } else if let Some(leader) = find_leader(others) {
            self.compare_with_leader(now, &seen.own, leader, others, out);
        } else if member.is_empty {
            match review_proposal(lines, seen, others) {
                Ok(ProposalStep::Keep) => {}
                Ok(ProposalStep::Permit) => self.permit_founding(out),
                Ok(ProposalStep::Withdraw) if seen.own.old_data.is_some() => {
                    self.set_aside(AsideReason::Removed, out);
                }
                Ok(ProposalStep::Withdraw) => self.set_aside(AsideReason::Withdrawn, out),
                Err(why) => out.push(ServerCommand::ReportNoEnsemble(why)),
            }
        }
    }

    /// Gives up a member that was removed or replaced while it was away.
    fn compare_with_leader(
        &mut self,
        now: Time,
        own: &ServerFacts,
        leader: &ServerFacts,
        others: &[ServerFacts],
        out: &mut Vec<ServerCommand>,
    ) {
        let Some((member, lines)) = own.running() else { return };
        let Some((leading, leaders_lines)) = leader.running() else { return };
        if member.identity.is_some() && member.identity != leading.identity {
            return out.push(ServerCommand::ReportOtherEnsemble(leader.name.clone()));
        }
        if leaders_lines.version < lines.version {
            // That leader has been deposed, and may never have learned of this member.
            return;
        }
        // An empty member joins only the members that its own lines name, which may all be gone.
        let is_stranded = member.is_empty
            && lines.members != leaders_lines.members
            && now.since(self.started_at) >= ASK_INTERVAL;
        if is_stranded || has_lost_member(member.id, leaders_lines, others) {
            self.set_aside(AsideReason::Removed, out);
        }
    }

    fn start_member(&mut self, now: Time, out: &mut Vec<ServerCommand>) {
        self.started_at = now;
        self.asked_at = now;
        out.push(ServerCommand::StartMember);
    }

    fn permit_founding(&mut self, out: &mut Vec<ServerCommand>) {
        if self.is_permitted {
            return;
        }
        self.is_permitted = true;
        // If this server dies now, the others must assume that it has founded the ensemble.
        self.advertise(ServerTags { is_member: true, ..self.tags.clone() }, out);
        out.push(ServerCommand::PermitFounding);
    }

    fn set_aside(&mut self, reason: AsideReason, out: &mut Vec<ServerCommand>) {
        *self = ServerSupervisor::default();
        out.push(ServerCommand::StopMember);
        out.push(ServerCommand::SetAside(reason));
        out.push(ServerCommand::Advertise(ServerTags::default()));
    }

    fn advertise(&mut self, tags: ServerTags, out: &mut Vec<ServerCommand>) {
        if tags != self.tags {
            self.tags = tags.clone();
            out.push(ServerCommand::Advertise(tags));
        }
    }
}

/// Whether the member serves, with a vote and under its server's name.
fn is_active_voter(own: &ServerFacts, member: &MemberFacts) -> bool {
    let is_voter = own.lines.as_ref().is_some_and(|lines| lines.is_voter(member.id));
    member.is_serving() && is_voter && has_own_name(own, member.id)
}

fn has_own_name(own: &ServerFacts, id: i64) -> bool {
    let line = own.lines.as_ref().and_then(|lines| lines.with_id(id));
    line.is_some_and(|line| line.name == own.name)
}

/// The pause between two rounds.
pub const ROUND_INTERVAL: Duration = Duration::from_millis(250);
/// How often a member asks the others while it is no active voter, or while it leads a dead one.
const ASK_INTERVAL: Duration = Duration::from_secs(5);
