//! Reads the members' releases, and finds those that are too old for a rolling upgrade. Not every
//! engine refuses them.

use crate::monitor::MonitorState;
use broadcast::UPGRADE_ADVICE;

/// A message for each member before 1.2, if a later release of Quorate runs beside it.
pub(super) fn skipped_release_messages(state: &MonitorState) -> Vec<String> {
    let mut messages = Vec::new();
    let mut has_later_release = false;
    for member in &state.members {
        let Some(report) = member.current_report() else { continue };
        let Some(release) = quorate_release(&report.status.version) else { continue };
        if ["0.", "1.0.", "1.1."].iter().any(|old| release.starts_with(old)) {
            let name = member.name();
            messages.push(format!("Member {name} runs a release before 1.2: {UPGRADE_ADVICE}"));
        } else {
            has_later_release = true;
        }
    }
    if has_later_release { messages } else { Vec::new() }
}

/// The product and its release. Quorate's commit is shown too; ZooKeeper's has 40 digits.
pub(super) fn short_version(version: &str) -> String {
    match quorate_release(version) {
        Some(own) => match own.rsplit_once('-') {
            Some((release, commit)) => format!("Quorate {release} ({commit})"),
            None => format!("Quorate {own}"),
        },
        None => format!("ZooKeeper {}", version.split('-').next().unwrap_or(version)),
    }
}

/// Quorate's release and commit. The text starts with the version of ZooKeeper that it stands for.
fn quorate_release(version: &str) -> Option<&str> {
    let (_, release) = version.split_once("-quorate-")?;
    Some(release)
}
