//! A model of gossip. Each process learns of changes late, and in any order.
//!
//! The cluster has other agents, which remember a server's last tags and tell them to each process
//! that joins. A server that a process cannot reach seems dead to it.

use super::world::ServerWorld;
use agent_core::servers::{KnownServer, ServerTags};

impl ServerWorld {
    /// Sets the tags of a host's process, which sees them at once.
    pub(super) fn advertise(&mut self, host: usize, tags: ServerTags) {
        let name = self.hosts[host].name.clone();
        let record = KnownServer {
            name: name.clone(),
            address: ([10, 0, 0, 1], u16::try_from(host).expect("hosts are few")).into(),
            raft_port: 0,
            is_alive: true,
            is_member: tags.is_member,
            member_id: tags.member_id,
            serves_in: tags.serves_in,
        };
        let process = self.process_mut(host);
        if let Some(own) = process.view.iter_mut().find(|server| server.name == name) {
            own.clone_from(&record);
        }
        self.gossip.insert(name, record);
    }

    pub(super) fn spread_gossip(&mut self, to: usize) {
        if !self.rng.one_in(TICKS_PER_EXCHANGE) {
            return;
        }
        let old = std::mem::take(&mut self.process_mut(to).view);
        let mut view = Vec::new();
        for record in self.gossip.values() {
            if old.is_empty() || self.rng.one_in(2) {
                view.push(KnownServer { is_alive: self.seems_alive(record, to), ..record.clone() });
            } else {
                view.extend(old.iter().find(|server| server.name == record.name).cloned());
            }
        }
        self.process_mut(to).view = view;
    }

    fn seems_alive(&self, record: &KnownServer, observer: usize) -> bool {
        let at = super::host::host_at(record);
        let host = &self.hosts[at];
        let is_reached = self.can_reach(observer, at) && host.muted_until <= self.now;
        host.name == record.name && (at == observer || is_reached)
    }

    /// Removes the names under which no server runs, as `force-leave --prune` does.
    pub(super) fn prune_dead_names(&mut self) {
        let running = Vec::from_iter(self.hosts.iter().filter(|host| host.process.is_some()));
        self.gossip.retain(|name, _| running.iter().any(|host| host.name == *name));
    }
}

const TICKS_PER_EXCHANGE: u64 = 4;
