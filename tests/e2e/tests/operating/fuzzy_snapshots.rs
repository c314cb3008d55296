//! A member without a quorum whose snapshot is not the state that clients last saw.

use super::survivors::{recover, run, started};
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::raw;
use e2e::servers::ServerKind;
use std::path::{Path, PathBuf};
use storage::{Compression, SnapshotWriter, StdDisk, list_snapshots};
use wire::{NodeRecord, OPEN_ACL_ID, StatPersisted};

/// A zxid beyond the end of the log.
const LATER: i64 = 100 << 32;

fn stopped(kind: &ServerKind) -> Result<Ensemble> {
    let mut ensemble = started(kind)?;
    ensemble.check_all_have_znodes(&["/a"])?;
    (0..3).try_for_each(|n| ensemble.stop(n))?;
    ensemble.add_config_line(0, "readonlymode.enabled=true");
    Ok(ensemble)
}

fn is_read_only(ensemble: &Ensemble) -> Result<bool> {
    Ok(raw::four_letter_word(ensemble.address(0), "isro")? == "ro")
}

fn check_starts_without_read_only_mode(ensemble: &mut Ensemble) -> Result<()> {
    ensemble.start(0)?;
    ensemble.wait_for_log(0, "does not enter read-only mode")?;
    ensure!(!is_read_only(ensemble)?);
    Ok(())
}

/// Replaces the newest snapshot with one as a state transfer leaves it: without a digest, and with
/// a write that is not in the log, whose ACL is not in the snapshot.
fn write_fuzzy_snapshot(directory: &Path) -> Result<PathBuf> {
    let newest = list_snapshots(&StdDisk, directory)?.into_iter().next().context("no snapshot")?;
    std::fs::remove_file(&newest.path)?;
    let mut writer = SnapshotWriter::create(StdDisk, directory, newest.zxid, Compression::None)?;
    writer.sessions([].into_iter())?;
    writer.acls([].into_iter())?;
    for (path, mzxid, acl_id) in
        [("", 0, OPEN_ACL_ID), ("/zookeeper", 0, OPEN_ACL_ID), ("/later", LATER, 7)]
    {
        let stat = StatPersisted { mzxid, ..StatPersisted::default() };
        writer.node(&NodeRecord { path: path.into(), data: None, acl_id, stat })?;
    }
    Ok(writer.finish(None, Some(newest.zxid))?.path)
}

fn check_tools_report_incomplete_snapshot(data: &Path, snapshot: &Path) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (backups, restored) = (directory.path(), &directory.path().join("restored"));
    let restored = run("restore", &["--data-dir"], &[restored, snapshot])?;
    let denied = Vec::from_iter(restored.1.lines().filter(|line| line.contains("grants nothing")));
    ensure!(matches!(denied[..], [line] if line.contains(" /later:")), "{restored:?}");
    for ((code, text), expected) in [
        (run("backup", &["--from-data"], &[data, backups])?, 0),
        (run("backup", &["--keep", "1", "--from-data"], &[data, backups])?, 1),
        (run("backup", &["--at", "2200-01-01T00:00:00Z", "--from-data"], &[data, backups])?, 1),
        (run("inspect", &["verify"], &[data])?, 1),
        (restored, 0),
    ] {
        ensure!(code == Some(expected) && text.contains("snapshot is incomplete"), "{text}");
        ensure!(expected == 1 || text.contains(&format!("the state after {LATER:#x}")), "{text}");
    }
    Ok(())
}

#[test]
fn a_snapshot_that_is_ahead_of_the_log_is_not_taken_for_an_exact_state() -> Result<()> {
    for (kind, directory) in [
        (ServerKind::QUORATE, "version-2"),
        (ServerKind::RAFT, "raft/version-2"),
        (ServerKind::PAXOS, "paxos/version-2"),
    ] {
        let mut ensemble = stopped(&kind)?;
        let data = ensemble.data_directory(0);
        ensure!(run("inspect", &["verify"], &[&data])?.0 == Some(0), "{kind}");
        let (code, text) = run("backup", &["--from-data"], &[&data, tempfile::tempdir()?.path()])?;
        ensure!(code == Some(0) && !text.contains("no digest confirms"), "{kind}: {text}");
        let snapshot = write_fuzzy_snapshot(&data.join(directory))?;
        check_tools_report_incomplete_snapshot(&data, &snapshot).context(kind.to_string())?;
        let (code, text) = recover(&ensemble, 0, &["--yes"])?;
        ensure!(code == Some(1) && text.contains("that its log lacks"), "{kind}: {text}");
        let (_, text) = run("migrate", &["--to", "totem"], &[&ensemble.write_config(0)?])?;
        ensure!(text.contains("the log ends before it"), "{kind}: {text}");
        check_starts_without_read_only_mode(&mut ensemble)?;
    }
    Ok(())
}

#[test]
fn a_restarted_member_does_not_serve_its_snapshot_without_its_log() -> Result<()> {
    for kind in [ServerKind::RAFT, ServerKind::TOTEM] {
        let mut ensemble = stopped(&kind)?;
        check_starts_without_read_only_mode(&mut ensemble)?;
        ensemble.start_all()?;
        (1..3).try_for_each(|n| ensemble.kill(n))?;
        wait_until("the member is read-only", || is_read_only(&ensemble))?;
    }
    Ok(())
}

#[test]
fn a_restarted_paxos_member_is_read_only() -> Result<()> {
    let mut ensemble = stopped(&ServerKind::PAXOS)?;
    ensemble.start(0)?;
    wait_until("the member is read-only", || is_read_only(&ensemble))
}
