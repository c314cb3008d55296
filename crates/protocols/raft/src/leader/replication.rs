//! Sends entries, commit indexes, snapshots and heartbeats to the followers.
//!
//! Each follower's [`Progress`] determines the next index and how much may be sent.

use super::Leader;
use crate::core::CommonMemberState;
use crate::frames::{self, Message};
use crate::log::Entry;
use crate::progress::{Progress, ReplicationState};
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use replication::emit;
use trace::{EnsembleEvent as Event, SyncMethod};

/// An `Append` that is encoded once for all followers that need the same entries.
struct EncodedAppend {
    prev: u64,
    last: u64,
    size: usize,
    frame: Bytes,
}

impl Leader {
    /// Sends every follower as much as its window allows.
    pub(super) fn replicate(&mut self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        let mut append = None;
        for (node, progress) in &mut self.peers {
            if may_append(state, progress) || unsent_commit_index(state, progress).is_some() {
                replicate_to(state, *node, progress, &mut append, out);
            }
        }
    }

    /// Sends a heartbeat to every member. The responses confirm the leadership.
    pub(super) fn begin_heartbeat_round(
        &mut self,
        state: &mut CommonMemberState,
        beat: bool,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let round = self.reads.begin_round(now);
        let committed = state.log.committed();
        for (node, progress) in &mut self.peers {
            let Some(link) = state.links.link_to(*node) else { continue };
            // The follower commits only entries that are known to match the leader's log. If the
            // commit index is beyond those entries, the leader must send the commit index again
            // later.
            progress.commit_sent = progress.commit_sent.max(committed.min(progress.matched));
            let message = Message::Heartbeat { term: state.term, commit: committed, round, beat };
            state.links.send(link, &message, Lsn::ZERO, out);
        }
    }
}

fn may_append(state: &CommonMemberState, progress: &Progress) -> bool {
    let limits = &state.config.limits;
    let window = (limits.inflight_max, limits.inflight_bytes_max);
    progress.may_append(state.log.last_index(), window)
}

/// The commit index that is still to be sent to a follower. It is capped at the last entry that the
/// follower has or that is in flight to it.
fn unsent_commit_index(state: &CommonMemberState, progress: &Progress) -> Option<u64> {
    let upto = state.log.committed().min(progress.next - 1);
    (progress.state == ReplicationState::Replicate && progress.commit_sent < upto).then_some(upto)
}

fn replicate_to(
    state: &mut CommonMemberState,
    node: NodeId,
    progress: &mut Progress,
    encoded_append: &mut Option<EncodedAppend>,
    out: &mut Vec<Output>,
) {
    let Some(link) = state.links.link_to(node) else { return };
    let committed = state.log.committed();
    while may_append(state, progress) {
        let prev = progress.next - 1;
        let Some(prev_term) = state.log.term(prev) else {
            send_snapshot(state, node, progress, link, out);
            continue;
        };
        if !progress.next_append_has_entries() {
            let (term, entries) = (state.term, Vec::new());
            let (prev_index, commit) = (prev, committed);
            let probe = Message::Append { term, prev_index, prev_term, commit, entries };
            state.links.send(link, &probe, Lsn::ZERO, out);
            progress.record_append_sent(prev, 0);
            break;
        }
        let again = encoded_append.take().filter(|encoded_append| encoded_append.prev == prev);
        let append = again.unwrap_or_else(|| encode_append(state, prev, prev_term));
        progress.record_append_sent(append.last, append.size);
        progress.commit_sent = progress.commit_sent.max(committed.min(append.last));
        state.links.send_frame(link, append.frame.clone(), Lsn::ZERO, out);
        *encoded_append = Some(append);
    }
    if let Some(commit) = unsent_commit_index(state, progress) {
        progress.commit_sent = commit;
        let message = Message::Commit { term: state.term, commit };
        state.links.send(link, &message, Lsn::ZERO, out);
    }
}

/// Sends a snapshot to a follower whose next entries are compacted away.
fn send_snapshot(
    state: &mut CommonMemberState,
    node: NodeId,
    progress: &mut Progress,
    link: LinkId,
    out: &mut Vec<Output>,
) {
    let (index, index_term, at, configuration) = state.log.snapshot_base(&state.journal);
    assert!(index <= state.log.committed(), "a snapshot has only committed entries");
    let configuration = (*configuration).clone();
    let (term, history) = (state.term, state.history_id());
    let message = Message::Snapshot { term, history, index, index_term, at, configuration };
    state.links.send_snapshot(link, &message, out);
    progress.record_snapshot_sent(index);
    let (learner, method, upto) = (node, SyncMethod::Snap, at);
    emit(Event::LearnerSynced { learner, method, from: base::Zxid::ZERO, upto }, out);
}

/// Reports in the trace how a follower is synchronized and when it has caught up. `before` is its
/// previous replication state.
pub(super) fn trace_follower_sync(
    learner: NodeId,
    progress: &mut Progress,
    before: ReplicationState,
    state: &CommonMemberState,
    out: &mut Vec<Output>,
) {
    let log = &state.log;
    if progress.state == ReplicationState::Replicate && before != ReplicationState::Replicate {
        progress.begin_catch_up(log.last_index());
        if !progress.is_restoring {
            let (from, upto) = (log.zxid_at(progress.matched), log.last_at());
            let method = SyncMethod::Diff;
            emit(Event::LearnerSynced { learner, method, from, upto }, out);
        }
    }
    if progress.take_caught_up(state.config.limits.inflight_bytes_max) {
        emit(Event::LearnerJoined { learner }, out);
    }
}

/// Encodes an `Append` with as many entries after `prev` as fit, but at least one.
fn encode_append(state: &CommonMemberState, prev: u64, prev_term: u64) -> EncodedAppend {
    let mut size = 0;
    let max = state.config.limits.append_size_max;
    let fits = |entry: &&Entry| {
        let before = size;
        size += entry.size();
        before == 0 || size <= max
    };
    let count = state.log.entries_from(prev + 1).take_while(fits).count();
    let entries = || state.log.entries_from(prev + 1).take(count);
    let size: usize = entries().map(Entry::size).sum();
    let words = [state.term, prev, prev_term, state.log.committed()];
    let mut frame = Vec::with_capacity(size + frames::HEADER + frames::APPEND_OVERHEAD);
    replication::frames::put_frame(&mut frame, |out| frames::put_append(out, words, entries()));
    EncodedAppend { prev, last: prev + count as u64, size, frame: frame.into() }
}
