//! Reads the entries after a snapshot from any engine's log, while a server may be appending to it.
//!
//! Every read yields the same entries as the first. Entries count whether or not they are
//! committed, because the files do not say.

use super::open_files::{OpenFiles, exists};
use base::Zxid;
use broadcast::{LogBase, LogFormat, LogSlot, OrderingMode};
use node::EngineKind;
use std::path::PathBuf;
use storage::journal::{JournalRecoveryError, Record, list_segments, read_journal};
use storage::{CorruptionKind, Error, LogReader, LogWriterState, ReadOptions, StdDisk, list_logs};
use wire::TxnRecord;
use wire::quorum::{AuthIds, OrderedRequest};

pub(super) enum LogEntry<'a> {
    Txn(TxnRecord<'a>),
    Request(OrderedRequest<'a>, AuthIds<'a>),
}

pub(super) struct StoredLog {
    pub(super) files: OpenFiles,
    dir: PathBuf,
    engine: EngineKind,
    options: ReadOptions,
    /// The zxid of the snapshot.
    after: Zxid,
    /// The zxid at which the first read ended.
    end: Option<Zxid>,
}

impl StoredLog {
    /// Opens the files that may have entries after the zxid `after`.
    pub(super) fn open(
        dir: PathBuf,
        engine: EngineKind,
        after: Zxid,
        options: ReadOptions,
    ) -> Result<StoredLog, Error> {
        let paths: Vec<PathBuf> = if !exists(&dir)? {
            Vec::new()
        } else if engine.capabilities().store == LogFormat::Journal {
            list_segments(&StdDisk, &dir)?.into_iter().map(|segment| segment.path).collect()
        } else {
            let logs = list_logs(&StdDisk, &dir)?;
            let first = logs.iter().rposition(|log| log.first <= after).unwrap_or(0);
            logs.into_iter().skip(first).map(|log| log.path).collect()
        };
        let mut files = OpenFiles::default();
        paths.iter().try_for_each(|path| files.add(path))?;
        let options = ReadOptions { tail: LogWriterState::Live, ..options };
        Ok(StoredLog { files, dir, engine, options, after, end: None })
    }

    pub(super) fn has_requests(&self) -> bool {
        self.engine.capabilities().order == OrderingMode::Requests
    }

    /// Whether this zxid is in the range that the first read has found.
    pub(super) fn has(&self, zxid: Zxid) -> bool {
        self.after < zxid && Some(zxid) <= self.end
    }

    /// Passes each entry to `visit`, in order.
    pub(super) fn read(&mut self, visit: &mut dyn FnMut(LogEntry<'_>)) -> Result<(), Error> {
        let (mut last, mut failure) = (self.after, None);
        let mut visit_item = |at: Zxid, item: &[u8]| {
            // A journal repeats a zxid if a leader has replaced an entry or proposed it again.
            if at <= last || self.end.is_some_and(|end| at > end) || failure.is_some() {
                return;
            }
            let entry = match self.has_requests() {
                true => OrderedRequest::decode(item).map(|(it, ids)| LogEntry::Request(it, ids)),
                false => TxnRecord::decode(item).map(LogEntry::Txn),
            };
            match entry {
                Ok(entry) => visit(entry),
                Err(_) => {
                    let damage = CorruptionKind::Malformed;
                    failure = Some(Error::Corrupt {
                        path: self.dir.clone(),
                        offset: 0,
                        damage,
                        after: last,
                    });
                }
            }
            last = at;
        };
        let result = match self.engine.capabilities().store {
            LogFormat::Journal => self.read_journal(&mut visit_item),
            LogFormat::TxnLog => self.read_txn_logs(&mut visit_item),
        };
        if let Some(error) = failure {
            return Err(error);
        }
        // What has happened to the files beyond the end of the first read does not matter.
        if self.end != Some(last) {
            result?;
        }
        self.end = Some(last);
        Ok(())
    }

    fn read_txn_logs(&self, visit: &mut dyn FnMut(Zxid, &[u8])) -> Result<(), Error> {
        let mut reader =
            LogReader::open(self.files.clone(), &self.dir, self.after.next(), self.options)?;
        while let Some(record) = reader.next_record()?
            && self.end.is_none_or(|end| record.zxid() <= end)
        {
            visit(record.zxid(), record.payload);
        }
        Ok(())
    }

    fn read_journal(&self, visit: &mut dyn FnMut(Zxid, &[u8])) -> Result<(), Error> {
        // The oldest entry's index, and the earliest base that the journal still continues.
        let (mut first, mut base) = (None, None);
        let result = read_journal(&self.files, &self.dir, None, |found| {
            let first = *first.get_or_insert(found.header.next);
            if let Record::Checkpoint { at, state } = found.record
                && at.next() >= first
                && first > Zxid(1)
            {
                base = base.take().or_else(|| LogBase::decode(at.0.cast_unsigned(), state));
            }
            let Record::Entry { at, bytes } = found.record else { return };
            let Some(slot) = LogSlot::decode(at.0.cast_unsigned(), bytes) else { return };
            match self.engine {
                EngineKind::Paxos => paxos::each_item(&slot.body, visit),
                EngineKind::Zab | EngineKind::Raft | EngineKind::Totem => {
                    slot.entries().for_each(|(at, item)| visit(at, item));
                }
            }
        });
        if let Some(LogBase { at, .. }) = base.filter(|base| base.at > self.after) {
            return Err(Error::Gap { path: self.dir.clone(), after: self.after, next: at.next() });
        }
        match result {
            Err(Error::Journal(error)) if self.is_caused_by_writer(&error)? => Ok(()),
            result => result.map(drop),
        }
    }

    /// A writer that appends during a read makes the end of the records look like damage, and a new
    /// segment look like a missing one.
    fn is_caused_by_writer(&self, error: &JournalRecoveryError) -> Result<bool, Error> {
        if let JournalRecoveryError::Missing { number, .. } = error {
            let last_open = list_segments(&self.files, &self.dir)?.pop().map(|it| it.number);
            let last = list_segments(&StdDisk, &self.dir)?.pop().map(|it| it.number);
            return Ok(last_open < Some(*number) && last >= Some(*number));
        }
        let JournalRecoveryError::Corrupt { path, offset, .. } = error else { return Ok(false) };
        // Real damage is still there at the next read.
        Ok(!matches!(
            read_journal(&self.files, &self.dir, None, |_| {}),
            Err(Error::Journal(JournalRecoveryError::Corrupt { path: again, offset: at, .. }))
                if (&again, &at) == (path, offset)
        ))
    }
}
