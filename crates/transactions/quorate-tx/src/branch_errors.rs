//! The errors that keep prepared branches from finishing. Each process publishes its own in the
//! ephemeral znode `ROOT/errors/EPOCH`, one per line, so that an operator sees them from anywhere.

use crate::commit_store::{CommitStore, create_if_missing};
use crate::coordinator::Coordinator;
use crate::{Error, ResourceFailure, show_id};
use atomic_commit::manager::BranchIndex;
use atomic_commit::sweep::GlobalTransactionId;
use quorate_client::{Error as Refusal, ZnodeMode, if_there};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tx_layout::ERRORS;

/// Why a process has failed to commit or roll back a branch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BranchError {
    /// The transaction id.
    pub transaction: String,
    /// The name of the branch's database.
    pub database: String,
    /// The last error.
    pub error: String,
}

impl Coordinator {
    /// The errors that the processes have published after their last sweeps. A branch may have been
    /// finished since.
    ///
    /// # Errors
    /// If the ensemble cannot be queried.
    pub async fn branch_errors(&self) -> Result<Vec<BranchError>, Error> {
        let store = &self.shared.store;
        let texts =
            match store.read_children_data(&store.wait_for_lease().await.client, ERRORS).await {
                Err(Error::Ensemble(Refusal::NoNode)) => Vec::new(),
                texts => texts?,
            };
        let errors = texts.iter().flat_map(|(_, text)| text.lines()).filter_map(|line| {
            let mut words = line.splitn(3, ' ').map(str::to_owned);
            let (transaction, database) = (words.next()?, words.next()?);
            Some(BranchError { transaction, database, error: words.next()? })
        });
        Ok(errors.collect())
    }
}

/// The last error of each branch that this process has failed to finish, as a line of the znode.
#[derive(Debug, Default)]
pub(crate) struct LastBranchErrors(Mutex<BTreeMap<(GlobalTransactionId, BranchIndex), String>>);

/// The epoch and the text that this process has last published.
pub(crate) type PublishedErrors = (u64, String);

impl LastBranchErrors {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(GlobalTransactionId, BranchIndex), String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record_failure(
        &self,
        branch: (GlobalTransactionId, BranchIndex),
        database: &str,
        failure: &ResourceFailure,
    ) {
        let text: String = failure.to_string().replace('\n', " ").chars().take(TEXT_MAX).collect();
        let mut errors = self.lock();
        if errors.len() < BRANCHES_MAX || errors.contains_key(&branch) {
            errors.insert(branch, format!("{} {database} {text}\n", show_id(branch.0)));
        }
    }

    pub(crate) fn retain(&self, is_prepared: impl Fn(&(GlobalTransactionId, BranchIndex)) -> bool) {
        self.lock().retain(|branch, _| is_prepared(branch));
    }

    pub(crate) async fn publish(
        &self,
        store: &CommitStore,
        last: &mut PublishedErrors,
    ) -> Result<(), Error> {
        let lease = store.wait_for_lease().await;
        let text: String = self.lock().values().map(String::as_str).collect();
        if text == last.1 && (text.is_empty() || lease.epoch == last.0) {
            return Ok(());
        }
        let parent = format!("{}/{ERRORS}", store.root);
        let path = format!("{parent}/{}", lease.epoch);
        if if_there(lease.client.set(&path, text.clone(), None).await)?.is_none() {
            create_if_missing(&lease.client, &parent, "").await?;
            lease.client.create(&path, text.clone()).mode(ZnodeMode::Ephemeral).await?;
        }
        *last = (lease.epoch, text);
        Ok(())
    }
}

/// These two limits keep the text below the size limit of a znode.
const BRANCHES_MAX: usize = 500;
const TEXT_MAX: usize = 300;
