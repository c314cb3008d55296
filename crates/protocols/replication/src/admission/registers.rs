//! The journal registers that store a member's admission state.

use super::folded::TABLE_LEN;
use crate::identity::{EnsembleIdentity, IdentityStage, TOKENS_MAX};
use broadcast::{Record, RecoveredJournal};

/// The register that is 1 while a member may have forgotten its acknowledgements. The host passes
/// it back as `is_lost`.
pub const LOST: &str = "lost";
/// The register that is 1 while a member that joined with an empty disk has never been allowed to
/// vote.
pub(super) const NEWCOMER: &str = "newcomer";
/// The initial voters that have not joined a provisional ensemble, by folded id.
pub(super) const MISSING_VOTERS: &str = "missing";
/// Those of them that have turned up with another history.
pub(super) const CONFLICTING_VOTERS: &str = "rivals";
/// The register that is 1 from a start as the only voter in the file until the log has other
/// voters.
pub(super) const SOLE_VOTER: &str = "alone";
/// The token of this disk.
pub(super) const DISK_TOKEN: &str = "disk";
/// The generation of this member's latest process start.
pub(super) const GENERATION: &str = "start";
/// The register that describes the identity: its stage in the second-lowest byte, and the number of
/// its tokens in the lowest.
const IDENTITY: &str = "identity";

macro_rules! numbered {
    ($name:literal) => {
        numbered!($name: 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23)
    };
    ($name:literal: $($number:literal)*) => { [$(concat!($name, $number)),*] };
}

const FOUNDER_TOKENS: [&str; TOKENS_MAX] = numbered!("founder");
/// The latest known generation of each peer, by folded id.
pub(super) const PEER_GENERATIONS: [&str; TABLE_LEN] = numbered!("seen");

pub(super) fn register_record(name: &'static str, value: u64) -> Record {
    Record::Register { name, value: value.cast_signed() }
}

pub(super) fn read_register(journal: &RecoveredJournal, name: &str) -> Option<u64> {
    journal.registers.get(name).map(|value| value.cast_unsigned())
}

/// The registers that store an identity, in the order in which they are written. Writing the last
/// one makes the identity take effect.
pub(super) fn identity_registers(identity: &EnsembleIdentity) -> Vec<(&'static str, u64)> {
    let EnsembleIdentity { stage, tokens } = identity;
    // An empty member's token is stored in `DISK_TOKEN` rather than in the token registers, because
    // a crash may leave those partly overwritten.
    let tokens = if *stage == IdentityStage::Empty { &[][..] } else { tokens };
    let head = (IDENTITY, (*stage as u64) << 8 | tokens.len() as u64);
    FOUNDER_TOKENS.into_iter().zip(tokens.iter().copied()).chain([head]).collect()
}

/// The token of the disk and the identity, if they were written.
pub(super) fn read_identity(journal: &RecoveredJournal) -> Option<(u64, EnsembleIdentity)> {
    let (disk, [count, stage, ..]) =
        (read_register(journal, DISK_TOKEN)?, read_register(journal, IDENTITY)?.to_le_bytes());
    let stage = IdentityStage::from_number(stage)?;
    let names = if stage == IdentityStage::Empty {
        &[DISK_TOKEN][..]
    } else {
        FOUNDER_TOKENS.get(..count.into())?
    };
    let tokens = names.iter().map(|name| read_register(journal, name)).collect::<Option<_>>()?;
    Some((disk, EnsembleIdentity { stage, tokens }))
}

/// For a journal without an identity: whether it shows that its member has taken part in an
/// ensemble.
pub(super) fn has_data(journal: &RecoveredJournal) -> bool {
    let is_engines =
        |name: &str| ![LOST, DISK_TOKEN].contains(&name) && !FOUNDER_TOKENS.contains(&name);
    let has_promised =
        journal.registers.iter().any(|(name, value)| is_engines(name) && *value != 0);
    let has_state = !journal.is_lost && journal.applied > base::Zxid::ZERO;
    has_promised || has_state || !journal.slots.is_empty()
}
