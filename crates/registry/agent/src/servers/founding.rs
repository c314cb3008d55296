//! Decides what a server without a member does: found the ensemble, or become part of it.
//!
//! One server proposes the founders, and only it permits its member to found an ensemble. Admission
//! then requires that all founders run and are empty. Every other server copies lines that list it,
//! which gives it no vote until admission has confirmed that.
//!
//! Invariant: no server proposes while it knows of an ensemble, or of an agent that may have one.

use super::files::{find_server, server_line};
use super::requests::ServerReport;
use crate::cluster_view::ClusterView;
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
        return match leader.membership().filter(|it| find_server(it, &own.name).is_some()) {
            Some(membership) => FirstStep::Adopt(membership),
            None => FirstStep::AskToJoin(leader.name.clone()),
        };
    }
    let newest = others.iter().filter_map(ServerReport::membership).max_by_key(Membership::version);
    if let Some(membership) = newest {
        if find_server(&membership, &own.name).is_some() {
            return FirstStep::Adopt(membership);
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
    if let Some(agent) = &view.agent_with_other_store {
        return Err(format!(
            "the agent {agent} has an ensemble of its own, or runs an earlier release. Servers start \
             without its keys and tokens: save those, then restart it with this release and without \
             --ensemble, or remove it with `quorate agent force-leave`"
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
    use crate::cluster_view::KnownServer;
    use four_letter_words::MemberStatus;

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
    fn servers_that_have_heard_of_another_store_found_nothing() {
        let all = empty_servers(&["a", "b", "c"]);
        let old_agent = Some("old".to_owned());
        let view = ClusterView { agent_with_other_store: old_agent, ..ClusterView::default() };
        assert_waits(&all, &view, "earlier release");
        let failed = KnownServer {
            name: "z".to_owned(),
            address: ([127, 0, 0, 1], 8301).into(),
            raft_port: 8300,
            is_alive: false,
            is_member: true,
            serves_in: None,
        };
        assert_waits(
            &all,
            &ClusterView { servers: vec![failed], ..ClusterView::default() },
            "has data",
        );
    }
}
