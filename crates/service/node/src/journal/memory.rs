//! Accepts the records of an observer that keeps no log, and writes only its configurations.
//!
//! The next start needs the configuration, which lists the members and says whether this server
//! votes. Such an observer fetches everything else from the ensemble again.

use super::{JournalFiles, Performed};
use crate::Output;
use storage::{Disk, Error};

/// A store that persists only configurations.
pub(super) struct Memory<D: Disk> {
    pub(super) files: JournalFiles<D>,
    pub(super) has_failed: bool,
}

impl<D: Disk> Memory<D> {
    pub(super) fn new(files: JournalFiles<D>) -> Memory<D> {
        Memory { files, has_failed: false }
    }

    /// Performs an output if it is for the journal.
    ///
    /// # Errors
    /// If a configuration cannot be written.
    ///
    /// # Panics
    /// If the engine keeps slots. Such an engine cannot use this store, because its leader may rely
    /// on an observer's log.
    #[allow(clippy::wildcard_enum_match_arm)] // everything else is returned
    pub(super) fn perform(&mut self, output: Output) -> Result<Performed, Error> {
        match output {
            Output::Append { lsn, .. }
            | Output::Truncate { lsn, .. }
            | Output::Register { lsn, .. } => Ok(Performed::Appended(lsn)),
            Output::Text { lsn, name, text } => {
                self.commit()?;
                self.files
                    .keep_text(name, text.as_deref())
                    .inspect_err(|_| self.has_failed = true)?;
                Ok(Performed::Appended(lsn))
            }
            Output::Roll | Output::BeginInstall { .. } | Output::Install { .. } => {
                Ok(Performed::Done)
            }
            Output::Slot { .. }
            | Output::Cut { .. }
            | Output::Base { .. }
            | Output::Announced { .. } => {
                unreachable!("only an observer over a transaction log goes without one")
            }
            other => Ok(Performed::NotOurs(other)),
        }
    }

    /// # Errors
    /// If an earlier write of a configuration failed.
    pub(super) fn commit(&mut self) -> Result<(), Error> {
        if self.has_failed { Err(Error::Poisoned) } else { Ok(()) }
    }
}
