//! Reads the outcomes that the ensemble retains. `marks` defines their format.

use crate::Error;
use crate::commit_store::CommitStore;
use crate::coordinator::Coordinator;
use crate::marks::{MARKS_PER_BLOCK, OutcomeRetention, RetainedOutcome, RetentionHeader};
use atomic_commit::Outcome;
use atomic_commit::sweep::GlobalTransactionId;
use quorate_client::{Client, Error as Refusal, Transaction, ZnodeMode, if_there};
use std::sync::atomic::Ordering;
use tx_layout::OUTCOMES;

/// The status of a transaction, which any process can read from the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionStatus {
    /// The process with this label is alive, and has not recorded an outcome.
    InProgress(String),
    /// The commit is decided, but some branches may not have committed yet.
    Committing,
    /// All branches have committed.
    Committed,
    /// The transaction will never commit.
    Aborted,
    /// The ensemble has never seen the transaction, or its outcome has expired or was lost.
    NotKnown,
}

impl TransactionStatus {
    /// The decision, if there is one.
    #[must_use]
    pub fn outcome(&self) -> Option<Outcome> {
        match self {
            TransactionStatus::Committing | TransactionStatus::Committed => Some(Outcome::Commit),
            TransactionStatus::Aborted => Some(Outcome::Abort),
            TransactionStatus::InProgress(_) | TransactionStatus::NotKnown => None,
        }
    }
}

impl Coordinator {
    /// The status of a transaction of any process. See
    /// [`CoordinatorBuilder::keep_outcomes`](crate::CoordinatorBuilder::keep_outcomes).
    ///
    /// # Errors
    /// If the ensemble cannot be queried.
    pub async fn status(&self, id: GlobalTransactionId) -> Result<TransactionStatus, Error> {
        let store = &self.shared.store;
        let lease = store.wait_for_lease().await;
        let next = lease.next_number.load(Ordering::Relaxed);
        let is_own = id.epoch == lease.epoch;
        if is_own && !(lease.first_number..next).contains(&id.number) {
            return Ok(TransactionStatus::NotKnown);
        }
        let has_ended_here = is_own && !self.shared.in_progress().contains_key(&id);
        // The order of the reads matters. First read whether the process is alive. If it has ended,
        // it has written all its records, so the mark and the record that are read next are final.
        // Read the header last, so that it shows whether a missing block has expired.
        let client = &lease.client;
        let header_path = store.outcomes_path(id.epoch);
        client.sync(&store.root).await?;
        let header_read = client.exists(&header_path);
        let lease_read = client.get(&store.lease_path(id.epoch));
        let header_existed = header_read.await?.is_some();
        let live_process = if_there(lease_read.await)?;
        let mark = store.retained_outcome(client, id).await?;
        let record = store.read_record(client, id).await?.map(|record| record.outcome);
        match (mark, record) {
            (Some(RetainedOutcome::Aborted), _) | (None, Some(Outcome::Abort)) => {
                return Ok(TransactionStatus::Aborted);
            }
            (_, Some(Outcome::Commit)) if !has_ended_here => {
                return Ok(TransactionStatus::Committing);
            }
            (Some(_), _) | (None, Some(Outcome::Commit)) => {
                return Ok(TransactionStatus::Committed);
            }
            (None, None) => {}
        }
        let mut marks_every_commit = false;
        // A header that was created after the first read says nothing about the reads in between.
        if let Some((data, stat)) = if_there(client.get(&header_path).await)?
            && header_existed
            && let Some(header) = RetentionHeader::parse(&data)
        {
            if !header.covers(id.number, stat.num_children) {
                return Ok(TransactionStatus::NotKnown);
            }
            marks_every_commit = header.is_complete;
        }
        if let Some((label, _)) = live_process
            && !has_ended_here
        {
            return Ok(TransactionStatus::InProgress(String::from_utf8_lossy(&label).into_owned()));
        }
        // The transaction has ended without a trace. That proves an abort only if its process has
        // marked every commit, and the ensemble has all those marks.
        Ok(if marks_every_commit && !store.lost_epochs(client).await?.contains(id.epoch) {
            TransactionStatus::Aborted
        } else {
            TransactionStatus::NotKnown
        })
    }
}

impl CommitStore {
    pub(crate) fn outcomes_path(&self, epoch: u64) -> String {
        format!("{}/{OUTCOMES}/{epoch}", self.root)
    }

    pub(crate) fn block_path(&self, id: GlobalTransactionId) -> String {
        format!("{}/{}", self.outcomes_path(id.epoch), id.number / MARKS_PER_BLOCK)
    }

    pub(crate) async fn retained_outcome(
        &self,
        client: &Client,
        id: GlobalTransactionId,
    ) -> Result<Option<RetainedOutcome>, Refusal> {
        let block = if_there(client.get(&self.block_path(id)).await)?;
        Ok(block.and_then(|(block, _)| RetainedOutcome::read_from_block(&block, id.number)))
    }

    /// Stores an operator's decision on a transaction of a lost epoch as a mark. Keys, messages and
    /// the branches that appear later need it after its record is deleted.
    pub(crate) async fn retain_decision(
        &self,
        client: &Client,
        id: GlobalTransactionId,
        outcome: Outcome,
    ) -> Result<(), Refusal> {
        let (header_path, block_path) = (self.outcomes_path(id.epoch), self.block_path(id));
        let mut request = Transaction::new();
        if client.exists(&header_path).await?.is_none() {
            let header = RetentionHeader::new(id.number, OutcomeRetention::default());
            request = request.create(&header_path, header.to_string(), ZnodeMode::Persistent);
        }
        let (marks, stat) = if_there(client.get(&block_path).await)?.unzip();
        let mut marks: Vec<u8> = marks.unwrap_or_default().into();
        let mark = match outcome {
            Outcome::Commit => RetainedOutcome::Committed,
            Outcome::Abort => RetainedOutcome::Aborted,
        };
        mark.write_to_block(&mut marks, id.number);
        request = match stat {
            Some(stat) => request.set(&block_path, marks, Some(stat.version)),
            None => request.create(&block_path, marks, ZnodeMode::Persistent),
        };
        client.multi(request).await.map(drop)
    }
}

/// The numeric children of a znode, sorted.
pub(crate) async fn numeric_children(client: &Client, path: &str) -> Result<Vec<u64>, Refusal> {
    let names = client.children(path).await?;
    let mut numbers: Vec<u64> = names.iter().filter_map(|name| name.parse().ok()).collect();
    numbers.sort();
    Ok(numbers)
}
