//! Builds the Raft configuration.

use super::{EngineError, cluster_id, elected};
use crate::settings::Settings;
use config::Ensemble;
use node::RaftConfig;

/// # Errors
/// If Raft cannot run with these members.
pub(super) fn config(settings: &Settings, ensemble: &Ensemble) -> Result<RaftConfig, EngineError> {
    let cluster = cluster_id(&ensemble.engine.cluster);
    let mut config = RaftConfig::new(ensemble.own(), cluster, elected::membership(ensemble)?)?;
    if let Some(listen) = elected::listen(ensemble) {
        config.engine.listen = listen;
    }
    config.engine.lease = elected::lease(ensemble);
    config.engine.limits = elected::limits(settings, ensemble);
    Ok(config)
}
