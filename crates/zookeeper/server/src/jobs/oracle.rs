//! Polls the oracle of an ensemble with two voters (`oraclePath`), on a dedicated thread.
//!
//! The oracle is a file that an external program writes. The file begins with `1` as long as this
//! server may continue without the other voter. Only that program can know whether the other server
//! is dead or merely partitioned.

use crate::process::periodic::PeriodicThread;
use crate::service::SharedServerState;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Starts the polling thread, if an oracle is configured.
pub(crate) fn start_oracle_poller(
    state: &Arc<SharedServerState>,
) -> io::Result<Option<PeriodicThread>> {
    let ensemble = state.settings.config.ensemble.as_ref();
    let Some(path) = ensemble.and_then(|ensemble| ensemble.oracle.clone()) else {
        return Ok(None);
    };
    let (state, mut last) = (Arc::clone(state), None);
    PeriodicThread::start(
        "oracle",
        POLL_INTERVAL,
        Box::new(move || poll_oracle(&state, &path, &mut last)),
    )
    .map(Some)
}

/// Reads the oracle, and notifies the member if the answer differs from the `last` one.
fn poll_oracle(state: &Arc<SharedServerState>, path: &Path, last: &mut Option<bool>) {
    let may_go_on = read_oracle_file(path).unwrap_or_else(|error| {
        if *last != Some(false) {
            let path = path.display();
            tracing::warn!(%path, %error, "cannot read the oracle: treating it as a no");
        }
        false
    });
    if last.replace(may_go_on) != Some(may_go_on) {
        tracing::info!(may_go_on, "the oracle decided whether this server may continue alone");
        state.with_driver(|driver| driver.set_oracle_decision(may_go_on));
        state.drive_until_idle(); // process the resulting work
    }
}

/// Whether the file begins with `1`. An empty file counts as no.
fn read_oracle_file(path: &Path) -> io::Result<bool> {
    let mut first = [0];
    let read = File::open(path)?.read(&mut first)?;
    Ok(read == 1 && first == *b"1")
}

/// The polling interval. After the oracle program has revoked this server's permission to continue
/// alone, it must wait longer than this interval before it grants the permission to the other
/// server.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
