//! The session of a coordinator that only reads, as `quorate tx list` does.
//!
//! It registers nowhere and creates no znode, so it must work with a root that is missing, or that
//! a restore has left without its children.

use crate::Error;
use crate::commit_store::read_domain;
use crate::lease::{CoordinatorLease, LeaseResult, random_domain};
use quorate_client::{Builder, if_there};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Keeps a session until the commit store is dropped.
pub(crate) async fn maintain_session(
    root: String,
    builder: Builder,
    leases: watch::Sender<LeaseResult>,
) {
    loop {
        let Err(error) = tokio::select! {
            ended = follow_root(&root, &builder, &leases) => ended,
            () = leases.closed() => return,
        };
        let _ = leases.send_replace(Err(Some(error)));
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Reads the domain again whenever a process sets up the root, or an operator deletes it.
async fn follow_root(
    root: &str,
    builder: &Builder,
    leases: &watch::Sender<LeaseResult>,
) -> Result<Infallible, Error> {
    let client = builder.clone().connect().await?;
    loop {
        client.sync(root).await?;
        let (_, mut change) = client.exists_watched(&last_parent_path(root)).await?;
        // With a domain that no branch has, all branches are listed as those of another root.
        let domain = if_there(read_domain(&client, root).await)?.map_or_else(random_domain, Ok)?;
        let lease = CoordinatorLease::unregistered(client.clone(), root, domain);
        let _ = leases.send_replace(Ok(Arc::new(lease)));
        change.next().await;
    }
}

/// Of the parents that a survey reads, a process creates this one last.
pub(crate) fn last_parent_path(root: &str) -> String {
    format!("{root}/{}", tx_layout::REPORTS)
}

const RETRY_DELAY: Duration = Duration::from_secs(1);
