//! Manual resolution of transactions that no process will finish.

use crate::coordinator::Coordinator;
use crate::recover::list_own_branches;
use crate::{Domain, Error, TransactionStatus, parse_id, show_id};
use atomic_commit::Outcome;
use atomic_commit::sweep::GlobalTransactionId;
use std::time::Duration;

impl Coordinator {
    /// Resolves a transaction manually, unless it is already decided, and finishes its branches.
    /// Returns the actual outcome.
    ///
    /// # Errors
    /// If the ensemble or a database cannot be used. It also fails if `request` is a commit and the
    /// transaction's process is alive, because that process may not have prepared all branches yet.
    pub async fn resolve(
        &self,
        id: GlobalTransactionId,
        request: Outcome,
    ) -> Result<Outcome, Error> {
        // Otherwise a lost record could pass for an abort.
        self.check_history().await?;
        let store = &self.shared.store;
        let lease = store.wait_for_lease().await;
        let status = self.status(id).await?;
        let lives = self.owner_label(id).await?.is_some();
        if let Some(outcome) = status.outcome() {
            // A branch that remains after a completed commit may be a duplicate, so it is committed
            // only if the operator asks for that.
            let is_finished = status == TransactionStatus::Committed;
            if is_finished && request == outcome || !is_finished && !lives {
                self.finish_branches(lease.domain, id, outcome).await?;
            }
            return Ok(outcome);
        }
        if lives && request == Outcome::Commit {
            return Err(Error::UnderWay { id: show_id(id) });
        }
        let outcome = store.record_outcome_if_absent(id, request).await?;
        if lives {
            // The live process finds the record and rolls back, unless it has committed in the
            // meantime.
            return Ok(self.status(id).await?.outcome().unwrap_or(outcome));
        }
        if store.lost_epochs(&lease.client).await?.contains(id.epoch) {
            store.retain_decision(&lease.client, id, outcome).await?;
        }
        self.finish_branches(lease.domain, id, outcome).await?;
        store.delete_records(&lease.client, &[id]).await?;
        Ok(outcome)
    }

    /// Waits until an operator has aborted an open transaction of this process. Its owner should
    /// then roll it back, because only that releases its locks.
    pub async fn wait_until_aborted(&self, id: GlobalTransactionId) {
        let store = &self.shared.store;
        loop {
            // Most transactions end before the first read.
            tokio::time::sleep(ABORT_CHECK_EVERY).await;
            let record = store.read_record(&store.wait_for_lease().await.client, id).await;
            if matches!(record, Ok(Some(record)) if record.outcome == Outcome::Abort) {
                return;
            }
            // With many open transactions, this limits the reads to about 1,000 per second.
            let count = u32::try_from(self.shared.in_progress().len()).unwrap_or(u32::MAX);
            tokio::time::sleep(Duration::from_millis(1) * count).await;
        }
    }

    /// Commits or rolls back all prepared branches of a transaction, without consulting the
    /// ensemble. Returns the number of branches. Use it only for transactions that
    /// [`Coordinator::survey`] shows with
    /// [`TransactionOwner::Unknown`](crate::TransactionOwner::Unknown). For any other transaction,
    /// it can break atomicity.
    ///
    /// # Errors
    /// If a database cannot be used. No branch is finished unless all databases have responded.
    pub async fn finish_branches(
        &self,
        domain: Domain,
        id: GlobalTransactionId,
        outcome: Outcome,
    ) -> Result<usize, Error> {
        let fail = |name: &str, failure| Error::Database { database: name.to_owned(), failure };
        let mut found = Vec::new();
        for database in self.shared.databases() {
            let listed = list_own_branches(&*database, domain).await;
            let (_, branches) = listed.map_err(|failure| fail(database.name(), failure))?;
            let own = branches.into_values().filter(|(name, _)| name.id == id);
            found.extend(own.map(|(name, _)| (database.clone(), name)));
        }
        for (database, name) in &found {
            let finished = database.finish(name, outcome).await;
            finished.map_err(|failure| fail(database.name(), failure))?;
        }
        Ok(found.len())
    }

    /// Deletes a report that an operator has read.
    ///
    /// # Errors
    /// If there is no report of this transaction.
    pub async fn forget_report(&self, transaction: &str) -> Result<(), Error> {
        self.shared.store.forget_report(transaction).await
    }

    /// Deletes a commit record that names a permanently lost database server. It first finishes the
    /// transaction's branches in the databases that this coordinator knows. Returns whether a
    /// record existed.
    ///
    /// # Errors
    /// If the transaction's process is alive, or a database cannot be used.
    pub async fn forget_record(&self, transaction: &str) -> Result<bool, Error> {
        let (store, Some(id)) = (&self.shared.store, parse_id(transaction)) else {
            return Ok(false);
        };
        let lease = store.wait_for_lease().await;
        let Some(record) = store.read_record(&lease.client, id).await? else { return Ok(false) };
        if self.owner_label(id).await?.is_some() {
            return Err(Error::UnderWay { id: show_id(id) });
        }
        self.finish_branches(lease.domain, id, record.outcome).await?;
        store.delete_records(&lease.client, &[id]).await?;
        Ok(true)
    }
}

const ABORT_CHECK_EVERY: Duration = Duration::from_secs(1);
