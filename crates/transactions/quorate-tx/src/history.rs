//! Notices that the ensemble has gone back to an earlier state, as after a copy of an older disk,
//! and then does what `quorate recover` does: it lists the lost epochs, and suspends all sagas.
//! `continuity` recognizes the loss, and [`tx_layout`] says what must follow it.

use crate::commit_store::{AT_ONCE, CommitStore, create_if_missing, invalid_znode_error};
use crate::continuity::{Continuity, LeaseClaim, LeaseTrace};
use crate::coordinator::Coordinator;
use crate::outcomes::numeric_children;
use crate::{Error, SweepReport};
use quorate_client::subtree::all_children;
use quorate_client::{Client, Error as Refusal, Transaction, ZnodeMode, if_there};
use std::collections::BTreeSet;
use tx_layout::{LEASES, LOG, LOST, LostEpochs, SagaKind, SagaPlace};

impl Coordinator {
    /// Looks for prepared branches which show that the ensemble has gone back to an earlier state.
    /// If there are any, it suspends all sagas, and leaves the transactions without a record to an
    /// operator. Every sweep does this too. Databases that do not respond are skipped.
    ///
    /// # Errors
    /// If the ensemble cannot be used.
    pub async fn check_history(&self) -> Result<(), Error> {
        let lease = self.shared.store.wait_for_lease().await;
        self.shared.list_and_check_history(&lease, &mut SweepReport::default()).await.map(drop)
    }
}

impl CommitStore {
    pub(crate) fn trace_path(&self, epoch: u64) -> String {
        format!("{}/{LEASES}/{epoch}", self.root)
    }

    fn lost_path(&self) -> String {
        format!("{}/{LOST}", self.root)
    }

    pub(crate) async fn lost_epochs(&self, client: &Client) -> Result<LostEpochs, Refusal> {
        Ok(self.read_lost_epochs(client).await?.0)
    }

    /// Also returns the version of their znode, if it exists.
    async fn read_lost_epochs(
        &self,
        client: &Client,
    ) -> Result<(LostEpochs, Option<i32>), Refusal> {
        let Some((data, stat)) = if_there(client.get(&self.lost_path()).await)? else {
            return Ok((LostEpochs::default(), None));
        };
        let invalid = || invalid_znode_error(self.lost_path(), "not a list of epochs");
        Ok((LostEpochs::parse(&data).ok_or_else(invalid)?, Some(stat.version)))
    }

    pub(crate) async fn continuity(
        &self,
        client: &Client,
        claim: LeaseClaim,
    ) -> Result<Continuity, Error> {
        let continuity = self.read_continuity(client, claim).await?;
        if continuity != Continuity::NewLoss {
            return Ok(continuity);
        }
        // The member that has answered may only be lagging.
        self.catch_up(client).await?;
        self.read_continuity(client, claim).await
    }

    async fn read_continuity(
        &self,
        client: &Client,
        claim: LeaseClaim,
    ) -> Result<Continuity, Error> {
        let path = self.trace_path(claim.id.epoch);
        let mut trace = None;
        if let Some((data, stat)) = if_there(client.get(&path).await)? {
            let first_number = String::from_utf8_lossy(&data).parse();
            let first_number =
                first_number.map_err(|_| invalid_znode_error(path, "not a number"))?;
            trace = Some(LeaseTrace { first_number, heartbeat: stat.version.cast_unsigned() });
        }
        // This is read after the trace, so that it explains a trace that was just deleted.
        let (next_epoch, lost) = tokio::join!(self.next_epoch(client), self.lost_epochs(client));
        Ok(claim.check(&lost?, next_epoch?, trace))
    }

    /// Records a loss if one of the claims shows a new one.
    pub(crate) async fn check_claims(
        &self,
        client: &Client,
        claims: impl IntoIterator<Item = LeaseClaim>,
    ) -> Result<(), Error> {
        let mut contradicted = BTreeSet::new();
        for claim in claims {
            if self.continuity(client, claim).await? == Continuity::NewLoss {
                contradicted.insert(claim.id.epoch);
            }
        }
        while !contradicted.is_empty() {
            let (lost, version) = self.read_lost_epochs(client).await?;
            contradicted.retain(|epoch| !lost.contains(*epoch));
            match version {
                None => create_if_missing(client, &self.lost_path(), "").await?,
                Some(_) if contradicted.is_empty() => {}
                Some(version) => match self.record_loss(client, &contradicted, lost, version).await
                {
                    // Another process has recorded a loss meanwhile.
                    Ok(()) | Err(Refusal::BadVersion) => {}
                    Err(error) => return Err(error.into()),
                },
            }
        }
        Ok(())
    }

    /// The sagas come first: if this process crashes, the next one then still finds a new loss.
    /// `version` is that of `lost`.
    async fn record_loss(
        &self,
        client: &Client,
        contradicted: &BTreeSet<u64>,
        mut lost: LostEpochs,
        version: i32,
    ) -> Result<(), Refusal> {
        for kind in SagaKind::ALL {
            self.suspend_sagas(client, kind, version).await?;
        }
        let mut unsettled = numeric_children(client, &format!("{}/{LOG}", self.root)).await?;
        unsettled.extend(contradicted);
        for epoch in &unsettled {
            lost.insert(*epoch);
        }
        client.set(&self.lost_path(), lost.to_string(), Some(version)).await?;
        tracing::error!(
            root = self.root,
            "the ensemble has gone back to an earlier state: all sagas are suspended, and an \
             operator must resolve the prepared branches; see `quorate tx list`"
        );
        // Their processes register again, so that their next transactions have a whole history.
        for epoch in unsettled {
            if_there(client.delete(&self.lease_path(epoch), None).await)?;
        }
        Ok(())
    }

    /// Fails with `BadVersion` once the lost epochs have changed, because an operator may then have
    /// resumed a saga.
    async fn suspend_sagas(
        &self,
        client: &Client,
        kind: SagaKind,
        version: i32,
    ) -> Result<(), Refusal> {
        let open = format!("{}/{}", self.root, kind.place_path(SagaPlace::Open));
        let suspended = format!("{}/{}", self.root, kind.place_path(SagaPlace::Suspended));
        let mut names = if_there(all_children(client, &open).await)?.unwrap_or_default();
        if !names.is_empty() {
            create_if_missing(client, &suspended, "").await?;
        }
        while !names.is_empty() {
            let some = names.split_off(names.len().saturating_sub(AT_ONCE));
            let reads = Vec::from_iter(some.iter().map(|it| client.get(&format!("{open}/{it}"))));
            let mut moves = Vec::new();
            for (name, read) in some.into_iter().zip(reads) {
                let Some((data, stat)) = if_there(read.await)? else { continue };
                let request = Transaction::new()
                    .check(&self.lost_path(), Some(version))
                    .delete(&format!("{open}/{name}"), Some(stat.version))
                    .create(&format!("{suspended}/{name}"), data, ZnodeMode::Persistent);
                moves.push((name, client.multi(request)));
            }
            for (name, result) in moves {
                let Err(error) = result.await else { continue };
                let Refusal::Transaction { index, error } = error else { return Err(error) };
                match (index, *error) {
                    // A server has changed or finished the saga meanwhile.
                    (1, Refusal::BadVersion | Refusal::NoNode) => names.push(name),
                    // Stored data of release 1.1 can have an open saga beside a suspended one.
                    (2, Refusal::NodeExists) => {}
                    (_, error) => return Err(error),
                }
            }
        }
        Ok(())
    }
}
