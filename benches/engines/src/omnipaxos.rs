//! The driver for the crate `omnipaxos`. All pending messages are passed at once, as structs or as
//! bytes.

use crate::{Applied, Ensemble, Link, Load, RECENT};
use bincode::config::legacy;
use bincode::serde::{decode_from_slice, encode_to_vec};
use bytes::Bytes;
use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, NoSnapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Item(Bytes);

impl Entry for Item {
    type Snapshot = NoSnapshot;
}

/// A message in flight.
enum Packet {
    Struct(Message<Item>),
    Bytes(Vec<u8>),
}

struct OmniPaxosNode {
    node: OmniPaxos<Item, MemoryStorage<Item>>,
    inbox: Vec<Packet>,
    /// The length of the applied prefix of the log.
    upto: usize,
    applied: Applied,
}

/// An ensemble of three members.
pub(crate) struct Members {
    link: Link,
    members: Vec<OmniPaxosNode>,
    outgoing: Vec<Message<Item>>,
    next: usize,
    before: u64,
    leader: usize,
    trimmed: usize,
}

impl Members {
    pub(crate) fn start(link: Link) -> Members {
        let cluster =
            ClusterConfig { configuration_id: 1, nodes: vec![1, 2, 3], flexible_quorum: None };
        let member = |pid| {
            let server = ServerConfig { pid, ..ServerConfig::default() };
            let node = cluster.clone().build_for_server(server, MemoryStorage::default());
            let node = node.expect("a good configuration");
            OmniPaxosNode { node, inbox: Vec::new(), upto: 0, applied: Applied::default() }
        };
        let members = (1..=3).map(member).collect();
        let (outgoing, next, before, leader, trimmed) = Default::default();
        let mut all = Members { link, members, outgoing, next, before, leader, trimmed };
        loop {
            all.members.iter_mut().for_each(|member| member.node.tick());
            all.flow(&Load::new(0, 8, 0));
            // The leader accepts proposals once a majority has promised.
            if let Some((leader, true)) = all.members[0].node.get_current_leader() {
                all.leader = leader as usize - 1;
                return all;
            }
        }
    }

    /// Proposes as many items as the window allows.
    fn propose(&mut self, load: &Load) {
        let member = &mut self.members[self.leader];
        let under_way = self.next - (member.applied.items - self.before) as usize;
        let free = (load.window - under_way).min(load.items.len() - self.next);
        for item in &load.items[self.next..self.next + free] {
            member.node.append(Item(item.clone())).expect("the leader takes it");
        }
        self.next += free;
    }

    fn flow(&mut self, load: &Load) {
        loop {
            let mut is_idle = true;
            for id in 0..self.members.len() {
                let member = &mut self.members[id];
                for packet in member.inbox.drain(..) {
                    let message = match packet {
                        Packet::Struct(message) => message,
                        Packet::Bytes(bytes) => {
                            decode_from_slice(&bytes, legacy()).expect("good bytes").0
                        }
                    };
                    member.node.handle_incoming(message);
                }
                if self.apply(id) && id == self.leader {
                    self.propose(load);
                }
                let mut outgoing = std::mem::take(&mut self.outgoing);
                self.members[id].node.take_outgoing_messages(&mut outgoing);
                for message in outgoing.drain(..) {
                    is_idle = false;
                    let to = message.get_receiver() as usize - 1;
                    self.members[to].inbox.push(match self.link {
                        Link::Structs => Packet::Struct(message),
                        Link::Bytes => {
                            Packet::Bytes(encode_to_vec(&message, legacy()).expect("in memory"))
                        }
                    });
                }
                self.outgoing = outgoing;
            }
            if is_idle {
                return;
            }
        }
    }

    /// Applies the decided entries. Returns whether there were any.
    fn apply(&mut self, id: usize) -> bool {
        let member = &mut self.members[id];
        if member.node.get_decided_idx() == member.upto {
            return false;
        }
        let decided = member.node.read_decided_suffix(member.upto).unwrap_or_default();
        for entry in &decided {
            if let LogEntry::Decided(Item(item)) = entry {
                member.applied.apply(item);
            }
        }
        member.upto += decided.len();
        // Only entries that all members have applied may be trimmed.
        let everywhere = self.members.iter().map(|member| member.upto).min().unwrap_or(0);
        if id == self.leader && everywhere >= self.trimmed + 2 * RECENT {
            self.trimmed = everywhere - RECENT;
            self.members[id].node.trim(Some(self.trimmed)).expect("all have it");
        }
        !decided.is_empty()
    }
}

impl Ensemble for Members {
    fn run(&mut self, load: &Load) {
        (self.next, self.before) = (0, self.members[self.leader].applied.items);
        self.propose(load);
        self.flow(load);
    }

    fn applied(&self) -> Vec<Applied> {
        self.members.iter().map(|member| member.applied).collect()
    }
}
