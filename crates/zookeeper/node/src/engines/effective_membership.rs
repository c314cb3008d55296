//! Derives the membership that a member reports from its tree, its configuration file and its
//! engine's log.

use base::NodeId;
use replication::Configuration;
use wire::quorum::{Membership, MembershipRules, PeerType, ServerSpec};

/// Whether both have the same voters and observers, at whatever addresses.
pub(crate) fn has_same_members(one: &Membership, other: &Membership) -> bool {
    one.voters().eq(other.voters()) && one.observers().eq(other.observers())
}

/// The membership in effect, which is normally the one in the tree. The addresses in the file
/// replace those in the tree if the file is current and lists the same members.
pub(super) fn effective_membership(
    shown: Option<Membership>,
    file: &Membership,
    is_file_current: bool,
) -> Membership {
    let Some(shown) = shown else { return file.clone() };
    if has_same_members(&shown, file) && is_file_current {
        return file.clone().with_version(shown.version());
    }
    shown
}

/// Converts the engine's `Configuration` to ZooKeeper's `Membership`, for an ensemble with static
/// configuration files. Returns `None` if the members are the same as in `last`, or if a
/// reconfiguration is still in its joint consensus phase. Server lines are taken from the file, or
/// else from `last`. A member that is listed in neither gets 0 as its election port, because the
/// log does not store election ports. The result is also `None` if the log has no usable address for
/// such a member.
pub(super) fn membership_from_engine(
    members: &Configuration,
    file: &Membership,
    last: &Membership,
) -> Option<Membership> {
    let id = |node: NodeId| node.0.cast_signed();
    let is_same = members.voters().map(id).eq(last.voters())
        && members.learners().map(id).eq(last.observers());
    if is_same || members.is_joint() {
        return None;
    }
    let mut servers = Vec::new();
    for node in members.members() {
        let role = if members.is_voter(node) { PeerType::Participant } else { PeerType::Observer };
        let server = match file.server(id(node)).or(last.server(id(node))) {
            Some(listed) => listed.clone(),
            None => server_from_log(members, node)?,
        };
        servers.push(server.with_role(role));
    }
    Some(Membership::from_servers(servers)?.with_version(last.version()))
}

/// Parses a member's addresses in the log, which are texts of the form `host:port`.
fn server_from_log(members: &Configuration, node: NodeId) -> Option<ServerSpec> {
    let addresses = members.addresses(node)?.iter();
    let with_election_ports: Vec<String> =
        addresses.map(|address| format!("{address}:0")).collect();
    let rules = MembershipRules { multi_address: true, standalone: false };
    ServerSpec::parse(node.0.cast_signed(), &with_election_ports.join("|"), &rules).ok()
}

#[cfg(test)]
mod tests {
    use super::membership_from_engine;
    use base::NodeId;
    use replication::Configuration;
    use wire::quorum::Membership;

    #[test]
    fn the_members_of_the_log_are_shown_with_the_lines_of_the_file() {
        let file = b"server.1=a:1:2;3\nserver.2=b:1:2;3\nserver.4=d:1:2\n";
        let file = Membership::of_text(file, true).unwrap();
        let member = |id: u64| (NodeId(id), [format!("old{id}:1")].into());
        let members = Configuration::new([1, 3].map(member), [member(2)]).unwrap();
        let shown = membership_from_engine(&members, &file, &file).unwrap();
        let lines = "server.1=a:1:2:participant;0.0.0.0:3\nserver.2=b:1:2:observer;0.0.0.0:3\n\
                     server.3=old3:1:0:participant\nversion=0";
        assert_eq!(shown.to_string(), lines);
        assert_eq!(membership_from_engine(&members, &file, &shown), None);
    }
}
