//! Admission: which ensemble a member belongs to, and whether its vote counts there.
//!
//! A member cannot distinguish a new disk from a wiped one. A member with an empty disk (an *empty*
//! member) therefore votes only if it takes part in founding the ensemble. Any other empty member
//! is *lost*: it may have forgotten earlier votes and acknowledgements.
//!
//! A member's state has three parts. ZAB has the same ones, and `docs/internals/admission.md` has
//! the diagram for both.
//!
//! | part | states | changed by |
//! |---|---|---|
//! | [`VoteState`] | empty, newcomer, lost, voting | `change_vote` |
//! | [`IdentityStage`] | empty, tentative, confirmed | `store_identity` |
//! | [`founding::FoundingStage`] | provisional, conflict, complete | `set_provisional` |
//!
//! Each engine readmits a lost member once the member again holds everything that it may have
//! acknowledged. A quorum that does *not* include the lost member must confirm this. Source:
//! Michael et al., "Recovering Shared Objects Without Stable Storage", 2017.

mod files;
mod folded;
mod founding;
mod generations;
mod imported;
mod only_voter;
mod records;
mod registers;
mod vote;

pub use files::ConfigFileSummary;
pub(crate) use folded::FoldedRecords;
pub(crate) use founding::MissingInitialVoters;
pub(crate) use generations::is_same_disk;
pub(crate) use records::MemberRecords;
pub use registers::LOST;

pub use imported::{founding_registers, member_registers};

use crate::configuration::Configuration;
use crate::identity::{EnsembleIdentity, IdentityStage, TOKENS_MAX, new_disk_token};
use crate::introduction::{MemberIntroduction, VotersAndLearners};
use crate::journal_cursor::JournalSequencer;
use crate::limits::ReplicationLimits;
use base::{Lsn, NodeId, Rng, Time};
use broadcast::{Output, RecoveredJournal, UPGRADE_ADVICE};
use bytes::Bytes;
use files::ConfigFileComparison;
use founding::BootstrapState;
use generations::OutdatedDiskDetector;
use only_voter::SoleVoterLogFreshness;
use std::collections::BTreeMap;
use trace::{OperatorNotice, Refusal, RefusalReason};
use vote::{VoteEvent, VoteState};

/// The latest introduction of each connected member.
pub(crate) type PeerIntroductions<'a> = BTreeMap<NodeId, &'a MemberIntroduction>;

/// The journal and the outputs to which admission writes.
pub(crate) struct AdmissionOutputs<'a> {
    pub(crate) journal: &'a mut JournalSequencer,
    pub(crate) out: &'a mut Vec<Output>,
}

/// This member's admission state.
#[derive(Clone, Debug, Hash)]
pub struct AdmissionState {
    me: NodeId,
    vote: VoteState,
    identity: EnsembleIdentity,
    provisional: MissingInitialVoters,
    /// The token (a random id) of this disk; `None` if the host does not store identities.
    disk_token: Option<u64>,
    only_voter: SoleVoterLogFreshness,
    generations: OutdatedDiskDetector,
    bootstrap: BootstrapState,
    /// The members in the configuration file.
    initial: Configuration,
    files: ConfigFileComparison,
    /// See [`MemberIntroduction::origin`].
    origin: Bytes,
    /// Whether `origin` came from another member and the engine has not fetched it yet with
    /// `take_origin`.
    is_origin_new: bool,
    /// The journal record that must be durable before an introduction is sent.
    required_lsn: Lsn,
    /// Whether the other members must be sent a new introduction.
    is_changed: bool,
}

impl AdmissionState {
    /// Admission for a host that does not store identities. An empty member then votes immediately,
    /// unless the host reports it as lost.
    #[must_use]
    pub fn anonymous(me: NodeId, initial: &Configuration, is_lost: bool) -> AdmissionState {
        AdmissionState {
            me,
            identity: EnsembleIdentity { stage: IdentityStage::Tentative, tokens: Vec::new() },
            disk_token: None,
            vote: if is_lost { VoteState::Lost } else { VoteState::Voting },
            only_voter: SoleVoterLogFreshness::Current,
            generations: OutdatedDiskDetector::default(),
            initial: initial.clone(),
            files: ConfigFileComparison::default(),
            origin: Bytes::new(),
            is_origin_new: false,
            bootstrap: BootstrapState::default(),
            provisional: MissingInitialVoters::default(),
            required_lsn: Lsn::ZERO,
            is_changed: false,
        }
    }

    /// Reads the identity from a member's journal, or generates a random token if the disk is new.
    /// Call it before the engine writes anything.
    pub fn recover(
        (me, initial, limits): (NodeId, &Configuration, &ReplicationLimits),
        recovered_journal: &RecoveredJournal,
        rng: &mut Rng,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) -> AdmissionState {
        let effects = &mut AdmissionOutputs { journal, out };
        let mut admission = AdmissionState::anonymous(me, initial, recovered_journal.is_lost);
        admission.bootstrap.grace = limits.election_timeout * GRACE_TIMEOUTS;
        let disk = if let Some((disk, identity)) = registers::read_identity(recovered_journal) {
            admission.identity = identity;
            disk
        } else {
            let disk = new_disk_token(me, initial.voters(), rng.next_u64());
            let stage = if registers::has_data(recovered_journal) {
                IdentityStage::Tentative
            } else {
                IdentityStage::Empty
            };
            admission.persist_register(registers::DISK_TOKEN, disk, effects);
            admission.identity = EnsembleIdentity { stage, tokens: vec![disk] };
            admission.persist_identity(effects);
            disk
        };
        admission.disk_token = Some(disk);
        admission.vote = admission.recover_vote(recovered_journal, effects);
        admission.generations = OutdatedDiskDetector::recover(recovered_journal, (me, disk), rng);
        admission.recover_records(recovered_journal);
        admission.recover_only_voter(recovered_journal, effects);
        admission
    }

    /// Whether this member may vote, stand for election and count for quorums.
    #[must_use]
    #[inline]
    pub fn may_vote(&self) -> bool {
        self.vote == VoteState::Voting && self.only_voter == SoleVoterLogFreshness::Current
    }

    /// Whether this member belongs to no ensemble yet.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.identity.stage == IdentityStage::Empty
    }

    /// Whether this member has started with an empty disk, and has never had a vote.
    pub(crate) fn is_joining(&self) -> bool {
        self.is_empty() || self.vote == VoteState::Newcomer
    }

    /// The identity of the ensemble, once it is confirmed.
    #[must_use]
    pub fn identity(&self) -> Option<u64> {
        (self.identity.stage == IdentityStage::Confirmed).then(|| self.identity.number())
    }

    /// Sets the configuration at the start of this member's log, in the engine's format. The call
    /// is ignored on a lost member with an empty log, because such a log takes its configuration
    /// from the configuration file, and the file may have changed since the ensemble started.
    pub fn set_origin(&mut self, origin: Bytes, has_entries: bool) {
        if has_entries || !self.vote.is_suspended() {
            self.origin = origin;
        }
    }

    /// Sets the write quorum from this member's configuration file; 0 for a majority.
    pub fn set_write_quorum(&mut self, write_quorum: u16) {
        self.files.write_quorum = write_quorum;
    }

    /// The configuration that an empty log must start with, once a peer has reported it.
    pub fn take_origin(&mut self) -> Option<Bytes> {
        std::mem::take(&mut self.is_origin_new).then(|| self.origin.clone())
    }

    /// Whether this member's data was written without an identity, and the members have not agreed
    /// on one yet.
    pub(crate) fn is_upgrading(&self) -> bool {
        self.identity.stage == IdentityStage::Tentative && self.disk_token.is_some()
    }

    /// This member's introduction for the peer `to`, and the record that must be durable before it
    /// is sent.
    pub(crate) fn introduction_for(&self, to: NodeId) -> (MemberIntroduction, Lsn) {
        let introduction = MemberIntroduction {
            identity: self.identity.clone(),
            is_lost: self.vote.is_suspended(),
            generation: self.generations.own,
            seen: self.generations.latest_of(to),
            write_quorum: self.files.write_quorum,
            initial: VotersAndLearners::of(&self.initial),
            file: self.files.summary.members.as_ref().map(VotersAndLearners::of),
            origin: self.origin.clone(),
            addresses: self.addresses_of(self.me),
            settings: self.files.summary.settings.clone(),
            shared: Some(self.gossip()),
        };
        (introduction, self.required_lsn)
    }

    fn addresses_of(&self, node: NodeId) -> String {
        self.initial.addresses(node).map_or_default(|addresses| addresses.join("|"))
    }

    pub(crate) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.is_changed)
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        self.bootstrap.founds_at
    }

    /// Handles a peer's introduction. `is_dialled` means that this member opened the connection,
    /// using the address that it has on record for the peer.
    ///
    /// # Errors
    /// If the two members do not belong to the same ensemble.
    pub(crate) fn handle_introduction(
        &mut self,
        (from, is_dialled): (NodeId, bool),
        peer: &MemberIntroduction,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) -> Result<(), Refusal> {
        self.compare_identities((from, is_dialled), peer, now, effects)?;
        // An empty peer may be the conflicting voter, whose operator has chosen this history.
        if peer.identity.stage != IdentityStage::Empty {
            self.check_history_conflicts()?;
        }
        self.compare_generations(from, peer, effects);
        // Let a newcomer vote if the identity lists it as a founder. Different founders may have
        // seen different quorums. So this member may have joined through one founder, while a
        // second founder counted this member as part of the founding quorum. The second founder may
        // need this member's vote for the first election. An identity with a single token is
        // ignored here: it may result from an upgrade, and so does not show which members are
        // founders.
        let is_founder = self.identity.stage == IdentityStage::Confirmed
            && self.identity.tokens.len() > 1
            && self.disk_token.is_some_and(|disk| self.identity.tokens.contains(&disk));
        if is_founder {
            self.change_vote(VoteEvent::Founded, effects);
        }
        let knows_origin = peer.may_vote() && !peer.origin.is_empty();
        if self.vote.is_suspended() && self.origin.is_empty() && knows_origin {
            self.origin = peer.origin.clone();
            self.is_origin_new = true;
            self.is_changed = true;
        }
        self.files.compare(from, peer, effects.out);
        Ok(())
    }

    /// Makes the transition of the identity, and of the founding, that a peer's identity calls for.
    fn compare_identities(
        &mut self,
        (from, is_dialled): (NodeId, bool),
        peer: &MemberIntroduction,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) -> Result<(), Refusal> {
        let theirs = &peer.identity;
        let provisional = self.records_of(peer).map(|records| records.provisional);
        match (self.identity.stage, theirs.stage) {
            (_, IdentityStage::Empty) => {}
            (IdentityStage::Empty, _) => {
                if !self.disk_token.is_some_and(|disk| theirs.tokens.contains(&disk)) {
                    let is_listed = is_dialled || self.trusts_inbound_peer(from, peer, now);
                    self.join_ensemble(from, is_listed, now, effects)?;
                }
                self.set_provisional(
                    provisional.unwrap_or_default().after_join_of(self.me),
                    effects,
                );
                let tokens = if theirs.tokens.is_empty() { &self.identity } else { theirs };
                let tokens = tokens.tokens.clone();
                self.store_identity(EnsembleIdentity { stage: theirs.stage, tokens }, effects);
            }
            (IdentityStage::Tentative, IdentityStage::Tentative) => {
                if !theirs.tokens.is_empty() && theirs.number() < self.identity.number() {
                    self.store_identity(theirs.clone(), effects);
                }
            }
            _ if !self.identity.is_same_ensemble(theirs) => {
                return Err(self.handle_foreign_peer(from, peer, effects));
            }
            (IdentityStage::Tentative, IdentityStage::Confirmed) => {
                self.store_identity(theirs.clone(), effects)
            }
            (IdentityStage::Confirmed, IdentityStage::Tentative) => {}
            (IdentityStage::Confirmed, IdentityStage::Confirmed) => {
                self.merge_founders(theirs, effects);
                let merged =
                    self.provisional.merge(provisional.as_ref().unwrap_or(&self.provisional));
                self.set_provisional(merged.after_join_of(from), effects);
            }
        }
        Ok(())
    }

    /// The refusal of a peer that has sent no introduction. Such a peer may have the only copy of
    /// an ensemble's data, so this member founds no new ensemble while the peer keeps calling, and
    /// stops if it has already founded one without the peer.
    pub(crate) fn refuse_unintroduced_peer(
        &mut self,
        from: NodeId,
        has_data: bool,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) -> Refusal {
        self.postpone_founding_for(from, now);
        if has_data
            && self.identity.stage == IdentityStage::Confirmed
            && let Some(conflict) = self.record_history_conflict(from, effects)
        {
            return conflict;
        }
        // A member of 1.2 without a confirmed identity omits its introduction once after an attempt
        // that got no response. It sends one again after this refusal.
        RefusalReason::IncompatibleRelease.with_text(format!(
            "member {} has sent no introduction; if this repeats, it runs a release before 1.2: \
             {UPGRADE_ADVICE}",
            from.0
        ))
    }

    /// Whether this empty member trusts that an inbound connection is from the server listed in its
    /// configuration file. The member has not reached that server by dialling, perhaps because of a
    /// firewall. Matching addresses are no proof, because another ensemble's configuration files
    /// can have the same server lines. Before it trusts the inbound connection, the member
    /// therefore gives its own connection attempts some time to succeed.
    fn trusts_inbound_peer(&mut self, from: NodeId, peer: &MemberIntroduction, now: Time) -> bool {
        let is_same = !peer.addresses.is_empty() && peer.addresses == self.addresses_of(from);
        is_same
            && now
                >= *self.bootstrap.trusts_callers_at.get_or_insert(now + self.bootstrap.grace * 2)
    }

    /// Makes this empty member join an ensemble that was founded without it. The member joins only
    /// an ensemble that its own configuration file points to. If the member's address was reused,
    /// members of another ensemble may still be dialling it.
    fn join_ensemble(
        &mut self,
        from: NodeId,
        is_listed: bool,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) -> Result<(), Refusal> {
        if !is_listed {
            self.postpone_founding_for(from, now);
            return Err(RefusalReason::NotReached.with_text(format!(
                "member {} is empty, and joins only an ensemble that it reaches by its own server \
                 lines; it has not reached member {} yet",
                self.me.0, from.0
            )));
        }
        self.origin.clear();
        self.change_vote(VoteEvent::MetHistory, effects);
        Ok(())
    }

    /// Adds the founders that the peer knows of and this member does not, so that all members show
    /// the same identity.
    fn merge_founders(&mut self, theirs: &EnsembleIdentity, effects: &mut AdmissionOutputs<'_>) {
        let mut merged = self.identity.clone();
        merged.tokens.extend(theirs.tokens.iter().filter(|t| !self.identity.tokens.contains(t)));
        merged.tokens.truncate(TOKENS_MAX);
        if merged != self.identity {
            self.store_identity(merged, effects);
        }
    }

    /// Whether [`AdmissionState::advance_with_peers`] may have something to do.
    pub(crate) fn may_advance(&self) -> bool {
        let is_waiting = self.only_voter != SoleVoterLogFreshness::Current;
        self.is_empty() || self.is_upgrading() || self.generations.has_unrecorded || is_waiting
    }

    /// Founds the ensemble, completes its upgrade, or records the starts of lost members, if the
    /// connected members allow it.
    pub(crate) fn advance_with_peers(
        &mut self,
        peers: &PeerIntroductions<'_>,
        members: &Configuration,
        now: Time,
        effects: &mut AdmissionOutputs<'_>,
    ) {
        self.review_only_voter(peers, members, effects);
        if self.may_found() {
            self.found_ensemble(peers, now, effects);
        }
        self.record_lost_peer_generations(peers, members, effects);
        let agrees = |node| {
            let tokens = peers.get(&node).map(|peer| &peer.identity.tokens);
            node == self.me || tokens == Some(&self.identity.tokens)
        };
        // A lost member may not know all members.
        if self.is_upgrading() && self.may_vote() && members.members().all(agrees) {
            let tokens = self.identity.tokens.clone();
            self.store_identity(
                EnsembleIdentity { stage: IdentityStage::Confirmed, tokens },
                effects,
            );
        }
    }

    /// Adopts an identity. A member that has not met a history until then is a founder.
    fn store_identity(&mut self, identity: EnsembleIdentity, effects: &mut AdmissionOutputs<'_>) {
        assert!(identity.stage != IdentityStage::Empty, "a member does not become empty");
        assert!(identity.stage >= self.identity.stage, "a confirmed identity stays confirmed");
        assert!(identity.tokens.len() <= TOKENS_MAX, "each token has a register");
        let before = self.identity();
        debug_assert!(
            before.is_none() || identity.tokens.starts_with(&self.identity.tokens),
            "a confirmed identity only gains founders"
        );
        self.identity = identity;
        self.persist_identity(effects);
        if self.vote == VoteState::Empty {
            self.change_vote(VoteEvent::Founded, effects);
        }
        if let Some(identity) = self.identity().filter(|now| Some(*now) != before) {
            emit_notice(OperatorNotice::Identified { identity }, effects.out);
        }
    }

    fn persist_identity(&mut self, effects: &mut AdmissionOutputs<'_>) {
        for (name, value) in registers::identity_registers(&self.identity) {
            self.persist_register(name, value, effects);
        }
        self.is_changed = true;
    }

    fn persist_register(
        &mut self,
        name: &'static str,
        value: u64,
        effects: &mut AdmissionOutputs<'_>,
    ) {
        self.required_lsn =
            effects.journal.persist(registers::register_record(name, value), effects.out);
    }
}

fn emit_notice(notice: OperatorNotice, out: &mut Vec<Output>) {
    crate::emit(trace::EnsembleEvent::Notice(notice), out);
}

/// How many election timeouts a quorum of empty members waits for the other voters.
const GRACE_TIMEOUTS: u32 = 2;
