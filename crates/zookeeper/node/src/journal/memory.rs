//! Accepts the records of an observer that keeps no log, and writes only its configurations.
//!
//! The next start needs the configuration, which lists the members and says whether this server
//! votes. Such an observer fetches everything else from the ensemble again.

use super::{MemberStateFiles, OutputDisposition};
use crate::Output;
use storage::{Disk, Error};

/// A store that persists only configurations.
pub(super) struct ConfigOnlyStore<D: Disk> {
    pub(super) files: MemberStateFiles<D>,
    pub(super) has_failed: bool,
}

impl<D: Disk> ConfigOnlyStore<D> {
    pub(super) fn new(files: MemberStateFiles<D>) -> ConfigOnlyStore<D> {
        ConfigOnlyStore { files, has_failed: false }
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
    pub(super) fn perform(&mut self, output: Output) -> Result<OutputDisposition, Error> {
        match output {
            Output::Append { lsn, .. }
            | Output::Truncate { lsn, .. }
            | Output::Register { lsn, .. } => Ok(OutputDisposition::Appended(lsn)),
            Output::Text { lsn, name, text } => {
                self.check_not_failed()?;
                self.files
                    .write_text(name, text.as_deref())
                    .inspect_err(|_| self.has_failed = true)?;
                Ok(OutputDisposition::Appended(lsn))
            }
            Output::Roll | Output::BeginInstall { .. } | Output::Install { .. } => {
                Ok(OutputDisposition::Done)
            }
            Output::Slot { .. }
            | Output::Cut { .. }
            | Output::Base { .. }
            | Output::Announced { .. } => {
                unreachable!("only an observer over a transaction log goes without one")
            }
            other => Ok(OutputDisposition::NotForJournal(other)),
        }
    }

    /// # Errors
    /// If an earlier write of a configuration failed.
    pub(super) fn check_not_failed(&mut self) -> Result<(), Error> {
        if self.has_failed { Err(Error::Poisoned) } else { Ok(()) }
    }
}
