//! Lets a member apply committed transactions before its own disk has them, so that its clients
//! wait for the fastest quorum of disks only. See
//! `docs/decisions/0033-members-run-ahead-of-their-disks.md`.
//!
//! Invariant: the transactions that a member has applied and not synced are on the disks of a
//! quorum, and stay within the limits of [`Member::allow_run_ahead`].

use super::Member;
use crate::shared::SharedTreeAccess;
use base::{Lsn, Time};
use std::collections::VecDeque;
use std::time::Duration;
use trace::{EnsembleEvent, Event, OperatorNotice};

/// How far the disk lags behind the commits.
#[derive(Debug)]
pub(super) struct DiskLagTracker {
    time_max: Duration,
    bytes_max: usize,
    /// The committed transactions that are not durable here, oldest first.
    unsynced: VecDeque<UnsyncedBatch>,
    unsynced_bytes: usize,
    /// Whether the lag has exceeded `time_max`, and has not fallen to half of that since.
    is_exceeded: bool,
    /// Since when every sync has been slow.
    slow_since: Option<Time>,
    /// Whether the last sync showed that the disk stays slow.
    stays_slow: bool,
    /// The earliest time of the next leadership transfer, and the pause after that one.
    next_transfer: (Time, Duration),
}

/// The transactions that one input has committed.
#[derive(Debug)]
struct UnsyncedBatch {
    last: Lsn,
    committed: Time,
    bytes: usize,
}

impl DiskLagTracker {
    /// Counts a transaction that was committed just now, and is in the record `after`.
    #[inline]
    pub(super) fn record_delivered(&mut self, now: Time, after: Lsn, durable: Lsn, size: usize) {
        if after <= durable {
            self.slow_since = None;
            return;
        }
        let bytes = size + ENTRY_OVERHEAD;
        self.unsynced_bytes += bytes;
        match self.unsynced.back_mut().filter(|group| group.committed == now) {
            Some(group) => {
                group.last = group.last.max(after);
                group.bytes += bytes;
            }
            None => self.unsynced.push_back(UnsyncedBatch { last: after, committed: now, bytes }),
        }
    }

    /// Takes in a finished sync.
    pub(super) fn record_synced(&mut self, now: Time, durable: Lsn) {
        if self.unsynced.front().is_none_or(|oldest| oldest.last > durable) {
            return;
        }
        let is_slow = self.lag(now) > self.time_max / SLOW_DIVISOR;
        self.slow_since = is_slow.then(|| self.slow_since.unwrap_or(now));
        self.stays_slow =
            self.slow_since.is_some_and(|since| now.since(since) >= self.time_max * 2);
        while let Some(group) = self.unsynced.pop_front_if(|group| group.last <= durable) {
            self.unsynced_bytes -= group.bytes;
        }
        debug_assert_eq!(self.unsynced.is_empty(), self.unsynced_bytes == 0, "bytes add up");
    }

    fn lag(&self, now: Time) -> Duration {
        self.unsynced.front().map_or(Duration::ZERO, |oldest| now.since(oldest.committed))
    }

    fn needs_lag_check(&self) -> bool {
        !self.unsynced.is_empty() || self.is_exceeded || self.stays_slow
    }
}

impl<S: SharedTreeAccess> Member<S> {
    /// Lets the member apply a transaction as soon as a quorum has it on disk, if the engine allows
    /// that. By default the member also waits for its own disk.
    ///
    /// While more than `bytes_max` are committed and not durable here, the member waits again. If a
    /// transaction has been in that state for `time_max`, the member also disconnects its clients.
    /// A leader transfers its leadership then, or if its disk lags by a twentieth of that time for
    /// twice that time.
    ///
    /// The host must not finish a snapshot before [`Member::last_unsynced_lsn`] is durable.
    pub fn allow_run_ahead(&mut self, time_max: Duration, bytes_max: usize) {
        self.run_ahead = self.engine.delivers_after_quorum().then(|| DiskLagTracker {
            time_max,
            bytes_max,
            unsynced: VecDeque::new(),
            unsynced_bytes: 0,
            is_exceeded: false,
            slow_since: None,
            stays_slow: false,
            next_transfer: (Time::ZERO, time_max * 4),
        });
    }

    /// Whether the member can serve writes while its disk is syncing.
    #[must_use]
    pub fn may_run_ahead(&self) -> bool {
        self.run_ahead.is_some()
    }

    /// The record that must become durable before the log has everything that the tree has now.
    /// `None` if the log has that already.
    #[must_use]
    pub fn last_unsynced_lsn(&self) -> Option<Lsn> {
        self.run_ahead.as_ref()?.unsynced.iter().map(|group| group.last).max()
    }

    /// How long ago the oldest transaction that this member's disk lacks was committed.
    #[must_use]
    pub fn disk_lag(&self, now: Time) -> Duration {
        self.run_ahead.as_ref().map_or(Duration::ZERO, |it| it.lag(now))
    }

    /// Whether the member refuses clients because its disk is too far behind.
    #[must_use]
    pub fn is_disk_behind(&self) -> bool {
        self.run_ahead.as_ref().is_some_and(|it| it.is_exceeded)
    }

    /// The last record whose deliveries may be applied. Until a member has a role, the engine may
    /// deliver entries that only become committed with this member's own disk.
    #[inline]
    pub(super) fn applicable_lsn(&self, now: Time) -> Lsn {
        let is_within = |it: &DiskLagTracker| {
            !it.is_exceeded && it.unsynced_bytes <= it.bytes_max && it.lag(now) <= it.time_max
        };
        let runs_ahead = self.is_tree_committed && self.run_ahead.as_ref().is_some_and(is_within);
        if runs_ahead { Lsn(u64::MAX) } else { self.durable }
    }

    /// Enforces the time limit. It needs no timer, because heartbeats arrive much more often.
    #[inline]
    pub(super) fn check_disk_lag(&mut self, now: Time) {
        let Some(it) = self.run_ahead.as_mut().filter(|it| it.needs_lag_check()) else { return };
        let lag = it.lag(now);
        let is_exceeded = match it.is_exceeded {
            true => lag > it.time_max / 2,
            false => self.is_tree_committed && lag > it.time_max,
        };
        if is_exceeded != std::mem::replace(&mut it.is_exceeded, is_exceeded) {
            self.keeper.refuse_clients(is_exceeded);
            let limit_ms = u64::try_from(it.time_max.as_millis()).unwrap_or(u64::MAX);
            let notice = if is_exceeded {
                OperatorNotice::DiskBehind { limit_ms }
            } else {
                OperatorNotice::DiskCaughtUp
            };
            self.events.push(Event::Ensemble(EnsembleEvent::Notice(notice)));
        }
        let (earliest, pause) = it.next_transfer;
        let is_due = std::mem::take(&mut it.stays_slow) || is_exceeded;
        if is_due
            && earliest <= now
            && self.keeper.is_primary()
            && self.engine.give_up_leadership(now, &mut self.engine_out)
        {
            // Priorities, or the next election, may make this member the leader again.
            it.next_transfer = (now + pause, (pause * 2).min(it.time_max * PAUSE_FACTOR_MAX));
            it.slow_since = None;
            self.events
                .push(Event::Ensemble(EnsembleEvent::Notice(OperatorNotice::SlowLeaderDisk)));
        }
    }
}

/// A sync is slow if it ends later than this part of the time limit after the commit.
const SLOW_DIVISOR: u32 = 20;
/// The longest pause between two leadership transfers, as a multiple of the time limit.
const PAUSE_FACTOR_MAX: u32 = 120;
/// The memory of a transaction in the queues of the engine and the host, apart from its bytes.
const ENTRY_OVERHEAD: usize = 256;
