//! Scaling by editing the server lines, and adding a removed member again.

use super::{prepared, wait_for_voters, write};
use crate::on_each_engine;
use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::{ServerKind, quorate_command};

on_each_engine!(
    one_grows_to_three,
    three_grow_to_five_and_shrink_again,
    a_removed_member_is_added_again,
    one_voter_adds_others_with_reconfig,
    enabling_reconfig_again_keeps_the_members_of_the_files,
);

#[test]
fn a_removed_member_is_added_again_over_zab() -> Result<()> {
    a_removed_member_is_added_again(&ServerKind::QUORATE)
}

#[test]
fn enabling_reconfig_again_keeps_the_members_of_the_files_over_zab() -> Result<()> {
    enabling_reconfig_again_keeps_the_members_of_the_files(&ServerKind::QUORATE)
}

fn one_grows_to_three(kind: &ServerKind) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    ensemble.set_listed_members(0, &[0]);
    ensemble.start(0)?;
    write(&ensemble, 0, "/a")?;
    for n in [1, 2] {
        ensemble.start(n)?;
        ensemble.wait_for_log(n, "this member does not vote until")?;
    }
    write(&ensemble, 0, "/b")?;
    ensemble.set_listed_members(0, &[0, 1, 2]);
    ensemble.restart(0)?;
    wait_for_voters(&ensemble, &[1, 2, 3])?;
    ensemble.kill(0)?;
    write(&ensemble, 1, "/c")?;
    ensemble.check_all_have_znodes(&["/a", "/b", "/c"])
}

fn three_grow_to_five_and_shrink_again(kind: &ServerKind) -> Result<()> {
    let (three, five) = ([0, 1, 2], [0, 1, 2, 3, 4]);
    let mut ensemble = prepared(kind, 5)?;
    for n in three {
        ensemble.set_listed_members(n, &three);
        ensemble.start(n)?;
    }
    write(&ensemble, 0, "/a")?;
    ensemble.wait_until_all_serve()?;
    ensemble.set_listed_members(2, &five);
    ensemble.restart(2)?;
    ensemble.wait_for_log(2, "the server lines are not in effect yet")?;
    ensure!(ensemble.voters(2)? == [1, 2, 3], "conf shows the file");
    [3, 4].into_iter().try_for_each(|n| ensemble.start(n))?;
    for n in [1, 0] {
        ensemble.set_listed_members(n, &five);
        ensemble.stop(n)?;
        ensemble.start(n)?;
        ensemble.wait_until_serving(n)?;
    }
    wait_for_voters(&ensemble, &[1, 2, 3, 4, 5])?;
    [0, 1].into_iter().try_for_each(|n| ensemble.kill(n))?;
    write(&ensemble, 3, "/b")?;
    ensemble.start_all()?;

    // Stop the members with the highest ids first, as a `StatefulSet` does.
    [4, 3].into_iter().try_for_each(|n| ensemble.stop(n))?;
    for n in [2, 1, 0] {
        ensemble.set_listed_members(n, &three);
        ensemble.restart(n)?;
    }
    wait_for_voters(&ensemble, &[1, 2, 3])?;
    ensemble.kill(0)?;
    write(&ensemble, 1, "/c")?;
    ensemble.check_all_have_znodes(&["/a", "/b", "/c"])
}

fn a_removed_member_is_added_again(kind: &ServerKind) -> Result<()> {
    let mut ensemble = dynamic(kind, 3)?;
    ensemble.start_all()?;
    for (is_wiped, path) in [(false, "/a"), (true, "/b")] {
        reconfig(&ensemble, ["-remove", "3"])?;
        ensemble.kill(2)?;
        write(&ensemble, 0, path)?;
        if is_wiped {
            ensemble.replace_disk(2)?;
        }
        ensemble.start(2)?;
        reconfig(&ensemble, ["-add", &line(&ensemble, 2)])?;
        ensemble.wait_until_all_serve()?;
        wait_for_voters(&ensemble, &[1, 2, 3])?;
    }
    ensemble.kill(0)?;
    write(&ensemble, 2, "/c")?;
    ensemble.check_all_have_znodes(&["/a", "/b", "/c"])
}

fn one_voter_adds_others_with_reconfig(kind: &ServerKind) -> Result<()> {
    let mut ensemble = dynamic(kind, 3)?;
    ensemble.set_listed_members(0, &[0]);
    ensemble.start(0)?;
    write(&ensemble, 0, "/a")?;
    let early = try_reconfig(&ensemble, ["-add", &line(&ensemble, 1)])?;
    ensure!(!early, "a server that is not running has become a voter");
    ensemble.set_listed_members(1, &[0, 1]);
    for n in [1, 2] {
        ensemble.add_config_line(n, "quorate.bootstrap=never");
        ensemble.start(n)?;
        reconfig(&ensemble, ["-add", &line(&ensemble, n)])?;
        ensemble.wait_until_all_serve()?;
    }
    wait_for_voters(&ensemble, &[1, 2, 3])?;
    ensemble.kill(0)?;
    write(&ensemble, 1, "/b")?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

fn enabling_reconfig_again_keeps_the_members_of_the_files(kind: &ServerKind) -> Result<()> {
    let mut ensemble = dynamic(kind, 5)?;
    for n in 0..3 {
        ensemble.set_listed_members(n, &[0, 1, 2]);
        ensemble.start(n)?;
    }
    write(&ensemble, 0, "/a")?;
    reconfig(&ensemble, ["-add", &line(&ensemble, 2)])?;
    (0..5).for_each(|n| ensemble.add_config_line(n, "reconfigEnabled=false"));
    (0..3).try_for_each(|n| ensemble.restart(n))?;
    [3, 4].into_iter().try_for_each(|n| ensemble.start(n))?;
    for n in 0..3 {
        ensemble.set_listed_members(n, &[0, 1, 2, 3, 4]);
        ensemble.stop(n)?;
        ensemble.start(n)?;
        ensemble.wait_until_serving(n)?;
    }
    wait_for_voters(&ensemble, &[1, 2, 3, 4, 5])?;
    for n in [0, 1, 2, 3, 4, 0] {
        ensemble.add_config_line(n, "reconfigEnabled=true");
        ensemble.restart(n)?;
        wait_for_voters(&ensemble, &[1, 2, 3, 4, 5])?;
    }
    reconfig(&ensemble, ["-remove", "2"])?;
    ensemble.kill(1)?;
    wait_for_voters(&ensemble, &[1, 3, 4, 5])?;
    ensemble.kill(0)?;
    write(&ensemble, 3, "/b")?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

/// An ensemble that any client may reconfigure.
pub(super) fn dynamic(kind: &ServerKind, size: usize) -> Result<Ensemble> {
    let mut ensemble = prepared(kind, size)?;
    for n in 0..size {
        ["reconfigEnabled=true", "skipACL=yes"]
            .iter()
            .for_each(|line| ensemble.add_config_line(n, line));
    }
    Ok(ensemble)
}

/// The server line of a member, with its client port.
pub(super) fn line(ensemble: &Ensemble, n: usize) -> String {
    format!("{};{}", ensemble.server_line(n), ensemble.address(n))
}

fn try_reconfig(ensemble: &Ensemble, words: [&str; 2]) -> Result<bool> {
    let serving = ensemble.leader().unwrap_or(0);
    let server = ensemble.address(serving).to_string();
    Ok(quorate_command("shell")?
        .args(["-server", &server, "reconfig"])
        .args(words)
        .output()?
        .status
        .success())
}

pub(super) fn reconfig(ensemble: &Ensemble, words: [&str; 2]) -> Result<()> {
    wait_until("reconfig succeeds", || try_reconfig(ensemble, words))
}
