//! `backup --keep`, and the sources that must not displace good backups.

use super::{FIRST, LATER, config, is_refused, play, run, see, starts_from, try_run};
use anyhow::{Context, Result, ensure};
use e2e::operator::copy_directory;
use e2e::servers::{Config, Server, ServerKind};
use std::path::{Path, PathBuf};

#[test]
fn retention_keeps_the_newest_backups_and_all_other_files() -> Result<()> {
    let (server, scratch) = (Server::start(ServerKind::QUORATE, config())?, tempfile::tempdir()?);
    let (dir, data) = (scratch.path(), server.data_directory());
    let others = ["backup-2001-01-01T000000.000Z.gz.pinned", "backup-old.gz", "snapshot.1"];
    for name in others.into_iter().chain(["backup-2001-01-01T000000.000Z.gz"]) {
        std::fs::write(dir.join(name), "")?;
    }
    let (to, data) = (dir.to_string_lossy(), data.to_string_lossy());
    let mut written = Vec::new();
    for script in [FIRST, "create /second\n", LATER] {
        play(server.address(), script)?;
        let output = run("backup", &[&to, "--keep", "2", "--from-data", &data], "")?;
        written.push(PathBuf::from(output.split_once(": ").context("a path")?.0));
    }
    is_refused("backup", &[&to, "--keep", "1", "--from-data", &to], "not a data directory")?;
    is_refused("backup", &["-", "--keep", "1", "--from-data", &data], "an existing directory")?;
    let kept = [&written[1..], &others.map(|name| dir.join(name))].concat();
    ensure!(kept.iter().all(|path| path.exists()) && dir.read_dir()?.count() == kept.len());
    starts_from(&written[2], ServerKind::QUORATE, &see(server.address())?)?;
    // The new backup stays even if the clock has been set back.
    std::fs::rename(&written[2], dir.join("backup-2999-01-01T000000.000Z.gz"))?;
    let output = run("backup", &[&to, "--keep", "1", "--from-data", &data], "")?;
    ensure!(Path::new(output.split_once(": ").context("a path")?.0).exists());
    Ok(())
}

#[test]
fn retention_does_not_replace_data_with_an_empty_tree() -> Result<()> {
    let start = || Server::start(ServerKind::QUORATE, config());
    let (full, empty, scratch) = (start()?, start()?, tempfile::tempdir()?);
    play(full.address(), FIRST)?;
    play(empty.address(), "ls /\n")?;
    let to = scratch.path().to_string_lossy();
    let [full, empty, address] = [
        format!("--from-data={}", full.data_directory().display()),
        format!("--from-data={}", empty.data_directory().display()),
        format!("--server={}", empty.address()),
    ];
    for source in [&empty, &address, &full] {
        run("backup", &[&to, "--keep=1", source], "")?;
    }
    let kept = scratch.path().read_dir()?.next().context("a backup")??.path();
    for source in [&empty, &address] {
        is_refused("backup", &[&to, "--keep=1", source], "may have lost its data")?;
    }
    ensure!(kept.exists() && scratch.path().read_dir()?.count() == 1);
    Ok(())
}

#[test]
fn retention_assumes_that_an_unreadable_backup_has_data() -> Result<()> {
    let (empty, scratch) = (Server::start(ServerKind::QUORATE, config())?, tempfile::tempdir()?);
    let (to, source) = (scratch.path().to_string_lossy(), format!("--server={}", empty.address()));
    let arguments = [&to, "--keep=2", &source];
    run("backup", &arguments, "")?;
    let output = run("backup", &arguments, "")?;
    std::fs::write(output.split_once(": ").context("a path")?.0, "damaged")?;
    is_refused("backup", &arguments, "may have lost its data")
}

#[test]
fn a_backup_that_does_not_match_its_digest_is_kept_and_replaces_nothing() -> Result<()> {
    let (server, scratch) = (Server::start(ServerKind::QUORATE, config())?, tempfile::tempdir()?);
    let (dir, copy) = (scratch.path().join("backups"), scratch.path().join("copy"));
    std::fs::create_dir(&dir)?;
    play(server.address(), FIRST)?;
    let (to, sound) = (dir.to_string_lossy(), format!("--server={}", server.address()));
    run("backup", &[&to, "--keep=2", &sound], "")?;
    let first = dir.read_dir()?.next().context("a backup")??.path();

    // The copy has another value than the server had, and valid checksums.
    play(server.address(), "create /value original\ncreate /after\n")?;
    copy_directory(&server.data_directory(), &copy)?;
    let log = copy.join("version-2/log.1");
    let mut bytes = std::fs::read(&log)?;
    let at = bytes.windows(8).position(|it| it == b"original").context("the value")?;
    bytes[at] ^= 1;
    std::fs::write(&log, bytes)?;
    let (log, saved) = (log.to_string_lossy(), format!("{}.saved", copy.display()));
    run("inspect", &["repair", &log, "--fix-checksums", "--backup-to", &saved], "")?;
    let wrong = format!("--from-data={}", copy.display());
    is_refused("backup", &[&to, "--keep=1", &wrong], "do not match the server's digest")?;
    ensure!(first.exists() && dir.read_dir()?.count() == 2);

    // The next good backup is the second one that counts.
    run("backup", &[&to, "--keep=2", &sound], "")?;
    ensure!(first.exists() && dir.read_dir()?.count() == 3);
    let named = format!("{to}/named");
    is_refused("backup", &[&named, &wrong], "do not match the server's digest")?;
    run("restore", &[&named, "--data-dir", &format!("{named}.data")], "").map(drop)
}

#[test]
fn a_forgotten_log_directory_is_reported() -> Result<()> {
    let (logs, scratch) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let (to, logs) = (scratch.path().to_string_lossy(), logs.path().to_string_lossy());
    let lines = vec![format!("dataLogDir={logs}")];
    let server = Server::start(ServerKind::QUORATE, Config { lines, ..config() })?;
    play(server.address(), FIRST)?;
    let (data, cause) = (server.data_directory().display().to_string(), "no transaction log");
    is_refused("backup", &[&to, "--keep=1", "--from-data", &data], cause)?;
    let output = try_run("backup", &[&to, "--from-data", &data], "")?;
    ensure!(output.status.success() && String::from_utf8(output.stderr)?.contains(cause));
    let output = try_run("inspect", &["verify", &data], "")?;
    ensure!(output.status.code() == Some(3) && String::from_utf8(output.stdout)?.contains(cause));
    run("backup", &[&to, "--keep=1", "--from-data", &data, "--log-dir", &logs], "").map(drop)
}

#[test]
fn retention_refuses_another_job_and_an_old_snapshot() -> Result<()> {
    let (server, scratch) = (Server::start(ServerKind::QUORATE, config())?, tempfile::tempdir()?);
    let (to, source) = (scratch.path().to_string_lossy(), format!("--server={}", server.address()));
    let [file, old] = ["file", "old"].map(|name| format!("{to}/{name}"));
    play(server.address(), FIRST)?;
    run("backup", &[&file, &source], "")?;
    copy_directory(&server.data_directory(), old.as_ref())?;
    play(server.address(), LATER)?;
    run("backup", &[&to, "--keep=1", &source], "")?;
    // A backup that is dated in the future does not hide the previous one.
    std::fs::copy(&file, format!("{to}/backup-2999-01-01T000000.000Z.gz"))?;
    let stale = [&to, "--keep=1", "--from-data", &old, "--log-dir", &old];
    let others_are_refused = || {
        is_refused("backup", &stale, "is older")?;
        is_refused("backup", &[&to, "--keep=1", &source, "--path=/app"], "a different subtree")
    };
    others_are_refused()?;
    // Neither do damaged backups, and they do not stop new ones.
    for _ in 0..2 {
        let output = try_run("backup", &[&to, "--keep=9", &source], "")?;
        ensure!(output.status.success());
        ensure!(String::from_utf8(output.stderr)?.contains("000Z.gz: dated in the future"));
        let output = String::from_utf8(output.stdout)?;
        std::fs::write(output.split_once(": ").context("a path")?.0, "damaged")?;
        others_are_refused()?;
    }
    let running = std::fs::File::open(scratch.path())?;
    running.lock()?;
    is_refused("backup", &[&to, "--keep=1", &source], "another backup is running")
}

#[test]
fn retention_protects_a_backup_with_a_wrong_date() -> Result<()> {
    let (server, scratch) = (Server::start(ServerKind::QUORATE, config())?, tempfile::tempdir()?);
    let (to, source) = (scratch.path().to_string_lossy(), format!("--server={}", server.address()));
    let dated = |year| format!("{to}/backup-{year}-01-01T000000.000Z.gz");
    let old = format!("{to}/old");
    let stale = [&to, "--keep=1", "--from-data", &old, "--log-dir", &old];
    play(server.address(), FIRST)?;
    run("backup", &[&dated(2001), &source], "")?;
    copy_directory(&server.data_directory(), old.as_ref())?;
    play(server.address(), "create /later\n")?;
    for misdated in [dated(2002), dated(2999)] {
        run("backup", &[&misdated, &source], "")?;
        is_refused("backup", &stale, &format!("{misdated}: the source is older"))?;
        std::fs::remove_file(misdated)?;
    }
    run("backup", &stale, "").map(drop)
}

#[test]
fn retention_refuses_an_outdated_log_directory() -> Result<()> {
    let scratch = tempfile::tempdir()?;
    let to = scratch.path().to_string_lossy();
    let [file, logs, old_logs, restored] =
        ["file", "logs", "old", "data"].map(|name| format!("{to}/{name}"));
    let lines = vec![format!("dataLogDir={logs}")];
    let server = Server::start(ServerKind::QUORATE, Config { lines, ..config() })?;
    play(server.address(), FIRST)?;
    play(server.address(), "create /lock\n")?;
    std::fs::create_dir_all(format!("{old_logs}/version-2"))?;
    std::fs::copy(format!("{logs}/version-2/log.1"), format!("{old_logs}/version-2/log.1"))?;
    // The old state now has a later mtime than the current one.
    play(server.address(), "delete /lock\n")?;
    let source = format!("--from-data={}", server.data_directory().display());
    run("backup", &[&to, "--keep=1", &source, "--log-dir", &logs], "")?;
    is_refused("backup", &[&to, "--keep=1", &source, "--log-dir", &old_logs], "is older")?;

    // With a newer snapshot, the outdated log shows without a comparison.
    run("backup", &[&file, &source, "--log-dir", &logs], "")?;
    let output = try_run("restore", &[&file, "--data-dir", &restored], "")?;
    ensure!(String::from_utf8(output.stderr)?.contains("undo the restore"));
    let output = try_run("backup", &[&to, "--from-data", &restored, "--log-dir", &old_logs], "")?;
    ensure!(output.status.success());
    ensure!(String::from_utf8(output.stderr)?.contains("the current dataLogDir"));
    Ok(())
}

#[test]
fn retention_accepts_later_writes_at_a_lower_zxid() -> Result<()> {
    let scratch = tempfile::tempdir()?;
    for script in [FIRST, "create /later\n"] {
        let server = Server::start(ServerKind::QUORATE, config())?;
        play(server.address(), script)?;
        let source = format!("--from-data={}", server.data_directory().display());
        run("backup", &[&scratch.path().to_string_lossy(), "--keep=1", &source], "")?;
    }
    ensure!(scratch.path().read_dir()?.count() == 1);
    Ok(())
}

#[test]
fn retention_replaces_a_backup_of_the_same_subtree() -> Result<()> {
    let (server, scratch) = (Server::start(ServerKind::QUORATE, config())?, tempfile::tempdir()?);
    let (to, source) = (scratch.path().to_string_lossy(), format!("--server={}", server.address()));
    for script in [FIRST, LATER] {
        play(server.address(), script)?;
        run("backup", &[&to, "--keep=1", &source, "--path=/app"], "")?;
    }
    ensure!(scratch.path().read_dir()?.count() == 1);
    Ok(())
}

#[test]
fn a_standalone_server_keeps_the_backups_from_before_a_loss() -> Result<()> {
    let (mut server, scratch) =
        (Server::start(ServerKind::QUORATE, config())?, tempfile::tempdir()?);
    let source = format!("--local={}", server.data_directory().display());
    for (script, is_lost, kept) in
        [("create /old\n", true, 1), (FIRST, false, 2), (LATER, false, 2)]
    {
        play(server.address(), script)?;
        run("backup", &[&scratch.path().to_string_lossy(), "--keep=1", &source], "")?;
        assert_eq!(scratch.path().read_dir()?.count(), kept);
        server.stop()?;
        if is_lost {
            // This is the directory as an older snapshot of the disk has it.
            for name in ["log.1", "quorate.has-log"] {
                std::fs::remove_file(server.data_directory().join("version-2").join(name))?;
            }
        }
        server.start_again()?;
    }
    Ok(())
}
