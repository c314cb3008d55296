//! Keeps the agent's copy of the stored ACLs current.
//!
//! Invariant: the agent accepts no record while other clients of the ensemble could have written
//! it.

use super::operations::{PIPELINE_MAX, to_unsigned};
use super::{EnsembleClient, EnsembleError, REQUEST_MAX, RETRY_DELAY};
use consul::acl::{AclFetch, AclFetchStep, AclHead, AclUpdate};
use quorate_client::{Client, Stat, if_there};
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{sleep, timeout};

/// Makes the passes that read the ACLs, and the writes, take turns.
#[derive(Debug, Default)]
pub(super) struct AclCopyState {
    /// How many passes have begun.
    passes: AtomicU64,
    last_pass: Mutex<LastPass>,
    /// The index of the copy, for blocking queries.
    pub(super) index: watch::Sender<u64>,
}

#[derive(Debug, Default)]
pub(super) struct LastPass {
    number: u64,
    error: Option<EnsembleError>,
    /// The newest head that the pass saw, if the znode exists.
    pub(super) head: Option<(AclHead, Stat)>,
}

impl EnsembleClient {
    /// Follows the ACLs in the ensemble for as long as the agent runs.
    pub(super) async fn follow_stored_acls(self) {
        loop {
            let Err(error) = self.watch_stored_acls().await;
            if matches!(error, EnsembleError::Client(quorate_client::Error::Closed)) {
                return;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn watch_stored_acls(&self) -> Result<Infallible, EnsembleError> {
        while !self.0.host.acl().is_enabled() {
            sleep(RETRY_DELAY).await;
        }
        drop(self.refresh_acls().await?);
        let client = self.connected_client().await?;
        loop {
            let (_, mut change) = client.exists_watched(&self.0.layout.acl_head_path()).await?;
            drop(self.refresh_acls().await?);
            let ttl = self.0.host.with_core(|core, _, _| core.acl_copy_ttl());
            drop(timeout(ttl / 3, change.next()).await);
        }
    }

    /// Asks the ensemble about a token that the copy does not admit. So a new token works on every
    /// agent at once, and an unknown one is refused only if a quorum agrees.
    pub(crate) async fn look_up_token(&self, secret: Option<&str>) {
        let store = self.0.host.acl();
        if store.stored.is_some() && store.rules_for_secret(secret).is_err() {
            self.try_refresh_acls().await;
        }
    }

    /// Waits a few seconds at most for the copy to become current.
    pub(crate) async fn try_refresh_acls(&self) {
        // A long pass must go on after its caller has given up, or none might ever finish.
        let ensemble = self.clone();
        let pass = tokio::spawn(async move { drop(ensemble.refresh_acls().await) });
        if timeout(REQUEST_MAX, pass).await.is_err() {
            self.0.host.with_core(|core, now, out| core.finish_acl_fetch(now, now, None, out));
        }
    }

    /// Brings the copy up to date. Callers that wait together share one pass. The copy does not
    /// change while the caller holds the result.
    pub(super) async fn refresh_acls(&self) -> Result<MutexGuard<'_, LastPass>, EnsembleError> {
        let (state, host) = (&self.0.acl_copy, &self.0.host);
        let begun = state.passes.load(Ordering::SeqCst);
        let mut last = state.last_pass.lock().await;
        if last.number <= begun {
            let (number, started) = (state.passes.fetch_add(1, Ordering::SeqCst) + 1, host.now());
            let (update, error) = match self.fetch_acls(&mut last.head).await {
                Ok(update) => (Some(update), None),
                Err(error) => (None, Some(error)),
            };
            log_pass(last.error.as_ref(), error.as_ref());
            last.number = number;
            last.error = error;
            if host.with_core(|core, now, out| core.finish_acl_fetch(now, started, update, out)) {
                host.schedule_acl_save();
                state.index.send_replace(host.acl().stored.as_ref().map_or(0, |it| it.index()));
            }
        }
        last.error.clone().map_or(Ok(last), Err)
    }

    async fn fetch_acls(
        &self,
        head: &mut Option<(AclHead, Stat)>,
    ) -> Result<AclUpdate, EnsembleError> {
        let (client, path) = (self.connected_client().await?, self.0.layout.acl_head_path());
        let fetch = self.0.host.acl().stored.as_ref().map(consul::acl::StoredAcls::begin_fetch);
        let (mut fetch, mut is_trusted) = (fetch.ok_or(EnsembleError::OpenZnodes)?, false);
        client.sync(&path).await?;
        loop {
            *head = self.read_acl_head(&client).await?;
            let step = fetch.next_step(head.as_ref().map_or(&AclHead::default(), |(head, _)| head));
            let names = match step {
                AclFetchStep::Done(update) => return Ok(update),
                AclFetchStep::Read(names) => names.into_iter().collect(),
                AclFetchStep::ReadAll => {
                    if_there(client.children(&path).await)?.unwrap_or_default()
                }
            };
            if head.is_some() && !std::mem::replace(&mut is_trusted, true) {
                self.private_acl(&client).await?;
            }
            read_records(&client, &path, &names, &mut fetch).await?;
        }
    }

    async fn read_acl_head(
        &self,
        client: &Client,
    ) -> Result<Option<(AclHead, Stat)>, EnsembleError> {
        let path = self.0.layout.acl_head_path();
        let Some((data, stat)) = if_there(client.get(&path).await)? else { return Ok(None) };
        let head = AclHead::decode(&data, to_unsigned(stat.mzxid));
        Ok(Some((head.map_err(|_| EnsembleError::Unreadable(path))?, stat)))
    }

    /// The ZooKeeper ACL for the records. Fails if other clients could read or change them.
    pub(super) async fn private_acl(
        &self,
        client: &Client,
    ) -> Result<Vec<quorate_client::Acl>, EnsembleError> {
        let subtree = self.0.subtree.as_ref().ok_or(EnsembleError::OpenZnodes)?;
        let acl = subtree.private_acl(client, &self.0.layout.acl_head_path()).await?;
        acl.ok_or(EnsembleError::OpenZnodes)
    }
}

async fn read_records(
    client: &Client,
    parent: &str,
    names: &[String],
    fetch: &mut AclFetch,
) -> Result<(), EnsembleError> {
    for names in names.chunks(PIPELINE_MAX) {
        let reads: Vec<_> =
            names.iter().map(|name| client.get(&format!("{parent}/{name}"))).collect();
        for (name, read) in names.iter().zip(reads) {
            if let Some((data, stat)) = if_there(read.await)?
                && !fetch.add_record(
                    name,
                    &data,
                    (to_unsigned(stat.czxid), to_unsigned(stat.mzxid)),
                )
            {
                tracing::error!(parent, name, "ignoring a znode that is no token, policy or role");
            }
        }
    }
    Ok(())
}

fn log_pass(previous: Option<&EnsembleError>, error: Option<&EnsembleError>) {
    match (previous, error) {
        (None, Some(error)) => {
            tracing::warn!(%error, "cannot read the ACLs in the ensemble, so revocations do not arrive");
        }
        (Some(_), None) => tracing::info!("the agent's copy of the ACLs is current again"),
        (None, None) | (Some(_), Some(_)) => {}
    }
}
