//! The data in the ensemble: which processes may record outcomes, and the records.
//! [`tx_layout`] describes the znodes.

use crate::lease::{self, CoordinatorLease, LeaseResult};
use crate::marks::{OutcomeRetention, RetainedOutcome};
use crate::reader;
use crate::record::{DatabaseKey, OutcomeRecord};
use crate::writer::{self, QueuedCommit, QueuedWrite};
use crate::{Domain, Error};
use atomic_commit::Outcome;
use atomic_commit::manager::ManagerInput;
use atomic_commit::sweep::{EnsembleSnapshot, GlobalTransactionId};
use quorate_client::{
    Builder, Bytes, Client, Error as Refusal, Stat, Transaction, Watch, if_there,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tx_layout::{FENCE, LIVE, LOG, REPORTS};

/// Access to the data in the ensemble, through the current [`CoordinatorLease`].
#[derive(Debug)]
pub(crate) struct CommitStore {
    pub(crate) root: String,
    pub(crate) label: String,
    pub(crate) retention: OutcomeRetention,
    access: Access,
    lease: watch::Receiver<LeaseResult>,
    own_epochs: Mutex<BTreeSet<(Domain, u64)>>,
    write_queue: mpsc::UnboundedSender<QueuedWrite>,
}

/// What a process does in the ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    ReadWrite,
    /// See [`reader`].
    ReadOnly,
}

pub(crate) type RecordsById = BTreeMap<GlobalTransactionId, OutcomeRecord>;

impl CommitStore {
    /// Opens the commit store, which keeps this process registered in the ensemble (see
    /// [`CoordinatorLease`]) until the commit store is dropped. `label` identifies the process to
    /// operators.
    pub(crate) fn open(
        builder: Builder,
        subtree: znode_acls::ProtectedSubtree,
        label: &str,
        retention: OutcomeRetention,
        access: Access,
    ) -> Arc<CommitStore> {
        let (leases, lease) = watch::channel(Err(None));
        let (write_queue, written) = mpsc::unbounded_channel();
        let (root, own_epochs) = (subtree.root.clone(), Mutex::default());
        let store = Arc::new(CommitStore {
            root,
            label: label.to_owned(),
            retention,
            access,
            lease,
            own_epochs,
            write_queue,
        });
        if access == Access::ReadOnly {
            tokio::spawn(reader::maintain_session(subtree.root, builder, leases));
            return store;
        }
        tokio::spawn(lease::maintain_lease(Arc::downgrade(&store), builder, subtree, leases));
        tokio::spawn(writer::run_writer(Arc::downgrade(&store), written));
        store
    }

    /// Waits until this process is registered in the ensemble, and returns its
    /// [`CoordinatorLease`].
    pub(crate) async fn wait_for_lease(&self) -> Arc<CoordinatorLease> {
        let mut leases = self.lease.clone();
        if let Ok(taken) = leases.wait_for(Result::is_ok).await
            && let Ok(lease) = &*taken
        {
            return Arc::clone(lease);
        }
        // The task that maintains the lease ends only when the commit store is dropped.
        std::future::pending().await
    }

    /// Like [`CommitStore::wait_for_lease`], with a timeout. An error that no retry can fix is
    /// returned at once.
    pub(crate) async fn lease_within(
        &self,
        time: Duration,
    ) -> Result<Arc<CoordinatorLease>, Error> {
        let mut leases = self.lease.clone();
        let is_settled = |taken: &LeaseResult| match taken {
            Ok(_) => true,
            Err(Some(Error::Ensemble(error))) => {
                !matches!(
                    error,
                    Refusal::Unreachable | Refusal::ConnectionLost | Refusal::SessionExpired
                ) && !error.is_retryable()
            }
            Err(_) => false,
        };
        let settled = tokio::time::timeout(time, leases.wait_for(is_settled)).await;
        match settled {
            Ok(Ok(taken)) => taken.clone().map_err(|error| error.unwrap_or(Error::NoSession(time))),
            _ => match &*self.lease.borrow() {
                Err(Some(error)) => Err(error.clone()),
                _ => Err(Error::NoSession(time)),
            },
        }
    }

    /// The epochs that this process has had in a domain.
    pub(crate) fn own_epochs(&self, domain: Domain) -> BTreeSet<u64> {
        let mine = self.own_epochs.lock().unwrap_or_else(PoisonError::into_inner);
        mine.iter().filter(|(other, _)| *other == domain).map(|(_, epoch)| *epoch).collect()
    }

    pub(crate) fn add_own_epoch(&self, domain: Domain, epoch: u64) {
        self.own_epochs.lock().unwrap_or_else(PoisonError::into_inner).insert((domain, epoch));
    }

    pub(crate) fn record_path(&self, id: GlobalTransactionId) -> String {
        format!("{}/{LOG}/{}/{}", self.root, id.epoch, id.number)
    }

    pub(crate) fn lease_path(&self, epoch: u64) -> String {
        format!("{}/{LIVE}/c-{epoch:010}", self.root)
    }

    /// Records a commit, unless the transaction already has a record or this process has lost its
    /// registration (`lease`).
    pub(crate) async fn record_commit(
        &self,
        lease: &Arc<CoordinatorLease>,
        commit: QueuedCommit,
    ) -> ManagerInput {
        // Reject a lease that is no longer current. Checking its znode is not enough: after a reset
        // of the ensemble, another process may own a znode with the same name.
        if self.lease.borrow().as_ref().is_ok_and(|now| !Arc::ptr_eq(now, lease)) {
            return ManagerInput::Fenced;
        }
        let (answer, told) = oneshot::channel();
        let _ = self.write_queue.send(QueuedWrite::Commit(Arc::clone(lease), commit, answer));
        told.await.unwrap_or(ManagerInput::RecordUnclear)
    }

    /// Looks up whether a commit was recorded. It is called after the transaction's own
    /// [`CoordinatorLease`] was lost, so it uses the current lease. `recorded_in` is the domain in
    /// which the commit may have been recorded.
    pub(crate) async fn look_up_commit(
        &self,
        id: GlobalTransactionId,
        recorded_in: Option<Domain>,
    ) -> ManagerInput {
        let lease = self.wait_for_lease().await;
        if recorded_in.is_some_and(|domain| domain != lease.domain) {
            return ManagerInput::NotRecorded; // the root was deleted, and only an operator can decide
        }
        let read = async {
            self.sync_by_write(&lease.client).await?;
            let record = self.read_record(&lease.client, id).await?.map(|record| record.outcome);
            let mark = self.retained_outcome(&lease.client, id).await?;
            let is_lost = self.lost_epochs(&lease.client).await?.contains(id.epoch);
            Ok::<_, Refusal>(match (mark, record) {
                // The record may be among the lost writes, so only an operator can decide.
                (None, None) if is_lost && recorded_in.is_some() => ManagerInput::NotRecorded,
                (None | Some(RetainedOutcome::Aborted), None) => ManagerInput::Absent,
                (None | Some(RetainedOutcome::Aborted), Some(outcome)) => {
                    ManagerInput::Found(outcome)
                }
                (Some(_), _) => ManagerInput::Found(Outcome::Commit),
            })
        };
        read.await.unwrap_or(ManagerInput::NotRecorded)
    }

    /// The record of a transaction, if it has one.
    pub(crate) async fn read_record(
        &self,
        client: &Client,
        id: GlobalTransactionId,
    ) -> Result<Option<OutcomeRecord>, Refusal> {
        let answer = client.get(&self.record_path(id)).await;
        self.parse_record_reply(id, answer)
    }

    fn parse_record_reply(
        &self,
        id: GlobalTransactionId,
        answer: Result<(Bytes, Stat), Refusal>,
    ) -> Result<Option<OutcomeRecord>, Refusal> {
        let Some((data, _)) = if_there(answer)? else { return Ok(None) };
        let record = OutcomeRecord::parse(&data);
        let why = "not a transaction record";
        record.ok_or_else(|| invalid_znode_error(self.record_path(id), why)).map(Some)
    }

    /// Performs a write, so that this client's next read sees all earlier writes. Returns the
    /// ensemble's time in milliseconds.
    pub(crate) async fn sync_by_write(&self, client: &Client) -> Result<u64, Refusal> {
        let stat = client.set(&format!("{}/{FENCE}", self.root), "", None).await?;
        Ok(stat.mtime.cast_unsigned())
    }

    /// Lets this client's next read see earlier writes. A reader decides nothing, so it can accept
    /// that a deposed leader may answer its `sync`.
    pub(crate) async fn catch_up(&self, client: &Client) -> Result<(), Refusal> {
        match self.access {
            Access::ReadWrite => self.sync_by_write(client).await.map(drop),
            Access::ReadOnly => client.sync(&self.root).await,
        }
    }

    /// Whether the root has the parents of processes, records and reports. Only a reader can accept
    /// that it has not: to a sweep, that must not mean that nothing has committed.
    pub(crate) async fn is_set_up(&self, client: &Client) -> Result<bool, Refusal> {
        if self.access == Access::ReadWrite {
            return Ok(true);
        }
        Ok(client.exists(&reader::last_parent_path(&self.root)).await?.is_some())
    }

    /// Queues an entry for the background writer.
    pub(crate) fn queue_write(&self, queued_write: QueuedWrite) {
        let _ = self.write_queue.send(queued_write);
    }

    /// Records this outcome for a transaction, unless it already has one. Returns the recorded
    /// outcome.
    pub(crate) async fn record_outcome_if_absent(
        &self,
        id: GlobalTransactionId,
        outcome: Outcome,
    ) -> Result<Outcome, Error> {
        let lease = self.wait_for_lease().await;
        let record = OutcomeRecord { outcome, branches: Vec::new() };
        let directory = format!("{}/{LOG}/{}", self.root, id.epoch);
        create_if_missing(&lease.client, &directory, "").await?;
        create_if_missing(&lease.client, &self.record_path(id), &record.to_string()).await?;
        let record = self.read_record(&lease.client, id).await?;
        Ok(record.map_or(outcome, |record| record.outcome))
    }

    /// Stores a report for operators, which remains until they delete it.
    pub(crate) async fn store_report(&self, id: &str, text: &str) -> Result<(), Error> {
        tracing::error!(transaction = id, text, "a transaction needs an operator");
        let path = format!("{}/{REPORTS}/{id}", self.root);
        Ok(create_if_missing(&self.wait_for_lease().await.client, &path, text).await?)
    }

    /// The reports, by transaction id.
    pub(crate) async fn read_operator_reports(&self) -> Result<BTreeMap<String, String>, Error> {
        let texts = self.read_children_data(&self.wait_for_lease().await.client, REPORTS).await?;
        Ok(texts.into_iter().collect())
    }

    /// The names and data of all children of a znode. A child that is deleted concurrently is
    /// skipped.
    pub(crate) async fn read_children_data(
        &self,
        client: &Client,
        directory: &str,
    ) -> Result<Vec<(String, String)>, Error> {
        let directory = format!("{}/{directory}", self.root);
        let names = client.children(&directory).await?;
        let reads: Vec<_> =
            names.iter().map(|name| client.get(&format!("{directory}/{name}"))).collect();
        let mut texts = Vec::new();
        for (name, read) in names.into_iter().zip(reads) {
            if let Some((data, _)) = if_there(read.await)? {
                texts.push((name, String::from_utf8_lossy(&data).into_owned()));
            }
        }
        Ok(texts)
    }

    pub(crate) async fn forget_report(&self, id: &str) -> Result<(), Error> {
        let path = format!("{}/{REPORTS}/{id}", self.root);
        Ok(self.wait_for_lease().await.client.delete(&path, None).await?)
    }

    /// Returns the live epochs, the epochs that have a znode under `log`, and a watch that fires
    /// when the set of live epochs changes.
    pub(crate) async fn read_and_watch_epochs(
        &self,
        client: &Client,
    ) -> Result<(BTreeSet<u64>, BTreeSet<u64>, Watch), Error> {
        let (live, log) = (format!("{}/{LIVE}", self.root), format!("{}/{LOG}", self.root));
        let (live, log) = (client.children_watched(&live), client.children(&log));
        let (live, watch) = live.await?;
        let living = live.iter().filter_map(|name| epoch_of(name)).collect();
        let directories = log.await?.iter().filter_map(|name| name.parse().ok()).collect();
        Ok((living, directories, watch))
    }

    /// The labels of the live processes, by epoch.
    pub(crate) async fn live_process_labels(
        &self,
        client: &Client,
    ) -> Result<BTreeMap<u64, String>, Error> {
        let texts = self.read_children_data(client, LIVE).await?.into_iter();
        Ok(texts.filter_map(|(name, label)| Some((epoch_of(&name)?, label))).collect())
    }

    /// The lowest epoch that has not been assigned yet.
    pub(crate) async fn next_epoch(&self, client: &Client) -> Result<u64, Error> {
        Ok(next_epoch(&client.get(&format!("{}/{LIVE}", self.root)).await?.1))
    }

    /// Reads all records of dead processes, and those of the live epochs that `wanted` selects.
    pub(crate) async fn read_sweep_view(
        &self,
        client: &Client,
        wanted: impl Fn(u64) -> bool,
    ) -> Result<(EnsembleSnapshot<DatabaseKey>, RecordsById), Error> {
        self.catch_up(client).await?;
        let (live, log) = (format!("{}/{LIVE}", self.root), format!("{}/{LOG}", self.root));
        let (live, log) = (client.children_with_stat(&live), client.children(&log));
        let (live, stat) = live.await?;
        let next_epoch = next_epoch(&stat);
        let living: BTreeSet<u64> = live.iter().filter_map(|name| epoch_of(name)).collect();
        let mut records = BTreeMap::new();
        for epoch in log.await?.iter().filter_map(|name| name.parse::<u64>().ok()) {
            if wanted(epoch) || !living.contains(&epoch) {
                self.read_epoch_records(client, epoch, &mut records).await?;
            }
        }
        let short = records.iter().map(|(id, record)| (*id, record.for_sweep())).collect();
        Ok((EnsembleSnapshot { living, next_epoch, records: short }, records))
    }

    async fn read_epoch_records(
        &self,
        client: &Client,
        epoch: u64,
        records: &mut RecordsById,
    ) -> Result<(), Error> {
        let names = if_there(client.children(&format!("{}/{LOG}/{epoch}", self.root)).await)?;
        let names = names.unwrap_or_default();
        let numbers: Vec<u64> = names.iter().filter_map(|name| name.parse().ok()).collect();
        for some in numbers.chunks(AT_ONCE) {
            let ids: Vec<GlobalTransactionId> =
                some.iter().map(|number| GlobalTransactionId { epoch, number: *number }).collect();
            let reads: Vec<_> = ids.iter().map(|id| client.get(&self.record_path(*id))).collect();
            for (id, read) in ids.into_iter().zip(reads) {
                if let Some(record) = self.parse_record_reply(id, read.await)? {
                    records.insert(id, record);
                }
            }
        }
        Ok(())
    }

    /// Deletes these records now.
    pub(crate) async fn delete_records(
        &self,
        client: &Client,
        ids: &[GlobalTransactionId],
    ) -> Result<(), Refusal> {
        for some in ids.chunks(AT_ONCE) {
            let all = some
                .iter()
                .fold(Transaction::new(), |all, id| all.delete(&self.record_path(*id), None));
            let Err(error) = client.multi(all).await else { continue };
            if !matches!(error, Refusal::Transaction { .. }) {
                return Err(error);
            }
            // The multi failed as a whole, because some records no longer exist. Delete them one by
            // one.
            let deletes: Vec<_> =
                some.iter().map(|id| client.delete(&self.record_path(*id), None)).collect();
            for delete in deletes {
                if_there(delete.await)?;
            }
        }
        Ok(())
    }

    /// Deletes the `log` znodes of these epochs, if they have no children.
    pub(crate) async fn delete_epoch_nodes(&self, client: &Client, epochs: &[u64]) {
        for epoch in epochs {
            let _ = client.delete(&format!("{}/{LOG}/{epoch}", self.root), None).await;
        }
    }
}

fn next_epoch(live: &Stat) -> u64 {
    tx_layout::next_epoch(live.cversion, live.num_children)
}

pub(crate) async fn read_domain(client: &Client, root: &str) -> Result<Domain, Refusal> {
    let (data, _) = client.get(root).await?;
    let why = "its data is not a transaction domain: use a dedicated path for transactions";
    let domain = std::str::from_utf8(&data).ok().and_then(Domain::parse);
    domain.ok_or_else(|| invalid_znode_error(root.to_owned(), why))
}

/// Creates a znode if it does not exist.
pub(crate) async fn create_if_missing(
    client: &Client,
    path: &str,
    data: &str,
) -> Result<(), Refusal> {
    match client.create(path, data.to_owned()).await {
        Ok(_) | Err(Refusal::NodeExists) => Ok(()),
        Err(error) => Err(error),
    }
}

/// The epoch in the sequential znode name of a process, such as `c-0000000012`.
pub(crate) fn epoch_of(name: &str) -> Option<u64> {
    name.strip_prefix("c-")?.parse().ok()
}

pub(crate) fn invalid_znode_error(path: String, why: &str) -> Refusal {
    Refusal::Unfit { path, why: why.to_owned() }
}

/// The maximum number of reads in flight, and of deletes in one request.
pub(crate) const AT_ONCE: usize = 500;
