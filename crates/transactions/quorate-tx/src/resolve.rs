//! What an operator can do about a transaction that no process will finish.

use crate::coordinator::Coordinator;
use crate::recover::list_one;
use crate::{Domain, Error, Status, parse_id, show_id};
use atomic_commit::Outcome;
use atomic_commit::sweep::Id;

impl Coordinator {
    /// Ends a transaction by hand, unless it is decided already, and finishes its branches. Returns the
    /// outcome that it has.
    ///
    /// # Errors
    /// If the ensemble or a database cannot be used; if the wish is to commit what its process may
    /// not have prepared yet.
    pub async fn resolve(&self, id: Id, wish: Outcome) -> Result<Outcome, Error> {
        let ledger = &self.shared.ledger;
        let seat = ledger.seat().await;
        let status = self.status(id).await?;
        let lives = self.process(id).await?.is_some();
        if let Some(outcome) = status.outcome() {
            // A branch that is left of a finished commit may be a duplicate, so it takes the wish.
            let is_finished = status == Status::Committed;
            if is_finished && wish == outcome || !is_finished && !lives {
                self.finish_branches(seat.domain, id, outcome).await?;
            }
            return Ok(outcome);
        }
        if lives && wish == Outcome::Commit {
            return Err(Error::UnderWay { id: show_id(id) });
        }
        let outcome = ledger.resolve(id, wish).await?;
        if lives {
            // Its process finds the record and does the rest, unless it has committed meanwhile.
            return Ok(self.status(id).await?.outcome().unwrap_or(outcome));
        }
        self.finish_branches(seat.domain, id, outcome).await?;
        ledger.delete(&seat.client, &[id]).await?;
        Ok(outcome)
    }

    /// Commits or rolls back all prepared branches of a transaction, without asking the ensemble. This
    /// is for those that [`Coordinator::survey`] shows with [`Owner::Unknown`](crate::Owner::Unknown);
    /// it can split any other transaction. Returns how many there were.
    ///
    /// # Errors
    /// If a database cannot be used. No branch is finished unless all databases have answered.
    pub async fn finish_branches(
        &self,
        domain: Domain,
        id: Id,
        outcome: Outcome,
    ) -> Result<usize, Error> {
        let fail = |name: &str, failure| Error::Database { database: name.to_owned(), failure };
        let mut found = Vec::new();
        for database in self.shared.databases() {
            let listed = list_one(&*database, domain).await;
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
        self.shared.ledger.forget_report(transaction).await
    }

    /// Deletes the record of a commit whose database server is gone for good, after it has finished
    /// the branches in the databases of this coordinator. Returns whether there was a record.
    ///
    /// # Errors
    /// If its process lives, or a database cannot be used.
    pub async fn forget_record(&self, transaction: &str) -> Result<bool, Error> {
        let (ledger, Some(id)) = (&self.shared.ledger, parse_id(transaction)) else {
            return Ok(false);
        };
        let seat = ledger.seat().await;
        let Some(record) = ledger.read(&seat.client, id).await? else { return Ok(false) };
        if self.process(id).await?.is_some() {
            return Err(Error::UnderWay { id: show_id(id) });
        }
        self.finish_branches(seat.domain, id, record.outcome).await?;
        ledger.delete(&seat.client, &[id]).await?;
        Ok(true)
    }
}
