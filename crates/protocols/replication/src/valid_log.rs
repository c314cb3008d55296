//! Selects the valid log after a restart, if the disk holds several log bases.
//!
//! A log base is the position after which a log starts. A member records the new base before it
//! stores or receives a snapshot. A crash can happen before or after the snapshot becomes durable,
//! and the service's recovered state shows which was the case.

use base::Zxid;
use broadcast::{LogBase, LogSlot};

/// The valid log.
#[derive(Debug, PartialEq, Eq)]
pub struct RecoveredLog {
    /// The last position before the log; `None` if nothing was ever written.
    pub base: Option<LogBase>,
    /// The entries after the base.
    pub slots: Vec<LogSlot>,
    /// The index from which the stored slots must be truncated, if the snapshot came from a leader
    /// whose log differed from this member's. Nothing committed is lost, because the snapshot
    /// contains all old slots that were committed.
    pub void: Option<u64>,
}

/// Finds the log that continues from the service's state. The state includes everything up to the
/// zxid `applied`. The base of that log is the latest base that the state has reached.
pub fn select_valid_log(bases: Vec<LogBase>, slots: Vec<LogSlot>, applied: Zxid) -> RecoveredLog {
    let reached = bases.into_iter().filter(|base| base.at <= applied);
    let Some(base) = reached.max_by_key(|base| base.index) else {
        return RecoveredLog { base: None, slots, void: None };
    };
    let holds = |slot: &LogSlot| slot.index == base.index && slot.period == base.period;
    let first = slots.first().map(|slot| slot.index);
    let void = first.filter(|first| *first <= base.index && !slots.iter().any(holds));
    if void.is_some() {
        return RecoveredLog { base: Some(base), slots: Vec::new(), void };
    }
    let behind = slots.into_iter().filter(|slot| slot.index > base.index).collect();
    RecoveredLog { base: Some(base), slots: behind, void }
}

#[cfg(test)]
mod tests {
    use super::{RecoveredLog, select_valid_log};
    use base::Zxid;
    use broadcast::{LogBase, LogSlot, SlotKind};
    use bytes::Bytes;

    fn slot(index: u64, period: u64) -> LogSlot {
        let (at, kind) = (Zxid(index.cast_signed()), SlotKind::Item);
        LogSlot { index, period, at, kind, body: Bytes::new() }
    }

    fn base(index: u64, period: u64, at: i64) -> LogBase {
        LogBase { index, period, at: Zxid(at), configuration: Bytes::new() }
    }

    #[test]
    fn a_base_is_in_force_when_the_state_has_reached_it() {
        let slots = || vec![slot(1, 1), slot(2, 1), slot(3, 2)];
        let (first, later) = (base(0, 0, 0), base(2, 1, 2));
        let indexes = |slots: Vec<LogSlot>| slots.iter().map(|slot| slot.index).collect::<Vec<_>>();
        let bases = || vec![first.clone(), later.clone()];
        let found = |bases, applied| {
            let RecoveredLog { base, slots, void } =
                select_valid_log(bases, slots(), Zxid(applied));
            (base, indexes(slots), void)
        };
        assert_eq!(
            found(bases(), 1),
            (Some(first.clone()), vec![1, 2, 3], None),
            "the later base is not reached yet"
        );
        assert_eq!(found(bases(), 2), (Some(later), vec![3], None));
        let conflicting = base(2, 7, 2);
        let another = (Some(conflicting.clone()), vec![], Some(1));
        assert_eq!(found(vec![first.clone(), conflicting], 2), another, "another history");
        let beyond = base(5, 2, 3);
        assert_eq!(
            found(vec![first, beyond.clone()], 3),
            (Some(beyond), vec![], Some(1)),
            "a longer one"
        );
    }
}
