//! Who founds an ensemble, and what happens if a voter with data was left out.
//!
//! A silent voter may hold the data of an existing ensemble, so a server waits for all voters by
//! default. An ensemble that was founded without some voters is *provisional* until they have
//! joined. If one of them turns up with another history (a *conflict*), the members refuse each
//! other's connections, and so have no quorum. They resume when that voter joins with an empty
//! disk.

use super::folded::FoldedRecords;
use super::vote::VoteState;
use super::{AdmissionOutputs, AdmissionState, PeerIntroductions, emit_notice, registers};
use crate::configuration::{Configuration, is_wildcard};
use crate::identity::{EnsembleIdentity, IdentityStage, TOKENS_MAX, new_disk_token};
use crate::introduction::{MemberIntroduction, VotersAndLearners};
use crate::journal_cursor::JournalSequencer;
use base::{NodeId, Rng, Time};
use broadcast::{BootstrapPolicy, Output};
use std::collections::BTreeSet;
use std::time::Duration;
use trace::{KEEP_DATA, OperatorNotice, Refusal, RefusalReason};

/// How far the founding of a member's ensemble has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FoundingStage {
    /// Some initial voters have not joined.
    Provisional,
    /// This missing voter has another history, so the ensemble does not serve.
    Conflict(NodeId),
    /// No voter is missing.
    Complete,
}

/// When an empty member founds an ensemble, or joins one that it cannot dial.
#[derive(Clone, Debug, Hash)]
pub(super) struct BootstrapState {
    policy: BootstrapPolicy,
    /// Whether the host may still be about to set `policy`.
    is_starting: bool,
    /// How long a quorum of empty members waits for the remaining voters, in case one of those
    /// voters has data.
    pub(super) grace: Duration,
    /// When that wait ends. It is set only in [`VoteState::Empty`].
    pub(super) founds_at: Option<Time>,
    pub(super) trusts_callers_at: Option<Time>,
    /// Since when the member waits for all voters.
    waits_since: Option<Time>,
    /// The missing voters that the member has last reported.
    reported_missing: BTreeSet<NodeId>,
}

impl Default for BootstrapState {
    fn default() -> BootstrapState {
        BootstrapState {
            policy: BootstrapPolicy::Quorum,
            is_starting: true,
            grace: Duration::ZERO,
            founds_at: None,
            trusts_callers_at: None,
            waits_since: None,
            reported_missing: BTreeSet::new(),
        }
    }
}

impl BootstrapState {
    /// Tells the operator which voters to start, once they have had time to connect.
    fn report_missing_voters(
        &mut self,
        missing: BTreeSet<NodeId>,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let since = *self.waits_since.get_or_insert(now);
        if now >= since + self.grace && missing != self.reported_missing {
            let ids = missing.iter().copied().collect();
            emit_notice(OperatorNotice::FoundingAwaitsVoters { missing: ids }, out);
            self.reported_missing = missing;
        }
    }
}

/// The initial voters that have not joined the ensemble.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct MissingInitialVoters {
    pub(crate) missing: BTreeSet<NodeId>,
    /// The missing voters that are known to have another history.
    pub(crate) conflicts: BTreeSet<NodeId>,
}

impl MissingInitialVoters {
    /// The state after `node` has joined.
    pub(super) fn after_join_of(mut self, node: NodeId) -> MissingInitialVoters {
        self.missing.remove(&node);
        self.conflicts.remove(&node);
        self
    }

    /// Combines what two members of one ensemble know.
    pub(super) fn merge(&self, other: &MissingInitialVoters) -> MissingInitialVoters {
        let missing = &self.missing & &other.missing;
        let conflicts = &(&self.conflicts | &other.conflicts) & &missing;
        MissingInitialVoters { missing, conflicts }
    }
}

impl AdmissionState {
    /// Sets when this member founds an ensemble if it is empty. The engine must review its
    /// admission at the next deadline.
    pub(crate) fn set_bootstrap(&mut self, bootstrap: BootstrapPolicy, now: Time) {
        self.bootstrap.policy = bootstrap;
        self.bootstrap.is_starting = false;
        if self.may_found() && bootstrap == BootstrapPolicy::All {
            self.bootstrap.founds_at = Some(now);
        }
    }

    /// Returns the members of the file, if the engine must make them the initial configuration of
    /// its log instead of `logged`. That is the case if this member is still empty, and its file has
    /// changed since the log was created. Founders compare their files, so they would otherwise
    /// agree on one list of voters and then count votes by different ones.
    pub fn adopt_edited_file(
        &mut self,
        logged: &Configuration,
        rng: &mut Rng,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) -> Option<&Configuration> {
        if !self.is_empty() || *logged == self.initial {
            return None;
        }
        // Peers may have counted this disk as a founder with the old voters, and a founder votes
        // without catching up first.
        if !logged.voters().eq(self.initial.voters()) {
            let token = new_disk_token(self.me, self.initial.voters(), rng.next_u64());
            let effects = &mut AdmissionOutputs { journal, out };
            self.persist_register(registers::DISK_TOKEN, token, effects);
            self.disk_token = Some(token);
            self.identity.tokens = vec![token];
        }
        Some(&self.initial)
    }

    pub(super) fn may_found(&self) -> bool {
        self.vote == VoteState::Empty && self.initial.is_voter(self.me)
    }

    /// Restarts the wait for the remaining voters, because a listed member that may have data has
    /// called.
    pub(super) fn postpone_founding_for(&mut self, caller: NodeId, now: Time) {
        if self.initial.is_member(caller) && self.bootstrap.founds_at.is_some() {
            self.bootstrap.founds_at = Some(now + self.bootstrap.grace);
        }
    }

    pub(super) fn found_ensemble(
        &mut self,
        peers: &PeerIntroductions<'_>,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) {
        let voters = VotersAndLearners::of(&self.initial).voters;
        if voters.len() == 1 && std::mem::take(&mut self.bootstrap.is_starting) {
            self.bootstrap.founds_at = Some(now); // the host has not set `bootstrap` yet
            return;
        }
        let token = |node: NodeId| match peers.get(&node) {
            _ if node == self.me => self.disk_token,
            Some(peer) if peer.identity.stage == IdentityStage::Empty && !peer.is_lost => {
                (peer.initial.voters == voters).then(|| peer.identity.number())
            }
            Some(_) | None => None,
        };
        let are_enough = match self.bootstrap.policy {
            BootstrapPolicy::Quorum => self.initial.is_quorum(|node| token(node).is_some()),
            BootstrapPolicy::All => voters.iter().all(|node| token(*node).is_some()),
            BootstrapPolicy::Never => false,
        };
        let missing = voters.iter().copied().filter(|node| token(*node).is_none()).collect();
        if !are_enough {
            self.bootstrap.founds_at = None;
            if self.bootstrap.policy == BootstrapPolicy::All {
                self.bootstrap.report_missing_voters(missing, now, effects.out);
            }
            return;
        }
        let mut tokens: Vec<u64> = voters.iter().filter_map(|node| token(*node)).collect();
        let at = *self.bootstrap.founds_at.get_or_insert(now + self.bootstrap.grace);
        if tokens.len() == voters.len() || now >= at {
            let conflicts = BTreeSet::new();
            self.set_provisional(MissingInitialVoters { missing, conflicts }, effects);
            tokens.truncate(TOKENS_MAX);
            self.store_identity(
                EnsembleIdentity { stage: IdentityStage::Confirmed, tokens },
                effects,
            );
        }
    }

    pub(super) fn set_provisional(
        &mut self,
        new: MissingInitialVoters,
        effects: &mut AdmissionOutputs<'_>,
    ) {
        debug_assert!(new.conflicts.is_subset(&new.missing), "only a missing voter conflicts");
        debug_assert!(!new.missing.contains(&self.me), "a member does not wait for itself");
        debug_assert!(
            self.is_empty() || new.missing.is_subset(&self.provisional.missing),
            "a voter that has joined is never missing again"
        );
        if self.provisional == new {
            return;
        }
        let had_full_ids = self.needs_full_ids();
        self.provisional = new;
        self.is_changed = true;
        // The folded sets come first. After a crash, a bit that the full ids no longer explain
        // would stand for every voter that has it.
        let folded = FoldedRecords::of(&self.provisional, &self.generations.table);
        self.persist_register(registers::MISSING_VOTERS, folded.missing, effects);
        self.persist_register(registers::CONFLICTING_VOTERS, folded.conflicts, effects);
        if had_full_ids || self.needs_full_ids() {
            self.required_lsn = self.persist_full_ids(effects);
        }
    }

    /// Handles a peer of another ensemble, and returns the reason for refusing it.
    pub(super) fn handle_foreign_peer(
        &mut self,
        from: NodeId,
        peer: &MemberIntroduction,
        effects: &mut AdmissionOutputs<'_>,
    ) -> Refusal {
        let has_same_lines = peer.initial.voters == VotersAndLearners::of(&self.initial).voters
            && (is_wildcard(&peer.addresses) || peer.addresses == self.addresses_of(from));
        if has_same_lines && let Some(conflict) = self.record_history_conflict(from, effects) {
            return conflict;
        }
        let theirs = self.records_of(peer).unwrap_or_default().provisional;
        if has_same_lines && theirs.missing.contains(&self.me) {
            return two_histories(self.me);
        }
        let name = |identity: &EnsembleIdentity| match identity.stage {
            IdentityStage::Confirmed => format!("ensemble {:016x}", identity.number()),
            IdentityStage::Empty | IdentityStage::Tentative => {
                "an ensemble without an identity".to_owned()
            }
        };
        RefusalReason::OtherEnsemble.with_text(format!(
            "member {} belongs to {}, and its peer to another one, {}. {KEEP_DATA}",
            self.me.0,
            name(&self.identity),
            name(&peer.identity)
        ))
    }

    /// Stops this member if `from`, which has another history, is a missing voter. Returns the
    /// reason if it is.
    pub(super) fn record_history_conflict(
        &mut self,
        from: NodeId,
        effects: &mut AdmissionOutputs<'_>,
    ) -> Option<Refusal> {
        (self.provisional.missing.contains(&from) && self.initial.is_voter(from)).then(|| {
            let mut provisional = self.provisional.clone();
            provisional.conflicts.insert(from);
            self.set_provisional(provisional, effects);
            two_histories(from)
        })
    }

    /// Refuses to work with the ensemble's other members while it has a conflict.
    pub(super) fn check_history_conflicts(&self) -> Result<(), Refusal> {
        match self.founding_stage() {
            FoundingStage::Conflict(voter) => Err(two_histories(voter)),
            FoundingStage::Provisional | FoundingStage::Complete => Ok(()),
        }
    }

    fn founding_stage(&self) -> FoundingStage {
        match self.initial.voters().find(|node| self.provisional.conflicts.contains(node)) {
            Some(voter) => FoundingStage::Conflict(voter),
            None if self.provisional.missing.is_empty() => FoundingStage::Complete,
            None => FoundingStage::Provisional,
        }
    }
}

fn two_histories(NodeId(voter): NodeId) -> Refusal {
    RefusalReason::TwoHistories.with_text(format!(
        "two histories: empty members founded a new ensemble while member {voter} was unreachable, \
         but member {voter} has older data. {KEEP_DATA}"
    ))
}
