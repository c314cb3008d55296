//! The systems that the laboratory can run, and what it needs from each.

mod commit;
mod ensemble;
pub(crate) mod faults;
mod gossip;
mod models;
mod registry;
pub(crate) mod replay;
mod synod;

use crate::api::{SystemSetting, SystemSummary};
use crate::command::{ResolvedCommand, quote_truncated};
use crate::recorder::SharedRecorder;
use crate::recording::{ArgumentType, CommandDefinition};
use crate::verdicts::Invariant;
use base::Time;
use sim_kit::packets::PacketNet;
use sim_kit::{Command, Violation};
use std::collections::BTreeMap;
use std::time::Duration;

/// All systems, in the order in which the page lists them.
pub(crate) static ALL_SYSTEMS: [SystemDefinition; 16] = [
    ensemble::ZAB,
    ensemble::RAFT,
    ensemble::PAXOS,
    ensemble::TOTEM,
    synod::SYNOD,
    gossip::GOSSIP,
    registry::REGISTRY,
    commit::TWO_PHASE,
    commit::THREE_PHASE,
    commit::TEXTBOOK_THREE_PHASE,
    commit::REPLICATED,
    models::SAGA,
    models::MESSAGE,
    models::PRIMARY_BACKUP,
    models::QUORUMS,
    models::FIRST_VOTE,
];

/// A running simulation whose trace goes to a recorder.
pub(crate) trait SimulatedSystem {
    fn now(&self) -> Time;

    /// As [`sim_kit::Simulation::step`].
    fn step(&mut self, until: Time) -> Result<bool, Violation>;

    /// As [`sim_kit::Simulation::apply`].
    fn apply(&mut self, command: Command) -> Result<bool, Violation>;

    /// The commands that it accepts.
    fn supported_commands(&self) -> Vec<CommandDefinition>;

    /// Performs a command that is specific to this system. Returns `false` to leave the command to
    /// [`faults::inject_fault`].
    fn execute_custom_command(&mut self, command: &ResolvedCommand) -> Result<bool, CommandError>;

    /// Whether a write through a server could succeed now; `None` if the system does not measure
    /// that.
    fn can_write_at(&self, _server: usize) -> Option<bool> {
        None
    }
}

/// Why a command was not performed to its end.
#[derive(Debug)]
pub(crate) enum CommandError {
    /// It is impossible in the current state.
    Refused(String),
    Violated(Violation),
}

impl From<Violation> for CommandError {
    fn from(violation: Violation) -> CommandError {
        CommandError::Violated(violation)
    }
}

impl From<&str> for CommandError {
    fn from(why: &str) -> CommandError {
        CommandError::Refused(why.to_owned())
    }
}

/// A kind of system.
pub(crate) struct SystemDefinition {
    pub(crate) summary: SystemSummary,
    /// The time at which its simulator starts.
    pub(crate) origin: Time,
    /// When it is ready for commands, in microseconds.
    pub(crate) ready: u64,
    /// As [`crate::recording::Recording::round_trip`].
    pub(crate) round_trip: u64,
    pub(crate) invariants: &'static [Invariant],
    /// As [`crate::recording::Recording::replicated_fields`].
    pub(crate) replicated_fields: &'static [&'static str],
    pub(crate) start: StartSystemFn,
}

/// Starts a system from its settings and a seed.
type StartSystemFn =
    fn(&SettingValues, u64, &SharedRecorder) -> Result<Box<dyn SimulatedSystem>, String>;

/// The value of each setting of a system, by name.
type SettingValues = BTreeMap<&'static str, u64>;

/// Parses an id with settings, such as `raft size=5`.
pub(crate) fn parse_system_spec(
    text: &str,
) -> Result<(&'static SystemDefinition, SettingValues), String> {
    let mut words = text.split_ascii_whitespace();
    let id = words.next().unwrap_or_default();
    let definition = ALL_SYSTEMS.iter().find(|it| it.summary.id == id);
    let definition =
        definition.ok_or_else(|| format!("There is no system {}.", quote_truncated(id)))?;
    let known = definition.summary.settings;
    let mut settings: SettingValues = known.iter().map(|it| (it.name, it.default)).collect();
    for word in words {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        let setting = known.iter().find(|it| it.name == name);
        let SystemSetting { name, min, max, .. } = setting
            .ok_or_else(|| format!("The system {id} has no setting {}.", quote_truncated(name)))?;
        let value = value.parse().ok().filter(|value| (min..=max).contains(&value));
        settings.insert(
            name,
            value.ok_or_else(|| format!("The setting {name} must be from {min} to {max}."))?,
        );
    }
    Ok((definition, settings))
}

const fn define_setting(
    name: &'static str,
    label: &'static str,
    [min, default, max]: [u64; 3],
) -> SystemSetting {
    SystemSetting { name, label, min, max, default }
}

const fn define_command(
    (group, verb, label): (&'static str, &'static str, &'static str),
    arguments: &'static [(&'static str, ArgumentType)],
    about: &'static str,
) -> CommandDefinition {
    CommandDefinition { verb, group, label, about, arguments }
}

const CLIENT: (&str, ArgumentType) = ("Client", ArgumentType::Client);
const SERVER: (&str, ArgumentType) = ("Server", ArgumentType::Server);

/// The names of the clients, in systems that have a fixed number of them.
const CLIENT_NAMES: [&str; 3] = ["A", "B", "C"];

const WRITE: CommandDefinition = define_command(
    (REQUESTS_HEADING, "write", "Write"),
    &[CLIENT, SERVER],
    "The client writes the next number to x, through this server.",
);

/// The heading under which the page lists the commands of clients and applications.
const REQUESTS_HEADING: &str = "Requests";

/// The round trip between two servers, in microseconds.
const ROUND_TRIP: u64 = 2 * sim::sandbox::LATENCY.as_micros() as u64;

/// A network with the same latency as that of an ensemble.
fn packet_net() -> PacketNet {
    let jitter = Duration::from_millis(1);
    PacketNet { delay: sim::sandbox::LATENCY - jitter / 2, jitter, ..PacketNet::default() }
}

/// Implements the methods of [`SimulatedSystem`] that simply delegate to the
/// [`sim_kit::Simulation`] in `$field`.
macro_rules! simulated_by {
    ($field:ident) => {
        fn now(&self) -> base::Time {
            sim_kit::Simulation::now(&self.$field)
        }

        fn step(&mut self, until: base::Time) -> Result<bool, sim_kit::Violation> {
            sim_kit::Simulation::step(&mut self.$field, until)
        }

        fn apply(&mut self, command: sim_kit::Command) -> Result<bool, sim_kit::Violation> {
            sim_kit::Simulation::apply(&mut self.$field, command)
        }
    };
}
use simulated_by;
