//! A sparse index of the live entries. It groups consecutive entries into runs, and stores one
//! position (an index point) per 64 KiB of a segment.
//!
//! Invariants: runs are ordered by zxid, without gaps or overlaps; each run lies in one segment;
//! truncated entries are in no run.

use base::Zxid;

/// Consecutive entries in one segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EntryRun {
    pub(super) segment: u64,
    pub(super) first: Zxid,
    pub(super) last: Zxid,
    /// The positions of some of the run's entries, always including the first.
    points: Vec<SeekPoint>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SeekPoint {
    pub(super) at: Zxid,
    /// The position of its record, in bytes.
    pub(super) offset: u64,
}

/// The runs of all live entries.
#[derive(Clone, Debug, Default)]
pub(super) struct SparseEntryIndex {
    runs: Vec<EntryRun>,
    /// Whether the next entry can be added to the last run.
    is_open: bool,
}

impl SparseEntryIndex {
    /// Adds an entry after the last one.
    pub(super) fn push(&mut self, segment: u64, at: Zxid, offset: u64) {
        let point = SeekPoint { at, offset };
        match self.runs.last_mut().filter(|run| self.is_open && run.segment == segment) {
            Some(run) => {
                run.last = at;
                if run.points.last().is_none_or(|last| offset - last.offset >= POINT_STEP) {
                    run.points.push(point);
                }
            }
            None => self.runs.push(EntryRun { segment, first: at, last: at, points: vec![point] }),
        }
        self.is_open = true;
    }

    /// Drops every entry after `to`.
    pub(super) fn truncate(&mut self, to: Zxid) {
        while self.runs.pop_if(|run| run.first > to).is_some() {}
        if let Some(run) = self.runs.last_mut() {
            run.last = run.last.min(to);
            while run.points.pop_if(|point| point.at > to).is_some() {}
        }
        self.is_open = false;
    }

    pub(super) fn clear(&mut self) {
        self.runs.clear();
        self.is_open = false;
    }

    /// Drops the runs in all segments before `segment`.
    pub(super) fn forget_before(&mut self, segment: u64) {
        self.runs.retain(|run| run.segment >= segment);
    }

    pub(super) fn first(&self) -> Option<Zxid> {
        self.runs.first().map(|run| run.first)
    }

    /// The last live entry in a segment; `None` if it has none.
    pub(super) fn last_in(&self, segment: u64) -> Option<Zxid> {
        self.runs.iter().rev().find(|run| run.segment == segment).map(|run| run.last)
    }

    /// Returns the run that contains an entry, and the nearest point at or before the entry.
    pub(super) fn find(&self, at: Zxid) -> Option<(&EntryRun, SeekPoint)> {
        let run = &self.runs[self.runs.partition_point(|run| run.last < at)..].first()?;
        let behind = run.points.partition_point(|point| point.at <= at);
        Some((run, *run.points.get(behind.checked_sub(1)?)?))
    }
}

/// The minimum distance between index points, in bytes.
const POINT_STEP: u64 = 64 * 1024;
