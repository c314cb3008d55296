//! The verdicts on invariants and consistency models, each with the time of its first violation.

use crate::recorder::Recorder;
use crate::recording::{ClientOutcome, PropertyVerdict, ViolationEvidence};
use sim_kit::Violation;
use sim_kit::checker::consistency::{ConsistencyModel, RegisterCall, find_violation};

/// An invariant that a simulator checks after every step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Invariant {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    /// A simulator's rule belongs to this invariant if it starts with one of these prefixes.
    pub(crate) rules: &'static [&'static str],
}

/// The verdicts on these invariants, given the violation that ended the run. If the violated rule
/// belongs to none of the invariants, it gets a verdict of its own.
pub(crate) fn invariant_verdicts(
    invariants: &[Invariant],
    ended: Option<&(u64, Violation)>,
) -> Vec<PropertyVerdict> {
    let mut evidence = ended.map(|(at, violation)| {
        (
            violation.rule,
            ViolationEvidence { at: *at, text: violation.to_string(), operations: Vec::new() },
        )
    });
    let verdict = |&Invariant { name, about, rules }| {
        let own = evidence.take_if(|(rule, _)| rules.iter().any(|start| rule.starts_with(start)));
        PropertyVerdict { name, about, violation: own.map(|(_, evidence)| evidence) }
    };
    let mut verdicts: Vec<PropertyVerdict> = invariants.iter().map(verdict).collect();
    let about = "One of the simulator's other checks.";
    verdicts.extend(evidence.map(|(name, it)| PropertyVerdict {
        name,
        about,
        violation: Some(it),
    }));
    verdicts
}

/// A model with its name, its definition, and what a violation means.
pub(crate) type ModelDescription = (ConsistencyModel, &'static str, &'static str, &'static str);

pub(crate) const CONSISTENCY_MODELS: [ModelDescription; 3] = [
    (
        ConsistencyModel::Linearizable,
        "linearizable",
        "Every operation takes effect at one moment between its request and its reply.",
        "No order that respects real time explains",
    ),
    (
        ConsistencyModel::Sequential,
        "sequential",
        "All clients see one order of the operations, in which each client's own keep their order.",
        "No order that respects each client's own order explains",
    ),
    (
        ConsistencyModel::Causal,
        "causal",
        "Each client sees the writes in some order in which every cause precedes its effects.",
        "For one client, no order that respects cause and effect explains",
    ),
];

pub(crate) const SESSION_GUARANTEES: [ModelDescription; 4] = [
    (
        ConsistencyModel::ReadYourWrites,
        "read your writes",
        "A client never reads a value that the replicas order before its own write.",
        "A client reads an older value than it has written",
    ),
    (
        ConsistencyModel::MonotonicReads,
        "monotonic reads",
        "A client never reads a value that the replicas order before one that it has read.",
        "A client reads an older value than before",
    ),
    (
        ConsistencyModel::MonotonicWrites,
        "monotonic writes",
        "Replicas order the writes of one client as the client made them.",
        "The replicas order a client's write before its earlier one",
    ),
    (
        ConsistencyModel::WritesFollowReads,
        "writes follow reads",
        "Replicas order a write after the values that its client has read.",
        "The replicas order a write before a value that its client had read",
    ),
];

/// The verdicts on the reads and writes so far.
pub(crate) fn history_verdicts(
    recorder: &Recorder,
    models: &[ModelDescription],
) -> Vec<PropertyVerdict> {
    let operations = &recorder.recording.operations;
    let mut times: Vec<u64> = operations.iter().filter_map(|it| it.returned).collect();
    times.sort();
    let verdict = |&(model, name, about, meaning): &ModelDescription| {
        let proof = |at: u64| {
            let (indexes, calls) = history_at(recorder, at);
            Some(
                find_violation(model, &calls)?
                    .into_iter()
                    .map(|call| indexes[call])
                    .collect::<Vec<_>>(),
            )
        };
        // A binary search finds the first violation: later results only add constraints, so a
        // violated history stays violated.
        let first = times.get(times.partition_point(|at| proof(*at).is_none())).copied();
        let violation = first.and_then(|at| {
            let proof = proof(at)?;
            let calls = proof.iter().map(|operation| describe_access(recorder, *operation));
            let text = format!("{meaning}: {}.", calls.collect::<Vec<_>>().join("; "));
            Some(ViolationEvidence { at, text, operations: proof })
        });
        PropertyVerdict { name, about, violation }
    };
    models.iter().map(verdict).collect()
}

/// Describes a write of the register, or a read with its result.
fn describe_access(recorder: &Recorder, index: usize) -> String {
    let operation = &recorder.recording.operations[index];
    let client = &recorder.recording.members[operation.client].id;
    let is_write = recorder.accesses.iter().any(|&(other, is_write, _)| other == index && is_write);
    if is_write {
        format!("{client}: {}", operation.request)
    } else {
        format!("{client}: {} → {}", operation.request, operation.result)
    }
}

/// The history as the clients know it at time `at`. Also returns the index of each call's
/// operation.
fn history_at(recorder: &Recorder, at: u64) -> (Vec<usize>, Vec<RegisterCall>) {
    let call = |&(index, is_write, value): &(usize, bool, u64)| {
        let it = &recorder.recording.operations[index];
        let outcome = if it.returned.is_some_and(|it| it <= at) {
            it.outcome
        } else {
            ClientOutcome::Unknown
        };
        let returned = match outcome {
            ClientOutcome::Succeeded => it.returned,
            ClientOutcome::Unknown if is_write && it.invoked <= at => None,
            ClientOutcome::Unknown | ClientOutcome::Failed => return None,
        };
        let (client, invoked) = (it.client, it.invoked);
        let timestamp = recorder.timestamps.get(&value).copied().unwrap_or(0);
        Some((index, RegisterCall { client, is_write, value, timestamp, invoked, returned }))
    };
    let mut calls: Vec<_> = recorder.accesses.iter().filter_map(call).collect();
    calls.sort_by_key(|(index, _)| *index);
    calls.into_iter().unzip()
}
