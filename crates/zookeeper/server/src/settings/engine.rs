//! Translates the server's configuration into the engine's.
//!
//! One table ([`EngineKind::capabilities`]) defines where each engine stores its data and what it
//! supports. A server refuses to start if its directories hold only another engine's data, because
//! it would otherwise start with an empty tree.

mod common_config;
mod paxos;
mod raft;
mod totem;
mod zab;

pub(crate) use common_config::shared_settings;

use crate::settings::Settings;
use base::Time;
use broadcast::PortId;
use config::EnsembleConfig;
use fnv::FnvHasher;
use node::migration::{EngineDirs, MigrateError};
use node::{EngineConfig, EngineKind, Member, Output, SharedTreeAccess};
use std::hash::Hasher;
use std::path::PathBuf;
use storage::journal::JournalOwner;
use storage::{DataDirs, DirLock, Disk, LockError};

/// Why an engine cannot run with this data or these members.
#[derive(Debug, thiserror::Error)]
pub enum EngineConfigError {
    /// The active data belongs to another engine.
    #[error(
        "{}: the data belongs to engine={found}: start with that engine, or convert the data with \
         `quorate migrate`",
        dir.display()
    )]
    OtherData {
        /// That engine's snapshot directory.
        dir: PathBuf,
        /// The name of the engine that the data belongs to.
        found: &'static str,
    },
    /// A standalone server would continue a history that other voters continue too.
    #[error(
        "{}: this data belongs to an ensemble of the voters {voters}, but the configuration is for \
         a standalone server. Restore the server lines; to shrink the ensemble, run `quorate \
         ensemble change`. If this directory is only a copy, remove that file",
        file.display()
    )]
    EnsembleData {
        /// The file that lists the voters.
        file: PathBuf,
        /// Their ids.
        voters: String,
    },
    /// `quorate recover` was interrupted.
    #[error("{}: `quorate recover` was interrupted: run it again", .0.display())]
    Recovering(PathBuf),
    /// `quorate restore` was interrupted.
    #[error("{}: `quorate restore` was interrupted: run it again", .0.display())]
    Restoring(PathBuf),
    /// The engine cannot run with these members.
    #[error("the server lines are not a valid configuration for this engine: {0}")]
    Members(#[from] replication::ConfigurationError),
    /// The write quorum is not valid for these members.
    #[error("quorate.paxos.writeQuorum: {0}")]
    WriteQuorum(#[from] ::paxos::QuorumSizeError),
    /// This server is configured to join an ensemble, but the other listed servers do not form one.
    #[error(
        "quorate.join=true, but the server lines are not a valid ensemble without this server: {0}"
    )]
    Alone(String),
    /// It is unclear which engine's data is active, or a directory cannot be read.
    #[error(transparent)]
    Data(#[from] MigrateError),
}

/// The channel on which a connecting member sends its id before it authenticates; `None` if the
/// engine has no such channel.
pub(crate) fn id_before_auth_channel(engine: EngineKind) -> Option<PortId> {
    match engine {
        EngineKind::Zab => Some(::zab::ELECTION),
        EngineKind::Raft | EngineKind::Paxos | EngineKind::Totem => None,
    }
}

/// The cluster and the member that a journal belongs to. The journal records this identity, so that
/// a file from another server is rejected.
pub(crate) fn journal_identity(ensemble: &EnsembleConfig) -> JournalOwner {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&cluster_id(&ensemble.engine.cluster).to_be_bytes());
    JournalOwner { cluster: bytes, member: ensemble.me }
}

/// The member's directories, in which each engine has its own location for data.
pub(crate) fn engine_dirs(settings: &Settings) -> EngineDirs {
    EngineDirs { member: configured_dirs(&settings.config.storage) }
}

fn configured_dirs(storage: &config::StorageConfig) -> DataDirs {
    DataDirs { data: storage.data_dir.clone(), log: storage.data_log_dir.clone() }
}

/// Locks a server's directories for this process. If the log directory turns out to be the data
/// directory under another name, both paths in `config` are set to the data directory's path.
pub(crate) fn lock_dirs(
    config: &mut config::Config,
    may_create: bool,
) -> Result<Vec<DirLock>, LockError> {
    let mut dirs = configured_dirs(&config.storage);
    let locks = DirLock::take_all(&mut dirs, may_create)?;
    config.storage.data_log_dir = dirs.log;
    Ok(locks)
}

/// Refuses to start if the active data belongs to another engine. A standalone server uses the
/// default engine's data, unless that belongs to an ensemble with other voters.
pub(crate) fn check_data_matches_engine<D: Disk>(
    disk: &D,
    settings: &Settings,
) -> Result<(), EngineConfigError> {
    let dirs = engine_dirs(settings);
    if let Some(marker) = dirs.interrupted_restore(disk).map_err(MigrateError::from)? {
        return Err(EngineConfigError::Restoring(marker));
    }
    if let Some(copy) = dirs.interrupted_recovery(disk).map_err(MigrateError::from)? {
        return Err(EngineConfigError::Recovering(copy));
    }
    match dirs.active_engine(disk)? {
        Some(found) if found != settings.engine() => {
            let dir = dirs.of(found).snapshots();
            Err(EngineConfigError::OtherData { dir, found: found.name() })
        }
        Some(_) if settings.config.ensemble.is_none() => check_no_other_voters(disk, settings),
        Some(_) | None => Ok(()),
    }
}

fn check_no_other_voters<D: Disk>(disk: &D, settings: &Settings) -> Result<(), EngineConfigError> {
    let file = settings.dirs().snapshots().join(::zab::ENSEMBLE_STATE);
    let text = storage::read_text(disk, &file).map_err(MigrateError::from)?;
    let state = text.and_then(|text| ::zab::StoredEnsembleState::parse(&text)).unwrap_or_default();
    let voters: Vec<String> = state.voters().iter().map(|voter| voter.0.to_string()).collect();
    if voters.len() > 1 {
        return Err(EngineConfigError::EnsembleData { file, voters: voters.join(",") });
    }
    Ok(())
}

/// The configuration of the engine.
///
/// # Errors
/// If the engine cannot run with these members.
pub(crate) fn config(settings: &Settings) -> Result<EngineConfig, EngineConfigError> {
    let Some(ensemble) = &settings.config.ensemble else { return Ok(EngineConfig::Solo) };
    Ok(match ensemble.engine.kind {
        EngineKind::Zab => EngineConfig::Zab(Box::new(zab::config(settings, ensemble))),
        EngineKind::Raft => EngineConfig::Raft(Box::new(raft::config(settings, ensemble)?)),
        EngineKind::Paxos => EngineConfig::Paxos(Box::new(paxos::config(settings, ensemble)?)),
        EngineKind::Totem => EngineConfig::Totem(Box::new(totem::config(settings, ensemble)?)),
    })
}

/// Passes the settings of the configuration file to the member, so that it can compare them with
/// those of the other members.
pub(crate) fn pass_file_settings<S: SharedTreeAccess>(
    member: &mut Member<S>,
    settings: &Settings,
    now: Time,
    out: &mut Vec<Output>,
) {
    if let Some(ensemble) = &settings.config.ensemble {
        member.set_bootstrap(now, ensemble.engine.bootstrap, out);
        member.set_config_file(now, &ensemble.committed, shared_settings(settings, ensemble), out);
    }
}

/// Logs what recovery found in an engine's journal, in the terms of its protocol.
pub(crate) fn log_journal_recovery(engine: EngineKind, journal: &broadcast::RecoveredJournal) {
    let entries = journal.slots.len();
    match engine {
        EngineKind::Zab | EngineKind::Raft => {
            let term = journal.slots.last().map_or(0, |slot| slot.period);
            tracing::info!(entries, term, "{JOURNAL_READ}");
        }
        EngineKind::Totem => {
            let epoch = journal.registers.get(::totem::replica::EPOCH).copied().unwrap_or(0);
            tracing::info!(
                entries,
                epoch,
                "journal read; the ring will determine which entries are committed"
            );
        }
        EngineKind::Paxos => {
            let ballot = paxos::promised_ballot(journal);
            tracing::info!(entries, %ballot, "{JOURNAL_READ}");
        }
    }
}

const JOURNAL_READ: &str = "journal read; the leader will determine which entries are committed";

/// Hashes a cluster name to a numeric id (FNV-1a). Journals store it, and members compare it.
fn cluster_id(name: &str) -> u64 {
    let mut hasher = FnvHasher::default();
    hasher.write(name.as_bytes());
    hasher.finish()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_cluster_id_is_that_of_earlier_releases() {
        assert_eq!(super::cluster_id(""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(super::cluster_id("quorate"), 0x57d8_9c49_4afb_f63e);
    }
}
