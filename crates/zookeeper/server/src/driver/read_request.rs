//! Disk reads that the member requests, and that other threads perform.

use base::Zxid;
use broadcast::LinkId;
use node::Input;

/// A read that the member has requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskReadRequest {
    /// The tree as it was at a zxid ([`node::Output::Reload`]).
    State { at: Zxid },
    /// The log starting at a zxid, for the peer of a link ([`node::Output::ReadLog`]).
    /// There is memory for a log of `tree_percent` of the tree's size.
    Log { link: LinkId, from: Zxid, tree_percent: usize },
}

impl DiskReadRequest {
    /// The input to give the member if the read could not be started. If a log read fails, the
    /// member sends the peer a snapshot instead.
    pub(crate) fn failure_input(self, reason: String) -> Input {
        match self {
            DiskReadRequest::State { .. } => Input::ReloadFailed { reason },
            DiskReadRequest::Log { link, .. } => Input::LogRead { link, entries: Vec::new() },
        }
    }
}
