//! The settings of the audit log.

use std::path::{Path, PathBuf};

/// The settings of the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditLogConfig {
    /// Whether audit logging is enabled (`audit.enable`).
    pub enabled: bool,
    /// The audit log file (`quorate.audit.file`); `None` if audit lines go to the server's log.
    pub file: Option<PathBuf>,
}

impl AuditLogConfig {
    /// The audit log file, if one is set and audit logging is enabled.
    #[must_use]
    pub fn log_file(&self) -> Option<&Path> {
        self.file.as_deref().filter(|_| self.enabled)
    }
}
