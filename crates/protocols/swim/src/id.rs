//! Member names and their numeric IDs.
//!
//! A name's [`MemberId`] is a hash of the name. The ID is the member's position on the ring, and
//! the positions determine which members monitor each other. The ID's upper half identifies the
//! member in datagrams. Members must agree on both, so the hash must be the same in every build and
//! on every machine.

pub(crate) use base::mix;
use fnv::FnvHasher;
use minicbor::{Decode, Encode};
use std::fmt;
use std::hash::Hasher;
use std::sync::Arc;

/// The name of a member, unique in its cluster: 1 to [`NAME_MAX`] bytes.
pub type Name = Arc<str>;

/// Maximum name length, in bytes. A host name has at most 253 bytes, and its first label at
/// most 63. A record with the longest name and the largest metadata still fits in a datagram.
pub const NAME_MAX: usize = 253;

/// The hash of a name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub(crate) struct MemberId(#[n(0)] pub(crate) u64);

/// The upper half of an ID. In 1 % of clusters with 10,000 members, two members have the same upper
/// half; the sender's address then distinguishes them.
pub(crate) type ShortMemberId = u32;

impl MemberId {
    pub(crate) fn of(name: &str) -> MemberId {
        MemberId(hash(name.as_bytes()))
    }

    pub(crate) const fn short(self) -> ShortMemberId {
        (self.0 >> 32) as ShortMemberId
    }

    /// The lowest ID with this upper half.
    pub(crate) const fn lowest_with_short(short: ShortMemberId) -> MemberId {
        MemberId((short as u64) << 32)
    }

    /// The highest ID with this upper half.
    pub(crate) const fn highest_with_short(short: ShortMemberId) -> MemberId {
        MemberId(((short as u64) << 32) | u32::MAX as u64)
    }
}

impl fmt::Debug for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.short())
    }
}

/// FNV-1a followed by SplitMix64's finalizer, so that similar names land far apart on the ring.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = FnvHasher::default();
    hasher.write(bytes);
    mix(hasher.finish())
}

#[cfg(test)]
mod tests {
    use super::MemberId;

    #[test]
    fn ids_are_stable() {
        assert_eq!(MemberId::of("web-1").0, 14_504_880_023_684_625_546);
        assert!(MemberId::lowest_with_short(MemberId::of("a").short()) <= MemberId::of("a"));
        assert!(MemberId::highest_with_short(MemberId::of("a").short()) >= MemberId::of("a"));
    }
}
