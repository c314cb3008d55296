//! One branch of a transaction that this process is running. The interface is the same for every
//! kind of database.

use crate::lasting_writes::SharedLastingWrites;
use crate::record::{DatabaseKey, RecordedBranch, is_same_server};
use crate::{
    BranchListing, BranchName, DatabaseDiagnostics, FinishBranchResult, Resource, ResourceFailure,
};
use atomic_commit::Outcome;
use atomic_commit::manager::{ManagerCommand, ManagerInput};
use futures_core::future::BoxFuture;
use std::any::Any;
use std::future::Future;
use std::time::Duration;

/// A branch with its resource type erased.
pub(crate) trait DynBranch: Send {
    /// Performs a command from the manager.
    fn perform(&mut self, command: ManagerCommand) -> BoxFuture<'_, ManagerInput>;
    /// The handle that the client works with.
    fn work(&mut self) -> &mut dyn Any;
    /// The branch's entry in the record.
    fn part(&self) -> RecordedBranch;
    /// Whether the branch is prepared.
    fn is_prepared(&self) -> bool;
    /// Whether the branch can commit in one phase.
    fn commits_alone(&self) -> bool;
    /// Takes the first failure of the branch.
    fn take_failure(&mut self) -> Option<ResourceFailure>;
    /// Takes the failure of the last attempt to finish the branch.
    fn finish_failure(&mut self) -> Option<ResourceFailure>;
    /// Whether a client works on the branch over its own connection.
    fn is_lent(&self) -> bool;
    /// Leaves the branch out of the commit or rollback, and returns its name.
    fn withdraw(&mut self) -> BranchName;
    /// Takes the report for the operator, if there is one.
    fn report(&mut self) -> Option<MissingBranchReport>;
}

/// A report that a prepared branch has disappeared.
pub(crate) struct MissingBranchReport {
    /// The outcome that the branch should have.
    pub(crate) outcome: Outcome,
    pub(crate) text: String,
    /// Whether a sweep by another process would explain the disappearance.
    pub(crate) may_be_swept: bool,
}

/// A branch of this resource.
pub(crate) struct RunningBranch<R: Resource> {
    resource: R,
    name: BranchName,
    identity: String,
    /// `None` once the connection is lost or released.
    work: Option<R::Work>,
    receipt: String,
    is_prepared: bool,
    lasting_writes: SharedLastingWrites,
    /// Whether the database has nothing of this branch, so that no command needs to reach it.
    is_withdrawn: bool,
    last_failure: Option<ResourceFailure>,
    finish_failure: Option<ResourceFailure>,
    report: Option<MissingBranchReport>,
    /// Whether a command to finish the branch was sent, and its result is unknown.
    may_be_finished: bool,
    /// The timeout of the first attempt to commit, for which the caller waits.
    commit_timeout: Duration,
}

impl<R: Resource> RunningBranch<R> {
    pub(crate) async fn begin(
        resource: R,
        name: BranchName,
        time: Duration,
        lasting_writes: SharedLastingWrites,
    ) -> Result<RunningBranch<R>, ResourceFailure> {
        let begin = async {
            let work = resource.begin(&name, time).await?;
            Ok((resource.identity().await?, work))
        };
        let (identity, work) = with_timeout(time, begin).await?;
        lasting_writes.lock().await.0 = resource.lasting_writes(&work);
        Ok(RunningBranch {
            resource,
            name,
            identity,
            work: Some(work),
            receipt: String::new(),
            is_prepared: false,
            lasting_writes,
            is_withdrawn: false,
            last_failure: None,
            finish_failure: None,
            report: None,
            may_be_finished: false,
            commit_timeout: time.clamp(ANSWER_MAX, COMMIT_MAX),
        })
    }

    async fn perform_command(
        &mut self,
        command: ManagerCommand,
    ) -> Result<ManagerInput, ResourceFailure> {
        let branch = self.name.branch;
        let lost = || ResourceFailure::Refused("its connection was lost".to_owned());
        let (resource, name) = (&self.resource, &self.name);
        match command {
            ManagerCommand::Ask(_) if self.is_withdrawn => Ok(ManagerInput::Wrote(branch, false)),
            ManagerCommand::CommitAlone(_) | ManagerCommand::Finish(..) if self.is_withdrawn => {
                Ok(ManagerInput::Finished(branch))
            }
            ManagerCommand::Ask(_) => {
                let work = self.work.as_mut().ok_or_else(lost)?;
                Ok(ManagerInput::Wrote(branch, resource.has_written(work, name).await?))
            }
            ManagerCommand::Prepare(_) => {
                let work = self.work.as_mut().ok_or_else(lost)?;
                self.receipt = resource.prepare(work, name).await?;
                // Read the identity again, because a failover may have happened since the branch
                // began.
                self.identity = resource.identity().await?;
                self.is_prepared = true;
                Ok(ManagerInput::Prepared(branch))
            }
            ManagerCommand::CommitAlone(_) => {
                let work = self.work.as_mut().ok_or_else(lost)?;
                resource.commit_alone(work, name).await?;
                Ok(ManagerInput::Finished(branch))
            }
            ManagerCommand::Finish(_, outcome) => {
                let result = resource.finish(self.work.as_mut(), name, outcome).await?;
                if result == FinishBranchResult::Nothing && self.is_prepared {
                    self.check_missing_branch(outcome).await?;
                }
                Ok(ManagerInput::Finished(branch))
            }
            ManagerCommand::Record
            | ManagerCommand::LookUp
            | ManagerCommand::Forget
            | ManagerCommand::Answer(_) => {
                unreachable!("no branch gets this order")
            }
        }
    }

    async fn note_lasting_writes(&mut self, is_committed: bool) {
        let error = match &self.work {
            _ if is_committed => None,
            // The program's own connection reports for a lent branch.
            Some(work) if !R::IS_LENT => self.resource.lasting_writes(work),
            Some(_) | None => return,
        };
        self.lasting_writes.lock().await.0 = error;
    }

    /// Checks a prepared branch that no longer exists. An operator may have finished it manually,
    /// contrary to the outcome.
    async fn check_missing_branch(&mut self, outcome: Outcome) -> Result<(), ResourceFailure> {
        let truth = self.resource.outcome(&self.receipt).await;
        let is_commit = outcome == Outcome::Commit;
        let (text, may_be_swept) = match outcome_mismatch(&truth, outcome)? {
            Some(text) => (text, false),
            None if truth != Ok(None) || !is_commit => return Ok(()),
            None if !is_same_server(&self.resource.identity().await?, &self.identity) => {
                ("the server that prepared the branch was replaced by one that lacks it", false)
            }
            None if self.may_be_finished => return Ok(()),
            None => {
                ("another client finished the branch, and the database does not report how", true)
            }
        };
        let text = missing_branch_text(self.resource.name(), text, outcome);
        self.report = Some(MissingBranchReport { outcome, text, may_be_swept });
        Ok(())
    }
}

/// Compares the outcome that the database reports for a missing branch (`truth`) with the decided
/// `outcome`. Returns a description of the contradiction, if there is one.
pub(crate) fn outcome_mismatch(
    truth: &Result<Option<Outcome>, ResourceFailure>,
    outcome: Outcome,
) -> Result<Option<&'static str>, ResourceFailure> {
    match truth {
        Ok(Some(truth)) if *truth != outcome => {
            Ok(Some("another client finished the branch with the opposite outcome"))
        }
        Err(ResourceFailure::Refused(_)) if outcome == Outcome::Commit => Ok(Some(
            "the database has no trace of the branch, as after a restore or a lossy failover",
        )),
        Ok(_) | Err(ResourceFailure::Refused(_)) => Ok(None),
        Err(failure @ ResourceFailure::Unclear(_)) => Err(failure.clone()),
    }
}

pub(crate) fn missing_branch_text(database: &str, what: &str, outcome: Outcome) -> String {
    format!("{database}: {what}; the outcome is {outcome:?}")
}

impl<R: Resource> DynBranch for RunningBranch<R> {
    fn perform(&mut self, command: ManagerCommand) -> BoxFuture<'_, ManagerInput> {
        Box::pin(async move {
            let branch = self.name.branch;
            let commits = matches!(command, ManagerCommand::Finish(_, Outcome::Commit));
            let time =
                if commits && !self.may_be_finished { self.commit_timeout } else { ANSWER_MAX };
            let done = with_timeout(time, self.perform_command(command)).await;
            let has_committed_alone =
                matches!(command, ManagerCommand::CommitAlone(_)) && done.is_ok();
            self.note_lasting_writes(commits || has_committed_alone).await;
            let finishes = matches!(command, ManagerCommand::Finish(..));
            match done {
                Ok(input) => {
                    if matches!(input, ManagerInput::Finished(_)) {
                        self.work = None; // returns the connection to the pool
                    }
                    input
                }
                Err(failure) => {
                    let is_unclear = matches!(failure, ResourceFailure::Unclear(_)) || finishes;
                    if is_unclear {
                        // The state of the connection is unknown.
                        self.work = None;
                        self.may_be_finished |= finishes;
                    }
                    self.finish_failure = finishes.then(|| failure.clone());
                    // The first failure explains why the transaction has not committed.
                    self.last_failure.get_or_insert(failure);
                    if is_unclear {
                        ManagerInput::Unclear(branch)
                    } else {
                        ManagerInput::Refused(branch)
                    }
                }
            }
        })
    }

    fn work(&mut self) -> &mut dyn Any {
        &mut self.work
    }

    fn part(&self) -> RecordedBranch {
        let database =
            DatabaseKey { name: self.resource.name().to_owned(), identity: self.identity.clone() };
        RecordedBranch { branch: self.name.branch, database, receipt: self.receipt.clone() }
    }

    fn is_prepared(&self) -> bool {
        self.is_prepared
    }

    fn commits_alone(&self) -> bool {
        R::COMMITS_ALONE
    }

    fn take_failure(&mut self) -> Option<ResourceFailure> {
        self.last_failure.take()
    }

    fn finish_failure(&mut self) -> Option<ResourceFailure> {
        self.finish_failure.take()
    }

    fn is_lent(&self) -> bool {
        R::IS_LENT
    }

    fn withdraw(&mut self) -> BranchName {
        self.is_withdrawn = true;
        self.name.clone()
    }

    fn report(&mut self) -> Option<MissingBranchReport> {
        self.report.take()
    }
}

/// A resource with its type erased, for recovering the branches of other processes.
pub(crate) trait DynResource: Send + Sync {
    fn name(&self) -> &str;
    fn finishes_at_once(&self) -> usize;
    fn listing(&self) -> BoxFuture<'_, Result<BranchListing, ResourceFailure>>;
    fn outcome<'a>(
        &'a self,
        receipt: &'a str,
    ) -> BoxFuture<'a, Result<Option<Outcome>, ResourceFailure>>;
    fn finish<'a>(
        &'a self,
        branch: &'a BranchName,
        outcome: Outcome,
    ) -> BoxFuture<'a, Result<FinishBranchResult, ResourceFailure>>;
    fn advice(&self) -> BoxFuture<'_, Result<DatabaseDiagnostics, ResourceFailure>>;
}

impl<R: Resource> DynResource for R {
    fn name(&self) -> &str {
        Resource::name(self)
    }

    fn finishes_at_once(&self) -> usize {
        R::FINISHES_AT_ONCE
    }

    fn listing(&self) -> BoxFuture<'_, Result<BranchListing, ResourceFailure>> {
        Box::pin(with_timeout(ANSWER_MAX, Resource::listing(self)))
    }

    fn outcome<'a>(
        &'a self,
        receipt: &'a str,
    ) -> BoxFuture<'a, Result<Option<Outcome>, ResourceFailure>> {
        Box::pin(with_timeout(ANSWER_MAX, Resource::outcome(self, receipt)))
    }

    fn finish<'a>(
        &'a self,
        branch: &'a BranchName,
        outcome: Outcome,
    ) -> BoxFuture<'a, Result<FinishBranchResult, ResourceFailure>> {
        Box::pin(with_timeout(ANSWER_MAX, Resource::finish(self, None, branch, outcome)))
    }

    fn advice(&self) -> BoxFuture<'_, Result<DatabaseDiagnostics, ResourceFailure>> {
        Box::pin(with_timeout(ANSWER_MAX, Resource::advice(self)))
    }
}

/// Applies a timeout, so that an unreachable database cannot block callers that wait for the
/// outcome.
async fn with_timeout<T>(
    time: Duration,
    work: impl Future<Output = Result<T, ResourceFailure>>,
) -> Result<T, ResourceFailure> {
    let silent = |_| Err(ResourceFailure::Unclear(format!("no response within {time:?}")));
    tokio::time::timeout(time, work).await.unwrap_or_else(silent)
}

/// The timeout for one protocol step on a database.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// Below the minute within which a transaction server responds.
const COMMIT_MAX: Duration = Duration::from_secs(55);
