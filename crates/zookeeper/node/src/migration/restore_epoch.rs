//! Keeps zxids rising across a restore, by choosing the epoch of the restored ensemble.
//!
//! The backup cannot show how far the lost ensemble got, nor whether it was restored before. Only a
//! clock survives the loss of all disks. So the epoch is the backup's, plus a margin, plus a term
//! that grows with the backup's age. That term slows down so that zxids stay below 2^53, above which
//! a floating-point number skips integers. The member's old data can raise the epoch further.
//!
//! The caller reads the clock and does the waiting. Decision 37 has the assumptions.

use super::RestoreOrigin;
use base::{WallTime, Zxid};

/// Decides with which epochs one member may be restored.
#[derive(Clone, Copy, Debug)]
pub struct RestoreEpochRule {
    /// The epoch of the backup's last zxid.
    backup: u32,
    /// The time of the backup's latest write.
    written: WallTime,
    /// The latest epoch that the lost ensemble is known to have used.
    known: u32,
}

/// Why a restore must not use an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreEpochError {
    /// The epoch leaves no room for later elections.
    #[error("the epoch must not exceed {EPOCH_MAX}")]
    OutOfRange,
    /// The backup has no age by which a later restore could exceed this one.
    #[error("the backup's latest write is in the future: correct the clock, or pass --epoch {0}")]
    ClockBehind(u32),
    /// The lost ensemble has reached the epoch.
    #[error(
        "the backup or this member's data already has epoch {known}, so zxids would repeat: begin \
         again without --token and with --epoch {}",
        known.saturating_add(EPOCH_MARGIN)
    )]
    AlreadyUsed {
        /// The latest epoch in the backup or in the member's old data.
        known: u32,
    },
}

impl RestoreEpochRule {
    /// `backup` is the backup's last zxid, `written` the time of its latest write, and `old_data` is
    /// from [`EngineDirs::latest_epoch`](super::EngineDirs::latest_epoch).
    #[must_use]
    pub fn new(backup: Zxid, written: WallTime, old_data: u32) -> RestoreEpochRule {
        RestoreEpochRule { backup: backup.epoch(), written, known: backup.epoch().max(old_data) }
    }

    /// On the first member: the epoch, and the time before which the restore must not finish. That
    /// is at most 20 s after `now`. The wait keeps two restores in quick succession apart.
    ///
    /// # Errors
    /// If the requested epoch is not safe, or without one, if the clock is too far behind.
    pub fn choose(
        &self,
        requested: Option<u32>,
        now: WallTime,
    ) -> Result<(u32, WallTime), RestoreEpochError> {
        if let Some(epoch) = requested {
            return self.check(epoch).map(|()| (epoch, now));
        }
        let beyond_known = self.known.saturating_add(EPOCH_MARGIN);
        if self.written.0 >= now.0.saturating_add(WAIT_MAX_MS) {
            return Err(RestoreEpochError::ClockBehind(beyond_known));
        }
        let current = self.epoch_at(now);
        let used = current.max(self.known).saturating_add(FIRST_ELECTIONS);
        let mut times =
            (0..=WAIT_MAX_MS / WAIT_STEP_MS).map(|n| WallTime(now.0 + n * WAIT_STEP_MS));
        let (epoch, ready) = match times.find(|time| self.epoch_at(*time) > used) {
            Some(time) => (self.epoch_at(time), time),
            None if current > self.known => (current, now),
            None => (beyond_known, now),
        };
        self.check(epoch).map(|()| (epoch, ready))
    }

    /// The epoch for a restore at this time, if there is no old data. It never decreases with time.
    fn epoch_at(&self, time: WallTime) -> u32 {
        let first = self.backup.saturating_add(EPOCH_MARGIN);
        let small_max = RestoreEpochRule::LARGE_EPOCH_MIN - EPOCH_MARGIN;
        let last = if first < small_max { small_max } else { EPOCH_MAX };
        let room = u128::from(last.saturating_sub(first));
        let age = u128::try_from(time.0.saturating_sub(self.written.0)).unwrap_or(0);
        // room * sqrt(age / (age + scale)), which approaches `room` and never reaches it.
        let term = (room * room * age / (age + AGE_SCALE_MS)).isqrt();
        first + u32::try_from(term).expect("it is less than the room")
    }

    /// On the other members: checks the epoch that the first one has chosen.
    ///
    /// # Errors
    /// If the epoch is not safe for this member.
    pub fn check(&self, epoch: u32) -> Result<(), RestoreEpochError> {
        if epoch > EPOCH_MAX {
            return Err(RestoreEpochError::OutOfRange);
        }
        if epoch <= self.known {
            return Err(RestoreEpochError::AlreadyUsed { known: self.known });
        }
        Ok(())
    }

    /// Like [`RestoreEpochRule::check`], after an interrupted restore. That may have written data of
    /// this very epoch.
    ///
    /// # Errors
    /// If the epoch is not safe for this member.
    pub fn check_repeated(&self, epoch: u32) -> Result<(), RestoreEpochError> {
        if epoch == self.known && epoch <= EPOCH_MAX {
            return Ok(());
        }
        self.check(epoch)
    }

    /// The epoch of the snapshot for members that must agree without a token, and therefore without
    /// a clock: see [`pending_epoch`](super::pending_epoch).
    #[must_use]
    pub fn epoch_from_backup_alone(&self) -> u32 {
        self.backup.saturating_add(EPOCH_MARGIN)
    }

    /// The first epoch whose zxids exceed 2^53.
    pub const LARGE_EPOCH_MIN: u32 = 1 << (53 - 32);
}

impl RestoreOrigin {
    /// Whether the origin is more than a day old. One that stayed in a script would issue the same
    /// zxids after each loss.
    #[must_use]
    pub fn has_expired(&self, now: WallTime) -> bool {
        now.0.saturating_sub(self.time.0) > ORIGIN_AGE_MAX_MS
    }
}

/// Epochs have 31 bits. This leaves room for later elections.
const EPOCH_MAX: u32 = 2_000_000_000;
/// How long a restore waits for its epoch, and how exactly.
const WAIT_MAX_MS: i64 = 20_000;
const WAIT_STEP_MS: i64 = 100;
/// The elections that an ensemble needs to start, if it was restored a moment ago.
const FIRST_ELECTIONS: u32 = 3;
/// 100 years. A backup that is a day old takes 0.5 % of the epochs below 2^53, and one that is a
/// year old takes 10 %.
const AGE_SCALE_MS: u128 = 100 * 365 * 86_400_000;
/// More elections than the lost ensemble has plausibly had since a known epoch.
const EPOCH_MARGIN: u32 = 10_000;
const ORIGIN_AGE_MAX_MS: i64 = 86_400_000;

#[cfg(test)]
mod tests {
    use super::RestoreEpochError::{AlreadyUsed, ClockBehind, OutOfRange};
    use super::{EPOCH_MAX, RestoreEpochRule, RestoreOrigin, WallTime, Zxid};

    const DAY: i64 = 86_400;
    const LARGE: u32 = RestoreEpochRule::LARGE_EPOCH_MIN;

    /// The time at which the backup has this age.
    fn at(seconds: i64) -> WallTime {
        WallTime((1_800_000_000 + seconds) * 1000)
    }

    fn rule(backup_epoch: u32, old_data: u32) -> RestoreEpochRule {
        RestoreEpochRule::new(Zxid(i64::from(backup_epoch) << 32 | 7), at(0), old_data)
    }

    fn epoch(rule: RestoreEpochRule, age: i64) -> u32 {
        rule.choose(None, at(age)).unwrap().0
    }

    #[test]
    fn zxids_stay_small_for_a_backup_of_any_age() {
        for backup in [0, 7, 1_000_000, LARGE - 30_000] {
            for age in [0, 60, DAY, 365 * DAY, 1000 * 365 * DAY] {
                let epoch = epoch(rule(backup, backup + 5), age);
                assert!((backup + 10_000..LARGE).contains(&epoch), "{backup} {age}: {epoch}");
            }
        }
    }

    #[test]
    fn zxids_stay_small_over_a_hundred_restores_of_daily_backups() {
        let last = (0..100).fold(1, |backup, _| epoch(rule(backup, backup), DAY) + 100);
        assert!(last < LARGE, "{last}");
    }

    #[test]
    fn a_second_restore_on_new_disks_exceeds_the_first_and_its_elections() {
        for backup in [1, 40_000_000] {
            for age in [-10, 0, 1, 600, 3600] {
                let (first, ready) = rule(backup, 0).choose(None, at(age)).unwrap();
                let (second, _) = rule(backup, 0).choose(None, ready).unwrap();
                assert!(second > first + 3 && ready.0 <= at(age + 20).0, "{backup} {age}");
            }
            for (age, later) in [(DAY, 60), (30 * DAY, 600), (365 * DAY, 1800)] {
                assert!(epoch(rule(backup, 0), age + later) > epoch(rule(backup, 0), age) + 2);
            }
        }
    }

    #[test]
    fn the_epoch_exceeds_that_of_the_old_data() {
        let alone = epoch(rule(1, 0), 600);
        let slightly_ahead = epoch(rule(1, alone + 2), 600);
        assert!((alone + 3..alone + 20).contains(&slightly_ahead), "{slightly_ahead}");
        assert_eq!(epoch(rule(1, 500_000), 600), 510_000);
        assert_eq!(epoch(rule(1, 40_000_000), 600), 40_010_000);
        assert_eq!(rule(1, EPOCH_MAX).choose(None, at(0)), Err(OutOfRange));
    }

    #[test]
    fn a_requested_epoch_replaces_a_wrong_clock() {
        let now = at(-20);
        assert_eq!(rule(1, 0).choose(None, now), Err(ClockBehind(10_001)));
        assert_eq!(rule(1, 0).choose(Some(1), now), Err(AlreadyUsed { known: 1 }));
        assert_eq!(rule(1, 0).choose(Some(EPOCH_MAX), now), Ok((EPOCH_MAX, now)));
        assert_eq!(rule(1, 0).choose(Some(EPOCH_MAX + 1), now), Err(OutOfRange));
        assert_eq!(rule(1, 0).choose(Some(2), now), Ok((2, now)));
    }

    #[test]
    fn only_a_repeated_restore_may_find_its_own_epoch() {
        assert_eq!(rule(1, 50).check(50), Err(AlreadyUsed { known: 50 }));
        assert_eq!(rule(1, 50).check_repeated(50), Ok(()));
        assert_eq!(rule(1, 51).check_repeated(50), Err(AlreadyUsed { known: 51 }));
        assert_eq!(rule(1, EPOCH_MAX).check_repeated(EPOCH_MAX), Ok(()));
    }

    #[test]
    fn an_origin_expires_after_a_day() {
        let origin = RestoreOrigin { epoch: 1, identity: 1, time: at(0) };
        assert!(!origin.has_expired(at(86_400)));
        assert!(origin.has_expired(at(86_401)));
    }
}
