//! The `backup` command: selects the source of the state, and writes the backup.

use crate::backup::copy::{CopiedSnapshot, ReceivedSnapshot, copy_exact, copy_subtree};
use crate::backup::destination::{BackupDestination, StoredBackup, VerifiedBackup};
use crate::backup::directory::NO_LOG_TEXT;
use crate::backup::history_point::HistoryPoint;
use crate::backup::local::LocalServer;
use crate::backup::retention::Retention;
use crate::backup::snapshot::{self, INCOMPLETE_TEXT, TreeSnapshot};
use crate::backup::stream::{Stream, copy_and_sync, stdout_file};
use crate::backup::summary::StateFingerprint;
use crate::backup::{admin, directory, from_nodes, live, subtree};
use crate::connect::ConnectOptions;
use crate::progress::progress_line;
use anyhow::{Context, Result, ensure};
use base::Zxid;
use clap::{ArgGroup, Args};
use std::fs::File;
use std::io::{IsTerminal, stdout};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{Compression, SnapshotWriter};

/// Back up the state of an ensemble to a file from which any server can start.
///
/// The source is a running ensemble, or the snapshots and logs in a data directory. The file is a
/// snapshot in ZooKeeper's format. It is read back and synced to disk before the command exits.
#[derive(Debug, Args)]
#[command(
    group = ArgGroup::new("source").required(true).multiple(true),
    after_help = AFTER_HELP
)]
pub struct BackupArguments {
    /// The file to create, or `-` for stdout; a .gz or .snappy suffix compresses it. If this is a
    /// directory, the file is created in it and named after the backup's zxid
    #[arg(value_name = "FILE | DIR | -")]
    file: PathBuf,
    /// Ask the Quorate server on this machine, which has this zoo.cfg or dataDir. Run the command
    /// as the server's user, or as root
    #[arg(long, value_name = "ZOO_CFG | DIR", group = "source", conflicts_with_all = ["admin", "server", "from_data", "at", "log_dir"])]
    pub local: Option<PathBuf>,
    /// Ask the server in this Kubernetes pod instead; --local is then a path in its container. Run
    /// the command in a pod of the same namespace that may use `pods/exec`
    #[arg(long, value_name = "NAME", requires = "local", conflicts_with_all = ["admin", "server", "from_data"])]
    pub pod: Option<String>,
    /// URL of an admin server to fetch a snapshot from, such as http://host:8080 or
    /// https://host:8080
    #[arg(long, value_name = "URL", group = "source")]
    admin: Option<String>,
    /// Read this ensemble (host:port,.../chroot) through a client session. If --admin is also
    /// given, do so only when no snapshot can be fetched
    #[arg(long, value_name = "HOSTS", group = "source")]
    server: Option<String>,
    /// Read the files that this zoo.cfg names, or this dataDir. They may belong to a running or
    /// stopped server, or be a copy
    #[arg(long, value_name = "ZOO_CFG | DIR", group = "source", conflicts_with_all = ["admin", "server"])]
    pub from_data: Option<PathBuf>,
    /// The dataLogDir, if it differs from the dataDir
    #[arg(long, value_name = "DIR", requires = "from_data")]
    pub log_dir: Option<PathBuf>,
    /// Back up the state after this zxid (0x1a00000003), or at this time (2026-12-24T18:00:00Z)
    #[arg(long, value_name = "ZXID | TIME", requires = "from_data", value_parser = HistoryPoint::parse)]
    at: Option<HistoryPoint>,
    /// Back up only this znode and its descendants
    #[arg(long, value_name = "PATH", default_value = "/")]
    path: String,
    /// Write DIR/backup-TIME*.gz, then remove all but this ensemble's newest N such files
    #[arg(long, value_name = "N")]
    keep: Option<NonZeroUsize>,
    #[command(flatten)]
    access: ConnectOptions,
    #[command(flatten)]
    credentials: web::ClientFlags,
}

const AFTER_HELP: &str = "\
Prefer --local: its backup is exact and complete, and a quorum confirms that it is up to date.
--admin and --from-data save one member's state, which may be stale. --server reads as a client, so
the backup has no sessions or ephemeral nodes, and container and TTL nodes become persistent nodes.

`quorate restore` restores a backup. Exit codes: 0 done, 1 failure, 2 usage";

const SUSPECT_TEXT: &str = "the znodes do not match the server's digest. The backup was written, \
    but may have wrong data, and replaces no other: take another backup on another member";

pub(crate) fn run(arguments: &BackupArguments) -> Result<()> {
    let is_piped = arguments.file.as_os_str() == "-";
    ensure!(
        !is_piped || !stdout().is_terminal(),
        "stdout is a terminal: redirect it, or name a file"
    );
    let mut retention = arguments.keep.map(|n| Retention::open(&arguments.file, n)).transpose()?;
    let connect = |data_dir: &Path| match &arguments.pod {
        Some(pod) => LocalServer::connect_in_pod(pod, data_dir),
        None => LocalServer::connect(data_dir),
    };
    if let Some(data_dir) = &arguments.local
        && is_piped
        && retention.is_none()
        && arguments.path == "/"
    {
        return stream_to_stdout(connect(data_dir)?);
    }
    let mut target = BackupDestination::new(&match &retention {
        Some(retention) => retention.path.clone(),
        None if is_piped => std::env::temp_dir(),
        None => arguments.file.clone(),
    })?;
    let mut server = arguments.local.as_deref().map(connect).transpose()?;
    let copy = arguments.write_state(server.as_mut(), &target)?;
    let is_suspect = copy.is_suspect;
    let backup = VerifiedBackup::read_back(copy)?;
    let summary = &backup.summary;
    // A backup of a subtree neither replaces a whole one, nor counts as one in the metrics.
    let mut server = server.filter(|_| summary.state.partial.is_none());
    if let Some(retention) = &mut retention {
        match server.as_ref().and_then(|server| server.identity) {
            _ if is_suspect => target.rename(retention.suspect_path()),
            Some(identity) => target.rename(retention.select_predecessors(summary, identity)),
            None => retention.check_successor(
                summary,
                arguments.admin.is_none() && arguments.server.is_none(),
            )?,
        }
    }
    let description = describe(&summary.state, backup.size);
    if is_piped {
        let mut file = File::open(&backup.path)?;
        // The file lasts until it is closed, so a signal during the copy leaves nothing behind.
        drop(target);
        let progress = progress_line("writing", backup.size);
        copy_and_sync(&mut file, &stdout_file()?, &progress).context("stdout")?;
        drop(progress);
        eprintln!("quorate: {description}");
        ensure!(!is_suspect, "{SUSPECT_TEXT}");
        server.iter_mut().for_each(LocalServer::report_stored);
        return Ok(());
    }
    let StoredBackup { path, already_existed } = target.store(&backup)?;
    let there = if already_existed { ", unchanged since an earlier backup" } else { "" };
    println!("{}: {description}{there}", path.display());
    ensure!(!is_suspect, "{}: {SUSPECT_TEXT}", path.display());
    server.iter_mut().for_each(LocalServer::report_stored);
    retention.map_or(Ok(()), Retention::remove_old)
}

/// Needs no temporary file, which would take the container's memory if `TMPDIR` is a tmpfs.
fn stream_to_stdout(mut server: LocalServer) -> Result<()> {
    let incoming = server.request_snapshot()?;
    let (zxid, output) = (incoming.zxid, Stream::Output(Arc::new(stdout_file()?)));
    let writer = SnapshotWriter::create(output, Path::new("stdout"), zxid, Compression::None)?;
    let CopiedSnapshot { file, state, is_suspect } =
        copy_exact(incoming.into_reader()?, writer, zxid)?;
    eprintln!("quorate: {}", describe(&state, file.len));
    ensure!(!is_suspect, "{SUSPECT_TEXT}");
    server.report_stored();
    Ok(())
}

fn describe(state: &StateFingerprint, size: u64) -> String {
    format!("{} nodes, {size} bytes, the state after {}", state.nodes, state.zxid)
}

fn warn_of_changes(zxid: Zxid) {
    eprintln!(
        "quorate: the tree kept changing: writes made just before {zxid} may be only partly \
         included; --local and --from-data give an exact state"
    );
}

impl BackupArguments {
    /// Writes the source's state into the temporary directory of `target`.
    fn write_state(
        &self,
        local: Option<&mut LocalServer>,
        target: &BackupDestination,
    ) -> Result<CopiedSnapshot> {
        let mut is_suspect = false;
        let state = match (&self.from_data, &self.admin, &self.server) {
            (Some(data), _, _) => {
                let mut state = self.read_from_files(data)?;
                is_suspect = state.tree.has_digest_mismatch();
                if self.path != "/" {
                    state = subtree::extract_subtree(&state, &self.path)?;
                }
                self.report_missing_log()?;
                state
            }
            (None, Some(url), servers) => match (self.read_via_admin(url, target), servers) {
                (Ok(received), _) => return self.copy_received(&received, target),
                (Err(error), None) => return Err(error),
                (Err(error), Some(servers)) => {
                    eprintln!("quorate: {error:#}; reading as a client");
                    self.read_via_client(servers)?
                }
            },
            (None, None, Some(servers)) => self.read_via_client(servers)?,
            (None, None, None) => {
                return self.copy_local(local.expect("the parser wants a source"), target);
            }
        };
        let copy = snapshot::write(&state, target.temp_dir(), target.compression())?;
        Ok(CopiedSnapshot { is_suspect, ..copy })
    }

    fn copy_local(
        &self,
        server: &mut LocalServer,
        target: &BackupDestination,
    ) -> Result<CopiedSnapshot> {
        let incoming = server.request_snapshot()?;
        if self.path != "/" {
            return self.copy_received(&incoming.save(target.temp_dir())?, target);
        }
        let zxid = incoming.zxid;
        copy_exact(incoming.into_reader()?, target.create_writer(zxid)?, zxid)
    }

    fn copy_received(
        &self,
        received: &ReceivedSnapshot,
        target: &BackupDestination,
    ) -> Result<CopiedSnapshot> {
        let zxid = received.summary.state.zxid;
        if !received.summary.is_exact {
            warn_of_changes(zxid);
        }
        copy_subtree(received, target.create_writer(zxid)?, &self.path)
    }

    fn read_from_files(&self, data: &Path) -> Result<TreeSnapshot> {
        let mut snapshot = directory::read_state(data, self.log_dir.as_deref(), self.at)?;
        let (data, zxid) = (data.display(), snapshot.zxid);
        if snapshot.tree.is_fuzzy() {
            ensure!(
                self.at.is_none(),
                "{data}: at {zxid}, {INCOMPLETE_TEXT}: choose a later point"
            );
            // A scheduled job must not replace good backups with this one.
            ensure!(
                self.keep.is_none(),
                "{data}: {INCOMPLETE_TEXT}: omit --keep to save it anyway"
            );
            eprintln!("quorate: {data}: {INCOMPLETE_TEXT}; prefer a member that is in sync");
            snapshot.raise_zxid_to_stats();
        } else if snapshot.tree.digest_mismatches() > 0 {
            eprintln!("quorate: {data}: digests do not match: this member may have diverged");
        } else if !snapshot.is_exact {
            eprintln!(
                "quorate: no digest confirms the state after {zxid}; that is normal if nothing was \
                 written during or since a state transfer, a restore or a migration"
            );
        }
        Ok(snapshot)
    }

    /// Reports a `--log-dir` that may have been forgotten.
    fn report_missing_log(&self) -> Result<()> {
        let (Some(data), None) = (&self.from_data, &self.log_dir) else { return Ok(()) };
        if directory::has_no_log(data)? {
            ensure!(self.keep.is_none(), "{}: {NO_LOG_TEXT}", data.display());
            eprintln!("quorate: {}: {NO_LOG_TEXT}", data.display());
        }
        Ok(())
    }

    fn read_via_admin(&self, url: &str, target: &BackupDestination) -> Result<ReceivedSnapshot> {
        let identity = self.access.identities()?.into_iter().next();
        let identity = identity.map(|(scheme, credentials)| format!("{scheme} {credentials}"));
        let tls = self.access.properties()?.and_then(|properties| properties.tls);
        let client = self.credentials.build_client(url, tls)?;
        admin::fetch_exact_snapshot(&client, identity.as_deref(), target.temp_dir())
            .context(url.to_owned())
    }

    fn read_via_client(&self, servers: &str) -> Result<TreeSnapshot> {
        let (nodes, is_exact) =
            crate::backup::with_client(&self.access, servers, async |client| {
                live::read_consistent_subtree(client, &self.path).await
            })?;
        let (snapshot, ephemerals) =
            from_nodes::build_state(&nodes, is_exact).context("the tree as it was read")?;
        eprintln!(
            "quorate: read as a client: {ephemerals} ephemeral nodes and all sessions are omitted; \
             container and TTL nodes become persistent nodes"
        );
        if !snapshot.is_exact {
            warn_of_changes(snapshot.zxid);
        }
        Ok(TreeSnapshot {
            partial: subtree::partial_marker(crate::connect::chroot_of(servers), &self.path),
            ..snapshot
        })
    }
}
