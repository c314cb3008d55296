//! The safety checks that run after each step. Labels such as `AC1` name the conditions of atomic
//! commitment.

use atomic_commit::{Outcome, Record, Stage};
use sim_kit::Violation;
use sorted::SortedSet;

/// The contents of the disks and the outcome that the client received.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The disk of each participant.
    pub participants: Vec<Option<Record>>,
    /// The coordinator's disk.
    pub coordinator: Option<Record>,
    /// The outcome reported to the client.
    pub answer: Option<Outcome>,
}

/// Checks the disks. An outcome that exists only in memory has no effect yet.
///
/// # Errors
/// Returns the invariant that is violated.
pub fn check(facts: &Facts) -> Result<(), Violation> {
    let finished = facts.participants.iter().filter_map(|record| match record {
        Some(Record::Participant(Stage::Finished(outcome))) => Some(*outcome),
        Some(Record::Participant(_) | Record::Committed | Record::Ended) | None => None,
    });
    let recorded = matches!(facts.coordinator, Some(Record::Committed | Record::Ended));
    let outcomes: SortedSet<Outcome> =
        finished.chain(facts.answer).chain(recorded.then_some(Outcome::Commit)).collect();
    if outcomes.len() > 1 {
        return Err(Violation::new("AC1", "some processes committed and others aborted"));
    }
    let has_voted = |record: &Option<Record>| {
        matches!(
            record,
            Some(Record::Participant(
                Stage::Prepared | Stage::PreCommitted | Stage::Finished(Outcome::Commit)
            ))
        )
    };
    if outcomes.contains(&Outcome::Commit) && !facts.participants.iter().all(has_voted) {
        return Err(Violation::new("AC3", "committed although not all branches are prepared"));
    }
    Ok(())
}
