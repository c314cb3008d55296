//! Persists an agent's state for its next start.

use super::Host;
use crate::clock::wall_time;
use crate::store::Store;
use health::Definition;
use std::io;
use std::time::Duration;

impl Host {
    /// The checks that clients had defined before this start.
    pub(crate) fn saved_checks(&self) -> Vec<Definition> {
        self.0.store.as_ref().map(Store::checks).unwrap_or_default()
    }

    /// Saves these checks for the next start.
    pub(crate) fn save_checks(&self, checks: &[Definition]) {
        if let Some(store) = &self.0.store
            && let Err(error) = store.save_checks(checks)
        {
            tracing::warn!(
                %error, "the checks could not be saved: they will be lost when this agent stops"
            );
        }
    }

    /// Periodically saves the registry's state if it has changed.
    pub(super) async fn keep(self) {
        let mut saved = None;
        while self.0.store.is_some() {
            tokio::time::sleep(SAVE_EVERY).await;
            let hash = self.with_registry(|registry, _, _| registry.hash());
            if saved != Some(hash) && self.save().await {
                saved = Some(hash);
            }
        }
    }

    /// Saves this agent's own registrations if they have changed. If another save is in progress,
    /// the caller waits for it. That save usually includes the caller's change, so no second write
    /// is needed.
    pub(crate) async fn save_own(&self) {
        let Some(store) = self.0.store.clone() else { return };
        let mut saved = self.0.own_saved.lock().await;
        let (version, state) = self.with_registry(|registry, _, _| {
            (registry.own_version(), (registry.state(wall_time()), registry.name().to_owned()))
        });
        if *saved == version {
            return;
        }
        let (state, name) = state;
        let result = tokio::task::spawn_blocking(move || store.save_own(&state.only(&name))).await;
        match result.map_err(io::Error::other).flatten() {
            Ok(()) => *saved = version,
            Err(error) => tracing::warn!(%error, "local registrations could not be saved"),
        }
    }

    /// Saves the registry's current state. Returns whether that succeeded.
    pub(super) async fn save(&self) -> bool {
        let Some(store) = self.0.store.clone() else { return false };
        let state = self.with_registry(|registry, _, _| registry.state(wall_time()));
        let saved = tokio::task::spawn_blocking(move || store.save(&state)).await;
        match saved.map_err(io::Error::other).flatten() {
            Ok(()) => true,
            Err(error) => {
                tracing::warn!(%error, "the registry state could not be saved");
                false
            }
        }
    }
}

/// The interval between saves. It can be long, because other agents have copies of everything
/// except this agent's own records, which are saved immediately.
const SAVE_EVERY: Duration = Duration::from_secs(10);
