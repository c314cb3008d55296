//! `inspect verify`: checks whether a server could start from a directory, and whether its state
//! would be correct.
//!
//! It reads every snapshot and every log to the end, and verifies their checksums. Then it loads
//! the newest good snapshot into a tree, and replays the log onto it. After each transaction it
//! compares the tree's digest with the digest in the log. A server does the same at startup, but
//! this command repairs nothing. With Raft, Paxos and Totem, the journal takes the place of the
//! logs.

use crate::backup::directory;
use crate::backup::snapshot::INCOMPLETE_TEXT;
use crate::inspect::disk::InspectionDisk;
use crate::inspect::kind::FileKind;
use crate::inspect::snapshot::{OWNER_RULES, SnapshotStats, read_stats, zxid_from_file_name};
use crate::inspect::{InspectionResult, journal, log};
use anyhow::{Context, Result, bail};
use base::Zxid;
use clap::Args;
use node::EngineKind;
use node::migration::MigrateError;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use storage::journal::{list_segments, read_journal};
use storage::{
    DataDirs, Error, LogAnomaly, LogReader, LogWriterState, ReadOptions, SnapshotFile,
    SnapshotItem, list_logs, list_snapshots,
};
use tree::{Config, Tree, TreeBuilder};
use wire::{TxnDigest, TxnRecord};

/// Check a data directory or a single file for bad checksums, gaps, torn tails and digest
/// mismatches.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The server's zoo.cfg, its dataDir or version-2 directory, or a single log or snapshot
    #[arg(value_name = "ZOO_CFG | DIR | FILE")]
    pub(super) path: PathBuf,
    /// The dataLogDir or its version-2 directory, if it differs from the dataDir
    #[arg(long, value_name = "DIR")]
    pub(super) log_dir: Option<PathBuf>,
    /// A running server is writing to the log: treat invalid data after the last record as the end
    /// of the log
    #[arg(long)]
    live: bool,
}

/// How many digest mismatches are listed.
const MISMATCHES_SHOWN: u64 = 10;
const SKIPPED_SNAPSHOT_TEXT: &str =
    "a server skips a damaged snapshot: if the replay below is ok, no data is lost";
const NOTHING_LOGGED_TEXT: &str =
    "either nothing was written after the snapshot, or the log is lost or elsewhere";
const NOT_CAUGHT_UP_TEXT: &str = "this member has not caught up since it started without data: it starts, \
                          but its files are not a complete copy";

pub(crate) fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<InspectionResult> {
    let tail = if arguments.live { LogWriterState::Live } else { LogWriterState::Closed };
    let path = &arguments.path;
    let (options, result) = (log::read_options(tail), InspectionResult::Good);
    if path.is_file() {
        let (disk, dir) = InspectionDisk::one_log(path);
        let mut verifier = Verifier { disk, options, out, verdict: result };
        match FileKind::detect(path)? {
            FileKind::Snapshot(_) => verifier.verify_snapshot(path)?,
            FileKind::Log | FileKind::Directory => verifier.verify_logs(&dir)?,
        }
        return verifier.print_verdict();
    }
    let log_path = arguments.log_dir.as_deref();
    let active = find_engine_dirs(path, log_path)?;
    let journalled = active.as_ref().filter(|(engine, _)| *engine != EngineKind::Zab);
    let (dir, log_dir) = match &journalled {
        Some((_, dirs)) => (dirs.snapshots(), dirs.logs()),
        None => (version_dir(path)?, version_dir(log_path.unwrap_or(path))?),
    };
    let mut verifier =
        Verifier { disk: InspectionDisk::read_only(), options, out, verdict: result };
    let mut newest = verifier.verify_snapshots(&dir)?;
    let has_journal = log_dir.is_dir() && !list_segments(&verifier.disk, &log_dir)?.is_empty();
    let is_readable = match (has_journal, &journalled) {
        (true, _) => verifier.verify_journal(&log_dir)?,
        (false, Some(_)) => {
            verifier.report_missing_journal(&log_dir, log_path)?;
            false
        }
        (false, None) if list_logs(&verifier.disk, &log_dir)?.is_empty() => {
            let dirs = active.as_ref().map(|(_, dirs)| dirs);
            verifier.report_missing_log(&log_dir, log_path, dirs)?;
            false
        }
        (false, None) => {
            verifier.verify_logs(&log_dir)?;
            true
        }
    };
    // Reading a long log can take so long that a running server replaces an interim snapshot.
    if newest.as_ref().is_some_and(|snapshot| !snapshot.path.exists()) {
        newest = verifier.verify_snapshots(&dir)?;
    }
    match newest {
        None => verifier
            .report_problem("no valid snapshot: a server will not start on this directory")?,
        Some(_) if !is_readable => {}
        Some(_) if journalled.is_some() => verifier.replay_journal(path, log_path)?,
        Some(_) if has_journal => {
            verifier.report_unknown("no replay: the path does not show the journal's engine")?;
        }
        Some(newest) => verifier.replay_logs(&newest, &log_dir)?,
    }
    verifier.print_verdict()
}

/// The active engine and its directories, also if the log directory is empty.
fn find_engine_dirs(data: &Path, log: Option<&Path>) -> Result<Option<(EngineKind, DataDirs)>> {
    if let Some(found) = directory::active_engine_dirs(data, log)? {
        return Ok(Some(found));
    }
    let Some(log) = log else { return Ok(None) };
    // A log directory without `version-2` may still hold copies of the files.
    if log.is_dir() && !list_logs(&InspectionDisk::read_only(), log)?.is_empty() {
        return Ok(None);
    }
    let Some((engine, dirs)) = directory::active_engine_dirs(data, None)? else { return Ok(None) };
    let log = log.join(engine.capabilities().directory);
    Ok(Some((engine, DataDirs { log, ..dirs })))
}

/// The directory that holds the files of a data directory.
///
/// # Errors
/// If there is no such directory.
pub(crate) fn version_dir(dir: &Path) -> Result<PathBuf> {
    let inner = dir.join("version-2");
    if inner.is_dir() {
        return Ok(inner);
    }
    if !dir.is_dir() {
        bail!("{}: no such directory", dir.display());
    }
    Ok(dir.to_owned())
}

struct Verifier<'a> {
    disk: InspectionDisk,
    options: ReadOptions,
    out: &'a mut dyn Write,
    verdict: InspectionResult,
}

impl Verifier<'_> {
    /// Prints the final verdict.
    fn print_verdict(self) -> Result<InspectionResult> {
        let text = match self.verdict {
            InspectionResult::Good => "good",
            InspectionResult::Bad => "NOT good",
            InspectionResult::Unknown => "unknown",
        };
        writeln!(self.out, "{text}")?;
        Ok(self.verdict)
    }

    /// Checks one snapshot, and compares its nodes with its stored digest.
    fn verify_snapshot(&mut self, path: &Path) -> Result<()> {
        // The file name gives the zxid at which the snapshot was started. For a renamed file that
        // zxid is unknown. The digest could then describe an earlier state than the nodes, so it is
        // not compared.
        let begun = zxid_from_file_name(path).unwrap_or(Zxid(i64::MAX));
        let checked =
            read_stats(path).and_then(|stats| load_snapshot_tree(path, begun).map(|_| stats));
        match checked {
            Ok(stats) => self.report_good_snapshot(path, &stats),
            Err(error) => self.report_problem(&format!("{error:#}")),
        }
    }

    fn report_good_snapshot(&mut self, path: &Path, stats: &SnapshotStats) -> Result<()> {
        writeln!(
            self.out,
            "ok   {}: {} nodes, {} bytes of data, {} sessions, last zxid {}",
            path.display(),
            stats.nodes,
            stats.bytes,
            stats.sessions.len(),
            stats.last_zxid(path)
        )?;
        Ok(())
    }

    fn report_problem(&mut self, text: &str) -> Result<()> {
        self.verdict = InspectionResult::Bad;
        writeln!(self.out, "BAD  {text}")?;
        Ok(())
    }

    fn report_unknown(&mut self, text: &str) -> Result<()> {
        if self.verdict == InspectionResult::Good {
            self.verdict = InspectionResult::Unknown;
        }
        writeln!(self.out, "note {text}")?;
        Ok(())
    }

    /// `given` is the log directory that the operator or the `zoo.cfg` has named.
    fn report_missing_journal(&mut self, dir: &Path, given: Option<&Path>) -> Result<()> {
        let text = format!("{}: no journal", dir.display());
        match given {
            Some(_) => self.report_problem(&text),
            None => self.report_unknown(&format!("{text}; {}", directory::LOG_ELSEWHERE_TEXT)),
        }
    }

    /// Like [`Verifier::report_missing_journal`], but a new or restored server has no log either.
    fn report_missing_log(
        &mut self,
        dir: &Path,
        given: Option<&Path>,
        dirs: Option<&DataDirs>,
    ) -> Result<()> {
        let text = format!("{}: no transaction log", dir.display());
        if given.is_none() {
            return self.report_unknown(&format!("{text}; {}", directory::LOG_ELSEWHERE_TEXT));
        }
        if let Some(dirs) = dirs
            && let Err(error) = storage::check_log_exists(&self.disk, dirs)
        {
            return self.report_problem(&error.to_string());
        }
        self.report_unknown(&format!("{text}; {NOTHING_LOGGED_TEXT}"))
    }

    /// Checks every snapshot. Returns the newest good one.
    fn verify_snapshots(&mut self, dir: &Path) -> Result<Option<SnapshotFile>> {
        let mut newest = None;
        let mut has_damage = false;
        for snapshot in list_snapshots(&self.disk, dir)? {
            match read_stats(&snapshot.path) {
                Ok(stats) => {
                    self.report_good_snapshot(&snapshot.path, &stats)?;
                    newest = newest.or(Some(snapshot));
                }
                // A running server has replaced or purged it meanwhile.
                Err(_) if self.options.tail == LogWriterState::Live && !snapshot.path.exists() => {}
                Err(error) => {
                    has_damage = true;
                    self.report_problem(&format!("{error:#}"))?;
                }
            }
        }
        if has_damage && newest.is_some() {
            writeln!(self.out, "note {SKIPPED_SNAPSHOT_TEXT}")?;
        }
        Ok(newest)
    }

    /// Checks every log, and that each log continues the previous one.
    fn verify_logs(&mut self, dir: &Path) -> Result<()> {
        let mut files: BTreeMap<PathBuf, (u64, Zxid, Zxid)> = BTreeMap::new();
        let mut reader = LogReader::open(self.disk.clone(), dir, Zxid::ZERO, self.options)?;
        let failure = loop {
            match reader.next_record() {
                Ok(Some(record)) => {
                    let zxid = record.zxid();
                    match files.get_mut(record.path) {
                        Some((count, _, last)) => (*count, *last) = (*count + 1, zxid),
                        None => {
                            files.insert(record.path.to_owned(), (1, zxid, zxid));
                        }
                    }
                }
                Ok(None) => break None,
                Err(error) => break Some(error),
            }
        };
        let anomalies = reader.findings().to_vec();
        let mut damaged: Vec<&Path> = anomalies.iter().filter_map(damaged_file).collect();
        if let Some(Error::Corrupt { path, .. }) = &failure {
            damaged.push(path);
        }
        let logs = list_logs(&self.disk, dir)?;
        for file in &logs {
            let name = self.disk.real_path(&file.path).display().to_string();
            let is_damaged = damaged.contains(&file.path.as_path());
            let verdict = if is_damaged { "BAD " } else { "ok  " };
            match files.get(&file.path) {
                Some((count, first, last)) => {
                    writeln!(
                        self.out,
                        "{verdict} {name}: {count} transactions, {first} to {last}"
                    )?;
                }
                // The reader has stopped at an earlier log, which says nothing about this one.
                None if failure.is_some() && logs.len() > 1 && !is_damaged => {
                    self.verify_log_alone(&file.path)?;
                }
                None if failure.is_some() => writeln!(self.out, "BAD  {name}: not read")?,
                None => writeln!(self.out, "{verdict} {name}: no transactions")?,
            }
        }
        self.report_findings(&anomalies)?;
        match failure {
            Some(error) => self.report_problem(&log::error_text(&self.disk, &error)),
            None => Ok(()),
        }
    }

    fn verify_log_alone(&mut self, path: &Path) -> Result<()> {
        let (disk, dir) = InspectionDisk::one_log(path);
        let mut alone =
            Verifier { disk, options: self.options, out: &mut *self.out, verdict: self.verdict };
        alone.verify_logs(&dir)?;
        self.verdict = alone.verdict;
        Ok(())
    }

    /// Checks every segment of a journal. Returns whether a member could read it.
    fn verify_journal(&mut self, dir: &Path) -> Result<bool> {
        let is_live = self.options.tail == LogWriterState::Live;
        let read = || read_journal(&self.disk, dir, None, |_| {});
        // A running server appends to the journal and purges files, which can look like corruption.
        let reads = if is_live { directory::JOURNAL_READS_MAX } else { 1 };
        let survey = match (1..reads).find_map(|_| read().ok()).map_or_else(read, Ok) {
            Ok(survey) => survey,
            Err(error) => return self.report_problem(&error.to_string()).map(|()| false),
        };
        match survey.torn.as_ref().filter(|_| !is_live) {
            Some(torn) => self.report_problem(&journal::describe_torn_tail(torn))?,
            None => {
                let (segments, entries) =
                    (survey.segments.len(), survey.next().0 - survey.first().0);
                writeln!(
                    self.out,
                    "ok   {}: {segments} segments, {entries} entries",
                    dir.display()
                )?;
            }
        }
        Ok(true)
    }

    /// Builds the tree that a member would have if all entries of its journal were committed.
    fn replay_journal(&mut self, data: &Path, log: Option<&Path>) -> Result<()> {
        let tree = match directory::read_state(data, log, None) {
            Ok(snapshot) => snapshot.tree,
            Err(error) if matches!(error.downcast_ref(), Some(MigrateError::Incomplete(_))) => {
                return self.report_problem(NOT_CAUGHT_UP_TEXT);
            }
            Err(error) => return self.report_problem(&format!("replay: {error:#}")),
        };
        let (wrong, nodes, last) = (tree.digest_mismatches(), tree.node_count(), tree.last_zxid());
        if wrong > 0 {
            return self.report_problem(&format!(
                "{wrong} digests do not match: the replica has diverged"
            ));
        }
        if tree.is_fuzzy() {
            return self.report_problem(INCOMPLETE_TEXT);
        }
        Ok(writeln!(self.out, "ok   replay: {nodes} nodes, last zxid {last}")?)
    }

    fn report_findings(&mut self, anomalies: &[LogAnomaly]) -> Result<()> {
        for anomaly in anomalies {
            let text = log::describe_finding(&self.disk, anomaly);
            if log::is_damage(anomaly) {
                self.report_problem(&text)?;
            } else {
                writeln!(self.out, "note {text}")?;
            }
        }
        Ok(())
    }

    /// Builds the tree that a server would start with.
    fn replay_logs(&mut self, snapshot: &SnapshotFile, log_dir: &Path) -> Result<()> {
        let mut tree = match load_snapshot_tree(&snapshot.path, snapshot.zxid) {
            Ok(tree) => tree,
            Err(error) => return self.report_problem(&format!("{error:#}")),
        };
        let start = snapshot.zxid;
        // Refuse gaps here. The earlier check read only the logs, so it could not see a gap between
        // the snapshot and the log.
        let options = ReadOptions { refuse_gaps: true, ..self.options };
        let mut reader = LogReader::open(self.disk.clone(), log_dir, start.next(), options)?;
        let (mut replayed, mut compared, mut wrong) = (0_u64, 0_u64, 0_u64);
        let failure = loop {
            let record = match reader.next_record() {
                Ok(Some(record)) => record,
                Ok(None) => break None,
                Err(error) => break Some(error),
            };
            let txn = TxnRecord::decode(record.payload).with_context(|| {
                format!("{}: malformed record at byte {}", record.path.display(), record.offset)
            })?;
            if record.zxid() <= tree.last_zxid() {
                continue;
            }
            replayed += 1;
            compared += u64::from(txn.digest.is_some());
            let applied = tree.replay(&txn);
            if let Some(mismatch) = applied.digest_mismatch {
                wrong += 1;
                if wrong <= MISMATCHES_SHOWN {
                    let (want, got) = (mismatch.expected, mismatch.actual);
                    self.report_problem(&format!(
                        "digest after {}: the log says {want:#x}, the tree has {got:#x}",
                        record.zxid()
                    ))?;
                }
            }
        };
        let is_good = failure.is_none() && wrong == 0 && !tree.is_fuzzy();
        if let Some(error) = failure {
            self.report_problem(&format!("replay: {}", log::error_text(&self.disk, &error)))?;
        } else if tree.is_fuzzy() {
            self.report_problem(INCOMPLETE_TEXT)?;
        }
        if wrong > 0 {
            self.report_problem(&format!(
                "{wrong} digests do not match: the replica has diverged"
            ))?;
        }
        writeln!(
            self.out,
            "{} replay: {replayed} transactions on {}, {compared} digests compared, {} nodes, \
             last zxid {}",
            if is_good { "ok  " } else { "BAD " },
            snapshot.path.display(),
            tree.node_count(),
            tree.last_zxid()
        )?;
        Ok(())
    }
}

/// The file that is damaged according to a finding.
fn damaged_file(anomaly: &LogAnomaly) -> Option<&Path> {
    match anomaly {
        LogAnomaly::TornTail { path, .. } | LogAnomaly::TornMiddle { path, .. } => Some(path),
        LogAnomaly::Unbegun(_) | LogAnomaly::OutOfOrder { .. } | LogAnomaly::Gap { .. } => None,
    }
}

/// Builds the tree of a snapshot that was started at zxid `begun`.
fn load_snapshot_tree(path: &Path, begun: Zxid) -> Result<Tree> {
    let name = || path.display().to_string();
    let mut builder = TreeBuilder::new(Config { digest: true, owners: OWNER_RULES });
    let mut expected = None;
    let mut reader = crate::inspect::snapshot::open(path)?;
    while let Some(item) = reader.next_item()? {
        match item {
            SnapshotItem::Session(session, timeout_ms) => builder.session(session, timeout_ms),
            SnapshotItem::Acl(id, acl) => builder.acl(id, acl.to_vec()),
            SnapshotItem::Node(node) => builder.node(&node).with_context(name)?,
            SnapshotItem::End(trailer) => {
                expected =
                    trailer.digest.filter(|d| d.version == TxnDigest::VERSION && d.zxid >= begun);
            }
        }
    }
    let mut tree = builder.finish(begun).with_context(name)?;
    if expected.is_none() {
        tree.expect_fuzzy();
    }
    if let Some(digest) = expected
        && let Some(mismatch) = tree.expect_digest(digest.zxid, digest.tree)
    {
        let (want, got) = (mismatch.expected, mismatch.actual);
        bail!("{}: its digest is {want:#x}, its nodes have {got:#x}", name());
    }
    Ok(tree)
}
