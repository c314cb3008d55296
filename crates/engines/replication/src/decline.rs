//! The answers of a member whose disk has failed.

use broadcast::{Decision, Input, Output, Proposal, Refusal};

/// Refuses proposals, reads and connections. No other input has an answer.
pub fn decline(input: Input, out: &mut Vec<Output>) {
    let decision = Decision::Rejected(Refusal::DiskFailed);
    if let Input::Proposed(proposals) = input {
        let refuse = |proposal: Proposal| Output::Outcome { context: proposal.context, decision };
        out.extend(proposals.into_iter().map(refuse));
    } else if let Input::ReadRequested { context, .. } = input {
        out.push(Output::Outcome { context, decision });
    } else if let Input::LinkUp { link, .. } = input {
        out.push(Output::Close { link });
    }
}
