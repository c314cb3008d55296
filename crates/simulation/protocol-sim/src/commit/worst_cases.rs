//! The worst-case scenarios in which the commit protocols behave differently, and their traces.

use crate::commit::ensemble::ENSEMBLE_MEMBERS;
use crate::commit::role::SimulatedProtocol;
use crate::commit::world::{COORDINATOR, CommitSimulation, process_name};
use atomic_commit::{Input, Outcome, ParticipantStage, Protocol};
use base::NodeId;
use sim_kit::{Event, Trace};
use std::collections::BTreeSet;
use std::time::Duration;

/// Describes what happens to a transaction across three databases when its coordinator crashes at
/// the worst moment, and when the network partitions at the worst moment. It lists the steps of the
/// protocol, without their repetitions.
#[must_use]
pub fn describe_worst_cases(protocol: impl Into<SimulatedProtocol>) -> String {
    report_worst_cases(protocol.into(), distinct_steps)
}

/// Like [`describe_worst_cases`], but lists every event of the simulator.
#[must_use]
pub fn trace_worst_cases(protocol: SimulatedProtocol) -> String {
    report_worst_cases(protocol, Trace::take_lines)
}

fn report_worst_cases(
    protocol: SimulatedProtocol,
    select_lines: fn(&mut Trace) -> Vec<String>,
) -> String {
    let mut paragraphs = vec![format!(
        "{}\nOne transaction runs across three databases. Times are in milliseconds.\n\
         An arrow marks the arrival of a message, whose sender may have crashed in the meantime.",
        introduce_protocol(protocol)
    )];
    for WorstCase { title, inject } in WORST_CASES {
        let mut simulation = CommitSimulation::new(protocol, DATABASES, 1);
        simulation.trace = Trace::keeping_last(LINES_MAX);
        simulation.trace.name = name_by_index;
        simulation.feed_input(COORDINATOR, Input::Begin);
        inject(&mut simulation);
        paragraphs.push(format!("{title}:"));
        paragraphs.push(select_lines(&mut simulation.trace).join("\n"));
        paragraphs.push(summarize_outcomes(&simulation));
    }
    paragraphs.join("\n\n")
}

const fn introduce_protocol(protocol: SimulatedProtocol) -> &'static str {
    match protocol {
        SimulatedProtocol::Library(Protocol::TwoPhase) => {
            "Two-phase commit: the databases vote, and the coordinator alone decides."
        }
        SimulatedProtocol::Library(Protocol::ThreePhase) => {
            "Three-phase commit: without a coordinator, the databases ask each other and decide."
        }
        SimulatedProtocol::Library(Protocol::Replicated) => {
            "Replicated commit: the databases vote, and an ensemble stores the decision."
        }
        SimulatedProtocol::Textbook => {
            "Textbook three-phase commit, a teaching model: a database decides alone at a timeout."
        }
    }
}

/// The first occurrence of each step of the protocol. A blocked database repeats its inquiry
/// forever.
fn distinct_steps(trace: &mut Trace) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut steps = Trace::keeping_last(LINES_MAX);
    for (at, event) in trace.take_events() {
        if let Event::Detail(text) = event
            && seen.insert(text.clone())
        {
            steps.record_detail(at, || text);
        }
    }
    steps.take_lines()
}

/// The name of the process that has this [`CommitSimulation::process_index`].
fn name_by_index(index: usize) -> String {
    match index.checked_sub(DATABASES as usize + 1) {
        Some(member) => process_name(ENSEMBLE_MEMBERS[member]),
        None => process_name(NodeId(index as u64)),
    }
}

fn crash_coordinator(simulation: &mut CommitSimulation) {
    run_until(simulation, CommitSimulation::have_all_votes_arrived);
    simulation.crash(COORDINATOR);
    simulation.run(REACTION_TIME);
}

/// Partitions the network. One side has the participant that is furthest along in the protocol, and
/// a minority of the ensemble. The coordinator crashes, so no participant can ask it for the
/// outcome.
fn partition_network(simulation: &mut CommitSimulation) {
    let all = simulation.participants().to_vec();
    let knows = |simulation: &CommitSimulation, id: NodeId| {
        matches!(
            simulation.participant_stage(id),
            Some(ParticipantStage::PreCommitted | ParticipantStage::Finished(Outcome::Commit))
        )
    };
    run_until(simulation, |simulation| all.iter().any(|id| knows(simulation, *id)));
    let ahead = all.iter().copied().filter(|id| knows(simulation, *id)).take(1);
    let keeper = simulation.ensemble_members().take(1);
    let side: Vec<NodeId> = ahead.chain([COORDINATOR]).chain(keeper).collect();
    simulation.crash(COORDINATOR);
    simulation.partition(&side);
    simulation.run(REACTION_TIME);
}

/// Runs the simulation until the condition holds.
fn run_until(simulation: &mut CommitSimulation, holds: impl Fn(&CommitSimulation) -> bool) {
    let end = simulation.now + REACTION_TIME;
    while !holds(simulation) && simulation.step(end) {}
}

fn summarize_outcomes(simulation: &CommitSimulation) -> String {
    let mut lines = vec![format!("After {} ms:", REACTION_TIME.as_millis())];
    for id in simulation.participants() {
        let state = describe_stage(simulation.participant_stage(*id));
        lines.push(format!("{} {state}", process_name(*id)));
    }
    let verdict = if simulation.violation.is_some() {
        "The outcome is split: the transaction is not atomic."
    } else if simulation.have_all_finished() {
        "All databases agree, and none has waited for the coordinator."
    } else {
        "The transaction is blocked: a database in doubt must wait for the outcome."
    };
    lines.push(verdict.to_owned());
    lines.join("\n  ")
}

const fn describe_stage(stage: Option<ParticipantStage>) -> &'static str {
    match stage {
        Some(ParticipantStage::Working) => "is still active",
        Some(ParticipantStage::Prepared | ParticipantStage::PreCommitted) => {
            "is in doubt, and keeps its locks"
        }
        Some(ParticipantStage::Finished(Outcome::Commit)) => "has committed",
        Some(ParticipantStage::Finished(Outcome::Abort)) => "has aborted",
        None => "is down",
    }
}

struct WorstCase {
    title: &'static str,
    /// Runs the transaction up to the worst moment, injects the fault, and runs on.
    inject: fn(&mut CommitSimulation),
}

const WORST_CASES: [WorstCase; 2] = [
    WorstCase {
        title: "The coordinator crashes after all votes are yes",
        inject: crash_coordinator,
    },
    WorstCase {
        title: "The network partitions once one database knows that all votes are yes",
        inject: partition_network,
    },
];

const DATABASES: u64 = 3;
/// Long enough for every process to react.
const REACTION_TIME: Duration = Duration::from_millis(300);
/// More lines than any scenario produces.
const LINES_MAX: usize = 1_000;
