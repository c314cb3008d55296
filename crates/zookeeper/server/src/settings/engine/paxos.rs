//! Builds the Paxos configuration, and reads the promised ballot from a journal.

use super::{EngineConfigError, cluster_id, common_config};
use crate::settings::Settings;
use ::paxos::{Ballot, NODE, ROUND};
use base::NodeId;
use broadcast::RecoveredJournal;
use config::EnsembleConfig;
use node::PaxosConfig;

/// # Errors
/// If Paxos cannot run with these members or this write quorum.
pub(super) fn config(
    settings: &Settings,
    ensemble: &EnsembleConfig,
) -> Result<PaxosConfig, EngineConfigError> {
    let engine = &ensemble.engine;
    let cluster = cluster_id(&engine.cluster);
    let mut config = PaxosConfig::new(
        ensemble.own_server(),
        cluster,
        common_config::initial_membership(ensemble)?,
    )?;
    if let Some(write_quorum) = engine.write_quorum {
        config.engine = config.engine.with_accept_quorum(write_quorum)?;
    }
    if let Some(listen) = common_config::listen_addresses(ensemble) {
        config.engine.listen = listen;
    }
    config.engine.priority = engine.priority;
    config.engine.lease = common_config::lease_config(ensemble);
    config.engine.limits = common_config::replication_limits(settings, ensemble);
    Ok(config)
}

/// The last ballot that this member promised.
pub(super) fn promised_ballot(journal: &RecoveredJournal) -> Ballot {
    let register = |name| journal.registers.get(name).map_or(0, |value| value.cast_unsigned());
    Ballot { round: register(ROUND), node: NodeId(register(NODE)) }
}
