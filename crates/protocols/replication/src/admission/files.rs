//! Compares the members' configuration files: their settings and their member lists.
//!
//! If dynamic reconfiguration is disabled, the ensemble adopts the member list in the files once
//! the files of all running voters agree. This takes two ordinary reconfigurations: new members
//! first become learners, and become voters when they have caught up.

use super::{AdmissionState, PeerIntroductions, emit_notice};
use crate::configuration::Configuration;
use crate::identity::IdentityStage;
use crate::introduction::{MemberIntroduction, VotersAndLearners};
use base::NodeId;
use broadcast::{Output, SettingDifference};
use std::collections::{BTreeMap, BTreeSet};
use trace::OperatorNotice;

/// The parts of a configuration file that members compare.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ConfigFileSummary {
    /// Settings that should be the same on all members, as `name=value`.
    pub settings: Vec<String>,
    /// The members in the file, if the ensemble is to adopt the files' member list; `None` if only
    /// reconfiguration items change the members.
    pub members: Option<Configuration>,
}

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct ConfigFileComparison {
    pub(super) summary: ConfigFileSummary,
    /// The write quorum in this member's file; 0 for a majority.
    pub(super) write_quorum: u16,
    /// The last differences reported, so that none is logged twice in a row.
    differences: BTreeMap<NodeId, Vec<SettingDifference>>,
    last_notice: Option<OperatorNotice>,
}

impl ConfigFileComparison {
    pub(super) fn compare(
        &mut self,
        from: NodeId,
        peer: &MemberIntroduction,
        out: &mut Vec<Output>,
    ) {
        let now = self.differences(from, peer);
        let before = self.differences.remove(&from).unwrap_or_default();
        out.extend(now.iter().filter(|it| !before.contains(it)).map(SettingDifference::notice));
        if !now.is_empty() && self.differences.len() < crate::MEMBERS_MAX {
            self.differences.insert(from, now);
        }
    }

    fn differences(
        &self,
        peer: NodeId,
        introduction: &MemberIntroduction,
    ) -> Vec<SettingDifference> {
        SettingDifference::between(&self.summary.settings, peer, &introduction.settings)
    }
}

impl AdmissionState {
    pub(crate) fn set_config_summary(&mut self, summary: ConfigFileSummary) {
        self.files.summary = summary;
        self.is_changed = true;
    }

    pub(crate) fn config_differences(
        &self,
        peers: &PeerIntroductions<'_>,
    ) -> Vec<SettingDifference> {
        peers.iter().flat_map(|(node, peer)| self.files.differences(*node, peer)).collect()
    }

    /// The members in this member's file, if they differ from the current configuration.
    pub(crate) fn members_in_file(&self, members: &Configuration) -> Option<&Configuration> {
        let file = self.files.summary.members.as_ref()?;
        let is_same = file.voters().eq(members.voters()) && file.learners().eq(members.learners());
        (!is_same).then_some(file)
    }

    /// The next configuration in the transition from `members` to the member list in the files, if
    /// that configuration can be proposed now.
    pub(crate) fn next_configuration(
        &mut self,
        peers: &PeerIntroductions<'_>,
        members: &Configuration,
        is_synced: impl Fn(NodeId) -> bool,
        out: &mut Vec<Output>,
    ) -> Option<Configuration> {
        let file = self.members_in_file(members)?.clone();
        let reason = match self.step_toward_file(&file, peers, members, is_synced) {
            Ok(next) => return Some(next),
            Err(reason) => reason,
        };
        let notice = OperatorNotice::MembersDiffer {
            in_force: format_roles(&VotersAndLearners::of(members)),
            file: format_roles(&VotersAndLearners::of(&file)),
            reason,
        };
        if self.files.last_notice.as_ref() != Some(&notice) {
            self.files.last_notice = Some(notice.clone());
            emit_notice(notice, out);
        }
        None
    }

    /// The next configuration from `members` toward `file`, or else what the change waits for.
    fn step_toward_file(
        &self,
        file: &Configuration,
        peers: &PeerIntroductions<'_>,
        members: &Configuration,
        is_synced: impl Fn(NodeId) -> bool,
    ) -> Result<Configuration, String> {
        let dissenters = voters_with_other_files(file, peers, members);
        if !dissenters.is_empty() {
            let ids = format_node_ids(&dissenters);
            return Err(format!("the files of the running voters {ids} list other members"));
        }
        if self.identity.stage != IdentityStage::Confirmed {
            return Err("some member has not been upgraded yet".to_owned());
        }
        let with_learners = members.with_target_as_learners(file);
        if VotersAndLearners::of(&with_learners) != VotersAndLearners::of(members) {
            return Ok(with_learners);
        }
        let is_ready = |node: NodeId| node == self.me || is_synced(node);
        let late: BTreeSet<NodeId> = file.voters().filter(|node| !is_ready(*node)).collect();
        let is_new_voter_late = late.iter().any(|node| !members.is_voter(*node));
        if is_new_voter_late || !file.is_quorum(is_ready) {
            let ids = format_node_ids(&late);
            return Err(format!("the members {ids} are not running, or have not caught up"));
        }
        Ok(file.clone())
    }

    /// Reports if this member's file differs from the current configuration.
    pub(crate) fn report_member_mismatch(&self, members: &Configuration, out: &mut Vec<Output>) {
        if let Some(file) = self.members_in_file(members) {
            let [in_force, file] =
                [members, file].map(|members| format_roles(&VotersAndLearners::of(members)));
            let reason = "the leader changes the members when all running voters' files agree";
            emit_notice(
                OperatorNotice::MembersDiffer { in_force, file, reason: reason.to_owned() },
                out,
            );
        }
    }
}

/// The connected voters whose files are not known to list the same members as `file`.
fn voters_with_other_files(
    file: &Configuration,
    peers: &PeerIntroductions<'_>,
    members: &Configuration,
) -> BTreeSet<NodeId> {
    let roles = VotersAndLearners::of(file);
    let mut voters = BTreeSet::new();
    for node in members.voters() {
        let Some(introduction) = peers.get(&node) else { continue };
        if introduction.file.as_ref() != Some(&roles) {
            voters.insert(node);
        }
    }
    voters
}

fn format_roles(roles: &VotersAndLearners) -> String {
    if roles.learners.is_empty() {
        return format_node_ids(&roles.voters);
    }
    format!("{} and observers {}", format_node_ids(&roles.voters), format_node_ids(&roles.learners))
}

fn format_node_ids(nodes: &BTreeSet<NodeId>) -> String {
    nodes.iter().map(|node| node.0.to_string()).collect::<Vec<_>>().join(",")
}
