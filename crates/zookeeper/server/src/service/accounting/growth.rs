//! Attributes the growth of the tree, from the tally that the tree keeps while it is measured.
//!
//! Every member applies every write, so it knows the growth of all sessions and paths. It knows the
//! addresses and identities only of its own clients.

use crate::service::SharedServerState;
use crate::status::usage::TopKSketch;
use base::{SessionId, Time};
use member_status::TopUsageRow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use tree::{GrowthTally, containing_subtrees};

/// Takes the growth since the previous call, and begins a new tally.
pub(super) fn take_tally(state: &SharedServerState) -> GrowthTally {
    let next = Some(GrowthTally::default());
    state.shared.tree_for_maintenance().replace_growth_tally(next).unwrap_or_default()
}

/// Takes the growth of a session whose connection closes, while its address is still known.
pub(super) fn take_of_session(state: &SharedServerState, session: SessionId) -> i64 {
    let has_grown = |tally: &GrowthTally| tally.sessions().contains_key(&session);
    if !state.shared.tree().growth_tally().is_some_and(has_grown) {
        return 0;
    }
    state.shared.tree_for_maintenance().take_session_growth(session)
}

/// Removes the tally once measuring has ended. The tree has no clock to do that itself.
pub(super) fn stop_after_measuring(state: &SharedServerState) {
    let (clock, shared) = (state.clock, Arc::downgrade(&state.shared));
    let until = Arc::clone(&state.accounting.measures_until);
    let left = move || Time(until.load(Ordering::Relaxed)).since(clock.now());
    let stop = move || loop {
        thread::sleep(left());
        let Some(shared) = shared.upgrade() else { return };
        let mut tree = shared.tree_for_maintenance();
        if left().is_zero() {
            tree.replace_growth_tally(None);
            return;
        }
    };
    if let Err(error) = thread::Builder::new().name("top-timer".into()).spawn(stop) {
        tracing::warn!(%error, "cannot start a thread; the tree's growth stays measured");
    }
}

/// Adds the growth of each subtree, in all and by session.
pub(super) fn add_subtrees(tally: &GrowthTally, paths: &mut TopKSketch, writers: &mut TopKSketch) {
    // Summed first, because a sketch would drop a row while it is negative.
    let (mut by_path, mut by_writer) = (BTreeMap::new(), BTreeMap::new());
    for (session, path, bytes) in tally.paths() {
        for subtree in containing_subtrees(path) {
            *by_path.entry(subtree).or_default() += bytes;
            if session != SessionId::NONE {
                *by_writer.entry((session, subtree)).or_default() += bytes;
            }
        }
    }
    for (subtree, growth) in by_path {
        paths.add(subtree, &row_of(growth));
    }
    for ((session, subtree), growth) in by_writer {
        writers.add_writer(session, subtree, &row_of(growth));
    }
}

pub(super) fn row_of(growth: i64) -> TopUsageRow {
    TopUsageRow { growth, ..TopUsageRow::default() }
}
