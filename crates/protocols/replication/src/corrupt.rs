//! Errors for logs that a member cannot use.

use base::Zxid;
use broadcast::Output;
use std::fmt;
use trace::{EnsembleEvent, Event, OperatorNotice};

/// The reason why a member cannot start from its disk. The disk was not modified.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CorruptLogError(pub String);

impl fmt::Display for CorruptLogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot recover the log: {}", self.0)
    }
}

impl std::error::Error for CorruptLogError {}

/// Stops a member whose log has diverged: it has committed up to `zxid`, but its entry at `index`
/// differs from the ensemble's. Returns the reason.
pub fn halt_diverged(index: u64, zxid: Zxid, out: &mut Vec<Output>) -> String {
    let reason = format!(
        "this member has diverged: it has committed up to zxid {zxid}, and the ensemble has another \
         entry {index}; other members may have been restored from old copies"
    );
    out.push(Output::Trace(Event::Ensemble(EnsembleEvent::Notice(OperatorNotice::Diverged {
        zxid,
    }))));
    out.push(Output::Fatal { reason: reason.clone() });
    reason
}
