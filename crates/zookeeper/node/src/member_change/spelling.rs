//! Keeps the spelling of the server lines out of the plan.
//!
//! A file may name a host or give its address, state a client port or leave it to `clientPort`, and
//! list its own server with a wildcard. The plan uses one spelling for each host. A member gets
//! back its own lines for all servers that stay where they are.

use super::server_lines::{has_wildcard, is_elsewhere, membership_of};
use super::{EnsembleState, RunningMember};
use wire::quorum::{Membership, ServerSpec};

impl EnsembleState {
    /// Gives each server's host one spelling in the members and in all files: that of `wanted`, or
    /// else that of the members. Otherwise another name for a host would look like a move. Call it
    /// before [`EnsembleState::resolve_wildcards`].
    pub fn unify_hosts(&mut self, wanted: &Membership, is_same_host: &dyn Fn(&str, &str) -> bool) {
        self.members = with_hosts_of(&self.members, wanted, is_same_host);
        for running in &mut self.running {
            let lines = with_hosts_of(&running.lines, &self.members, is_same_host);
            running.lines = with_hosts_of(&lines, wanted, is_same_host);
        }
    }

    /// The `lines` of a step, for the file of one member. `reported` is that member before
    /// [`EnsembleState::unify_hosts`] and [`EnsembleState::resolve_wildcards`].
    #[must_use]
    pub fn in_spelling_of(&self, reported: &RunningMember, lines: &Membership) -> Membership {
        let Some(unified) = self.running_server(reported.id) else { return lines.clone() };
        let mut servers = Vec::new();
        for server in lines.servers() {
            if let Some(own) = reported.lines.server(server.id())
                && !is_elsewhere(&unified.lines, server)
                // A wildcard is correct only in a server's own file.
                && (own.id() == reported.id || !has_wildcard(own))
            {
                servers.push(own.clone().with_role(server.role()));
            } else {
                servers.push(server.clone());
            }
        }
        membership_of(servers)
    }
}

/// `lines`, with each host spelled as in the line of `model` that has the same id and that host.
fn with_hosts_of(
    lines: &Membership,
    model: &Membership,
    is_same_host: &dyn Fn(&str, &str) -> bool,
) -> Membership {
    let mut servers = Vec::new();
    for server in lines.servers() {
        servers.push(match model.server(server.id()) {
            Some(model) => with_hosts_of_line(server, model, is_same_host),
            None => server.clone(),
        });
    }
    membership_of(servers).with_version(lines.version())
}

fn with_hosts_of_line(
    server: &ServerSpec,
    model: &ServerSpec,
    is_same_host: &dyn Fn(&str, &str) -> bool,
) -> ServerSpec {
    let peer_hosts = Vec::from_iter(model.addresses().iter().map(|address| address.host.as_str()));
    let client_hosts = Vec::from_iter(model.client().map(|address| address.host.as_str()));
    server
        .clone()
        .with_peer_hosts(|host| spelling_among(host, &peer_hosts, is_same_host))
        .with_client_host(|host| spelling_among(host, &client_hosts, is_same_host))
}

/// The first of `spellings` that means `host`, or else `host` itself.
fn spelling_among(
    host: &str,
    spellings: &[&str],
    is_same_host: &dyn Fn(&str, &str) -> bool,
) -> String {
    if spellings.contains(&host) {
        return host.to_owned();
    }
    spellings.iter().copied().find(|other| is_same_host(host, other)).unwrap_or(host).to_owned()
}
