//! The driver's part in state transfers: it holds back input that the member cannot take yet, tells
//! the engine of progress that it cannot see, and reports that progress to the operator.

use super::MemberDriver;
use super::transfer_meter::TransferMeter;
use super::tree_source::TreeChunkSource;
use crate::peers::LinkEvent;
use crate::process::sync::lock;
use base::Time;
use broadcast::LinkId;
use bytes::Bytes;
use node::Input;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What the driver knows about the transfers from and to this member.
#[derive(Debug, Default)]
pub(super) struct TransferTracker {
    /// The messages of other members that wait for a snapshot. A link reads no further while its
    /// messages wait, so the rest waits on the sender's disk.
    deferred: Vec<LinkEvent>,
    has_warned_of_log: bool,
    outgoing: BTreeMap<LinkId, TransferMeter>,
    /// When the progress of the incoming tree was last logged, or when it began to arrive.
    incoming_logged_at: Option<Time>,
}

impl MemberDriver {
    pub(super) fn send_snapshot(&mut self, link: LinkId) {
        // Throttle the transfer with pauses only if this member is serving. If it is not serving,
        // the ensemble may be unavailable until the peer has received the snapshot.
        let rests = self.member.status().is_some_and(|status| status.serving);
        let source = TreeChunkSource::begin(&self.shared, rests);
        self.peers.send_chunk_source(link, Box::new(source));
    }

    /// Takes the messages out of `events` that must wait for a snapshot, and puts them back
    /// afterwards.
    #[inline]
    pub(super) fn defer_messages_if_busy(&mut self, events: &mut Vec<LinkEvent>) {
        if self.member.is_log_overfull()
            || self.member.installing_link().is_some()
            || !self.transfers.deferred.is_empty()
        {
            self.defer_messages(events);
        }
    }

    /// Only messages wait. Other events pass, so that links can close.
    #[cold]
    fn defer_messages(&mut self, events: &mut Vec<LinkEvent>) {
        let (is_overfull, installing) =
            (self.member.is_log_overfull(), self.member.installing_link());
        if !std::mem::replace(&mut self.transfers.has_warned_of_log, is_overfull) && is_overfull {
            tracing::warn!(
                "a longer log could not be loaded at the next start: this member takes no messages \
                 from the others until a snapshot is complete"
            );
        }
        let must_wait = |event: &LinkEvent| match sender_link(event) {
            Some(link) => is_overfull || installing == Some(link),
            None => is_overfull && matches!(event, LinkEvent::UdpReadable),
        };
        let is_obsolete = |event: &LinkEvent| self.peers.is_obsolete(event);
        sort_out_messages(events, &mut self.transfers.deferred, must_wait, is_obsolete);
    }

    /// Tells the engine which transfers have made progress, before it checks its timeouts.
    pub(super) fn review_transfers(&mut self, now: Time) {
        let mut progressed = BTreeSet::new();
        if self.serving_role.is_none() {
            progressed.extend(self.transfers.deferred.iter().filter_map(sender_link));
        }
        let mut before = std::mem::take(&mut self.transfers.outgoing);
        let (had_any, mut shown) = (!before.is_empty(), Vec::new());
        for (link, progress) in self.peers.poll_bulk_links(now) {
            let mut meter =
                before.remove(&link).unwrap_or_else(|| TransferMeter::new(progress, now));
            if meter.record(progress, now) {
                progressed.insert(link);
            }
            shown.extend(self.member.peer_on_link(link).and_then(|to| meter.report(to, now)));
            self.transfers.outgoing.insert(link, meter);
        }
        if had_any {
            *lock(&self.published.transfers) = shown;
        }
        for link in progressed {
            self.handle_input(Input::Received {
                link,
                bytes: Bytes::new(),
                wall: self.clock.wall(),
            });
        }
    }

    /// The receiver reports its progress too, because a ZooKeeper leader does not.
    pub(super) fn report_incoming_tree(&mut self, now: Time) {
        if !self.is_installing {
            *lock(&self.published.received_snapshot_bytes) = self.member.received_tree_bytes();
        }
        let logged_at = &mut self.transfers.incoming_logged_at;
        let Some(received_bytes) = self.member.received_tree_bytes() else {
            return *logged_at = None;
        };
        if now.since(*logged_at.get_or_insert(now)) >= INCOMING_LOG_INTERVAL {
            *logged_at = Some(now);
            tracing::info!(
                received_bytes,
                "receiving a snapshot; `quorate ensemble status` shows the progress"
            );
        }
    }
}

fn sender_link(event: &LinkEvent) -> Option<LinkId> {
    if let LinkEvent::Received { link, .. } = event { Some(*link) } else { None }
}

/// Leaves the events that must wait in `deferred`, and the others in `events`, both in their order.
/// It drops the earlier messages of closed links. A new message is always kept: its link may look
/// closed only because `events` has yet to open it.
fn sort_out_messages(
    events: &mut Vec<LinkEvent>,
    deferred: &mut Vec<LinkEvent>,
    must_wait: impl Fn(&LinkEvent) -> bool,
    is_obsolete: impl Fn(&LinkEvent) -> bool,
) {
    deferred.retain(|event| !is_obsolete(event));
    deferred.append(events);
    events.extend(deferred.extract_if(.., |event| !must_wait(event)));
}

const INCOMING_LOG_INTERVAL: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::{LinkEvent, LinkId, sender_link, sort_out_messages};

    fn received(link: u64) -> LinkEvent {
        LinkEvent::Received { link: LinkId(link), bytes: "hello".into() }
    }

    #[test]
    fn first_message_of_a_link_that_is_not_open_yet_is_deferred_and_not_dropped() {
        let (mut events, mut deferred) = (vec![received(2)], vec![received(1)]);
        sort_out_messages(&mut events, &mut deferred, |_| true, |_| true);
        assert!(events.is_empty());
        assert!(matches!(deferred[..], [LinkEvent::Received { link: LinkId(2), .. }]));
    }

    #[test]
    fn other_links_pass_a_link_that_waits_and_earlier_messages_go_first() {
        let (mut events, mut deferred) = (vec![received(1), received(3)], vec![received(2)]);
        let waits = |event: &LinkEvent| sender_link(event) == Some(LinkId(1));
        sort_out_messages(&mut events, &mut deferred, waits, |_| false);
        assert_eq!(Vec::from_iter(events.iter().filter_map(sender_link)), [LinkId(2), LinkId(3)]);
        assert_eq!(deferred.len(), 1);
    }
}
