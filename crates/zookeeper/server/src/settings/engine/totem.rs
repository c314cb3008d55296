//! Builds the Totem configuration.

use super::{EngineConfigError, cluster_id, common_config};
use crate::settings::Settings;
use config::EnsembleConfig;
use node::TotemConfig;
use totem::RingTimeouts;

/// # Errors
/// If a ring cannot run with these members.
pub(super) fn config(
    settings: &Settings,
    ensemble: &EnsembleConfig,
) -> Result<TotemConfig, EngineConfigError> {
    let cluster = cluster_id(&ensemble.engine.cluster);
    let mut config = TotemConfig::new(
        ensemble.own_server(),
        cluster,
        common_config::initial_membership(ensemble)?,
    )?;
    if let Some(listen) = common_config::listen_addresses(ensemble) {
        config.engine.listen = listen;
    }
    config.engine.limits = common_config::replication_limits(settings, ensemble);
    // These timeouts are only needed to detect host and network failures. A killed process is
    // detected through its closed connections.
    config.engine.timing =
        RingTimeouts::from_token_timeout(config.engine.limits.election_timeout / 2);
    if let Some(udp) = &ensemble.engine.udp {
        config.engine.use_udp(udp.group.map(|group| group.to_string()));
    }
    Ok(config)
}
