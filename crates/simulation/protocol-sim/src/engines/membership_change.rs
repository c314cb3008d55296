//! The encoding of membership changes in log entries.

use base::NodeId;
use std::collections::BTreeSet;

/// The membership that an entry establishes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The members that vote.
    pub voters: BTreeSet<NodeId>,
    /// The members that receive entries but do not vote.
    pub observers: BTreeSet<NodeId>,
}

impl Members {
    /// Whether a node is a member, as a voter or an observer.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.observers.contains(&node)
    }

    /// Encodes the membership as the part of an entry that follows the common header.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = MEMBERSHIP_MARKER.to_vec();
        for ids in [&self.voters, &self.observers] {
            bytes.push(ids.len() as u8);
            bytes.extend(ids.iter().flat_map(|node| node.0.to_be_bytes()));
        }
        bytes
    }

    /// Decodes the membership from the end of an entry; `None` if the entry is not a membership
    /// change.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Members> {
        let mut rest = bytes.strip_prefix(MEMBERSHIP_MARKER)?;
        let mut sets = [BTreeSet::new(), BTreeSet::new()];
        for set in &mut sets {
            let (count, behind) = rest.split_first()?;
            let (ids, behind) = behind.split_at_checked(usize::from(*count) * 8)?;
            let ids = ids.as_chunks::<8>().0.iter();
            set.extend(ids.map(|id| NodeId(u64::from_be_bytes(*id))));
            rest = behind;
        }
        let [voters, observers] = sets;
        Some(Members { voters, observers })
    }
}

/// Marks an entry as a membership change. The padding of other entries never matches it.
const MEMBERSHIP_MARKER: &[u8] = b"members\n";
