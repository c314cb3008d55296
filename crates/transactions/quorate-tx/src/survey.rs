//! A survey of in-doubt transactions, for operators.

use crate::commit_store::RecordsById;
use crate::continuity::Continuity;
use crate::coordinator::Coordinator;
use crate::lease::CoordinatorLease;
use crate::marks::RetainedOutcome;
use crate::record::{DatabaseKey, OutcomeRecord};
use crate::recover::{list_all_branches, list_own_branches};
use crate::slot::DynResource;
use crate::{BranchName, DatabaseDiagnostics, Error, TransactionStatus, show_id};
use atomic_commit::Outcome;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The current state of transactions in the databases and the ensemble.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InDoubtReport {
    /// The prepared branches, which hold their locks.
    pub branches: Vec<InDoubtBranch>,
    /// The transactions that have a record, by id.
    pub records: BTreeMap<String, Outcome>,
    /// The reports for the operator, by transaction id.
    pub reports: BTreeMap<String, String>,
    /// The statements that are blocked by prepared transactions.
    pub waiting: Vec<LockWaiter>,
    /// Database settings that can lose data.
    pub warnings: Vec<String>,
    /// The checks that failed, with reasons. A check fails if a database does not respond, or if a
    /// commit record names a database server that the survey did not reach.
    pub failures: Vec<String>,
}

/// A prepared branch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InDoubtBranch {
    /// The transaction id. It has the form `DOMAIN/ID` if the transaction belongs to another root
    /// znode, or dates from before a reset of the ensemble.
    pub transaction: String,
    /// The name of its database. MariaDB and MySQL list branches by server, so until the outcome is
    /// recorded, this may be several names in the form `shop or stock`.
    pub database: String,
    /// How long the branch has been prepared, if the database knows.
    pub age: Option<Duration>,
    /// The outcome, if it is decided.
    pub outcome: Option<Outcome>,
    /// The process that is responsible for the branch.
    pub owner: TransactionOwner,
}

/// The process that began a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionOwner {
    /// The process with this label is alive, and will finish the transaction.
    Lives(String),
    /// The process has ended, so the next sweep finishes the transaction.
    Gone,
    /// No process will finish the branch: an operator has to resolve the transaction.
    Unknown,
}

/// A database client that is waiting for a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockWaiter {
    /// The name of the database, as in [`InDoubtBranch::database`].
    pub database: String,
    /// The transaction that holds the lock.
    pub holder: String,
    /// The blocked statement.
    pub statement: String,
}

impl Coordinator {
    /// Queries all databases and the ensemble for in-doubt transactions.
    ///
    /// # Errors
    /// If the ensemble cannot be queried.
    pub async fn survey(&self) -> Result<InDoubtReport, Error> {
        let store = &self.shared.store;
        let lease = store.wait_for_lease().await;
        let mut report = InDoubtReport::default();
        let (mut living, mut records) = (BTreeSet::new(), RecordsById::new());
        if store.is_set_up(&lease.client).await? {
            let (view, read) = store.read_sweep_view(&lease.client, |_| true).await?;
            (living, records) = (view.living, read);
            report.reports = store.read_operator_reports().await?;
        }
        report.records =
            records.iter().map(|(id, record)| (show_id(*id), record.outcome)).collect();
        let mut seen = BTreeSet::new();
        let mut listed = BTreeMap::new();
        for resource in self.shared.databases() {
            let surveyed =
                self.survey_database(&lease, &*resource, &records, &mut listed, &mut report);
            seen.extend(surveyed.await?);
        }
        for (id, record) in &records {
            // A live process finishes its branches itself.
            if living.contains(&id.epoch) {
                continue;
            }
            let unseen = record.branches.iter().find(|branch| !is_among(&seen, &branch.database));
            let Some(branch) = unseen else { continue };
            let DatabaseKey { name, identity } = &branch.database;
            report.failures.push(format!(
                "{}: committed, but {name} on server {identity} was not seen, and may still have \
                 its branch",
                show_id(*id)
            ));
        }
        Ok(report)
    }

    /// Adds the branches of one database to the survey. Returns the server that responded. `listed`
    /// has the position of each branch in the report.
    async fn survey_database(
        &self,
        lease: &CoordinatorLease,
        resource: &dyn DynResource,
        records: &RecordsById,
        listed: &mut BTreeMap<String, usize>,
        report: &mut InDoubtReport,
    ) -> Result<Option<DatabaseKey>, Error> {
        let store = &self.shared.store;
        let name = resource.name();
        let (place, branches) = match list_all_branches(resource).await {
            Ok(listed) => listed,
            Err(failure) => {
                report.failures.push(format!("{name}: {failure}"));
                return Ok(None);
            }
        };
        // Read the processes after listing the branches, so that the result covers every process
        // that a listed branch refers to.
        let mut processes = KnownProcesses::default();
        if branches.iter().any(|(branch, _)| branch.domain == lease.domain) {
            processes.labels = store.live_process_labels(&lease.client).await?;
            processes.next_epoch = store.next_epoch(&lease.client).await?;
        }
        for (branch, age) in branches {
            let is_foreign = branch.domain != lease.domain;
            let record = if is_foreign { None } else { records.get(&branch.id) };
            if let Some(at) = listed.get(&branch.to_string()) {
                // Another database of the same server has listed it. Only a record tells which of
                // them has the branch.
                let names = &mut report.branches[*at].database;
                *names = match record.and_then(|record| recorded_database(record, &branch)) {
                    Some(recorded) => recorded.to_owned(),
                    None => format!("{names} or {name}"),
                };
                continue;
            }
            let mut in_doubt = InDoubtBranch {
                transaction: show_id(branch.id),
                database: name.to_owned(),
                age,
                outcome: record.map(|record| record.outcome),
                owner: processes.owner_of(branch.id.epoch),
            };
            if is_foreign {
                in_doubt.transaction = format!("{}/{}", branch.domain, in_doubt.transaction);
                in_doubt.owner = TransactionOwner::Unknown;
            } else if record.is_none() {
                let mark = store.retained_outcome(&lease.client, branch.id).await?;
                in_doubt.outcome = mark.map(RetainedOutcome::outcome);
                if mark.is_none()
                    && store.continuity(&lease.client, branch.claim()).await?
                        != Continuity::Unbroken
                {
                    in_doubt.owner = TransactionOwner::Unknown;
                }
                if mark == Some(RetainedOutcome::CommittedLent)
                    && self.status(branch.id).await? == TransactionStatus::Committed
                {
                    // Usually this branch has simply finished since the first listing.
                    if has_finished(resource, &branch).await {
                        continue;
                    }
                    in_doubt.owner = TransactionOwner::Unknown;
                }
            }
            listed.insert(branch.to_string(), report.branches.len());
            report.branches.push(in_doubt);
        }
        match resource.advice().await {
            Ok(diagnostics) => report.add_diagnostics(name, diagnostics),
            Err(failure) => report.failures.push(format!("{name}: {failure}")),
        }
        Ok(Some(place))
    }
}

/// The processes that the ensemble knows.
#[derive(Default)]
struct KnownProcesses {
    /// The labels of the live processes, by epoch.
    labels: BTreeMap<u64, String>,
    /// No process has had this epoch, or a later one.
    next_epoch: u64,
}

impl KnownProcesses {
    fn owner_of(&self, epoch: u64) -> TransactionOwner {
        match self.labels.get(&epoch) {
            Some(label) => TransactionOwner::Lives(label.clone()),
            None if epoch < self.next_epoch => TransactionOwner::Gone,
            None => TransactionOwner::Unknown,
        }
    }
}

fn is_among(seen: &BTreeSet<DatabaseKey>, database: &DatabaseKey) -> bool {
    seen.iter().any(|other| other.is_same(database))
}

/// The name of the database in which a record says that this branch is.
fn recorded_database<'r>(record: &'r OutcomeRecord, branch: &BranchName) -> Option<&'r str> {
    let recorded = record.branches.iter().find(|recorded| recorded.branch == branch.branch)?;
    Some(&recorded.database.name)
}

/// Whether a new listing succeeds, and lacks the branch.
async fn has_finished(resource: &dyn DynResource, branch: &BranchName) -> bool {
    let Ok((_, prepared)) = list_own_branches(resource, branch.domain).await else { return false };
    !prepared.contains_key(&(branch.id, branch.branch))
}

impl InDoubtReport {
    fn add_diagnostics(&mut self, name: &str, diagnostics: DatabaseDiagnostics) {
        self.warnings.extend(diagnostics.warnings.iter().map(|text| format!("{name}: {text}")));
        for (holder, statement) in diagnostics.waiting {
            // Another database of the same server may have reported it.
            let same = self.waiting.iter_mut().find(|it| {
                (&it.holder, &it.statement) == (&holder, &statement)
                    && !it.database.split(" or ").any(|other| other == name)
            });
            match same {
                Some(waiter) => waiter.database = format!("{} or {name}", waiter.database),
                None => {
                    self.waiting.push(LockWaiter { database: name.to_owned(), holder, statement })
                }
            }
        }
    }
}
