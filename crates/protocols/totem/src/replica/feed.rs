//! How a member that is far behind catches up outside the ring.
//!
//! In the ring it would receive every write twice, and the token would wait for its busy link. So:
//!
//! 1. The member leaves the ring, and subscribes to the entries of the member with the best log.
//! 2. That member sends a snapshot if necessary, and then each entry as it is committed. Its host
//!    queues what the link cannot take yet, so the backlog needs no memory.
//! 3. The subscriber sends probes, whose echoes queue up behind the entries. When an echo returns
//!    quickly, the subscriber has caught up. It enters the ring again when its disk has, too.
//!
//! Invariant: a subscriber appends only committed entries, and takes part in no epoch.

use super::epochs::EpochPhase;
use super::message::LinkMessage;
use super::{Replica, TimerKind};
use crate::message::Message;
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use replication::log::Entry;
use std::collections::BTreeMap;
use std::time::Duration;

/// The feeds from and to this member.
#[derive(Clone, Debug, Default)]
pub(super) struct Feeds {
    pub(super) subscription: Option<Subscription>,
    /// For each link to a subscriber, the index of the next entry to send.
    pub(super) outgoing: BTreeMap<LinkId, u64>,
}

/// The state of a member that receives another member's entries.
#[derive(Clone, Debug)]
pub(super) struct Subscription {
    link: LinkId,
    /// When the link last made progress.
    last_contact: Time,
    /// When the log last changed.
    changed_at: Time,
    /// The time that the last echo took.
    lag: Duration,
    /// When an echo first showed no backlog.
    link_drained_at: Option<Time>,
    /// Whether this member has caught up, and is waiting for a ring with the others.
    is_returning: bool,
}

impl Replica {
    /// Whether this member stays out of the ring, because it is slow or is catching up.
    pub(super) fn stays_out_of_ring(&self) -> bool {
        self.stall_monitor.is_withdrawn()
            || self.feeds.subscription.as_ref().is_some_and(|it| !it.is_returning)
    }

    /// Whether this member takes entries or a snapshot outside an epoch.
    pub(super) fn is_catching_up(&self) -> bool {
        self.feeds.subscription.is_some() || matches!(self.phase, EpochPhase::Behind(_))
    }

    /// Leaves the ring, and asks for everything that this member lacks.
    pub(super) fn subscribe(&mut self, link: LinkId, now: Time, out: &mut Vec<Output>) {
        let last = self.log.last_index();
        let log_end = (last == self.log.committed()).then(|| (last, self.log.last_term()));
        self.send_to_connected(&Message::Leave(self.ring.id()).encode(), out);
        let (last_contact, changed_at, lag, is_returning) = (now, now, Duration::MAX, false);
        let link_drained_at = None;
        self.feeds.subscription = Some(Subscription {
            link,
            last_contact,
            changed_at,
            lag,
            link_drained_at,
            is_returning,
        });
        self.phase = EpochPhase::NoQuorum;
        self.update_allowed_nodes(now, out);
        self.send_on_link(link, LinkMessage::Subscribe { log_end }, out);
        self.probe_backlog(now, out);
    }

    /// Sends the next probe, which also shows the sender that this member is alive. Ends a
    /// subscription whose link is silent.
    pub(super) fn probe_backlog(&mut self, now: Time, out: &mut Vec<Output>) {
        let Some(Subscription { link, last_contact, .. }) = self.feeds.subscription else { return };
        let limits = self.config.limits;
        if !self.links.is_ready(link) {
            return self.end_subscription(link, now, out);
        }
        if self.incoming_snapshot.is_none() && now.since(last_contact) >= limits.snapshot_timeout {
            return self.close_with_reason(link, "the catch-up has stalled".to_owned(), now, out);
        }
        self.send_on_link(link, LinkMessage::Probe { sent: now }, out);
        self.timers.set(TimerKind::Fetch, now + limits.heartbeat * 5);
    }

    /// Records progress on a connection, which may be that of the subscription.
    #[inline]
    pub(super) fn subscription_progressed(&mut self, link: LinkId, now: Time) {
        if let Some(subscription) = self.feeds.subscription.as_mut().filter(|it| it.link == link) {
            subscription.last_contact = now;
        }
    }

    /// Records that the log has changed, so that more entries may follow the earlier probes.
    pub(super) fn subscription_advanced(&mut self, now: Time) {
        if let Some(subscription) = &mut self.feeds.subscription {
            (subscription.last_contact, subscription.changed_at) = (now, now);
        }
    }

    /// Appends the entries that this member lacks. An earlier subscription may have left others in
    /// flight.
    pub(super) fn append_fed_entries(
        &mut self,
        first: u64,
        entries: Vec<Entry>,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        // Without a subscription, this member may have described its log in a report.
        if self.feeds.subscription.is_none() {
            return;
        }
        if self.incoming_snapshot.is_some() || self.log.last_index() != self.log.committed() {
            return;
        }
        for (index, entry) in (first..).zip(entries) {
            if index == self.log.last_index() + 1 {
                self.log.append(entry, &mut self.journal, out);
            }
        }
        self.subscription_advanced(now);
        self.commit_upto(now, self.log.last_index(), out);
    }

    /// Returns to the ring if the echo shows no backlog. On a distant link, the lag stops falling
    /// before it is short. A member whose disk still has a backlog would have to withdraw at once.
    pub(super) fn handle_echo(&mut self, sent: Time, now: Time, out: &mut Vec<Output>) {
        let Some(subscription) = self.feeds.subscription.as_mut().filter(|it| !it.is_returning)
        else {
            return;
        };
        let lag = now.since(sent);
        let has_settled = std::mem::replace(&mut subscription.lag, lag) <= lag;
        let is_drained =
            lag <= self.config.limits.heartbeat || (has_settled && lag <= self.config.timing.token);
        let drained_for =
            is_drained.then(|| now.since(*subscription.link_drained_at.get_or_insert(now)));
        let is_ready = |it| it >= DISK_WAIT_MAX || !self.stall_monitor.was_sync_slow();
        if sent >= subscription.changed_at || drained_for.is_some_and(is_ready) {
            subscription.is_returning = true;
            self.stall_monitor.forget_stalls();
            self.return_to_ring(now, out);
        }
    }

    /// Ends the subscription of a member that has caught up, because it is about to describe its
    /// log.
    pub(super) fn end_subscription_if_returning(&mut self) {
        self.feeds.subscription.take_if(|it| it.is_returning);
    }

    /// Ends the subscription on a lost connection. The next ring finds this member a new source.
    pub(super) fn end_subscription(&mut self, link: LinkId, now: Time, out: &mut Vec<Output>) {
        if self.feeds.subscription.take_if(|it| it.link == link).is_some() {
            self.return_to_ring(now, out);
        }
    }

    fn return_to_ring(&mut self, now: Time, out: &mut Vec<Output>) {
        self.update_allowed_nodes(now, out);
        self.ring.announce_presence(now, &mut self.ring_outputs);
    }

    /// Responds to [`LinkMessage::Subscribe`].
    pub(super) fn begin_feed(
        &mut self,
        link: LinkId,
        log_end: Option<(u64, u64)>,
        out: &mut Vec<Output>,
    ) {
        let shared = log_end.filter(|(last, epoch)| self.log.term(*last) == Some(*epoch));
        if let Some(last) = shared.map(|(last, _)| last).or_else(|| self.send_snapshot(link, out)) {
            self.feeds.outgoing.insert(link, last + 1);
            self.feed_subscribers(out);
        }
    }

    /// Sends the subscribers the committed entries that they have not been sent yet.
    #[cold]
    pub(super) fn feed_subscribers(&mut self, out: &mut Vec<Output>) {
        let (committed, (base, _)) = (self.log.committed(), self.log.base());
        for (link, mut first) in std::mem::take(&mut self.feeds.outgoing) {
            // The log of a member that has installed a snapshot itself no longer has those entries.
            if first <= base || !self.links.is_ready(link) {
                continue;
            }
            while first <= committed {
                let entries = self.entry_batch(first, committed);
                let next = first + entries.len() as u64;
                self.send_on_link(link, LinkMessage::Entries { first, entries }, out);
                first = next;
            }
            self.feeds.outgoing.insert(link, first);
        }
    }

    /// Stops feeding the members that take part in the next epoch.
    pub(super) fn end_feeds(&mut self, takes_part: impl Fn(NodeId) -> bool) {
        let links = &self.links;
        self.feeds
            .outgoing
            .retain(|link, _| links.node(*link).is_some_and(|node| !takes_part(node)));
    }
}

/// A disk whose syncs are still slow after this time has no backlog, but is always slow. The disks
/// of the others may be as slow, so the member returns.
const DISK_WAIT_MAX: Duration = Duration::from_secs(10);
