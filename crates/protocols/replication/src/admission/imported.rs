//! The identity of an ensemble that a recovery or a restore founds on existing data.

use super::registers;
use crate::identity::{EnsembleIdentity, IdentityStage, new_disk_token};
use base::NodeId;

/// The journal registers for a member that starts a new ensemble from existing data. `random`
/// becomes the identity.
#[must_use]
pub fn founding_registers(me: NodeId, random: u64) -> Vec<(&'static str, i64)> {
    member_registers(me, random, new_disk_token(me, std::iter::empty(), random))
}

/// The same for one of several members that start an ensemble from the same data. They pass the
/// same `identity`, and different values of `random`.
#[must_use]
pub fn member_registers(me: NodeId, random: u64, identity: u64) -> Vec<(&'static str, i64)> {
    let disk = new_disk_token(me, std::iter::empty(), random);
    let identity = registers::identity_registers(&EnsembleIdentity {
        stage: IdentityStage::Confirmed,
        tokens: vec![identity],
    });
    let all = [(registers::DISK_TOKEN, disk)].into_iter().chain(identity);
    all.map(|(name, value)| (name, value.cast_signed())).collect()
}
