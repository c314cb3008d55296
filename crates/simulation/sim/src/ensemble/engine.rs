//! The configuration of a simulated member's engine.

use super::Engine;
use crate::machine::SimMachine;
use crate::options::Options;
use crate::scaling::StartupServerLines;
use broadcast::PortId;
use bytes::Bytes;
use node::{EngineConfig, PaxosConfig, RaftConfig, TotemConfig};
use sim_kit::net::MULTICAST_ADDRESS;
use std::time::Duration;
use trace::view::MessageDescription;

impl Options {
    /// Decodes what one member has sent to another.
    pub(crate) fn decode(&self, port_id: PortId, frame: &Bytes) -> Vec<MessageDescription> {
        match self.ensemble.as_ref().map(|ensemble| &ensemble.engine) {
            Some(Engine::Zab) => zab::decode(port_id, frame),
            Some(Engine::Raft(_)) => raft::decode(frame),
            Some(Engine::Paxos(_)) => paxos::decode(frame),
            Some(Engine::Totem(_)) => totem::replica::decode(frame),
            Some(Engine::Other(_)) | None => Vec::new(),
        }
    }

    /// The settings of a member's engine.
    pub(crate) fn engine_config(
        &self,
        machine: &SimMachine,
        lines: Option<&StartupServerLines>,
    ) -> EngineConfig {
        let (Some(ensemble), Some(lines)) = (&self.ensemble, lines) else {
            return EngineConfig::Solo;
        };
        let (node, first, known) = (machine.node, lines.initial.clone(), &lines.own);
        let own = known.server(node.0.cast_signed()).expect("a member is in its own configuration");
        match &ensemble.engine {
            Engine::Zab => {}
            Engine::Raft(limits) => {
                let mut config = RaftConfig::new(own, 1, first).expect("every ensemble has voters");
                config.engine.limits = *limits;
                return EngineConfig::Raft(Box::new(config));
            }
            Engine::Paxos(limits) => {
                let mut config =
                    PaxosConfig::new(own, 1, first).expect("every ensemble has voters");
                config.engine.limits = *limits;
                config.engine.priority = (ensemble.preferred_leader == Some(node)).into();
                return EngineConfig::Paxos(Box::new(config));
            }
            Engine::Totem(limits) => {
                let mut config =
                    TotemConfig::new(own, 1, first).expect("every ensemble has voters");
                config.engine.limits = *limits;
                config.engine.timing =
                    totem::RingTimeouts::from_token_timeout(token_timeout(limits));
                if let Some(greedy) = &self.greedy {
                    // Over TCP, each of the ring's datagrams must fit a frame.
                    config.engine.sizes.datagram = greedy.field_size_max;
                }
                if let Some(udp) = ensemble.udp.filter(|udp| udp.tcp_only_member != Some(node)) {
                    config.engine.use_udp(udp.uses_multicast.then(|| MULTICAST_ADDRESS.to_owned()));
                }
                return EngineConfig::Totem(Box::new(config));
            }
            Engine::Other(other) => return (other.config)(node, &first),
        }
        let [committed, last_seen] = machine.recovered_configurations();
        EngineConfig::Zab(Box::new(zab::Config {
            me: node,
            committed: committed.unwrap_or_else(|| known.clone()),
            observer_port: None,
            last_seen,
            reconfig: machine.keeper_config.reconfig_enabled,
            multi_address: false,
            listen_on_all: false,
            limits: ensemble.limits,
        }))
    }
}

/// Totem's failure detection time. It is longer than in a server, because the token must visit all
/// members, and one hop may take a tenth of the election timeout.
pub(crate) fn token_timeout(limits: &paxos::ReplicationLimits) -> Duration {
    limits.election_timeout * 5
}
