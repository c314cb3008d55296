//! Blocking queries that wait for a change in the registry.

use registry::WatchTopic;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::Notify;

/// The waiting queries, by topic.
#[derive(Debug, Default)]
pub(crate) struct QueryWaiters(Mutex<WaitersByTopic>);

#[derive(Debug, Default)]
struct WaitersByTopic {
    waiting: BTreeMap<(WatchTopic, u64), Arc<Notify>>,
    last: u64,
}

/// The registration of one waiting query. Dropping it removes the registration.
#[derive(Debug)]
pub(crate) struct QueryWaiter<'w> {
    waiters: &'w QueryWaiters,
    topics: Vec<WatchTopic>,
    number: u64,
    woken: Arc<Notify>,
}

impl QueryWaiters {
    /// Registers a waiter for these topics. Call this while still holding the registry lock under
    /// which the query ran, or a change could be missed.
    pub(crate) fn register(&self, topics: Vec<WatchTopic>) -> QueryWaiter<'_> {
        let topics: Vec<WatchTopic> = topics.into_iter().map(WatchTopic::lowercased).collect();
        let woken = Arc::new(Notify::new());
        let mut by_topic = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        by_topic.last += 1;
        let number = by_topic.last;
        for topic in &topics {
            by_topic.waiting.insert((topic.clone(), number), Arc::clone(&woken));
        }
        QueryWaiter { waiters: self, topics, number, woken }
    }

    /// Wakes all waiters of any of these topics.
    pub(crate) fn wake(&self, topics: &[WatchTopic]) {
        let by_topic = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for topic in topics.iter().cloned().map(WatchTopic::lowercased) {
            let of = (topic.clone(), 0)..=(topic, u64::MAX);
            by_topic.waiting.range(of).for_each(|(_, woken)| woken.notify_one());
        }
    }
}

impl QueryWaiter<'_> {
    /// Completes when one of the topics has changed.
    pub(crate) async fn changed(&self) {
        self.woken.notified().await;
    }
}

impl Drop for QueryWaiter<'_> {
    fn drop(&mut self) {
        let mut by_topic = self.waiters.0.lock().unwrap_or_else(PoisonError::into_inner);
        for topic in self.topics.drain(..) {
            by_topic.waiting.remove(&(topic, self.number));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::QueryWaiters;
    use registry::WatchTopic;
    use std::time::Duration;
    use tokio::time::timeout;

    #[tokio::test]
    async fn a_change_wakes_only_the_waiters_of_its_topic() {
        let waiters = QueryWaiters::default();
        let shop = waiters.register(vec![WatchTopic::Service("shop".into()), WatchTopic::Nodes]);
        let mail = waiters.register(vec![WatchTopic::Service("mail".into())]);
        waiters.wake(&[WatchTopic::Service("shop".into())]);
        shop.changed().await;
        assert!(timeout(Duration::from_millis(10), mail.changed()).await.is_err());
        drop((shop, mail));
        assert!(waiters.0.lock().expect("the lock is not poisoned").waiting.is_empty());
    }
}
