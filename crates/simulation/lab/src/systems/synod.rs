//! Basic Paxos: members that choose one value.

use super::{
    CommandError, REQUESTS_HEADING, ROUND_TRIP, SERVER, SettingValues, SimulatedSystem,
    SystemDefinition, define_command, define_setting, faults, packet_net, simulated_by,
};
use crate::api::SystemSummary;
use crate::command::ResolvedCommand;
use crate::recorder::{self, SharedRecorder};
use crate::recording::CommandDefinition;
use crate::verdicts::Invariant;
use base::Time;
use protocol_sim::synod::SynodCluster;
use sim_kit::{Command, ProcessState, Simulation};
use std::time::Duration;

pub(super) const SYNOD: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "basic-paxos",
        title: "Basic Paxos",
        about: "Members choose one value in two phases, without a leader.",
        family: "decision",
        is_model: false,
        settings: &[
            define_setting("size", "Members", [3, 3, 7]),
            define_setting("backoff", "Longest back-off (ms)", [0, 2000, 2000]),
        ],
        commands: &["1000 propose 1"],
        until: 1_000_000,
    },
    origin: Time::ZERO,
    ready: 0,
    round_trip: ROUND_TRIP,
    invariants: &[
        Invariant {
            name: "agreement",
            about: "At most one value is chosen, and members learn only that value.",
            rules: &["P4", "P5", "P6"],
        },
        Invariant {
            name: "validity",
            about: "Each ballot has one value, which some member was asked to propose.",
            rules: &["P2", "P3", "P7"],
        },
        Invariant {
            name: "promises",
            about: "A promise or a vote is on disk before it is sent, and is never broken.",
            rules: &["P1", "P8"],
        },
    ],
    replicated_fields: &["promised", "accepted ballot", "accepted value", "chosen"],
    start,
};

struct SynodSystem {
    cluster: SynodCluster,
}

fn start(
    settings: &SettingValues,
    seed: u64,
    recorder: &SharedRecorder,
) -> Result<Box<dyn SimulatedSystem>, String> {
    let size = settings["size"];
    let mut cluster = SynodCluster::with_config(size, size as usize / 2 + 1, |mut config| {
        config.round_trip = Duration::from_micros(ROUND_TRIP * 3 / 2);
        config.back_off_max = Duration::from_millis(settings["backoff"]);
        config
    });
    cluster.net = packet_net();
    for id in 1..=size {
        cluster.host(id).seed = sim_kit::hash::mix_word(seed, id) >> 1;
        cluster.restart(id);
    }
    *cluster.trace() = recorder::recording_trace(recorder);
    cluster.trace_member_states();
    Ok(Box::new(SynodSystem { cluster }))
}

impl SimulatedSystem for SynodSystem {
    simulated_by!(cluster);

    fn supported_commands(&self) -> Vec<CommandDefinition> {
        let propose = define_command(
            (REQUESTS_HEADING, "propose", "Propose"),
            &[SERVER],
            "Member N tries to get “value N” chosen.",
        );
        faults::with_fault_commands(&[propose], &["clock", "slow"])
    }

    fn execute_custom_command(&mut self, command: &ResolvedCommand) -> Result<bool, CommandError> {
        let ("propose", &[member]) = (command.verb, &command.members[..]) else { return Ok(false) };
        if self.cluster.member_state(member).process != ProcessState::Running {
            return Err("the member is down or paused".into());
        }
        Ok(self.cluster.apply(Command::Request { member })?)
    }
}
