//! The invariants, named as in `docs/internals/protocols.md`.
//!
//! The harness itself checks State Machine Safety (for applied items) and Fresh Reads, because
//! these two invariants hold for every engine.

use super::{Cluster, term, vote};
use crate::Role;
use crate::frames::Message;
use crate::log::EntryPayload;
use base::{NodeId, Zxid};
use std::collections::BTreeMap;

/// Everything observed during the run.
#[derive(Default)]
pub(in crate::tests) struct Checker {
    /// The leader of each term.
    pub(super) leaders: BTreeMap<u64, u64>,
    /// For each index and term: the content of that entry, and the term of the previous entry.
    entries: BTreeMap<(u64, u64), (u64, Zxid, EntryPayload)>,
    /// For every committed index: the entry's term, and the term in which the commit was first
    /// seen.
    committed: BTreeMap<u64, (u64, u64)>,
    /// Each leader's term, and its commit index at the last check.
    decided: BTreeMap<u64, (u64, u64)>,
    /// Each member's term. After a restart it must be at least the term on disk.
    terms: BTreeMap<u64, u64>,
}

/// A member has restarted from its durable state.
pub(super) fn started(cluster: &Cluster, checker: &mut Checker, id: u64) {
    checker.terms.insert(id, term(&cluster.disks[&id]));
}

/// Checks the invariants after a step of this member.
pub(super) fn check(cluster: &Cluster, checker: &mut Checker, id: u64) {
    let engine = &cluster.members[&id].engine;
    let (status, state) = (engine.status(), &engine.core);
    assert!(status.committed <= status.last_index, "Bounded Commit: {status:?}");
    let before = checker.terms.insert(id, status.term);
    assert!(before <= Some(status.term), "Monotonic Terms: the term of {id} went back");
    // Log Matching: entries with the same index and term have the same content, and their
    // predecessors have the same term.
    let (base, base_term) = state.log.base();
    let mut before = base_term;
    for (index, entry) in (base + 1..).zip(state.log.entries_from(base + 1)) {
        let known = (before, entry.at, entry.payload.clone());
        let key = (index, entry.term);
        let first = checker.entries.entry(key).or_insert_with(|| known.clone());
        assert_eq!(*first, known, "Log Matching: entry {key:?} at {id}");
        before = entry.term;
    }
    // State Machine Safety, by index: committed entries are the same on all members.
    for index in base.max(1)..=status.committed {
        let term = state.log.term(index).expect("it is in memory, or the base");
        let seen = checker.committed.entry(index).or_insert((term, status.term));
        assert_eq!(seen.0, term, "State Machine Safety: entry {index} is committed at {id}");
    }
    if status.role == Role::Leader {
        check_leader(cluster, checker, id, status.term);
    }
}

fn check_leader(cluster: &Cluster, checker: &mut Checker, id: u64, led: u64) {
    let first = *checker.leaders.entry(led).or_insert(id);
    assert_eq!(first, id, "Election Safety: two members lead term {led}");
    let durable = term(&cluster.disks[&id]);
    assert!(durable >= led, "Durable Claims: {id} leads term {led}, which it could forget");
    let state = &cluster.members[&id].engine.core;
    let (base, _) = state.log.base();
    for (index, (of, seen)) in checker.committed.range(base + 1..) {
        if *seen < led {
            let has = state.log.term(*index);
            assert_eq!(
                has,
                Some(*of),
                "Leader Completeness: {id} leads term {led} without entry {index}"
            );
        }
    }
    // Durable Commit: the entry is durable on a quorum.
    let committed = state.log.committed();
    let Some(of) = state.log.term(committed).filter(|of| *of == led) else { return };
    // Check only at the moment of the commit, against the configuration that is in force at that
    // moment.
    if checker.decided.insert(id, (led, committed)) == Some((led, committed)) {
        return;
    }
    let configuration = state.log.configuration().1;
    let has =
        |node: NodeId| cluster.disks.get(&node.0).is_some_and(|d| d.covers_slot(committed, of));
    let is_durable = configuration.is_quorum(|node| has(node) || cluster.is_fake_peer(node.0));
    assert!(
        is_durable,
        "Durable Commit: {committed} of term {of} is committed at {id}, not durable"
    );
}

/// Durable Claims: everything that a message claims to be durable is on its sender's disk.
pub(super) fn check_sent(cluster: &Cluster, (from, to): (u64, Option<u64>), message: &Message) {
    let disk = &cluster.disks[&from];
    let durable = term(disk);
    match message {
        Message::VoteResponse { term, pre: false, granted: true } => {
            assert!(durable >= *term, "{from} votes in {term}, durable is {durable}");
            let is_vote = durable > *term || to.is_none() || vote(disk) == to;
            assert!(is_vote, "{from} votes for {to:?}, durable is {:?}", vote(disk));
        }
        Message::AppendResponse { term, index, hint: None } => {
            assert!(durable >= *term, "{from} acknowledges in {term}, it could forget");
            let last = disk.last_index();
            assert!(last >= *index, "{from} acknowledges {index}, durable is {last}");
        }
        Message::HeartbeatResponse { term, .. } => {
            assert!(durable >= *term, "{from} confirms {term}, which it could forget");
        }
        _ => {}
    }
}
