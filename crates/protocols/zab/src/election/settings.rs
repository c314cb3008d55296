//! Compares the members' settings, which are sent as a suffix of election notifications.
//!
//! Settings change only at startup, and a starting member exchanges notifications with all voters.
//! The suffix consists of `name=value` lines, and precedes the ensemble's identity. ZooKeeper
//! ignores the suffix and sends none, so the settings of a ZooKeeper server are not compared.

use crate::core::CommonMemberState;
use crate::suffix;
use base::NodeId;
use broadcast::{Output, SettingDifference};
use std::collections::BTreeMap;

/// This member's settings, and the differences found in each other member's last notification.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct SettingsComparison {
    pub(crate) own: Vec<String>,
    differences: BTreeMap<NodeId, Vec<SettingDifference>>,
}

impl SettingsComparison {
    /// Appends the suffix to a message, if the host has given settings.
    pub(crate) fn append_suffix(&self, message: &mut Vec<u8>) {
        suffix::append_text(message, SUFFIX_MAGIC, &self.own.join("\n"));
    }

    /// Splits off the settings at the end of a message; `None` if the sender has appended none.
    pub(crate) fn split_suffix(data: &[u8]) -> Option<(&[u8], Vec<String>)> {
        let (rest, text) = suffix::split_off_text(data, SUFFIX_MAGIC)?;
        Some((rest, text.lines().map(str::to_owned).collect()))
    }
}

impl CommonMemberState {
    /// Compares the settings in a notification with this member's, and logs new differences.
    pub(crate) fn compare_peer_settings(
        &mut self,
        from: NodeId,
        theirs: &[String],
        out: &mut Vec<Output>,
    ) {
        let before = self.settings.differences.remove(&from).unwrap_or_default();
        let now = SettingDifference::between(&self.settings.own, from, theirs);
        if self.is_configured_member(from) && !now.is_empty() {
            out.extend(now.iter().filter(|it| !before.contains(it)).map(SettingDifference::notice));
            self.settings.differences.insert(from, now);
        }
    }

    /// The known differences between this member and the other current members, in settings and in
    /// voter lists.
    pub(crate) fn config_differences(&self) -> Vec<SettingDifference> {
        let settings = self.settings.differences.values().flatten().cloned();
        let all = settings.chain(self.peer_voter_lists.differences(&self.ensemble.committed));
        all.filter(|diff| self.is_configured_member(diff.peer)).collect()
    }

    fn is_configured_member(&self, member: NodeId) -> bool {
        self.ensemble.peer_addresses(member).is_some()
    }
}

/// Marks the suffix.
const SUFFIX_MAGIC: [u8; 4] = *b"\xf5QST";

#[cfg(test)]
mod tests {
    use super::{SUFFIX_MAGIC, SettingsComparison};

    #[test]
    fn a_suffix_is_read_back_and_a_damaged_one_is_ignored() {
        let own = vec!["tickTime=2000".to_owned(), "skipACL=false".to_owned()];
        let mut message = b"a vote".to_vec();
        assert_eq!(SettingsComparison::split_suffix(&message), None);
        SettingsComparison { own: own.clone(), ..SettingsComparison::default() }
            .append_suffix(&mut message);
        assert_eq!(SettingsComparison::split_suffix(&message), Some((&b"a vote"[..], own)));
        for cut in b"a vote".len() + 1..message.len() {
            assert_eq!(SettingsComparison::split_suffix(&message[cut..]), None, "{cut}");
        }
        assert_eq!(
            SettingsComparison::split_suffix(&[&[0xff; 4][..], &SUFFIX_MAGIC].concat()),
            None
        );
    }
}
