//! Claims about a member: its own record, and its state.
//!
//! Of two claims about one member, the newer one wins. They are compared by generation, then
//! incarnation, then state. The order in which claims arrive therefore does not matter.
//! Source: Das, Gupta, Motivala, "SWIM", 2002, section 4.2.
//! Deviations: a restarted member has a higher generation, so it need not know its old incarnation;
//! a member that was wrongly declared dead refutes that with a higher incarnation.

use crate::RequestFailure;
use crate::id::{MemberId, NAME_MAX, Name, ShortMemberId, hash, mix};
use bytes::Bytes;
use minicbor::{Decode, Encode};
use std::net::SocketAddr;
use std::sync::Arc;

/// Maximum size of a member's metadata, in bytes. The metadata must fit in a datagram together with
/// other updates.
pub const META_MAX: usize = 512;

/// A member's description of itself. No other member changes it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MemberDescriptor {
    /// Its name.
    #[cbor(n(0), with = "crate::fields::text")]
    pub name: Name,
    /// The address on which it receives datagrams and accepts connections.
    #[cbor(n(1), with = "crate::fields::address")]
    pub address: SocketAddr,
    /// Increases with each start of the member.
    #[n(2)]
    pub generation: u64,
    /// Increases whenever the member refutes a claim or changes its metadata.
    #[n(3)]
    pub incarnation: u32,
    /// Metadata from its host: at most [`META_MAX`] bytes.
    #[cbor(n(4), with = "crate::fields::octets")]
    pub meta: Bytes,
}

/// The version of a member's record: generation, then incarnation.
pub(crate) type RecordVersion = (u64, u32);

impl MemberDescriptor {
    pub(crate) fn id(&self) -> MemberId {
        MemberId::of(&self.name)
    }

    pub(crate) const fn version(&self) -> RecordVersion {
        (self.generation, self.incarnation)
    }

    /// Whether all lengths are within their limits, and all counters can still increase.
    pub(crate) fn is_valid(&self) -> bool {
        (1..=NAME_MAX).contains(&self.name.len())
            && self.meta.len() <= META_MAX
            && self.generation < GENERATION_MAX
            && self.incarnation < INCARNATION_MAX
    }

    /// A hash of all fields.
    pub(crate) fn hash(&self) -> u64 {
        let place = crate::fields::address::to_bytes(&self.address);
        [hash(&place), self.generation, u64::from(self.incarnation), hash(&self.meta)]
            .into_iter()
            .fold(self.id().0, |sum, word| mix(sum ^ word))
    }
}

/// Generations of this value or higher are rejected. A millisecond timestamp reaches it in 140,000
/// years.
const GENERATION_MAX: u64 = 1 << 52;
/// Incarnations of this value or higher are rejected, because a claim with the highest possible
/// incarnation could not be refuted.
const INCARNATION_MAX: u32 = 1 << 31;

/// A member's state. If two claims have the same version, the state that is declared later in this
/// enum wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum MemberLiveness {
    /// It responds to probes.
    #[n(0)]
    Alive,
    /// Another member has probed it without getting a response.
    #[n(1)]
    Suspect,
    /// It has been declared dead.
    #[n(2)]
    Dead,
    /// It left gracefully, was removed by an operator, or has been dead for a long time.
    #[n(3)]
    Left,
}

impl MemberLiveness {
    /// Whether the member still belongs to the cluster.
    #[must_use]
    pub const fn is_living(self) -> bool {
        matches!(self, MemberLiveness::Alive | MemberLiveness::Suspect)
    }
}

/// The members that suspect a given member, and how their probes of it failed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SuspicionEvidence {
    /// How the probes failed. If they failed in several ways, this is the failure with the longest
    /// suspicion timeout.
    #[n(0)]
    pub(crate) failure: RequestFailure,
    /// The accusers: sorted, distinct, and at most [`ACCUSERS_MAX`].
    #[n(1)]
    pub(crate) accusers: Vec<ShortMemberId>,
}

/// Maximum number of accusers listed. More would have no effect.
pub(crate) const ACCUSERS_MAX: usize = 3;

impl SuspicionEvidence {
    /// Merges another accusation. Returns whether anything changed.
    pub(crate) fn merge(&mut self, other: &SuspicionEvidence) -> bool {
        let before = (self.failure, self.accusers.len());
        self.failure = self.failure.max(other.failure);
        for by in &other.accusers {
            if let Err(at) = self.accusers.binary_search(by)
                && self.accusers.len() < ACCUSERS_MAX
            {
                self.accusers.insert(at, *by);
            }
        }
        before != (self.failure, self.accusers.len())
    }
}

/// A statement about a member's state, made by that member or by another.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct MemberClaim {
    #[cbor(n(0), with = "crate::fields::shared")]
    pub(crate) record: Arc<MemberDescriptor>,
    #[n(1)]
    pub(crate) state: MemberLiveness,
    /// Set for suspect and dead members.
    #[n(2)]
    pub(crate) accusation: Option<SuspicionEvidence>,
}

impl MemberClaim {
    pub(crate) fn is_valid(&self) -> bool {
        self.record.is_valid() && self.accusation.iter().all(|a| a.accusers.len() <= ACCUSERS_MAX)
    }

    pub(crate) fn rank(&self) -> (RecordVersion, MemberLiveness) {
        (self.record.version(), self.state)
    }
}
