//! Locks that interoperate with Java and Python programs, and that report when they may be lost.

use crate::recipe::contender::children_or_empty;
use crate::recipe::guard::AcquireAttempt;
use crate::{Acl, Bytes, Client, Contender, Error, LockGuard, NamingScheme};
use client_core::{LockAttempt, LockMode, LockQueueEntry};
use std::time::Duration;

/// A distributed lock at a znode path. Clients acquire it in the order of their requests.
///
/// ```no_run
/// use quorate_client::{Client, Error, Transaction};
///
/// # async fn run(client: Client) -> Result<(), Error> {
/// let lock = client.lock("/locks/report");
/// let guard = lock.take().await?;
/// tokio::select! {
///     () = write_report(guard.token()) => {}
///     loss = guard.lost() => return Err(loss),
/// }
/// // Applied only if the lock is still held.
/// guard.write(Transaction::new().set("/report", "done", None)).await?;
/// guard.release().await?;
/// # Ok(())
/// # }
/// # async fn write_report(_: i64) {}
/// ```
///
/// # Guarantees
/// - Two guards of one lock are never held at the same time, provided that each holder stops when
///   its guard is lost. **A holder that does not detect the loss in time can still act**, because a
///   paused process cannot check the clock. For actions that must never happen twice, use
///   [`LockGuard::write`], or a store that checks [`LockGuard::token`].
/// - A guard is reported as lost before the servers can grant the lock to another client. The
///   client detects the loss by its own clock, even without a connection. That clock includes time
///   during which the machine was suspended.
/// - Waiters do not poll, and a release wakes only the next waiter. A cancelled wait leaves no
///   znode behind.
///
/// # Re-entering
/// A second [`Lock::take`] waits for the first, even in the same task. To enter a lock again, clone
/// its guard. The lock is released with the last clone.
///
/// ```no_run
/// use quorate_client::{Error, Lock, LockGuard, Transaction};
///
/// async fn publish(lock: &Lock, held: Option<&LockGuard>) -> Result<(), Error> {
///     let guard = match held {
///         Some(guard) => guard.clone(),
///         None => lock.take().await?,
///     };
///     guard.write(Transaction::new().set("/report", "done", None)).await?;
///     guard.release().await
/// }
/// ```
///
/// # Cost
/// With Quorate's servers, a handover takes the same time however many contenders wait. The readers
/// of a read-write lock list the whole queue at each handover instead. So do Curator, kazoo, and
/// any client of a ZooKeeper server.
#[derive(Clone, Debug)]
pub struct Lock {
    client: Client,
    path: String,
    /// The only library that must see this lock; `None` for all.
    layout: Option<NamingScheme>,
    mode: LockMode,
    owner: Bytes,
    acl: Vec<Acl>,
}

/// Locks.
impl Client {
    /// The exclusive lock at this path. The znode and its parents are created on demand.
    #[must_use]
    pub fn lock(&self, path: &str) -> Lock {
        self.lock_with_mode(path, LockMode::Lock)
    }

    /// The read side of a read-write lock, which admits many readers or one writer.
    #[must_use]
    pub fn read_lock(&self, path: &str) -> Lock {
        self.lock_with_mode(path, LockMode::Read)
    }

    /// The write side of [`Client::read_lock`].
    #[must_use]
    pub fn write_lock(&self, path: &str) -> Lock {
        self.lock_with_mode(path, LockMode::Write)
    }

    /// A leader election: the holder of this lock is the leader. Compatible with Curator's
    /// `LeaderLatch` and `LeaderSelector`, and with kazoo's `Election`.
    #[must_use]
    pub fn leadership(&self, path: &str) -> Lock {
        self.lock_with_mode(path, LockMode::Lead)
    }

    fn lock_with_mode(&self, path: &str, mode: LockMode) -> Lock {
        Lock {
            client: self.clone(),
            path: path.to_owned(),
            layout: None,
            mode,
            owner: Bytes::new(),
            acl: Acl::open(),
        }
    }
}

impl Lock {
    /// Creates one znode instead of three, named as the given library names it. **Programs that use
    /// the other library then ignore this holder.** By default, both Curator and kazoo wait for it.
    #[must_use]
    pub fn layout(self, scheme: NamingScheme) -> Lock {
        Lock { layout: Some(scheme), ..self }
    }

    /// Sets the data of this client's znode. Other clients see the data when they list the
    /// contenders, and can identify this client by it.
    #[must_use]
    pub fn owner(self, owner: impl Into<Bytes>) -> Lock {
        Lock { owner: owner.into(), ..self }
    }

    /// Sets the ACL of the znodes that are created.
    #[must_use]
    pub fn acl(self, acl: Vec<Acl>) -> Lock {
        Lock { acl, ..self }
    }

    /// Waits until the lock is acquired. Dropping the future leaves the queue.
    ///
    /// # Errors
    /// The session has ended, an ACL denies the operation, or another client deleted the lock's
    /// znodes.
    pub async fn take(&self) -> Result<LockGuard, Error> {
        self.start_acquisition()?.wait_for_guard(true).await?.ok_or(Error::Closed)
    }

    /// Acquires the lock if it is free, without waiting for other clients.
    ///
    /// # Errors
    /// The errors of [`Lock::take`].
    pub async fn try_take(&self) -> Result<Option<LockGuard>, Error> {
        self.start_acquisition()?.wait_for_guard(false).await
    }

    /// Like [`Lock::take`], but returns `None` after the timeout.
    ///
    /// # Errors
    /// The errors of [`Lock::take`].
    pub async fn take_within(&self, time: Duration) -> Result<Option<LockGuard>, Error> {
        tokio::time::timeout(time, self.take()).await.ok().transpose()
    }

    /// Runs `work` while holding the lock. If the lock is lost, the work is dropped at its next
    /// `await`.
    ///
    /// # Errors
    /// The errors of [`Lock::take`], and the reason why the lock was lost.
    pub async fn hold<T>(&self, work: impl AsyncFnOnce(&LockGuard) -> T) -> Result<T, Error> {
        let guard = self.take().await?;
        let done = tokio::select! {
            biased;
            loss = guard.lost() => return Err(loss),
            done = work(&guard) => done,
        };
        guard.release().await?;
        Ok(done)
    }

    /// The holders of the lock, followed by the waiters in queue order.
    ///
    /// # Errors
    /// The errors of [`Client::children`] and [`Client::get`], except that a missing znode is not
    /// an error.
    pub async fn contenders(&self) -> Result<Vec<Contender>, Error> {
        let entry = self.queue_entry(0);
        let names = entry.sorted(children_or_empty(&self.client, &self.path).await?);
        let paths = names.iter().map(|name| entry.child(name)).collect();
        Contender::read(&self.client, paths, LockQueueEntry::holders(&names)).await
    }

    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    fn queue_entry(&self, random: u128) -> LockQueueEntry {
        match self.layout {
            Some(scheme) => LockQueueEntry::new(&self.path, scheme, self.mode, random),
            None => LockQueueEntry::for_all_libraries(&self.path, self.mode, random),
        }
    }

    fn start_acquisition(&self) -> Result<AcquireAttempt, Error> {
        let random = u128::from_le_bytes(crate::builder::random_bytes()?);
        let place =
            LockAttempt::new(self.queue_entry(random), self.owner.clone(), self.acl.clone());
        AcquireAttempt::start(&self.client, place)
    }
}
