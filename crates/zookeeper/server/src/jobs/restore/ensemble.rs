//! Restores a snapshot into a running ensemble by submitting the differences as ordinary writes.
//!
//! Because the writes are ordinary ones, all members apply the same changes in the same order,
//! whichever engine or server they run, and a crash at any moment leaves them consistent. An
//! interrupted restore is resumed by comparing the snapshot with the live tree again to find the
//! remaining differences. This server resumes the restore by itself once there is a new leader. If
//! it cannot, the operator retries the restore.

use super::request::{encode_steps, error_code};
use super::session::{InternalSession, OperatorIdentity, SessionLost};
use super::{RestoreError, restore_lock};
use crate::service::SharedServerState;
use bytes::Bytes;
use node::migration::transactions::holds_transactions;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tree::Tree;
use tree::reconcile::{PlannerInstruction, ReconcileOp, ReconcilePlanner, batch_len};
use wire::{ErrorCode, OpCode};

/// Makes the ensemble's tree match `wanted`. Returns the number of requests sent.
///
/// # Errors
/// [`RestoreError::Incomplete`], with the reason.
pub(super) fn restore(
    state: &Arc<SharedServerState>,
    wanted: &Tree,
    operator: &OperatorIdentity,
) -> Result<u64, RestoreError> {
    let (mut requests, mut reason, mut name) = (0, String::new(), None);
    for _ in 0..ROUNDS_MAX {
        let session = InternalSession::open(state, operator)?;
        // The session id identifies this restore uniquely.
        let name = name.get_or_insert_with(|| Bytes::from(session.id().to_string()));
        let mut executor = RestorePlanExecutor::new(state, session, wanted);
        let outcome = restore_lock::acquire(state, &mut executor.session, name)
            .and_then(|()| executor.run_pass());
        requests += executor.requests;
        let RestorePlanExecutor { session, plan: planner, rejected_steps, .. } = executor;
        if outcome == Err(SessionLost) {
            tracing::warn!(
                "the leader was lost during the restore: comparing again with the next leader"
            );
            "the leader was lost repeatedly".clone_into(&mut reason);
            continue;
        }
        session.close();
        let obstacles = planner.unrestorable();
        if obstacles.counters > 0 {
            let nodes = obstacles.counters;
            tracing::warn!(nodes, "new sequential nodes will sort before those of the snapshot");
        }
        match (rejected_steps.first(), &obstacles.in_the_way) {
            (None, None) => return Ok(requests),
            (None, Some(path)) => {
                reason =
                    format!("{path}: an ephemeral node occupies this path until its session ends");
                break;
            }
            (Some(first), _) if rejected_steps.len() == 1 => reason = first.to_string(),
            (Some(first), _) => {
                reason =
                    format!("{} nodes were refused, starting with {first}", rejected_steps.len())
            }
        }
        // Compare again only if a new comparison can help, for example after a conflict with
        // another client's concurrent change.
        if !rejected_steps.iter().any(RejectedRestoreStep::is_retryable) {
            break;
        }
    }
    Err(RestoreError::Incomplete(reason))
}

/// Executes one plan.
struct RestorePlanExecutor<'a> {
    service: &'a SharedServerState,
    session: InternalSession,
    plan: ReconcilePlanner<'a>,
    /// Requests in flight, oldest first.
    in_flight: VecDeque<(OpCode, Vec<ReconcileOp>)>,
    /// Rejected steps that have not been retried yet, with their error codes.
    refused: Vec<(Vec<ReconcileOp>, i32)>,
    rejected_steps: Vec<RejectedRestoreStep>,
    /// The number of requests sent.
    requests: u64,
}

/// A step that was rejected even when sent on its own.
#[derive(Debug)]
struct RejectedRestoreStep {
    path: String,
    err: i32,
}

impl<'a> RestorePlanExecutor<'a> {
    fn new(
        state: &'a SharedServerState,
        session: InternalSession,
        wanted: &'a Tree,
    ) -> RestorePlanExecutor<'a> {
        let planner = ReconcilePlanner::new(wanted, &state.shared.tree(), holds_transactions);
        let (in_flight, refused, rejected_steps) = (VecDeque::new(), Vec::new(), Vec::new());
        RestorePlanExecutor {
            service: state,
            session,
            plan: planner,
            in_flight,
            refused,
            rejected_steps,
            requests: 0,
        }
    }

    /// Runs one pass of comparing and writing.
    fn run_pass(&mut self) -> Result<(), SessionLost> {
        // Sync first, so that the comparison includes writes acknowledged before the restore.
        self.session.send(OpCode::Sync, &encoded_root())?;
        self.session.next_response()?;
        let mut ops = Vec::new();
        while self.rejected_steps.len() < REJECTED_STEPS_MAX {
            let action = self.plan.next(&self.service.shared.tree(), &mut ops);
            self.execute_steps(&ops)?;
            ops.clear();
            // Keep the session alive. Comparing equal trees sends no requests, and may take longer
            // than the session timeout.
            self.session.keep_alive()?;
            match action {
                PlannerInstruction::Steps => {}
                PlannerInstruction::Settle => self.drain_and_retry()?,
                PlannerInstruction::Done => return self.drain_and_retry(),
                PlannerInstruction::OtherTree => return Err(SessionLost),
            }
        }
        self.drain_and_retry()
    }

    fn execute_steps(&mut self, mut ops: &[ReconcileOp]) -> Result<(), SessionLost> {
        while !ops.is_empty() {
            let began = Instant::now();
            // Send either one multi, or a series of ACL changes. Each ACL change needs its own
            // request. A series holds at most as many changes as a multi may hold steps.
            while !ops.is_empty() && self.in_flight.len() < BATCH_STEPS_MAX {
                ops = self.send_batch(ops)?;
                if !matches!(self.in_flight.back(), Some((OpCode::SetAcl, _))) {
                    break;
                }
            }
            self.drain_and_retry()?;
            // Pause for as long as the writes took, so that other clients get half of the
            // ensemble's time.
            thread::sleep(began.elapsed().min(REST_MAX));
        }
        Ok(())
    }

    /// Sends one request, and returns the remaining steps.
    fn send_batch<'s>(&mut self, ops: &'s [ReconcileOp]) -> Result<&'s [ReconcileOp], SessionLost> {
        let (batch, rest) = ops.split_at(batch_len(ops, BATCH_STEPS_MAX, BATCH_SIZE_MAX));
        let (op, body) = encode_steps(batch);
        // No client could send this much, and the leader would close the link that forwards it.
        if body.len() + FORWARDING_OVERHEAD > self.service.settings.keeper.field_size_max {
            let (path, err) = (batch[0].path().to_owned(), ErrorCode::BadArguments.number());
            self.rejected_steps.push(RejectedRestoreStep { path, err });
            return Ok(rest);
        }
        self.session.send(op, &body)?;
        self.in_flight.push_back((op, batch.to_vec()));
        self.requests += 1;
        Ok(rest)
    }

    fn receive_response(&mut self) -> Result<(), SessionLost> {
        let Some((op, ops)) = self.in_flight.pop_front() else { return Ok(()) };
        if let Some(err) = error_code(op, &self.session.next_response()?) {
            self.refused.push((ops, err));
        }
        Ok(())
    }

    /// Waits for all responses, and retries the rejected steps. To retry, it compares their znodes
    /// again and sends the resulting steps in progressively smaller requests, so that one failing
    /// znode does not block the others.
    fn drain_and_retry(&mut self) -> Result<(), SessionLost> {
        while !self.in_flight.is_empty() {
            self.receive_response()?;
        }
        let mut groups = std::mem::take(&mut self.refused);
        groups.reverse();
        while let Some((group, _)) = groups.pop() {
            let again: Vec<ReconcileOp> = {
                let tree = self.service.shared.tree();
                group.iter().flat_map(|op| self.plan.retry_steps(&tree, op)).collect()
            };
            let mut rest = &again[..];
            while !rest.is_empty() {
                rest = self.send_batch(rest)?;
                self.receive_response()?;
                let Some((mut ops, err)) = self.refused.pop() else { continue };
                if let [op] = &ops[..] {
                    self.rejected_steps
                        .push(RejectedRestoreStep { path: op.path().to_owned(), err });
                    continue;
                }
                let later = ops.split_off(ops.len() / 2);
                groups.extend([(later, err), (ops, err)]);
            }
        }
        Ok(())
    }
}

impl RejectedRestoreStep {
    /// Whether concurrent changes may have caused the error, so that a new comparison can help.
    fn is_retryable(&self) -> bool {
        matches!(
            ErrorCode::from_number(self.err),
            Some(
                ErrorCode::NodeExists
                    | ErrorCode::NoNode
                    | ErrorCode::NotEmpty
                    | ErrorCode::BadVersion
                    // Other znodes may have to shrink before this one can grow.
                    | ErrorCode::QuotaExceeded
            )
        )
    }
}

impl fmt::Display for RejectedRestoreStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RejectedRestoreStep { path, err } = self;
        match ErrorCode::from_number(*err) {
            Some(ErrorCode::InvalidAcl) => {
                write!(
                    f,
                    "{path}: its ACL exceeds quorate.maxAclBytes, or the leader does not know the \
                     scheme of an identity in its ACL"
                )
            }
            Some(ErrorCode::BadArguments) => {
                write!(f, "{path}: it is larger than jute.maxbuffer allows")
            }
            Some(ErrorCode::QuotaExceeded) => {
                write!(f, "{path}: QuotaExceeded, by a quota or by quorate.maxTreeBytes")
            }
            Some(code) => write!(f, "{path}: {code:?}"),
            None => write!(f, "{path}: error {err}"),
        }
    }
}

fn encoded_root() -> Vec<u8> {
    let mut body = Vec::new();
    jute::put_string(&mut body, "/");
    body
}

/// The maximum number of changes per request. Other clients have to wait while a server applies the
/// request. With this many changes, that takes less than a millisecond.
const BATCH_STEPS_MAX: usize = 256;
/// The maximum size of a request in bytes, unless a single znode is larger.
const BATCH_SIZE_MAX: usize = 128 << 10;
/// The bytes that a forwarded request has besides its body.
const FORWARDING_OVERHEAD: usize = 16;
/// The maximum pause between two requests. The pause is capped because on a slow disk a restore is
/// already slow.
const REST_MAX: Duration = Duration::from_millis(20);
/// The maximum number of comparisons before the restore is abandoned.
const ROUNDS_MAX: u32 = 10;
/// A pass is abandoned after this many rejected znodes.
const REJECTED_STEPS_MAX: usize = 100;
