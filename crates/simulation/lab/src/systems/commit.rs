//! Atomic commit: one transaction across several databases.

use super::{
    CommandError, REQUESTS_HEADING, ROUND_TRIP, SERVER, SettingValues, SimulatedSystem,
    SystemDefinition, define_command, define_setting, faults,
};
use crate::api::{SystemSetting, SystemSummary};
use crate::command::ResolvedCommand;
use crate::recorder::{self, SharedRecorder};
use crate::recording::{ClientOutcome, CommandDefinition};
use crate::verdicts::Invariant;
use atomic_commit::Protocol;
use base::Time;
use protocol_sim::commit::{CommitSimulation, SimulatedProtocol};
use sim_kit::{Command, ProcessState, Simulation, Violation};

const SETTINGS: &[SystemSetting] = &[
    define_setting("size", "Databases", [2, 2, 6]),
    define_setting("start", "Work starts at (ms)", [0, 0, 10_000]),
];

const ATOMICITY: Invariant = Invariant {
    name: "atomicity",
    about: "No process commits while another aborts.",
    rules: &["AC1"],
};

pub(super) const TWO_PHASE: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "2pc",
        title: "Two-phase commit",
        about: "A coordinator collects votes, and alone records the outcome.",
        family: "commit",
        is_model: false,
        settings: SETTINGS,
        commands: &["1000 commit"],
        until: 1_000_000,
    },
    origin: Time::ZERO,
    ready: 0,
    round_trip: ROUND_TRIP * 3 / 4,
    invariants: &[
        ATOMICITY,
        Invariant {
            name: "unanimity",
            about: "The transaction commits only if every database has voted yes.",
            rules: &["AC3"],
        },
    ],
    replicated_fields: &[],
    start: |settings, seed, recorder| start(Protocol::TwoPhase.into(), settings, seed, recorder),
};

pub(super) const THREE_PHASE: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "3pc",
        title: "Three-phase commit",
        about: "An extra phase lets the databases finish without their coordinator.",
        ..TWO_PHASE.summary
    },
    start: |settings, seed, recorder| start(Protocol::ThreePhase.into(), settings, seed, recorder),
    ..TWO_PHASE
};

pub(super) const TEXTBOOK_THREE_PHASE: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "3pc-textbook",
        title: "Textbook three-phase commit",
        about: "CanCommit only asks, PreCommit locks, and a database commits at a timeout.",
        is_model: true,
        ..TWO_PHASE.summary
    },
    // A yes is no promise here. A database that is unprepared when another commits will abort.
    invariants: &[Invariant { rules: &["AC1", "AC3"], ..ATOMICITY }],
    start: |settings, seed, recorder| start(SimulatedProtocol::Textbook, settings, seed, recorder),
    ..TWO_PHASE
};

pub(super) const REPLICATED: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "replicated-commit",
        title: "Replicated commit",
        about: "Two-phase commit whose outcome an ensemble chooses by consensus.",
        ..TWO_PHASE.summary
    },
    start: |settings, seed, recorder| start(Protocol::Replicated.into(), settings, seed, recorder),
    ..TWO_PHASE
};

struct AtomicCommitSystem {
    world: CommitSimulation,
    recorder: SharedRecorder,
    /// The application's request to commit.
    operation: Option<usize>,
}

fn start(
    protocol: SimulatedProtocol,
    settings: &SettingValues,
    seed: u64,
    recorder: &SharedRecorder,
) -> Result<Box<dyn SimulatedSystem>, String> {
    let start = Time::from_millis(settings["start"]);
    let mut simulation = CommitSimulation::with_work_at(start, protocol, settings["size"], seed);
    // The maximum durations of a message and of a disk sync. Each takes at least half of its
    // maximum.
    simulation.latencies_max_micros = (ROUND_TRIP / 2, 2_000);
    simulation.trace = recorder::recording_trace(recorder);
    simulation.trace_member_states();
    Ok(Box::new(AtomicCommitSystem {
        world: simulation,
        recorder: recorder.clone(),
        operation: None,
    }))
}

impl SimulatedSystem for AtomicCommitSystem {
    fn now(&self) -> Time {
        self.world.now
    }

    fn step(&mut self, until: Time) -> Result<bool, Violation> {
        let result = Simulation::step(&mut self.world, until);
        if let Some((operation, answer)) = self.operation.zip(self.world.reported_outcome()) {
            let (outcome, text) = match answer {
                atomic_commit::Outcome::Commit => (ClientOutcome::Succeeded, "committed"),
                atomic_commit::Outcome::Abort => (ClientOutcome::Failed, "aborted"),
            };
            self.recorder.borrow_mut().complete_operation(self.world.now, operation, outcome, text);
        }
        result
    }

    fn apply(&mut self, command: Command) -> Result<bool, Violation> {
        self.world.apply(command)
    }

    fn supported_commands(&self) -> Vec<CommandDefinition> {
        let own = [
            define_command(
                (REQUESTS_HEADING, "commit", "Commit"),
                &[],
                "The application asks the coordinator to commit.",
            ),
            define_command(
                (REQUESTS_HEADING, "refuse", "Refuse"),
                &[SERVER],
                "A database that has not promised to commit rolls back, as after a deadlock.",
            ),
        ];
        faults::with_fault_commands(&own, &["wipe", "clock", "slow"])
    }

    fn execute_custom_command(&mut self, command: &ResolvedCommand) -> Result<bool, CommandError> {
        let member = match (command.verb, &command.members[..]) {
            ("commit", _) if self.operation.is_some() => {
                return Err("a run has one transaction".into());
            }
            ("commit", _) => 0,
            ("refuse", &[member]) if (1..=self.world.participants().len()).contains(&member) => {
                member
            }
            ("refuse", _) => return Err("only a database can refuse".into()),
            _ => return Ok(false),
        };
        if self.world.member_state(member).process != ProcessState::Running {
            return Err("the process is down or paused".into());
        }
        if member == 0 {
            self.operation = Some(self.recorder.borrow_mut().begin_operation(
                self.world.now,
                0,
                "commit".to_owned(),
            ));
        }
        Ok(self.world.apply(Command::Request { member })?)
    }
}
