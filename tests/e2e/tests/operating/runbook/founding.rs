//! Who founds an ensemble, and a voter with data that was unreachable at that time.

use super::site::{on_all_engines, wait_for_advice};
use super::{prepared, three, write};
use crate::on_each_engine;
use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::{copy_directory, wait_until};
use e2e::servers::{ServerKind, quorate_command, reference_kind};

on_each_engine!(
    provisional_ensemble_stops_for_a_voter_with_data_and_resumes_without_it,
    founders_stop_for_a_voter_whose_id_is_equal_modulo_64,
    founding_is_explicit_and_happens_once,
    a_single_voter_waits_for_init_too,
    founders_use_their_current_server_lines,
);

on_all_engines!(two_emptied_members_serve_neither_an_empty_nor_an_old_tree);

const NO_QUORUM: &str = "there is no leader yet";

/// Starts the members, and checks that they find no leader.
fn start_without_a_quorum(ensemble: &mut Ensemble, members: &[usize]) -> Result<()> {
    let logged = ensemble.log_text(members[0]).map_or(0, |text| text.len());
    members.iter().try_for_each(|n| ensemble.start(*n))?;
    // The second warning comes after the time for which a quorum waits for the other voters.
    wait_until("they have no quorum", || {
        Ok(ensemble.log_text(members[0])?[logged..].matches(NO_QUORUM).count() > 1)
    })?;
    ensure!(ensemble.leaders().is_empty(), "they have a leader");
    Ok(())
}

/// With the default settings, two members lose their disks, and the third has missed a write.
fn two_emptied_members_serve_neither_an_empty_nor_an_old_tree(kind: &ServerKind) -> Result<()> {
    let (mut ensemble, volumes) = (three(kind)?, tempfile::tempdir()?);
    let volume = |n: usize| volumes.path().join(n.to_string());
    ensemble.check_all_have_znodes(&["/a"])?;
    ensemble.stop(2)?;
    write(&ensemble, 0, "/b")?;
    for n in [0, 1] {
        ensemble.kill(n)?;
        copy_directory(&ensemble.data_directory(n), &volume(n))?;
        ensemble.replace_disk(n)?;
    }
    start_without_a_quorum(&mut ensemble, &[0, 1])?;
    ensemble.wait_for_log(0, "Start the missing voters, with the same server lines missing=3")?;
    wait_for_advice(&ensemble, "a new ensemble needs all voters. Start the members 3.")?;

    start_without_a_quorum(&mut ensemble, &[2])?;
    wait_for_advice(&ensemble, "The members 1, 2 have lost their data")?;

    for n in [0, 1] {
        ensemble.kill(n)?;
        ensemble.replace_disk(n)?;
        copy_directory(&volume(n), &ensemble.data_directory(n))?;
    }
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

#[test]
#[ignore = "needs ZooKeeper"]
fn empty_zookeeper_members_count_for_the_founding() -> Result<()> {
    let (ours, theirs) = (ServerKind::QUORATE, reference_kind());
    for kinds in [[&theirs, &ours, &ours], [&ours, &ours, &theirs]] {
        let mut ensemble = Ensemble::new(&kinds.map(Clone::clone), e2e::faults::config())?;
        ensemble.start_all()?;
        write(&ensemble, 1, "/a")?;
        ensemble.check_all_have_znodes(&["/a"])?;
    }
    Ok(())
}

fn provisional_ensemble_stops_for_a_voter_with_data_and_resumes_without_it(
    kind: &ServerKind,
) -> Result<()> {
    let mut ensemble = three(kind)?;
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    ensemble.found_with_quorum();
    for n in [1, 2] {
        ensemble.replace_disk(n)?;
        ensemble.start(n)?;
    }
    write(&ensemble, 1, "/new")?;
    ensemble.start(0)?;
    (0..3).try_for_each(|n| ensemble.wait_for_log(n, "two histories"))?;
    wait_until("no member serves", || Ok((0..3).all(|n| ensemble.znode_paths(n).is_err())))?;
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    start_without_a_quorum(&mut ensemble, &[1, 2])?;
    ensemble.replace_disk(0)?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/new"])
}

fn founders_stop_for_a_voter_whose_id_is_equal_modulo_64(kind: &ServerKind) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    ensemble.set_id(2, 65)?;
    ensemble.start_all()?;
    write(&ensemble, 2, "/a")?;
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    ensemble.found_with_quorum();
    for n in [0, 1] {
        ensemble.replace_disk(n)?;
        ensemble.start(n)?;
    }
    write(&ensemble, 0, "/new")?;
    ensemble.start(2)?;
    (0..3).try_for_each(|n| ensemble.wait_for_log(n, "two histories"))?;
    wait_until("no member serves", || Ok((0..3).all(|n| ensemble.znode_paths(n).is_err())))?;
    let server = ensemble.address(0).to_string();
    wait_until("the status has the reason", || {
        let status = quorate_command("ensemble")?
            .args(["status", "--json", "--server", &server])
            .output()?;
        Ok(String::from_utf8(status.stdout)?.contains("\"two_histories\""))
    })
}

fn founding_is_explicit_and_happens_once(kind: &ServerKind) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    (0..3).for_each(|n| ensemble.add_config_line(n, "quorate.bootstrap=never"));
    start_without_a_quorum(&mut ensemble, &[0, 1, 2])?;
    [1, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
    let init = quorate_command("init")?.arg(ensemble.write_config(0)?).output()?;
    ensure!(init.status.success(), "{init:?}");
    start_without_a_quorum(&mut ensemble, &[1])?;
    ensemble.start_all()?;
    write(&ensemble, 0, "/a")?;
    ensemble.check_all_have_znodes(&["/a"])?;
    wait_until("the permission ends", || {
        Ok(!ensemble.data_directory(0).join("quorate.init").exists())
    })?;
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    [0, 1].into_iter().try_for_each(|n| ensemble.replace_disk(n))?;
    start_without_a_quorum(&mut ensemble, &[0, 1])
}

#[test]
fn founders_use_their_current_server_lines_over_zab() -> Result<()> {
    founders_use_their_current_server_lines(&ServerKind::QUORATE)
}

/// By the lines of its first start, each member would be the only voter.
fn founders_use_their_current_server_lines(kind: &ServerKind) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    for n in 0..3 {
        ensemble.add_config_line(n, "quorate.bootstrap=never");
        ensemble.set_listed_members(n, &[n]);
        ensemble.start(n)?;
    }
    for n in 0..3 {
        ensemble.wait_for_log(n, NO_QUORUM)?;
        ensemble.stop(n)?;
        ensemble.set_listed_members(n, &[0, 1, 2]);
        let init = quorate_command("init")?.arg(ensemble.write_config(n)?).output()?;
        ensure!(init.status.success(), "{init:?}");
    }
    ensemble.start_all()?;
    let paths = ["/a", "/b", "/c"];
    (0..3).try_for_each(|n| write(&ensemble, n, paths[n]))?;
    ensemble.check_all_have_znodes(&paths)
}

#[test]
fn a_single_voter_waits_for_init_too_over_zab() -> Result<()> {
    a_single_voter_waits_for_init_too(&ServerKind::QUORATE)
}

fn a_single_voter_waits_for_init_too(kind: &ServerKind) -> Result<()> {
    let mut ensemble = prepared(kind, 1)?;
    ensemble.add_config_line(0, "quorate.bootstrap=never");
    ensemble.start(0)?;
    ensemble.wait_for_log(0, NO_QUORUM)?;
    ensure!(ensemble.leaders().is_empty(), "it has founded an ensemble");
    let init = quorate_command("init")?.arg(ensemble.write_config(0)?).output()?;
    ensure!(init.status.success(), "{init:?}");
    write(&ensemble, 0, "/a")
}
