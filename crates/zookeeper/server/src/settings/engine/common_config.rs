//! Configuration that is translated in the same way for Raft, Paxos and Totem.

use super::EngineConfigError;
use crate::settings::Settings;
use broadcast::Addresses;
use config::EnsembleConfig;
use replication::{LeaseConfig, ReplicationLimits};
use std::collections::BTreeSet;
use std::time::Duration;
use wire::quorum::{Address, Membership, MembershipRules};

/// The initial membership of this server.
///
/// # Errors
/// If the server is configured to join an ensemble, but the other servers do not form one.
pub(super) fn initial_membership(
    ensemble: &EnsembleConfig,
) -> Result<Membership, EngineConfigError> {
    if ensemble.engine.joins {
        membership_without_self(ensemble)
    } else {
        Ok(ensemble.committed.clone())
    }
}

/// The addresses to listen on, if they differ from the addresses that other members dial.
pub(super) fn listen_addresses(ensemble: &EnsembleConfig) -> Option<Addresses> {
    let own = ensemble.own_server().addresses().iter().map(|address| address.quorum_port);
    let ports: BTreeSet<u16> = own.collect();
    let everywhere = ports.iter().map(|port| format!("{}:{port}", Address::ANY_HOST));
    ensemble.listen_on_all_addresses.then(|| everywhere.collect())
}

pub(super) fn lease_config(ensemble: &EnsembleConfig) -> Option<LeaseConfig> {
    ensemble.engine.lease_drift_percent.map(|drift_percent| LeaseConfig { drift_percent })
}

/// The settings that should be the same on all members, as `name=value`.
pub(crate) fn shared_settings(settings: &Settings, ensemble: &EnsembleConfig) -> Vec<String> {
    let or_none =
        |value: Option<u32>| value.map_or_else(|| "none".to_owned(), |value| value.to_string());
    let engine = &ensemble.engine;
    let mut shared = settings.keeper.replicated_settings();
    shared.extend([
        format!("tickTime={}", settings.config.sessions.tick.as_millis()),
        format!("initLimit={}", ensemble.times.init_ticks),
        format!("syncLimit={}", ensemble.times.sync_ticks),
        format!("localSessionsEnabled={}", ensemble.local_sessions),
        format!("localSessionsUpgradingEnabled={}", ensemble.local_sessions_upgrade),
        format!("quorate.leaseDriftPercent={}", or_none(engine.lease_drift_percent)),
        format!("quorate.paxos.writeQuorum={}", or_none(engine.write_quorum.map(u32::from))),
    ]);
    shared
}

/// The membership without this server. The server joins later, through a reconfiguration.
fn membership_without_self(ensemble: &EnsembleConfig) -> Result<Membership, EngineConfigError> {
    let me = ensemble.me.0.to_string();
    let rules = MembershipRules { standalone: false, ..ensemble.rules };
    let others = ensemble.committed.with_joiners_leavers(None, Some(&me), &rules);
    others.map_err(|error| EngineConfigError::Alone(error.to_string()))
}

pub(super) fn replication_limits(
    settings: &Settings,
    ensemble: &EnsembleConfig,
) -> ReplicationLimits {
    let tick = settings.config.sessions.tick;
    let defaults = ReplicationLimits::default();
    let item_size_max = settings.keeper.field_size_max.saturating_add(ITEM_EXTRA_BYTES);
    ReplicationLimits {
        election_timeout: tick.max(ELECTION_MIN),
        heartbeat: (tick / 20).max(HEARTBEAT_MIN),
        connect_retry: ensemble.times.learner_connect_retry,
        opening: ensemble.times.election_handshake,
        snapshot_timeout: tick * ensemble.times.init_ticks,
        frame_size_max: defaults.frame_size_max.max(item_size_max),
        recent_entries: usize::try_from(settings.config.storage.commit_log_txns)
            .unwrap_or(defaults.recent_entries),
        recent_bytes: settings.recent_log_bytes(),
        // A follower with a slow disk acknowledges late, and still needs every frame at once.
        inflight_max: 1 << 17,
        inflight_bytes_max: settings.recent_log_bytes().max(defaults.append_size_max),
        ..defaults
    }
}

/// How much larger an entry can be than the largest field in it.
const ITEM_EXTRA_BYTES: usize = 64 * 1024;
/// The minimum election timeout. With a shorter one, a busy machine would cause spurious elections.
const ELECTION_MIN: Duration = Duration::from_millis(100);
const HEARTBEAT_MIN: Duration = Duration::from_millis(10);
