//! Logs the events of the sans-I/O state machines (the cores), each at its own log level.

use crate::process::log_limiter::LogLimiter;
use crate::status::audit::write_audit;
use std::net::SocketAddr;
use trace::{EnsembleEvent, Event, Level};

/// Logs one event. Messages that operators search for in ZooKeeper's log keep the same wording.
pub(crate) fn log_event(event: &Event) {
    if matches!(event, Event::SnapshotTaken { .. }) {
        return; // `snapshots` has already logged it, with its duration
    }
    if let Event::Audit(record) = event {
        return write_audit(record);
    }
    log_notice((event.level(), EventDisplay(event)));
}

/// Logs a message at its level.
pub(crate) fn log_notice((level, text): (Level, impl std::fmt::Display)) {
    match level {
        Level::Error => tracing::error!("{text}"),
        Level::Warn => tracing::warn!("{text}"),
        Level::Info => tracing::info!("{text}"),
        Level::Debug => tracing::debug!("{text}"),
    }
}

/// Logs rejected connections on the peer ports, at most one per second. Without that limit, any
/// host that can reach those ports could fill the disk with log messages.
#[derive(Debug, Default)]
pub(crate) struct PeerRejectionLog(LogLimiter);

impl PeerRejectionLog {
    /// Logs the rejection of a connection from `remote`, with the number of suppressed messages.
    pub(crate) fn log(&mut self, event: &Event, remote: Option<SocketAddr>) {
        let Some(more) = self.0.try_log() else { return };
        let remote = remote.map_or_else(|| "unknown".to_owned(), |remote| remote.to_string());
        if more == 0 {
            tracing::warn!("{} remote={remote}", EventDisplay(event));
        } else {
            tracing::warn!("{} remote={remote} more={more}", EventDisplay(event));
        }
    }
}

struct EventDisplay<'a>(&'a Event);

impl std::fmt::Display for EventDisplay<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Event::SessionExpired { session, timeout_ms } = self.0 {
            return write!(f, "Expiring session {session}, timeout of {timeout_ms}ms exceeded");
        }
        if let Event::SessionRefused { session } = self.0 {
            write!(f, "Invalid session {session}: ")?;
        }
        if let Event::Ensemble(EnsembleEvent::ElectionStarted { .. }) = self.0 {
            f.write_str("LOOKING - ")?;
        }
        self.0.fmt(f)
    }
}
