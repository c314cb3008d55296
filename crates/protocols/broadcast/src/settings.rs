//! Compares the settings that should be the same on all members.

use crate::contract::Output;
use base::NodeId;
use trace::{EnsembleEvent, Event, OperatorNotice};

/// A setting whose value differs between this member and another one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SettingDifference {
    /// The other member.
    pub peer: NodeId,
    /// The name of the setting.
    pub name: String,
    /// The value on this member.
    pub ours: String,
    /// The value on the other member.
    pub theirs: String,
}

impl SettingDifference {
    /// Compares two lists of `name=value` settings. A setting that appears in only one list is
    /// ignored, because one of the two members runs a release that does not have the setting.
    #[must_use]
    pub fn between(ours: &[String], peer: NodeId, theirs: &[String]) -> Vec<SettingDifference> {
        let compare = |setting: &String| {
            let (name, ours) = setting.split_once('=')?;
            let mut values = theirs.iter().filter_map(|other| other.split_once('='));
            let (_, theirs) = values.find(|(other, _)| *other == name)?;
            let [name, ours, theirs] = [name, ours, theirs].map(str::to_owned);
            (ours != theirs).then_some(SettingDifference { peer, name, ours, theirs })
        };
        ours.iter().filter_map(compare).collect()
    }

    /// The output that logs this difference.
    #[must_use]
    pub fn notice(&self) -> Output {
        let SettingDifference { peer, name, ours, theirs } = self.clone();
        let notice = OperatorNotice::SettingDiffers { peer, name, ours, theirs };
        Output::Trace(Event::Ensemble(EnsembleEvent::Notice(notice)))
    }
}

/// A member's status in its ensemble: the ensemble's identity, the member's right to vote, and
/// settings that differ from other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipStatus {
    /// The identity of the ensemble; `None` while the member has no data, or while an upgrade is in
    /// progress.
    pub identity: Option<u64>,
    /// Whether the member's vote counts, if it is a voter.
    pub votes: bool,
    /// The settings in which other members differ from this one.
    pub differences: Vec<SettingDifference>,
}
