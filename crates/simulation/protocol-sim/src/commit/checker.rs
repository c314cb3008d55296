//! The safety checks that run after each step. Labels such as `AC1` name the conditions of atomic
//! commitment.

use atomic_commit::{DurableRecord, Outcome, ParticipantStage};
use sim_kit::Violation;
use std::collections::BTreeSet;

/// Checks the disks of the participants and the coordinator, and the outcome that the client has
/// received. An outcome that exists only in memory has no effect yet.
pub(super) fn check_atomic_commit(
    participants: &[Option<DurableRecord>],
    coordinator: Option<DurableRecord>,
    answer: Option<Outcome>,
) -> Result<(), Violation> {
    let finished = participants.iter().filter_map(|record| match record {
        Some(DurableRecord::Participant(ParticipantStage::Finished(outcome))) => Some(*outcome),
        Some(DurableRecord::Participant(_) | DurableRecord::Committed | DurableRecord::Ended)
        | None => None,
    });
    let recorded = matches!(coordinator, Some(DurableRecord::Committed | DurableRecord::Ended));
    let outcomes: BTreeSet<Outcome> =
        finished.chain(answer).chain(recorded.then_some(Outcome::Commit)).collect();
    if outcomes.len() > 1 {
        let what = "all processes must reach one outcome, but some committed and others aborted";
        return Err(Violation::new("AC1", what));
    }
    let has_voted = |record: &Option<DurableRecord>| {
        matches!(
            record,
            Some(DurableRecord::Participant(
                ParticipantStage::Prepared
                    | ParticipantStage::PreCommitted
                    | ParticipantStage::Finished(Outcome::Commit)
            ))
        )
    };
    if outcomes.contains(&Outcome::Commit) && !participants.iter().all(has_voted) {
        let what = "all branches must be prepared before a commit, but some are not";
        return Err(Violation::new("AC3", what));
    }
    Ok(())
}
