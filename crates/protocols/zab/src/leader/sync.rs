//! The choice between DIFF, TRUNC and SNAP. It depends only on the histories of the leader and the
//! learner.
//!
//! ```text
//! leader's entries           learner's end   choice
//! (1,7) (1,8) (2,1) (2,2)    (1,8)           DIFF: it gets (2,1) and (2,2)
//!                            (2,5)           TRUNC to (2,2): (2,3) to (2,5) were never committed
//!                            (1,9)           SNAP: a TRUNC must not cross an epoch
//!                            (1,3)           the log on the disk, or else SNAP
//! ```
//! Source: ZooKeeper's `LearnerHandler.syncFollower`. This module follows its rules, but avoids
//! snapshots for learners that lack only a few entries. See [`choose_sync_plan`].

use base::Zxid;

/// How a learner gets the leader's history. `from` is a zero-based index into the entries that were
/// passed to [`choose_sync_plan`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncPlan {
    /// The learner's history is a prefix of the leader's. It gets the entries starting at `from`.
    Diff {
        /// The zxid of the last entry to send. The DIFF packet carries it, but the learner ignores
        /// it.
        upto: Zxid,
        /// The first entry that the learner lacks.
        from: usize,
    },
    /// The learner truncates its log after the zxid `to`, then gets the entries starting at the
    /// index `from`.
    Trunc {
        /// The last entry that the leader and the learner have in common.
        to: Zxid,
        /// The first entry that the learner lacks.
        from: usize,
    },
    /// The learner needs entries older than those in the leader's memory. The leader's log on disk
    /// may still have them.
    ReadLog,
    /// The learner gets a snapshot.
    Snap,
}

/// Chooses the plan for a learner whose history ends at `p`. `entries` are the zxids of the
/// leader's entries that count as committed, without gaps. `before` is the zxid just before them,
/// if known. `last` is the end of the leader's history.
///
/// Deviations: in the cases below, ZooKeeper sends a snapshot, whereas this function synchronizes
/// the learner incrementally.
/// - A learner whose history ends at `before`. Because of this rule, the members of a new ensemble
///   exchange no snapshots.
/// - A learner whose history ends between `before` and the first entry. `before` is treated as an
///   entry.
/// - A learner whose history ends at the start of an epoch that is later than all of `entries`.
///   That epoch had an established leader, so every later leader has the history up to the epoch's
///   start. Nothing was committed in the epoch itself.
pub(crate) fn choose_sync_plan(
    p: Zxid,
    before: Option<Zxid>,
    entries: impl ExactSizeIterator<Item = Zxid> + Clone,
    last: Zxid,
) -> SyncPlan {
    let count = entries.len();
    let min = entries.clone().next().unwrap_or(last);
    let max = entries.clone().last().unwrap_or(last);
    if p == last {
        return SyncPlan::Diff { upto: p, from: count };
    }
    if Some(p) == before {
        return SyncPlan::Diff { upto: max, from: 0 };
    }
    if p > max {
        // A TRUNC must name an entry, and the start of an epoch is not an entry.
        return if is_epoch_start(p) {
            SyncPlan::Diff { upto: max, from: count }
        } else if is_epoch_start(max) {
            SyncPlan::Snap
        } else {
            SyncPlan::Trunc { to: max, from: count }
        };
    }
    let mut prefix = before.filter(|before| *before < p);
    if p < min && prefix.is_none() {
        return SyncPlan::ReadLog;
    }
    for (index, at) in entries.enumerate() {
        if at < p {
            prefix = Some(at);
        } else if at == p {
            return SyncPlan::Diff { upto: max, from: index + 1 };
        } else if is_epoch_start(p) {
            return SyncPlan::Diff { upto: max, from: index };
        } else if let Some(to) = prefix.filter(|_| at.epoch() == p.epoch()) {
            return SyncPlan::Trunc { to, from: index };
        } else {
            return SyncPlan::Snap; // a TRUNC must not cross an epoch
        }
    }
    // No entry follows `p`, only the start of a later epoch.
    match prefix.filter(|to| to.epoch() == p.epoch() && !is_epoch_start(*to)) {
        _ if is_epoch_start(p) => SyncPlan::Diff { upto: max, from: count },
        Some(to) => SyncPlan::Trunc { to, from: count },
        None => SyncPlan::Snap,
    }
}

const fn is_epoch_start(at: Zxid) -> bool {
    at.counter() == 0
}

#[cfg(test)]
mod tests {
    use super::{SyncPlan, choose_sync_plan};
    use base::Zxid;

    const fn at(epoch: i64, counter: i64) -> Zxid {
        Zxid(epoch << 32 | counter)
    }

    fn plan(p: Zxid, entries: &[Zxid], last: Zxid) -> SyncPlan {
        choose_sync_plan(p, None, entries.iter().copied(), last)
    }

    const RING: &[Zxid] = &[at(1, 7), at(1, 8), at(2, 1), at(2, 2)];

    #[test]
    fn up_to_date_learner_gets_an_empty_diff() {
        assert_eq!(plan(at(2, 2), RING, at(2, 2)), SyncPlan::Diff { upto: at(2, 2), from: 4 });
        assert_eq!(plan(at(3, 0), RING, at(3, 0)), SyncPlan::Diff { upto: at(3, 0), from: 4 });
    }

    #[test]
    fn lagging_learner_gets_the_missing_entries() {
        assert_eq!(plan(at(1, 7), RING, at(2, 2)), SyncPlan::Diff { upto: at(2, 2), from: 1 });
        assert_eq!(plan(at(2, 2), RING, at(3, 0)), SyncPlan::Diff { upto: at(2, 2), from: 4 });
    }

    #[test]
    fn learner_with_extra_entries_truncates_them() {
        assert_eq!(plan(at(2, 5), RING, at(2, 2)), SyncPlan::Trunc { to: at(2, 2), from: 4 });
        assert_eq!(plan(at(1, 9), RING, at(2, 2)), SyncPlan::Snap, "not across an epoch");
        let ring = [at(1, 7), at(1, 8), at(1, 12)];
        assert_eq!(plan(at(1, 9), &ring, at(1, 12)), SyncPlan::Trunc { to: at(1, 8), from: 2 });
    }

    #[test]
    fn learner_at_the_start_of_an_epoch_is_not_truncated() {
        assert_eq!(plan(at(2, 0), RING, at(2, 2)), SyncPlan::Diff { upto: at(2, 2), from: 2 });
        let nothing = SyncPlan::Diff { upto: at(2, 2), from: 4 };
        assert_eq!(plan(at(3, 0), RING, at(4, 0)), nothing, "a leader without a proposal");
    }

    #[test]
    fn learner_in_the_gap_before_the_cached_entries_needs_no_log() {
        let plan = |p, before, entries: &[Zxid]| {
            choose_sync_plan(p, Some(before), entries.iter().copied(), at(4, 0))
        };
        let all = SyncPlan::Diff { upto: at(2, 2), from: 0 };
        assert_eq!(plan(at(2, 0), at(1, 8), &[at(2, 1), at(2, 2)]), all);
        assert_eq!(plan(at(1, 9), at(1, 8), &[at(2, 1), at(2, 2)]), SyncPlan::Snap);
        assert_eq!(plan(at(1, 7), at(1, 8), &[at(2, 1), at(2, 2)]), SyncPlan::ReadLog);
        let nothing = SyncPlan::Diff { upto: at(4, 0), from: 0 };
        assert_eq!(plan(at(3, 0), at(1, 8), &[]), nothing);
        assert_eq!(plan(at(1, 9), at(1, 8), &[]), SyncPlan::Trunc { to: at(1, 8), from: 0 });
        assert_eq!(plan(at(2, 9), at(1, 8), &[]), SyncPlan::Snap, "not across an epoch");
        assert_eq!(plan(at(2, 9), at(2, 0), &[]), SyncPlan::Snap, "there is no entry to name");
    }

    #[test]
    fn learner_just_before_the_cached_entries_gets_them_all() {
        let before = Some(at(1, 6));
        let plan = choose_sync_plan(at(1, 6), before, RING.iter().copied(), at(2, 2));
        assert_eq!(plan, SyncPlan::Diff { upto: at(2, 2), from: 0 });
        let plan = choose_sync_plan(at(0, 0), Some(at(0, 0)), [].into_iter(), at(1, 0));
        assert_eq!(plan, SyncPlan::Diff { upto: at(1, 0), from: 0 });
    }

    #[test]
    fn learner_far_behind_needs_the_log() {
        assert_eq!(plan(at(1, 6), RING, at(2, 2)), SyncPlan::ReadLog);
        assert_eq!(plan(at(1, 6), &[], at(2, 0)), SyncPlan::ReadLog);
    }

    /// No log has a record at which to cut.
    #[test]
    fn learner_with_only_uncommitted_entries_of_the_epoch_gets_a_snapshot() {
        assert_eq!(plan(at(2, 6), &[], at(2, 0)), SyncPlan::Snap);
        let plan = choose_sync_plan(at(1, 5), Some(at(0, 0)), [].into_iter(), at(1, 0));
        assert_eq!(plan, SyncPlan::Snap, "nothing is committed in a new ensemble");
    }
}
