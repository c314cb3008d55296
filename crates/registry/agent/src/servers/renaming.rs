//! Decides which server runs which member. A server is its data directory, which has the member's
//! id, so its name may differ from the one in its server line.
//!
//! Each server advertises its id. The others reach a renamed server by that id, without a quorum.
//! Once it serves, the server writes its new name into its line.
//!
//! Invariant: a renamed server does not start its member while it knows another live server with
//! that id, because one of them has a copy of the other's directory.

use super::files::{find_server, host_label, label_of, name_of, server_line};
use super::requests::ServerReport;
use crate::store::cluster_view::{ClusterView, KnownServer};
use std::collections::BTreeMap;
use wire::quorum::{Membership, PeerType, ServerSpec};

/// The live servers that have this line's member.
fn holders<'v>(line: &ServerSpec, view: &'v ClusterView) -> impl Iterator<Item = &'v KnownServer> {
    let (id, name) = (line.id(), name_of(line));
    let has_member = move |server: &KnownServer| match server.member_id {
        Some(advertised) => advertised == id,
        // Release 1.2 advertises no id, and never runs under another name.
        None => server.is_member && server.name == name,
    };
    view.servers.iter().filter(move |server| server.is_alive && has_member(server))
}

/// A live server that has this line's member, and not this name.
pub(super) fn other_holder<'v>(
    line: &ServerSpec,
    name: &str,
    view: &'v ClusterView,
) -> Option<&'v KnownServer> {
    holders(line, view).find(|server| server.name != name)
}

/// The live server at which this line's member is reached.
pub(super) fn holder<'v>(line: &ServerSpec, view: &'v ClusterView) -> Option<&'v KnownServer> {
    let name = name_of(line);
    holders(line, view).min_by_key(|server| server.name != name)
}

/// The servers that the host labels stand for. A line's label leads to whichever server has its
/// member. Any other label is a name, which a line may get at any time.
pub(super) fn servers_by_label<'v>(
    members: &Membership,
    view: &'v ClusterView,
) -> BTreeMap<String, &'v KnownServer> {
    let mut servers = BTreeMap::new();
    for server in &view.servers {
        servers.insert(host_label(&server.name), server);
    }
    for line in members.servers() {
        if let Some(server) = holder(line, view) {
            servers.insert(label_of(line).to_owned(), server);
        }
    }
    servers
}

/// Why the server with this line and this name must not start its member yet. `view` is `None`
/// until the server has met its cluster.
pub(super) fn reason_to_wait(
    line: &ServerSpec,
    name: &str,
    view: Option<&ClusterView>,
) -> Option<String> {
    let old_name = name_of(line);
    if old_name == name {
        return None;
    }
    let Some(view) = view else {
        return Some(format!(
            "it has the data of the server {old_name}, and has reached none of its join addresses \
             to find out whether that server still runs"
        ));
    };
    let other = other_holder(line, name, view)?;
    Some(format!("gossip lists the server {} as running the member with this data", other.name))
}

/// Why a renamed server must never start the member `id`: another server has shown that it runs
/// it. If that server fails later, this one's data is outdated.
pub(super) fn reason_to_stay_out(id: i64, others: &[ServerReport]) -> Option<String> {
    let runs_member =
        |report: &&ServerReport| report.status.as_ref().and_then(|it| it.id) == Some(id);
    Some(format!(
        "the server {} runs the member whose data this one has. To add this server, restart it with \
         another, empty data directory",
        others.iter().find(runs_member)?.name
    ))
}

/// Whether the leader's lines lack the member `id`, or give it to another server that votes.
pub(super) fn has_lost_member(
    id: i64,
    leaders_lines: &Membership,
    others: &[ServerReport],
) -> bool {
    let Some(line) = leaders_lines.server(id) else { return true };
    let named = others.iter().find(|report| report.name == name_of(line));
    let Some(status) = named.and_then(|report| report.status.as_ref()) else { return false };
    status.id == Some(id) && status.mode().is_some() && !status.is_vote_suspended
}

/// All lines, after the member `id` has got this name and this role. Another member with that name
/// gets the old one in exchange, because two lines cannot have one host.
pub(super) fn lines_with(members: &Membership, id: i64, name: &str, role: PeerType) -> Vec<String> {
    let namesake = find_server(members, name).map(ServerSpec::id);
    let mut lines = vec![server_line(id, name, role)];
    for other in members.servers().filter(|other| other.id() != id) {
        let mut named_like = other;
        if namesake == Some(other.id()) {
            named_like = members.server(id).unwrap_or(other);
        }
        lines.push(server_line(other.id(), &name_of(named_like), other.role()));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::{ClusterView, KnownServer, Membership, PeerType, ServerReport};
    use super::{
        has_lost_member, lines_with, reason_to_stay_out, reason_to_wait, servers_by_label,
    };
    use member_status::MemberStatus;

    fn members() -> Membership {
        Membership::of_text(b"server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n", false).unwrap()
    }

    fn view_of(servers: &[(&str, Option<i64>)]) -> ClusterView {
        let servers = servers.iter().map(|(name, id)| KnownServer::live_member(name, *id));
        ClusterView { servers: servers.collect(), ..ClusterView::default() }
    }

    fn names_behind_lines(view: &ClusterView) -> [String; 3] {
        let servers = servers_by_label(&members(), view);
        ["a", "b", "c"].map(|label| servers[label].name.clone())
    }

    #[test]
    fn a_line_leads_to_the_live_server_with_its_id() {
        let mut view = view_of(&[("a", Some(2)), ("b", Some(1)), ("c", Some(3)), ("z", Some(3))]);
        assert_eq!(names_behind_lines(&view), ["b", "a", "c"]);
        view.servers[2].is_alive = false;
        assert_eq!(names_behind_lines(&view), ["b", "a", "z"]);
        let with_release_1_2 = view_of(&[("0", Some(3)), ("b", None), ("c", None), ("x", Some(1))]);
        assert_eq!(names_behind_lines(&with_release_1_2), ["x", "b", "c"]);
    }

    #[test]
    fn a_renamed_server_waits_while_its_data_may_be_a_copy() {
        let members = members();
        let line = members.server(1).unwrap();
        assert_eq!(reason_to_wait(line, "a", None), None);
        assert!(reason_to_wait(line, "x", None).unwrap().contains("join addresses"));
        let mut view = view_of(&[("a", Some(1)), ("x", Some(1))]);
        assert!(reason_to_wait(line, "x", Some(&view)).unwrap().contains("lists the server a"));
        view.servers[0].is_alive = false;
        assert_eq!(reason_to_wait(line, "x", Some(&view)), None);
    }

    #[test]
    fn a_server_gives_up_its_member_only_to_a_removal_or_to_another_server() {
        let report = |id, is_vote_suspended| {
            let role = Some("follower".to_owned());
            let status =
                MemberStatus { id: Some(id), role, is_vote_suspended, ..Default::default() };
            [ServerReport { name: "a".to_owned(), status: Some(status), ..Default::default() }]
        };
        assert!(reason_to_stay_out(1, &report(1, true)).is_some());
        assert_eq!(reason_to_stay_out(1, &report(2, false)), None);
        assert!(has_lost_member(4, &members(), &[]));
        assert!(has_lost_member(1, &members(), &report(1, false)));
        assert!(!has_lost_member(1, &members(), &[]));
        assert!(!has_lost_member(1, &members(), &report(1, true)));
        assert!(!has_lost_member(1, &members(), &report(2, false)));
    }

    #[test]
    fn a_member_that_takes_the_name_of_another_gives_it_its_own() {
        let hosts = |name| {
            let lines = lines_with(&members(), 1, name, PeerType::Participant);
            Vec::from_iter(lines.iter().map(|line| line.split(':').next().unwrap().to_owned()))
        };
        assert_eq!(hosts("x"), ["server.1=x", "server.2=b", "server.3=c"]);
        assert_eq!(hosts("c"), ["server.1=c", "server.2=b", "server.3=a"]);
    }
}
