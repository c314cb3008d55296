//! Writes a member's records to a journal of slots. Used for engines that keep their own log, such
//! as Raft.
//!
//! A slot is an entry in the `storage` journal, keyed by its index. The base is the point at which
//! the log starts; it is stored as a checkpoint in that journal. When a tree arrives from another
//! member, the new base is first written as a text record (the announcement). That base takes
//! effect only when the tree is installed. A crash therefore leaves the old log or the new state,
//! never a mix. Guarantee: a base takes effect only after a snapshot at the base's position is
//! durable.

#[cfg(test)]
mod tests;

use super::{JournalMaintenanceJob, MemberStateFiles, OutputDisposition};
use crate::Output;
use crate::recovery::RecoverError;
use base::{Lsn, Zxid};
use broadcast::{ANNOUNCED, EXTRA_REGISTERS, LogBase, LogSlot, parse_extra_registers};
use std::collections::BTreeMap;
use std::path::PathBuf;
use storage::journal::{
    Checkpoint, Journal, JournalOwner, Options, Record, RecoveredJournal, SegmentRemovalJob,
    TornTail,
};
use storage::{Disk, Error};
use totem::replica::RECEIVED_STATE;

/// The journal and its companion files.
pub(super) struct SlotJournalStore<D: Disk> {
    pub(super) journal: Journal<D>,
    pub(super) files: MemberStateFiles<D>,
    /// The base of a tree that is being received.
    incoming_base: Option<LogBase>,
    /// Segments to remove, because the last checkpoint covers them.
    pending_removal: Option<SegmentRemovalJob<D>>,
    /// The LSN of the last record in the `storage` journal's own numbering.
    lsn: Lsn,
    scratch: Vec<u8>,
}

impl<D: Disk> SlotJournalStore<D> {
    /// Continues the journal that [`load_slots`] has found.
    pub(super) fn new(journal: Journal<D>, files: MemberStateFiles<D>) -> SlotJournalStore<D> {
        let (incoming_base, pending_removal, lsn) = (None, None, journal.appended());
        SlotJournalStore {
            journal,
            files,
            incoming_base,
            pending_removal,
            lsn,
            scratch: Vec::new(),
        }
    }

    /// Performs an output if it is for the journal.
    ///
    /// # Errors
    /// If the disk failed.
    ///
    /// # Panics
    /// If the output is for another engine's journal.
    #[allow(clippy::wildcard_enum_match_arm)] // everything else is returned
    pub(super) fn perform(&mut self, output: Output) -> Result<OutputDisposition, Error> {
        let lsn = match output {
            Output::Slot { lsn, slot } => {
                slot.encode(&mut self.scratch);
                let (at, next) = (index_to_zxid(slot.index), advance_lsn(&mut self.lsn));
                self.journal.append(next, &Record::Entry { at, bytes: &self.scratch })?;
                lsn
            }
            Output::Cut { lsn, from } => {
                self.append(&Record::Truncate { to: index_to_zxid(from - 1) })?;
                lsn
            }
            Output::Base { lsn, base } => {
                let (at, state) = (index_to_zxid(base.index), base.encode());
                self.append(&Record::Checkpoint { at, state: &state })?;
                self.compact(&base)?;
                lsn
            }
            Output::Announced { lsn, base } => {
                let text = base.to_text();
                self.append(&Record::Text { name: ANNOUNCED, text: Some(&text) })?;
                self.incoming_base = Some(base);
                lsn
            }
            Output::Register { name: broadcast::DROPPED_AFTER, value, .. } => {
                self.journal.back_up_dropped(Zxid(value)).inspect_err(|_| self.journal.fail())?;
                return Ok(OutputDisposition::Done);
            }
            Output::Register { lsn, name, value } => {
                self.append(&Record::Register { name, value })?;
                lsn
            }
            Output::Text { lsn, name: EXTRA_REGISTERS, text } => {
                self.append(&Record::Text { name: EXTRA_REGISTERS, text: text.as_deref() })?;
                lsn
            }
            Output::Text { lsn, name, text } => {
                self.write_text(name, text.as_deref())?;
                lsn
            }
            Output::Roll => return Ok(OutputDisposition::Done), // segments roll over by themselves
            Output::BeginInstall { at } => {
                self.record_state_beyond_base(at)?;
                // The announced base must become durable before the snapshot of the received tree
                // does.
                self.journal.flush()?;
                return Ok(OutputDisposition::Done);
            }
            Output::Install { at } => {
                let announced = self.incoming_base.take().filter(|base| base.at == at);
                let base = announced.expect("a state is announced before it comes");
                let holds = contains_base(&mut self.journal, &base)?;
                set_log_base(&mut self.journal, &mut self.lsn, &base, holds)?;
                self.compact(&base)?;
                return Ok(OutputDisposition::Done);
            }
            Output::Append { .. } | Output::Truncate { .. } => {
                unreachable!("this engine's log is more than the order")
            }
            other => return Ok(OutputDisposition::NotForJournal(other)),
        };
        Ok(OutputDisposition::Appended(lsn))
    }

    fn append(&mut self, record: &Record<'_>) -> Result<(), Error> {
        self.journal.append(advance_lsn(&mut self.lsn), record)
    }

    /// A Totem member sends its tree as it is when the transfer begins, which can be later than the
    /// announced base. The register never decreases, because an earlier snapshot may still be used.
    fn record_state_beyond_base(&mut self, at: Zxid) -> Result<(), Error> {
        let recorded = self.journal.retained_state().registers.get(RECEIVED_STATE);
        if self.incoming_base.as_ref().is_some_and(|base| at > base.at) && Some(&at.0) > recorded {
            self.append(&Record::Register { name: RECEIVED_STATE, value: at.0 })?;
        }
        Ok(())
    }

    /// Durably stores a text outside the journal, after all earlier records. If the write fails,
    /// the journal is marked as failed too.
    fn write_text(&mut self, name: &'static str, text: Option<&str>) -> Result<(), Error> {
        self.journal.flush()?;
        let kept = self.files.write_text(name, text);
        if kept.is_err() {
            self.journal.fail();
        }
        kept
    }

    /// Releases the segments that the last checkpoint covers. Another thread archives them.
    fn compact(&mut self, base: &LogBase) -> Result<(), Error> {
        if self.pending_removal.is_none() {
            self.pending_removal =
                self.journal.compact(Zxid(i64::MAX))?.map(|job| job.archiving(base.at));
        }
        Ok(())
    }

    pub(super) fn next_background_job(&mut self) -> Option<JournalMaintenanceJob<D>> {
        let removal = self.pending_removal.take().map(JournalMaintenanceJob::Removal);
        removal.or_else(|| self.journal.plan_preallocation().map(JournalMaintenanceJob::Ahead))
    }
}

/// The contents of a journal of slots at startup.
pub(crate) struct LoadedSlotJournal<D: Disk> {
    pub(crate) journal: Journal<D>,
    /// The torn tail that was truncated, for the server's log.
    pub(crate) torn: Option<TornTail>,
    /// The base of the log, if one was ever written.
    pub(crate) base: Option<LogBase>,
    /// The slots after the base.
    pub(crate) slots: Vec<LogSlot>,
    pub(crate) registers: BTreeMap<String, i64>,
}

impl<D: Disk> LoadedSlotJournal<D> {
    /// True if the journal has no base, slots or registers. This means that the server has never
    /// started successfully with this journal.
    pub(crate) fn is_blank(&self) -> bool {
        self.base.is_none() && self.slots.is_empty() && self.registers.is_empty()
    }
}

/// Opens the journal of a member whose snapshot is at `applied`, and reads all of it.
///
/// # Errors
/// [`RecoverError`] says what is wrong with it, in which directory, and what to do.
pub(crate) fn load_slots<D: Disk>(
    disk: &D,
    dir: PathBuf,
    owner: JournalOwner,
    options: Options,
    applied: Zxid,
) -> Result<LoadedSlotJournal<D>, RecoverError> {
    let recovered = Journal::recover(disk.clone(), dir.clone(), owner, options)?;
    let RecoveredJournal { mut journal, torn, .. } = recovered;
    let mut lsn = journal.appended();
    let malformed = |what| RecoverError::Slots { dir: dir.clone(), what };
    let state = journal.retained_state();
    let announced = match state.texts.get(ANNOUNCED) {
        Some(text) => Some(LogBase::from_text(text).ok_or(malformed("an announced snapshot"))?),
        None => None,
    };
    let begins = match &state.checkpoint {
        Some(kept) => Some(read_base(kept).ok_or(malformed("the start of the log"))?),
        None => None,
    };
    if let Some(announced) = announced {
        let is_later = begins.as_ref().is_none_or(|begins| announced.index > begins.index);
        if is_later && announced.at <= applied {
            let holds = contains_base(&mut journal, &announced)?;
            set_log_base(&mut journal, &mut lsn, &announced, holds)?;
        } else {
            journal.append(advance_lsn(&mut lsn), &Record::Text { name: ANNOUNCED, text: None })?;
        }
        journal.commit()?;
    }
    let base = journal.retained_state().checkpoint.as_ref().and_then(read_base);
    if let Some(base) = base.as_ref().filter(|base| base.at > applied) {
        return Err(RecoverError::SnapshotLost { dir, at: base.at, found: applied });
    }
    let from = base.as_ref().map_or(1, |base| base.index + 1);
    let slots = slots_from(&mut journal, from)?.ok_or(malformed("a slot"))?;
    let mut registers = journal.retained_state().registers.clone();
    if let Some(text) = journal.retained_state().texts.get(EXTRA_REGISTERS) {
        registers.extend(parse_extra_registers(text).ok_or(malformed("the extra registers"))?);
    }
    Ok(LoadedSlotJournal { journal, torn, base, slots, registers })
}

/// Whether the log contains the base's own slot, so that the later slots continue from the base.
fn contains_base<D: Disk>(journal: &mut Journal<D>, base: &LogBase) -> Result<bool, Error> {
    let Some(mut entries) = journal.entries(index_to_zxid(base.index))? else { return Ok(false) };
    let Some((at, bytes)) = entries.next_entry()? else { return Ok(false) };
    let slot = LogSlot::decode(at.0.cast_unsigned(), bytes);
    Ok(slot.is_some_and(|slot| (slot.index, slot.period) == (base.index, base.period)))
}

/// Makes the log begin at this base. `holds` says whether the log contains the base's own slot. If
/// it does, later slots are kept; otherwise they belong to another history and are dropped.
fn set_log_base<D: Disk>(
    journal: &mut Journal<D>,
    lsn: &mut Lsn,
    base: &LogBase,
    holds: bool,
) -> Result<(), Error> {
    let at = index_to_zxid(base.index);
    if !holds && at < journal.next() {
        journal.append(advance_lsn(lsn), &Record::Truncate { to: at })?;
    }
    journal.append(advance_lsn(lsn), &Record::Checkpoint { at, state: &base.encode() })?;
    journal.append(advance_lsn(lsn), &Record::Text { name: ANNOUNCED, text: None })?;
    journal.flush()
}

/// Reads the slots starting at this index, or none if the index does not exist. Returns `None` if
/// an entry is not a valid slot.
fn slots_from<D: Disk>(journal: &mut Journal<D>, from: u64) -> Result<Option<Vec<LogSlot>>, Error> {
    let mut slots = Vec::new();
    let Some(mut entries) = journal.entries(index_to_zxid(from))? else { return Ok(Some(slots)) };
    while let Some((at, bytes)) = entries.next_entry()? {
        let Some(slot) = LogSlot::decode(at.0.cast_unsigned(), bytes) else { return Ok(None) };
        slots.push(slot);
    }
    Ok(Some(slots))
}

fn read_base(kept: &Checkpoint) -> Option<LogBase> {
    LogBase::decode(kept.at.0.cast_unsigned(), &kept.state)
}

fn index_to_zxid(index: u64) -> Zxid {
    Zxid(i64::try_from(index).expect("a log is shorter than that"))
}

fn advance_lsn(lsn: &mut Lsn) -> Lsn {
    *lsn = Lsn(lsn.0 + 1);
    *lsn
}
