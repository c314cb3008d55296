//! Keeps a server's picture of the unfinished sagas current, with few reads.
//!
//! A watch on each saga would take too much memory. So once per second a server reads only the
//! sagas that are new, that have lost their claim, or that an operator has changed, and a few others
//! in rotation. The rotation finds what no notice covers.

use crate::SagaRunner;
use crate::sagas::reading::{Claim, READS_AT_ONCE};
use quorate_client::{Client, Error, Stat, if_there};
use saga_core::{SagaKind, SagaName, Scheduler};
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tx_layout::SagaPlace;

/// What a server remembers between two scans of one session.
#[derive(Clone, Default)]
struct Scan {
    session_id: i64,
    /// In the order of [`SagaKind::ALL`].
    kinds: [KindScan; 3],
    /// Where the two rotations continue.
    next_saga: Option<SagaName>,
    next_claimed: Option<SagaName>,
}

#[derive(Clone, Copy, Default)]
struct KindScan {
    /// The parent's `pzxid` before the last listing, and the earliest time of the next one.
    listed: Option<(i64, Instant)>,
    /// The parent's version, which counts the changes by operators.
    signals: Option<i32>,
}

pub(super) async fn scan_periodically(runner: Weak<SagaRunner>) {
    let mut scan = Scan::default();
    let mut has_failed = false;
    while let Some(runner) = runner.upgrade().filter(|runner| runner.is_driving()) {
        match scan.next(&runner).await {
            Ok(next) => (scan, has_failed) = (next, false),
            Err(error) if !has_failed => {
                tracing::warn!(%error, "cannot look for waiting sagas; retrying every second");
                has_failed = true;
            }
            Err(_) => {}
        }
        runner.has_scanned.send_replace(!has_failed);
        drop(runner);
        sleep(SCAN_EVERY).await;
    }
}

impl Scan {
    /// Scans once. A scan that fails is repeated from the same state.
    async fn next(&mut self, runner: &Arc<SagaRunner>) -> Result<Scan, quorate_tx::Error> {
        let client = runner.client().await?;
        let session_id = client.status().identity.session_id;
        if session_id != self.session_id {
            // The ensemble may have been restored or wiped.
            runner.has_scanned.send_replace(false);
            runner.scheduler().update(Scheduler::forget_all);
            *self = Scan { session_id, ..Scan::default() };
        }
        let mut next = self.clone();
        let mut names = BTreeSet::from_iter(runner.scheduler().read(|core| next.rotate(core)));
        for kind in SagaKind::ALL {
            names.extend(next.kinds[kind as usize].find_changes(runner, &client, kind).await?);
        }
        names.extend(without_claims(runner, &client).await?);
        for names in Vec::from_iter(names).chunks(READS_AT_ONCE) {
            for reading in runner.store.read_some(&client, names, SagaPlace::Open).await? {
                // A request may have made the claim in a write whose response it did not get.
                if reading.claim == Claim::Own && !runner.has_task(&reading.name) {
                    runner.start(&reading.name, None);
                }
                runner.observe(&reading);
            }
        }
        Ok(next)
    }

    /// The next few of all sagas, and of the claimed ones, which change much more often.
    fn rotate(&mut self, core: &Scheduler) -> Vec<SagaName> {
        let (first_saga, first_claimed) = (self.next_saga.take(), self.next_claimed.take());
        let mut sagas = core.sagas_from(first_saga.as_ref()).cloned();
        let mut claimed =
            core.claimed().skip_while(|name| Some(*name) < first_claimed.as_ref()).cloned();
        let mut names = Vec::from_iter(sagas.by_ref().take(ROTATED_AT_ONCE));
        names.extend(claimed.by_ref().take(ROTATED_AT_ONCE));
        (self.next_saga, self.next_claimed) = (sagas.next(), claimed.next());
        names
    }
}

impl KindScan {
    /// Forgets the sagas that have ended. Returns those that are new, or changed by an operator.
    async fn find_changes(
        &mut self,
        runner: &SagaRunner,
        client: &Client,
        kind: SagaKind,
    ) -> Result<Vec<SagaName>, Error> {
        let parent = runner.store.parent_path(kind, SagaPlace::Open);
        let Some((signal, stat)) = if_there(client.get(&parent).await)? else {
            runner.scheduler().update(|core| core.reconcile(kind, &[], i64::MAX));
            *self = KindScan::default();
            return Ok(Vec::new());
        };
        let signals = self.signals.replace(stat.version);
        let missed = signals.map_or(0, |earlier| stat.version.wrapping_sub(earlier));
        let mut changed = Vec::new();
        if missed == 1 {
            let hash = String::from_utf8_lossy(&signal).into_owned();
            changed.extend(SagaName::of_hash(kind, &hash));
        }
        let rereads_all = missed != 0 && changed.is_empty();
        if rereads_all || self.is_listing_due(&stat) {
            let listed = runner.store.list_kind(client, kind, SagaPlace::Open).await?;
            let count = u32::try_from(listed.len()).unwrap_or(u32::MAX);
            self.listed = Some((stat.pzxid, Instant::now() + LISTING_PAUSE_PER_NAME * count));
            let unknown = runner.scheduler().update(|it| it.reconcile(kind, &listed, stat.pzxid));
            changed.extend(if rereads_all { listed } else { unknown });
        }
        Ok(changed)
    }

    fn is_listing_due(&self, parent: &Stat) -> bool {
        self.listed.is_none_or(|(pzxid, next)| pzxid != parent.pzxid && Instant::now() >= next)
    }
}

/// The sagas that another server has left, or whose server has crashed.
async fn without_claims(runner: &SagaRunner, client: &Client) -> Result<Vec<SagaName>, Error> {
    let mut names = runner.scheduler().read(|core| Vec::from_iter(core.claimed().cloned()));
    names.retain(|name| !runner.has_task(name));
    if !names.is_empty() {
        let claims = runner.store.list(client, SagaPlace::Claims).await?;
        names.retain(|name| claims.binary_search(name).is_err());
    }
    Ok(names)
}

const SCAN_EVERY: Duration = Duration::from_secs(1);
const ROTATED_AT_ONCE: usize = 50;
/// A long listing is made less often, so that its cost per second stays the same.
const LISTING_PAUSE_PER_NAME: Duration = Duration::from_micros(100);
