//! Admission control: refuses a write that would exceed a limit, before it is proposed.
//!
//! One member decides about each write: the primary, or without a primary the client's own member.
//! A primary logs the refusal like any other error, and an active member does not propose the
//! write. The other members therefore never evaluate these limits, and cannot disagree.
//!
//! The tree does not show the writes that are in flight, so each admitted write reserves its cost
//! until it is applied. Far from all limits, small writes are not even decoded: they draw an upper
//! bound of their cost from a credit, which is reserved as a whole when it runs out.

mod cost;
mod limits;

pub(crate) use limits::WriteLimitKind;
pub use limits::WriteLimits;

use crate::Config;
use crate::auth;
use base::SessionId;
use cost::{GrowthLifetime, WriteCost, WriteCostCheck};
use memchr::memmem::Finder;
use std::collections::{BTreeMap, VecDeque};
use tree::{EphemeralUsage, NODE_MEMORY, Tree};
use wire::{AuthId, ErrorCode, OpCode};

/// The costs of the writes that one member has admitted.
#[derive(Debug)]
pub(crate) struct WriteAdmission {
    limits: WriteLimits,
    /// The costs of admitted writes that may not be applied yet, oldest first.
    reservations: VecDeque<CostReservation>,
    /// The sum of the reservations.
    reserved: WriteCost,
    /// The part of `reserved.ephemeral` that each session has caused.
    reserved_ephemerals: BTreeMap<SessionId, usize>,
    /// How many bytes small writes may still add without a check.
    credit: usize,
    /// The credit when it was last renewed.
    granted: usize,
    /// The largest upper bound with which a write counts as small.
    small_max: usize,
    quota_paths: Finder<'static>,
}

#[derive(Debug)]
struct CostReservation {
    /// The position of the last proposal that the reservation covers.
    position: u64,
    /// [`SessionId::NONE`] for used credit.
    session: SessionId,
    cost: WriteCost,
}

/// A client's write.
#[derive(Clone, Copy)]
pub(crate) struct ClientWrite<'a> {
    pub(crate) session: SessionId,
    pub(crate) op: OpCode,
    pub(crate) body: &'a [u8],
    pub(crate) ids: &'a [AuthId],
}

/// How far a member's proposals have come. Positions increase with each proposal.
#[derive(Clone, Copy)]
pub(crate) struct ProposalProgress {
    /// The position of the last proposal.
    pub(crate) proposed: u64,
    /// The tree contains the proposals up to this position.
    pub(crate) applied: u64,
}

/// Why a write is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LimitViolation {
    pub(crate) limit: WriteLimitKind,
    /// In a multi, the operation that exceeds the limit.
    pub(crate) in_multi: Option<FailedMultiOp>,
}

/// The operation at which a multi fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FailedMultiOp {
    pub(crate) index: u32,
    /// The number of operations in the multi.
    pub(crate) count: u32,
}

impl FailedMultiOp {
    /// The result of each operation, as in any failed multi.
    pub(crate) fn results(self, error: ErrorCode) -> impl Iterator<Item = ErrorCode> {
        (0..self.count).map(move |index| match index.cmp(&self.index) {
            std::cmp::Ordering::Less => ErrorCode::Ok,
            std::cmp::Ordering::Equal => error,
            std::cmp::Ordering::Greater => ErrorCode::RuntimeInconsistency,
        })
    }
}

impl WriteAdmission {
    pub(crate) fn new(limits: WriteLimits) -> WriteAdmission {
        WriteAdmission {
            limits,
            reservations: VecDeque::new(),
            reserved: WriteCost::default(),
            reserved_ephemerals: BTreeMap::new(),
            credit: 0,
            granted: 0,
            small_max: small_write_max(&limits),
            quota_paths: Finder::new(tree::QUOTA_ROOT),
        }
    }

    pub(crate) fn set_limits(&mut self, limits: WriteLimits) {
        (self.limits, self.small_max) = (limits, small_write_max(&limits));
        self.withdraw_credit();
    }

    fn withdraw_credit(&mut self) {
        self.granted -= std::mem::take(&mut self.credit);
    }

    pub(crate) fn limits(&self) -> &WriteLimits {
        &self.limits
    }

    /// Admits a write on credit, if it is too small to come near any limit. Otherwise the caller
    /// must [`WriteAdmission::check_and_reserve`] it.
    #[inline]
    pub(crate) fn admit_on_credit(&mut self, write: ClientWrite<'_>) -> bool {
        let bound = cost::growth_upper_bound(write);
        let is_small = bound <= self.credit.min(self.small_max) && !self.may_set_quota(write);
        if is_small {
            self.credit -= bound;
        }
        is_small
    }

    #[inline]
    fn may_set_quota(&self, ClientWrite { op, body, .. }: ClientWrite<'_>) -> bool {
        if op == OpCode::Multi {
            return self.quota_paths.find(body).is_some();
        }
        // Every other write that has a path begins with the length of that path.
        body.get(4..).is_some_and(|path| path.starts_with(tree::QUOTA_ROOT.as_bytes()))
    }

    /// Withdraws the credit if writes that other members admitted have filled the tree.
    #[inline]
    pub(crate) fn withdraw_credit_if_full(&mut self, tree: &Tree) {
        if tree.memory() > self.limits.tree_bytes / 2 {
            self.withdraw_credit();
        }
    }

    /// Checks a write against all limits, and reserves its cost. The write must become the next
    /// proposal.
    ///
    /// # Errors
    /// The limit that the write exceeds.
    #[inline(never)]
    pub(crate) fn check_and_reserve(
        &mut self,
        write: ClientWrite<'_>,
        config: &Config,
        tree: &Tree,
        progress: ProposalProgress,
    ) -> Result<(), LimitViolation> {
        let used = self.granted - self.credit;
        let cost = WriteCost { growth: used, ephemeral: used, ..WriteCost::default() };
        self.reserve_cost(progress.proposed, SessionId::NONE, cost);
        self.release_applied(progress.applied);
        let outcome = WriteCostCheck { admission: self, config, tree, write }.run();
        if let Ok(cost) = outcome {
            self.reserve_cost(progress.proposed + 1, write.session, cost);
        }
        self.granted = self.headroom(tree).min(CREDIT_MAX);
        self.credit = self.granted;
        outcome.map(drop)
    }

    /// How much the tree can grow before it reaches half of any limit. Credit stops there, so that
    /// the generous bounds of small writes cause no refusals.
    fn headroom(&self, tree: &Tree) -> usize {
        let WriteLimits { tree_bytes, session_ephemeral_bytes, ephemeral_bytes, .. } = self.limits;
        let ephemerals = ephemeral_memory(tree.total_ephemeral_usage().0) + self.reserved.ephemeral;
        let of_ephemerals =
            (session_ephemeral_bytes.min(ephemeral_bytes) / 2).saturating_sub(ephemerals);
        (tree_bytes / 2).saturating_sub(tree.memory() + self.reserved.growth).min(of_ephemerals)
    }

    /// The limit that a write of this cost exceeds, if any.
    fn exceeded_limit(
        &self,
        tree: &Tree,
        ClientWrite { session, op, ids, .. }: ClientWrite<'_>,
        cost: WriteCost,
        lifetime: GrowthLifetime,
    ) -> Option<WriteLimitKind> {
        let (limits, reserved) = (&self.limits, self.reserved);
        // Reservations are estimates. A small write ignores them, so that it is refused only while
        // the tree is really full.
        let pending = if cost.growth > SMALL_COST_MAX { reserved.growth } else { 0 };
        // An operator must be able to lock out the client that has filled the tree, and to restore
        // a snapshot. A restore begins by creating its lock, which is ephemeral.
        let is_restore = ids.iter().any(|id| id.scheme == auth::RESTORER);
        if is_restore && cost.ephemeral > 0 {
            return None;
        }
        let has_reserve = is_restore || op == OpCode::SetAcl;
        let size_max = if has_reserve { self.tree_ceiling() } else { limits.tree_bytes };
        if cost.growth > 0
            && tree.memory() + pending >= size_max
            && !self.fits_reserve(tree, session, cost.growth, lifetime)
        {
            return Some(WriteLimitKind::Tree);
        }
        if cost.extra_work > SMALL_COST_MAX
            && reserved.extra_work + cost.extra_work > limits.extra_work_bytes
        {
            return Some(WriteLimitKind::ExtraWork);
        }
        if cost.ephemeral == 0 {
            return None;
        }
        let own = self.session_ephemeral_bytes(tree, session);
        if own + cost.ephemeral > limits.session_ephemeral_bytes {
            return Some(WriteLimitKind::SessionEphemerals);
        }
        // At the limit for all sessions, only those with at least an average share are refused.
        let (usage, sessions) = tree.total_ephemeral_usage();
        let total = ephemeral_memory(usage);
        (total >= limits.ephemeral_bytes && own >= total / sessions.max(1))
            .then_some(WriteLimitKind::Ephemerals)
    }

    fn session_ephemeral_bytes(&self, tree: &Tree, session: SessionId) -> usize {
        ephemeral_memory(tree.ephemeral_usage(session))
            + self.reserved_ephemerals.get(&session).copied().unwrap_or(0)
    }

    /// Whether a full tree still admits this write, because locks, elections and registrations need
    /// it: a small ephemeral znode, or a container for such znodes.
    #[cold]
    fn fits_reserve(
        &self,
        tree: &Tree,
        session: SessionId,
        growth: usize,
        lifetime: GrowthLifetime,
    ) -> bool {
        if growth > SMALL_COST_MAX || lifetime == GrowthLifetime::Lasting {
            return false;
        }
        let reserve = self.tree_ceiling() - self.limits.tree_bytes;
        let left = self.tree_ceiling().saturating_sub(tree.memory() + self.reserved.growth);
        // The tree may be above its ceiling, for example after a start with less memory. Each kind
        // then gets a reserve of its own, in which all its znodes count with the largest small
        // size.
        let left_for = |count: usize| {
            let in_flight = self.reserved.growth / NODE_MEMORY;
            left.max(reserve.saturating_sub((count + in_flight).saturating_mul(SMALL_COST_MAX)))
        };
        if lifetime == GrowthLifetime::Container {
            // An unused container stays forever, so containers must leave room for ephemeral
            // znodes.
            return left_for(tree.container_count()) > reserve / 2;
        }
        let left = left_for(tree.total_ephemeral_usage().0.count);
        // A session that takes much of the rest is refused, so that others still find room.
        self.session_ephemeral_bytes(tree, session) < left / RESERVE_SESSION_DIVISOR
    }

    /// The size up to which a full tree still accepts new ACLs, restores, and writes that probably
    /// do not grow it.
    fn tree_ceiling(&self) -> usize {
        self.limits.tree_bytes.saturating_add(self.limits.tree_bytes / 16)
    }

    fn reserve_cost(&mut self, position: u64, session: SessionId, cost: WriteCost) {
        if cost == WriteCost::default() {
            return;
        }
        self.reserved += cost;
        if cost.ephemeral > 0 {
            *self.reserved_ephemerals.entry(session).or_default() += cost.ephemeral;
        }
        self.reservations.push_back(CostReservation { position, session, cost });
    }

    fn release_applied(&mut self, applied: u64) {
        while let Some(CostReservation { session, cost, .. }) =
            self.reservations.pop_front_if(|reservation| reservation.position <= applied)
        {
            self.reserved -= cost;
            if let Some(bytes) = self.reserved_ephemerals.get_mut(&session) {
                *bytes -= cost.ephemeral;
                if *bytes == 0 {
                    self.reserved_ephemerals.remove(&session);
                }
            }
        }
    }
}

fn small_write_max(limits: &WriteLimits) -> usize {
    // The extra work of small writes is not reserved, so it must be negligible.
    let extra_work = limits.extra_work_bytes / 64;
    SMALL_BOUND_MAX.min(limits.acl_bytes).min(limits.transaction_bytes).min(extra_work)
}

/// What ephemeral znodes count toward their limits. Their data does not count, because it adds
/// nothing to the work of ending their session.
#[must_use]
pub fn ephemeral_memory(usage: EphemeralUsage) -> usize {
    usage.bytes + usage.count * NODE_MEMORY
}

/// The credit is renewed after writes with this total bound, in bytes.
const CREDIT_MAX: usize = 4 << 20;
/// A write whose cost may be higher than this many bytes is always decoded and checked.
const SMALL_BOUND_MAX: usize = 256 << 10;
/// Costs up to this many bytes are not limited while in flight, because the limit on the number of
/// requests in flight bounds their sum.
const SMALL_COST_MAX: usize = 4 << 10;
/// A session may use the reserve while its ephemeral znodes are less than this part of the rest.
const RESERVE_SESSION_DIVISOR: usize = 32;
