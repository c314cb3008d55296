//! Counters that many processes add to.

use crate::recipe::Listener;
use crate::recipe::value::SharedValue;
use crate::{Acl, Bytes, Client, Error, Layout};
use client_core::{Loss, News};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// A number that any process adds to.
///
/// ```no_run
/// # async fn run(client: quorate_client::Client) -> Result<(), quorate_client::Error> {
/// let orders = client.counter("/orders");
/// let number = orders.add(1).await?;
/// println!("order {number} of {}", orders.get().await?);
/// # Ok(())
/// # }
/// ```
///
/// Each increment counts once, also when the reply is lost. What many tasks add at the same time goes into
/// one write, so keep the counter and clone it.
#[derive(Clone, Debug)]
pub struct Counter {
    value: SharedValue,
    format: Format,
    pending: Arc<Mutex<Pending>>,
}

/// How the number is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    /// 8 bytes, as Curator's `DistributedAtomicLong`.
    Long,
    /// 4 bytes, as Curator's `SharedCount`.
    Int,
    /// Digits, as kazoo.
    Text,
}

/// What waits to be added, each with the way to its caller.
#[derive(Debug, Default)]
struct Pending {
    is_busy: bool,
    adds: Vec<Add>,
    /// So many must be added alone, since together they do not fit.
    alone: usize,
}

#[derive(Debug)]
struct Add {
    amount: i64,
    caller: oneshot::Sender<Result<i64, Error>>,
}

impl Client {
    /// The counter of a node. The node and those above it are created when they are needed.
    #[must_use]
    pub fn counter(&self, path: &str) -> Counter {
        Counter { value: self.value(path), format: Format::Long, pending: Arc::default() }
    }
}

impl Counter {
    /// Writes the number as this library does. The default is Curator's `DistributedAtomicLong`.
    #[must_use]
    pub fn layout(self, layout: Layout) -> Counter {
        let format = if layout == Layout::Kazoo { Format::Text } else { Format::Long };
        Counter { format, ..self }
    }

    /// Writes the number in 4 bytes: as Curator's `SharedCount`, and as kazoo with `support_curator`.
    #[must_use]
    pub fn small(self) -> Counter {
        Counter { format: Format::Int, ..self }
    }

    /// The access list of the nodes that are created.
    #[must_use]
    pub fn acl(self, acl: Vec<Acl>) -> Counter {
        Counter { value: self.value.acl(acl), ..self }
    }

    /// The present number; 0 if there is no node. All that was added before this call is in it.
    ///
    /// # Errors
    /// Those of [`Client::get`], and [`Error::Unfit`] if the node has something else.
    pub async fn get(&self) -> Result<i64, Error> {
        let data = self.value.get().await?;
        let path = &self.value.inner.value.path;
        self.format.read(data.as_ref()).map_err(|why| Error::Unfit { path: path.clone(), why })
    }

    /// Adds to the number, and returns what it is then.
    ///
    /// # Errors
    /// The session is over, the access lists forbid it, or the number does not fit ([`Error::Unfit`]). If
    /// the future is dropped, or the session ends meanwhile, the amount may be counted or not.
    pub async fn add(&self, amount: i64) -> Result<i64, Error> {
        let (caller, answer) = oneshot::channel();
        if !self.queue(Add { amount, caller }) {
            self.clone().begin();
        }
        let final_error = |_| self.value.inner.client.handle().shared.final_error();
        answer.await.map_err(final_error)?
    }

    /// Says whether somebody else will add it.
    fn queue(&self, add: Add) -> bool {
        let mut pending = self.pending();
        pending.adds.push(add);
        std::mem::replace(&mut pending.is_busy, true)
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds all that waits in one write. It goes on when that is done, whatever the callers do.
    fn begin(self) {
        let adds = {
            let mut pending = self.pending();
            let count = pending.adds.len().min(if pending.alone > 0 { 1 } else { usize::MAX });
            pending.alone = pending.alone.saturating_sub(1);
            let adds: Vec<Add> = pending.adds.drain(..count).collect();
            pending.is_busy = !adds.is_empty();
            adds
        };
        if adds.is_empty() {
            return;
        }
        let random = match crate::builder::random() {
            Ok(random) => u128::from_le_bytes(random),
            Err(error) => return self.end(adds, &Err(error)),
        };
        let (format, amounts) =
            (self.format, adds.iter().map(|add| add.amount).collect::<Vec<_>>());
        let change = move |data: Option<&Bytes>| {
            let sum = amounts.iter().try_fold(format.read(data)?, |sum, add| sum.checked_add(*add));
            sum.and_then(|sum| format.write(sum))
                .ok_or_else(|| "the counter would overflow".to_owned())
        };
        let inner = Arc::clone(&self.value.inner);
        let recipe = inner.value.clone().update(change, random);
        let mut batch = Some((self, adds));
        let listen = move |news| {
            let Some(outcome) = outcome(news) else { return };
            if let Some((counter, adds)) = batch.take() {
                counter.end(adds, &outcome);
            }
        };
        // Without a session the callers learn that from their channels.
        let _ = inner.client.handle().begin(Box::new(recipe), Listener(Box::new(listen)));
    }

    /// Tells the callers, and goes on with those who have come since.
    fn end(self, adds: Vec<Add>, outcome: &Result<Option<Bytes>, Error>) {
        if matches!(outcome, Err(Error::Unfit { .. })) && adds.len() > 1 {
            // One of them must not spoil it for the others.
            let mut pending = self.pending();
            pending.alone += adds.len();
            pending.adds.splice(..0, adds);
        } else {
            let mut sum = outcome.clone().map(|before| {
                self.format.read(before.as_ref()).expect("the change has read it as well")
            });
            for Add { amount, caller } in adds {
                sum = sum.map(|sum| sum.wrapping_add(amount));
                // The caller may have gone.
                let _ = caller.send(sum.clone());
            }
        }
        self.begin();
    }
}

/// The data before the change, or why there was none; `None` while it goes on.
#[allow(clippy::wildcard_enum_match_arm)] // a value has no other news
fn outcome(news: News) -> Option<Result<Option<Bytes>, Error>> {
    match news {
        News::Updated { before, .. } => Some(Ok(before)),
        News::Failed(loss) | News::Lost(loss) => Some(Err(loss.into())),
        News::Stuck(error) => Some(Err(Loss::Error(error).into())),
        News::Left => Some(Err(Error::Closed)),
        _ => None,
    }
}

impl Format {
    fn read(self, data: Option<&Bytes>) -> Result<i64, String> {
        let Some(data) = data.filter(|data| !data.is_empty()) else { return Ok(0) };
        let number = match self {
            Format::Long => <[u8; 8]>::try_from(&data[..]).ok().map(i64::from_be_bytes),
            Format::Int => {
                <[u8; 4]>::try_from(&data[..]).ok().map(|data| i32::from_be_bytes(data).into())
            }
            Format::Text => std::str::from_utf8(data).ok().and_then(|text| text.parse().ok()),
        };
        number.ok_or_else(|| {
            format!("the data ({} bytes) is not a counter in this format", data.len())
        })
    }

    fn write(self, number: i64) -> Option<Bytes> {
        Some(match self {
            Format::Long => number.to_be_bytes().to_vec().into(),
            Format::Int => i32::try_from(number).ok()?.to_be_bytes().to_vec().into(),
            Format::Text => number.to_string().into(),
        })
    }
}
