//! Reads the transactions of a data directory, as far back as `directory` can rebuild a state.

use crate::backup::directory::{
    JOURNAL_READS_MAX, LOG_ELSEWHERE_TEXT, READ_OPTIONS, journal_reader, locate_engine_dirs,
};
use crate::backup::disk::ReadOnlyDisk;
use anyhow::{Context, Result, ensure};
use base::Zxid;
use indicatif::ProgressBar;
use node::EngineKind;
use node::migration::{MigrateError, PointInTimeReader};
use std::ops::RangeInclusive;
use std::path::Path;
use storage::{DataDirs, LogReader, ReadOptions, list_logs, list_snapshots};
use wire::TxnRecord;

/// Receives the zxid of the state before a transaction, and the transaction.
type Visitor<'a> = &'a mut dyn FnMut(Zxid, &TxnRecord<'_>);

/// Passes on each transaction after the oldest snapshot. Returns the ranges of zxids that it has
/// read. There are several if the member has skipped transactions in a state transfer.
///
/// # Errors
/// If the files are missing or corrupt.
pub(crate) fn visit_transactions(
    data: &Path,
    log: Option<&Path>,
    visit: Visitor<'_>,
) -> Result<Vec<RangeInclusive<Zxid>>> {
    let disk = ReadOnlyDisk::new(ProgressBar::hidden());
    let (engine, dirs) = locate_engine_dirs(&disk, data, log)?;
    let logs = dirs.logs();
    let ranges = if engine == EngineKind::Zab {
        visit_logs(&disk, &dirs, visit)?
    } else {
        visit_journal(&journal_reader(&disk, engine, dirs), visit)?
    };
    ensure!(
        !ranges.is_empty(),
        "{}: no log that continues a snapshot: {LOG_ELSEWHERE_TEXT}",
        logs.display()
    );
    Ok(ranges)
}

/// A running server appends to the journal and purges files, which can look like corruption.
fn visit_journal(
    reader: &PointInTimeReader<'_, ReadOnlyDisk>,
    visit: Visitor<'_>,
) -> Result<Vec<RangeInclusive<Zxid>>, MigrateError> {
    let mut visited = Zxid::ZERO;
    let mut reads = 0;
    loop {
        let result = reader.visit_transactions(&mut |before, record| {
            if Zxid(record.header.zxid) > visited {
                visited = Zxid(record.header.zxid);
                visit(before, record);
            }
        });
        reads += 1;
        if result.is_ok() || reads == JOURNAL_READS_MAX {
            return result;
        }
    }
}

fn visit_logs(
    disk: &ReadOnlyDisk,
    dirs: &DataDirs,
    visit: Visitor<'_>,
) -> Result<Vec<RangeInclusive<Zxid>>> {
    if list_logs(disk, &dirs.logs())?.is_empty() {
        return Ok(Vec::new());
    }
    let snapshots = list_snapshots(disk, &dirs.snapshots())?;
    let mut snapshots = snapshots.iter().rev().map(|snapshot| snapshot.zxid).peekable();
    // ZooKeeper 3.4 has no snapshot of the empty tree.
    let mut start = snapshots.next().unwrap_or(Zxid::ZERO);
    let mut before = start;
    let mut ranges = Vec::new();
    let options = ReadOptions { refuse_gaps: false, ..READ_OPTIONS };
    let mut reader = LogReader::open(disk.clone(), &dirs.logs(), start.next(), options)?;
    while let Some(record) = reader.next_record()? {
        while let Some(snapshot) = snapshots.next_if(|snapshot| *snapshot < record.zxid()) {
            // A snapshot that the log has not reached has come in a state transfer.
            if snapshot > before {
                ranges.push(start..=before);
                start = snapshot;
                before = snapshot;
            }
        }
        let transaction = TxnRecord::decode(record.payload).with_context(|| {
            format!("{}: malformed transaction at byte {}", record.path.display(), record.offset)
        })?;
        visit(before, &transaction);
        before = record.zxid();
    }
    ranges.push(start..=before);
    if let Some(received) = snapshots.next_back().filter(|snapshot| *snapshot > before) {
        ranges.push(received..=received);
    }
    Ok(ranges)
}
