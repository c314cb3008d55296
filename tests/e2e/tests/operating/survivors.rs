//! The survivors that `quorate recover` refuses, and members that return after a recovery.

use crate::on_each_engine;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::play::Client;
use e2e::servers::{ServerKind, quorate_command};
use e2e::{faults, load};
use std::path::Path;
use std::process::Stdio;
use std::thread;

on_each_engine!(
    a_running_quorum_prevents_a_recovery,
    a_deposed_leader_is_refused,
    a_member_that_has_received_nothing_is_refused
);

/// Runs `quorate recover`. Returns its exit code and output.
pub(super) fn recover(
    ensemble: &Ensemble,
    n: usize,
    flags: &[&str],
) -> Result<(Option<i32>, String)> {
    run("recover", &[flags, &["--no-wait"]].concat(), &[&ensemble.write_config(n)?])
}

/// Runs a command with these paths at its end. Returns its exit code and output.
pub(super) fn run(command: &str, flags: &[&str], paths: &[&Path]) -> Result<(Option<i32>, String)> {
    let output = quorate_command(command)?.args(flags).args(paths).stdin(Stdio::null()).output()?;
    Ok((output.status.code(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

pub(super) fn started(kind: &ServerKind) -> Result<Ensemble> {
    let mut config = faults::config();
    config.lines.push("standaloneEnabled=false".to_owned());
    config.lines.extend((*kind != ServerKind::QUORATE).then(|| format!("engine={kind}")));
    let mut ensemble = Ensemble::new(&vec![kind.clone(); 3], config)?;
    ensemble.start_all()?;
    write(&ensemble, 0, "/a")?;
    Ok(ensemble)
}

fn write(ensemble: &Ensemble, n: usize, path: &str) -> Result<()> {
    wait_until("a write is acknowledged", || {
        Ok(ensemble.create_znode(n, path).is_ok()
            || ensemble.znode_paths(n)?.iter().any(|it| it == path))
    })
}

#[test]
fn a_running_quorum_prevents_a_recovery_over_zab() -> Result<()> {
    a_running_quorum_prevents_a_recovery(&ServerKind::QUORATE)
}

fn a_running_quorum_prevents_a_recovery(kind: &ServerKind) -> Result<()> {
    let mut ensemble = started(kind)?;
    ensemble.check_all_have_znodes(&["/a"])?;
    ensemble.stop(0)?;
    write(&ensemble, 1, "/b")?;
    for listed in [&[0, 1, 2][..], &[0]] {
        ensemble.set_listed_members(0, listed);
        let (code, text) = recover(&ensemble, 0, &["--yes"])?;
        ensure!(code == Some(1) && text.contains("nothing was changed: member"), "{text}");
    }
    let (code, text) = recover(&ensemble, 0, &["--check"])?;
    ensure!(code == Some(0) && text.contains("would be refused"), "{text}");
    ensemble.set_listed_members(0, &[0, 1, 2]);
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

/// ZooKeeper and earlier releases leave no copy of the server lines.
#[test]
fn a_check_remembers_the_members_that_are_then_removed_from_the_file() -> Result<()> {
    let mut ensemble = started(&ServerKind::QUORATE)?;
    ensemble.check_all_have_znodes(&["/a"])?;
    ensemble.stop(0)?;
    write(&ensemble, 1, "/b")?;
    for file in ["quorate.servers", "version-2/ensembleState"] {
        std::fs::remove_file(ensemble.data_directory(0).join(file))?;
    }
    for (listed, flag, expected) in [
        (&[0][..], "--check", "No other member is known"),
        (&[0, 1, 2], "--check", "would be refused"),
        (&[0], "--yes", "nothing was changed: member"),
    ] {
        ensemble.set_listed_members(0, listed);
        let (_, text) = recover(&ensemble, 0, &[flag])?;
        ensure!(text.contains(expected), "{text}");
    }
    Ok(())
}

#[test]
fn a_deposed_leader_is_refused_over_zab() -> Result<()> {
    a_deposed_leader_is_refused(&ServerKind::QUORATE)
}

/// The leader logs many writes that no other member gets, and the others then commit a few.
fn a_deposed_leader_is_refused(kind: &ServerKind) -> Result<()> {
    let mut ensemble = started(kind)?;
    let old = ensemble.wait_for_leader()?;
    let (new, lost) = ((old + 1) % 3, (old + 2) % 3);
    let address = ensemble.address(old);
    let clients = Vec::from_iter((0..20).filter_map(|_| Client::open(address).ok()));
    [new, lost].into_iter().try_for_each(|n| ensemble.pause(n))?;
    thread::scope(|scope| {
        for (n, mut client) in clients.into_iter().enumerate() {
            scope.spawn(move || {
                load::create_open_znode(&mut client, &format!("/unacknowledged{n}"), "").ok()
            });
        }
    });
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    [new, lost].into_iter().try_for_each(|n| ensemble.start(n))?;
    write(&ensemble, new, "/b")?;
    [new, lost].into_iter().try_for_each(|n| ensemble.kill(n))?;

    let rank = |n| -> Result<String> {
        let (_, text) = recover(&ensemble, n, &["--check"])?;
        Ok(text.lines().find_map(|line| line.strip_prefix("rank=")).context(text.clone())?.into())
    };
    let ranks = format!("{},{}", rank(old)?, rank(new)?);
    println!("{ranks}");
    let (code, text) = recover(&ensemble, old, &["--yes", "--survivor", &ranks])?;
    ensure!(code == Some(1) && text.contains(&format!("member {} has newer", new + 1)), "{text}");
    let (code, text) = recover(&ensemble, new, &["--check", "--survivor", &ranks])?;
    ensure!(code == Some(0) && text.contains("you can recover this one"), "{text}");
    ensemble.set_listed_members(new, &[new]);
    let (code, text) = recover(&ensemble, new, &["--yes", "--survivor", &ranks])?;
    ensure!(code == Some(0) && text.contains("Its data is older"), "{text}");
    ensemble.start(new)?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

#[test]
fn a_member_without_an_identity_keeps_the_writes_that_a_recovery_has_lost() -> Result<()> {
    check_returning_member_keeps_its_data(ServerKind::QUORATE)
}

#[test]
#[ignore = "needs ZooKeeper 3.9"]
fn a_zookeeper_server_keeps_the_writes_that_a_recovery_has_lost() -> Result<()> {
    check_returning_member_keeps_its_data(ServerKind::Reference39)
}

fn check_returning_member_keeps_its_data(returning: ServerKind) -> Result<()> {
    let mut ensemble = started(&ServerKind::QUORATE)?;
    ensemble.check_all_have_znodes(&["/a"])?;
    ensemble.stop(0)?;
    write(&ensemble, 1, "/lost")?;
    [1, 2].into_iter().try_for_each(|n| ensemble.stop(n))?;
    // ZooKeeper writes neither file.
    for directory in [1, 2].map(|n| ensemble.data_directory(n).join("version-2")) {
        std::fs::remove_file(directory.join("ensembleId"))?;
        std::fs::remove_file(directory.join("ensembleState"))?;
    }
    ensemble.set_listed_members(0, &[0]);
    let (code, text) = recover(&ensemble, 0, &["--yes"])?;
    ensure!(code == Some(0), "{text}");
    ensemble.start(0)?;
    write(&ensemble, 0, "/b")?;
    ensemble.start_as(1, returning)?;
    ensemble.wait_for_log(0, "the peer has data from before the ensemble was recovered")?;
    write(&ensemble, 0, "/c")?;
    ensemble.stop(0)?;
    ensemble.start(2)?;
    ensemble.wait_until_all_serve()?;
    ensemble.check_all_have_znodes(&["/a", "/lost"])
}

fn a_member_that_has_received_nothing_is_refused(kind: &ServerKind) -> Result<()> {
    let mut ensemble = started(kind)?;
    ensemble.check_all_have_znodes(&["/a"])?;
    [0, 1].into_iter().try_for_each(|n| ensemble.kill(n))?;
    ensemble.stop(2)?;
    ensemble.replace_disk(0)?;
    [0, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_for_log(0, "does not vote until it has caught up")?;
    [0, 2].into_iter().try_for_each(|n| ensemble.stop(n))?;
    let (code, text) = recover(&ensemble, 0, &["--yes"])?;
    ensure!(code == Some(1) && text.contains("has received none since"), "{text}");
    let (code, text) = recover(&ensemble, 0, &["--check"])?;
    ensure!(code == Some(0) && text.contains("would be refused: this server has lost"), "{text}");
    Ok(())
}
