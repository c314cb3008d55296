//! Drives a transaction to completion: reports events to its manager, and performs the manager's
//! commands (`ManagerCommand`).

use crate::coordinator::InProgressGuard;
use crate::error::ENDED_EARLY;
use crate::lease::CoordinatorLease;
use crate::marks::RetainedOutcome;
use crate::record::OutcomeRecord;
use crate::slot::{DynBranch, MissingBranchReport};
use crate::tasks::InlineTasks;
use crate::writer::{QueuedCommit, QueuedWrite};
use crate::{AbortCause, CommitCompletion, Error, ResourceFailure, show_id};
use atomic_commit::Outcome;
use atomic_commit::manager::{
    AbortReason, BranchIndex, ClientResult, ManagerCommand, ManagerInput, TransactionManager,
};
use atomic_commit::sweep::GlobalTransactionId;
use base::{Machine, Time};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The slot of a branch; `None` while a command is using it.
type BranchSlot = Option<Box<dyn DynBranch>>;
/// The result of a command, together with the slot that the command used.
type BranchCommandResult = (Option<(BranchIndex, Box<dyn DynBranch>)>, ManagerInput);

pub(crate) struct CommitDriver {
    pub(crate) in_progress: InProgressGuard,
    pub(crate) lease: Arc<CoordinatorLease>,
    pub(crate) slots: Vec<BranchSlot>,
    /// Whether the statements of a lent branch were handed out more than once. A lent branch is one
    /// that a client runs on its own connection.
    pub(crate) is_shared: bool,
    /// The time within which all branches must be prepared.
    pub(crate) prepare_timeout: Duration,
    pub(crate) result_sender: Option<oneshot::Sender<Result<CommitCompletion, Error>>>,
}

impl CommitDriver {
    /// Runs until the transaction is complete, even if the caller no longer waits for the result.
    pub(crate) async fn run(mut self, request: ManagerInput) {
        let begun = Instant::now();
        let now = || Time(u64::try_from(begun.elapsed().as_nanos()).unwrap_or(u64::MAX));
        let mut manager = TransactionManager::new(Time::ZERO + self.prepare_timeout);
        let mut marks_abort = self.in_progress.shared.store.retention.is_complete;
        if marks_abort {
            manager.always_record();
        }
        for dyn_branch in self.slots.iter().flatten() {
            manager.add();
            if !dyn_branch.commits_alone() {
                manager.always_record();
            }
        }
        let (mut tasks, mut commands, mut input) = (InlineTasks::new(), Vec::new(), request);
        loop {
            manager.handle(now(), input, &mut commands);
            let may_be_recorded = manager.may_be_recorded();
            // A caller that gets the result "unknown" will query the ensemble later. So if the
            // transaction then aborts, the abort must be stored in the ensemble as a mark.
            marks_abort |= commands.contains(&ManagerCommand::Answer(ClientResult::Unknown));
            if manager.is_aborted() && std::mem::take(&mut marks_abort) {
                self.queue_write(QueuedWrite::Abort);
            }
            commands
                .drain(..)
                .for_each(|command| self.perform_command(command, may_be_recorded, &mut tasks));
            if manager.is_over() && tasks.is_empty() {
                return;
            }
            let deadline = manager.deadline().map(|time| begun + time.since(Time::ZERO));
            input = tokio::select! {
                (dyn_branch, input) = tasks.next() => {
                    if let Some((branch, dyn_branch)) = dyn_branch {
                        self.return_slot(branch, dyn_branch, manager.may_be_recorded());
                    }
                    input
                }
                () = sleep_until_deadline(deadline) => ManagerInput::TimerExpired,
            };
        }
    }

    fn queue_write(&self, queued_write: fn(GlobalTransactionId) -> QueuedWrite) {
        self.in_progress.shared.store.queue_write(queued_write(self.in_progress.id));
    }

    fn perform_command(
        &mut self,
        command: ManagerCommand,
        may_be_recorded: bool,
        tasks: &mut InlineTasks<BranchCommandResult>,
    ) {
        let branch = match command {
            ManagerCommand::Ask(branch)
            | ManagerCommand::Prepare(branch)
            | ManagerCommand::CommitAlone(branch)
            | ManagerCommand::Finish(branch, _) => branch,
            ManagerCommand::Record | ManagerCommand::LookUp => {
                return self.perform_on_ensemble(command, may_be_recorded, tasks);
            }
            ManagerCommand::Forget => return self.queue_write(QueuedWrite::Forget),
            ManagerCommand::Answer(result) => return self.send_result(result),
        };
        let mut dyn_branch = self.slots[branch].take().expect("a branch gets one order at a time");
        tasks.add(async move {
            let input = dyn_branch.perform(command).await;
            (Some((branch, dyn_branch)), input)
        });
    }

    fn perform_on_ensemble(
        &mut self,
        command: ManagerCommand,
        may_be_recorded: bool,
        tasks: &mut InlineTasks<BranchCommandResult>,
    ) {
        let (id, lease) = (self.in_progress.id, self.lease.clone());
        let store = self.in_progress.shared.store.clone();
        if command == ManagerCommand::LookUp {
            let recorded_in = may_be_recorded.then_some(lease.domain);
            tasks.add(async move { (None, store.look_up_commit(id, recorded_in).await) });
            return;
        }
        // All branches that have written are prepared, and their slots are not in use.
        let prepared = self.slots.iter().flatten().filter(|branch| branch.is_prepared());
        let branches = prepared.map(|branch| branch.part()).collect();
        let record = OutcomeRecord { outcome: Outcome::Commit, branches };
        let retained_outcome = match self.slots.iter().flatten().any(|branch| branch.is_lent()) {
            true if self.is_shared => RetainedOutcome::CommittedShared,
            true => RetainedOutcome::CommittedLent,
            false => RetainedOutcome::Committed,
        };
        tasks.add(async move {
            (
                None,
                store
                    .record_commit(&lease, QueuedCommit { id, record, mark: retained_outcome })
                    .await,
            )
        });
    }

    fn return_slot(
        &mut self,
        branch: BranchIndex,
        mut dyn_branch: Box<dyn DynBranch>,
        may_be_recorded: bool,
    ) {
        if let Some(MissingBranchReport { outcome, text, may_be_swept }) = dyn_branch.report()
            && (outcome == Outcome::Commit || !may_be_recorded)
        {
            let (store, id) = (self.in_progress.shared.store.clone(), show_id(self.in_progress.id));
            let lease = Arc::clone(&self.lease);
            // Report in the background: the ensemble may be unreachable, and the client is waiting.
            tokio::spawn(async move {
                // Skip the report if another process's sweep may have finished the missing branch.
                // That is possible only if this process has lost its session.
                if (!may_be_swept || lease.is_live().await)
                    && let Err(error) = store.store_report(&id, &text).await
                {
                    tracing::warn!(transaction = id, %error, "the report cannot be stored");
                }
            });
        }
        if let Some(failure) = dyn_branch.finish_failure() {
            let (id, database) = (self.in_progress.id, dyn_branch.part().database.name);
            self.in_progress.shared.errors.record_failure((id, branch), &database, &failure);
        }
        self.slots[branch] = Some(dyn_branch);
    }

    fn send_result(&mut self, result: ClientResult) {
        let answer = match result {
            ClientResult::Committed => Ok(CommitCompletion::Everywhere),
            ClientResult::Committing => Ok(CommitCompletion::BeingFinished),
            ClientResult::Aborted(reason) => Err(abort_error(self.abort_reason(reason))),
            ClientResult::Unknown => Err(Error::Unknown { id: show_id(self.in_progress.id) }),
        };
        let counters = &self.in_progress.shared.counters;
        let metric = match answer {
            Ok(_) => &counters.committed,
            Err(Error::Aborted(_) | Error::BranchEnded { .. }) => &counters.aborted,
            Err(_) => &counters.unknown,
        };
        metric.fetch_add(1, Ordering::Relaxed);
        if let Some(client) = self.result_sender.take() {
            let _ = client.send(answer); // the client may have stopped waiting
        }
    }

    fn abort_reason(&mut self, abort_reason: AbortReason) -> AbortCause {
        match abort_reason {
            AbortReason::GivenUp => AbortCause::GivenUp,
            AbortReason::Late => AbortCause::Late,
            AbortReason::Fenced => AbortCause::Fenced,
            AbortReason::Others => AbortCause::Resolved,
            AbortReason::Branch(branch) => {
                let dyn_branch = self.slots[branch].as_mut();
                let told = dyn_branch
                    .map(|dyn_branch| (dyn_branch.part().database.name, dyn_branch.take_failure()));
                let (database, failure) = told.unwrap_or_default();
                let unknown = || ResourceFailure::Unclear("no reason was given".to_owned());
                AbortCause::Database { database, failure: failure.unwrap_or_else(unknown) }
            }
        }
    }
}

async fn sleep_until_deadline(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// The text identifies this failure, because programs match on the variants of [`ResourceFailure`],
/// and a new variant would break them.
fn abort_error(reason: AbortCause) -> Error {
    if let AbortCause::Database { database, failure: ResourceFailure::Refused(text) } = &reason
        && text == ENDED_EARLY
    {
        return Error::BranchEnded { database: database.clone() };
    }
    Error::Aborted(reason)
}
