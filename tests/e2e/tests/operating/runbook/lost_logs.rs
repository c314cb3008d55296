//! A server whose `dataLogDir` or `dataDir` was emptied, as when only one of them is a volume.

use super::restores::beside;
use super::site::{expect, on_all_engines, site, zoo_cfg};
use super::write;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::copy_directory;
use e2e::servers::{Config, Server, ServerKind, reference_kind};
use std::fs;
use std::path::{Path, PathBuf};

on_all_engines!(the_only_voter_does_not_serve_half_of_its_data);
on_all_engines!(a_member_without_its_log_does_not_outvote_a_write);

/// Removes the files below `dir`, except `myid`. The directories stay.
fn remove_files(dir: &Path) -> Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            remove_files(&path)?;
        } else if !path.ends_with("myid") {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Gives the first member a `dataLogDir`.
fn add_log_dir(ensemble: &Ensemble) -> Result<PathBuf> {
    let (file, logs) = (zoo_cfg(ensemble, 0)?, beside(ensemble, "logs"));
    fs::write(&file, format!("{}dataLogDir={logs}\n", fs::read_to_string(&file)?))?;
    Ok(logs.into())
}

fn shell(server: &Server, words: &[&str], part: &str) -> Result<String> {
    expect(&[&["shell", "--server", &server.address().to_string()], words].concat(), 0, part)
}

fn config_file(server: &Server) -> String {
    server.data_directory().with_file_name("zoo.cfg").display().to_string()
}

/// Checks that the server refuses to start, and then does what its message offers as the last way.
fn accept_loss(config: &str) -> Result<()> {
    expect(&["serve", "--check", config], 3, "the log is missing")?;
    let text = expect(&["serve", config], 3, "the log is missing")?;
    let (_, command) = text.split_once("`quorate restore ").context("no advice")?;
    let snapshot = command.split(' ').next().context("no snapshot")?;
    expect(&["restore", snapshot, config, "--no-wait"], 0, "Restored").map(drop)
}

#[test]
fn a_standalone_server_refuses_to_start_until_the_loss_is_accepted() -> Result<()> {
    let logs = tempfile::tempdir()?;
    let line = format!("dataLogDir={}", logs.path().display());
    let mut server = Server::start(ServerKind::QUORATE, Config::from_lines(&[&line]))?;
    for keeps_directories in [true, false] {
        shell(&server, &["create", "/lost"], "Created")?;
        server.kill()?;
        if keeps_directories {
            remove_files(logs.path())?;
        } else {
            fs::remove_dir_all(logs.path())?;
        }
        if keeps_directories {
            let (data, logs) = (server.data_directory(), logs.path().display().to_string());
            let verify = ["inspect", "verify", &data.display().to_string(), "--log-dir", &logs];
            expect(&verify, 1, "the log is missing")?;
            expect(&["backup", "--from-data", &config_file(&server), "-"], 1, "log is missing")?;
        }
        accept_loss(&config_file(&server))?;
        // A restored server has no log until its first write.
        server.start_again()?;
        server.stop()?;
        server.start_again()?;
    }
    shell(&server, &["create", "/kept"], "Created")?;
    server.stop()?;
    remove_files(&server.data_directory())?;
    expect(&["serve", "--check", &config_file(&server)], 1, "no snapshot found")?;
    expect(&["serve", &config_file(&server)], 1, "no snapshot found").map(drop)
}

#[test]
fn verify_finds_the_log_through_the_configuration_file() -> Result<()> {
    let logs = tempfile::tempdir()?;
    let line = format!("dataLogDir={}", logs.path().display());
    let mut server = Server::start(ServerKind::QUORATE, Config::from_lines(&[&line]))?;
    shell(&server, &["create", "/marker"], "Created")?;
    server.stop()?;
    let (config, data) = (config_file(&server), server.data_directory().display().to_string());
    expect(&["inspect", "verify", &config], 0, "\ngood\n")?;
    let log = logs.path().join("version-2/log.1");
    let mut bytes = fs::read(&log)?;
    let at = bytes.windows(7).position(|part| part == b"/marker").context("no record")?;
    bytes[at] ^= 1;
    fs::write(log, bytes)?;
    expect(&["inspect", "verify", &config], 1, "checksum mismatch")?;
    expect(&["inspect", "verify", &data], 3, "\nunknown\n").map(drop)
}

#[test]
fn a_damaged_snapshot_that_the_log_replaces_needs_no_action() -> Result<()> {
    let mut server = Server::start(ServerKind::QUORATE, Config::default())?;
    shell(&server, &["create", "/kept"], "Created")?;
    server.stop()?;
    let dir = server.data_directory().join("version-2");
    let mut bytes = fs::read(dir.join("snapshot.0"))?;
    let at = bytes.windows(6).position(|part| part == b"/quota").context("no znode")?;
    bytes[at + 1] ^= 1;
    fs::write(dir.join("snapshot.3"), bytes)?;
    server.start_again()?;
    shell(&server, &["ls", "/"], "kept")?;
    let log = fs::read_to_string(server.data_directory().with_file_name("log"))?;
    let warning = log.lines().find(|line| line.contains("a snapshot is damaged"));
    let warning = warning.with_context(|| format!("no warning in {log}"))?;
    assert!(warning.contains("checksum mismatch") && !warning.contains("myid"), "{warning}");
    Ok(())
}

#[test]
fn a_log_may_move_with_its_setting() -> Result<()> {
    let mut old = Server::start(ServerKind::QUORATE, Config::default())?;
    shell(&old, &["create", "/a"], "Created")?;
    old.stop()?;
    let logs = tempfile::tempdir()?;
    let line = format!("dataLogDir={}", logs.path().display());
    let mut new = Server::start(ServerKind::QUORATE, Config::from_lines(&[&line]))?;
    new.stop()?;
    copy_directory(&old.data_directory(), &new.data_directory())?;
    expect(&["serve", &config_file(&new)], 3, "snapshot directory has log files")?;
    fs::rename(new.data_directory().join("version-2/log.1"), logs.path().join("version-2/log.1"))?;
    new.start_again()?;
    shell(&new, &["ls", "/"], "[a, zookeeper]").map(drop)
}

#[test]
#[ignore = "needs ZooKeeper"]
fn zookeeper_may_begin_continue_and_purge_the_log() -> Result<()> {
    let logs = tempfile::tempdir()?;
    let line = format!("dataLogDir={}", logs.path().display());
    let config = Config::from_lines(&[&line, "snapCount=4", "autopurge.purgeInterval=1"]);
    let mut server = Server::start(reference_kind(), config)?;
    for (round, next) in [ServerKind::QUORATE, reference_kind()].iter().cycle().take(5).enumerate()
    {
        for n in 0..6 {
            shell(&server, &["create", &format!("/{round}-{n}")], "Created")?;
        }
        server.stop()?;
        server.start_again_as(next.clone())?;
    }
    ensure!(!logs.path().join("version-2/log.1").exists(), "nothing was purged");
    shell(&server, &["ls", "/"], "4-5")?;
    server.stop()?;
    remove_files(logs.path())?;
    accept_loss(&config_file(&server))
}

fn the_only_voter_does_not_serve_half_of_its_data(kind: &ServerKind) -> Result<()> {
    let mut ensemble = site(kind, &[1, 2, 3], &["standaloneEnabled=false"])?;
    ensemble.edit_config(0, &[ensemble.server_line(0)])?;
    let logs = add_log_dir(&ensemble)?;
    let start_and_write = |ensemble: &mut Ensemble, path| {
        ensemble.start(0)?;
        ensemble.wait_until_serving(0)?;
        write(ensemble, 0, path)?;
        ensemble.kill(0)
    };
    start_and_write(&mut ensemble, "/lost")?;
    remove_files(&logs)?;
    let config = zoo_cfg(&ensemble, 0)?;
    accept_loss(&config)?;
    start_and_write(&mut ensemble, "/kept")?;
    remove_files(&ensemble.data_directory(0))?;
    expect(&["serve", &config], 1, "snapshot").map(drop)
}

/// Only members 0 and 1 have a write. Member 0 loses its log, and meets member 2 alone.
fn a_member_without_its_log_does_not_outvote_a_write(kind: &ServerKind) -> Result<()> {
    let mut ensemble = site(kind, &[1, 2, 3], &[])?;
    let logs = add_log_dir(&ensemble)?;
    ensemble.start_all()?;
    ensemble.stop(2)?;
    write(&ensemble, 0, "/acknowledged")?;
    (0..2).try_for_each(|n| ensemble.kill(n))?;
    remove_files(&logs)?;
    if kind.uses_zookeeper_protocol() {
        let config = zoo_cfg(&ensemble, 0)?;
        expect(&["serve", "--check", &config], 3, "let this member synchronize")?;
        expect(&["serve", &config], 3, "let this member synchronize")?;
        ensemble.start(1)?;
        ensemble.start(2)?;
        ensemble.wait_until_serving(2)?;
        ensemble.replace_disk(0)?;
    } else {
        [0, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
        let hosts = format!("{},{}", ensemble.address(0), ensemble.address(2));
        expect(&["shell", "--server", &hosts, "--timeout", "5", "create", "/other"], 1, "")?;
    }
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/acknowledged"])
}
