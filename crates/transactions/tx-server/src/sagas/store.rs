//! Reads and writes sagas, messages and DTM's transactions. [`tx_layout`] describes their znodes.
//!
//! Claims only avoid duplicate calls. Every write checks the version of the open saga, which makes
//! sagas safe without them.

use crate::ApiError;
use crate::idempotency_keys::IdempotencyKeyStore;
use crate::steps::stored::{LIST_MAX, StoredSteps, encode};
use crate::transactions::service::ServiceLimits;
use quorate_client::subtree::all_children;
use quorate_client::{Client, Error, Transaction, ZnodeMode, if_there};
use quorate_tx::CoordinatorSession;
use saga_core::{Saga, SagaKind, SagaName, SagaRecord};
use std::time::Duration;
use tx_layout::SagaPlace;

#[derive(Debug)]
pub(crate) struct SagaStore {
    root: String,
    /// In the order of [`SagaKind::ALL`].
    pub(crate) ended: [IdempotencyKeyStore; 3],
    pub(crate) open_max: usize,
}

/// How the servers learn of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteNotice {
    /// This server claims the saga, unless another one has, which then watches it.
    Claim,
    /// An operator's command names the saga in its parent, because no server watches the backlog.
    Signal,
    /// The saga waits for its caller, so the next listing is soon enough.
    None,
}

/// A record, and the version of its znode if it is unfinished.
pub(crate) struct VersionedRecord {
    pub(crate) record: SagaRecord,
    version: i32,
}

impl SagaStore {
    pub(crate) fn new(session: &CoordinatorSession, limits: ServiceLimits) -> SagaStore {
        let ended = SagaKind::ALL
            .map(|kind| IdempotencyKeyStore::new(session.clone(), kind.ended_path(), limits));
        SagaStore { root: session.root().to_owned(), ended, open_max: limits.sagas_max }
    }

    pub(crate) fn parent_path(&self, kind: SagaKind, place: SagaPlace) -> String {
        format!("{}/{}", self.root, kind.place_path(place))
    }

    pub(crate) fn path(&self, name: &SagaName, place: SagaPlace) -> String {
        format!("{}/{}", self.parent_path(name.kind, place), name.hash)
    }

    /// The sorted names of one kind.
    pub(crate) async fn list_kind(
        &self,
        client: &Client,
        kind: SagaKind,
        place: SagaPlace,
    ) -> Result<Vec<SagaName>, Error> {
        let hashes = all_children(client, &self.parent_path(kind, place)).await;
        let mut hashes = if_there(hashes)?.unwrap_or_default();
        hashes.sort_unstable();
        Ok(hashes.into_iter().map(|hash| SagaName { kind, hash }).collect())
    }

    /// The sorted names of all kinds.
    pub(crate) async fn list(
        &self,
        client: &Client,
        place: SagaPlace,
    ) -> Result<Vec<SagaName>, Error> {
        let mut names = Vec::new();
        for kind in SagaKind::ALL {
            names.append(&mut self.list_kind(client, kind, place).await?);
        }
        Ok(names)
    }

    /// The number of names of all kinds, without a listing.
    pub(crate) async fn count(&self, client: &Client, place: SagaPlace) -> Result<usize, Error> {
        let mut count = 0;
        for read in SagaKind::ALL.map(|kind| client.exists(&self.parent_path(kind, place))) {
            count += read.await?.map_or(0, |stat| stat.num_children.cast_unsigned() as usize);
        }
        Ok(count)
    }

    /// Reads the places in the order in which a saga moves through them, so that none is missed.
    pub(crate) async fn read(
        &self,
        client: &Client,
        name: &SagaName,
    ) -> Result<VersionedRecord, ApiError> {
        let suspended_path = self.path(name, SagaPlace::Suspended);
        let suspended = client.get(&suspended_path);
        if let Some(list) = StoredSteps::read(client, &self.path(name, SagaPlace::Open)).await? {
            return Ok(VersionedRecord::unfinished(list));
        }
        if let Some(mut list) = StoredSteps::from_response(&suspended_path, suspended.await)? {
            list.saga_mut().is_suspended = true;
            return Ok(VersionedRecord::unfinished(list));
        }
        let ended = self.ended[name.kind as usize].find(&name.hash).await?;
        let record = ended.id_and_reason().map_or(SagaRecord::Missing, |(id, reason)| {
            SagaRecord::Ended { id: id.to_owned(), reason: reason.map(str::to_owned) }
        });
        Ok(VersionedRecord { record, version: 0 })
    }

    /// Replaces `old` with `saga`. Returns false if the record has changed since it was read.
    pub(crate) async fn write(
        &self,
        client: &Client,
        (name, old): (&SagaName, &VersionedRecord),
        saga: &Saga,
        notice: WriteNotice,
    ) -> Result<bool, ApiError> {
        let (data, path) = (encode(saga), self.path(name, SagaPlace::Open));
        // Errors can make a saga larger later, which must not prevent its end.
        if old.has_fewer_steps_than(saga) && data.len() > LIST_MAX {
            return Err(ApiError::Bad(format!("a saga must not exceed {LIST_MAX} bytes")));
        }
        let mut request = match old.record.unfinished() {
            Some(_) => Transaction::new().set(&path, data, Some(old.version)),
            None => self.admit(client, name).await?.create(&path, data, ZnodeMode::Persistent),
        };
        let mut with_claim = None;
        match notice {
            WriteNotice::Claim => with_claim = Some(self.with_claim(request.clone(), name)),
            WriteNotice::Signal => {
                let parent = self.parent_path(name.kind, SagaPlace::Open);
                request = request.set(&parent, name.hash.clone(), None);
            }
            WriteNotice::None => {}
        }
        Ok(write_if_unchanged(client, request, with_claim).await?)
    }

    /// Claims a saga. Returns false if it has changed, or if another server has claimed it.
    pub(crate) async fn claim(
        &self,
        client: &Client,
        name: &SagaName,
        list: &StoredSteps,
    ) -> Result<bool, Error> {
        let request = Transaction::new().check(&list.node, Some(list.stat.version));
        write_if_unchanged(client, self.with_claim(request, name), None).await
    }

    fn with_claim(&self, request: Transaction, name: &SagaName) -> Transaction {
        request.create(&self.path(name, SagaPlace::Claims), "", ZnodeMode::Ephemeral)
    }

    /// Replaces a suspended saga with an open one, or with nothing. Returns false if the suspended
    /// saga has gone, or if another saga has taken its name.
    pub(crate) async fn end_suspension(
        &self,
        client: &Client,
        name: &SagaName,
        saga: Option<&Saga>,
    ) -> Result<bool, ApiError> {
        let mut request = Transaction::new();
        if let Some(saga) = saga {
            let ended = self.ended[name.kind as usize].read(&name.hash).await?;
            self.count_open(client, name.kind).await?;
            let path = self.path(name, SagaPlace::Open);
            request = unless_exists(&ended.path).create(&path, encode(saga), ZnodeMode::Persistent);
        }
        let request = request.delete(&self.path(name, SagaPlace::Suspended), None);
        Ok(write_if_unchanged(client, request, None).await?)
    }

    /// Checks the limits. Returns operations that fail if a saga of this name has just ended.
    async fn admit(&self, client: &Client, name: &SagaName) -> Result<Transaction, ApiError> {
        let keys = &self.ended[name.kind as usize];
        let (count, ended) =
            tokio::join!(self.count_open(client, name.kind), keys.read(&name.hash));
        let ended = ended?;
        if ended.is_over_limit {
            return Err(keys.over_limit_error());
        }
        if count? >= self.open_max {
            return Err(ApiError::TooMany(format!("{} sagas are unfinished", self.open_max)));
        }
        Ok(unless_exists(&ended.path))
    }

    /// Also creates the parents of open sagas and of their claims.
    async fn count_open(&self, client: &Client, kind: SagaKind) -> Result<usize, Error> {
        let open = self.parent_path(kind, SagaPlace::Open);
        if let Some(stat) = client.exists(&open).await? {
            return Ok(stat.num_children.cast_unsigned() as usize);
        }
        client.create_all(&self.parent_path(kind, SagaPlace::Claims)).await?;
        client.create_all(&open).await?;
        Ok(0)
    }

    /// Replaces the open saga and its claim with its outcome. Returns false if it has changed.
    pub(crate) async fn finish(
        &self,
        client: &Client,
        name: &SagaName,
        list: &StoredSteps,
    ) -> Result<bool, quorate_tx::Error> {
        let keys = &self.ended[name.kind as usize];
        let saga = list.saga();
        let data = keys.encode_value(&saga.progress.id, Duration::ZERO, saga.abort_reason());
        let request = Transaction::new().delete(&list.node, Some(list.stat.version));
        // The key exists if a restore has brought it back while this saga was running.
        let request = keys.read(&name.hash).await?.add_write(request, data);
        let with_claim = request.clone().delete(&self.path(name, SagaPlace::Claims), None);
        Ok(write_if_unchanged(client, request, Some(with_claim)).await?)
    }
}

impl VersionedRecord {
    fn unfinished(list: StoredSteps) -> VersionedRecord {
        let version = list.stat.version;
        VersionedRecord { record: SagaRecord::Unfinished(Box::new(list.into_saga())), version }
    }

    /// Whether `saga` is new, or has gained a step.
    pub(crate) fn has_fewer_steps_than(&self, saga: &Saga) -> bool {
        self.record.unfinished().is_none_or(|old| old.steps.len() < saga.steps.len())
    }
}

/// Operations without an effect, which fail if this znode exists.
fn unless_exists(path: &str) -> Transaction {
    Transaction::new().create(path, "", ZnodeMode::Persistent).delete(path, None)
}

/// `with_claim` is `request` and one operation on the claim, which saves a write of its own. If only
/// that operation fails, `request` is sent without it.
async fn write_if_unchanged(
    client: &Client,
    request: Transaction,
    with_claim: Option<Transaction>,
) -> Result<bool, Error> {
    let first = match with_claim {
        Some(with_claim) => Some(client.multi(with_claim).await),
        None => None,
    };
    let result = match first {
        Some(Err(Error::Transaction { index, .. })) if index == request.len() => {
            client.multi(request).await
        }
        Some(result) => result,
        None => client.multi(request).await,
    };
    match result {
        Err(Error::Transaction { error, .. })
            if matches!(*error, Error::NodeExists | Error::BadVersion | Error::NoNode) =>
        {
            Ok(false)
        }
        result => result.map(|_| true),
    }
}
