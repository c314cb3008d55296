//! Detects that this member's tree has diverged from the other members' trees, and stops serving.
//!
//! With a primary, every transaction carries the digest that the tree must have after it. Without a
//! primary, every request carries a recent tree digest from the member that proposed the request. A
//! mismatch does not show which of the two members is wrong, so each member that sees a mismatch
//! proposes a *report* of its own digest at that position. A member has diverged if a quorum agrees
//! on a digest that differs from its own.

use super::{ApplyContext, Keeper, KeeperRole, PrepareContext};
use base::{SessionId, WallTime, Zxid};
use jute::Reader;
use std::collections::{BTreeMap, BTreeSet};
use trace::Event;
use wire::OpCode;
use wire::quorum::{OrderedRequest, RequestOriginator};

/// A zxid, and the digest of some member's tree at that zxid.
type DigestAtZxid = (i64, u64);

/// A member's record of digest mismatches with other members.
#[derive(Debug, Default)]
pub(super) struct DivergenceDetector {
    /// The position at which this member detected that it has diverged.
    found_at: Option<Zxid>,
    /// The last digest that showed no mismatch. Most requests carry the same digest as the previous
    /// request.
    last_matching_digest: DigestAtZxid,
    /// Digests that differ from this member's, each with the members that reported it.
    mismatches: BTreeMap<DigestAtZxid, BTreeSet<u8>>,
    /// The entry of `mismatches` that another member has reported since the last call of
    /// [`Keeper::check_digest_quorum`].
    latest_mismatch: Option<DigestAtZxid>,
    /// The latest position for which this member has proposed a report.
    reported: i64,
}

impl Keeper {
    /// The position at which this member detected that its tree has diverged. From then on the
    /// caller must not pass the member any transaction or assign it a role.
    #[must_use]
    #[inline]
    pub fn diverged_at(&self) -> Option<Zxid> {
        self.service.divergence.found_at
    }

    /// Returns whether the member may serve its tree. Call it when a member has caught up with a
    /// primary, before it gets its role.
    pub fn verify_tree(&mut self, context: &mut ApplyContext<'_>) -> bool {
        if !self.service.config.alone {
            context.tree.expect_exact();
        }
        !self.stop_on_digest_mismatch(context)
    }

    /// Stops serving if the last transaction revealed a digest mismatch, and returns whether it
    /// stopped. A standalone server only counts the mismatch, since there is no other copy that
    /// could replace its tree.
    #[inline]
    pub(super) fn stop_on_digest_mismatch(&mut self, context: &mut ApplyContext<'_>) -> bool {
        let stops = context.tree.has_digest_mismatch() && !self.service.config.alone;
        if stops {
            self.stop_as_diverged(context, context.tree.last_zxid());
        }
        stops
    }

    /// Stops serving if a quorum of members contradicts this member's digest. Call it after each
    /// request. Members are identified by the low 8 bits of their ids.
    #[inline]
    pub fn check_digest_quorum(
        &mut self,
        context: &mut ApplyContext<'_>,
        is_quorum: impl FnOnce(&BTreeSet<u8>) -> bool,
    ) {
        let DivergenceDetector { latest_mismatch, mismatches, .. } = &mut self.service.divergence;
        if let Some(seen) = latest_mismatch.take()
            && mismatches.get(&seen).is_some_and(is_quorum)
        {
            self.stop_as_diverged(context, Zxid(seen.0));
        }
    }

    /// Compares the digest in a request with this member's.
    #[inline]
    pub(super) fn compare_digest(
        &mut self,
        context: &mut ApplyContext<'_>,
        request: &OrderedRequest<'_>,
    ) {
        let seen = decode_digest_report(request).unwrap_or(request.seen);
        if seen == self.service.divergence.last_matching_digest {
            return;
        }
        match context.tree.digest_after(Zxid(seen.0)).filter(|own| *own != seen.1) {
            None => self.service.divergence.last_matching_digest = seen,
            Some(own) => self.record_digest_mismatch(context, request, seen, own),
        }
    }

    #[cold]
    fn record_digest_mismatch(
        &mut self,
        context: &mut ApplyContext<'_>,
        request: &OrderedRequest<'_>,
        seen: DigestAtZxid,
        own: u64,
    ) {
        let DivergenceDetector { mismatches, latest_mismatch, reported, .. } =
            &mut self.service.divergence;
        if !mismatches.contains_key(&seen) {
            if mismatches.len() == DISSENT_MAX {
                mismatches.pop_first();
            }
            self.service.events.push(Event::DigestMismatch { zxid: Zxid(seen.0) });
        }
        mismatches.entry(seen).or_default().insert(request.member);
        *latest_mismatch = Some(seen);
        if let KeeperRole::Active(active) = &mut self.role
            && *reported < seen.0
        {
            *reported = seen.0;
            let (tree, now, wall) = (&*context.tree, context.now, WallTime(request.time));
            let prepare_context = PrepareContext { tree, now, wall, members: &|| None };
            let body = [seen.0.to_be_bytes(), own.to_be_bytes()].concat();
            active.propose_digest_report(&self.service, prepare_context, &body, context.outgoing);
        }
    }

    /// Stops serving, because the tree differs from the other members' trees at `at`.
    #[cold]
    pub fn stop_as_diverged(&mut self, context: &mut ApplyContext<'_>, at: Zxid) {
        self.service.divergence.found_at = Some(at);
        context.tree.count_divergence();
        self.lose_quorum();
        self.send_ready_replies(context);
    }
}

/// Returns the digest in a request, if the request is a digest report. A report is encoded as a
/// request to close a nonexistent session. It therefore yields an error transaction on every
/// member, even on a member whose release does not support reports.
#[inline]
fn decode_digest_report(request: &OrderedRequest<'_>) -> Option<DigestAtZxid> {
    let is_report = request.session_id == SessionId::NONE.0
        && request.asker == RequestOriginator::Member
        && request.op == OpCode::CloseSession.number();
    if !is_report {
        return None;
    }
    let mut body = Reader::new(request.body);
    Some((body.long().ok()?, body.long().ok()?.cast_unsigned()))
}

/// The maximum number of differing digests to remember. The reports for one digest arrive within a
/// few rounds.
const DISSENT_MAX: usize = 64;
