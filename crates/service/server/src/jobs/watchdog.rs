//! Disconnects the clients of a member that is blocked, such as a Totem member whose disk hangs.
//!
//! The workers answer pings and reads without the member. Its clients would therefore keep acting
//! on their locks, while the other members expire their sessions.

use crate::process::periodic::PeriodicThread;
use crate::service::SharedServerState;
use broadcast::EngineKind;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Starts the thread, unless the server is standalone.
pub(crate) fn start(state: &Arc<SharedServerState>) -> io::Result<Option<PeriodicThread>> {
    let config = &state.settings.config;
    let Some(ensemble) = &config.ensemble else { return Ok(None) };
    let limit = match ensemble.engine.kind {
        EngineKind::Totem => config.sessions.tick.max(TOTEM_LIMIT_MIN),
        // These members notice a hung disk themselves, and may wait for it for half of this time.
        EngineKind::Zab | EngineKind::Raft | EngineKind::Paxos => {
            state.settings.run_ahead_limits().time * 2
        }
    };
    // Counts checks and not time, so that a pause of the whole process is not blamed on the disk.
    let (state, mut previous, mut blocked_checks) = (Arc::clone(state), None, 0);
    let check = move || {
        // The status is a new one if the driver is idle, or has finished a round.
        let Some(status) = state.role_status() else { return };
        let is_blocked = previous.as_ref().is_some_and(|it| Arc::ptr_eq(it, &status));
        blocked_checks = if is_blocked && status.status.serving { blocked_checks + 1 } else { 0 };
        previous = Some(status);
        if blocked_checks == CHECKS_PER_LIMIT {
            disconnect_clients(&state, limit);
        }
    };
    PeriodicThread::start("watchdog", limit / CHECKS_PER_LIMIT, Box::new(check)).map(Some)
}

/// New connections are refused until the driver publishes its status again.
fn disconnect_clients(state: &SharedServerState, limit: Duration) {
    state.published.publish_not_serving();
    for entry in state.hub.table.all() {
        entry.lock().connection.close();
        entry.wake();
    }
    // Log last, because the log may be on the same disk.
    state.published.report_slow_disk();
    tracing::warn!(
        limit_ms = limit.as_millis(),
        "this member is blocked, probably by its disk, so it sends its clients to other members"
    );
}

const CHECKS_PER_LIMIT: u32 = 4;
/// With a short `tickTime`, an ordinary long round must not disconnect the clients.
const TOTEM_LIMIT_MIN: Duration = Duration::from_secs(2);
