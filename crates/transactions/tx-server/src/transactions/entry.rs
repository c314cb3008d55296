//! One transaction of this server, from its beginning until its outcome is final.

use crate::ensemble::ENSEMBLE_MAX;
use crate::transactions::client_database::ClientBranch;
use crate::{ClientDatabase, State, Summary};
use quorate_tx::{
    BranchName, CommitCompletion, Coordinator, Error, GlobalTransactionId, Transaction,
    TransactionStatus, show_id,
};
use serde::Serialize;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

pub(crate) struct TransactionEntry {
    /// `None` once the transaction is ending.
    pub(crate) work: Mutex<Option<OpenClientTransaction>>,
    /// What the client has requested: `true` for a commit, `false` for an abort. The first request
    /// wins.
    commit_requested: watch::Sender<Option<bool>>,
    /// The branches that the client has not prepared and does not need. It is set before the
    /// client's request.
    pub(crate) withdrawn: OnceLock<Vec<ClientBranch>>,
    state: watch::Sender<TransactionState>,
    pub(crate) timeout: Duration,
    pub(crate) deadline: Instant,
}

pub(crate) struct OpenClientTransaction {
    pub(crate) transaction: Transaction,
    /// The branches that clients work on.
    pub(crate) client_branches: Vec<(ClientDatabase, BranchName)>,
}

/// The state of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum TransactionState {
    /// The client is still working.
    Open,
    /// All branches have committed.
    Committed,
    /// The commit is decided, but some branches have not committed yet.
    Committing,
    /// The transaction will never commit.
    Aborted {
        /// Why not.
        reason: String,
    },
    /// The ensemble has not confirmed yet whether it has recorded the commit.
    Unknown,
}

impl TransactionEntry {
    pub(crate) fn new(transaction: Transaction, timeout: Duration) -> TransactionEntry {
        TransactionEntry {
            work: Mutex::new(Some(OpenClientTransaction {
                transaction,
                client_branches: Vec::new(),
            })),
            commit_requested: watch::Sender::new(None),
            withdrawn: OnceLock::new(),
            state: watch::Sender::new(TransactionState::Open),
            timeout,
            deadline: Instant::now() + timeout,
        }
    }

    /// Requests a commit or an abort, and waits until the transaction is no longer open. The
    /// returned state need not be final.
    pub(crate) async fn commit_or_abort(&self, commits: bool) -> TransactionState {
        self.commit_requested
            .send_if_modified(|request| request.is_none() && request.replace(commits).is_none());
        self.wait_for_end().await
    }

    /// The state of a transaction that is ending.
    pub(crate) async fn wait_for_end(&self) -> TransactionState {
        let state = self.wait_for_state(ANSWER_MAX, |state| *state != TransactionState::Open).await;
        if state == TransactionState::Open { TransactionState::Unknown } else { state }
    }

    /// The state after waiting up to `time` for a final one. While a commit request waits for a
    /// slow database, only the ensemble shows that the commit is decided.
    pub(crate) async fn current_state(
        &self,
        id: GlobalTransactionId,
        coordinator: &Coordinator,
        time: Duration,
    ) -> TransactionState {
        let state = self.wait_for_state(time, TransactionState::is_final).await;
        if state != TransactionState::Open || *self.commit_requested.borrow() != Some(true) {
            return state;
        }
        match tokio::time::timeout(FLUSH_MAX, coordinator.status(id)).await {
            Ok(Ok(TransactionStatus::Committing)) => TransactionState::Committing,
            _ => self.state.borrow().clone(),
        }
    }

    async fn wait_for_state(
        &self,
        time: Duration,
        until: fn(&TransactionState) -> bool,
    ) -> TransactionState {
        let mut states = self.state.subscribe();
        let _ = tokio::time::timeout(time, states.wait_for(until)).await;
        states.borrow().clone()
    }

    /// Ends the transaction when its client requests it or its timeout expires. Returns the last
    /// state.
    pub(crate) async fn run_to_completion(
        &self,
        id: GlobalTransactionId,
        coordinator: &Coordinator,
    ) -> TransactionState {
        let mut requests = self.commit_requested.subscribe();
        let is_resolved = tokio::select! {
            _ = tokio::time::timeout_at(self.deadline, requests.wait_for(Option::is_some)) => false,
            () = coordinator.wait_until_aborted(id) => true,
        };
        let work = self.work.lock().await.take();
        let OpenClientTransaction { mut transaction, mut client_branches } =
            work.expect("only this function takes it");
        let request = requests.borrow().filter(|_| Instant::now() < self.deadline);
        for ClientBranch { database, branch } in self.withdrawn.get().into_iter().flatten() {
            if let Some(withdrawn) = transaction.withdraw(database, branch) {
                client_branches.retain(|(_, name)| *name != withdrawn);
            }
        }
        let mut state = if request == Some(true) {
            TransactionState::from_commit_result(transaction.commit().await)
        } else {
            // Only a client can know whether its rollback has left writes.
            let _ = transaction.roll_back().await;
            let reason = if request.is_some() || is_resolved { "on request" } else { "timed out" };
            TransactionState::Aborted { reason: reason.to_owned() }
        };
        if matches!(state, TransactionState::Aborted { .. }) {
            // Flush the abort to the ensemble, because the client may query another server next.
            let _ = tokio::time::timeout(FLUSH_MAX, coordinator.flush()).await;
        }
        self.state.send_replace(state.clone());
        while state == TransactionState::Unknown {
            tokio::time::sleep(ASK_EVERY).await;
            match tokio::time::timeout(ENSEMBLE_MAX, coordinator.status(id)).await {
                Ok(Ok(TransactionStatus::NotKnown)) => return state,
                Ok(Ok(status)) => state = TransactionState::from_outcome(&status).unwrap_or(state),
                Ok(Err(_)) | Err(_) => {}
            }
            self.state.send_replace(state.clone());
        }
        if state == TransactionState::Committing {
            coordinator.wait_until_finished(&show_id(id)).await;
            state = TransactionState::Committed;
            self.state.send_replace(TransactionState::Committed);
        }
        if state != TransactionState::Committed && !client_branches.is_empty() {
            tokio::spawn(disconnect_clients(
                client_branches,
                self.deadline.min(Instant::now() + ROLLBACK_GRACE),
            ));
        }
        state
    }
}

/// Releases the locks of clients that still work on the branches of an aborted transaction.
async fn disconnect_clients(lent: Vec<(ClientDatabase, BranchName)>, at: Instant) {
    tokio::time::sleep_until(at).await;
    for (database, branch) in lent {
        let done = tokio::time::timeout(ENSEMBLE_MAX, database.disconnect_client(&branch)).await;
        if let Ok(Err(failure)) = done {
            tracing::warn!(%branch, %failure, "a client of an aborted transaction may keep its locks");
        }
    }
}

impl TransactionState {
    pub(crate) fn summary(self, id: GlobalTransactionId) -> Summary {
        let (state, reason) = match &self {
            TransactionState::Open => (State::Open, None),
            TransactionState::Committed => (State::Committed, None),
            TransactionState::Committing => (State::Committing, None),
            TransactionState::Aborted { reason } => (State::Aborted, Some(reason.as_str())),
            TransactionState::Unknown => (State::Unknown, None),
        };
        Summary::new(&show_id(id), state, reason)
    }

    pub(crate) fn is_final(&self) -> bool {
        matches!(self, TransactionState::Committed | TransactionState::Aborted { .. })
    }

    /// The state of a decided transaction.
    pub(crate) fn from_outcome(status: &TransactionStatus) -> Option<TransactionState> {
        match status {
            TransactionStatus::Committing => Some(TransactionState::Committing),
            TransactionStatus::Committed => Some(TransactionState::Committed),
            TransactionStatus::Aborted => {
                Some(TransactionState::Aborted { reason: "it was rolled back".to_owned() })
            }
            TransactionStatus::InProgress(_) | TransactionStatus::NotKnown => None,
        }
    }

    fn from_commit_result(commit: Result<CommitCompletion, Error>) -> TransactionState {
        match commit {
            Ok(CommitCompletion::Everywhere) => TransactionState::Committed,
            Ok(CommitCompletion::BeingFinished) => TransactionState::Committing,
            Err(Error::Aborted(why)) => TransactionState::Aborted { reason: why.to_string() },
            Err(ended @ Error::BranchEnded { .. }) => {
                TransactionState::Aborted { reason: ended.to_string() }
            }
            Err(_) => TransactionState::Unknown,
        }
    }
}

/// The maximum time that a client waits for a response.
pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(60);
/// The interval at which the ensemble is polled for a pending outcome.
pub(crate) const ASK_EVERY: Duration = Duration::from_millis(200);
const FLUSH_MAX: Duration = Duration::from_secs(1);
/// After an abort, a client has this long to roll back before it is disconnected.
const ROLLBACK_GRACE: Duration = Duration::from_secs(2);
