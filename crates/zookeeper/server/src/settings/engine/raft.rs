//! Builds the Raft configuration.

use super::{EngineConfigError, cluster_id, common_config};
use crate::settings::Settings;
use config::EnsembleConfig;
use node::RaftConfig;

/// # Errors
/// If Raft cannot run with these members.
pub(super) fn config(
    settings: &Settings,
    ensemble: &EnsembleConfig,
) -> Result<RaftConfig, EngineConfigError> {
    let cluster = cluster_id(&ensemble.engine.cluster);
    let mut config = RaftConfig::new(
        ensemble.own_server(),
        cluster,
        common_config::initial_membership(ensemble)?,
    )?;
    if let Some(listen) = common_config::listen_addresses(ensemble) {
        config.engine.listen = listen;
    }
    config.engine.lease = common_config::lease_config(ensemble);
    config.engine.limits = common_config::replication_limits(settings, ensemble);
    Ok(config)
}
