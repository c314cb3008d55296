//! ZAB's disk: a log of entries, epochs and configurations. Writes become durable in order.

use super::membership;
use crate::config::{ACCEPTED_EPOCH, CURRENT_EPOCH};
use crate::{ENSEMBLE_ID, ENSEMBLE_STATE, PersistedState, SafeguardOptions};
use base::{Lsn, Zxid};
use broadcast::{Input, ItemBytes, LinkId, Record};
use sim_kit::disk::UnsyncedWriteBuffer;
use std::collections::BTreeMap;
use wire::quorum::{CONFIGURATION, Membership, NEXT_CONFIGURATION};

#[derive(Clone, Default)]
pub(in crate::tests) struct Disk {
    pub(super) held: bool,
    written: UnsyncedWriteBuffer<DiskWrite>,
    /// The durable history.
    pub(super) entries: Vec<(Zxid, ItemBytes)>,
    /// The zxid of the oldest snapshot. Earlier entries are not in the log.
    pub(super) base: Zxid,
    /// The zxid of the newest snapshot. Earlier entries are not replayed, even if the log has them.
    pub(super) snapshot: Zxid,
    pub(super) registers: BTreeMap<&'static str, i64>,
    pub(super) texts: BTreeMap<&'static str, String>,
    /// The copies of entries that the member was about to drop.
    pub(super) dropped: Vec<(Zxid, ItemBytes)>,
    /// The version of the configuration in the service's state.
    pub(super) shown_configuration: i64,
    /// Whether the previous disk was lost, and the member has not installed an epoch since.
    pub(super) lost: bool,
}

#[derive(Clone)]
enum DiskWrite {
    Record(Record),
    State { state: Vec<(Zxid, ItemBytes)>, link: LinkId, at: Zxid, rest: ItemBytes },
    Reset(Zxid),
}

impl Disk {
    pub(super) fn write(&mut self, lsn: Lsn, record: Record) {
        self.written.append(lsn, DiskWrite::Record(record));
    }

    pub(super) fn store(
        &mut self,
        state: Vec<(Zxid, ItemBytes)>,
        (link, at): (LinkId, Zxid),
        rest: ItemBytes,
    ) {
        self.written
            .append(self.written.last_appended(), DiskWrite::State { state, link, at, rest });
    }

    pub(super) fn reset(&mut self, at: Zxid) {
        self.written.append(self.written.last_appended(), DiskWrite::Reset(at));
    }

    pub(super) fn lose_written(&mut self) {
        self.written.crash(0);
        self.held = false;
    }

    /// Makes the next `count` writes durable. Returns the LSN of the last durable record, and other
    /// inputs for the engine.
    pub(super) fn flush(&mut self, count: usize) -> (Option<Lsn>, Vec<Input>) {
        let (mut durable, mut facts) = (None, Vec::new());
        for (lsn, write) in self.written.sync_oldest(count) {
            match write {
                DiskWrite::Record(record) => {
                    assert!(Some(lsn) > durable, "an lsn is never used twice");
                    durable = Some(lsn);
                    self.take(record);
                }
                DiskWrite::State { state, link, at, rest } => {
                    self.entries = state;
                    self.base = at;
                    facts.push(Input::SnapshotInstalled { link, at, rest });
                }
                DiskWrite::Reset(at) if at < self.base => {
                    let reason = format!("the oldest snapshot is at {}", self.base);
                    facts.push(Input::ResetFailed { reason });
                }
                DiskWrite::Reset(_) => facts.push(Input::ResetDone { recent: self.recent() }),
            }
        }
        (durable, facts)
    }

    fn take(&mut self, record: Record) {
        match record {
            Record::Entry { at, item } => {
                let last = self.entries.last().map_or(self.base, |(last, _)| *last);
                let follows = at == last.next() || (at.epoch() > last.epoch() && at.counter() == 1);
                // A snapshot may already contain entries that are logged after it.
                let known = self.entries.contains(&(at, item.clone()));
                assert!(follows || known, "{at} in the log after {last}");
                if !known {
                    self.entries.push((at, item));
                }
            }
            Record::Truncate { to } => self.entries.retain(|(at, _)| *at <= to),
            Record::Register { name: broadcast::DROPPED_AFTER, value } => {
                self.dropped.extend(self.entries.iter().filter(|(at, _)| at.0 > value).cloned());
            }
            Record::Register { name, value } => {
                let before = self.registers.insert(name, value).unwrap_or_default();
                self.lost &= name != CURRENT_EPOCH;
                let may_shrink = name == ENSEMBLE_ID && before <= 0;
                assert!(before <= value || may_shrink, "{name} went back from {before} to {value}");
            }
            Record::Text { name, text: Some(text) } => {
                self.texts.insert(name, text);
            }
            Record::Text { name, text: None } => {
                self.texts.remove(name);
            }
            Record::Slot(_) | Record::Cut { .. } | Record::Base(_) | Record::Announced(_) => {
                panic!("ZAB has no slots")
            }
        }
        let [accepted, current] = [ACCEPTED_EPOCH, CURRENT_EPOCH].map(|name| self.register(name));
        assert!(accepted >= current, "installed {current:#x}, but promised {accepted:#x} only");
    }

    pub(super) fn register(&self, name: &str) -> i64 {
        self.registers.get(name).copied().unwrap_or_default()
    }

    /// The end of the durable history.
    pub(super) fn last(&self) -> Zxid {
        self.entries.last().map_or(self.base, |(at, _)| (*at).max(self.base))
    }

    /// Deletes the log and the snapshots before this zxid.
    pub(super) fn purge(&mut self, upto: Zxid) {
        self.base = upto;
    }

    fn recent(&self) -> Vec<(Zxid, ItemBytes)> {
        self.entries.iter().filter(|(at, _)| *at > self.base).cloned().collect()
    }

    /// The durable state that a member recovers from.
    pub(super) fn recover(&self) -> PersistedState {
        PersistedState {
            accepted_epoch: self.register(ACCEPTED_EPOCH),
            current_epoch: self.register(CURRENT_EPOCH),
            last: self.last(),
            recent: self.recent().into_iter().filter(|(at, _)| *at > self.snapshot).collect(),
            is_lost: self.lost,
            configuration: self.shown_configuration,
        }
    }

    /// The member's safeguards. Those against operators' mistakes are enabled if random bits for an
    /// identity are given.
    pub(super) fn safeguards(&self, random: Option<u64>) -> SafeguardOptions {
        let safeguards = SafeguardOptions::default().with_shown_configuration(self.shown());
        let Some(random) = random else { return safeguards };
        let safeguards = safeguards.with_identity(self.register(ENSEMBLE_ID), random);
        safeguards.with_empty_vote_guard().with_standalone_data_guard()
    }

    pub(super) fn ensemble_state(&self) -> &str {
        self.texts.get(ENSEMBLE_STATE).map_or("", String::as_str)
    }

    /// The latest configuration in the durable history.
    pub(super) fn shown(&self) -> Option<Membership> {
        self.entries.iter().rev().find_map(|(_, item)| Membership::of_entry(item, false))
    }

    /// The log from this zxid on; empty if the log does not reach back that far.
    pub(super) fn read_log(&self, from: Zxid) -> Vec<(Zxid, ItemBytes)> {
        let log = self.recent();
        let reaches = log.first().is_some_and(|(first, _)| *first <= from || from >= self.base);
        if reaches { log.into_iter().filter(|(at, _)| *at >= from).collect() } else { Vec::new() }
    }

    pub(super) fn committed(&self, first: &Membership) -> Membership {
        self.texts.get(CONFIGURATION).map_or_else(|| first.clone(), |text| membership(text))
    }

    pub(super) fn last_seen(&self) -> Option<Membership> {
        self.texts.get(NEXT_CONFIGURATION).map(|text| membership(text))
    }

    pub(super) fn forget_configurations(&mut self) {
        self.texts.retain(|name, _| *name == ENSEMBLE_STATE);
    }
}
