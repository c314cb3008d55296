//! The lease: this process's registration in the ensemble. It is an ephemeral znode, and the
//! process can record commits only while that znode exists.

use crate::commit_store::{
    CommitStore, create_if_missing, epoch_of, invalid_znode_error, read_domain,
};
use crate::continuity::LeaseClaim;
use crate::marks::RetentionHeader;
use crate::{Domain, Error};
use atomic_commit::sweep::GlobalTransactionId;
use quorate_client::{Builder, Client, Error as Refusal, ZnodeMode};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tx_layout::{FENCE, LEASES, LIVE, LOG, OUTCOMES, REPORTS};
use znode_acls::ProtectedSubtree;

/// A registration in the ensemble, which grants the right to record commits while its session is
/// alive.
#[derive(Debug)]
pub(crate) struct CoordinatorLease {
    pub(crate) client: Client,
    pub(crate) epoch: u64,
    pub(crate) domain: Domain,
    /// The path of the ephemeral znode.
    pub(crate) znode_path: String,
    /// The number of the lease's first transaction. It is random so that transaction IDs do not
    /// repeat: epochs start over when the root is deleted or restored, and services recognize a
    /// transaction by its ID alone.
    pub(crate) first_number: u64,
    /// The number of the lease's next transaction.
    pub(crate) next_number: AtomicU64,
    /// `None` if the process retains no outcomes, as the commands of operators do.
    trace: Option<OwnTrace>,
    has_left: AtomicBool,
}

/// The znode that counts the heartbeats of a lease in its version.
#[derive(Debug)]
struct OwnTrace {
    path: String,
    /// The last version that the ensemble has acknowledged.
    heartbeat: AtomicU32,
}

/// The current lease, or the reason why there is none.
pub(crate) type LeaseResult = Result<Arc<CoordinatorLease>, Option<Error>>;

impl CoordinatorLease {
    /// The lease of a reader. No process has its epoch or its znode, so it cannot record a commit.
    pub(crate) fn unregistered(client: Client, root: &str, domain: Domain) -> CoordinatorLease {
        CoordinatorLease {
            client,
            epoch: u64::MAX,
            domain,
            znode_path: format!("{root}/unregistered"),
            first_number: 0,
            next_number: AtomicU64::new(0),
            trace: None,
            has_left: AtomicBool::new(true),
        }
    }

    /// Deregisters, so that other processes can finish the remaining transactions immediately.
    pub(crate) async fn release(&self) {
        if !self.has_left.swap(true, Ordering::Relaxed) {
            let _ = self.client.with_timeout(LEAVE_MAX).delete(&self.znode_path, None).await;
        }
    }

    /// Whether the ensemble confirms that this lease can still record commits.
    pub(crate) async fn is_live(&self) -> bool {
        let _ = self.client.sync(&self.znode_path).await;
        matches!(self.client.exists(&self.znode_path).await, Ok(Some(_)))
    }

    /// What the ensemble must know by now of the lease of this transaction.
    pub(crate) fn claim(&self, number: u64) -> LeaseClaim {
        let heartbeat = self.trace.as_ref().map(|trace| trace.heartbeat.load(Ordering::Relaxed));
        LeaseClaim { id: GlobalTransactionId { epoch: self.epoch, number }, heartbeat }
    }

    /// Returns if the ensemble lacks a heartbeat. A copy of an older disk can revive the session,
    /// so this may be the only sign of it.
    async fn send_heartbeats(&self) {
        while let Some(OwnTrace { path, heartbeat }) = &self.trace {
            tokio::time::sleep(HEARTBEAT_EVERY).await;
            if self.has_left.load(Ordering::Relaxed) {
                break;
            }
            let known = heartbeat.load(Ordering::Relaxed).cast_signed();
            let stat = match self.client.set(path, self.first_number.to_string(), Some(known)).await
            {
                // The response to the previous heartbeat may have been lost.
                Err(Refusal::BadVersion) => self.client.get(path).await.map(|(_, stat)| stat),
                written => written,
            };
            match stat {
                Ok(stat) if stat.version >= known => {
                    heartbeat.store(stat.version.cast_unsigned(), Ordering::Relaxed);
                }
                Ok(_) | Err(Refusal::NoNode) => return,
                Err(error) => tracing::debug!(%error, "cannot write a heartbeat"),
            }
        }
        std::future::pending().await
    }

    /// Waits until the session ends, or an operator deletes the znode.
    async fn wait_until_lost(&self) {
        loop {
            match self.client.exists_watched(&self.znode_path).await {
                Ok((Some(_), mut watch)) => drop(watch.next().await),
                Ok((None, _)) if self.has_left.load(Ordering::Relaxed) => {
                    return std::future::pending().await;
                }
                Ok((None, _)) => return,
                Err(error) if error.is_final() => return,
                Err(_) => tokio::time::sleep(RETRY_DELAY.0).await,
            }
        }
    }

    /// `previous` is the domain and the last claim of this process's previous lease.
    async fn acquire(
        store: &CommitStore,
        builder: &Builder,
        subtree: &ProtectedSubtree,
        previous: Option<(Domain, LeaseClaim)>,
    ) -> Result<CoordinatorLease, Error> {
        let client = builder.clone().connect().await?;
        let root = &store.root;
        client.create_all(root.rsplit_once('/').map_or("", |(parent, _)| parent)).await?;
        create_if_missing(&client, root, &random_domain()?.to_string()).await?;
        subtree.prepare_session(&client).await?;
        for parent in [LIVE, LEASES, LOG, OUTCOMES, REPORTS, FENCE] {
            create_if_missing(&client, &format!("{root}/{parent}"), "").await?;
        }
        let domain = read_domain(&client, root).await?;
        if let Some((previous_domain, claim)) = previous
            && previous_domain == domain
        {
            store.check_claims(&client, [claim]).await?;
        }
        let (znode_path, epoch) = register(store, &client).await?;
        create_if_missing(&client, &format!("{root}/{LOG}/{epoch}"), "").await?;
        let first_number = getrandom::u64().map_err(no_entropy)? % FIRST_MAX
            / FIRST_NUMBER_MULTIPLE
            * FIRST_NUMBER_MULTIPLE
            + 1;
        let mut trace = None;
        if store.retention.is_enabled() {
            let header = RetentionHeader::new(first_number, store.retention);
            create_if_missing(&client, &store.outcomes_path(epoch), &header.to_string()).await?;
            let path = store.trace_path(epoch);
            client.create(&path, first_number.to_string()).await?;
            trace = Some(OwnTrace { path, heartbeat: AtomicU32::new(0) });
        }
        store.add_own_epoch(domain, epoch);
        let (next_number, has_left) = (AtomicU64::new(first_number), AtomicBool::new(false));
        Ok(CoordinatorLease {
            client,
            epoch,
            domain,
            znode_path,
            first_number,
            next_number,
            trace,
            has_left,
        })
    }
}

pub(crate) fn random_domain() -> Result<Domain, Refusal> {
    Domain::random().map_err(no_entropy)
}

fn no_entropy(error: getrandom::Error) -> Refusal {
    Refusal::NoEntropy(error.to_string())
}

/// Creates the ephemeral znode with an epoch that no branch is known to have. Returns its path and
/// the epoch.
async fn register(store: &CommitStore, client: &Client) -> Result<(String, u64), Refusal> {
    let prefix = format!("{}/{LIVE}/c-", store.root);
    loop {
        let create = client.create(&prefix, store.label.clone());
        let path = create.mode(ZnodeMode::EphemeralSequential).await?.path;
        let Some(epoch) = path.rsplit('/').next().and_then(epoch_of) else {
            return Err(invalid_znode_error(path, "its name has no sequence number"));
        };
        // Epochs start over if a deletion of the root is interrupted after `live`.
        let was_used = client.exists(&store.trace_path(epoch)).await?.is_some();
        if !was_used && !store.lost_epochs(client).await?.contains(epoch) {
            return Ok((path, epoch));
        }
        client.delete(&path, None).await?;
    }
}

/// Registers in the ensemble, and registers again whenever the lease is lost.
pub(crate) async fn maintain_lease(
    store: Weak<CommitStore>,
    builder: Builder,
    subtree: ProtectedSubtree,
    leases: watch::Sender<LeaseResult>,
) {
    let mut pause = RETRY_DELAY.0;
    let mut previous = None;
    while let Some(this) = store.upgrade() {
        let taken =
            CoordinatorLease::acquire(&this, &builder, &subtree, previous).await.map(Arc::new);
        drop(this);
        match taken {
            Ok(lease) => {
                pause = RETRY_DELAY.0;
                let _ = leases.send_replace(Ok(Arc::clone(&lease)));
                tokio::select! {
                    () = lease.wait_until_lost() => {}
                    () = lease.send_heartbeats() => {}
                    () = subtree.maintain_acl(&lease.client) => {}
                    () = leases.closed() => return,
                }
                tracing::warn!(epoch = lease.epoch, "the registration in the ensemble is lost");
                let _ = leases.send_replace(Err(None));
                previous = Some((lease.domain, lease.claim(lease.first_number)));
                if !lease.client.status().state.is_final() {
                    // The session is still alive, so the lease was lost because its znode was
                    // deleted. A recursive delete may still be running, and creating a new znode
                    // would make it fail, so wait.
                    tokio::time::sleep(AFTER_DELETE).await;
                }
            }
            Err(error) => {
                let is_denied = matches!(error, Error::Ensemble(quorate_client::Error::NoAuth));
                let advice = ": use the login of the transaction servers, or list this one in their --znode-acl";
                tracing::warn!(%error, "cannot register in the ensemble{}", if is_denied { advice } else { "" });
                let _ = leases.send_replace(Err(Some(error)));
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(RETRY_DELAY.1);
            }
        }
    }
}

/// The initial and the maximum delay before the next attempt to reach the ensemble.
const RETRY_DELAY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// A branch reveals a copy of an older disk only if a heartbeat lies between the copy and its begin.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(5);
const AFTER_DELETE: Duration = Duration::from_secs(2);
const LEAVE_MAX: Duration = Duration::from_secs(2);
const FIRST_MAX: u64 = 1_000_000_000_000_000;
/// A lease's first transaction number ends in 001, so that operators can see from an id how many
/// transactions the lease has begun.
const FIRST_NUMBER_MULTIPLE: u64 = 1_000;
