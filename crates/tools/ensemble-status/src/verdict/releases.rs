//! Finds the members that are too old for a rolling upgrade. Not every engine refuses them.

use crate::monitor::MonitorState;

/// A message for each member before 1.2, if a later release of Quorate runs beside it.
pub(super) fn skipped_release_messages(state: &MonitorState) -> Vec<String> {
    let mut messages = Vec::new();
    let mut has_later_release = false;
    for member in &state.members {
        let Some(report) = member.current_report() else { continue };
        let Some((_, release)) = report.status.version.split_once("-quorate-") else { continue };
        if ["0.", "1.0.", "1.1."].iter().any(|old| release.starts_with(old)) {
            messages.push(format!(
                "Member {} runs a release before 1.2: upgrade through 1.2, or stop all members and \
                 upgrade them together",
                member.name()
            ));
        } else {
            has_later_release = true;
        }
    }
    if has_later_release { messages } else { Vec::new() }
}
