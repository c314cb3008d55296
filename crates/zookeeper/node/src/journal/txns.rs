//! Writes a member's records to ZooKeeper's transaction log and its companion files.
//!
//! Entries are buffered until the next commit. All other records of an ensemble member are rare, so
//! each is made durable immediately, after all earlier records.

use super::{MemberStateFiles, OutputDisposition};
use crate::Output;
use base::{Lsn, Zxid};
use storage::{Disk, Error, TxnLog, write_number};

/// The transaction log, and the other files of an ensemble member.
pub(super) struct TxnLogStore<D: Disk> {
    pub(super) log: TxnLog<D>,
    files: Option<Box<MemberStateFiles<D>>>,
}

impl<D: Disk> TxnLogStore<D> {
    pub(super) fn new(log: TxnLog<D>, files: Option<MemberStateFiles<D>>) -> TxnLogStore<D> {
        TxnLogStore { log, files: files.map(Box::new) }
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
        match output {
            Output::Append { lsn, at, record } => {
                self.log.append(at, &record)?;
                Ok(OutputDisposition::Appended(lsn))
            }
            Output::Roll => match self.log.roll() {
                // Ignore a transient error. It means that records are still waiting for a new log
                // file, so the log will roll over anyway.
                Err(error) if !error.is_transient() => Err(error),
                Ok(()) | Err(_) => Ok(OutputDisposition::Done),
            },
            Output::Truncate { lsn, to } => self.write_non_entry(lsn, |log, files| {
                // If the log does not reach the position `to`, the log is left unchanged. The
                // reload that follows then reports the problem.
                log.truncate(&files.dirs, to, files.read).map(|_| ())
            }),
            Output::Register { lsn, name: broadcast::DROPPED_AFTER, value } => self
                .write_non_entry(lsn, |log, files| {
                    log.commit()?;
                    storage::back_up_dropped(&files.disk, &files.dirs, Zxid(value), files.read)
                }),
            Output::Register { lsn, name, value } => self.write_non_entry(lsn, |log, files| {
                log.commit()?;
                write_number(&files.disk, &files.dirs.snapshots().join(name), value)?;
                match name {
                    storage::CURRENT_EPOCH => storage::mark_lost(&files.disk, &files.dirs, false),
                    _ => Ok(()),
                }
            }),
            Output::Text { lsn, name, text } => self.write_non_entry(lsn, |log, files| {
                log.commit()?;
                files.write_text(name, text.as_deref())
            }),
            Output::BeginInstall { at } => {
                self.update_files(|log, files| log.begin_install(&files.dirs, at, files.read))
            }
            Output::Install { at } => {
                self.update_files(|log, files| log.finish_install(&files.dirs, at))
            }
            Output::Slot { .. }
            | Output::Cut { .. }
            | Output::Base { .. }
            | Output::Announced { .. } => {
                unreachable!("the log of this engine is the order itself")
            }
            other => Ok(OutputDisposition::NotForJournal(other)),
        }
    }

    /// Writes a record that is not a log entry, by running `step`. When `step` returns, that record
    /// and all earlier records are durable.
    fn write_non_entry(
        &mut self,
        lsn: Lsn,
        step: impl FnOnce(&mut TxnLog<D>, &MemberStateFiles<D>) -> Result<(), Error>,
    ) -> Result<OutputDisposition, Error> {
        self.update_files(step)?;
        Ok(OutputDisposition::Appended(lsn))
    }

    /// Runs a step on the member's files. If the step fails, the log is marked as failed too.
    fn update_files(
        &mut self,
        step: impl FnOnce(&mut TxnLog<D>, &MemberStateFiles<D>) -> Result<(), Error>,
    ) -> Result<OutputDisposition, Error> {
        let TxnLogStore { log, files } = self;
        let files = files.as_ref().expect("a standalone server's engine writes entries alone");
        if log.has_failed() {
            return Err(Error::Poisoned);
        }
        let done = step(log, files);
        if done.is_err() {
            log.fail();
        }
        done.map(|()| OutputDisposition::Done)
    }

    pub(super) fn files(&self) -> &MemberStateFiles<D> {
        self.files.as_ref().expect("a standalone server installs nothing")
    }
}
