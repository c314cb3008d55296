//! Sweeps, which finish the transactions that processes have left behind. See
//! `atomic_commit::sweep` for the order of the steps.

use crate::branch_errors::PublishedErrors;
use crate::commit_store::RecordsById;
use crate::continuity::Continuity;
use crate::coordinator::{Coordinator, CoordinatorState};
use crate::expiry::ExpirySchedule;
use crate::lease::CoordinatorLease;
use crate::marks::RetainedOutcome;
use crate::record::DatabaseKey;
use crate::slot::{DynResource, missing_branch_text, outcome_mismatch};
use crate::{
    BranchListing, BranchName, Domain, Error, FinishBranchResult, PreparedBranch, ResourceFailure,
    show_id,
};
use atomic_commit::Outcome;
use atomic_commit::manager::BranchIndex;
use atomic_commit::sweep::{GlobalTransactionId, PreparedByDatabase, SweepAction, plan_sweep};
use quorate_client::{Client, Watch};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// The state that one sweep passes to the next.
#[derive(Debug, Default)]
pub(crate) struct SweepState {
    /// Branches whose outcome the previous sweep could not determine. They are reported only if the
    /// next sweep finds them too. One sweep is not enough, because its view of the ensemble may
    /// merely have been older than the database's list of branches.
    undetermined: BTreeSet<String>,
    /// The leftovers that the last full sweep saw.
    last_findings: Option<SweepFindings>,
    /// The length of the last backoff, counted in sweeps. It doubles with each backoff.
    backoff_length: u32,
    /// How many more sweeps stop early if nothing has changed.
    backoff_left: u32,
}

impl SweepState {
    /// Whether this sweep may stop early. If so, it counts toward the backoff.
    fn backs_off(&mut self, findings: &SweepFindings) -> bool {
        if self.backoff_left == 0 || self.last_findings.as_ref() != Some(findings) {
            return false;
        }
        self.backoff_left -= 1;
        true
    }

    fn reset_backoff(&mut self) {
        self.backoff_length = 0;
        self.backoff_left = 0;
    }

    fn start_longer_backoff(&mut self) {
        self.backoff_length = (self.backoff_length * 2 + 1).min(BACKOFF_MAX_SWEEPS);
        self.backoff_left = self.backoff_length;
    }
}

/// What a sweep finds in its first step.
#[derive(Debug, Default, PartialEq, Eq)]
struct SweepFindings {
    /// The epochs whose process has ended, but whose directory of records still exists.
    dead_epochs: Vec<u64>,
    /// The prepared branches that only a sweep will finish.
    abandoned: BTreeSet<(DatabaseKey, GlobalTransactionId, BranchIndex)>,
    /// The databases that responded. One that returns is a change, which ends a backoff.
    databases: BTreeSet<DatabaseKey>,
}

/// The state of the other processes, as seen by a sweep.
pub(crate) struct LiveCoordinators {
    /// Fires when a process starts or ends.
    watch: Watch,
    /// The number of live processes.
    count: u32,
    /// Whether this process is the oldest.
    is_oldest: bool,
}

/// The result of a sweep.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SweepReport {
    /// Branches that were committed.
    pub committed: usize,
    /// Branches that were rolled back.
    pub rolled_back: usize,
    /// Records of transactions that have finished everywhere, and were deleted.
    pub forgotten: usize,
    /// Databases that did not respond and branches that could not be finished, with the reasons.
    pub failures: Vec<String>,
    /// Branches with an unknown outcome, which an operator must resolve.
    pub unknown: Vec<String>,
}

impl Coordinator {
    /// Finishes the transactions that dead processes have left behind. Other processes may sweep
    /// concurrently.
    ///
    /// # Errors
    /// If the ensemble cannot be used. Database failures are reported in the result.
    pub async fn sweep(&self) -> Result<SweepReport, Error> {
        self.shared.sweep(true).await.map(|(report, _)| report)
    }
}

/// Branches with their exact names, and how long they have been prepared.
pub(crate) type BranchesWithAge =
    BTreeMap<(GlobalTransactionId, BranchIndex), (BranchName, Option<Duration>)>;

/// The prepared branches of one database, by transaction and branch index.
pub(crate) struct DatabaseBranches {
    key: DatabaseKey,
    database: Arc<dyn DynResource>,
    branches: BranchesWithAge,
    /// Limits concurrent attempts for each database, so that a slow one delays no other.
    permits: Arc<Semaphore>,
}

fn is_prepared_in(found: &[DatabaseBranches], branch: &(GlobalTransactionId, BranchIndex)) -> bool {
    found.iter().any(|database| database.branches.contains_key(branch))
}

/// Replaces each identity in the records by the one under which that database is listed now.
fn use_listed_identities(records: &mut RecordsById, found: &[DatabaseBranches]) {
    for branch in records.values_mut().flat_map(|record| &mut record.branches) {
        if let Some(one) = found.iter().find(|one| one.key.is_same(&branch.database)) {
            branch.database.clone_from(&one.key);
        }
    }
}

impl CoordinatorState {
    /// Runs one sweep. Earlier sweeps may have failed to finish some transactions, for example
    /// because a database is down. If nothing has changed since then, the sweep backs off and stops
    /// early, unless `thorough` is true.
    async fn sweep(&self, thorough: bool) -> Result<(SweepReport, LiveCoordinators), Error> {
        let mut state = self.sweep.lock().await;
        let lease = self.store.wait_for_lease().await;
        let mut report = SweepReport::default();
        let (living, directories, watch) = self.store.read_and_watch_epochs(&lease.client).await?;
        let others = LiveCoordinators {
            watch,
            count: u32::try_from(living.len()).unwrap_or(u32::MAX),
            is_oldest: living.first() == Some(&lease.epoch),
        };
        let found = self.list_and_check_history(&lease, &mut report).await?;
        self.errors.retain(|branch| is_prepared_in(&found, branch));
        let own_epochs = self.store.own_epochs(lease.domain);
        let findings = SweepFindings {
            dead_epochs: directories.difference(&living).copied().collect(),
            abandoned: self.abandoned_branches(&found, &living, &own_epochs),
            databases: found.iter().map(|database| database.key.clone()).collect(),
        };
        // The common case: there are no leftovers.
        if findings.dead_epochs.is_empty() && findings.abandoned.is_empty() {
            *state = SweepState::default();
            return Ok((report, others));
        }
        if !thorough && state.backs_off(&findings) {
            return Ok((report, others));
        }
        let had_work = self.finish_leftovers(&lease, &own_epochs, &mut state, &mut report).await?;
        self.store.delete_epoch_nodes(&lease.client, &findings.dead_epochs).await;
        if had_work {
            state.reset_backoff();
        } else {
            state.start_longer_backoff();
        }
        state.last_findings = Some(findings);
        Ok((report, others))
    }

    /// Lists the prepared branches, and records a loss if their names show one.
    pub(crate) async fn list_and_check_history(
        &self,
        lease: &CoordinatorLease,
        report: &mut SweepReport,
    ) -> Result<Vec<DatabaseBranches>, Error> {
        let found = self.list_prepared(lease.domain, report).await;
        // The branches of a lease are mostly alike, so one stands for each heartbeat.
        let mut claims = BTreeMap::new();
        for (name, _) in found.iter().flat_map(|database| database.branches.values()) {
            claims.insert((name.id.epoch, name.holder), name.claim());
        }
        self.store.check_claims(&lease.client, claims.into_values()).await?;
        Ok(found)
    }

    /// The branches of processes that have ended, and those that this process has given up.
    fn abandoned_branches(
        &self,
        found: &[DatabaseBranches],
        living: &BTreeSet<u64>,
        own_epochs: &BTreeSet<u64>,
    ) -> BTreeSet<(DatabaseKey, GlobalTransactionId, BranchIndex)> {
        let mut abandoned = BTreeSet::new();
        for database in found {
            for &(id, branch) in database.branches.keys() {
                let has_process_ended = !living.contains(&id.epoch);
                let is_own = own_epochs.contains(&id.epoch);
                if has_process_ended || (is_own && !self.is_in_progress(id)) {
                    abandoned.insert((database.key.clone(), id, branch));
                }
            }
        }
        abandoned
    }

    fn is_in_progress(&self, id: GlobalTransactionId) -> bool {
        self.in_progress().contains_key(&id)
    }

    /// Decides the prepared branches by their records, finishes them, and deletes the records that
    /// no branch needs. Returns whether it tried to finish a branch, or deleted a record.
    async fn finish_leftovers(
        &self,
        lease: &CoordinatorLease,
        own_epochs: &BTreeSet<u64>,
        state: &mut SweepState,
        report: &mut SweepReport,
    ) -> Result<bool, Error> {
        let client = &lease.client;
        let (mut view, mut records) =
            self.store.read_sweep_view(client, |epoch| own_epochs.contains(&epoch)).await?;
        // The plan needs a listing that is newer than the records: a record may be deleted only if
        // its branches were gone after it was read. The first listing has reported the failures.
        let found = self.list_prepared(lease.domain, &mut SweepReport::default()).await;
        use_listed_identities(&mut records, &found);
        view.records = records.iter().map(|(id, record)| (*id, record.for_sweep())).collect();
        let mut listed = PreparedByDatabase::new();
        for database in &found {
            listed.insert(database.key.clone(), database.branches.keys().copied().collect());
        }
        let mut actions = plan_sweep(&view, &listed, own_epochs, |id| self.is_in_progress(id));
        self.correct_plan(client, &records, &found, &mut actions).await?;
        let has_branches = actions.iter().any(|action| matches!(action, SweepAction::Finish(..)));
        let finished = self.perform_sweep_steps(actions, &found, state, report).await;
        let forget = self.verify_commits(finished, &records, &found, report).await?;
        report.forgotten = forget.len();
        self.store.delete_records(client, &forget).await?;
        Ok(has_branches || !forget.is_empty())
    }

    /// The plan rolls back every branch without a record. That is wrong if the transaction has
    /// committed and its record was already deleted, which its mark shows, or if the ensemble has
    /// lost the record.
    async fn correct_plan(
        &self,
        client: &Client,
        records: &RecordsById,
        found: &[DatabaseBranches],
        actions: &mut [SweepAction<DatabaseKey>],
    ) -> Result<(), Error> {
        for action in actions {
            let (place, id, branch) = match action {
                SweepAction::Finish(place, id, branch, _) | SweepAction::Ask(place, id, branch) => {
                    (place.clone(), *id, *branch)
                }
                SweepAction::Forget(_) => continue,
            };
            let recorded = records.get(&id).map(|record| record.outcome);
            if recorded == Some(Outcome::Commit) {
                continue;
            }
            *action = match self.store.retained_outcome(client, id).await? {
                Some(RetainedOutcome::Committed) => {
                    SweepAction::Finish(place, id, branch, Outcome::Commit)
                }
                Some(RetainedOutcome::CommittedLent) => SweepAction::Ask(place, id, branch),
                Some(RetainedOutcome::Aborted) => {
                    SweepAction::Finish(place, id, branch, Outcome::Abort)
                }
                Some(RetainedOutcome::CommittedShared) => continue,
                None if recorded.is_some() => continue,
                None => {
                    let listed = found.iter().find_map(|one| one.branches.get(&(id, branch)));
                    let (name, _age) = listed.expect("the plan has only listed branches");
                    if self.store.continuity(client, name.claim()).await? == Continuity::Unbroken {
                        continue;
                    }
                    SweepAction::Ask(place, id, branch)
                }
            };
        }
        Ok(())
    }

    /// Asks the databases whether the branches of these records have really committed, and reports
    /// those that have not. Returns the records that may be deleted.
    async fn verify_commits(
        &self,
        ids: Vec<GlobalTransactionId>,
        records: &RecordsById,
        found: &[DatabaseBranches],
        report: &mut SweepReport,
    ) -> Result<Vec<GlobalTransactionId>, Error> {
        let mut verified = Vec::new();
        'records: for (id, record) in ids.into_iter().filter_map(|id| records.get_key_value(&id)) {
            for branch in record.branches.iter().filter(|branch| !branch.receipt.is_empty()) {
                let Some(one) = found.iter().find(|one| one.key == branch.database) else {
                    continue;
                };
                let name = &branch.database.name;
                match outcome_mismatch(&one.database.outcome(&branch.receipt).await, record.outcome)
                {
                    Ok(None) => {}
                    Ok(Some(what)) => {
                        let text = missing_branch_text(name, what, record.outcome);
                        self.store.store_report(&show_id(*id), &text).await?;
                    }
                    Err(failure) => {
                        report.failures.push(format!("{name}: {failure}"));
                        break 'records;
                    }
                }
            }
            verified.push(*id);
        }
        Ok(verified)
    }

    /// Lists the prepared branches of this domain in all databases.
    async fn list_prepared(
        &self,
        domain: Domain,
        report: &mut SweepReport,
    ) -> Vec<DatabaseBranches> {
        let mut tasks = JoinSet::new();
        for resource in self.databases() {
            tasks.spawn(async move {
                let listed = list_own_branches(&*resource, domain).await;
                (resource, listed)
            });
        }
        let mut found = Vec::new();
        while let Some(Ok((resource, listed))) = tasks.join_next().await {
            match listed {
                Ok((key, branches)) => {
                    let permits = Arc::new(Semaphore::new(resource.finishes_at_once().max(1)));
                    found.push(DatabaseBranches { key, database: resource, branches, permits });
                }
                Err(failure) => report.failures.push(format!("{}: {failure}", resource.name())),
            }
        }
        found
    }

    /// Performs the steps on the databases, and returns the records that may be deleted.
    async fn perform_sweep_steps(
        &self,
        actions: Vec<SweepAction<DatabaseKey>>,
        found: &[DatabaseBranches],
        last: &mut SweepState,
        report: &mut SweepReport,
    ) -> Vec<GlobalTransactionId> {
        let mut forget = Vec::new();
        let mut tasks = JoinSet::new();
        let known = std::mem::take(&mut last.undetermined);
        for action in actions {
            match action {
                SweepAction::Forget(id) => forget.push(id),
                SweepAction::Ask(place, id, _) => {
                    let text = format!("{} in {}", show_id(id), place.name);
                    if known.contains(&text) {
                        report.unknown.push(text.clone());
                    }
                    last.undetermined.insert(text);
                }
                SweepAction::Finish(place, id, branch, outcome) => {
                    let Some(one) = found.iter().find(|one| one.key == place) else { continue };
                    let Some((name, _age)) = one.branches.get(&(id, branch)) else { continue };
                    let name = name.clone();
                    let resource = Arc::clone(&one.database);
                    let turns = Arc::clone(&one.permits);
                    tasks.spawn(async move {
                        let _turn = turns.acquire().await;
                        let done = resource.finish(&name, outcome).await;
                        (resource, name, outcome, done)
                    });
                }
            }
        }
        while let Some(done) = tasks.join_next().await {
            self.record_finish_result(done, report);
        }
        forget
    }

    fn record_finish_result(
        &self,
        done: Result<FinishAttempt, tokio::task::JoinError>,
        report: &mut SweepReport,
    ) {
        let Ok((resource, name, outcome, done)) = done else { return };
        match done {
            Ok(FinishBranchResult::Branch) => {
                let database = resource.name();
                tracing::info!(database, branch = %name, ?outcome, "finished an orphaned branch");
                self.counters.swept.fetch_add(1, Ordering::Relaxed);
                match outcome {
                    Outcome::Commit => report.committed += 1,
                    Outcome::Abort => report.rolled_back += 1,
                }
            }
            Ok(FinishBranchResult::Nothing) => {} // another process was faster
            Err(failure) => {
                self.errors.record_failure((name.id, name.branch), resource.name(), &failure);
                report.failures.push(format!("{}: {name}: {failure}", resource.name()));
            }
        }
    }
}

type FinishAttempt =
    (Arc<dyn DynResource>, BranchName, Outcome, Result<FinishBranchResult, ResourceFailure>);

/// The branches in a database that belong to this ensemble.
pub(crate) async fn list_own_branches(
    resource: &dyn DynResource,
    domain: Domain,
) -> Result<(DatabaseKey, BranchesWithAge), ResourceFailure> {
    let (place, all) = list_all_branches(resource).await?;
    let ours = all.into_iter().filter(|(name, _)| name.domain == domain);
    Ok((place, ours.map(|(name, age)| ((name.id, name.branch), (name, age))).collect()))
}

/// The branches in a database that belong to any domain, with their ages.
pub(crate) async fn list_all_branches(
    resource: &dyn DynResource,
) -> Result<(DatabaseKey, Vec<(BranchName, Option<Duration>)>), ResourceFailure> {
    let BranchListing { identity, branches } = resource.listing().await?;
    let names = branches.into_iter();
    let names =
        names.filter_map(|PreparedBranch { name, age }| Some((BranchName::parse(&name)?, age)));
    Ok((DatabaseKey { name: resource.name().to_owned(), identity }, names.collect()))
}

/// Sweeps at this interval. The oldest process also sweeps as soon as another process fails. If
/// every process reacted to a failure, they would all query all databases at once.
pub(crate) async fn keep_sweeping(state: Weak<CoordinatorState>, every: Duration) {
    let (mut expiry, mut published) = (ExpirySchedule::default(), PublishedErrors::default());
    while let Some(this) = state.upgrade() {
        let report = this.sweep(false).await;
        if let Err(error) =
            this.expire_outcomes(&*this.store.wait_for_lease().await, &mut expiry).await
        {
            tracing::warn!(%error, "expired outcomes are left for the next sweep");
        }
        if let Err(error) = this.errors.publish(&this.store, &mut published).await {
            tracing::warn!(%error, "cannot publish the errors of branches");
        }
        drop(this);
        let mut others = match report {
            Ok((report, others)) => {
                for failure in &report.failures {
                    tracing::warn!(failure, "a branch or a database is left for the next sweep");
                }
                for branch in &report.unknown {
                    tracing::error!(
                        branch,
                        "an operator must resolve this branch: see `quorate tx list`"
                    );
                }
                others
            }
            Err(error) => {
                tracing::warn!(%error, "the sweep did not finish");
                tokio::time::sleep(every).await;
                continue;
            }
        };
        // With many processes, each sweeps less often.
        let pause = every * (others.count / SHARED_BY).clamp(1, SHARES_MAX);
        if others.is_oldest {
            let _ = tokio::time::timeout(pause, others.watch.next()).await;
        } else {
            tokio::time::sleep(pause).await;
        }
    }
}

/// The maximum number of consecutive sweeps that stop early because nothing has changed. At the
/// default interval, this amounts to five minutes.
const BACKOFF_MAX_SWEEPS: u32 = 31;
/// With many processes, each sweeps less often: the interval is multiplied by the process count
/// divided by `SHARED_BY`. That factor is at most [`SHARES_MAX`], which gives one minute at the
/// default interval.
const SHARED_BY: u32 = 10;
const SHARES_MAX: u32 = 6;
