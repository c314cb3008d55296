//! A custom resource that holds a number in memory. It notifies the test when it is asked to vote.

use quorate_tx::{
    BranchName, FinishBranchResult, Outcome, PreparedBranch, Resource, ResourceFailure,
};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;

#[derive(Clone)]
pub(crate) struct MockResource {
    pub(crate) name: &'static str,
    pub(crate) total: Arc<Mutex<i64>>,
    pub(crate) prepared: Arc<Mutex<BTreeMap<String, i64>>>,
    /// Notified when the branch is asked to prepare.
    pub(crate) is_asked: Arc<Notify>,
    /// If set, the witness votes only after this is notified.
    pub(crate) may_vote: Option<Arc<Notify>>,
    /// How many more attempts to finish a branch will fail, as if the disk were full.
    pub(crate) refusals: Arc<AtomicU32>,
}

impl Default for MockResource {
    fn default() -> MockResource {
        MockResource {
            name: "witness",
            total: Arc::default(),
            prepared: Arc::default(),
            is_asked: Arc::default(),
            may_vote: None,
            refusals: Arc::default(),
        }
    }
}

impl Resource for MockResource {
    type Work = i64;

    fn name(&self) -> &str {
        self.name
    }

    async fn identity(&self) -> Result<String, ResourceFailure> {
        Ok("memory".to_owned())
    }

    async fn begin(&self, _branch: &BranchName, _time: Duration) -> Result<i64, ResourceFailure> {
        Ok(0)
    }

    async fn prepare(
        &self,
        work: &mut i64,
        branch: &BranchName,
    ) -> Result<String, ResourceFailure> {
        self.is_asked.notify_one();
        if let Some(may_vote) = &self.may_vote {
            may_vote.notified().await;
        }
        if *work < 0 {
            return Err(ResourceFailure::Refused("it only grows".to_owned()));
        }
        self.prepared.lock().unwrap().insert(branch.to_string(), *work);
        Ok(String::new())
    }

    async fn commit_alone(
        &self,
        work: &mut i64,
        _branch: &BranchName,
    ) -> Result<(), ResourceFailure> {
        *self.total.lock().unwrap() += *work;
        Ok(())
    }

    async fn finish(
        &self,
        _work: Option<&mut i64>,
        branch: &BranchName,
        outcome: Outcome,
    ) -> Result<FinishBranchResult, ResourceFailure> {
        let refuse = |left: u32| left.checked_sub(1);
        if self.refusals.try_update(Ordering::Relaxed, Ordering::Relaxed, refuse).is_ok() {
            return Err(ResourceFailure::Refused("no space left on device".to_owned()));
        }
        let amount = self.prepared.lock().unwrap().remove(&branch.to_string());
        if outcome == Outcome::Commit {
            *self.total.lock().unwrap() += amount.unwrap_or(0);
        }
        Ok(if amount.is_some() { FinishBranchResult::Branch } else { FinishBranchResult::Nothing })
    }

    async fn prepared(&self) -> Result<Vec<PreparedBranch>, ResourceFailure> {
        let names = self.prepared.lock().unwrap().keys().cloned().collect::<Vec<_>>();
        Ok(names.into_iter().map(|name| PreparedBranch { name, age: None }).collect())
    }
}
