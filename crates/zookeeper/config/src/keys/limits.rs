//! Keys for the memory budget, and for the limits on what clients store in the tree.

use super::DefaultValue::{Derived, Is};
use super::KeySupport::Honoured;
use super::{KeyDefinition, SIZE, keys};

pub(super) const ROWS: &[KeyDefinition] = keys! {
    Own "quorate.memoryBudget" SIZE, Derived("the lowest of the cgroup's, the process's and the machine's limits"),
        Honoured, "Memory that the server may use; the defaults of other limits follow from it";
    Own "quorate.maxTreeBytes" SIZE, Derived("what watches leave of the memory pool, which is 75 % of the budget; at most 28g"), Honoured,
        "Memory of znodes, ACLs and sessions at which writes that grow the tree are refused";
    Own "quorate.maxAclBytes" SIZE, Is("256k"), Honoured,
        "Largest encoded ACL, after auth is replaced by the client's identities";
    Own "quorate.maxEphemeralBytesPerSession" SIZE, Derived("a tenth of quorate.maxTreeBytes, from 4m to 32m"),
        Honoured, "Ephemeral znodes of one session; each counts with its path and 128 bytes";
    Own "quorate.maxEphemeralBytes" SIZE, Derived("half of quorate.maxTreeBytes"), Honoured,
        "Ephemeral znodes of all sessions; above it, sessions with an average share or more get no more";
    Own "quorate.maxExtraWorkBytes" SIZE, Derived("2.5 % of the memory budget, at most 32m"), Honoured,
        "Work that writes in flight cause beyond their own size, by auth entries and quota recounts";
};
