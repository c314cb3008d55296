//! The identity of an ensemble, by which its members recognize each other.
//!
//! Each disk gets a random token on first use. The identity is the set of the founders' tokens, and
//! members that join later copy that set. Each founder stores the tokens of a quorum of the
//! founders, so the sets stored by any two founders intersect. Members recognize each other by that
//! overlap, and so do not need consensus on a single number.
//!
//! If a log was written without an identity, its members converge on the smallest of their tokens.
//! That identity is *tentative* until all members have it, and is then *confirmed*.

use crate::frames::{put_words, read_u8, read_words};
use base::NodeId;
use std::collections::BTreeSet;

/// A member's progress towards an identity. It never goes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum IdentityStage {
    /// The member belongs to no ensemble yet. Its only token is that of its own disk.
    Empty = 0,
    /// The member has data, which was written without an identity.
    Tentative = 1,
    /// The member accepts only members of the same ensemble, and empty ones.
    Confirmed = 2,
}

impl IdentityStage {
    pub(crate) fn from_number(number: u8) -> Option<IdentityStage> {
        [IdentityStage::Empty, IdentityStage::Tentative, IdentityStage::Confirmed]
            .into_iter()
            .find(|s| *s as u8 == number)
    }
}

/// A member's copy of its ensemble's identity.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct EnsembleIdentity {
    pub(crate) stage: IdentityStage,
    /// The founders' tokens, at most [`TOKENS_MAX`]. Empty if the host does not store identities.
    pub(crate) tokens: Vec<u64>,
}

impl EnsembleIdentity {
    /// Whether both identities belong to the same ensemble.
    ///
    /// Identities that list two different disks of the same founder belong to different ensembles,
    /// even if they share a token. This happens if the founder's disk was wiped, and the founder
    /// then bootstrapped a new ensemble together with a member that had missed the founding of the
    /// first ensemble.
    pub(crate) fn is_same_ensemble(&self, other: &EnsembleIdentity) -> bool {
        let is_replaced = |own: &u64| {
            let mut added = other.tokens.iter().filter(|token| !self.tokens.contains(token));
            !other.tokens.contains(own) && added.any(|token| (token ^ own) & FOUNDER_MASK == 0)
        };
        self.tokens.iter().any(|token| other.tokens.contains(token))
            && !self.tokens.iter().any(is_replaced)
    }

    /// The number that operators see.
    pub(crate) fn number(&self) -> u64 {
        self.tokens.iter().copied().min().unwrap_or(0)
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.push(self.stage as u8);
        out.push(u8::try_from(self.tokens.len()).expect("there are few tokens"));
        put_words(out, &self.tokens);
    }

    pub(crate) fn read(body: &mut &[u8]) -> Result<EnsembleIdentity, &'static str> {
        let stage = IdentityStage::from_number(read_u8(body)?)
            .ok_or("its identity has an unknown stage")?;
        let count = usize::from(read_u8(body)?);
        if count > TOKENS_MAX || (count == 0 && stage != IdentityStage::Tentative) {
            return Err("its identity has a wrong number of tokens");
        }
        let tokens = (0..count).map(|_| read_words(body).map(|[token]| token));
        Ok(EnsembleIdentity { stage, tokens: tokens.collect::<Result<_, _>>()? })
    }
}

/// The token of a new disk: random, except for the low byte, which tells this member from the other
/// `voters`. All founders have the same voters, so they agree on each other's bytes.
pub(crate) fn new_disk_token(me: NodeId, voters: impl Iterator<Item = NodeId>, random: u64) -> u64 {
    // A voter takes the low byte of its id, as in 1.0, or the next that no smaller id has taken.
    let mut taken = BTreeSet::new();
    let mut take = |node: NodeId| {
        let mut bytes = (0..=FOUNDER_MASK).map(|step| node.0.wrapping_add(step) & FOUNDER_MASK);
        bytes.find(|byte| taken.insert(*byte)).unwrap_or(0)
    };
    for voter in voters.filter(|voter| *voter < me) {
        take(voter);
    }
    random & !FOUNDER_MASK | take(me)
}

/// The maximum number of tokens in an identity. Each token occupies a register, and a journal has
/// only 64 registers. Founders beyond this limit join the ensemble in the same way as members that
/// are added later.
pub(crate) const TOKENS_MAX: usize = 24;
const FOUNDER_MASK: u64 = 0xff;

#[cfg(test)]
mod tests {
    use super::{EnsembleIdentity, IdentityStage, NodeId, new_disk_token};

    fn of(tokens: &[u64]) -> EnsembleIdentity {
        EnsembleIdentity { stage: IdentityStage::Confirmed, tokens: tokens.to_vec() }
    }

    #[test]
    fn founders_whose_ids_share_the_low_byte_are_not_taken_for_one_member() {
        let voters = [1, 2, 257].map(NodeId);
        let token = |id, disk: u64| new_disk_token(NodeId(id), voters.into_iter(), disk << 8);
        let (one, two, large) = (token(1, 0xa), token(2, 0xb), token(257, 0xc));
        assert_eq!((one, two), (0xa01, 0xb02));
        assert!(of(&[one, two]).is_same_ensemble(&of(&[two, large])));
        assert!(!of(&[two, token(257, 0xd)]).is_same_ensemble(&of(&[two, large])));
    }

    #[test]
    fn founders_that_saw_different_quorums_are_related_unless_a_disk_was_replaced() {
        assert!(of(&[0xa01, 0xb02]).is_same_ensemble(&of(&[0xb02, 0xc03])));
        assert!(!of(&[0xa01, 0xb02]).is_same_ensemble(&of(&[0xd01, 0xe02])));
        assert!(!of(&[0xa01, 0xb02, 0xc03]).is_same_ensemble(&of(&[0xb02, 0xf03])));
    }
}
