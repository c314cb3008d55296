//! Deletes the oldest keys once there are too many, but none before its time.
//!
//! Keys are spread evenly, so each bucket keeps its own share of the bound. The keys of aborted sagas
//! have a second share, so that an outage does not push out the commits.
//!
//! A pass reads one [`BucketSummary`] per bucket, and the keys only of a bucket that has grown by an
//! eighth of its share. So the work depends on how many keys are added, not on how many are kept.

use super::{IdempotencyKeyStore, parse_value};
use crate::clock::millis;
use crate::ensemble::ENSEMBLE_MAX;
use quorate_client::{Client, Error as Refusal, if_there};
use quorate_tx::Error;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// What the last scan of a bucket has left in it. It is the data of the bucket's znode.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct BucketSummary {
    kept: u32,
    /// When the oldest key was written.
    oldest_ms: u64,
    /// When the first key expires that has stayed only because its time was not over.
    due_ms: Option<u64>,
}

#[derive(Debug)]
struct StoredKey {
    path: String,
    version: i32,
    written_ms: u64,
    expires_ms: u64,
    has_reason: bool,
}

impl IdempotencyKeyStore {
    /// How often to call [`IdempotencyKeyStore::evict`].
    pub(crate) fn eviction_interval(&self) -> Duration {
        (self.retention / 4).clamp(Duration::from_secs(1), Duration::from_mins(1))
    }

    /// The age of the oldest key, or zero if the last eviction has found none.
    pub(crate) fn oldest_age(&self, now_ms: u64) -> Duration {
        match self.oldest_ms.load(Ordering::Relaxed) {
            0 => Duration::ZERO,
            oldest_ms => Duration::from_millis(now_ms.saturating_sub(oldest_ms)),
        }
    }

    /// Makes one pass over all buckets, by the ensemble's clock.
    pub(crate) async fn evict(&self) -> Result<(), Error> {
        let (client, _) = self.session.client(ENSEMBLE_MAX).await?;
        let parent = self.parent_path();
        let Some(stat) = if_there(client.set(&parent, "", None).await)? else {
            self.oldest_ms.store(0, Ordering::Relaxed);
            return Ok(());
        };
        let now_ms = stat.mtime.cast_unsigned();
        let mut oldest_of_buckets = Vec::new();
        for name in client.children(&parent).await? {
            let bucket = format!("{parent}/{name}");
            oldest_of_buckets.extend(self.evict_from(&client, &bucket, now_ms).await?);
        }
        self.oldest_ms.store(oldest_of_buckets.into_iter().min().unwrap_or(0), Ordering::Relaxed);
        Ok(())
    }

    /// Returns the time of the oldest key that is left.
    async fn evict_from(
        &self,
        client: &Client,
        bucket: &str,
        now_ms: u64,
    ) -> Result<Option<u64>, Refusal> {
        let (data, stat) = client.get(bucket).await?;
        let count = stat.num_children.cast_unsigned();
        if count == 0 {
            return Ok(None);
        }
        if let Ok(summary) = serde_json::from_slice::<BucketSummary>(&data) {
            // At a busy site, a bucket is always due, and most of its keys are too young to go.
            let pause_ms = millis(self.retention / 4);
            let is_recent = now_ms < stat.mtime.cast_unsigned().saturating_add(pause_ms);
            if is_recent || !summary.needs_scan(count, self.spared_per_bucket, now_ms) {
                return Ok(Some(summary.oldest_ms));
            }
        }
        let keys = read_keys(client, bucket).await?;
        let (evicted, summary) = plan_eviction(keys, self.spared_per_bucket, now_ms);
        for keys in evicted.chunks(AT_ONCE) {
            let deletes = keys.iter().map(|key| client.delete(&key.path, Some(key.version)));
            for delete in Vec::from_iter(deletes) {
                // A key whose deletion fails is found again by the next scan.
                let _ = delete.await;
            }
        }
        let data = serde_json::to_vec(&summary).expect("a summary is plain data");
        client.set(bucket, data, None).await?;
        Ok((summary.kept > 0).then_some(summary.oldest_ms))
    }
}

impl BucketSummary {
    /// `count` is the present number of keys, and `spared` the bucket's share of the bound.
    fn needs_scan(&self, count: u32, spared: u32, now_ms: u64) -> bool {
        count > self.kept.max(spared) + spared / 8 || self.due_ms.is_some_and(|due| due < now_ms)
    }
}

/// Returns the keys to delete, and the summary of the others.
fn plan_eviction(
    mut keys: Vec<StoredKey>,
    spared: u32,
    now_ms: u64,
) -> (Vec<StoredKey>, BucketSummary) {
    keys.sort_unstable_by_key(|key| Reverse(key.written_ms));
    let mut summary = BucketSummary { kept: 0, oldest_ms: now_ms, due_ms: None };
    let mut newer_by_share = [0, 0];
    let mut evicted = Vec::new();
    for key in keys {
        let newer = &mut newer_by_share[usize::from(key.has_reason)];
        if *newer >= spared {
            if key.expires_ms < now_ms {
                evicted.push(key);
                continue;
            }
            summary.due_ms = Some(key.expires_ms.min(summary.due_ms.unwrap_or(u64::MAX)));
        }
        *newer += 1;
        summary.kept += 1;
        summary.oldest_ms = key.written_ms;
    }
    (evicted, summary)
}

async fn read_keys(client: &Client, bucket: &str) -> Result<Vec<StoredKey>, Refusal> {
    let mut keys = Vec::new();
    for names in client.children(bucket).await?.chunks(AT_ONCE) {
        let paths = Vec::from_iter(names.iter().map(|name| format!("{bucket}/{name}")));
        let reads = Vec::from_iter(paths.iter().map(|path| client.get(path)));
        for (path, read) in paths.into_iter().zip(reads) {
            let Some((data, stat)) = if_there(read.await)? else { continue };
            let Some((_, keep, reason)) = parse_value(&data) else { continue };
            let written_ms = stat.mtime.cast_unsigned();
            keys.push(StoredKey {
                path,
                version: stat.version,
                written_ms,
                expires_ms: written_ms.saturating_add(millis(keep)),
                has_reason: reason.is_some(),
            });
        }
    }
    Ok(keys)
}

const AT_ONCE: usize = 500;

#[cfg(test)]
mod tests {
    use super::{BucketSummary, StoredKey, plan_eviction};

    fn key(written_ms: u64) -> StoredKey {
        let expires_ms = written_ms + 100;
        StoredKey { path: String::new(), version: 0, written_ms, expires_ms, has_reason: false }
    }

    #[test]
    fn the_oldest_keys_go_first_and_never_early() {
        let plan = |now_ms| {
            let abort = StoredKey { has_reason: true, ..key(5) };
            let keys = vec![key(30), key(10), abort, key(40), key(20)];
            let (evicted, summary) = plan_eviction(keys, 2, now_ms);
            (Vec::from_iter(evicted.iter().map(|key| key.written_ms)), summary)
        };
        let summary = |kept, due_ms| BucketSummary { kept, oldest_ms: 5, due_ms };
        assert_eq!(plan(50), (vec![], summary(5, Some(110))));
        assert_eq!(plan(115), (vec![10], summary(4, Some(120))));
        assert_eq!(plan(9_000), (vec![20, 10], summary(3, None)));
    }

    #[test]
    fn the_reads_per_new_key_do_not_grow_with_the_bound() {
        for spared in [40, 400, 4_000] {
            let mut summary = BucketSummary { kept: 0, oldest_ms: 0, due_ms: None };
            let (mut times, mut reads) = (Vec::new(), 0);
            for now_ms in (0..20_000).map(|pass| pass * 1_000) {
                times.push(now_ms);
                if summary.needs_scan(times.len().try_into().unwrap(), spared, now_ms) {
                    reads += times.len();
                    let keys = times.iter().copied().map(key).collect();
                    summary = plan_eviction(keys, spared, now_ms).1;
                    times.retain(|time| *time >= summary.oldest_ms);
                    assert_eq!(times.len(), spared as usize);
                }
            }
            assert!((20_000..9 * 20_000).contains(&reads), "{spared}: {reads}");
        }
    }
}
