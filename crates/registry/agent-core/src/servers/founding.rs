//! Decides what a server without data does: found the ensemble, or become part of it.
//!
//! 1. One server, the *proposer*, writes lines for the founders, with the first id for itself.
//! 2. The other founders copy that proposal from it, and all start their empty members.
//! 3. Once they all run, the proposer permits its member to found the ensemble. Admission then
//!    checks again that they all run and are empty.
//!
//! Each step follows from what the servers report, so a crash only repeats it. A proposal that a
//! founder will never share is withdrawn, first by the proposer and then by the others.
//!
//! A server that copies the lines of an existing ensemble records that first. Its member is as
//! empty as a founder's, but it never counts as one, and has no vote until admission has confirmed
//! it.
//!
//! Invariant: no server proposes or permits while it knows of an ensemble, of a server that has had
//! data, or of an agent that may have an ensemble.

use super::facts::{KnownServer, MemberFacts, Observation, ServerFacts, find_leader};
use super::lines::{ServerLine, ServerLines};

/// What a server without a member does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FirstStep {
    /// Start with this proposal, which is new or the proposer's.
    Propose(ServerLines),
    /// Start with the lines of an ensemble, which list this server.
    Adopt(ServerLines),
    /// Ask this server to add this one.
    AskToJoin(String),
}

/// What a server with an empty member does while there is no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProposalStep {
    Keep,
    Permit,
    Withdraw,
}

/// `others` are the other servers that have responded. The error says what the server waits for.
pub(super) fn first_step(seen: &Observation, others: &[ServerFacts]) -> Result<FirstStep, String> {
    if let Some(leader) = find_leader(others) {
        let ask = FirstStep::AskToJoin(leader.name.clone());
        return Ok(lines_to_copy(leader, seen)?.map_or(ask, FirstStep::Adopt));
    }
    let members = others.iter().filter(|server| runs_ensemble_member(server));
    if let Some(newest) = members.max_by_key(|server| server.version()) {
        let step = lines_to_copy(newest, seen)?.map(FirstStep::Adopt);
        return step.ok_or_else(|| NO_LEADER.to_owned());
    }
    for proposer in others.iter().filter(|server| is_proposer(server)) {
        if let Some(lines) = lines_to_copy(proposer, seen)? {
            return Ok(FirstStep::Propose(lines));
        }
    }
    if others.iter().any(|server| server.lines.is_some()) {
        return Err(NO_LEADER.to_owned());
    }
    choose_founders(seen, others).map(FirstStep::Propose)
}

/// The error says what the server waits for.
pub(super) fn review_proposal(
    proposal: &ServerLines,
    seen: &Observation,
    others: &[ServerFacts],
) -> Result<ProposalStep, String> {
    let has_own_id = |member: &MemberFacts| Some(member.id) == seen.member_id && !member.is_empty;
    if others.iter().any(|server| server.member.as_ref().is_some_and(has_own_id)) {
        // The others might reach this empty member in place of the one with the data.
        return Ok(ProposalStep::Withdraw);
    }
    // A member that has not started yet may have data too.
    let may_have_data = |server: &ServerFacts| match &server.member {
        Some(member) => !member.is_empty,
        None => server.lines.is_some(),
    };
    if others.iter().any(may_have_data) {
        return Ok(ProposalStep::Keep);
    }
    require_no_silent_server(seen, others)?;
    others.iter().chain([&seen.own]).try_for_each(require_no_earlier_store)?;
    let shares_proposal = |line: &ServerLine| {
        let mut members = others.iter().filter_map(ServerFacts::running);
        members.any(|(member, lines)| member.id == line.id && lines.members == proposal.members)
    };
    let (proposer, founders) = proposal.members.split_first().expect("lines have a voter");
    if !is_proposer(&seen.own) {
        if shares_proposal(proposer) {
            return Ok(ProposalStep::Keep);
        }
        require_not_dead(proposer, &seen.servers)?;
        return Ok(ProposalStep::Withdraw);
    }
    let mut step = ProposalStep::Permit;
    for line in founders.iter().filter(|line| !shares_proposal(line)) {
        if !others.iter().any(|server| server.name == line.name && server.lines.is_none()) {
            return Ok(ProposalStep::Withdraw);
        }
        step = ProposalStep::Keep;
    }
    seen.other_store.clone().map_or(Ok(step), Err)
}

fn runs_ensemble_member(server: &ServerFacts) -> bool {
    server.member.as_ref().is_some_and(|member| !member.is_empty || server.old_data.is_some())
}

fn is_proposer(server: &ServerFacts) -> bool {
    let Some((member, lines)) = server.running() else { return false };
    lines.members.first().is_some_and(|line| line.id == member.id)
}

/// The lines of `source`, if one of them has this server's name.
fn lines_to_copy(source: &ServerFacts, seen: &Observation) -> Result<Option<ServerLines>, String> {
    let name = &seen.own.name;
    let Some(line) = source.lines.as_ref().and_then(|lines| lines.named(name)) else {
        return Ok(None);
    };
    if let Some(renamed) = line.other_holder(name, &seen.servers) {
        return Err(format!("the server {} has the data and the vote of this name", renamed.name));
    }
    Ok(source.lines.clone())
}

/// Fails unless every server has responded that runs or may have data.
fn require_no_silent_server(seen: &Observation, others: &[ServerFacts]) -> Result<(), String> {
    for KnownServer { name, is_alive, is_member, .. } in &seen.servers {
        if *name == seen.own.name || others.iter().any(|server| server.name == *name) {
            continue;
        }
        if *is_member {
            return Err(format!(
                "the server {name} has data, but does not respond: start it. If its data is lost, \
                 remove it with `quorate agent force-leave --prune`"
            ));
        }
        if *is_alive {
            return Err(format!("the server {name} does not respond"));
        }
    }
    if !seen.has_joined {
        return Err("this server has not joined its cluster yet".to_owned());
    }
    Ok(())
}

/// A dead proposer may have founded the ensemble, which then needs the votes of the other founders.
fn require_not_dead(proposer: &ServerLine, servers: &[KnownServer]) -> Result<(), String> {
    let name = &proposer.name;
    if servers.iter().any(|server| server.name == *name && !server.is_alive) {
        return Err(format!(
            "the server {name} has begun to found the ensemble: start it. If it is gone, remove it \
             with `quorate agent force-leave --prune`"
        ));
    }
    Ok(())
}

/// Fails if what this server knows shows that keys may exist already.
fn require_no_earlier_store(server: &ServerFacts) -> Result<(), String> {
    let name = &server.name;
    if let Some(directory) = &server.old_data {
        return Err(format!(
            "the server {name} has belonged to an ensemble: start that ensemble's servers. To found \
             an empty one instead, move {directory} out of the data directory, and restart {name}"
        ));
    }
    if let Some(agent) = &server.unreached_agent {
        return Err(format!(
            "the server {name} knows the agent {agent}, which may have an ensemble but has not been \
             reached yet: start it, or remove it with `quorate agent force-leave`"
        ));
    }
    Ok(())
}

fn choose_founders(seen: &Observation, others: &[ServerFacts]) -> Result<ServerLines, String> {
    let own = &seen.own;
    seen.other_store.clone().map_or(Ok(()), Err)?;
    require_no_silent_server(seen, others)?;
    let Some(expected) = own.expected else {
        return Err("no server has an ensemble, and this one has no bootstrap_expect".to_owned());
    };
    let mut founders = vec![own];
    for name in own.live_servers.iter().filter(|name| **name != own.name) {
        let server = others.iter().find(|server| server.name == *name);
        let server = server.ok_or_else(|| format!("the server {name} does not respond"))?;
        if server.expected.is_some_and(|other| other != expected) {
            return Err(format!("the server {name} has another bootstrap_expect"));
        }
        if server.live_servers != own.live_servers {
            return Err(format!("the server {name} has not found the same servers yet"));
        }
        founders.push(server);
    }
    if founders.len() < expected {
        return Err(format!("{} of {expected} expected servers have joined", founders.len()));
    }
    founders.iter().copied().try_for_each(require_no_earlier_store)?;
    // A server without `bootstrap_expect` never proposes, so it must not come first.
    founders.sort_by_key(|server| (server.expected.is_none(), &server.name));
    if founders[0].name != own.name {
        return Err(format!("the server {} founds the ensemble", founders[0].name));
    }
    let mut lines = ServerLines::default();
    for (id, founder) in (1..).zip(&founders[..expected]) {
        lines.members.push(ServerLine { id, name: founder.name.clone(), is_voter: true });
    }
    Ok(lines)
}

const NO_LEADER: &str = "the other servers have no leader that could add this one";
