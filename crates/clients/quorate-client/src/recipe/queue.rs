//! Queues: work for many processes, each item for one of them.

use crate::recipe::guard::{Guard, Turn, is_held};
use crate::recipe::{Run, finish};
use crate::{Acl, Bytes, Client, Error, Layout, OpResult, Transaction};
use client_core::{Confirmation, News};
use std::sync::Arc;
use std::time::Duration;

/// A queue of items, which any process puts in and any process takes out.
///
/// ```no_run
/// # async fn run(client: quorate_client::Client) -> Result<(), quorate_client::Error> {
/// let jobs = client.queue("/jobs");
/// jobs.put("resize 17.png").await?;
///
/// // Elsewhere:
/// let job = jobs.take().await?;
/// resize(job.data()).await;
/// job.confirm().await?;
/// # Ok(())
/// # }
/// # async fn resize(_: &[u8]) {}
/// ```
///
/// # What it promises
/// - An item that was taken and not confirmed comes back to the others: when its [`Taken`] is dropped,
///   or when the session of the taker is over.
/// - An item is put once, also when the reply is lost, and confirmed by one taker only. **It may be
///   worked on twice**: when a taker dies, nobody knows how far it came.
/// - Items come in the order in which they were put, those of lower priority first. Takers do not wait
///   for each other, so several of them may begin with neighbours in another order.
///
/// Keep the value and clone it: what it knows of the queue need not be read again for each item.
#[derive(Clone, Debug)]
pub struct Queue {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    client: Client,
    path: String,
    taken: Option<String>,
    queue: client_core::Queue,
}

/// An item that was taken. It goes back to the queue with this value, unless it is confirmed.
#[derive(Debug)]
pub struct Taken {
    guard: Guard,
    items: Vec<Bytes>,
    confirmation: Confirmation,
}

/// Queues.
impl Client {
    /// The queue of a node. The node and those above it are created when they are needed.
    #[must_use]
    pub fn queue(&self, path: &str) -> Queue {
        Queue::new(self, path, None, Layout::default(), Acl::open())
    }
}

impl Queue {
    fn new(
        client: &Client,
        path: &str,
        taken: Option<String>,
        layout: Layout,
        acl: Vec<Acl>,
    ) -> Queue {
        let (items, locks) = match (layout, taken.clone()) {
            (_, Some(taken)) => (path.to_owned(), taken),
            (Layout::Curator, None) => (path.to_owned(), format!("{path}-taken")),
            (Layout::Kazoo, None) => (format!("{path}/entries"), format!("{path}/taken")),
        };
        let queue = client_core::Queue::new(&items, &locks, layout, acl);
        let (client, path) = (client.clone(), path.to_owned());
        Queue { inner: Arc::new(Inner { client, path, taken, queue }) }
    }

    /// Uses the names and the data of this library, so that programs with it take part. The default is
    /// Curator's `DistributedQueue`; the other one is kazoo's `LockingQueue`.
    #[must_use]
    pub fn layout(self, layout: Layout) -> Queue {
        let Inner { client, path, taken, queue } = &*self.inner;
        Queue::new(client, path, taken.clone(), layout, queue.acl.clone())
    }

    /// The folder that says which items are taken. All takers must name the same one: it is what
    /// Curator calls `lockPath`. The default is the path with `-taken`, and for kazoo's
    /// `LockingQueue` its own folder. With a folder of its own, kazoo's layout fits its plain `Queue`.
    #[must_use]
    pub fn taken_at(self, path: &str) -> Queue {
        let Inner { client, path: items, queue, .. } = &*self.inner;
        Queue::new(client, items, Some(path.to_owned()), queue.layout, queue.acl.clone())
    }

    /// The access list of the nodes that are created.
    #[must_use]
    pub fn acl(self, acl: Vec<Acl>) -> Queue {
        let Inner { client, path, taken, queue } = &*self.inner;
        Queue::new(client, path, taken.clone(), queue.layout, acl)
    }

    /// Puts an item into the queue. If the future is dropped, the item may be there or not.
    ///
    /// # Errors
    /// The session is over, the access lists forbid it, or the item is too large for a node.
    pub async fn put(&self, data: impl Into<Bytes>) -> Result<(), Error> {
        self.put_as(data.into(), None).await
    }

    /// Puts an item into the queue that comes before all with a greater number. kazoo allows 0 to 999,
    /// and its default is 100. In a queue of Curator either all items have a priority or none.
    ///
    /// # Errors
    /// Those of [`Queue::put`], and [`Error::InvalidArgument`].
    pub async fn put_with_priority(
        &self,
        data: impl Into<Bytes>,
        priority: i32,
    ) -> Result<(), Error> {
        if self.inner.queue.layout == Layout::Kazoo && !(0..1000).contains(&priority) {
            return Err(Error::InvalidArgument("a kazoo priority must be between 0 and 999"));
        }
        self.put_as(data.into(), Some(priority)).await
    }

    async fn put_as(&self, data: Bytes, priority: Option<i32>) -> Result<(), Error> {
        let random = u128::from_le_bytes(crate::builder::random()?);
        let recipe = self.inner.queue.clone().put(data, priority, random);
        finish(&self.inner.client, recipe).await.map(drop)
    }

    /// Waits for an item. Dropping the future gives up.
    ///
    /// # Errors
    /// The session is over, the access lists forbid it, or an item has data that this layout does not
    /// have ([`Error::Unfit`]): that one stays in the queue.
    pub async fn take(&self) -> Result<Taken, Error> {
        self.enter(true).await?.ok_or(Error::Closed)
    }

    /// Takes an item if there is one that nobody has.
    ///
    /// # Errors
    /// Those of [`Queue::take`].
    pub async fn try_take(&self) -> Result<Option<Taken>, Error> {
        self.enter(false).await
    }

    /// Waits for an item for some time at most; `None` if that was not enough.
    ///
    /// # Errors
    /// Those of [`Queue::take`].
    pub async fn take_within(&self, time: Duration) -> Result<Option<Taken>, Error> {
        match tokio::time::timeout(time, self.take()).await {
            Ok(taken) => taken.map(Some),
            Err(_) => Ok(None),
        }
    }

    async fn enter(&self, waits: bool) -> Result<Option<Taken>, Error> {
        let random = u128::from_le_bytes(crate::builder::random()?);
        let confirmation = Confirmation::default();
        let recipe = self.inner.queue.clone().take(confirmation.clone(), random);
        let mut turn = Turn::enter(&self.inner.client, recipe)?;
        let Some(News::Taken { lock, items, token }) = turn.settled(waits).await? else {
            return Ok(None);
        };
        let guard = Guard::new(turn, vec![lock], token);
        Ok(Some(Taken { guard, items, confirmation }))
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        if !self.queue.is_clean() {
            // Without a session nothing is left.
            let _ = Run::begin(self.client.handle(), self.queue.clone().clean(), drop);
        }
    }
}

impl Taken {
    /// The data of the item.
    #[must_use]
    pub fn data(&self) -> &Bytes {
        static NONE: Bytes = Bytes::new();
        self.items.first().unwrap_or(&NONE)
    }

    /// The data of all items, if they were put together, as Curator's `putMulti` does. They are
    /// confirmed together.
    #[must_use]
    pub fn all(&self) -> &[Bytes] {
        &self.items
    }

    /// The fencing token: greater than that of everyone who has had this item before.
    #[must_use]
    pub fn token(&self) -> i64 {
        self.guard.token()
    }

    /// Waits until the item may belong to somebody else, and says why.
    pub async fn lost(&self) -> Error {
        self.guard.lost().await
    }

    /// Does all operations of a transaction if the item is still held, and none otherwise: then the
    /// error is [`Error::LockDeleted`].
    ///
    /// # Errors
    /// Those of [`Client::multi`].
    pub async fn write(&self, transaction: Transaction) -> Result<Vec<OpResult>, Error> {
        self.guard.write(transaction).await
    }

    /// The item is done: deletes it for good. That goes on if the future is dropped.
    ///
    /// # Errors
    /// [`Error::LockDeleted`] if this one did not hold the item any more, and
    /// [`Error::OutcomeUnknown`] if the session has ended meanwhile. The item may come again then.
    pub async fn confirm(self) -> Result<(), Error> {
        let mut news = self.guard.news();
        self.confirmation.confirm();
        drop(self.guard);
        let is_last = |news: &Option<News>| !is_held(news) && !matches!(news, Some(News::Lost(_)));
        let last = news.wait_for(is_last).await.ok().and_then(|news| news.clone());
        match last {
            Some(News::Done) => Ok(()),
            Some(News::Failed(loss)) => Err(loss.into()),
            Some(News::Stuck(error)) => Err(error.into()),
            _ => Err(Error::OutcomeUnknown),
        }
    }

    /// Gives the item back to the queue, and waits until that is done. Dropping it does the same without
    /// waiting.
    ///
    /// # Errors
    /// [`Error::NoAuth`] if the access list does not allow it: then the item comes back when the
    /// session ends.
    pub async fn give_back(self) -> Result<(), Error> {
        self.guard.release().await
    }
}
