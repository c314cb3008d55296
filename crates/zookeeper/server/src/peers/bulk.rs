//! Finds the links that carry a snapshot or a long backlog, and keeps the system from closing them.
//!
//! A member stops reading while it stores a snapshot. To the system's timeout for unacknowledged
//! data, that looks like a lost connection. The member keeps sending, however, so on such a link
//! the timeout applies only while the peer is silent.

use super::{BulkProgress, PeerLinks};
use base::Time;
use broadcast::LinkId;

/// When a link's peer last sent anything.
#[derive(Debug, Default)]
pub(super) struct SilenceTracker {
    /// Whether bytes have arrived since the last poll.
    pub(super) has_received: bool,
    /// `None` unless the link has carried a snapshot or a long backlog.
    received_at: Option<Time>,
    is_timeout_suspended: bool,
}

impl PeerLinks {
    /// The progress of each link that carries a snapshot or a long backlog. Call it periodically.
    pub(crate) fn poll_bulk_links(&mut self, now: Time) -> Vec<(LinkId, BulkProgress)> {
        let mut all = Vec::new();
        for (id, open) in &mut self.open {
            let (progress, silence) = (open.link.bulk_progress(), &mut open.silence);
            all.extend(progress.map(|progress| (*id, progress)));
            let has_received = std::mem::take(&mut silence.has_received);
            let since = silence.received_at.or(progress.map(|_| now));
            silence.received_at = since.map(|at| if has_received { now } else { at });
            let Some((timeout, at)) =
                self.context.settings.unacknowledged_max.zip(silence.received_at)
            else {
                continue;
            };
            let is_alive = now.since(at) < timeout;
            if std::mem::replace(&mut silence.is_timeout_suspended, is_alive) != is_alive {
                // This fails only on a broken socket, which the link's task reports.
                let timeout = (!is_alive).then_some(timeout);
                let _ = platform::set_unacknowledged_timeout(open.link.socket().stream(), timeout);
            }
        }
        all
    }
}
