//! Persists an agent's state for its next start.

use super::GossipHost;
use crate::host::clock::wall_time;
use consul::acl::StoredAcls;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Which changes must be saved now.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SaveScope {
    /// Save registrations and changes of a check's status. The renewal of a TTL can wait.
    Records,
    Everything,
}

impl GossipHost {
    /// Periodically saves the registry's state if it has changed.
    pub(super) async fn save_periodically(self) {
        let mut saved = None;
        while self.0.store.is_some() {
            tokio::time::sleep(SAVE_EVERY).await;
            let hash = self.with_registry(|registry, _, _| registry.hash());
            // The catalog must not be on disk without the default policy that protects it.
            self.save_own_state(SaveScope::Everything).await;
            if saved != Some(hash) && self.save_registry().await {
                saved = Some(hash);
            }
        }
    }

    /// Saves this agent's own state soon after each change, such as a check's new status.
    pub(super) async fn save_own_on_change(self) {
        while self.0.store.is_some() {
            self.0.unsaved.notified().await;
            self.save_own_state(SaveScope::Everything).await;
            self.save_acl_copy().await;
            tokio::time::sleep(SAVE_INTERVAL_MIN).await;
        }
    }

    /// Saves this agent's own state if it has changed. If another save is in progress, the caller
    /// waits for it. That save usually includes the caller's change, so no second write is needed.
    pub(crate) async fn save_own_state(&self, scope: SaveScope) {
        let Some(dir) = self.0.store.clone() else { return };
        let mut saved = self.0.own_saved.lock().await;
        let old = *saved;
        let unsaved = self.with_core(|core, now, _| {
            let new = core.saved_state_versions();
            let is_due = match scope {
                SaveScope::Records => (old.own, old.checks) != (new.own, new.checks),
                SaveScope::Everything => old != new,
            };
            is_due.then(|| (core.own_state_to_save(now), new))
        });
        let Some((own, new)) = unsaved else { return };
        let result = tokio::task::spawn_blocking(move || dir.save_own_state(&own, old, new)).await;
        match result.map_err(io::Error::other).flatten() {
            Ok(()) => *saved = new,
            Err(error) => tracing::warn!(%error, "local registrations could not be saved"),
        }
    }

    pub(crate) fn data_dir(&self) -> Option<&crate::host::state_files::DataDir> {
        self.0.store.as_ref()
    }

    pub(crate) fn data_id(&self) -> &str {
        &self.0.data_id
    }

    /// Makes the agent accept the ensemble's tokens, starting with those that it has saved.
    pub(crate) fn load_acl_copy(&self, datacenter: &str) {
        let saved = self.0.store.as_ref().and_then(|dir| dir.load_acl_copy(datacenter));
        let copy = saved.unwrap_or_else(|| StoredAcls::new(datacenter));
        self.with_core(|core, now, _| core.attach_stored_acls(now, copy));
    }

    /// Has the copy of the ACLs saved in the background.
    pub(crate) fn schedule_acl_save(&self) {
        self.0.has_unsaved_acls.store(true, Ordering::SeqCst);
        self.0.unsaved.notify_one();
    }

    /// Saves the copy of the ACLs if it has changed.
    pub(crate) async fn save_acl_copy(&self) {
        let Some(dir) = self.0.store.clone() else { return };
        let _turn = self.0.own_saved.lock().await;
        let is_due = self.0.has_unsaved_acls.swap(false, Ordering::SeqCst);
        let Some(copy) = self.acl().stored.clone().filter(|_| is_due) else { return };
        let saved = tokio::task::spawn_blocking(move || dir.save_acl_copy(&copy)).await;
        if let Err(error) = saved.map_err(io::Error::other).flatten() {
            tracing::warn!(%error, "the copy of the ACLs could not be saved");
            self.schedule_acl_save();
        }
    }

    /// Saves the registry's current state. Returns whether that succeeded.
    pub(super) async fn save_registry(&self) -> bool {
        let Some(dir) = self.0.store.clone() else { return false };
        // After a restart, the file counts as a copy of the catalog.
        let state =
            self.with_registry(|it, _, _| it.has_catalog().then(|| it.snapshot(wall_time())));
        let Some(state) = state else { return false };
        let saved = tokio::task::spawn_blocking(move || dir.save_registry(&state)).await;
        match saved.map_err(io::Error::other).flatten() {
            Ok(()) => true,
            Err(error) => {
                tracing::warn!(%error, "the registry state could not be saved");
                false
            }
        }
    }
}

/// The interval between saves of the whole state. It can be long: this agent's own records are
/// saved immediately, and other agents have copies of everything else.
const SAVE_EVERY: Duration = Duration::from_secs(10);
/// The minimum time between two background saves, for which no client is waiting.
const SAVE_INTERVAL_MIN: Duration = Duration::from_secs(1);
