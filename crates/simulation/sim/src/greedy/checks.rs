//! Checks the limits against the state of the members, and counts how often each is reached.
//!
//! Invariants: no record is larger than its readers accept; the tree exceeds its limit only by the
//! writes that were in flight when it became full; an ordinary client is refused for the tree's
//! size only while the tree is full; no session has more ephemeral znodes than its limit allows.

use crate::events::{StepResult, World};
use crate::server::LiveServerState;
use base::Time;
use keeper::ConnectionLimitKind;
use node::Output;
use sim_kit::checker::{CommitKind, CommittedTxn, Op, Violation};
use std::collections::{BTreeMap, BTreeSet};
use trace::{EnsembleEvent, Event, OperatorNotice};

/// What the checks remember between steps.
#[derive(Default)]
pub(crate) struct LimitCheckState {
    /// When a member that admits writes may last have had room in its tree.
    room_at: Time,
    /// The same for the reserve of ephemeral znodes.
    reserve_at: Time,
    /// When each write that must grow the tree was sent, by its session and xid, and whether it may
    /// use the reserve.
    growing: BTreeMap<(i64, i32), (Time, bool)>,
    /// The sessions of greedy clients that have sent a request.
    greedy_sessions: BTreeSet<i64>,
}

impl LimitCheckState {
    /// Records a request that a greedy client sends.
    pub(crate) fn record_request(&mut self, session: i64, (xid, op): &(i32, Op), now: Time) {
        self.greedy_sessions.insert(session);
        let parts = if let Op::Multi(parts) = op { parts } else { std::slice::from_ref(op) };
        let is_new = |op: &Op| matches!(op, Op::Create { mode, .. } if mode.sequential);
        if !parts.is_empty() && parts.iter().all(is_new) {
            let is_ephemeral = |op: &Op| matches!(op, Op::Create { mode, .. } if mode.ephemeral);
            self.growing.insert((session, *xid), (now, parts.iter().all(is_ephemeral)));
        }
    }
}

/// The state of a member that decides about writes.
#[derive(Clone, Copy)]
pub(crate) struct CapacityUsage {
    admits: bool,
    tree_bytes: usize,
    ephemerals: usize,
    zxid: i64,
    is_log_full: bool,
}

impl World {
    /// The member's state before or after a step; `None` in a run without limits.
    pub(crate) fn capacity_usage(&self, member: usize) -> Option<CapacityUsage> {
        self.options.greedy.as_ref()?;
        let machine = &self.machines[member];
        let state = machine.host.as_ref()?;
        Some(CapacityUsage {
            admits: machine.leads() || self.options.orders_requests(),
            tree_bytes: state.shared.0.borrow().tree.memory(),
            ephemerals: state.shared.0.borrow().tree.ephemerals_count(),
            zxid: state.last_zxid(),
            is_log_full: state.member.is_log_full(),
        })
    }

    /// Checks one step of a member, which began in the state `before` and produced `out`.
    pub(crate) fn check_limits(
        &mut self,
        member: usize,
        before: CapacityUsage,
        out: &[Output],
    ) -> StepResult {
        let (Some(after), Some(greedy)) = (self.capacity_usage(member), &self.options.greedy)
        else {
            return Ok(());
        };
        // Between two transactions of one step, the tree's size may differ from that at both ends.
        let is_unknown = after.zxid.abs_diff(before.zxid) > 1;
        let bytes_max = greedy.writes[member].tree_bytes;
        let had_room = is_unknown || before.tree_bytes.min(after.tree_bytes) < bytes_max;
        let was_full = is_unknown || before.tree_bytes.max(after.tree_bytes) >= bytes_max;
        if had_room && (before.admits || after.admits) {
            self.limit_checks.room_at = self.now;
        }
        let reserve = bytes_max / 16;
        let had_reserve = is_unknown
            || before.tree_bytes.min(after.tree_bytes) < bytes_max + reserve
            || before.ephemerals.min(after.ephemerals) * RESERVED_ZNODE_BYTES < reserve;
        if had_reserve && (before.admits || after.admits) {
            self.limit_checks.reserve_at = self.now;
        }
        if after.is_log_full && !before.is_log_full {
            self.count_limit_reached("log");
        }
        for output in out {
            let Output::Event(Event::Ensemble(EnsembleEvent::Notice(notice))) = output else {
                continue;
            };
            let OperatorNotice::WriteRefused { session, limit, .. } = notice else { continue };
            self.count_limit_reached(limit);
            // The large writes of greedy clients also count the estimates of the writes in flight.
            let is_small = !self.limit_checks.greedy_sessions.contains(&session.0);
            if *limit == "quorate.maxTreeBytes" && is_small && !was_full {
                let what = format!("{session} was refused at {} bytes", after.tree_bytes);
                return Err(Violation::new("limit.early", what));
            }
        }
        if after.zxid == before.zxid { Ok(()) } else { self.check_ephemeral_limit(member) }
    }

    fn check_ephemeral_limit(&self, member: usize) -> StepResult {
        let (Some(LiveServerState { shared, .. }), Some(greedy)) =
            (&self.machines[member].host, &self.options.greedy)
        else {
            return Ok(());
        };
        let highest = greedy.writes.iter().map(|limits| limits.session_ephemeral_bytes).max();
        // Without a leader, a session that moves can have writes in flight on two members.
        let bytes_max = highest.unwrap_or(0) * if self.options.orders_requests() { 2 } else { 1 };
        let tree = &shared.0.borrow().tree;
        for (session, _) in tree.sessions() {
            let usage = tree.ephemeral_usage(session);
            if usage.bytes + usage.count * tree::NODE_MEMORY > bytes_max {
                let what = format!("{session} has {usage:?}, the limit is {bytes_max} bytes");
                return Err(Violation::new("limit.ephemerals", what));
            }
        }
        Ok(())
    }

    /// Checks a transaction of `size` bytes that no member had logged before.
    pub(crate) fn check_admitted_txn(&mut self, txn: &CommittedTxn, size: usize) -> StepResult {
        let Some(greedy) = &self.options.greedy else { return Ok(()) };
        let CommittedTxn { zxid, session, xid, .. } = *txn;
        if size > greedy.field_size_max {
            let what =
                format!("{zxid:#x} has {size} bytes, readers take {}", greedy.field_size_max);
            return Err(Violation::new("limit.record", what));
        }
        let LimitCheckState { growing, room_at, reserve_at, .. } = &mut self.limit_checks;
        let found_no_room =
            growing.remove(&(session, xid)).is_some_and(|(sent_at, is_ephemeral)| {
                sent_at > if is_ephemeral { *reserve_at } else { *room_at }
            });
        if txn.kind == (CommitKind::Request { err: 0 }) && found_no_room {
            let what = format!("{zxid:#x} grows a tree that was full before the write was sent");
            return Err(Violation::new("limit.tree", what));
        }
        Ok(())
    }

    /// Counts that a connection has reached one of its limits.
    pub(crate) fn count_connection_limit(&mut self, limit: ConnectionLimitKind) {
        self.count_limit_reached(match limit {
            ConnectionLimitKind::Watches | ConnectionLimitKind::TotalWatches => "watches",
            ConnectionLimitKind::Reply => "reply",
            ConnectionLimitKind::Output | ConnectionLimitKind::TotalBuffers => "output",
            ConnectionLimitKind::Identities => "identities",
            ConnectionLimitKind::IdentityBytes => "identity bytes",
        });
    }

    pub(crate) fn count_limit_reached(&mut self, limit: &'static str) {
        *self.coverage.limits.entry(limit).or_default() += 1;
    }
}

/// The largest ephemeral znode that a full tree admits.
const RESERVED_ZNODE_BYTES: usize = 4 << 10;
