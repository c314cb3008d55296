//! `inspect log`: prints the records of one log, or of all logs in a directory.
//!
//! It stops where a server would refuse to continue. Anomalies that are not damage are reported on
//! stderr.

use crate::inspect::disk::InspectionDisk;
use crate::inspect::records::RawRecordReader;
use crate::inspect::txn_text::DetailLevel;
use crate::inspect::verify::version_dir;
use crate::inspect::{InspectionResult, txn_json, txn_text};
use anyhow::{Context, Result, anyhow, bail};
use base::Zxid;
use clap::Args;
use std::io::Write;
use std::path::{Path, PathBuf};
use storage::{Error, LogAnomaly, LogReader, LogRecord, LogWriterState, ReadOptions, list_logs};
use wire::TxnRecord;

/// Print the transactions of a log, or of all logs in a directory.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// A log file, a directory of logs, or a directory that contains version-2
    #[arg(value_name = "FILE | DIR")]
    path: PathBuf,
    /// Print the full data and the digest of each transaction
    #[arg(long, short)]
    verbose: bool,
    /// Print one JSON object per line for each transaction, with data in base64
    #[arg(long, conflicts_with = "verbose")]
    json: bool,
    /// Also print the records after damage, as long as their length fields and end markers are
    /// intact; for a single file only
    #[arg(long, conflicts_with = "json")]
    past_damage: bool,
}

pub(crate) fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<InspectionResult> {
    let (disk, mut reader) = open_logs(&arguments.path)?;
    if !arguments.json && arguments.path.is_file() {
        writeln!(out, "{}", describe_file_header(&arguments.path)?)?;
    }
    let mut count = 0_u64;
    let failure = loop {
        let record = match reader.next_record() {
            Ok(Some(record)) => record,
            Ok(None) => break None,
            Err(error) => break Some(error),
        };
        count += 1;
        print_record(arguments, &disk, &record, out)?;
    };
    if !arguments.json {
        let end = if failure.is_none() { "EOF reached" } else { "Stopped at damage" };
        writeln!(out, "{end} after {count} txns.")?;
    }
    if let (true, Some(Error::Corrupt { offset, .. })) = (arguments.past_damage, &failure) {
        print_after_damage(arguments, *offset, out)?;
    }
    out.flush()?;
    let result = report_findings(&disk, reader.findings());
    match failure {
        Some(error) => Err(anyhow!("{}", error_text(&disk, &error))),
        None => Ok(result),
    }
}

fn print_record(
    arguments: &Arguments,
    disk: &InspectionDisk,
    record: &LogRecord<'_>,
    out: &mut dyn Write,
) -> Result<()> {
    let file = disk.real_path(record.path);
    let txn = TxnRecord::decode(record.payload).with_context(|| {
        format!("{}: malformed transaction at byte {}", file.display(), record.offset)
    })?;
    if arguments.json {
        writeln!(out, "{}", txn_json::txn_to_json(&txn, &file.to_string_lossy(), record.offset))?;
    } else {
        let detail = if arguments.verbose { DetailLevel::Full } else { DetailLevel::Short };
        writeln!(out, "{}", txn_text::format_txn(&txn, detail))?;
    }
    Ok(())
}

/// Prints the records after the damage, for as long as each length field leads to another record.
fn print_after_damage(arguments: &Arguments, offset: u64, out: &mut dyn Write) -> Result<()> {
    if !arguments.path.is_file() {
        bail!("--past-damage takes a single file: it follows the record lengths within that file");
    }
    let detail = if arguments.verbose { DetailLevel::Full } else { DetailLevel::Short };
    let mut records = RawRecordReader::from(&arguments.path, offset.max(RawRecordReader::FIRST))?;
    let mut count = 0_u64;
    while let Some(record) = records.next_record()? {
        count += 1;
        let mark = if record.has_valid_checksum { "" } else { "CRC ERROR - " };
        match TxnRecord::decode(&record.payload) {
            Ok(txn) => writeln!(out, "{mark}{}", txn_text::format_txn(&txn, detail))?,
            Err(error) => writeln!(out, "{mark}byte {}: {error}", record.offset)?,
        }
    }
    writeln!(out, "{count} txns past the damage, up to byte {}.", records.position())?;
    Ok(())
}

/// Opens one log, or all logs of a directory.
///
/// # Errors
/// If there is no log.
pub(crate) fn open_logs(path: &Path) -> Result<(InspectionDisk, LogReader<InspectionDisk>)> {
    let meta = std::fs::metadata(path).with_context(|| path.display().to_string())?;
    let (disk, dir) = if meta.is_dir() {
        (InspectionDisk::read_only(), version_dir(path)?)
    } else {
        InspectionDisk::one_log(path)
    };
    if list_logs(&disk, &dir)?.is_empty() {
        bail!(
            "{}: contains no logs; for Raft, Paxos and Totem, use `inspect journal`",
            dir.display()
        );
    }
    let reader =
        LogReader::open(disk.clone(), &dir, Zxid::ZERO, read_options(LogWriterState::Closed))?;
    Ok((disk, reader))
}

/// Reports findings on stderr. The verdict is bad if any of them counts as damage.
pub(crate) fn report_findings(disk: &InspectionDisk, anomalies: &[LogAnomaly]) -> InspectionResult {
    anomalies.iter().for_each(|anomaly| eprintln!("{}", describe_finding(disk, anomaly)));
    if anomalies.iter().any(is_damage) { InspectionResult::Bad } else { InspectionResult::Good }
}

fn describe_file_header(path: &Path) -> Result<String> {
    use std::io::Read;
    let mut header = Vec::new();
    let mut file = std::fs::File::open(path)?.take(wire::FileHeader::SIZE as u64);
    file.read_to_end(&mut header)?;
    let Ok(header) = <[u8; wire::FileHeader::SIZE]>::try_from(header) else {
        return Ok(format!("{}: too short for a header", path.display()));
    };
    let [_, _, _, _, v0, v1, v2, v3, dbid @ ..] = header;
    let (version, dbid) = (i32::from_be_bytes([v0, v1, v2, v3]), i64::from_be_bytes(dbid));
    Ok(format!("ZooKeeper Transactional Log File with dbid {dbid} txnlog format version {version}"))
}

/// Accepts records of any length, since none can be longer than the file.
pub(crate) fn read_options(tail: LogWriterState) -> ReadOptions {
    ReadOptions { record_size_max: i32::MAX as usize, tail, refuse_gaps: false }
}

/// Whether a finding counts as damage. Out-of-order zxids do not.
pub(crate) fn is_damage(anomaly: &LogAnomaly) -> bool {
    match anomaly {
        LogAnomaly::TornTail { .. } | LogAnomaly::TornMiddle { .. } | LogAnomaly::Gap { .. } => {
            true
        }
        LogAnomaly::Unbegun(_) | LogAnomaly::OutOfOrder { .. } => false,
    }
}

/// Describes a finding for the operator.
pub(crate) fn describe_finding(disk: &InspectionDisk, anomaly: &LogAnomaly) -> String {
    let name = |path| disk.real_path(path).display();
    match anomaly {
        LogAnomaly::TornTail { path, offset, damage, after } => format!(
            "{}: torn tail at byte {offset} ({damage}, after zxid {after}): left by a crash; a \
             server truncates it at startup",
            name(path)
        ),
        LogAnomaly::TornMiddle { path, offset } => format!(
            "{}: torn at byte {offset}; the next file continues from its last valid record",
            name(path)
        ),
        LogAnomaly::Unbegun(path) => format!("{}: created, but empty", name(path)),
        LogAnomaly::OutOfOrder { after, zxid } => format!("zxid {zxid} follows {after}"),
        LogAnomaly::Gap { after, next } => {
            format!("transactions between {after} and {next} are missing")
        }
    }
}

/// The text of an error, with the file's real name.
pub(crate) fn error_text(disk: &InspectionDisk, error: &storage::Error) -> String {
    let text = error.to_string();
    let storage::Error::Corrupt { path, .. } = error else { return text };
    text.replacen(&path.display().to_string(), &disk.real_path(path).display().to_string(), 1)
}
