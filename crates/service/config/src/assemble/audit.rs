//! Builds the audit log settings.

use crate::model::Audit;
use crate::settings::Settings;

pub(super) fn audit(settings: &mut Settings) -> Audit {
    let file = settings.text("quorate.audit.file").filter(|path| !path.is_empty());
    Audit { enabled: settings.bool("audit.enable"), file: file.map(Into::into) }
}
