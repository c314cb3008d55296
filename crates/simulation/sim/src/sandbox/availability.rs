//! Decides through which servers of a sandbox a write could succeed.

use super::Sandbox;
use crate::server::LiveServerState;
use base::NodeId;
use wire::quorum::PeerState;

impl Sandbox {
    /// Whether a write through this server could succeed now. With a leader, the server must reach
    /// its leader, and that leader a quorum of its followers. With Totem, the server's ring must
    /// have a quorum, and all members of the ring must reach each other.
    #[must_use]
    pub fn can_write_at(&self, server: usize) -> bool {
        let Some(state) = self.serving(server) else { return false };
        if let Some(ring) = state.member.ring_members() {
            let reaches_all =
                |a: &NodeId| ring.iter().all(|b| self.reachable(index(*a), index(*b)).is_some());
            return ring.iter().all(reaches_all);
        }
        let leader_of = |state: &LiveServerState| state.member.status()?.leader.map(index);
        let Some(leader) = leader_of(state) else { return false };
        let status = self.reachable(server, leader).and_then(|it| it.member.status());
        status.filter(|it| it.role == PeerState::Leading).is_some_and(|status| {
            let follows = |id| self.reachable(leader, id as usize - 1).and_then(leader_of);
            status.configuration.is_quorum_where(|id| follows(id) == Some(leader))
        })
    }

    /// The server's state, if it serves clients and is not paused.
    fn serving(&self, server: usize) -> Option<&LiveServerState> {
        let machine = self.world.machines.get(server)?;
        machine.host.as_ref().filter(|_| machine.serves() && machine.paused_until <= self.world.now)
    }

    fn reachable(&self, from: usize, to: usize) -> Option<&LiveServerState> {
        self.serving(to).filter(|_| from == to || self.world.net.are_connected(from, to))
    }
}

fn index(node: NodeId) -> usize {
    node.0 as usize - 1
}
