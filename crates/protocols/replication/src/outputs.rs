//! Outputs that every engine produces: trace events and refusals.

use broadcast::{Input, Output, RejectionReason, RequestTag, UndeliveredOutcome};

/// Adds an event to the trace.
pub fn emit(event: trace::EnsembleEvent, out: &mut Vec<Output>) {
    out.push(Output::Trace(trace::Event::Ensemble(event)));
}

/// Refuses a proposal or a read.
pub fn reject(tag: RequestTag, reason: RejectionReason, out: &mut Vec<Output>) {
    out.push(Output::Outcome { context: tag, decision: UndeliveredOutcome::Rejected(reason) });
}

/// Handles an input on a member whose disk has failed: refuses proposals, reads and connections,
/// and ignores everything else.
pub fn handle_while_halted(input: Input, out: &mut Vec<Output>) {
    if let Input::Proposed(proposals) = input {
        proposals
            .iter()
            .for_each(|proposal| reject(proposal.context, RejectionReason::DiskFailed, out));
    } else if let Input::ReadRequested { context: tag, .. } = input {
        reject(tag, RejectionReason::DiskFailed, out);
    } else if let Input::LinkUp { link, .. } = input {
        out.push(Output::Close { link });
    }
}
