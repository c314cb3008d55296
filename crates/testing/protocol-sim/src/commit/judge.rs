//! What must hold after each step, whatever has happened. The letters are those of the invariants of
//! atomic commitment.

use atomic_commit::{Outcome, Record, Stage};
use sim_kit::Violation;
use std::collections::BTreeSet;

/// What the disks and the client know.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The disk of each participant.
    pub participants: Vec<Option<Record>>,
    /// Of the coordinator.
    pub coordinator: Option<Record>,
    /// What the client was told.
    pub answer: Option<Outcome>,
}

/// Looks at the disks. An outcome that only memory knows has no effect yet.
///
/// # Errors
/// The rule that they break.
pub fn check(facts: &Facts) -> Result<(), Violation> {
    let finished = facts.participants.iter().filter_map(|record| match record {
        Some(Record::Participant(Stage::Finished(outcome))) => Some(*outcome),
        Some(Record::Participant(_) | Record::Committed | Record::Ended) | None => None,
    });
    let recorded = matches!(facts.coordinator, Some(Record::Committed | Record::Ended));
    let outcomes: BTreeSet<Outcome> =
        finished.chain(facts.answer).chain(recorded.then_some(Outcome::Commit)).collect();
    if outcomes.len() > 1 {
        return Err(Violation::new("AC1", "some have committed, and others have aborted"));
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
        return Err(Violation::new("AC3", "there is a commit, and not all parts are durable"));
    }
    Ok(())
}
