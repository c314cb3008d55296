//! Reads a journal as it was at an earlier snapshot, with the help of its archived segments.
//!
//! Every checkpoint record is a base at which the log once began. The entries after it are on disk
//! until they are purged, except those that a state transfer has skipped.

use super::MigrateError;
use base::{NodeId, Zxid};
use broadcast::{ANNOUNCED, LogBase, LogSlot, RecoveredJournal};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use storage::Disk;
use storage::journal::{PositionedRecord, Record, read_with_archive};

/// The bases of a journal, and what an engine needs to read the entries after them.
#[derive(Default)]
pub(super) struct PastLog {
    pub(super) member: Option<NodeId>,
    /// Oldest first, in groups that state transfers separate.
    bases: Vec<Vec<LogBase>>,
    registers: BTreeMap<String, i64>,
}

impl PastLog {
    pub(super) fn scan<D: Disk>(disk: &D, dir: &Path) -> Result<PastLog, MigrateError> {
        let (mut log, mut announced, mut first) = (PastLog::default(), None, None);
        read_with_archive(disk, dir, &mut |PositionedRecord { header, record, .. }| {
            log.member = Some(header.identity.member);
            let first = *first.get_or_insert(header.next);
            if let Record::Register { name, value } = record {
                log.registers.insert(name.to_owned(), value);
            } else if let Record::Text { name: ANNOUNCED, text } = record {
                announced = text.and_then(LogBase::from_text);
            } else if let Record::Checkpoint { at, state } = record
                && at.next() >= first
                && let Some(base) = LogBase::decode(at.0.cast_unsigned(), state)
            {
                let is_received = announced.as_ref() == Some(&base);
                match log.bases.last_mut() {
                    Some(group) if group.last() == Some(&base) => {}
                    Some(group) if !is_received => group.push(base),
                    Some(_) | None => log.bases.push(vec![base]),
                }
            }
        })?;
        Ok(log)
    }

    /// The zxids whose states these snapshots and the log can reproduce, oldest first. The last
    /// range is open. The others end at a snapshot, because the entries just before a state
    /// transfer may never have been committed.
    pub(super) fn ranges(&self, snapshots: &[Zxid]) -> Vec<RangeInclusive<Zxid>> {
        let mut ranges = Vec::new();
        for (index, group) in self.bases.iter().enumerate() {
            let next_group = self.bases.get(index + 1);
            let mut inside = snapshots.to_vec();
            inside.retain(|at| *at >= group[0].at);
            if let Some(next_group) = next_group {
                inside.retain(|at| *at < next_group[0].at);
            }
            inside.sort();
            let Some(&oldest) = inside.first() else { continue };
            let end = if next_group.is_some() { inside[inside.len() - 1] } else { LATEST };
            ranges.push(oldest..=end);
        }
        ranges
    }

    /// Passes on the log that continues the snapshot at `from`, up to `to`. Both are in one range.
    /// Interim snapshots between them may be gone, so that log can be far larger than the memory.
    /// It therefore comes in parts from one base to the next, each with the zxid at which it ends.
    pub(super) fn read<D: Disk>(
        &self,
        disk: &D,
        dir: &Path,
        (from, to): (Zxid, Zxid),
        visit: &mut dyn FnMut(RecoveredJournal, Zxid) -> Result<(), MigrateError>,
    ) -> Result<(), MigrateError> {
        let incomplete = || MigrateError::Incomplete(dir.to_owned());
        let base =
            self.bases.iter().flatten().rfind(|base| base.at <= from).ok_or_else(incomplete)?;
        let mut part = LogPart { base: base.clone(), applied: from, slots: BTreeMap::new() };
        let mut pass_on = |part: &LogPart, end: Zxid| {
            visit(part.to_journal(&self.registers).ok_or_else(incomplete)?, end)
        };
        let (mut result, mut is_done) = (Ok(()), false);
        read_with_archive(disk, dir, &mut |PositionedRecord { record, .. }| match record {
            _ if is_done || result.is_err() => {}
            Record::Entry { at, bytes } if at.0.cast_unsigned() > part.base.index => {
                let index = at.0.cast_unsigned();
                part.slots.insert(index, LogSlot::decode(index, bytes));
            }
            Record::Truncate { to } => drop(part.slots.split_off(&to.next().0.cast_unsigned())),
            Record::Checkpoint { at, state } => {
                let Some(base) = LogBase::decode(at.0.cast_unsigned(), state) else { return };
                is_done = base.at > to;
                if !is_done && base.at > part.applied {
                    result = pass_on(&part, base.at);
                    part.advance_to(base);
                }
            }
            Record::Entry { .. }
            | Record::Register { .. }
            | Record::Text { .. }
            | Record::Mark { .. }
            | Record::Successor { .. } => {}
        })?;
        result?;
        pass_on(&part, to)
    }
}

/// The slots after one base.
struct LogPart {
    base: LogBase,
    /// The snapshot or the earlier parts have the entries up to this zxid.
    applied: Zxid,
    /// By index; `None` if a slot is malformed.
    slots: BTreeMap<u64, Option<LogSlot>>,
}

impl LogPart {
    /// `None` if a slot is missing. A running server may have purged it since the scan.
    fn to_journal(&self, registers: &BTreeMap<String, i64>) -> Option<RecoveredJournal> {
        let in_order = (self.base.index + 1..).zip(self.slots.values().cloned());
        let slots = in_order.map(|(index, slot)| slot.filter(|slot| slot.index == index));
        Some(RecoveredJournal {
            registers: registers.clone(),
            base: Some(self.base.clone()),
            slots: slots.collect::<Option<_>>()?,
            applied: self.applied,
            is_lost: false,
        })
    }

    fn advance_to(&mut self, base: LogBase) {
        self.slots = self.slots.split_off(&(base.index + 1));
        self.applied = base.at;
        self.base = base;
    }
}

/// A position after every entry.
pub(super) const LATEST: Zxid = Zxid(i64::MAX);
