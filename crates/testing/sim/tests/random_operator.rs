//! Ensembles whose operator ignores the runbook.

use crate::campaign;
use broadcast::EngineKind;
use sim::{Fault, members_over};

fn keeps_one_history(engine: EngineKind) {
    let reached = campaign(0..60, 20, |seed| members_over(engine, seed).with_random_operator(seed));
    let count = |fault| reached.faults.get(&fault).copied().unwrap_or(0);
    assert!(count(Fault::WrongFiles) > 100 && count(Fault::MissingVolumes) > 5, "{reached}");
    assert!(reached.ranked_survivors > 50, "{reached}");
}

#[test]
#[ignore = "long"]
fn zab_keeps_one_history() {
    keeps_one_history(EngineKind::Zab);
}

#[test]
#[ignore = "long"]
fn raft_keeps_one_history() {
    keeps_one_history(EngineKind::Raft);
}

#[test]
#[ignore = "long"]
fn paxos_keeps_one_history() {
    keeps_one_history(EngineKind::Paxos);
}

#[test]
#[ignore = "long"]
fn totem_keeps_one_history() {
    keeps_one_history(EngineKind::Totem);
}
