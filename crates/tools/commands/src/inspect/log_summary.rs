//! `inspect summary` for logs: counts transactions by type, counts sessions, prints the time range,
//! and totals the changes to each subtree.

use crate::inspect::{InspectionResult, log, txn_text};
use anyhow::{Result, anyhow};
use base::{WallTime, Zxid};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;
use wire::{Txn, TxnRecord};

/// The totals of a log.
#[derive(Debug, Default)]
struct LogTotals {
    count: u64,
    bytes: u64,
    /// The first and the last record, with zxid and time in ms.
    first_and_last: Option<[(Zxid, i64); 2]>,
    sessions: BTreeSet<i64>,
    /// The transactions by type. A multi counts once as a multi, and each of its operations also
    /// counts under its own type.
    types: BTreeMap<&'static str, CountAndBytes>,
    /// For each path, the changes to that node and its descendants. The root's path is "/".
    paths: BTreeMap<String, CountAndBytes>,
}

#[derive(Clone, Copy, Debug, Default)]
struct CountAndBytes {
    count: u64,
    bytes: u64,
}

impl CountAndBytes {
    fn add(&mut self, bytes: usize) {
        self.count += 1;
        self.bytes += bytes as u64;
    }
}

/// Summarizes a log, or all logs in a directory, and prints the totals for the subtree at `node`.
///
/// # Errors
/// If the log is damaged.
pub(crate) fn run(
    path: &Path,
    node: &str,
    depth: usize,
    out: &mut dyn Write,
) -> Result<InspectionResult> {
    let mut totals = LogTotals::default();
    let (disk, mut reader) = log::open_logs(path)?;
    let explain = |error| anyhow!("{}", log::error_text(&disk, &error));
    while let Some(record) = reader.next_record().map_err(explain)? {
        totals.add_record(&TxnRecord::decode(record.payload)?, record.payload.len());
    }
    let result = log::report_findings(&disk, reader.findings());
    totals.print(out)?;
    totals.print_nodes(node, depth, out)?;
    Ok(result)
}

impl LogTotals {
    fn add_record(&mut self, record: &TxnRecord<'_>, size: usize) {
        let header = &record.header;
        let here = (Zxid(header.zxid), header.time);
        self.count += 1;
        self.bytes += size as u64;
        self.first_and_last = Some([self.first_and_last.map_or(here, |[first, _]| first), here]);
        self.sessions.insert(header.client_id);
        self.types.entry(txn_text::txn_type_name(&record.txn)).or_default().add(size);
        self.add_paths(&record.txn);
    }

    fn add_paths(&mut self, txn: &Txn<'_>) {
        match txn {
            Txn::Create(create) => self.add_path(&create.path, create.data.map_or(0, <[u8]>::len)),
            Txn::SetData { path, data, .. } => self.add_path(path, data.map_or(0, <[u8]>::len)),
            Txn::Delete { path, .. } | Txn::SetAcl { path, .. } => self.add_path(path, 0),
            Txn::CloseSession { paths: Some(paths) } => {
                paths.iter().for_each(|path| self.add_path(&path, 0));
            }
            // The record of a failed multi also contains the operations before the failed one,
            // although they were not applied.
            Txn::Multi(multi) if multi.iter().any(|(_, part)| matches!(part, Txn::Error(_))) => {
                self.types.entry("error in multi").or_default().add(0);
            }
            Txn::Multi(multi) => {
                for (_, part) in multi.iter() {
                    self.types.entry(txn_text::txn_type_name(&part)).or_default().add(0);
                    self.add_paths(&part);
                }
            }
            Txn::Check { .. }
            | Txn::CreateSession { .. }
            | Txn::CloseSession { paths: None }
            | Txn::Error(_) => {}
        }
    }

    /// Adds a change to a node and to all its ancestors.
    fn add_path(&mut self, path: &str, bytes: usize) {
        let ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]);
        for end in ends.filter(|end| *end > 0 || path.len() > 1) {
            let above = if end == 0 { "/" } else { &path[..end] };
            match self.paths.get_mut(above) {
                Some(and_bytes) => and_bytes.add(bytes),
                None => self.paths.entry(above.to_owned()).or_default().add(bytes),
            }
        }
        if path == "/" {
            self.paths.entry(path.to_owned()).or_default().add(bytes);
        }
    }

    fn print(&self, out: &mut dyn Write) -> Result<()> {
        let LogTotals { count, bytes, .. } = self;
        writeln!(out, "Transactions: {count}\nBytes: {bytes}\nSessions: {}", self.sessions.len())?;
        if let Some([(first, from), (last, until)]) = self.first_and_last {
            let date = |ms| member_status::java_date(WallTime(ms));
            writeln!(out, "Zxids: {first} to {last}")?;
            writeln!(out, "Times: {} to {}", date(from), date(until))?;
        }
        for (name, CountAndBytes { count, bytes }) in &self.types {
            writeln!(out, "Type {name}: {count} transactions, {bytes} bytes")?;
        }
        Ok(())
    }

    fn print_nodes(&self, top: &str, depth: usize, out: &mut dyn Write) -> Result<()> {
        let base = depth_of(top);
        let is_below = |path: &str| {
            let rest = if top == "/" { Some(path) } else { path.strip_prefix(top) };
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let mut nodes: Vec<(&String, &CountAndBytes)> =
            self.paths.iter().filter(|(path, _)| is_below(path)).collect();
        nodes.sort_by(|(a, _), (b, _)| a.split('/').cmp(b.split('/')));
        for (path, CountAndBytes { count, bytes }) in nodes {
            let level = depth_of(path) - base;
            if depth > 0 && level > depth {
                continue;
            }
            let indent = "--".repeat(level);
            writeln!(out, "{indent} {path}")?;
            writeln!(out, "{indent}   changes: {count}\n{indent}   data: {bytes}")?;
        }
        Ok(())
    }
}

fn depth_of(path: &str) -> usize {
    if path == "/" { 0 } else { path.matches('/').count() }
}
