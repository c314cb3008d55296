//! A restore of the store, after which an operator resumes or compensates the saga.

use super::world::{SagaEvent, SagaProcess, SagaWorld};
use saga_core::{RestoredDecision, Saga, SagaPhase, SagaRecord};
use std::time::Duration;

impl SagaWorld {
    /// The saga as a restore would suspend it. An open transaction is left out, because it may
    /// register branches that no record shows.
    pub(super) fn back_up(&self) -> Option<Saga> {
        let saga = self.record.unfinished()?;
        if matches!(saga.progress.phase, SagaPhase::Open) {
            return None;
        }
        Some(Saga { is_suspended: true, ..saga.clone() })
    }

    /// The operator decides at random, and takes the other decision if one is refused.
    pub(super) fn restore(&mut self, backup: &Saga) {
        self.kill(SagaProcess::Caller);
        for server in &mut self.servers {
            server.drop_driver();
            server.down_until = self.now + RESTORE_TIME;
        }
        (self.record, self.version) = (SagaRecord::Missing, self.version + 1);
        self.run_until(self.now + RESTORE_TIME);

        let mut decision =
            *self.rng.pick(&[RestoredDecision::Resume, RestoredDecision::Compensate]);
        if backup.objection_to(RestoredDecision::Resume).is_some() {
            decision = RestoredDecision::Compensate;
        } else if backup.objection_to(decision).is_some() {
            decision = RestoredDecision::Resume;
        }
        self.trace.record_detail(self.now, || format!("restore {backup:?}, and {decision:?}"));
        let saga = backup.after_decision(decision, self.now.as_millis());
        let saga = saga.expect("it has no objection").expect("it is not discarded");
        (self.record, self.version) = (super::servers::stored(&saga), self.version + 1);
        for server in 0..self.servers.len() {
            self.schedule(Duration::ZERO, SagaEvent::Scan { server });
        }
    }
}

/// Longer than any message is in flight, as a real restore is.
const RESTORE_TIME: Duration = Duration::from_secs(600);
