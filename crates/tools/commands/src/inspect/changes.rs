//! `inspect changes`: lists the changes to a subtree in a member's files, with every engine.
//!
//! Each line names the state before its change, which `backup --from-data --at` can rebuild.

use crate::backup::history_point::format_time;
use crate::backup::subtree::is_in_subtree;
use crate::backup::transactions::visit_transactions;
use crate::inspect::InspectionResult;
use crate::inspect::txn_text::escape_text;
use anyhow::{Result, ensure};
use base::{WallTime, Zxid};
use clap::Args;
use std::io::{self, Write};
use std::path::PathBuf;
use wire::{Txn, TxnHeader, TxnRecord, validate_path};

/// List the changes to a znode and its descendants, oldest first, with any engine.
///
/// Pass a line's `before` to `quorate backup --from-data --at` to get the state before that change.
/// The list reaches back to the member's oldest snapshot. The server may be running.
#[derive(Debug, Args)]
pub(crate) struct ChangesArguments {
    /// The member's zoo.cfg, or its dataDir
    #[arg(value_name = "ZOO_CFG | DIR")]
    pub(super) data: PathBuf,
    /// The path of the znode
    #[arg(value_name = "PATH")]
    path: String,
    /// The dataLogDir, if it differs from DIR
    #[arg(long, value_name = "DIR")]
    pub(super) log_dir: Option<PathBuf>,
}

/// Prints the changes to one subtree.
struct ChangePrinter<'a> {
    top: &'a str,
    out: &'a mut dyn Write,
    has_printed: bool,
}

pub(crate) fn run(arguments: &ChangesArguments, out: &mut dyn Write) -> Result<InspectionResult> {
    let ChangesArguments { data, path, log_dir } = arguments;
    ensure!(validate_path(path).is_ok(), "{path:?} is not a valid path");
    let mut printer = ChangePrinter { top: path, out, has_printed: false };
    let mut written = Ok(());
    let ranges = visit_transactions(data, log_dir.as_deref(), &mut |before, record| {
        if written.is_ok() {
            written = printer.print_transaction(before, record);
        }
    })?;
    written?;
    printer.out.flush()?;
    let ranges = Vec::from_iter(ranges.iter().map(|it| format!("{} to {}", it.start(), it.end())));
    let mut covered = format!("this member's files cover {}", ranges.join(", and "));
    if ranges.len() > 1 {
        covered += "; look for the changes in between on another member";
    }
    ensure!(printer.has_printed, "{path}: no change found; {covered}");
    eprintln!("quorate: {covered}");
    Ok(InspectionResult::Good)
}

impl ChangePrinter<'_> {
    fn print_transaction(&mut self, before: Zxid, record: &TxnRecord<'_>) -> io::Result<()> {
        let Txn::Multi(multi) = &record.txn else {
            return self.print_operation(before, &record.header, &record.txn);
        };
        if !multi.has_failed() {
            for (_, operation) in multi.iter() {
                self.print_operation(before, &record.header, &operation)?;
            }
        }
        Ok(())
    }

    fn print_operation(
        &mut self,
        before: Zxid,
        header: &TxnHeader,
        txn: &Txn<'_>,
    ) -> io::Result<()> {
        match txn {
            Txn::Create(create) => self.print_change(before, header, "create", &create.path),
            Txn::Delete { path, .. } => self.print_change(before, header, "delete", path),
            Txn::SetData { path, .. } => self.print_change(before, header, "set", path),
            Txn::SetAcl { path, .. } => self.print_change(before, header, "setAcl", path),
            Txn::CloseSession { paths: Some(paths) } => {
                paths.iter().try_for_each(|path| self.print_change(before, header, "expire", &path))
            }
            Txn::CloseSession { paths: None }
            | Txn::CreateSession { .. }
            | Txn::Check { .. }
            | Txn::Error(_)
            | Txn::Multi(_) => Ok(()),
        }
    }

    fn print_change(
        &mut self,
        before: Zxid,
        header: &TxnHeader,
        change: &str,
        path: &str,
    ) -> io::Result<()> {
        if !is_in_subtree(path, self.top) {
            return Ok(());
        }
        self.has_printed = true;
        writeln!(
            self.out,
            "{} session={:#x} zxid={} before={before} {change} {}",
            format_time(WallTime(header.time)),
            header.client_id,
            Zxid(header.zxid),
            escape_text(path)
        )
    }
}
