//! Semaphores: locks that so many hold together, with those of Java and Python programs.

use crate::recipe::contender::names;
use crate::recipe::guard::Turn;
use crate::{Acl, Bytes, Client, Contender, Error, Guard, Layout};
use client_core::LEASES_MAX;
use std::time::Duration;

/// A semaphore: so many leases, which processes on any machine share.
///
/// ```no_run
/// # async fn run(client: quorate_client::Client) -> Result<(), quorate_client::Error> {
/// // At most 3 jobs at the printer, whatever machine they run on.
/// let printer = client.semaphore("/printer", 3).owner("host-7");
/// let lease = printer.take().await?;
/// tokio::select! {
///     () = print() => {}
///     loss = lease.lost() => return Err(loss),
/// }
/// lease.release().await?;
/// # Ok(())
/// # }
/// # async fn print() {}
/// ```
///
/// # What it promises
/// - There are never more leases than the semaphore has, if each holder stops when its guard is lost,
///   **and if all programs name the same size**. With kazoo's names another size is refused, as the
///   node remembers it. With Curator's names nobody checks it.
/// - Leases are given in the order in which they were asked for. Waiting costs nothing, and only the
///   next one is woken.
/// - A wait that is dropped leaves nothing behind.
#[derive(Clone, Debug)]
pub struct Semaphore {
    client: Client,
    settings: client_core::Semaphore,
}

impl Client {
    /// The semaphore of a node, with so many leases. The node and those above it are created when
    /// they are needed.
    #[must_use]
    pub fn semaphore(&self, path: &str, size: u32) -> Semaphore {
        let settings = client_core::Semaphore {
            path: path.to_owned(),
            layout: Layout::default(),
            size,
            count: 1,
            data: Bytes::new(),
            acl: Acl::open(),
            random: 0,
        };
        Semaphore { client: self.clone(), settings }
    }
}

impl Semaphore {
    /// Uses the names that this library gives its nodes, so that programs with it take part. The
    /// default is Curator.
    #[must_use]
    pub fn layout(mut self, layout: Layout) -> Semaphore {
        self.settings.layout = layout;
        self
    }

    /// Says who this is, for those who ask who holds the leases.
    #[must_use]
    pub fn owner(mut self, owner: impl Into<Bytes>) -> Semaphore {
        self.settings.data = owner.into();
        self
    }

    /// The access list of the nodes that are created.
    #[must_use]
    pub fn acl(mut self, acl: Vec<Acl>) -> Semaphore {
        self.settings.acl = acl;
        self
    }

    /// Waits for a lease. Dropping the future gives up the place in the line.
    ///
    /// # Errors
    /// The session is over, the access lists forbid it, somebody deletes the nodes of the semaphore,
    /// or it has another size ([`Error::Unfit`]).
    pub async fn take(&self) -> Result<Guard, Error> {
        self.take_many(1).await
    }

    /// Waits for so many leases, and gets all together. One guard stands for them.
    ///
    /// # Errors
    /// Those of [`Semaphore::take`], and [`Error::InvalidArgument`] if there can never be as many.
    pub async fn take_many(&self, count: u32) -> Result<Guard, Error> {
        self.enter(count)?.guard(true).await?.ok_or(Error::Closed)
    }

    /// Takes a lease if one is free and nobody comes first.
    ///
    /// # Errors
    /// Those of [`Semaphore::take`].
    pub async fn try_take(&self) -> Result<Option<Guard>, Error> {
        self.enter(1)?.guard(false).await
    }

    /// Waits for a lease for some time at most; `None` if that was not enough.
    ///
    /// # Errors
    /// Those of [`Semaphore::take`].
    pub async fn take_within(&self, time: Duration) -> Result<Option<Guard>, Error> {
        match tokio::time::timeout(time, self.take()).await {
            Ok(taken) => taken.map(Some),
            Err(_) => Ok(None),
        }
    }

    /// Who holds leases, and behind them who waits, in their order. Someone who holds several is there
    /// several times.
    ///
    /// # Errors
    /// Those of [`Client::children`] and [`Client::get`], except that a node may be missing.
    pub async fn contenders(&self) -> Result<Vec<Contender>, Error> {
        let folder = self.settings.leases();
        let leases = names(&self.client, &folder).await?;
        let leases: Vec<_> = leases.iter().map(|name| format!("{folder}/{name}")).collect();
        let held = leases.len();
        let mut contenders = Contender::read(&self.client, leases, held).await?;
        contenders.sort_by_key(|contender| contender.token);
        // A program with Curator creates its lease before it may hold it.
        for contender in contenders.iter_mut().skip(self.settings.size as usize) {
            contender.holds = false;
        }
        let line = self.settings.line();
        let waiting = line.sorted(names(&self.client, line.folder()).await?);
        let waiting = waiting.iter().map(|name| line.child(name)).collect();
        contenders.extend(Contender::read(&self.client, waiting, 0).await?);
        Ok(contenders)
    }

    fn enter(&self, count: u32) -> Result<Turn, Error> {
        if count == 0 || count > self.settings.size.min(LEASES_MAX) {
            return Err(Error::InvalidArgument(
                "the number of leases must be between 1 and 1000, and at most the semaphore's size",
            ));
        }
        let random = u128::from_le_bytes(crate::builder::random()?);
        let settings = client_core::Semaphore { count, random, ..self.settings.clone() };
        Turn::enter(&self.client, settings.recipe())
    }
}
