//! The identity of an ensemble, which keeps members of two ensembles from joining each other.
//!
//! A leader without an identity generates a random one, and every learner stores its leader's
//! identity. At first the identity is *tentative*, and the next leader may replace it. Once all
//! voters have stored the identity, no future leader can have a different one, so the identity
//! becomes *confirmed*. A member with a confirmed identity rejects peers that have confirmed a
//! different one.
//!
//! A different tentative identity is no evidence of another ensemble. A leader draws one whenever
//! its quorum shows none, and the members that have the confirmed one may be running ZooKeeper at
//! that time. The leader adopts the confirmed identity when one of them joins. The exception is a
//! provisional ensemble (`founding`), whose history is known to be as new as its identity.
//!
//! The identity is sent as a suffix of notifications, FOLLOWERINFO, OBSERVERINFO, LEADERINFO and
//! PING. ZooKeeper ignores the suffix and sends none. As a result, an ensemble never confirms an
//! identity while one of its voters runs ZooKeeper. A message without a suffix is never rejected.

use crate::core::{CommonMemberState, emit_event};
use crate::state::PeerHistoryReport;
use broadcast::{Output, Record};
use trace::{EnsembleEvent as Event, KEEP_DATA, OperatorNotice, Refusal, RefusalReason};

/// The register that holds the identity, and the name of its file. The value is positive if the
/// identity is confirmed, negative if it is tentative, and 0 or absent if there is none.
pub const ENSEMBLE_ID: &str = "ensembleId";

/// An identity with its status, encoded as in [`ENSEMBLE_ID`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct EnsembleIdentity(pub(crate) i64);

/// A member's progress towards an identity. It never goes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdentityStage {
    /// The member has no identity.
    Empty,
    /// Some voter may lack the identity, so a leader may replace it.
    Tentative,
    /// All voters have stored the identity.
    Confirmed,
}

impl EnsembleIdentity {
    /// A tentative identity made of random bits.
    pub(crate) fn tentative(random: u64) -> EnsembleIdentity {
        EnsembleIdentity(-(random >> 1).max(1).cast_signed())
    }

    /// Splits off the identity at the end of a message, if the sender has appended one.
    pub(crate) fn split_suffix(data: &[u8]) -> (&[u8], Option<EnsembleIdentity>) {
        let parts = data.split_last_chunk().and_then(|(rest, value)| {
            Some((
                rest.strip_suffix(&SUFFIX_MAGIC)?,
                Some(EnsembleIdentity(i64::from_be_bytes(*value))),
            ))
        });
        parts.unwrap_or((data, None))
    }

    pub(crate) fn is_confirmed(self) -> bool {
        self.stage() == IdentityStage::Confirmed
    }

    fn stage(self) -> IdentityStage {
        match self.0 {
            0 => IdentityStage::Empty,
            ..0 => IdentityStage::Tentative,
            1.. => IdentityStage::Confirmed,
        }
    }

    /// The identity without its status; 0 if there is none.
    pub(crate) fn number(self) -> u64 {
        self.0.unsigned_abs()
    }
}

impl CommonMemberState {
    /// Appends this member's identity to a message, if the host keeps one.
    pub(crate) fn put_identity(&self, message: &mut Vec<u8>) {
        if let Some(identity) = self.identity {
            message.extend(SUFFIX_MAGIC);
            message.extend(identity.0.to_be_bytes());
        }
    }

    /// Appends this member's report and identity to the data of a packet.
    pub(crate) fn put_report_and_identity(&self, data: &mut Vec<u8>) {
        self.put_history_report(data);
        self.put_identity(data);
    }

    /// Checks that the sender of a message can belong to this member's ensemble. A tentative
    /// identity counts only if the sender's `report` shows a provisional ensemble.
    ///
    /// # Errors
    /// The reason to log if the sender belongs to another ensemble.
    pub(crate) fn check_identity(
        &self,
        theirs: Option<EnsembleIdentity>,
        report: Option<&PeerHistoryReport>,
    ) -> Result<(), Refusal> {
        let ours =
            self.identity.filter(|ours| ours.is_confirmed()).map_or(0, EnsembleIdentity::number);
        let is_provisional = report.is_some_and(PeerHistoryReport::is_provisional);
        let theirs = theirs.filter(|theirs| theirs.is_confirmed() || is_provisional);
        let theirs = theirs.map_or(0, EnsembleIdentity::number);
        if ours == 0 || theirs == 0 || ours == theirs {
            return Ok(());
        }
        Err(RefusalReason::OtherEnsemble.with_text(format!(
            "the peer belongs to ensemble {theirs:016x}, and this member to {ours:016x}. \
             {KEEP_DATA}"
        )))
    }

    /// Chooses the identity that a new leader offers. In order of preference: a confirmed identity,
    /// the leader's own, a learner's, or a new one.
    pub(crate) fn choose_identity(
        &mut self,
        of_learners: impl Iterator<Item = EnsembleIdentity>,
        out: &mut Vec<Output>,
    ) {
        let known = of_learners.chain(self.identity).filter(|identity| identity.number() != 0);
        // This member's own identity wins a tie: it comes last, and `max_by_key` returns the last
        // of equal elements.
        let best = known.max_by_key(|identity| identity.is_confirmed());
        self.adopt_identity(best.unwrap_or(self.unused_identity), out);
    }

    /// Confirms this leader's identity, once all voters have stored it.
    pub(crate) fn confirm_identity(&mut self, out: &mut Vec<Output>) {
        if let Some(identity) = self.identity {
            assert_eq!(identity.stage(), IdentityStage::Tentative, "a leader has chosen one");
            self.adopt_identity(EnsembleIdentity(identity.0.saturating_abs()), out);
        }
    }

    /// Stores an identity, unless this member already has a confirmed one.
    pub(crate) fn adopt_identity(&mut self, new: EnsembleIdentity, out: &mut Vec<Output>) {
        use IdentityStage::{Confirmed, Empty, Tentative};
        let Some(ours) = self.identity.filter(|ours| *ours != new) else { return };
        match (ours.stage(), new.stage()) {
            (Confirmed, _) | (_, Empty) => return,
            (Empty | Tentative, Tentative | Confirmed) => {}
        }
        self.identity = Some(new);
        self.history.persist_record(Record::Register { name: ENSEMBLE_ID, value: new.0 }, out);
        if new.is_confirmed() {
            emit_event(Event::Notice(OperatorNotice::Identified { identity: new.number() }), out);
        }
    }
}

/// Marks the suffix. Its first byte cannot occur in the UTF-8 text that ends a notification.
const SUFFIX_MAGIC: [u8; 4] = *b"\xf5QID";
