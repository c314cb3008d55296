//! Logs that a member cannot go on with.

use base::Zxid;
use broadcast::Output;
use std::fmt;
use trace::{Ensemble, Event, Notice};

/// The member cannot start from what is on its disk, for this reason. Nothing was changed there.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Corrupt(pub String);

impl fmt::Display for Corrupt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the log cannot be gone on with: {}", self.0)
    }
}

impl std::error::Error for Corrupt {}

/// Stops a member that has committed other entries, up to `zxid`, than its ensemble has at `index`.
/// Returns the reason.
pub fn diverged(index: u64, zxid: Zxid, out: &mut Vec<Output>) -> String {
    let reason = format!(
        "this member has diverged: it has committed up to zxid {zxid}, and the ensemble has another \
         entry {index}; other members may have been restored from old copies"
    );
    out.push(Output::Trace(Event::Ensemble(Ensemble::Notice(Notice::Diverged { zxid }))));
    out.push(Output::Fatal { reason: reason.clone() });
    reason
}
