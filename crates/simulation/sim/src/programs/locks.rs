//! Locks, read-write locks and leader election.
//!
//! Each client repeatedly queues for one of two locks, and sometimes cancels at a random moment. A
//! holder makes guarded writes, which check the lock's znode in the same transaction. It also
//! writes to an external store, which sees only the fencing token. After losing the lock a client
//! keeps working for a while, as real programs do.
//!
//! Invariants:
//! - Two clients with conflicting claims never hold the lock at the same time. Each client judges
//!   by its own clock whether it still holds the lock.
//! - A client that counts as a holder never offers the store a token that is smaller than any token
//!   the store has already seen.
//! - Guarded writes of different holders never interleave, regardless of clock drift and manual
//!   deletions.

use super::acquisitions::{AcquisitionAttempt, AcquisitionTracker, AlarmAction};
use super::{
    DecidedZnodeChange, ProgramContext, ROOT, RecipeProgram, StepResult, ZnodeChangeKind,
    create_request, random_id,
};
use base::Rng;
use bytes::Bytes;
use client_core::{
    ANY_VERSION, Error, LockAttempt, LockMode, LockQueueEntry, LossReason, MultiWriteOp,
    NamingScheme, RecipeId, RecipeUpdate, Reply, Request,
};
use sim_kit::checker::Violation;
use std::collections::{BTreeMap, BTreeSet};
use wire::Acl;

pub(super) fn new_program(rng: &mut Rng, clients: usize) -> Box<dyn RecipeProgram> {
    let modes = *rng.pick(ROLES);
    let schemes = *rng.pick(LAYOUTS);
    Box::new(LockProgram {
        roles: modes,
        layouts: schemes,
        locks: rng.between(1, 2),
        turns: AcquisitionTracker::new(clients),
        pending_listings: BTreeMap::new(),
        highest_tokens: BTreeMap::new(),
        deleted: BTreeSet::new(),
    })
}

/// The sets of roles from which a run draws one for its clients.
const ROLES: &[&[LockMode]] = &[
    &[LockMode::Lock],
    &[LockMode::Lock],
    &[LockMode::Read, LockMode::Write],
    &[LockMode::Read, LockMode::Read, LockMode::Lock],
    &[LockMode::Lead],
];
/// The same for naming schemes. `None` is the default, with znodes for all libraries.
const LAYOUTS: &[&[Option<NamingScheme>]] = &[
    &[None],
    &[Some(NamingScheme::Curator), Some(NamingScheme::Kazoo)],
    &[None, Some(NamingScheme::Curator), Some(NamingScheme::Kazoo)],
];

#[derive(Debug)]
struct LockProgram {
    roles: &'static [LockMode],
    layouts: &'static [Option<NamingScheme>],
    /// The number of locks.
    locks: u64,
    turns: AcquisitionTracker<LockRequest>,
    /// The pending requests that list a parent's children in order to pick a znode to delete. Each
    /// maps to the parent's path.
    pending_listings: BTreeMap<u64, String>,
    /// For each lock, the greatest token that the store has seen from an exclusive holder.
    highest_tokens: BTreeMap<u64, i64>,
    /// The znodes that were deleted manually, or are about to be.
    deleted: BTreeSet<String>,
}

/// Which lock a client wants, and in which role.
#[derive(Clone, Debug)]
struct LockRequest {
    lock: u64,
    role: LockMode,
    /// Whether the holder makes guarded writes. Such writes affect what the client receives from
    /// the ensemble, because an unanswered write blocks all later responses.
    is_guarded: bool,
    /// The path and the token, once the lock is held. They are kept when the lock is lost, because
    /// the caller keeps working.
    held: Option<(String, i64)>,
}

impl LockRequest {
    fn is_shared(&self) -> bool {
        self.role == LockMode::Read
    }

    fn conflicts_with(&self, other: &LockRequest) -> bool {
        self.lock == other.lock && !(self.is_shared() && other.is_shared())
    }
}

impl LockProgram {
    fn request_lock(&mut self, at: usize, cx: &mut ProgramContext<'_>) {
        let (mode, scheme) = (*cx.rng.pick(self.roles), *cx.rng.pick(self.layouts));
        let lock = cx.rng.below(self.locks);
        let (parent, random) = (parent_path(lock), random_id(cx.rng));
        let entry = match scheme {
            Some(scheme) => LockQueueEntry::new(&parent, scheme, mode, random),
            None => LockQueueEntry::for_all_libraries(&parent, mode, random),
        };
        let place = LockAttempt::new(entry, Bytes::from(format!("client {at}")), Acl::open());
        let is_guarded = cx.rng.one_in(2);
        self.turns.start_acquisition(
            at,
            place,
            LockRequest { lock, role: mode, is_guarded, held: None },
            cx,
        );
    }

    /// Makes a guarded write, although the lock may be lost by now, and writes to the store.
    fn send_guarded_write(&mut self, at: usize, cx: &mut ProgramContext<'_>) -> StepResult {
        let Some(AcquisitionAttempt { what: request, .. }) =
            self.turns.current_attempt(at).cloned()
        else {
            return Ok(());
        };
        let Some((path, token)) = &request.held else { return Ok(()) };
        if request.is_guarded {
            let kind =
                if request.is_shared() { SHARED_WRITE_PREFIX } else { EXCLUSIVE_WRITE_PREFIX };
            let data = Some(Bytes::from(format!("{kind} {token}")));
            cx.send_request(Request::Multi(vec![
                MultiWriteOp::Check { path: path.clone(), version: ANY_VERSION },
                MultiWriteOp::SetData {
                    path: guarded_znode_path(request.lock),
                    data,
                    version: ANY_VERSION,
                },
            ]));
        }
        self.turns.schedule_work(at, cx);
        if request.is_shared() {
            return Ok(());
        }
        let counts = self.holders(cx).iter().any(|(holder, _)| *holder == at);
        let greatest = self.highest_tokens.entry(request.lock).or_default();
        if counts && *token < *greatest {
            let what = format!("client {at} holds {path} with {token:#x} after {greatest:#x}");
            return Err(Violation::new("lock.token", what));
        }
        cx.count_coverage(if *token < *greatest { "refused by the store" } else { "stored" });
        *greatest = (*greatest).max(*token);
        Ok(())
    }

    /// The clients that may rely on a lock, excluding those whose znode was deleted manually.
    fn holders(&self, cx: &ProgramContext<'_>) -> Vec<(usize, &LockRequest)> {
        let is_there = |(path, _): &(String, i64)| !self.deleted.contains(path);
        let holders = self.turns.holders(cx);
        holders.filter(|(_, request)| request.held.as_ref().is_some_and(is_there)).collect()
    }
}

impl RecipeProgram for LockProgram {
    fn on_session_start(&mut self, at: usize, cx: &mut ProgramContext<'_>) -> StepResult {
        for path in [ROOT.to_owned(), guarded_znode_path(0), guarded_znode_path(1)] {
            cx.send_request(create_request(path, ""));
        }
        self.turns.reset_client(at, cx);
        Ok(())
    }

    #[allow(clippy::wildcard_enum_match_arm)] // other events belong to other recipes
    fn on_recipe_event(
        &mut self,
        at: usize,
        _: RecipeId,
        update: RecipeUpdate,
        cx: &mut ProgramContext<'_>,
    ) -> StepResult {
        match update {
            RecipeUpdate::Held { path, token } => {
                if let Some(request) = self.turns.on_acquired(at, cx)? {
                    request.held = Some((path, token));
                }
            }
            RecipeUpdate::Waiting { .. } => cx.count_coverage("waiting"),
            RecipeUpdate::Left => {}
            RecipeUpdate::Lost(loss) => {
                cx.count_coverage(if loss == LossReason::Doubtful {
                    "lost in doubt"
                } else {
                    "lost for certain"
                });
                self.turns.on_lost(at, cx);
            }
            RecipeUpdate::Failed(loss) if super::is_legitimate_failure(&loss) => {
                cx.count_coverage("failed")
            }
            other => {
                return Err(Violation::new("lock.failed", format!("client {at}: {other:?}")));
            }
        }
        Ok(())
    }

    fn on_recipe_end(&mut self, at: usize, _: RecipeId, cx: &mut ProgramContext<'_>) -> StepResult {
        self.turns.on_recipe_end(at, cx);
        Ok(())
    }

    fn on_reply(
        &mut self,
        _: usize,
        ask: u64,
        outcome: Result<Reply, Error>,
        cx: &mut ProgramContext<'_>,
    ) -> StepResult {
        match (self.pending_listings.remove(&ask), outcome) {
            (Some(parent_path), Ok(Reply::Children(names))) if !cx.have_faults_ended => {
                let mut names: Vec<String> = names.iter().map(|name| name.to_string()).collect();
                names.sort();
                let one = (!names.is_empty()).then(|| cx.rng.pick(&names));
                let path = one.map_or(parent_path.clone(), |name| format!("{parent_path}/{name}"));
                self.deleted.insert(path.clone());
                cx.send_request(Request::Write(MultiWriteOp::Delete {
                    path,
                    version: ANY_VERSION,
                }));
                cx.count_coverage("deleted externally");
            }
            (None, Ok(Reply::Multi(_))) => cx.count_coverage("guarded writes"),
            (None, Err(Error::MultiRefused { .. })) => cx.count_coverage("guarded writes refused"),
            _ => {}
        }
        Ok(())
    }

    fn on_alarm(&mut self, at: usize, name: u64, cx: &mut ProgramContext<'_>) -> StepResult {
        match self.turns.on_alarm(at, name, cx) {
            AlarmAction::Next => self.request_lock(at, cx),
            AlarmAction::Work => return self.send_guarded_write(at, cx),
            AlarmAction::Nothing => {}
        }
        Ok(())
    }

    fn delete_recipe_znode(&mut self, _: usize, cx: &mut ProgramContext<'_>) {
        let path = parent_path(cx.rng.below(self.locks));
        let ask = cx.send_request(Request::Children { path: path.clone(), watch: None });
        self.pending_listings.insert(ask, path);
    }

    fn holds_resource(&self, at: usize) -> bool {
        self.turns
            .current_attempt(at)
            .is_some_and(|acquisition| acquisition.is_held && !acquisition.is_stopped)
    }

    fn check_invariants(&self, cx: &ProgramContext<'_>) -> StepResult {
        let holders = self.holders(cx);
        for (index, (one, request)) in holders.iter().enumerate() {
            let rival = holders[..index].iter().find(|(_, other)| request.conflicts_with(other));
            if let Some((two, other)) = rival {
                let what =
                    format!("clients {two} and {one} both hold the lock: {other:?}, {request:?}");
                return Err(Violation::new("lock.exclusion", what));
            }
        }
        Ok(())
    }

    fn is_done(&self, at: usize) -> bool {
        self.turns.is_done(at)
    }

    /// Checks that tokens never decrease across guarded writes, except among shared holders.
    fn check_decided_changes(&self, changes: &[DecidedZnodeChange]) -> StepResult {
        let mut greatest: BTreeMap<&str, [i64; 2]> = BTreeMap::new();
        for DecidedZnodeChange { zxid, path, kind: what } in changes {
            let ZnodeChangeKind::Set(data) = what else { continue };
            let text = String::from_utf8_lossy(data);
            let Some((kind, token)) = text.split_once(' ') else { continue };
            let Ok(token) = token.parse::<i64>() else { continue };
            let [read, written] = greatest.entry(path).or_default();
            let before = if kind == SHARED_WRITE_PREFIX { *written } else { (*read).max(*written) };
            if token < before {
                let what = format!("{zxid:#x} writes {path} with {token:#x} after {before:#x}");
                return Err(Violation::new("lock.guard", what));
            }
            let own = if kind == SHARED_WRITE_PREFIX { read } else { written };
            *own = (*own).max(token);
        }
        Ok(())
    }

    fn describe_client(&self, at: usize) -> String {
        format!("{:?}", self.turns.current_attempt(at))
    }
}

/// The prefixes of guarded writes by shared and by exclusive holders.
const SHARED_WRITE_PREFIX: &str = "r";
const EXCLUSIVE_WRITE_PREFIX: &str = "w";

fn parent_path(lock: u64) -> String {
    format!("{ROOT}/lock{lock}")
}

/// The znode that guarded writes change.
fn guarded_znode_path(lock: u64) -> String {
    format!("{ROOT}/notes{lock}")
}
