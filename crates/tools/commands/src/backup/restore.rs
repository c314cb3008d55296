//! The `restore` command: restores into an empty data directory, or as a client into a running
//! ensemble.

use crate::backup::InitialState;
use crate::backup::apply::{NoRoom, RestoreAttemptOutcome, apply_plan};
use crate::backup::counters::{LaggingSequenceCounter, advance_counters};
use crate::backup::destination::create_temp_dir;
use crate::backup::install::install_snapshot;
use crate::backup::live;
use crate::backup::new_ensemble::describe_suspended;
use crate::backup::plan::{PathMapping, RestorePlan, StepDisplay};
use crate::backup::snapshot::{INCOMPLETE_TEXT, TreeSnapshot, load};
use crate::backup::stream::copy_and_sync;
use crate::backup::subtree::{extract_subtree, is_in_subtree};
use crate::connect::ConnectOptions;
use crate::connect::chroot_of;
use crate::progress::progress_line;
use anyhow::{Result, bail, ensure};
use clap::{ArgGroup, Args};
use quorate_client::Client;
use std::io::{IsTerminal, Write, stdin};
use std::path::PathBuf;
use tree::PartialBackupMarker;

/// The arguments that all forms of `restore` share.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("target").required(true), after_help = AFTER_HELP)]
pub struct RestoreArguments {
    /// A backup, or any snapshot file of a server. `-` is stdin
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Restore into this empty dataDir, as for a ZooKeeper server. ZOO_CFG is safer
    #[arg(long, value_name = "DIR", group = "target")]
    data_dir: Option<PathBuf>,
    /// The dataLogDir, if it differs from the dataDir
    #[arg(long, value_name = "DIR", requires = "data_dir")]
    log_dir: Option<PathBuf>,
    /// The upper 32 bits of the new zxids, which must exceed those of the lost ensemble [default:
    /// the backup's, plus a number that grows with its age]
    #[arg(long, value_name = "N", conflicts_with = "server")]
    pub epoch: Option<u32>,
    /// Restore into this running ensemble, given as host:port,.../chroot
    #[arg(long, value_name = "HOSTS", group = "target", requires = "path")]
    server: Option<String>,
    /// The subtree of the backup to restore; / restores everything except the servers' own nodes
    /// under /zookeeper
    #[arg(long, value_name = "PATH")]
    path: Option<String>,
    /// The destination path in the ensemble [default: the same as --path]
    #[arg(long, value_name = "PATH", requires = "server")]
    to: Option<String>,
    /// Apply the changes instead of only printing them
    #[arg(long, requires = "server")]
    yes: bool,
    /// Keep znodes that are not in the backup instead of deleting them
    #[arg(long, requires = "server")]
    keep_others: bool,
    /// Also restore the outcomes of distributed transactions, and do not suspend sagas. That is safe
    /// only if no transaction has run since the backup
    #[arg(long)]
    keep_transactions: bool,
    #[command(flatten)]
    access: ConnectOptions,
}

const AFTER_HELP: &str = "\
In a running ensemble, data, ACLs and the order of sequential nodes are restored. Ephemeral nodes,
versions and timestamps are not, and existing ephemeral nodes are kept.

Exit codes: 0 done, 1 failure, 2 usage or bad configuration, 3 the server is running, or its data
directory cannot be used";

/// The maximum number of times that the ensemble's subtree is compared with the backup. If other
/// clients keep changing the subtree, the restore then fails.
const ROUNDS_MAX: u32 = 10;

pub(crate) fn run(arguments: &RestoreArguments) -> Result<()> {
    if let Some(dir) = &arguments.data_dir {
        let state = arguments.read_for_new_ensemble()?;
        return install_snapshot(state, dir, arguments.log_dir.as_deref(), arguments.epoch);
    }
    let snapshot = read_backup(arguments)?;
    let from = arguments.path.as_deref().unwrap_or("/");
    let way = PathMapping::new(from, arguments.to.as_deref().unwrap_or(from))?;
    let servers = arguments.server.as_deref().unwrap_or_default();
    crate::backup::with_client(&arguments.access, servers, async |client| {
        let plan = plan_restore(client, &snapshot, &way, arguments).await?;
        if arguments.yes {
            return apply_until_equal(client, plan, &snapshot, &way, arguments).await;
        }
        let mut out = std::io::stdout().lock();
        plan.steps.iter().try_for_each(|step| writeln!(out, "{}", StepDisplay(step)))?;
        for LaggingSequenceCounter { parent, to, .. } in &plan.counters {
            writeln!(out, "change {parent} (sequence counter, to {to})")?;
        }
        writeln!(out, "{}; nothing was changed: pass --yes to apply", format_change_counts(&plan))?;
        Ok(())
    })
}

impl RestoreArguments {
    /// Reads and verifies the backup.
    ///
    /// # Errors
    /// If the file is damaged, or lacks the subtree.
    pub fn read_for_new_ensemble(&self) -> Result<InitialState> {
        let mut snapshot = read_backup(self)?;
        if let Some(top) = self.path.as_deref().filter(|top| *top != "/") {
            snapshot = extract_subtree(&snapshot, top)?;
        }
        // The restored subtree is the whole tree of the new ensemble.
        snapshot.partial = None;
        Ok(InitialState { snapshot, keeps_transactions: self.keep_transactions })
    }
}

fn read_backup(arguments: &RestoreArguments) -> Result<TreeSnapshot> {
    let is_piped = arguments.file.as_os_str() == "-";
    anyhow::ensure!(
        is_piped || !arguments.file.is_dir(),
        "{} is a directory: name a backup in it, or make one with `quorate backup --from-data`",
        arguments.file.display()
    );
    let mut snapshot = if is_piped { load_stdin()? } else { load(&arguments.file, None)? };
    if snapshot.tree.is_fuzzy() {
        eprintln!("quorate: {}: {INCOMPLETE_TEXT}", arguments.file.display());
        snapshot.raise_zxid_to_stats();
    } else if !snapshot.is_exact {
        eprintln!("quorate: no digest confirms this snapshot: it may hold parts of transactions");
    }
    if let Some(partial) = &snapshot.partial {
        check_partial_backup(partial, arguments)?;
    }
    let from = arguments.path.as_deref().unwrap_or("/");
    for path in snapshot.inaccessible_paths().iter().filter(|path| is_in_subtree(path, from)) {
        eprintln!("quorate: {path}: the ACL grants nothing; only the superuser can change it");
    }
    Ok(snapshot)
}

fn load_stdin() -> Result<TreeSnapshot> {
    ensure!(!stdin().is_terminal(), "stdin is a terminal: redirect it, or name a file");
    let dir = create_temp_dir(&std::env::temp_dir())?;
    let copy = dir.path().join("quorate-stdin");
    copy_and_sync(&mut stdin(), &std::fs::File::create(&copy)?, &progress_line("bytes read", 0))?;
    load(&copy, None)
}

/// Rejects the restore of a partial backup if it would delete nodes that the backup does not cover.
fn check_partial_backup(partial: &PartialBackupMarker, options: &RestoreArguments) -> Result<()> {
    let PartialBackupMarker { chroot, top } = partial;
    let is_inside = options.path.as_deref().is_some_and(|path| is_in_subtree(path, top));
    // The paths in the backup are relative to the chroot with which it was taken. On a connection
    // without a chroot, they would refer to different nodes.
    let is_misplaced = !chroot.is_empty()
        && options.to.is_none()
        && options.server.as_deref().is_some_and(|servers| chroot_of(servers).is_empty());
    let place = if options.server.is_some() {
        format!("--server HOSTS{chroot}")
    } else if options.data_dir.is_some() {
        "--data-dir DIR".to_owned()
    } else {
        "ZOO_CFG".to_owned()
    };
    ensure!(
        options.keep_others || (is_inside && !is_misplaced),
        "{}: is a backup of {partial} only, and all other nodes would be lost: restore it with \
         `{place} --path {top}`",
        options.file.display()
    );
    Ok(())
}

async fn plan_restore(
    client: &Client,
    snapshot: &TreeSnapshot,
    way: &PathMapping,
    options: &RestoreArguments,
) -> Result<RestorePlan> {
    client.sync("/").await?;
    let present = live::read_subtree(client, way.to()).await?;
    let ancestors = live::read_ancestors(client, way.to()).await?;
    let mut plan = RestorePlan::new(snapshot, way, &present, &ancestors, !options.keep_others)?;
    if !options.keep_transactions {
        plan.skip_transactions(snapshot, way, &present);
    }
    Ok(plan)
}

/// Applies changes until the ensemble's subtree matches the backup.
async fn apply_until_equal(
    client: &Client,
    mut plan: RestorePlan,
    snapshot: &TreeSnapshot,
    way: &PathMapping,
    options: &RestoreArguments,
) -> Result<()> {
    println!("{}", format_change_counts(&plan));
    let suspended = plan.suspended_sagas.clone();
    // Deletions usually come last, so that an interrupted restore has removed as little as possible.
    let mut deletes_first = false;
    for _ in 0..ROUNDS_MAX {
        if deletes_first {
            plan.move_deletions_to_front();
        }
        let outcome = if plan.steps.is_empty() {
            // Raise the counters last. Creating a node also advances its parent's counter, so only
            // now is it known how far each counter lags.
            advance_counters(client, &plan.counters).await
        } else {
            let progress = progress_line("restoring", plan.steps.len() as u64);
            match apply_plan(client, &plan.steps, &progress).await {
                Err(error) if error.is::<NoRoom>() && !deletes_first && plan.has_deletions() => {
                    eprintln!("quorate: {error:#}: deleting first, to make room");
                    deletes_first = true;
                    plan = plan_restore(client, snapshot, way, options).await?;
                    continue;
                }
                result => result?,
            }
        };
        if plan.steps.is_empty() && outcome == RestoreAttemptOutcome::Done {
            for (root, count) in &suspended {
                println!("{}", describe_suspended(root, *count));
            }
            println!("{}: matches the backup", way.to());
            return Ok(());
        }
        if outcome == RestoreAttemptOutcome::CompareAgain {
            eprintln!(
                "quorate: interrupted, or changed by other clients meanwhile: comparing again"
            );
        }
        plan = plan_restore(client, snapshot, way, options).await?;
    }
    bail!(
        "{}: other clients keep changing it; {} left: stop them, and run this again",
        way.to(),
        format_change_counts(&plan)
    )
}

fn format_change_counts(plan: &RestorePlan) -> String {
    let [create, change, delete] = plan.change_counts();
    let mut text = format!("{create} to create, {change} to change, {delete} to delete");
    if plan.lost_ephemerals > 0 {
        text += &format!("; {} ephemeral nodes cannot be restored", plan.lost_ephemerals);
    }
    for root in &plan.skipped_roots {
        text += &format!("; {root} holds the outcomes of transactions, and is skipped");
    }
    for (root, count) in &plan.suspended_sagas {
        text += &format!("; {root} gets {count} unfinished sagas, suspended");
    }
    if plan.kept_ephemerals > 0 {
        text += &format!("; {} existing ephemeral nodes are kept", plan.kept_ephemerals);
    }
    text
}
