//! Reads keys from a server's own member, for clients that accept stale data.
//!
//! The server's ZooKeeper session is disconnected without a quorum, so these reads bypass it. They
//! use it only to wait for a change.

use super::operations::{
    LIST_MAX_BYTES, PIPELINE_MAX, is_unchanged, to_fetched_znode, to_unsigned,
};
use super::response_memory::MemoryReservation;
use super::{EnsembleClient, EnsembleError, RETRY_DELAY};
use crate::store::replica::{MemberReplica, ReplicaUnavailable};
use consul::kv::{Operation, ReadSet, RequiredRead, TxnOutcome, TxnPlan};
use consul::{ApiResponse, BlockingQueryParams, EnsembleRequest};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

impl From<ReplicaUnavailable> for EnsembleError {
    fn from(error: ReplicaUnavailable) -> EnsembleError {
        EnsembleError::NoServer(error.to_string())
    }
}

impl EnsembleClient {
    /// Responds to a request with this read. `None` if a write or a restore has interfered with a
    /// list.
    pub(crate) async fn respond_from_replica(
        &self,
        replica: &dyn MemberReplica,
        request: &EnsembleRequest,
        read: &Operation,
    ) -> Result<Option<ApiResponse>, EnsembleError> {
        let attempt = || async {
            let _permit = self.permit_for(std::slice::from_ref(read)).await;
            let mut reservation = self.0.response_memory.reservation(&[]);
            let plan = self.plan_from_replica(replica, read, &mut reservation).await?;
            let Some(outcome) = validate(replica, plan)? else { return Ok(None) };
            if outcome.is_half_restored() {
                return Ok(None);
            }
            let request = request.clone();
            Ok(Some(reservation.build_response(move || request.outcome_response(outcome)).await))
        };
        self.0.response_memory.retry_until_it_fits(attempt).await
    }

    async fn plan_from_replica(
        &self,
        replica: &dyn MemberReplica,
        operation: &Operation,
        reservation: &mut MemoryReservation,
    ) -> Result<TxnPlan, EnsembleError> {
        let mut read_set = ReadSet::default();
        let mut size = 0;
        loop {
            let planned = self.0.layout.plan_operations(std::slice::from_ref(operation), &read_set);
            let reads = match planned {
                Ok(plan) => return Ok(plan),
                Err(reads) => reads,
            };
            for (position, read) in (1_usize..).zip(reads) {
                size += perform_read(replica, read, &mut read_set, reservation)?;
                if size > LIST_MAX_BYTES {
                    return Err(EnsembleError::TooMuch(LIST_MAX_BYTES >> 20));
                }
                if position.is_multiple_of(PIPELINE_MAX) {
                    // This thread may also serve gossip.
                    yield_now().await;
                }
            }
        }
    }

    /// Runs a blocking query that an outage does not end. `is_futile` may end it during one.
    pub(crate) async fn wait_on_replica(
        &self,
        replica: &dyn MemberReplica,
        read: &Operation,
        params: BlockingQueryParams,
        is_futile: impl Fn() -> bool,
    ) {
        let wait = async {
            // The read that follows reports an error.
            while self.replica_index(replica, read).await.is_ok_and(|it| it <= params.index) {
                tokio::select! {
                    result = self.run_blocking_query(read, params) => {
                        if result.is_ok() || is_futile() {
                            return;
                        }
                        sleep(RETRY_DELAY / 4).await;
                    }
                    () = self.connection_loss() => {}
                }
            }
        };
        drop(timeout(params.time, wait).await);
    }

    /// The index of a read's result, without reading a whole list.
    async fn replica_index(
        &self,
        replica: &dyn MemberReplica,
        read: &Operation,
    ) -> Result<u64, EnsembleError> {
        if let Some(path) = self.watched_path(read)
            && let Some(stat) = replica.stat(&path)?
        {
            return Ok(to_unsigned(stat.mzxid));
        }
        let mut reservation = self.0.response_memory.reservation(&[]);
        let plan = self.plan_from_replica(replica, read, &mut reservation).await?;
        Ok(plan.committed_outcome(0).index)
    }

    /// Completes when the current session has been connected, and no longer is. A watch does not
    /// show that.
    async fn connection_loss(&self) {
        let Ok(client) = self.client() else { return std::future::pending().await };
        let mut status = client.subscribe();
        if status.wait_for(|status| status.is_connected()).await.is_err() {
            return std::future::pending().await;
        }
        drop(status.wait_for(|status| !status.is_connected()).await);
    }
}

/// Returns the length of the value that it has read.
fn perform_read(
    replica: &dyn MemberReplica,
    read: RequiredRead,
    read_set: &mut ReadSet,
    reservation: &mut MemoryReservation,
) -> Result<usize, EnsembleError> {
    match read {
        RequiredRead::Node(path) => {
            let found = replica.read(&path)?.map(|(data, stat)| to_fetched_znode(data, &stat));
            let length = found.as_ref().map_or(0, |znode| znode.data.len());
            reservation.add_value(length)?;
            read_set.add_node(path, found);
            Ok(length)
        }
        RequiredRead::Children(path) => {
            let names = replica.children(&path)?;
            reservation.add_names(&path, &names)?;
            read_set.add_children(path, names);
            Ok(0)
        }
        RequiredRead::Clock => unreachable!("only acquiring a lock needs the time"),
    }
}

/// The plan's outcome, if what it has read is from one point in time.
fn validate(
    replica: &dyn MemberReplica,
    plan: TxnPlan,
) -> Result<Option<TxnOutcome>, ReplicaUnavailable> {
    for (path, modified) in &plan.preconditions {
        if !is_unchanged(replica.stat(path)?, *modified) {
            return Ok(None);
        }
    }
    Ok(Some(plan.committed_outcome(0)))
}
