//! The client's handle on an open transaction.

use crate::coordinator::UnderWay;
use crate::drive::Drive;
use crate::seat::Seat;
use crate::slot::{Held, Slot};
use crate::tasks::Continued;
use crate::{BranchName, Error, Failure, Resource, show_id};
use atomic_commit::manager::Fact;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// A transaction over any number of databases. If it is dropped, it is rolled back.
#[must_use = "a transaction that is dropped is rolled back"]
pub struct Transaction {
    /// `None` only once the transaction is ending.
    parts: Option<Parts>,
    until: Instant,
}

struct Parts {
    under_way: UnderWay,
    seat: Arc<Seat>,
    /// The branches, by the name of their database and their label.
    slots: Vec<((String, String), Box<dyn Slot>)>,
    is_shared: bool,
}

/// The progress of a successful commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Committed {
    /// All databases have committed.
    Everywhere,
    /// The commit is decided, but some databases are unreachable. This or another process commits
    /// their branches when they are available again.
    BeingFinished,
}

impl Transaction {
    pub(crate) fn new(under_way: UnderWay, seat: Arc<Seat>, time: Duration) -> Transaction {
        let parts = Some(Parts { under_way, seat, slots: Vec::new(), is_shared: false });
        Transaction { parts, until: Instant::now() + time }
    }

    fn parts(&mut self) -> &mut Parts {
        self.parts.as_mut().expect("it has them until it ends")
    }

    /// The transaction id, as `quorate tx list` shows it.
    #[must_use]
    pub fn id(&self) -> String {
        self.parts.as_ref().map(|parts| show_id(parts.under_way.id)).unwrap_or_default()
    }

    /// The connection of this transaction to a database. The first call begins a branch there, and
    /// later calls continue it.
    ///
    /// # Errors
    /// If the database rejects the branch, or is unreachable.
    pub async fn on<R: Resource>(&mut self, resource: &R) -> Result<&mut R::Work, Error> {
        self.branch(resource, "").await
    }

    /// Like [`Transaction::on`], but each label has its own branch and connection. Branches in one
    /// database do not share locks: two that change the same row block each other.
    ///
    /// # Errors
    /// If the database rejects the branch, or is unreachable.
    pub async fn branch<R: Resource>(
        &mut self,
        resource: &R,
        label: &str,
    ) -> Result<&mut R::Work, Error> {
        let time = self.until.saturating_duration_since(Instant::now());
        let parts = self.parts();
        let database = || resource.name().to_owned();
        let fail = |failure| Error::Database { database: database(), failure };
        let known =
            parts.slots.iter().position(|(key, _)| key.0 == resource.name() && key.1 == label);
        parts.is_shared |= R::IS_LENT && known.is_some();
        let at = match known {
            Some(at) => at,
            None => {
                let under_way = &parts.under_way;
                under_way.shared.remember(resource);
                let (domain, id, branch) = (parts.seat.domain, under_way.id, parts.slots.len());
                let name = BranchName { domain, id, branch, holder: 0 };
                let held = Held::begin(resource.clone(), name, time).await.map_err(fail)?;
                parts.slots.push(((database(), label.to_owned()), Box::new(held)));
                branch
            }
        };
        let work = parts.slots[at].1.work().downcast_mut::<Option<R::Work>>();
        let another = || Failure::Refused("another database has this name".to_owned());
        let lost = || Failure::Refused("its connection was lost".to_owned());
        work.ok_or_else(|| fail(another()))?.as_mut().ok_or_else(|| fail(lost()))
    }

    /// Commits the transaction in all databases, or in none.
    ///
    /// If the future is dropped, the transaction still runs to a commit or an abort.
    ///
    /// # Errors
    /// [`Error::Aborted`] if it was rolled back, [`Error::BranchEnded`] if the program has ended a
    /// branch itself, and [`Error::Unknown`] if the outcome is not known yet.
    pub async fn commit(mut self) -> Result<Committed, Error> {
        self.end(Fact::Commit).await
    }

    /// Rolls the transaction back, and waits until its locks are released.
    pub async fn roll_back(mut self) {
        let _ = self.end(Fact::GiveUp).await;
    }

    async fn end(&mut self, wish: Fact) -> Result<Committed, Error> {
        let (answer, mut told) = oneshot::channel();
        let id = self.id();
        let Some(drive) = self.take_apart(Some(answer)) else { return Err(Error::Unknown { id }) };
        // If a database is unreachable, the result arrives before `work` completes, and `work`
        // continues in the background.
        let mut work = Continued::new(drive.run(wish));
        let told = tokio::select! {
            biased;
            told = &mut told => told,
            () = &mut work => told.await,
        };
        told.unwrap_or(Err(Error::Unknown { id }))
    }

    fn take_apart(
        &mut self,
        answer: Option<oneshot::Sender<Result<Committed, Error>>>,
    ) -> Option<Drive> {
        let Parts { under_way, seat, slots, is_shared } = self.parts.take()?;
        let slots = slots.into_iter().map(|(_, slot)| Some(slot)).collect();
        let time = self.until.saturating_duration_since(Instant::now());
        Some(Drive { under_way, seat, slots, is_shared, time, answer })
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if let Some(drive) = self.take_apart(None).filter(|drive| !drive.slots.is_empty()) {
            drop(Continued::new(drive.run(Fact::GiveUp)));
        }
    }
}

impl fmt::Debug for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction").field("id", &self.id()).finish_non_exhaustive()
    }
}
