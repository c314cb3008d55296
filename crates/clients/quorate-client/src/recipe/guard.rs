//! Acquiring and holding a resource. Locks and semaphore leases share this code.

use crate::clock;
use crate::handle::Handle;
use crate::recipe::Run;
use crate::{Client, Error, OpResult, Transaction};
use client_core::{ANY_VERSION, News, Op, Recipe};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A held lock, or held leases of a semaphore. Clones of the guard share the lock or leases, which
/// are released when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Guard {
    turn: Arc<Turn>,
    paths: Vec<String>,
    token: i64,
}

/// An attempt to acquire or hold a resource. Dropping it cancels the wait or releases the resource.
#[derive(Debug)]
pub(super) struct Turn {
    run: Run,
    news: watch::Receiver<Option<News>>,
}

impl Turn {
    /// Starts the attempt.
    pub(super) fn enter(client: &Client, recipe: impl Recipe + 'static) -> Result<Turn, Error> {
        let (run, news) = Run::watched(client.handle(), recipe)?;
        Ok(Turn { run, news })
    }

    /// Waits for the guard. Returns `None` if other contenders are ahead and `waits` is false.
    pub(super) async fn guard(mut self, waits: bool) -> Result<Option<Guard>, Error> {
        Ok(match self.settled(waits).await? {
            Some(News::Held { path, token }) => Some(Guard::new(self, vec![path], token)),
            Some(News::HeldAll { paths, token }) => Some(Guard::new(self, paths, token)),
            _ => None,
        })
    }

    /// Waits for the update that reports the outcome of the attempt, and returns that update. If
    /// `waits` is false, also returns on `News::Waiting`.
    #[allow(clippy::wildcard_enum_match_arm)] // each recipe has its own updates
    pub(super) async fn settled(&mut self, waits: bool) -> Result<Option<News>, Error> {
        let is_settled = |news: &Option<News>| match news {
            Some(News::Waiting { .. }) => !waits,
            Some(_) => true,
            None => false,
        };
        let news = match self.news.wait_for(is_settled).await {
            Ok(news) => news.clone(),
            Err(_) => return Err(self.run.handle.shared.final_error()),
        };
        match news {
            Some(News::Lost(loss) | News::Failed(loss)) => Err(loss.into()),
            Some(News::Stuck(error)) => Err(error.into()),
            news => Ok(news),
        }
    }
}

impl Guard {
    pub(super) fn new(turn: Turn, paths: Vec<String>, token: i64) -> Guard {
        Guard { turn: Arc::new(turn), paths, token }
    }

    /// The fencing token, which is greater than that of every previous holder of this lock. To
    /// protect a store from a former holder that was paused, have the store remember the greatest
    /// token it has seen and reject smaller ones.
    ///
    /// Concurrent holders of one semaphore's leases have different tokens.
    #[must_use]
    pub fn token(&self) -> i64 {
        self.token
    }

    /// The path of this guard's znode. The lock is held while it exists.
    #[must_use]
    pub fn path(&self) -> &str {
        &self.paths[0]
    }

    /// The paths of all of this guard's znodes, one per lease.
    #[must_use]
    pub fn paths(&self) -> &[String] {
        &self.paths
    }

    /// Whether the lock is certainly held at this moment.
    #[must_use]
    pub fn is_held(&self) -> bool {
        is_held(&self.turn.news.borrow()) && clock::now() < self.handle().shared.certain_until()
    }

    /// How much longer the session is certain to last, even if no server responds again. If your
    /// work needs time to shut down, begin the shutdown while at least that much time remains.
    #[must_use]
    pub fn certain_for(&self) -> Duration {
        self.handle().shared.certain_until().since(clock::now())
    }

    /// Waits until another client may hold the lock, and returns the reason. A lost guard never
    /// becomes valid again; acquire the lock anew.
    pub async fn lost(&self) -> Error {
        let mut news = self.turn.news.clone();
        // If the task has ended, no more updates follow, and the session has ended.
        let _ = news.wait_for(|news| !is_held(news)).await;
        self.loss().unwrap_or_else(|| self.handle().shared.final_error())
    }

    /// Why the lock is no longer held.
    #[allow(clippy::wildcard_enum_match_arm)] // other updates are not losses
    pub(super) fn loss(&self) -> Option<Error> {
        match &*self.turn.news.borrow() {
            Some(News::Lost(loss) | News::Failed(loss)) => Some(loss.clone().into()),
            Some(News::Stuck(error)) => Some(error.clone().into()),
            _ => None,
        }
    }

    /// Applies a transaction only if the lock is still held, and otherwise fails with
    /// [`Error::LockDeleted`]. The servers check the lock atomically with the transaction, so the
    /// check holds even if this process is paused.
    ///
    /// # Errors
    /// The errors of [`Client::multi`].
    pub async fn write(&self, transaction: Transaction) -> Result<Vec<OpResult>, Error> {
        write(self.handle(), self.paths.iter(), transaction).await
    }

    /// Releases the lock, and waits until the release is complete. Dropping the guard releases it
    /// without waiting. The lock stays held while other clones exist.
    ///
    /// # Errors
    /// [`Error::NoAuth`] if the parent's ACL does not let this client delete its znode. The lock
    /// then stays held until the session ends.
    pub async fn release(self) -> Result<(), Error> {
        self.give_back().await
    }

    /// Starts the release immediately. The returned future waits until it is complete.
    pub(super) fn give_back(self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        let mut news = self.turn.news.clone();
        let is_last = Arc::strong_count(&self.turn) == 1;
        drop(self);
        async move {
            if !is_last {
                return Ok(());
            }
            let is_over =
                |news: &Option<News>| !is_held(news) && !matches!(news, Some(News::Lost(_)));
            match news.wait_for(is_over).await.ok().and_then(|news| news.clone()) {
                Some(News::Stuck(error)) => Err(error.into()),
                _ => Ok(()),
            }
        }
    }

    /// A receiver of the recipe's latest update.
    pub(super) fn news(&self) -> watch::Receiver<Option<News>> {
        self.turn.news.clone()
    }

    pub(super) fn handle(&self) -> &Handle {
        &self.turn.run.handle
    }
}

/// Applies a transaction if all these znodes exist.
pub(super) async fn write(
    handle: &Handle,
    paths: impl Iterator<Item = &String>,
    transaction: Transaction,
) -> Result<Vec<OpResult>, Error> {
    let check = |path: &String| Op::Check { path: path.clone(), version: ANY_VERSION };
    let mut ops: Vec<Op> = paths.map(check).collect();
    let checks = ops.len();
    ops.extend(transaction.ops);
    match Client::new(handle.clone()).multi(Transaction { ops }).await {
        Ok(results) => Ok(results.into_iter().skip(checks).collect()),
        Err(Error::Transaction { index, .. }) if index < checks => Err(Error::LockDeleted),
        Err(Error::Transaction { index, error }) => {
            Err(Error::Transaction { index: index - checks, error })
        }
        Err(error) => Err(error),
    }
}

pub(super) fn is_held(news: &Option<News>) -> bool {
    matches!(news, Some(News::Held { .. } | News::HeldAll { .. } | News::Taken { .. }))
}
