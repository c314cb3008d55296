//! Reads the members' releases, and finds those that are too old for a rolling upgrade. The members
//! themselves cannot, because 1.1 and 1.2 send the same messages.

use crate::monitor::{MonitorState, PolledMember};
use broadcast::UPGRADE_ADVICE;

/// A message for each member before 1.2, if a later release of Quorate runs beside it.
pub(super) fn skipped_release_messages(state: &MonitorState) -> Vec<String> {
    if !has_later_release(state) {
        return Vec::new();
    }
    let old_members = state.members.iter().filter(|member| is_before_1_2(member) == Some(true));
    old_members
        .map(|member| {
            format!("Member {} runs a release before 1.2: {UPGRADE_ADVICE}", member.name())
        })
        .collect()
}

/// The advice for an ensemble that is too old, before its first member is upgraded.
pub(super) fn upgrade_hint(state: &MonitorState) -> Option<String> {
    let has_old_member = state.members.iter().any(|member| is_before_1_2(member) == Some(true));
    if !has_old_member || has_later_release(state) {
        return None;
    }
    Some(format!("The members run a release before 1.2: {UPGRADE_ADVICE}."))
}

fn has_later_release(state: &MonitorState) -> bool {
    state.members.iter().any(|member| is_before_1_2(member) == Some(false))
}

/// `None` if the member has not responded, or is a ZooKeeper server.
fn is_before_1_2(member: &PolledMember) -> Option<bool> {
    let release = quorate_release(&member.current_report()?.status.version)?;
    Some(["0.", "1.0.", "1.1."].iter().any(|old| release.starts_with(old)))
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
