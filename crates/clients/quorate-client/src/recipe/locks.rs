//! Several locks at once, all or none.

use crate::recipe::guard::{self, Guard};
use crate::{Error, Lock, OpResult, Transaction};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

/// Several locks that are taken together.
///
/// ```no_run
/// # use quorate_client::{Client, Error, Locks, Transaction};
/// # async fn run(client: Client) -> Result<(), Error> {
/// let accounts = Locks::new([client.lock("/accounts/7"), client.lock("/accounts/3")])?;
/// let guards = accounts.take().await?;
/// // Done only if both locks are still held.
/// let move_money = Transaction::new().set("/balance/7", "10", None).set("/balance/3", "90", None);
/// guards.write(move_money).await?;
/// guards.release().await?;
/// # Ok(())
/// # }
/// ```
///
/// # What it promises
/// - All locks are held or none. A wait that is dropped or fails gives back those that it had.
/// - Programs that take their locks this way never wait for each other in a circle, in whatever order
///   they name them: the locks are taken in the order of their paths. A program that holds one lock
///   while it takes another by itself must keep to that order too, in any language.
#[derive(Clone, Debug)]
pub struct Locks {
    /// In the order of their paths, each with its position in the caller's order.
    sorted: Vec<(usize, Lock)>,
}

/// Several locks that are held. They are given back with this value, except those of which there are
/// clones.
#[derive(Clone, Debug)]
pub struct Guards {
    /// In the order in which the caller has named the locks.
    guards: Vec<Guard>,
}

impl Locks {
    /// These locks of one client.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if there are none, if two of them have the same path and so would
    /// wait for each other, or if they belong to different sessions.
    pub fn new(locks: impl IntoIterator<Item = Lock>) -> Result<Locks, Error> {
        let mut sorted: Vec<(usize, Lock)> = locks.into_iter().enumerate().collect();
        sorted.sort_by(|(_, one), (_, other)| one.path().cmp(other.path()));
        let Some((_, first)) = sorted.first() else {
            return Err(Error::InvalidArgument("no locks were given"));
        };
        let session = &first.client().handle().shared;
        if !sorted.iter().all(|(_, lock)| Arc::ptr_eq(session, &lock.client().handle().shared)) {
            return Err(Error::InvalidArgument("the locks belong to different sessions"));
        }
        if sorted.is_sorted_by(|(_, one), (_, other)| one.path() < other.path()) {
            Ok(Locks { sorted })
        } else {
            Err(Error::InvalidArgument("the same lock was given twice"))
        }
    }

    /// Waits until all locks are held. Dropping the future gives up all of them.
    ///
    /// # Errors
    /// Those of [`Lock::take`]. Then none is held. A lock that is lost while the others are waited for
    /// is an error too.
    pub async fn take(&self) -> Result<Guards, Error> {
        let mut guards = Guards { guards: Vec::new() };
        for (_, lock) in &self.sorted {
            let guard = match guards.guards.is_empty() {
                true => lock.take().await?,
                false => tokio::select! {
                    biased;
                    loss = guards.lost() => return Err(loss),
                    guard = lock.take() => guard?,
                },
            };
            guards.guards.push(guard);
        }
        Ok(self.in_callers_order(guards))
    }

    /// Takes all locks if nobody else has any of them.
    ///
    /// # Errors
    /// Those of [`Lock::take`].
    pub async fn try_take(&self) -> Result<Option<Guards>, Error> {
        let mut guards = Guards { guards: Vec::new() };
        for (_, lock) in &self.sorted {
            match lock.try_take().await? {
                Some(guard) => guards.guards.push(guard),
                None => return Ok(None),
            }
        }
        Ok(Some(self.in_callers_order(guards)))
    }

    /// Waits for all locks for some time at most; `None` if that was not enough.
    ///
    /// # Errors
    /// Those of [`Locks::take`].
    pub async fn take_within(&self, time: Duration) -> Result<Option<Guards>, Error> {
        match tokio::time::timeout(time, self.take()).await {
            Ok(taken) => taken.map(Some),
            Err(_) => Ok(None),
        }
    }

    fn in_callers_order(&self, taken: Guards) -> Guards {
        let positions = self.sorted.iter().map(|(position, _)| *position);
        let mut guards: Vec<_> = positions.zip(taken.guards).collect();
        guards.sort_by_key(|(position, _)| *position);
        Guards { guards: guards.into_iter().map(|(_, guard)| guard).collect() }
    }
}

impl Guards {
    /// The guard of each lock, in the order in which the locks were named. Each has a token of its
    /// own: a store that compares tokens needs that of the lock which guards it.
    #[must_use]
    pub fn each(&self) -> &[Guard] {
        &self.guards
    }

    /// Whether all locks are certainly held at this moment.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.guards.iter().all(Guard::is_held)
    }

    /// Waits until any of the locks may be held by somebody else, and says why.
    pub async fn lost(&self) -> Error {
        let mut losses: Vec<Pin<Box<dyn Future<Output = Error> + Send + '_>>> = Vec::new();
        for guard in &self.guards {
            losses.push(Box::pin(guard.lost()));
        }
        poll_fn(|context| {
            let mut polls = losses.iter_mut().map(|loss| loss.as_mut().poll(context));
            polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await
    }

    /// Does all operations of a transaction if all locks are still held, and none otherwise: then the
    /// error is [`Error::LockDeleted`].
    ///
    /// # Errors
    /// Those of [`Client::multi`](crate::Client::multi).
    pub async fn write(&self, transaction: Transaction) -> Result<Vec<OpResult>, Error> {
        let paths = self.guards.iter().flat_map(Guard::paths);
        guard::write(self.guards[0].handle(), paths, transaction).await
    }

    /// Gives all locks back at once, and waits until that is done.
    ///
    /// # Errors
    /// Those of [`Guard::release`], of the first lock that has one.
    pub async fn release(self) -> Result<(), Error> {
        let mut outcome = Ok(());
        let ends: Vec<_> = self.guards.into_iter().map(Guard::give_back).collect();
        for end in ends {
            outcome = outcome.and(end.await);
        }
        outcome
    }
}
