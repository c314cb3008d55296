//! Idempotency keys, which all servers share.
//!
//! `ROOT/keys/XX/HASH` holds the ID of the key's transaction, and the number of milliseconds for
//! which the key is kept after its last change. The keys are spread over 256 parent znodes (`XX`),
//! so that each list of children fits into one response. The outcomes of sagas are stored in the
//! same way below another parent, with the reason for an abort as a third field.
//!
//! That time is only a minimum: see [`eviction`].

mod eviction;

use crate::ensemble::ENSEMBLE_MAX;
use crate::{ApiError, ServiceLimits};
use quorate_client::{Bytes, Client, Error as Refusal, Transaction, ZnodeMode, if_there};
use quorate_tx::{CoordinatorSession, Error, GlobalTransactionId, parse_id};
use sha2::{Digest, Sha256};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

#[derive(Clone, Debug)]
pub(crate) struct IdempotencyKeyStore {
    session: CoordinatorSession,
    /// The parent of the buckets, below the root.
    parent: String,
    retention: Duration,
    count_max: u32,
    /// How many of its newest keys each bucket keeps at any age, and as many with a reason.
    spared_per_bucket: u32,
    /// The Unix time in milliseconds of the oldest key at the last eviction; 0 if there was none.
    oldest_ms: Arc<AtomicU64>,
}

/// An idempotency key, as read from the ensemble.
#[derive(Debug)]
pub(crate) struct IdempotencyKeyLookup {
    client: Client,
    pub(crate) path: String,
    /// The parent of `path`, if it did not exist.
    missing_bucket: Option<String>,
    /// The data and the version of its znode, if the key is in use.
    bound: Option<(Bytes, i32)>,
    /// Whether creating the key would exceed the limit.
    pub(crate) is_over_limit: bool,
}

impl IdempotencyKeyStore {
    pub(crate) fn new(
        session: CoordinatorSession,
        parent: String,
        limits: ServiceLimits,
    ) -> IdempotencyKeyStore {
        IdempotencyKeyStore {
            session,
            parent,
            retention: limits.keep_keys,
            count_max: limits.keys_max,
            spared_per_bucket: limits.old_keys.div_ceil(256),
            oldest_ms: Arc::default(),
        }
    }

    fn parent_path(&self) -> String {
        format!("{}/{}", self.session.root(), self.parent)
    }

    /// The response if [`IdempotencyKeyLookup::is_over_limit`] is set.
    pub(crate) fn over_limit_error(&self) -> ApiError {
        let count = self.count_max;
        ApiError::TooMany(format!("the ensemble has about {count} keys: lower --keep-keys"))
    }

    /// The data of a key that is kept for `time` longer than usual.
    pub(crate) fn encode_value(&self, id: &str, time: Duration, reason: Option<&str>) -> String {
        let reason = reason.map_or_default(|reason| format!(" {reason}"));
        format!("{id} {}{reason}", (time + self.retention).as_millis())
    }

    /// Reads a key that the caller may write next, and so creates its bucket.
    pub(crate) async fn read(&self, key: &str) -> Result<IdempotencyKeyLookup, Error> {
        let key = self.find(key).await?;
        if let Some(bucket) = &key.missing_bucket {
            key.client.create_all(bucket).await?;
        }
        Ok(key)
    }

    /// Reads a key, and writes nothing.
    pub(crate) async fn find(&self, key: &str) -> Result<IdempotencyKeyLookup, Error> {
        let hash = Sha256::digest(key);
        let name = u128::from_be_bytes(hash[1..17].try_into().expect("it has 32 bytes"));
        let bucket = format!("{}/{:02x}", self.parent_path(), hash[0]);
        let (path, (client, _)) =
            (format!("{bucket}/{name:032x}"), self.session.client(ENSEMBLE_MAX).await?);
        let (siblings, node) = (client.exists(&bucket), client.get(&path));
        let bound = match if_there(node.await)? {
            Some((data, _)) if parse_value(&data).is_none() => {
                return Err(invalid_znode_error(&path).into());
            }
            found => found.map(|(data, stat)| (data, stat.version)),
        };
        let siblings = siblings.await?.map(|stat| stat.num_children.cast_unsigned());
        let missing_bucket = if siblings.is_none() { Some(bucket) } else { None };
        let is_over_limit = bound.is_none() && siblings >= Some(self.count_max.div_ceil(256));
        Ok(IdempotencyKeyLookup { client, path, missing_bucket, bound, is_over_limit })
    }

    /// Binds an idempotency key to a transaction whose timeout is `time`. Returns false if another
    /// request bound the key first.
    pub(crate) async fn bind(
        &self,
        key: &IdempotencyKeyLookup,
        id: &str,
        time: Duration,
    ) -> Result<bool, Error> {
        let data = self.encode_value(id, time, None);
        let written = match key.bound {
            Some((_, version)) => key.client.set(&key.path, data, Some(version)).await.map(drop),
            None => key.client.create(&key.path, data).await.map(drop),
        };
        match written {
            Ok(()) => Ok(true),
            Err(Refusal::NodeExists | Refusal::BadVersion | Refusal::NoNode) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

impl IdempotencyKeyLookup {
    /// Adds a write of the key to `request`, which fails if the key has changed since it was read.
    pub(crate) fn add_write(&self, request: Transaction, data: String) -> Transaction {
        match self.bound {
            Some((_, version)) => request.set(&self.path, data, Some(version)),
            None => request.create(&self.path, data, ZnodeMode::Persistent),
        }
    }

    pub(crate) fn transaction(&self) -> Option<GlobalTransactionId> {
        parse_id(self.id_and_reason()?.0)
    }

    /// The id, and the reason if there is one.
    pub(crate) fn id_and_reason(&self) -> Option<(&str, Option<&str>)> {
        parse_value(&self.bound.as_ref()?.0).map(|(id, _, reason)| (id, reason))
    }
}

fn parse_value(data: &[u8]) -> Option<(&str, Duration, Option<&str>)> {
    let mut words = std::str::from_utf8(data).ok()?.splitn(3, ' ');
    Some((words.next()?, Duration::from_millis(words.next()?.parse().ok()?), words.next()))
}

fn invalid_znode_error(path: &str) -> Refusal {
    Refusal::Unfit { path: path.to_owned(), why: "not an idempotency key".to_owned() }
}
