//! Notices that the member is blocked, or that a [test sync](super::disk_probe) hangs.
//!
//! The workers answer pings and reads without the member. The clients of a blocked member would
//! therefore keep acting on their locks, while the other members expire their sessions.
//!
//! Times are counted in checks, so that a pause of the whole process is not blamed on the disk.

use crate::process::periodic::PeriodicThread;
use crate::service::SharedServerState;
use crate::status::role_status::RoleStatus;
use broadcast::EngineKind;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Starts the thread, unless the server is standalone.
pub(crate) fn start(state: &Arc<SharedServerState>) -> io::Result<Option<PeriodicThread>> {
    let config = &state.settings.config;
    let Some(ensemble) = &config.ensemble else { return Ok(None) };
    let limit = match ensemble.engine.kind {
        EngineKind::Totem => config.sessions.tick.max(STALL_MIN),
        // These members notice a hung disk themselves, and may wait for it for half of this time.
        EngineKind::Zab | EngineKind::Raft | EngineKind::Paxos => {
            state.settings.run_ahead_limits().time * 2
        }
    };
    let (state, mut watchdog) = (Arc::clone(state), Watchdog::default());
    let check = move || {
        watchdog.check_member(&state, limit);
        watchdog.check_probe(&state);
    };
    PeriodicThread::start("watchdog", CHECK_INTERVAL, Box::new(check)).map(Some)
}

/// What the previous check has seen, and for how long that has not changed.
#[derive(Default)]
struct Watchdog {
    status: Option<Arc<RoleStatus>>,
    blocked_for: Duration,
    probe_changes: u64,
    probing_for: Duration,
}

impl Watchdog {
    /// The member's role does not matter: a Totem member keeps its clients while a new ring forms.
    fn check_member(&mut self, state: &SharedServerState, limit: Duration) {
        // The status is a new one if the driver is idle, or has finished a round.
        let Some(status) = state.role_status() else { return };
        if !self.status.as_ref().is_some_and(|previous| Arc::ptr_eq(previous, &status)) {
            self.status = Some(status);
            self.blocked_for = Duration::ZERO;
        } else if self.blocked_for < limit {
            self.blocked_for += CHECK_INTERVAL;
            if self.blocked_for >= limit {
                self.status = state.published.publish_not_serving();
                disconnect_clients(state, limit);
            }
        }
    }

    fn check_probe(&mut self, state: &SharedServerState) {
        let changes = state.published.disk.probe_changes.load(Relaxed);
        let is_same = std::mem::replace(&mut self.probe_changes, changes) == changes;
        let is_running = is_same && changes % 2 == 1;
        self.probing_for =
            if is_running { self.probing_for + CHECK_INTERVAL } else { Duration::ZERO };
        if self.probing_for >= STALL_MIN {
            state.published.report_slow_disk();
        }
        let is_hung = self.probing_for >= state.settings.run_ahead_limits().time;
        state.published.disk.is_hung.store(is_hung, Relaxed);
    }
}

fn disconnect_clients(state: &SharedServerState, limit: Duration) {
    for entry in state.shared.table.all() {
        entry.close();
    }
    tracing::warn!(
        limit_ms = limit.as_millis(),
        "this member is blocked, probably by its disk, so it sends its clients to other members"
    );
}

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Shorter stalls happen on sound machines too.
const STALL_MIN: Duration = Duration::from_secs(2);
