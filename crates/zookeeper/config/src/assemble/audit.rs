//! Builds the audit log settings.

use crate::model::AuditLogConfig;
use crate::settings::ResolvedSettings;

pub(super) fn build_audit(settings: &mut ResolvedSettings) -> AuditLogConfig {
    let file = settings.text("quorate.audit.file").filter(|path| !path.is_empty());
    AuditLogConfig { enabled: settings.bool("audit.enable"), file: file.map(Into::into) }
}
