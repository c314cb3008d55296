//! `inspect journal`: prints the records of a journal, the log format of the engines other than
//! ZAB.
//!
//! It reads a journal as a member does at startup, but writes nothing. So if it reports a journal
//! as good, a member can start from that journal. In a journal, `inspect repair` only truncates a
//! torn tail, as a member also does at startup. It backs up the file first.

use crate::backup::directory::active_engine_dirs;
use crate::inspect::InspectionResult;
use crate::inspect::backup::back_up;
use crate::inspect::disk::InspectionDisk;
use crate::inspect::repair::report_nothing_to_repair;
use crate::inspect::slots::{SlotJournalDecoder, describe_log_base};
use crate::inspect::txn_text::DetailLevel;
use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use storage::journal::{
    Checkpoint, MAGIC, PositionedRecord, Record, ScannedJournal, TornTail, read_journal,
};
use storage::{Disk, DiskFile};

/// Print, check or summarize the records of a journal.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The data directory, or the directory that contains the journal's segments
    #[arg(value_name = "DIR")]
    path: PathBuf,
    /// Print no records; only check the journal. `inspect verify` also checks the snapshots
    #[arg(long, conflicts_with = "summary")]
    check: bool,
    /// Print the full data and the digest of each transaction
    #[arg(long, short, conflicts_with_all = ["check", "summary"])]
    verbose: bool,
    /// Print no records; only the number and total size of the records of each kind, and the
    /// resulting state
    #[arg(long)]
    summary: bool,
}

pub(crate) fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<InspectionResult> {
    let Arguments { path, check, verbose, summary } = arguments;
    ensure!(path.exists(), "{}: no such directory", path.display());
    // If the path is not a usable data directory, it may still hold segments.
    let active = active_engine_dirs(path, None).ok().flatten();
    let path = &active.map_or_else(|| path.clone(), |(_, dirs)| dirs.logs());
    let detail = if *verbose { DetailLevel::Full } else { DetailLevel::Short };
    let (mut sums, mut slots) = (BTreeMap::new(), SlotJournalDecoder::default());
    let mut written = Ok(());
    let read = read_journal(&InspectionDisk::read_only(), path, None, |record| {
        let sum: &mut (u64, u64) = sums.entry(record.record.name()).or_default();
        *sum = (sum.0 + 1, sum.1 + record.size);
        // A segment repeats some records of earlier segments. Do not count those records twice.
        let meaning = if record.is_repeated {
            slots.describe_repeated(&record.record, detail)
        } else {
            slots.describe_record(&record.record, detail)
        };
        if !check && !summary && written.is_ok() {
            written = print_record(&record, meaning, out);
        }
    });
    written?;
    let scan = match read {
        Ok(scan) => scan,
        Err(error) => {
            if !check {
                writeln!(out, "Stopped at damage.")?;
            }
            return Err(error.into());
        }
    };
    let Some(last) = scan.segments.last() else {
        bail!("{}: contains no journal segments", path.display());
    };
    if *summary {
        print_summary(&scan, &sums, &slots, out)?;
    }
    let count = scan.segments.len();
    let (name, end) = (file_name(&last.path), scan.end());
    writeln!(out, "{count} segments, the records end in {name} at byte {end}")?;
    let unreadable = slots.unreadable_count();
    if unreadable > 0 {
        writeln!(
            out,
            "{unreadable} entries contain no valid votes: a member that needs them will not start"
        )?;
    }
    if let Some(torn) = &scan.torn {
        writeln!(out, "{}", describe_torn_tail(torn))?;
    }
    let is_good = unreadable == 0 && scan.torn.is_none();
    Ok(if is_good { InspectionResult::Good } else { InspectionResult::Bad })
}

fn print_record(
    record: &PositionedRecord<'_>,
    meaning: Option<String>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let PositionedRecord { path, offset, size, is_repeated, .. } = record;
    let again = if *is_repeated { " (repeated)" } else { "" };
    let what = meaning.unwrap_or_else(|| match record.record {
        Record::Entry { at, bytes } => format!("{}, {} bytes", at.0, bytes.len()),
        Record::Truncate { to } => format!("to {}", to.0),
        Record::Register { name, value } => format!("{name} = {value}"),
        Record::Text { name, text: None } => format!("{name} removed"),
        Record::Text { name, text: Some(text) } => format!("{name}, {} bytes", text.len()),
        Record::Checkpoint { at, state } => format!("{}, {} bytes", at.0, state.len()),
        Record::Mark { durable } => format!("durable to byte {durable}"),
        Record::Successor { number } => format!("{number}"),
    });
    let (file, kind) = (file_name(path), record.record.name());
    writeln!(out, "{file} {offset} {size} {kind} {what}{again}")
}

fn print_summary(
    scan: &ScannedJournal,
    sums: &BTreeMap<&'static str, (u64, u64)>,
    slots: &SlotJournalDecoder,
    out: &mut dyn Write,
) -> Result<()> {
    let identity = scan.identity.context("every segment names its member")?;
    let cluster = hex::encode(identity.cluster);
    writeln!(out, "Cluster: {cluster}\nMember: {}", identity.member.0)?;
    for (kind, (count, bytes)) in sums {
        writeln!(out, "Kind {kind}: {count} records, {bytes} bytes")?;
    }
    let (first, next) = (scan.first().0, scan.next().0);
    writeln!(out, "Live entries: {}, the next is {next}", next - first)?;
    if next > first {
        writeln!(out, "Entries: {first} to {}", next - 1)?;
    }
    for line in slots.summary(identity.member) {
        writeln!(out, "{line}")?;
    }
    if let Some(checkpoint) = &scan.retained_state().checkpoint {
        let Checkpoint { at, state } = checkpoint;
        let bytes = || format!("{}, {} bytes", at.0, state.len());
        writeln!(out, "Checkpoint: {}", describe_log_base(checkpoint).unwrap_or_else(bytes))?;
    }
    for (name, value) in &scan.retained_state().registers {
        writeln!(out, "Register {name}: {value}")?;
    }
    for (name, text) in &scan.retained_state().texts {
        writeln!(out, "Text {name}: {} bytes", text.len())?;
    }
    Ok(())
}

pub(crate) fn describe_torn_tail(torn: &TornTail) -> String {
    let TornTail { path, offset, bytes, damage } = torn;
    let path = path.display();
    format!(
        "{path}: torn tail at byte {offset} ({damage}, {bytes} bytes): left by a crash; a member \
         truncates it at startup"
    )
}

/// Whether the file starts with the magic number of a journal segment.
pub(crate) fn is_segment(path: &Path) -> Result<bool> {
    let mut start = Vec::new();
    let name = || path.display().to_string();
    File::open(path).with_context(name)?.take(8).read_to_end(&mut start).with_context(name)?;
    Ok(start == MAGIC)
}

/// Reports damage in the journal that the segment `path` belongs to. Truncates a torn tail if a
/// `backup` path is given.
///
/// # Errors
/// If the journal is corrupt, or the torn tail is in a different segment. Nothing is modified in
/// either case.
pub(crate) fn repair(
    path: &Path,
    backup: Option<&Path>,
    out: &mut dyn Write,
) -> Result<InspectionResult> {
    let parent = path.parent().filter(|dir| !dir.is_empty());
    let dir = parent.unwrap_or(Path::new("."));
    let scan = read_journal(&InspectionDisk::read_only(), dir, None, |_| {})?;
    let Some(torn) = scan.torn else { return report_nothing_to_repair(path, out) };
    writeln!(out, "{}", describe_torn_tail(&torn))?;
    let Some(backup) = backup else {
        writeln!(out, "nothing was changed; --cut --backup-to PATH cuts it")?;
        return Ok(InspectionResult::Bad);
    };
    if torn.path.file_name() != path.file_name() {
        bail!("{}: is not torn; nothing was changed", path.display());
    }
    back_up(path, backup)?;
    writeln!(out, "copied to {}", backup.display())?;
    let context = || path.display().to_string();
    let mut file = InspectionDisk::read_only().writable().open_rw(path).with_context(context)?;
    file.set_len(torn.offset).with_context(context)?;
    file.sync_data().with_context(context)?;
    let again = read_journal(&InspectionDisk::read_only(), dir, None, |_| {})?;
    if again.torn.is_some() {
        return Err(anyhow!("{}: still torn after the cut; restore it", path.display()));
    }
    writeln!(out, "{}: cut at byte {}", path.display(), torn.offset)?;
    Ok(InspectionResult::Good)
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
