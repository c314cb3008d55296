//! A table of bounded size that keeps the heaviest of any number of names.
//!
//! When the table is full, it keeps the highest rows of each measure and drops the others. Values
//! are therefore exact up to [`ROWS_MAX`] names, and lower bounds beyond that.
//! Source: Manku and Motwani, "Approximate frequency counts over data streams" (lossy counting).
//! Deviation: rows are dropped by rank instead of by a threshold.

use super::OPERATION_WORK;
use base::SessionId;
use member_status::{TopSortColumn, TopUsageRow};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Use by name. The rows' own `name` is empty, and they hold counts, not rates. Their `work` is in
/// the units of [`OPERATION_WORK`].
#[derive(Clone, Debug, Default)]
pub(crate) struct TopKSketch(BTreeMap<String, TopUsageRow>);

impl TopKSketch {
    pub(crate) fn add(&mut self, name: &str, used: &TopUsageRow) {
        if let Some(row) = self.0.get_mut(name) {
            return row.add(used);
        }
        if self.0.len() >= ROWS_MAX {
            self.keep_highest(ROWS_KEPT);
        }
        self.0.insert(name.to_owned(), used.clone());
    }

    /// Adds a row for a session and a subtree. A table holds only such rows, or none.
    pub(crate) fn add_writer(&mut self, session: SessionId, subtree: &str, used: &TopUsageRow) {
        self.add(&format!("{session} {subtree}"), used);
    }

    pub(crate) fn merge(&mut self, other: &TopKSketch) {
        other.0.iter().for_each(|(name, used)| self.add(name, used));
    }

    /// The rows for a report, with counts converted to rates.
    pub(crate) fn into_rates(mut self, interval_ms: u64) -> Vec<TopUsageRow> {
        self.keep_highest(ROWS_REPORTED);
        self.rows_with_rates(interval_ms).collect()
    }

    /// Like [`TopKSketch::into_rates`], for the rows of [`TopKSketch::add_writer`]. Each session
    /// has several, so more of them are reported.
    pub(crate) fn into_writer_rates(mut self, interval_ms: u64) -> Vec<TopUsageRow> {
        self.keep_highest(WRITERS_REPORTED);
        let split = |row: TopUsageRow| {
            let (session, subtree) = row.name.split_once(' ')?;
            Some(TopUsageRow { name: session.to_owned(), path: Some(subtree.to_owned()), ..row })
        };
        self.rows_with_rates(interval_ms).filter_map(split).collect()
    }

    fn rows_with_rates(self, interval_ms: u64) -> impl Iterator<Item = TopUsageRow> {
        let rate = move |count: u64| count.saturating_mul(1_000).div_ceil(interval_ms);
        self.0.into_iter().map(move |(name, row)| TopUsageRow {
            name,
            work: rate(row.work).div_ceil(OPERATION_WORK),
            growth: row.growth.signum() * rate(row.growth.unsigned_abs()).cast_signed(),
            requests: rate(row.requests),
            bytes: rate(row.bytes),
            ..row
        })
    }

    /// Keeps the rows that are among the `count` highest in any measure, and are not zero in it.
    fn keep_highest(&mut self, count: usize) {
        let mut is_kept = vec![false; self.0.len()];
        for column in TopSortColumn::ALL {
            let values = self.0.values().map(|row| Reverse(column.value_in(row))).zip(0_usize..);
            let mut ranked = Vec::from_iter(values.filter(|(value, _)| value.0 > 0));
            ranked.sort_unstable();
            ranked.iter().take(count).for_each(|(_, at)| is_kept[*at] = true);
        }
        let mut is_kept = is_kept.into_iter();
        self.0.retain(|_, _| is_kept.next() == Some(true));
    }
}

/// With names of at most 256 bytes, a full table takes less than 0.5 MiB.
const ROWS_MAX: usize = 1_024;
/// The rows per measure that a full table keeps.
const ROWS_KEPT: usize = 100;
/// The rows per measure in a report.
const ROWS_REPORTED: usize = 50;
/// The same for writers.
const WRITERS_REPORTED: usize = 200;

#[cfg(test)]
mod tests {
    use super::{ROWS_MAX, ROWS_REPORTED, TopKSketch};
    use member_status::TopUsageRow;

    #[test]
    fn the_heaviest_names_of_each_measure_survive_any_number_of_others() {
        let mut sketch = TopKSketch::default();
        let request = TopUsageRow { requests: 1, ..TopUsageRow::default() };
        sketch.add("watcher", &TopUsageRow { watches: 1, ..TopUsageRow::default() });
        for number in 0..10_000 {
            sketch.add(&number.to_string(), &request);
            if number % 100 == 0 {
                sketch.add("reader", &request);
            }
            assert!(sketch.0.len() <= ROWS_MAX);
        }
        let rows = sketch.into_rates(2_000);
        assert_eq!(rows.len(), ROWS_REPORTED + 1);
        assert!(rows.iter().any(|row| row.name == "reader" && row.requests == 50));
        assert!(rows.iter().any(|row| row.name == "watcher"));
    }
}
