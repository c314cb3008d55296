//! Which voters count when a configuration file has been edited, or an outdated one is back.
//!
//! A list of voters counts once a quorum of the previous list has accepted it, never because one
//! file says so. Members therefore store the lists *in force* along with each epoch:
//!
//! 1. A new leader adds the list in its own file to the lists in force. It needs a quorum of each
//!    of them to promise its epoch and to store its history. Learners store these lists before the
//!    epoch.
//! 2. Once the leader is established, only the list in its file is in force. It tells the learners
//!    with UPTODATE.
//!
//! A member that has missed this still needs a quorum of an earlier list to lead. Each such quorum
//! has a member with the later epoch, whose promise does not count for a leader that is behind it.
//!
//! A member that its own file marks as an observer votes for as long as a list in force names it.
//! If it has the best history, it is elected, synchronizes the others, and then hands over.
//!
//! A reconfiguration replaces the lists when it takes effect. Versions order the two kinds of
//! change, so it does not matter when `reconfigEnabled` was on.
//!
//! Source: joint consensus, in Ongaro and Ousterhout, "In search of an understandable consensus
//! algorithm", USENIX ATC 2014. Deviation: in ZooKeeper, each member's own file counts at once.

use crate::core::{CommonMemberState, emit_event, epoch_start_zxid};
use crate::ensemble::{to_node_id, to_server_id};
use crate::state::join_ids;
use base::NodeId;
use broadcast::Output;
use std::collections::BTreeSet;
use std::fmt;
use trace::{EnsembleEvent as Event, OperatorNotice};
use wire::quorum::Membership;

/// The voters of a configuration, with their groups and weights. Their addresses are left out, so
/// that a copy of a data directory never connects to the ensemble that it was copied from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct VoterList(Membership);

impl VoterList {
    /// The voters of a configuration; `None` if it has none.
    pub(crate) fn from_membership(membership: &Membership) -> Option<VoterList> {
        VoterList::parse(&format_voter_list(membership))
    }

    /// Reads the ids, separated by commas, and then the lines of groups and weights, separated by
    /// spaces.
    pub(crate) fn parse(text: &str) -> Option<VoterList> {
        let mut words = text.split(' ');
        let servers = words.next()?.split(',').map(|id| format!("server.{id}=unknown:1:2"));
        let lines: Vec<String> = servers.chain(words.map(str::to_owned)).collect();
        Membership::of_text(lines.join("\n").as_bytes(), false).map(VoterList)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.0.voters().map(to_node_id)
    }

    pub(crate) fn contains(&self, member: NodeId) -> bool {
        self.0.is_voter(to_server_id(member))
    }

    pub(crate) fn may_lead(&self, member: NodeId) -> bool {
        self.0.weight(to_server_id(member)) != 0
    }

    pub(crate) fn is_quorum(&self, members: &BTreeSet<NodeId>) -> bool {
        self.0.is_quorum_where(|id| members.contains(&to_node_id(id)))
    }
}

impl fmt::Display for VoterList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_voter_list(&self.0))
    }
}

/// The voter lists in force. If there are none, only the configurations count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ActiveVoterLists {
    pub(crate) lists: Vec<VoterList>,
    /// The zxid at which the lists took effect. A configuration with a later version replaces them.
    pub(crate) version: i64,
}

impl ActiveVoterLists {
    /// Whether these lists have taken effect after this configuration, and have other voters.
    pub(crate) fn has_replaced(&self, membership: &Membership) -> bool {
        let is_listed = || {
            VoterList::from_membership(membership).is_some_and(|list| self.lists.contains(&list))
        };
        !self.lists.is_empty() && membership.version() <= self.version && !is_listed()
    }
}

impl CommonMemberState {
    /// Stores the lists in force.
    pub(crate) fn store_voter_lists(&mut self, lists: ActiveVoterLists, out: &mut Vec<Output>) {
        if self.stores_ensemble_state() {
            self.ensemble.set_active_voter_lists(lists);
            self.store_ensemble_state(out);
        }
    }

    /// What is in force once the leader of `epoch` is established with this configuration.
    pub(crate) fn voter_lists_for_epoch(
        &self,
        membership: &Membership,
        epoch: i64,
    ) -> ActiveVoterLists {
        let version = Some(membership.version()).filter(|version| self.reconfig && *version > 0);
        let lists = VoterList::from_membership(membership).into_iter().collect();
        ActiveVoterLists { lists, version: version.unwrap_or(epoch_start_zxid(epoch).0) }
    }

    /// Replaces the lists in force if the committed configuration is later. Call it whenever that
    /// configuration has changed.
    pub(crate) fn reconcile_voter_lists(&mut self, out: &mut Vec<Output>) {
        let (committed, mut voter_lists) =
            (&self.ensemble.committed, self.ensemble.active_voter_lists().clone());
        if committed.version() > voter_lists.version {
            let lists = VoterList::from_membership(committed).into_iter().collect();
            voter_lists = ActiveVoterLists { lists, version: committed.version() };
        }
        self.store_voter_lists(voter_lists, out);
    }

    /// Adds the list in this leader's file to the lists in force.
    pub(crate) fn propose_voters(&mut self, out: &mut Vec<Output>) {
        let (committed, mut lists) =
            (&self.ensemble.committed, self.ensemble.active_voter_lists().clone());
        let own = VoterList::from_membership(committed).filter(|own| !lists.lists.contains(own));
        lists.lists.extend(own);
        lists.version = lists.version.max(committed.version());
        self.store_voter_lists(lists, out);
    }

    /// Makes the list in this established leader's file the only one in force.
    pub(crate) fn commit_voters(&mut self, out: &mut Vec<Output>) {
        self.store_voter_lists(
            self.voter_lists_for_epoch(&self.ensemble.committed, self.current_epoch),
            out,
        );
    }

    /// Logs that the list in this member's file is not the only one in force, if that is so.
    pub(crate) fn log_voter_mismatch(&self, out: &mut Vec<Output>) {
        for list in self.ensemble.earlier_voter_lists() {
            let (in_force, file) = (list.to_string(), format_voter_list(&self.ensemble.committed));
            let notice = OperatorNotice::MembersDiffer {
                in_force,
                file,
                reason: VOTER_MISMATCH_ADVICE.to_owned(),
            };
            emit_event(Event::Notice(notice), out);
        }
    }
}

fn format_voter_list(membership: &Membership) -> String {
    let text = membership.file_text();
    let hierarchy = text.lines().filter(|line| !line.starts_with("server."));
    hierarchy.fold(join_ids(membership.voters()), |text, line| text + " " + line)
}

const VOTER_MISMATCH_ADVICE: &str = "a leader with these lines also needs a quorum of the voters in force. Keep \
                      those running and listed, as observers if they are to leave; if they are \
                      lost for good, use `quorate recover`";
