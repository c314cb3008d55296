//! Unit tests of the log.

use super::{
    Entry, EntryPayload, JournalSequencer, Log, LogPosition, RetentionPolicy, base_record,
};
use crate::configuration::tests::test_configuration;
use base::{Lsn, Zxid};
use broadcast::{ItemBatch, LogSlot, Output, Record, SlotKind};
use bytes::Bytes;

fn slot(index: u64, period: u64) -> LogSlot {
    let (kind, body) = (SlotKind::Item, Bytes::from_static(b"x"));
    LogSlot { index, period, at: Zxid(index.cast_signed()), kind, body }
}

/// Recovers a log that starts with the first slot, and keeps four entries in memory.
fn recover(slots: Vec<LogSlot>, applied: i64) -> Result<Log, String> {
    let base = base_record(
        LogPosition { index: 0, term: 0, at: Zxid::ZERO },
        &test_configuration(&[1], &[]),
    );
    Log::recover(base, slots, Zxid(applied), RetentionPolicy::new(4, 1000), |_| None)
}

fn log(slots: &[(u64, u64)], applied: i64) -> Log {
    let slots = slots.iter().map(|(index, period)| slot(*index, *period)).collect();
    recover(slots, applied).expect("a good log")
}

/// The result is the largest index whose term is not later than the given one.
#[test]
fn scenario_48_a_conflict_is_found_term_by_term() {
    let log = log(&[(1, 1), (2, 1), (3, 4), (4, 4), (5, 5)], 0);
    assert_eq!(log.find_conflict(9, 4), Some((4, 4)));
    assert_eq!(log.find_conflict(5, 3), Some((2, 1)));
    assert_eq!(log.find_conflict(3, 9), Some((3, 4)));
    assert_eq!(log.find_conflict(5, 0), Some((0, 0)), "before everything they agree");
}

#[test]
fn the_last_durable_entry_is_found_wherever_it_is() {
    for len in 0..40 {
        let (mut log, mut journal, mut out) =
            (log(&[], 0), JournalSequencer::default(), Vec::new());
        for at in 1..=len {
            let item = EntryPayload::Item(Bytes::from_static(b"x"));
            log.append(Entry::new(1, Zxid(at), item), &mut journal, &mut out);
        }
        for durable in 0..=len.cast_unsigned() {
            journal.durable = Lsn(durable);
            assert_eq!(log.durable_index(&journal), durable, "of {len}");
        }
    }
}

/// An entry is replaced while its write is in flight. The completion of that write must not make
/// the new entry durable.
#[test]
fn scenario_108_a_rewritten_entry_is_not_durable_by_the_first_write() {
    let (mut log, mut journal, mut out) = (log(&[], 0), JournalSequencer::default(), Vec::new());
    let item = |term| Entry::new(term, Zxid(1), EntryPayload::Item(Bytes::from_static(b"x")));
    log.append(item(1), &mut journal, &mut out);
    log.truncate_from(1, &mut journal, &mut out);
    log.append(item(2), &mut journal, &mut out);
    log.truncate_from(1, &mut journal, &mut out);
    log.append(item(1), &mut journal, &mut out);
    journal.durable = Lsn(1);
    assert_eq!(log.durable_index(&journal), 0);
    journal.durable = Lsn(4);
    assert_eq!(log.durable_index(&journal), 0, "the next entry has been replaced");
    journal.durable = Lsn(5);
    assert_eq!(log.durable_index(&journal), 1);
}

#[test]
fn the_disk_is_freed_up_to_a_mark_that_its_state_holds() {
    let slots: Vec<(u64, u64)> = (1..=40).map(|index| (index, 1)).collect();
    let mut log = log(&slots, 0);
    let (mut journal, mut out) = (JournalSequencer::default(), Vec::new());
    log.commit(40);
    log.deliver(&journal, &mut out);
    assert_eq!(log.base().0, 36, "four are kept");
    out.clear();
    log.checkpointed(Zxid(17), &mut journal, &mut out);
    let [Output::Persist { record: Record::Base(base), .. }] = &out[..] else { panic!("{out:?}") };
    assert_eq!((base.index, base.period, base.at), (15, 1, Zxid(15)));
    out.clear();
    log.checkpointed(Zxid(17), &mut journal, &mut out);
    assert_eq!(out, [], "once");
}

#[test]
fn an_unrecoverable_log_is_refused() {
    assert!(recover(vec![slot(2, 1)], 0).is_err(), "a gap");
    assert!(recover(vec![slot(1, 1)], 2).is_err(), "a state that the log does not reach");
    let wrong = LogSlot { kind: SlotKind::Control, ..slot(1, 1) };
    assert!(recover(vec![wrong], 0).is_err(), "no configuration");
}

/// A log of entries with three items each, and a state at `applied`.
fn log_of_batches(entries: u64, applied: i64) -> Log {
    let mut body = Vec::new();
    ItemBatch::put(["a", "b", "c"].map(Bytes::from).iter(), &mut body);
    let (kind, body) = (SlotKind::Items, Bytes::from(body));
    let batch = |index: u64| {
        let at = Zxid(3 * index.cast_signed());
        LogSlot { index, period: 1, at, kind, body: body.clone() }
    };
    recover((1..=entries).map(batch).collect(), applied).expect("a good log")
}

#[test]
fn a_state_that_ends_among_the_items_of_an_entry_gets_the_rest() {
    for (applied, committed, first) in [(2, 1, 1), (3, 1, 4), (4, 2, 4), (5, 2, 4), (6, 2, 7)] {
        let (mut log, mut out) = (log_of_batches(3, applied), Vec::new());
        assert_eq!(log.committed(), committed);
        log.commit(3);
        log.deliver(&JournalSequencer::default(), &mut out);
        let deliver = |at: i64| {
            let item = Bytes::from(["c", "a", "b"][at as usize % 3]);
            Output::Deliver { at: Zxid(at), context: None, item, after: Lsn::ZERO }
        };
        assert_eq!(out, (first..=9).map(deliver).collect::<Vec<_>>(), "behind {applied}");
    }
}

#[test]
fn each_item_of_a_batch_counts_for_retention() {
    let mut log = log_of_batches(10, 0);
    log.commit(10);
    log.deliver(&JournalSequencer::default(), &mut Vec::new());
    assert_eq!(log.base().0, 8, "two entries have the last four items");
}

#[test]
fn a_backlog_that_is_no_longer_needed_is_dropped_in_steps() {
    let slots: Vec<(u64, u64)> = (1..=3003).map(|index| (index, 1)).collect();
    let mut log = log(&slots, 0);
    log.retention =
        RetentionPolicy { needed_after: Some(0), ..RetentionPolicy::new(4, usize::MAX) };
    for (committed, base) in [(3000, 0), (3001, 1025), (3002, 2050), (3003, 2999)] {
        log.commit(committed);
        log.deliver(&JournalSequencer::default(), &mut Vec::new());
        assert_eq!(log.base().0, base, "after entry {committed}");
    }
}
