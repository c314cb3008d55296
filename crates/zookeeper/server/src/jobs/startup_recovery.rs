//! Recovers the data directory, builds the journal on the recovered data, and performs the disk
//! reads that the member requests later.

use crate::driver::read_request::DiskReadRequest;
use crate::service::disk_reader::DiskReader;
use crate::settings::Settings;
use crate::settings::configuration::DynamicConfigWriter;
use crate::settings::{engine, missing_data};
use crate::status::counters::millis;
use base::Zxid;
use broadcast::{LogFormat, RecoveredJournal};
use node::{
    ConfigTextStore, DurableEpochs, EngineKind, Input, MemberJournal, MemberStateFiles,
    RecentEntryLimits, RecoverError, RecoveredMemberState, RecoveredSlotMember, UNKNOWN_STATE,
    recover_member, recover_with_progress,
};
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::journal::TornTail;
use storage::{DataDirs, Disk, LogAnomaly, RestoreReport, TxnLog};
use tree::Tree;

/// How long the parts of a recovery took, for the log and the metrics.
pub(crate) struct RecoveryTimes {
    pub(crate) snapshot: Duration,
    pub(crate) replay: Duration,
}

impl RecoveryTimes {
    pub(crate) fn total(&self) -> Duration {
        self.snapshot + self.replay
    }
}

/// The result of a recovery.
pub(crate) struct RecoveredData<D: Disk> {
    pub(crate) tree: Tree,
    /// The journal, if the engine keeps one of its own.
    pub(crate) slots: Option<storage::journal::Journal<D>>,
    pub(crate) restore_report: RestoreReport,
    pub(crate) start: RecoveredMemberState,
    pub(crate) times: RecoveryTimes,
}

/// Recovers the tree and, for a member of an ensemble, its promises to the other members: epochs,
/// terms and votes.
///
/// # Errors
/// [`RecoverError`] says what is wrong with the data, in which file, and what to do.
pub(crate) fn recover<D: Disk>(
    disk: &D,
    settings: &Settings,
) -> Result<RecoveredData<D>, RecoverError> {
    if settings.is_diskless() {
        return Ok(diskless_initial_state(settings));
    }
    missing_data::check_both_dirs(disk, settings)?;
    let started = Instant::now();
    let mut loaded = started;
    let (dirs, options) = (settings.dirs(), settings.recovery_options());
    if settings.config.ensemble.is_some() {
        for path in storage::set_diverged_aside(disk, &dirs)? {
            let path = path.display();
            tracing::warn!(%path, "moved aside the files of a tree that differed from the ensemble's");
        }
    }
    let (tree, snapshot) = (settings.tree_config(), settings.snapshot_options());
    let mut snapshot_loaded = || loaded = Instant::now();
    let on_loaded = &mut snapshot_loaded;
    if let Some(ensemble) = &settings.config.ensemble
        && ensemble.engine.kind.capabilities().store == LogFormat::Journal
    {
        let journal = (engine::journal_identity(ensemble), storage::journal::Options::default());
        let mut recover =
            || node::recover_slots(disk, &dirs, options, tree, snapshot, journal, on_loaded);
        let mut found = recover()?;
        let RecoveredJournal { is_lost, ref base, applied, .. } = found.log;
        if is_lost && base.is_none() && applied > Zxid::ZERO {
            // The snapshots are unusable without the journal, because only the journal records at
            // which log entry a snapshot ends.
            drop(found);
            storage::write_text(disk, &dirs.data.join(storage::DIVERGED), Some(""))?;
            for path in storage::set_diverged_aside(disk, &dirs)? {
                tracing::warn!(path = %path.display(), "moved aside snapshots whose journal is lost");
            }
            found = recover()?;
        }
        let took = RecoveryTimes { snapshot: loaded - started, replay: loaded.elapsed() };
        return Ok(from_recovered_slots(ensemble.engine.kind, found, took));
    }
    let (tree, restore_report, start) = if let Some(recent) = settings.recent_log_limits() {
        let recovered_journal = read_zab_state(disk, &dirs)?;
        let found = recover_member(disk, &dirs, options, tree, snapshot, recent, on_loaded)?;
        let DurableEpochs {
            accepted: accepted_epoch, current: current_epoch, recent, is_lost, ..
        } = found.durable;
        let start = RecoveredMemberState {
            replayed: false,
            accepted_epoch,
            current_epoch,
            recent,
            is_lost,
            log: recovered_journal,
        };
        (found.tree, found.restored, start)
    } else {
        let found = recover_with_progress(disk, &dirs, options, tree, snapshot, on_loaded)?;
        crate::jobs::backup::check_start_against_backup(
            disk,
            &dirs.snapshots(),
            found.tree.last_zxid(),
        );
        // ZooKeeper starts on such data too, and no other member could complete it.
        if found.tree.is_fuzzy() {
            tracing::warn!(
                "the log ends before the snapshot, so transactions may be applied in part; see \
                 \"Incomplete snapshots\" in docs/operating/backup-sources.md"
            );
        }
        (found.tree, found.restored, RecoveredMemberState::default())
    };
    let times = RecoveryTimes { snapshot: loaded - started, replay: loaded.elapsed() };
    log_recovery(&tree, &restore_report, &times);
    let start = RecoveredMemberState { replayed: restore_report.replayed > 0, ..start };
    if start.is_lost {
        tracing::warn!("{UNKNOWN_STATE}");
    }
    Ok(RecoveredData { tree, slots: None, restore_report, start, times })
}

/// Reads the on-disk state that ZAB's safeguards need. This must happen before recovery changes
/// that state.
fn read_zab_state<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<RecoveredJournal, storage::Error> {
    let identity = storage::read_number(disk, &dirs.snapshots().join(zab::ENSEMBLE_ID))?;
    let state = storage::read_text(disk, &dirs.snapshots().join(zab::ENSEMBLE_STATE))?;
    let mut journal = node::read_zab_state(identity, state);
    // An error can be ignored here, because recovery checks the same file and reports it.
    if disk.exists(&dirs.log.join(storage::INITIALIZE)).unwrap_or(false) {
        journal.registers.insert(storage::INITIALIZE.to_owned(), 1);
    }
    Ok(journal)
}

/// The initial state of an observer that persists nothing.
fn diskless_initial_state<D: Disk>(settings: &Settings) -> RecoveredData<D> {
    tracing::info!(
        "syncEnabled=false: the state is fetched from the ensemble and kept only in memory"
    );
    let node::RecoveredMember { tree, restored: report, durable } =
        node::diskless_start_state(settings.tree_config());
    let times = RecoveryTimes { snapshot: Duration::ZERO, replay: Duration::ZERO };
    let start =
        RecoveredMemberState { is_lost: durable.is_lost, ..RecoveredMemberState::default() };
    RecoveredData { tree, slots: None, restore_report: report, start, times }
}

fn from_recovered_slots<D: Disk>(
    engine: EngineKind,
    found: RecoveredSlotMember<D>,
    times: RecoveryTimes,
) -> RecoveredData<D> {
    let RecoveredSlotMember {
        tree,
        restored: restore_report,
        journal,
        torn,
        log: recovered_journal,
    } = found;
    log_recovery(&tree, &restore_report, &times);
    if let Some(TornTail { path, offset, bytes, damage }) = torn {
        let file = path.display();
        tracing::warn!(
            %file, offset, bytes, %damage, "truncated a torn write at the end of the journal"
        );
    }
    engine::log_journal_recovery(engine, &recovered_journal);
    if recovered_journal.is_lost {
        tracing::warn!("{LOST_VOTER}");
    }
    // Entries after the snapshot are not applied yet: only the leader knows which of them are
    // decided.
    let start = RecoveredMemberState {
        replayed: !recovered_journal.slots.is_empty(),
        log: recovered_journal,
        ..RecoveredMemberState::default()
    };
    RecoveredData { tree, slots: Some(journal), restore_report, start, times }
}

/// Logged when a member starts without its journal, or before it has regained its vote.
const LOST_VOTER: &str = "this member is new, or has lost its disk: it votes once it is in the \
                          ensemble and has caught up with a quorum of the others";

/// Builds the journal on the result of the recovery.
pub(crate) fn build_journal<D>(
    disk: &D,
    settings: &Settings,
    slots: Option<storage::journal::Journal<D>>,
) -> MemberJournal<D>
where
    D: Disk + Send + Sync + 'static,
{
    let dirs = settings.dirs();
    let log = TxnLog::of_server(disk.clone(), &dirs, settings.log_options());
    let ensemble = settings.config.ensemble.as_ref();
    let texts = ensemble.and_then(|ensemble| DynamicConfigWriter::new(disk.clone(), ensemble));
    let texts = texts.map(|texts| Arc::new(texts) as Arc<dyn ConfigTextStore>);
    let read = settings.recovery_options().read;
    let files = MemberStateFiles { disk: disk.clone(), dirs, read, texts };
    if settings.is_diskless() {
        return MemberJournal::of_memory(files);
    }
    match slots {
        Some(slots) => MemberJournal::of_slots(slots, files),
        None => MemberJournal::of_member(log, files),
    }
}

/// Creates the disk reader for the running member.
pub(crate) fn build_disk_reader<D>(disk: D, settings: &Settings) -> DiskReader
where
    D: Disk + Send + Sync + 'static,
{
    let (dirs, options, tree) =
        (settings.dirs(), settings.recovery_options(), settings.tree_config());
    let recent = settings.recent_log_limits().unwrap_or(RecentEntryLimits::NONE);
    let factor = settings.snapshot_size_factor();
    let keeps_nothing = settings.is_diskless();
    DiskReader::new(move |read| match read {
        DiskReadRequest::State { .. } if keeps_nothing => {
            Input::ReloadFailed { reason: "this observer keeps no log".to_owned() }
        }
        DiskReadRequest::State { at } => {
            match node::reload_tree_at(&disk, &dirs, options, tree, at, recent) {
                Ok((tree, recent)) => Input::Reloaded { tree: Box::new(tree), recent },
                Err(error) => Input::ReloadFailed { reason: error.to_string() },
            }
        }
        DiskReadRequest::Log { link, from, tree_percent } => {
            // A factor of 0 means no limit.
            let fitting = tree_percent.max(1) as f64 / 100.0;
            let factor = if factor == 0.0 { fitting } else { factor.min(fitting) };
            let entries = node::read_log(&disk, &dirs, options, from, factor, recent);
            Input::LogRead { link, entries }
        }
    })
}

fn log_recovery(tree: &Tree, restore_report: &RestoreReport, took: &RecoveryTimes) {
    let RestoreReport { snapshot, replayed, skipped_snapshots, findings: anomalies, .. } =
        restore_report;
    for (snapshot, error) in skipped_snapshots {
        let (path, damage) = (snapshot.path.display(), describe_damage(error));
        tracing::warn!(
            %path, %damage, "a snapshot is damaged; recovered from an older one and the log"
        );
    }
    for anomaly in anomalies {
        match anomaly {
            LogAnomaly::TornTail { path, offset, .. } => tracing::warn!(
                path = %path.display(), offset,
                "truncated the end of a log: a crash tore the write before it was acknowledged"
            ),
            LogAnomaly::Unbegun(path) => tracing::info!(
                path = %path.display(), "removed a log file that a crash left without a header"
            ),
            LogAnomaly::TornMiddle { path, offset } => tracing::info!(
                path = %path.display(), offset,
                "a log ends in a torn record; continuing with the next log"
            ),
            LogAnomaly::OutOfOrder { after, zxid } => {
                tracing::warn!(%after, %zxid, "zxids in the log are out of order");
            }
            LogAnomaly::Gap { after, next } => {
                tracing::warn!(%after, %next, "transactions are missing from the log");
            }
        }
    }
    let (took_ms, zxid, digest) = (millis(took.total()), tree.last_zxid(), tree.digest());
    tracing::info!(
        snapshot = %snapshot.map_or_else(|| "none".to_owned(), |zxid| zxid.to_string()),
        nodes = tree.node_count(),
        "Snapshot loaded in {took_ms} ms, highest zxid is {zxid}, digest is {digest}"
    );
    tracing::info!("{replayed} txns loaded in {} ms", millis(took.replay));
}

/// The cause alone. The error's own text has advice for a server that cannot start.
fn describe_damage(error: &storage::Error) -> String {
    if let storage::Error::Corrupt { offset, damage, .. } = error {
        return format!("{damage} at byte {offset}");
    }
    error.to_string()
}
