//! Decides what a server without a member does: found the ensemble, or become part of it.
//!
//! One server proposes the founders, and only it permits its member to found an ensemble. Admission
//! then requires that all founders run and are empty. Every other server copies lines that list it,
//! which gives it no vote until admission has confirmed that.
//!
//! Invariant: no server proposes while it knows of an ensemble, of a server that has had data, or
//! of an agent that may have an ensemble.

use super::files::{find_server, server_line};
use super::renaming::other_holder;
use super::requests::ServerReport;
use crate::store::cluster_view::ClusterView;
use wire::quorum::{Membership, PeerType};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FirstStep {
    /// Start with these lines, and permit the founding.
    Found(Membership),
    /// Start with these lines, which list this server.
    Adopt(Membership),
    /// Ask this server to add this one.
    AskToJoin(String),
    Wait(String),
}

/// `others` has the reports of the other servers that have responded.
pub(super) fn first_step(
    own: &ServerReport,
    others: &[ServerReport],
    view: &ClusterView,
) -> FirstStep {
    if let Some(leader) = others.iter().find(|report| report.is_leader()) {
        let step = leader.membership().and_then(|it| take_own_line(&own.name, it, view));
        return step.unwrap_or_else(|| FirstStep::AskToJoin(leader.name.clone()));
    }
    let newest = others.iter().filter_map(ServerReport::membership).max_by_key(Membership::version);
    if let Some(membership) = newest {
        if let Some(step) = take_own_line(&own.name, membership, view) {
            return step;
        }
        return FirstStep::Wait(
            "the other servers have no leader that could add this one".to_owned(),
        );
    }
    match choose_founders(own, others, view) {
        Ok(membership) => FirstStep::Found(membership),
        Err(why) => FirstStep::Wait(why),
    }
}

/// `None` if no line has this name.
fn take_own_line(name: &str, membership: Membership, view: &ClusterView) -> Option<FirstStep> {
    if let Some(renamed) = other_holder(find_server(&membership, name)?, name, view) {
        let why = format!("the server {} has the data and the vote of this name", renamed.name);
        return Some(FirstStep::Wait(why));
    }
    Some(FirstStep::Adopt(membership))
}

/// Fails if what this server knows shows that keys may exist already.
fn require_no_earlier_store(report: &ServerReport) -> Result<(), String> {
    let name = &report.name;
    if let Some(directory) = &report.old_data {
        return Err(format!(
            "the server {name} has belonged to an ensemble: start that ensemble's servers. To found \
             an empty one instead, move {directory} out of the data directory, and restart {name}"
        ));
    }
    if let Some(agent) = &report.unreached_agent {
        return Err(format!(
            "the server {name} knows the agent {agent}, which may have an ensemble but has not been \
             reached yet: start it, or remove it with `quorate agent force-leave`"
        ));
    }
    Ok(())
}

fn choose_founders(
    own: &ServerReport,
    others: &[ServerReport],
    view: &ClusterView,
) -> Result<Membership, String> {
    if let Some(member) = view.servers.iter().find(|it| it.is_member && it.name != own.name) {
        return Err(format!(
            "the server {} has data, but does not respond: start it. If its data is lost, remove it \
             with `quorate agent force-leave --prune`",
            member.name
        ));
    }
    view.require_supported_agents()?;
    if let Some(agent) = &view.agent_with_other_store {
        return Err(format!(
            "the agent {agent} has an ensemble of its own. Servers start without its keys and \
             tokens: save those, then restart it without --ensemble, or remove it with \
             `quorate agent force-leave`"
        ));
    }
    let Some(expected) = own.expected else {
        return Err("no server has an ensemble, and this one has no bootstrap_expect".to_owned());
    };
    let mut founders = vec![own];
    for name in own.live_servers.iter().filter(|name| **name != own.name) {
        let report = others.iter().find(|report| report.name == *name);
        let report = report.ok_or_else(|| format!("the server {name} does not respond"))?;
        if report.expected.is_some_and(|other| other != expected) {
            return Err(format!("the server {name} has another bootstrap_expect"));
        }
        if report.live_servers != own.live_servers {
            return Err(format!("the server {name} has not found the same servers yet"));
        }
        founders.push(report);
    }
    if founders.len() < expected {
        return Err(format!("{} of {expected} expected servers have joined", founders.len()));
    }
    founders.iter().copied().try_for_each(require_no_earlier_store)?;
    // A server without `bootstrap_expect` never proposes, so it must not come first.
    founders.sort_by_key(|report| (report.expected.is_none(), &report.name));
    if founders[0].name != own.name {
        return Err(format!("the server {} founds the ensemble", founders[0].name));
    }
    let mut lines = String::new();
    for (id, founder) in (1..).zip(&founders[..expected]) {
        lines += &server_line(id, &founder.name, PeerType::Participant);
        lines.push('\n');
    }
    Ok(Membership::of_text(lines.as_bytes(), false).expect("every name fits into a line"))
}

#[cfg(test)]
mod tests {
    use super::{ClusterView, FirstStep, ServerReport, first_step};
    use crate::store::cluster_view::KnownServer;
    use member_status::MemberStatus;

    /// Servers without data that all see each other.
    fn empty_servers(names: &[&str]) -> Vec<ServerReport> {
        let live_servers: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let report = |name: &String| ServerReport {
            name: name.clone(),
            expected: Some(3),
            live_servers: live_servers.clone(),
            ..ServerReport::default()
        };
        live_servers.iter().map(report).collect()
    }

    fn step_of(at: usize, all: &[ServerReport], view: &ClusterView) -> FirstStep {
        let mut others = all.to_vec();
        first_step(&others.remove(at), &others, view)
    }

    #[track_caller]
    fn assert_waits(all: &[ServerReport], view: &ClusterView, reason: &str) {
        let step = step_of(0, all, view);
        assert!(matches!(&step, FirstStep::Wait(why) if why.contains(reason)), "{step:?}");
    }

    #[test]
    fn exactly_the_expected_servers_found_the_ensemble_and_the_rest_join() {
        let (mut all, view) = (empty_servers(&["a", "b", "c", "d"]), ClusterView::default());
        assert!((1..4).all(|at| matches!(step_of(at, &all, &view), FirstStep::Wait(_))));
        let FirstStep::Found(founders) = step_of(0, &all, &view) else { panic!("a must propose") };
        assert_eq!(founders.voters().count(), 3);
        all[0].lines = Some(founders.to_string());
        assert_eq!(step_of(2, &all, &view), FirstStep::Adopt(founders));
        assert!(matches!(step_of(3, &all, &view), FirstStep::Wait(_)));
        all[0].status = Some(MemberStatus { role: Some("leader".into()), ..Default::default() });
        assert_eq!(step_of(3, &all, &view), FirstStep::AskToJoin("a".to_owned()));
    }

    #[test]
    fn servers_that_disagree_or_are_too_few_found_nothing() {
        let view = ClusterView::default();
        assert_waits(&empty_servers(&["a", "b"]), &view, "2 of 3");
        assert_waits(&empty_servers(&["a", "b", "c", "d"])[..3], &view, "d does not respond");
        let mut all = empty_servers(&["a", "b", "c"]);
        all[1].live_servers.insert(0, "0".to_owned());
        assert_waits(&all, &view, "has not found the same servers");
        all[1].expected = Some(1);
        assert_waits(&all, &view, "another bootstrap_expect");
    }

    #[test]
    fn a_server_that_has_had_data_or_misses_an_agent_prevents_the_founding() {
        for at in 0..3 {
            let mut all = empty_servers(&["a", "b", "c"]);
            all[at].unreached_agent = Some("far".to_owned());
            assert_waits(&all, &ClusterView::default(), "the agent far");
            all[at].old_data = Some("server.removed-1".to_owned());
            assert_waits(&all, &ClusterView::default(), "has belonged to an ensemble");
        }
    }

    #[test]
    fn an_empty_server_does_not_replace_one_that_runs_under_a_new_name() {
        let mut all = empty_servers(&["a", "x"]);
        all[1].lines = Some("server.1=a:1:2".to_owned());
        let servers = vec![KnownServer::live_member("x", Some(1))];
        let mut view = ClusterView { servers, ..ClusterView::default() };
        assert_waits(&all, &view, "the server x has the data");
        view.servers[0].is_alive = false;
        assert!(matches!(step_of(0, &all, &view), FirstStep::Adopt(_)));
    }

    #[test]
    fn servers_that_have_heard_of_another_store_found_nothing() {
        let all = empty_servers(&["a", "b", "c"]);
        let agent = || Some("other".to_owned());
        let view = ClusterView { agent_with_other_store: agent(), ..ClusterView::default() };
        assert_waits(&all, &view, "an ensemble of its own");
        let view = ClusterView { unsupported_agent: agent(), ..ClusterView::default() };
        assert_waits(&all, &view, "upgrade all agents to 1.2 first");
        let failed = KnownServer { is_alive: false, ..KnownServer::live_member("z", Some(1)) };
        assert_waits(
            &all,
            &ClusterView { servers: vec![failed], ..ClusterView::default() },
            "has data",
        );
    }
}
