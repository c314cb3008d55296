//! Gossip: membership, failure detection and the spread of updates.

use super::{
    CommandError, REQUESTS_HEADING, ROUND_TRIP, SERVER, SettingValues, SimulatedSystem,
    SystemDefinition, define_command, define_setting, faults, packet_net, simulated_by,
};
use crate::api::SystemSummary;
use crate::command::ResolvedCommand;
use crate::recorder::{self, SharedRecorder};
use crate::recording::CommandDefinition;
use base::Time;
use protocol_sim::gossip::GossipCluster;
use protocol_sim::gossip::host::GossipProgram;
use sim_kit::{Command, Simulation};

pub(super) const GOSSIP: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "gossip",
        title: "Gossip (SWIM)",
        about: "Agents probe each other at random, and pass on what they learn.",
        family: "gossip",
        is_model: false,
        settings: &[
            define_setting("size", "Agents", [3, 30, 200]),
            define_setting("loss", "Lost datagrams (%)", [0, 0, 50]),
        ],
        commands: &["1000 update 1"],
        until: 10_000_000,
    },
    origin: Time::from_millis(1_000),
    ready: 0,
    round_trip: ROUND_TRIP,
    invariants: &[],
    replicated_fields: &["living", "suspect", "dead"],
    start,
};

struct GossipSystem {
    cluster: GossipCluster,
}

/// Creates `size` hosts, named 1, 2 and so on. Their programs are not started yet.
pub(super) fn create_hosts<G: GossipProgram>(size: u64, seed: u64) -> GossipCluster<G> {
    let mut cluster =
        GossipCluster::new(swim::Config::lan("dc1"), (1..=size).map(|it| it.to_string()), seed);
    cluster.net = packet_net();
    cluster
}

fn start(
    settings: &SettingValues,
    seed: u64,
    recorder: &SharedRecorder,
) -> Result<Box<dyn SimulatedSystem>, String> {
    let mut cluster: GossipCluster = create_hosts(settings["size"], seed);
    cluster.net.loss = settings["loss"] * 10;
    cluster.start_converged();
    *cluster.trace() = recorder::recording_trace(recorder);
    cluster.trace_member_states();
    Ok(Box::new(GossipSystem { cluster }))
}

impl SimulatedSystem for GossipSystem {
    simulated_by!(cluster);

    fn supported_commands(&self) -> Vec<CommandDefinition> {
        let update = define_command(
            (REQUESTS_HEADING, "update", "Spread an update"),
            &[SERVER],
            "The agent starts to gossip a new update.",
        );
        faults::with_fault_commands(&[update], &["slow"])
    }

    fn execute_custom_command(&mut self, command: &ResolvedCommand) -> Result<bool, CommandError> {
        let ("update", &[member]) = (command.verb, &command.members[..]) else { return Ok(false) };
        if !self.cluster.hosts[member].is_running() {
            return Err("the agent is down or paused".into());
        }
        Ok(self.cluster.apply(Command::Request { member })?)
    }
}
