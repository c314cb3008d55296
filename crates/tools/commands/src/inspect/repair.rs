//! `inspect repair`: reports where a log is damaged, and repairs it by one of three methods after
//! making a backup.
//!
//! Invariant: nothing is written without a flag that selects a method. With such a flag, the whole
//! file is copied, fsynced and read back before it is modified. Complete records after the damage
//! may have been acknowledged to clients, so removing them requires an additional flag or an
//! explicit zxid.

use crate::inspect::backup::back_up;
use crate::inspect::disk::InspectionDisk;
use crate::inspect::{InspectionResult, checksums, journal, log};
use anyhow::{Result, bail};
use base::Zxid;
use clap::Args;
use std::io::Write;
use std::path::{Path, PathBuf};
use storage::{
    Error, LogAnomaly, LogReader, LogWriterState, list_logs, list_snapshots, truncate_log,
};

/// Report where a log is damaged. With a repair flag and a backup path, also repair the log.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("way").requires("backup_to"))]
pub(crate) struct Arguments {
    /// The log file; it must not be in use by a running server
    #[arg(value_name = "FILE")]
    path: PathBuf,
    /// Truncate the file after its last good record
    #[arg(long, group = "way")]
    cut: bool,
    /// Truncate the file after this transaction, which must be in the file; hexadecimal with 0x, or
    /// decimal
    #[arg(long, group = "way", value_name = "ZXID", value_parser = parse_zxid)]
    chop: Option<Zxid>,
    /// Rewrite the wrong checksums of complete transactions, accepting their contents as they are
    #[arg(long, group = "way")]
    fix_checksums: bool,
    /// Copy the file to this path before modifying it; the path must not exist
    #[arg(long, value_name = "PATH")]
    backup_to: Option<PathBuf>,
    /// Truncate even if complete records follow the damage; they may have been acknowledged to
    /// clients
    #[arg(long, requires = "cut")]
    lose_records: bool,
}

/// Parses a zxid as ZooKeeper's toolkit does.
fn parse_zxid(text: &str) -> Result<Zxid, String> {
    let digits = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"));
    let parsed = match digits {
        Some(hex) => i64::from_str_radix(hex, 16),
        None => text.parse(),
    };
    parsed.map(Zxid).map_err(|error| format!("{error}: expected decimal, or hexadecimal with 0x"))
}

/// Where a log is damaged, and how.
pub(crate) struct LogDamage {
    /// The last good record before the damage.
    after: Option<Zxid>,
    pub(crate) text: String,
    /// True if a crash cannot have caused the damage. In that case good records may follow the
    /// damage.
    is_inside: bool,
}

pub(crate) fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<InspectionResult> {
    let path = &arguments.path;
    if journal::is_segment(path)? {
        if arguments.chop.is_some() || arguments.fix_checksums {
            bail!("{}: a journal segment; only --cut applies to it", path.display());
        }
        let backup = arguments.backup_to.as_deref().filter(|_| arguments.cut);
        return journal::repair(path, backup, out);
    }
    let Some(backup) = &arguments.backup_to else { return print_damage(path, out) };
    if let Some(zxid) = arguments.chop {
        return chop_after_zxid(path, zxid, backup, out);
    }
    if arguments.fix_checksums {
        return checksums::fix_checksums(path, backup, out);
    }
    if arguments.cut {
        return truncate_at_damage(path, backup, arguments.lose_records, out);
    }
    bail!("--backup-to alone changes nothing: add --cut, --chop or --fix-checksums");
}

/// Prints the damage and the available repairs.
fn print_damage(path: &Path, out: &mut dyn Write) -> Result<InspectionResult> {
    let Some(wound) = find_damage(path)? else { return report_nothing_to_repair(path, out) };
    writeln!(out, "{}", wound.text)?;
    let scan = checksums::scan_checksums(path)?;
    scan.print("CRC ERROR", out)?;
    writeln!(out, "nothing was changed; with --backup-to PATH:")?;
    match wound.after {
        Some(after) => writeln!(out, "  --cut cuts the file after zxid {after}")?,
        None => writeln!(out, "  it has no valid record to cut after: move the file away")?,
    }
    if !scan.wrong.is_empty() {
        let count = scan.wrong.len();
        writeln!(out, "  --fix-checksums accepts {count} transactions as they are")?;
    }
    Ok(InspectionResult::Bad)
}

pub(crate) fn report_nothing_to_repair(
    path: &Path,
    out: &mut dyn Write,
) -> Result<InspectionResult> {
    writeln!(out, "{}: nothing to repair", path.display())?;
    Ok(InspectionResult::Good)
}

fn truncate_at_damage(
    path: &Path,
    backup: &Path,
    lose_records: bool,
    out: &mut dyn Write,
) -> Result<InspectionResult> {
    let Some(wound) = find_damage(path)? else { return report_nothing_to_repair(path, out) };
    writeln!(out, "{}", wound.text)?;
    if wound.is_inside && !lose_records {
        bail!(
            "{}: the records after the damage may have been acknowledged. If the other members have \
             a quorum, move this one's version-2 aside and let it synchronize; otherwise --lose-records cuts \
             them off",
            path.display()
        );
    }
    let Some(after) = wound.after else {
        bail!("{}: has no valid record: move the file away", path.display());
    };
    truncate_after(path, after, backup, out)
}

fn chop_after_zxid(
    path: &Path,
    zxid: Zxid,
    backup: &Path,
    out: &mut dyn Write,
) -> Result<InspectionResult> {
    let Some(behind) = count_records_after(path, zxid)? else {
        bail!("{}: no transaction {zxid} before the end of the file or the damage", path.display());
    };
    if behind == 0 && find_damage(path)?.is_none() {
        writeln!(out, "{}: ends with {zxid}, nothing to chop", path.display())?;
        return Ok(InspectionResult::Good);
    }
    writeln!(out, "{}: {behind} good transactions follow {zxid}", path.display())?;
    for later in later_files(path, zxid)? {
        writeln!(out, "note {} also contains later transactions", later.display())?;
    }
    truncate_after(path, zxid, backup, out)
}

/// The number of good records after `zxid`; `None` if there is no good record with that zxid.
fn count_records_after(path: &Path, zxid: Zxid) -> Result<Option<u64>> {
    let (disk, dir) = InspectionDisk::one_log(path);
    let mut reader =
        LogReader::open(disk, &dir, Zxid::ZERO, log::read_options(LogWriterState::Closed))?;
    let mut behind = None;
    loop {
        match reader.next_record() {
            Ok(Some(record)) if record.zxid() == zxid => behind = Some(0),
            Ok(Some(_)) => behind = behind.map(|count| count + 1),
            Ok(None) | Err(Error::Corrupt { .. }) => return Ok(behind),
            Err(error) => return Err(error.into()),
        }
    }
}

/// Logs and snapshots in the same directory that begin after `zxid`.
fn later_files(path: &Path, zxid: Zxid) -> Result<Vec<PathBuf>> {
    let dir = path.parent().filter(|dir| !dir.is_empty()).unwrap_or(Path::new("."));
    let disk = InspectionDisk::read_only();
    let logs = list_logs(&disk, dir)?.into_iter().map(|log| (log.first, log.path));
    let snapshots = list_snapshots(&disk, dir)?.into_iter().map(|file| (file.zxid, file.path));
    Ok(logs.chain(snapshots).filter(|(at, _)| *at > zxid).map(|(_, path)| path).collect())
}

fn truncate_after(
    path: &Path,
    after: Zxid,
    backup: &Path,
    out: &mut dyn Write,
) -> Result<InspectionResult> {
    back_up(path, backup)?;
    writeln!(out, "copied to {}", backup.display())?;
    let (disk, dir) = InspectionDisk::one_log(path);
    truncate_log(&disk.writable(), &dir, after, log::read_options(LogWriterState::Closed))?;
    if find_damage(path)?.is_some() {
        bail!("{}: still damaged after the cut; restore {}", path.display(), backup.display());
    }
    writeln!(out, "{}: cut after zxid {after}", path.display())?;
    Ok(InspectionResult::Good)
}

/// Reads the log as a server does. Returns the damage at which the server would stop, if any.
pub(crate) fn find_damage(path: &Path) -> Result<Option<LogDamage>> {
    let (disk, dir) = InspectionDisk::one_log(path);
    let mut reader =
        LogReader::open(disk.clone(), &dir, Zxid::ZERO, log::read_options(LogWriterState::Closed))?;
    let mut after = None;
    loop {
        match reader.next_record() {
            Ok(Some(record)) => after = Some(record.zxid()),
            Ok(None) => break,
            Err(error @ Error::Corrupt { .. }) => {
                let text = log::error_text(&disk, &error);
                return Ok(Some(LogDamage { after, text, is_inside: true }));
            }
            Err(error) => return Err(error.into()),
        }
    }
    let torn =
        reader.findings().iter().find(|anomaly| matches!(anomaly, LogAnomaly::TornTail { .. }));
    Ok(torn.map(|anomaly| LogDamage {
        after,
        text: log::describe_finding(&disk, anomaly),
        is_inside: false,
    }))
}

#[cfg(test)]
mod tests {
    use super::parse_zxid;
    use base::Zxid;

    #[test]
    fn zxids_are_read_as_javas_toolkit_reads_them() {
        assert_eq!(parse_zxid("0x10"), Ok(Zxid(16)));
        assert_eq!(parse_zxid("0XfF"), Ok(Zxid(255)));
        assert_eq!(parse_zxid("16"), Ok(Zxid(16)));
        for bad in ["", "0x", "f", "0x-"] {
            assert!(parse_zxid(bad).is_err(), "{bad}");
        }
    }
}
