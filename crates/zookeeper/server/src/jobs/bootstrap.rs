//! The operator's one-time permission to found an ensemble, for `quorate.bootstrap=never`.
//!
//! `quorate init` writes a marker file. A thread polls for it, so the command also works while the
//! server runs. The server removes the file once the ensemble exists, so that members whose volumes
//! are missing later never start over by themselves.

use crate::process::periodic::PeriodicThread;
use crate::service::SharedServerState;
use broadcast::BootstrapPolicy;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use storage::{StdDisk, make_dir, write_text};

/// Permits the server with this data directory to found an ensemble.
///
/// # Errors
/// If the marker file cannot be written.
pub fn permit_bootstrap(data_dir: &Path) -> Result<(), storage::Error> {
    make_dir(&StdDisk, data_dir)?;
    write_text(&StdDisk, &data_dir.join(BOOTSTRAP_MARKER_FILE), Some(MARKER_TEXT))
}

/// Starts the polling thread, if the server needs the permission.
pub(crate) fn start_marker_poller(
    state: &Arc<SharedServerState>,
) -> io::Result<Option<PeriodicThread>> {
    let ensemble = state.settings.config.ensemble.as_ref();
    if ensemble.is_none_or(|ensemble| ensemble.engine.bootstrap != BootstrapPolicy::Never) {
        return Ok(None);
    }
    let marker = state.settings.config.storage.data_dir.join(BOOTSTRAP_MARKER_FILE);
    if !marker.exists() && !state.with_driver(|driver| driver.has_ensemble()) {
        tracing::info!(
            "this member has no data, and waits to join an ensemble; to found a new one, run \
             `quorate init` on one member"
        );
    }
    let (state, mut was_marked) = (Arc::clone(state), false);
    let job = Box::new(move || poll_bootstrap_marker(&state, &marker, &mut was_marked));
    PeriodicThread::start("bootstrap", POLL_INTERVAL, job).map(Some)
}

fn poll_bootstrap_marker(state: &Arc<SharedServerState>, marker: &Path, was_marked: &mut bool) {
    let is_marked = marker.exists();
    state.published.is_initialized.store(is_marked, Ordering::Relaxed);
    let is_new = std::mem::replace(was_marked, is_marked) != is_marked;
    if is_marked && state.with_driver(|driver| driver.has_ensemble()) {
        match write_text(&StdDisk, marker, None) {
            Ok(()) => tracing::info!("the ensemble exists: `quorate init` has no further effect"),
            Err(error) if is_new => tracing::warn!(%error, "cannot remove the marker file"),
            Err(_) => {}
        }
    } else if is_new {
        if is_marked {
            tracing::info!("this member founds an ensemble once all voters are up and empty");
        }
        let bootstrap = if is_marked { BootstrapPolicy::All } else { BootstrapPolicy::Never };
        state.with_driver(|driver| driver.set_bootstrap(bootstrap));
        state.drive_until_idle();
    }
}

const BOOTSTRAP_MARKER_FILE: &str = "quorate.init";
const MARKER_TEXT: &str = "This member may found a new ensemble once all voters are up and empty. \
                           It then removes this file.\n";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
