//! Executes plans optimistically: reads, writes, and retries after a conflict.

use super::response_memory::MemoryReservation;
use super::{EnsembleClient, EnsembleError};
use consul::BlockingQueryParams;
use consul::kv::{
    FetchedZnode, Operation, PlannedWrite, ReadSet, RequiredRead, TxnOutcome, TxnPlan,
};
use quorate_client::{
    Bytes, Client, Error, OpResult, ResponseFuture, Stat, Transaction, ZnodeMode, if_there,
};
use tokio::time::Instant;

/// A read in flight.
enum PendingRead {
    Node(ResponseFuture<(Bytes, Stat)>),
    Children(ResponseFuture<Vec<String>>),
    Clock(ResponseFuture<Stat>),
}

impl EnsembleClient {
    /// Executes operations atomically. A deletion that proceeds in steps is repeated until no key
    /// is left. The reservation is for building a response from the outcome.
    pub(super) async fn execute_operations(
        &self,
        operations: &[Operation],
        is_stale: bool,
    ) -> Result<(TxnOutcome, MemoryReservation), EnsembleError> {
        let client = self.connected_client().await?;
        loop {
            let (outcome, reservation) =
                self.try_execute_operations(&client, operations, is_stale).await?;
            let is_stepwise =
                matches!(operations, [Operation::DeleteAll { is_stepwise: true, .. }]);
            if !is_stepwise || outcome.names.is_empty() {
                return Ok((outcome, reservation));
            }
        }
    }

    pub(super) async fn try_execute_operations(
        &self,
        client: &Client,
        operations: &[Operation],
        is_stale: bool,
    ) -> Result<(TxnOutcome, MemoryReservation), EnsembleError> {
        for attempt in 1..=ATTEMPTS_MAX {
            let mut reservation = self.0.response_memory.reservation(operations);
            let plan = self.read_and_plan(client, operations, is_stale, &mut reservation).await?;
            // After several attempts, accept a list that is not a consistent snapshot. That is safe
            // because the response carries the index of the first read. The client's next blocking
            // query passes that old index, and so returns the newer data.
            let is_enough = operations.len() == 1 && attempt >= READS_MAX;
            if let Some(outcome) = self.commit_plan(client, plan, is_enough).await? {
                return Ok((outcome, reservation));
            }
        }
        Err(EnsembleError::Busy)
    }

    async fn read_and_plan(
        &self,
        client: &Client,
        operations: &[Operation],
        is_stale: bool,
        reservation: &mut MemoryReservation,
    ) -> Result<TxnPlan, EnsembleError> {
        // The ZooKeeper `sync` request is pipelined: the server queues the reads after it, so it
        // costs no extra round trip.
        let synced = (!is_stale).then(|| client.sync("/"));
        let mut read_set = ReadSet::default();
        let mut size = 0;
        let plan = loop {
            match self.0.layout.plan_operations(operations, &read_set) {
                Ok(plan) => break plan,
                Err(reads) => {
                    self.perform_reads(client, reads, &mut read_set, &mut size, reservation).await?
                }
            }
        };
        if let Some(synced) = synced {
            synced.await?;
        }
        Ok(plan)
    }

    /// Performs the reads that a plan needs, pipelined. `size` accumulates the bytes read.
    async fn perform_reads(
        &self,
        client: &Client,
        reads: Vec<RequiredRead>,
        read_set: &mut ReadSet,
        size: &mut usize,
        reservation: &mut MemoryReservation,
    ) -> Result<(), EnsembleError> {
        let ask = |read: &RequiredRead| match read {
            RequiredRead::Node(path) => PendingRead::Node(client.get(path)),
            RequiredRead::Children(path) => PendingRead::Children(client.children(path)),
            RequiredRead::Clock => {
                PendingRead::Clock(client.set(&self.0.layout.clock_path(), "", None))
            }
        };
        let mut reads = reads.into_iter().peekable();
        while reads.peek().is_some() {
            let part: Vec<RequiredRead> = reads.by_ref().take(PIPELINE_MAX).collect();
            let pending_read: Vec<PendingRead> = part.iter().map(ask).collect();
            for (read, pending_read) in part.into_iter().zip(pending_read) {
                match (read, pending_read) {
                    (RequiredRead::Node(path), PendingRead::Node(future)) => {
                        let found = if_there(future.await)?;
                        let length = found.as_ref().map_or(0, |(data, _)| data.len());
                        *size += length;
                        reservation.add_value(length)?;
                        read_set.add_node(
                            path,
                            found.map(|(data, stat)| to_fetched_znode(data, &stat)),
                        );
                    }
                    (RequiredRead::Children(path), PendingRead::Children(future)) => {
                        let names = if_there(future.await)?.unwrap_or_default();
                        reservation.add_names(&path, &names)?;
                        read_set.add_children(path, names);
                    }
                    (_, PendingRead::Clock(future)) => read_set.add_clock(future.await?.mtime),
                    (
                        RequiredRead::Node(_) | RequiredRead::Children(_) | RequiredRead::Clock,
                        _,
                    ) => {
                        unreachable!("each read has its own request")
                    }
                }
            }
            if *size > LIST_MAX_BYTES {
                return Err(EnsembleError::TooMuch(LIST_MAX_BYTES >> 20));
            }
        }
        Ok(())
    }

    /// Commits a plan. Returns `None` after a conflict, and the caller must then make a new plan.
    async fn commit_plan(
        &self,
        client: &Client,
        plan: TxnPlan,
        is_enough: bool,
    ) -> Result<Option<TxnOutcome>, EnsembleError> {
        if plan.writes.is_empty() {
            let holds = is_enough || are_znodes_unchanged(client, &plan.preconditions).await?;
            return Ok(holds.then(|| plan.committed_outcome(0)));
        }
        let (transaction, size) = build_multi(&plan.writes);
        if size > REQUEST_MAX_BYTES {
            return Err(EnsembleError::TooLarge(size));
        }
        match client.multi(transaction).await {
            Ok(results) => {
                Ok(Some(plan.committed_outcome(results.iter().find_map(result_zxid).unwrap_or(0))))
            }
            Err(Error::Transaction { error, .. }) if *error == Error::NoNode => {
                self.create_parents(client, &plan.directories).await?;
                Ok(None)
            }
            Err(Error::Transaction { error, .. })
                if matches!(*error, Error::NodeExists | Error::BadVersion) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Creates missing parent znodes. The parents of keys are container znodes, which the ensemble
    /// deletes when their last key is gone.
    pub(super) async fn create_parents(
        &self,
        client: &Client,
        directories: &[String],
    ) -> Result<(), EnsembleError> {
        let base = match client.exists(&self.0.layout.clock_path()).await? {
            Some(_) => Vec::new(),
            None => self.0.layout.base_znodes(),
        };
        let create = |path: &String, mode| client.create(path, "").mode(mode).send();
        let mut futures: Vec<_> =
            base.iter().map(|path| create(path, ZnodeMode::Persistent)).collect();
        if !directories.is_empty() {
            let marked = client.set(&self.0.layout.directory_marker(), "", None);
            // The first entry is the persistent root of all keys.
            futures.extend(directories[1..].iter().map(|path| create(path, ZnodeMode::Container)));
            marked.await?;
        }
        for future in futures {
            match future.await {
                // `NoNode` means that an ancestor was deleted concurrently. The caller detects the
                // missing parent.
                Ok(_) | Err(Error::NodeExists | Error::NoNode) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// The znode that changes whenever the result of a read does.
    pub(super) fn watched_path(&self, operation: &Operation) -> Option<String> {
        if let Operation::Get(key) = operation {
            Some(self.0.layout.key_path(key))
        } else if let Operation::List(prefix) | Operation::Names(prefix) = operation {
            Some(self.0.layout.directory_path(prefix))
        } else {
            None
        }
    }

    /// Blocks until the result of an operation has a higher index than the client's, or until the
    /// wait time expires.
    pub(super) async fn run_blocking_query(
        &self,
        operation: &Operation,
        params: BlockingQueryParams,
    ) -> Result<(), EnsembleError> {
        let Some(path) = self.watched_path(operation) else { return Ok(()) };
        let until = Instant::now() + params.time;
        loop {
            let client = self.connected_client().await?;
            let (stat, mut change) = client.exists_watched(&path).await?;
            let index = match stat {
                Some(stat) => to_unsigned(stat.mzxid),
                // The index of a missing key is derived from its parent directories.
                None => {
                    let operations = std::slice::from_ref(operation);
                    let (outcome, _) =
                        self.try_execute_operations(&client, operations, true).await?;
                    outcome.index
                }
            };
            if index > params.index || tokio::time::timeout_at(until, change.next()).await.is_err()
            {
                return Ok(());
            }
        }
    }
}

/// Whether all of these znodes still exist unchanged.
async fn are_znodes_unchanged(
    client: &Client,
    proof: &[(String, Option<u64>)],
) -> Result<bool, EnsembleError> {
    let futures: Vec<_> = proof.iter().map(|(path, _)| client.exists(path)).collect();
    let mut holds = true;
    for (future, (_, modified)) in futures.into_iter().zip(proof) {
        holds &= is_unchanged(future.await?, *modified);
    }
    Ok(holds)
}

/// Whether a znode meets one of the [`TxnPlan::preconditions`].
pub(super) fn is_unchanged(stat: Option<Stat>, modified: Option<u64>) -> bool {
    stat.is_some_and(|stat| modified.is_none_or(|modified| modified == to_unsigned(stat.mzxid)))
}

/// The multi request for these writes, and its approximate size in bytes.
fn build_multi(writes: &[PlannedWrite]) -> (Transaction, usize) {
    let mut size = 0;
    let transaction = writes.iter().fold(Transaction::new(), |all, write| {
        let (path, data) = match write {
            PlannedWrite::Create(path, data) | PlannedWrite::Set(path, data, _) => {
                (path, data.len())
            }
            PlannedWrite::Delete(path, _) | PlannedWrite::Check(path, _) => (path, 0),
        };
        size += path.len() + data + OPERATION_SIZE;
        match write {
            PlannedWrite::Create(path, data) => {
                all.create(path, data.clone(), ZnodeMode::Persistent)
            }
            PlannedWrite::Set(path, data, version) => all.set(path, data.clone(), *version),
            PlannedWrite::Delete(path, version) => all.delete(path, *version),
            PlannedWrite::Check(path, version) => all.check(path, *version),
        }
    });
    (transaction, size)
}

/// The zxid of the transaction that produced a result.
pub(super) fn result_zxid(result: &OpResult) -> Option<u64> {
    match result {
        OpResult::Created(_, stat) | OpResult::Set(stat) => Some(to_unsigned(stat.mzxid)),
        OpResult::Deleted | OpResult::Checked => None,
    }
}

pub(super) fn to_fetched_znode(data: Bytes, stat: &Stat) -> FetchedZnode {
    FetchedZnode {
        data,
        version: stat.version,
        created: to_unsigned(stat.czxid),
        modified: to_unsigned(stat.mzxid),
        written_ms: stat.mtime,
    }
}

pub(super) fn to_unsigned(number: i64) -> u64 {
    u64::try_from(number).unwrap_or(0)
}

/// How many attempts may end in a conflict before the request fails.
pub(super) const ATTEMPTS_MAX: usize = 50;
/// How many times a list is read before an inconsistent result is accepted. Such a result mixes
/// data from before and after a concurrent write.
const READS_MAX: usize = 4;
/// The maximum number of reads in flight for one client request.
pub(super) const PIPELINE_MAX: usize = 64;
/// The maximum total size of the values in one response.
pub(super) const LIST_MAX_BYTES: usize = 64 << 20;
/// Servers accept only requests smaller than 1 MiB.
const REQUEST_MAX_BYTES: usize = 1_000_000;
/// The bytes that an operation needs besides its path and data: lengths, an ACL and flags.
const OPERATION_SIZE: usize = 60;
