//! What a failed write means for the server: whether it may resume, and when.
//!
//! After a failed write the member writes nothing more, and its journal is never used again. The
//! only way back is a restart, which recovers from the files. If the disk was merely full, the
//! server asks for that restart once [`crate::jobs::disk_space`] has found enough space. After any
//! other error the disk cannot be trusted, so the server fails its liveness check instead.

use crate::status::alarms::AlarmKind;
use crate::status::published::PublishedMemberState;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// Why the server can no longer write.
#[derive(Clone, Debug)]
pub(crate) struct DiskFailure {
    pub(crate) reason: String,
    /// The directory that was full; `None` if free space would not help.
    pub(crate) full_dir: Option<PathBuf>,
}

impl DiskFailure {
    pub(crate) fn from_error(error: &storage::Error) -> DiskFailure {
        let mut full_dir = None;
        if let storage::Error::Io { path, source } = error
            && matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        {
            // The path may be a file, or a directory that could not be created.
            let parent = path.parent().filter(|dir| !dir.is_empty());
            full_dir = Some(parent.unwrap_or(Path::new(".")).to_owned());
        }
        DiskFailure { reason: error.to_string(), full_dir }
    }

    /// Publishes the failure and raises its alarm. Only a server's first failure counts.
    pub(crate) fn publish(self, published: &PublishedMemberState) {
        if published.disk_failure.get().is_none() {
            published.alarms.set(AlarmKind::DiskFailure, Some(self.message()));
            published.disk_failure.get_or_init(|| self);
        }
    }

    pub(crate) fn message(&self) -> String {
        let advice = match self.full_dir {
            Some(_) => "the server resumes when there is enough space",
            None => "repair or replace the disk, and restart the server",
        };
        format!("cannot write: {}; {advice}", self.reason)
    }
}
