//! The names of earlier releases, kept so that their programs still compile.

use crate::journal::{EngineMetadata, Journal, ScannedJournal};
use crate::simulated::SimulatedDisk;
use crate::{DataDirs, Disk, Error, PreallocationJob, PreallocationResult, TxnLog};
use base::Zxid;

#[doc(hidden)]
#[deprecated(note = "renamed to `PreallocationResult`")]
pub use super::PreallocationResult as Ahead;

#[doc(hidden)]
#[deprecated(note = "renamed to `PreallocationJob`")]
pub use super::PreallocationJob as AheadPlan;

#[doc(hidden)]
#[deprecated(note = "renamed to `RestoreStart`")]
pub use super::RestoreStart as Begin;

#[doc(hidden)]
#[deprecated(note = "renamed to `CorruptionKind`")]
pub use super::CorruptionKind as Damage;

#[doc(hidden)]
#[deprecated(note = "renamed to `DataDirs`")]
pub type Dirs = super::DataDirs;

#[doc(hidden)]
#[deprecated(note = "renamed to `ListedFile`")]
pub type Entry = super::ListedFile;

#[doc(hidden)]
#[deprecated(note = "renamed to `LogAnomaly`")]
pub use super::LogAnomaly as Finding;

#[doc(hidden)]
#[deprecated(note = "renamed to `DataDirState`")]
pub use super::DataDirState as Outcome;

#[doc(hidden)]
#[deprecated(note = "renamed to `RestoreTarget`")]
pub use super::RestoreTarget as Restore;

#[doc(hidden)]
#[deprecated(note = "renamed to `RestoreReport`")]
pub type Restored = super::RestoreReport;

#[doc(hidden)]
#[deprecated(note = "renamed to `SyncJobResult`")]
pub type SyncDone<F> = super::SyncJobResult<F>;

#[doc(hidden)]
#[deprecated(note = "renamed to `LogWriterState`")]
pub use super::LogWriterState as Tail;

#[doc(hidden)]
#[deprecated(note = "renamed to `TruncateOutcome`")]
pub use super::TruncateOutcome as Truncated;

#[doc(hidden)]
#[deprecated(note = "renamed to `has_database_marker`")]
pub use super::has_database_marker as has_mark;

#[doc(hidden)]
#[deprecated(note = "renamed to `first_dir_sync_failure`")]
#[cfg(unix)]
pub use super::first_dir_sync_failure as unsynced_names;

impl Error {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_transient`")]
    pub fn may_pass(&self) -> bool {
        self.is_transient()
    }
}

impl<D: Disk> Journal<D> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `plan_preallocation`")]
    pub fn plan_ahead(&mut self) -> Option<PreallocationJob> {
        self.plan_preallocation()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `finish_preallocation`")]
    pub fn done_ahead(&mut self, result: Result<PreallocationResult<D::File>, Error>) {
        self.finish_preallocation(result)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `retained_state`")]
    pub fn kept(&self) -> &EngineMetadata {
        self.retained_state()
    }
}

impl<D: Disk> TxnLog<D> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `plan_preallocation`")]
    pub fn plan_ahead(&mut self) -> Option<PreallocationJob> {
        self.plan_preallocation()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `finish_preallocation`")]
    pub fn done_ahead(&mut self, result: Result<PreallocationResult<D::File>, Error>) {
        self.finish_preallocation(result)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `finish_install`")]
    pub fn installed(&mut self, dirs: &DataDirs, at: Zxid) -> Result<(), Error> {
        self.finish_install(dirs, at)
    }
}

impl SimulatedDisk {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_out_of_files`")]
    pub fn set_lack_of_files(&self, lacks: bool) {
        self.set_out_of_files(lacks)
    }
}

impl ScannedJournal {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `retained_state`")]
    pub fn kept(&self) -> &EngineMetadata {
        self.retained_state()
    }
}
