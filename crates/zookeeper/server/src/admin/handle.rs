//! External access to a running server, for the admin server, health checks and metrics.
//!
//! A [`ServerHandle`] does not keep its server alive. Its methods hold the service's locks only
//! briefly, and never wait for the disk unless their documentation says so.

use crate::admin::server_view::ServerView;
use crate::jobs::export::{self, ExportedSnapshot};
use crate::jobs::restore::{self, RestoreError};
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::service::remote_client::{AccessDenied, AdminCaller};
use crate::status::alarms::AlarmKind;
use base::Zxid;
use member_status::ServerMode;
use std::io::Read;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

/// Access to a running server.
#[derive(Clone)]
pub struct ServerHandle(pub(crate) Weak<SharedServerState>);

/// Whether a server serves clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// The server is serving clients in this role.
    Serving(ServerMode),
    /// The server is running, but serves no clients or waits for disk space. The text is the
    /// reason.
    Waiting(String),
    /// The server must be stopped, or has stopped. The text is the reason.
    Failed(String),
}

impl ServerHandle {
    pub(crate) fn new(state: &Arc<SharedServerState>) -> ServerHandle {
        ServerHandle(Arc::downgrade(state))
    }

    /// The server's state; `None` if it has stopped.
    #[must_use]
    pub fn server_view(&self) -> Option<ServerView> {
        self.0.upgrade().map(|state| ServerView::of(&state))
    }

    /// Whether the server serves clients.
    #[must_use]
    pub fn health(&self) -> Health {
        let Some(state) = self.0.upgrade() else {
            return Health::Failed("the server has stopped".to_owned());
        };
        if let Some(reason) = state.failure.reason() {
            return Health::Failed(reason.to_owned());
        }
        if state.is_stopping() {
            return Health::Waiting("the server is stopping".to_owned());
        }
        if let Some(failure) = state.published.disk_failure.get() {
            let message =
                state.published.alarms.message(AlarmKind::DiskFailure).unwrap_or_default();
            return match failure.full_dir {
                Some(_) => Health::Waiting(message),
                None => Health::Failed(message),
            };
        }
        let is_disk_hung = state.published.disk.is_hung.load(Ordering::Relaxed);
        match state.serving_mode().filter(|_| !is_disk_hung) {
            Some(mode) => Health::Serving(mode),
            None if let Some(message) = state.published.alarms.message(AlarmKind::DiskSlow) => {
                Health::Waiting(format!("not serving clients: {message}"))
            }
            None => Health::Waiting(match state.published.role_status() {
                Some(status) => format!("not serving clients: {}", status.peer_state()),
                None => "the server has not found its ensemble yet".to_owned(),
            }),
        }
    }

    /// Whether this server does its part in the ensemble: it serves under a leader, and its vote
    /// counts if it is a voter. Always true for a standalone server.
    #[must_use]
    pub fn is_full_member(&self) -> bool {
        let Some(state) = self.0.upgrade() else { return false };
        let Some(ensemble) = &state.settings.config.ensemble else { return true };
        state.published.role_status().is_some_and(|status| {
            let is_voter = status.status.configuration.is_voter(ensemble.me.0.cast_signed());
            let is_suspended = status.relations.as_ref().is_some_and(|it| !it.votes);
            status.status.serving && !(is_voter && is_suspended)
        })
    }

    /// The alarms that are raised.
    #[must_use]
    pub fn alarms(&self) -> Vec<member_status::Alarm> {
        self.0.upgrade().map_or_default(|state| state.published.alarms.raised())
    }

    /// Checks that `remote` has all permissions on `/`. ZooKeeper requires the same before it
    /// exports or replaces the whole tree.
    ///
    /// # Errors
    /// If the client is not authenticated, or lacks a permission.
    pub fn authorize_admin(&self, remote: AdminCaller<'_>) -> Result<(), AccessDenied> {
        let state = self.0.upgrade().ok_or(AccessDenied::NotAuthorized)?;
        let auth = &state.settings.keeper.auth;
        let ids = remote.identities(&state)?;
        let tree = state.shared.tree();
        let list = tree.find("/").and_then(|root| tree.acl(root));
        let every = (0..PERMISSION_COUNT).all(|bit| auth.permits(list, &ids, 1 << bit));
        if every { Ok(()) } else { Err(AccessDenied::NotAuthorized) }
    }

    /// Whether `remote` is a superuser of the server's configuration.
    #[must_use]
    pub fn is_superuser(&self, remote: AdminCaller<'_>) -> bool {
        let Some(state) = self.0.upgrade() else { return false };
        remote.identities(&state).unwrap_or_default().iter().any(|id| id.scheme == "super")
    }

    /// Writes a snapshot to the data directory, and returns a point-in-time snapshot file. Blocks
    /// on the disk.
    ///
    /// # Errors
    /// A message for the client that requested the snapshot.
    pub fn export_snapshot(&self) -> Result<ExportedSnapshot, String> {
        export::export_snapshot(&self.0.upgrade().ok_or(STOPPED_MESSAGE)?)
    }

    /// Writes the exact state to a temporary file. Unlike [`ServerHandle::export_snapshot`], this
    /// works without a quorum. Blocks on the disk.
    ///
    /// # Errors
    /// A message for the client that requested the snapshot.
    pub fn export_exact_state(&self) -> Result<ExportedSnapshot, String> {
        export::export_exactly(&self.0.upgrade().ok_or(STOPPED_MESSAGE)?)
    }

    /// Whether the tree stays within its limit if it grows by this many znodes, and bytes of paths
    /// and data.
    #[must_use]
    pub fn has_room_in_tree(&self, znodes: i64, bytes: i64) -> bool {
        let Some(state) = self.0.upgrade() else { return false };
        let growth = znodes * tree::NODE_MEMORY as i64 + bytes;
        let limit = state.published.tree_limit.load(Ordering::Relaxed);
        let room = limit.saturating_sub(state.shared.tree().memory());
        usize::try_from(growth).unwrap_or(0) <= room
    }

    /// Writes a snapshot to the data directory, and returns its zxid and its length in bytes.
    /// Blocks on the disk.
    ///
    /// # Errors
    /// A message for the client that requested the snapshot.
    pub fn write_local_snapshot(&self) -> Result<(Zxid, u64), String> {
        export::write_local_snapshot(&self.0.upgrade().ok_or(STOPPED_MESSAGE)?)
    }

    /// Restores a snapshot on behalf of `remote`, which must be
    /// [authorized](ServerHandle::authorize_admin). Blocks on the source, the disk and, in an
    /// ensemble, the other members. Returns the zxid from which the server continues. Clients of a
    /// standalone server have to reconnect.
    ///
    /// # Errors
    /// [`RestoreError`], which states whether anything has changed.
    pub fn restore(
        &self,
        source: &mut dyn Read,
        remote: AdminCaller<'_>,
    ) -> Result<Zxid, RestoreError> {
        restore::restore(&self.0.upgrade().ok_or(RestoreError::Stopped)?, source, remote)
    }

    /// Updates the counters, for events that are counted outside the server.
    pub fn update_counters(&self, act: impl FnOnce(&mut metrics::Counters)) {
        if let Some(state) = self.0.upgrade() {
            act(&mut lock(&state.limits.counters).metrics.counters);
        }
    }

    /// Closes about `percent` percent of the client connections, so that those clients move to
    /// other servers. Returns the number closed.
    #[must_use]
    pub fn shed_connections(&self, percent: u8) -> usize {
        let Some(state) = self.0.upgrade() else { return 0 };
        let all = state.shared.table.all();
        let count = (all.len() * usize::from(percent.min(100))).div_ceil(100);
        // Clients are spread randomly over the connection table, so picking evenly spaced entries
        // is fair.
        let chosen = (0..count).map(|at| &all[at * all.len() / count]);
        for entry in chosen {
            entry.close();
        }
        count
    }
}

/// Read, write, create, delete and admin.
const PERMISSION_COUNT: u32 = 5;
pub(crate) const STOPPED_MESSAGE: &str = "the server has stopped";
