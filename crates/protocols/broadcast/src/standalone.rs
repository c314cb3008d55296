//! The engine of a standalone server, whose total order is the order of its journal.
//!
//! Each proposal is persisted, and delivered once it is durable. Invariant: delivered entries are
//! durable, in proposal order, and without gaps.

use crate::contract::{Input, Output, Proposal};
use crate::record::Record;
use crate::view::{RejectionReason, ServingRole, UndeliveredOutcome};
use base::{Lsn, Machine, Time, Zxid};

/// An engine with a single member and no peers.
#[derive(Debug)]
pub struct StandaloneEngine {
    last: Zxid,
    lsn: Lsn,
    failed: bool,
}

impl StandaloneEngine {
    /// Resumes after `last`, the last position of the recovered history, and immediately reports
    /// the view `Primary`.
    #[must_use]
    pub fn recover(last: Zxid, out: &mut Vec<Output>) -> StandaloneEngine {
        out.push(Output::View(ServingRole::Primary { last }));
        StandaloneEngine { last, lsn: Lsn::ZERO, failed: false }
    }

    /// Resumes after the history on disk has been replaced by a different one. `last` is the last
    /// position of the new history.
    pub fn resume_after(&mut self, last: Zxid) {
        self.last = last;
    }

    fn propose(&mut self, proposal: Proposal, out: &mut Vec<Output>) {
        let Proposal { context: tag, at, item } = proposal;
        let reason = if self.failed {
            Some(RejectionReason::DiskFailed)
        } else if at <= self.last {
            Some(RejectionReason::OutOfOrder)
        } else {
            None
        };
        if let Some(reason) = reason {
            out.push(Output::Outcome {
                context: tag,
                decision: UndeliveredOutcome::Rejected(reason),
            });
            return;
        }
        self.last = at;
        self.lsn = Lsn(self.lsn.0 + 1);
        let (lsn, record) = (self.lsn, Record::Entry { at, item: item.clone() });
        out.push(Output::Persist { lsn, record });
        out.push(Output::Deliver { at, context: Some(tag), item, after: lsn });
    }
}

impl Machine for StandaloneEngine {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, _now: Time, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Proposed(proposals) => {
                proposals.into_iter().for_each(|proposal| self.propose(proposal, out));
            }
            Input::ReadRequested { context: tag, .. } => {
                out.push(Output::ReadReady { context: tag, at_least: Zxid::ZERO });
            }
            Input::DiskFailed { .. } => {
                if !self.failed {
                    self.failed = true;
                    out.push(Output::View(ServingRole::Silent));
                }
            }
            Input::TimerExpired
            | Input::Durable { .. }
            // A standalone server has no peers, so these inputs do not apply.
            | Input::Forward { .. }
            | Input::Answer { .. }
            | Input::Heartbeat { .. }
            | Input::TransferRequested { .. }
            | Input::Checkpointed { .. }
            | Input::LinkUp { .. }
            | Input::LinkDown { .. }
            | Input::Received { .. }
            | Input::ListenFailed { .. }
            | Input::SnapshotReceived { .. }
            | Input::SnapshotInstalled { .. }
            | Input::SnapshotRefused { .. }
            | Input::ResetDone { .. }
            | Input::ResetFailed { .. }
            | Input::LogRead { .. } => {}
        }
    }

    fn deadline(&self) -> Option<Time> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::StandaloneEngine;
    use crate::contract::{Input, Output, Proposal, RequestTag};
    use crate::record::Record;
    use crate::view::{RejectionReason, ServingRole, UndeliveredOutcome};
    use base::{Lsn, Machine, Time, Zxid};
    use bytes::Bytes;

    fn propose(engine: &mut StandaloneEngine, at: i64) -> Vec<Output> {
        let mut out = Vec::new();
        let item = Bytes::from_static(b"item");
        let input = Input::Proposed(vec![Proposal { context: RequestTag(9), at: Zxid(at), item }]);
        engine.handle(Time::ZERO, input, &mut out);
        out
    }

    #[test]
    fn delivery_waits_for_the_proposals_own_record() {
        let mut out = Vec::new();
        let mut engine = StandaloneEngine::recover(Zxid(4), &mut out);
        assert_eq!(out, [Output::View(ServingRole::Primary { last: Zxid(4) })]);
        let out = propose(&mut engine, 5);
        let Output::Persist { lsn: Lsn(1), record: Record::Entry { at: Zxid(5), .. } } = &out[0]
        else {
            panic!("{out:?}")
        };
        assert!(matches!(out[1], Output::Deliver { at: Zxid(5), after: Lsn(1), .. }));
    }

    #[test]
    fn a_position_is_never_assigned_twice() {
        let mut engine = StandaloneEngine::recover(Zxid(4), &mut Vec::new());
        let rejected = UndeliveredOutcome::Rejected(RejectionReason::OutOfOrder);
        let outcome = Output::Outcome { context: RequestTag(9), decision: rejected };
        assert_eq!(propose(&mut engine, 4), [outcome]);
    }

    #[test]
    fn proposals_are_rejected_after_a_disk_failure() {
        let mut engine = StandaloneEngine::recover(Zxid(4), &mut Vec::new());
        let mut out = Vec::new();
        engine.handle(Time::ZERO, Input::DiskFailed { at: Lsn(1) }, &mut out);
        assert_eq!(out, [Output::View(ServingRole::Silent)]);
        let rejected = UndeliveredOutcome::Rejected(RejectionReason::DiskFailed);
        let outcome = Output::Outcome { context: RequestTag(9), decision: rejected };
        assert_eq!(propose(&mut engine, 5), [outcome]);
    }
}
