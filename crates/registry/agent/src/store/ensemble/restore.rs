//! The writes that restore a snapshot, and how readers wait for them.
//!
//! A restore has a ZooKeeper session of its own, which holds the lock and makes all its writes. So
//! a restore that has lost the lock can write no more, and other requests do not queue behind it.

use super::operations::{ATTEMPTS_MAX, to_unsigned};
use super::{EnsembleClient, EnsembleError, RETRY_DELAY};
use crate::host::start::random_seeded_rng;
use consul::ApiResponse;
use consul::acl::{SavedAcls, TokenId};
use consul::kv::{IndexOffset, Operation, RestoreProgress, RestoreStep, ZnodeLayout};
use quorate_client::{Client, Error, ZnodeMode, if_there};
use std::sync::PoisonError;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// The session that holds the lock for restores.
#[derive(Debug)]
pub(crate) struct RestoreSession {
    ensemble: EnsembleClient,
    client: Client,
}

impl EnsembleClient {
    pub(crate) fn layout(&self) -> &ZnodeLayout {
        &self.0.layout
    }

    /// Waits until this server's member has every write that has been acknowledged.
    pub(crate) async fn catch_up(&self) -> Result<(), EnsembleError> {
        Ok(self.connected_client().await?.sync("/").await?)
    }

    /// Takes the lock. The wait outlasts the session of a restore whose server has crashed.
    pub(crate) async fn begin_restore(&self) -> Result<RestoreSession, EnsembleError> {
        let builder = self.0.builder.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let builder = builder.map_err(EnsembleError::NoServer)?;
        let client = builder.session_timeout(SESSION_TIMEOUT).request_timeout(STEP_MAX).start()?;
        let (lock, until) = (self.0.layout.restore_lock_path(), Instant::now() + LOCK_WAIT_MAX);
        loop {
            match client.create(&lock, "").mode(ZnodeMode::Ephemeral).await {
                Ok(_) => return Ok(RestoreSession { ensemble: self.clone(), client }),
                Err(Error::NodeExists) => {}
                Err(error) => return Err(error.into()),
            }
            let (holder, mut change) = client.exists_watched(&lock).await?;
            if holder.is_some() && timeout_at(until, change.next()).await.is_err() {
                let text = "another restore is running, so this one has changed nothing";
                return Err(EnsembleError::Denied(ApiResponse::text(409, text)));
            }
        }
    }

    /// Waits for the next step of a restore. Fails after `until`, or if no restore is running.
    pub(super) async fn wait_for_restore_step(&self, until: Instant) -> Result<(), EnsembleError> {
        let client = self.connected_client().await?;
        // A restore that ends deletes its marker before its lock.
        let lock = client.exists(&self.0.layout.restore_lock_path());
        let marker = client.exists_watched(&self.0.layout.restore_marker());
        let (lock, (marker, mut step)) = (lock.await?, marker.await?);
        if marker.is_none() {
            return Ok(());
        }
        if lock.is_none() || Instant::now() >= until {
            return Err(EnsembleError::HalfRestored);
        }
        // The last step may have come just before the watch.
        drop(timeout(RETRY_DELAY, step.next()).await);
        Ok(())
    }
}

impl RestoreSession {
    /// Like [`EnsembleClient::catch_up`], and also waits for this session's earlier writes.
    pub(crate) async fn catch_up(&self) -> Result<(), EnsembleError> {
        Ok(self.client.sync("/").await?)
    }

    /// Keeps the marker of an interrupted restore.
    pub(crate) async fn create_marker(&self) -> Result<(), EnsembleError> {
        let path = self.ensemble.layout().restore_marker();
        match self.client.create(&path, RestoreProgress::default().encode()).await {
            Ok(_) | Err(Error::NodeExists) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) async fn delete_marker(&self) -> Result<(), EnsembleError> {
        if_there(self.client.delete(&self.ensemble.layout().restore_marker(), None).await)?;
        Ok(())
    }

    pub(crate) async fn raise_index_offset(
        &self,
        offset: IndexOffset,
    ) -> Result<(), EnsembleError> {
        let path = self.ensemble.layout().index_offset_path();
        if if_there(self.client.set(&path, offset.encode(), None).await)?.is_none() {
            self.client.create(&path, offset.encode()).await?;
        }
        self.ensemble.read_index_offset(&self.client).await
    }

    pub(crate) async fn write_keys(&self, step: RestoreStep) -> Result<(), EnsembleError> {
        let operations = [Operation::Restore(step)];
        self.ensemble.try_execute_operations(&self.client, &operations, false).await.map(drop)
    }

    /// Returns once this server's copy of the ACLs is the snapshot's. `caller` is the token that
    /// has asked for the restore.
    pub(crate) async fn write_acls(
        &self,
        saved: &SavedAcls,
        caller: TokenId,
    ) -> Result<(), EnsembleError> {
        let RestoreSession { ensemble, client } = self;
        let acl = ensemble.private_acl(client).await?;
        let (mut rng, mut conflicts) = (random_seeded_rng(), 0);
        while conflicts < ATTEMPTS_MAX {
            let pass = ensemble.refresh_acls().await?;
            let (head, stat) = pass.found.clone().unzip();
            let tokens = ensemble.0.host.acl();
            let stored = tokens.stored.as_ref().ok_or(EnsembleError::OpenZnodes)?;
            if stored.index() == stat.map_or(0, |stat| to_unsigned(stat.mzxid)) {
                let plan =
                    saved.plan_step(stored, &head.unwrap_or_default(), &caller, rng.next_u64());
                if plan.records.is_empty() {
                    return Ok(());
                }
                if ensemble.commit_acl_plan(client, &plan, stat, &acl).await?.is_some() {
                    conflicts = 0;
                    continue;
                }
            }
            drop(pass);
            conflicts += 1;
            sleep(Duration::from_millis(rng.below(2 * conflicts as u64))).await;
        }
        Err(EnsembleError::Busy)
    }

    /// Releases the lock. Without a quorum, it is released when the session expires.
    pub(crate) async fn close(&self) {
        drop(timeout(STEP_MAX, self.client.clone().close()).await);
    }
}

/// Longer than the election of a leader.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a restore waits for one response.
const STEP_MAX: Duration = Duration::from_secs(20);
/// How long it waits for another restore.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(30);
/// How long a list waits for a restore to pass its keys. An agent gives a server twice as long.
pub(super) const LIST_WAIT_MAX: Duration = Duration::from_secs(30);
