//! Operating an ensemble over ZAB: replacing disks, reusing addresses, and editing configuration
//! files.

use anyhow::{Result, ensure};
use e2e::ensemble::{Ensemble, SERVE_TIME_MAX};
use e2e::servers::{Server, ServerKind};
use e2e::signals::KilledOnDrop;
use e2e::{faults, raw};
use quorate_client::Client;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::thread;
use std::time::Duration;
use wire::quorum::PeerType::{Observer, Participant};

/// Much longer than an election takes when nothing blocks it.
const OBSERVATION_TIME: Duration = Duration::from_secs(2);

const FOUNDED_WITHOUT: &str = "this ensemble was founded without a voter";

fn prepared(size: usize) -> Result<Ensemble> {
    Ensemble::new(
        &vec![ServerKind::QUORATE; size],
        faults::long_timeout_config(&ServerKind::QUORATE),
    )
}

fn with_client<T>(address: SocketAddr, work: impl AsyncFnOnce(&Client) -> Result<T>) -> Result<T> {
    let run = async {
        let client = Client::connect(&address.to_string()).await?;
        let result = work(&client).await;
        client.close().await;
        result
    };
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(async { tokio::time::timeout(SERVE_TIME_MAX, run).await? })
}

fn create(address: SocketAddr, path: &str) -> Result<()> {
    with_client(address, async |client| Ok(client.create(path, "").await.map(drop)?))
}

fn move_data(from: &Path, to: &Path) -> Result<()> {
    Ok(fs::rename(from.join("version-2"), to.join("version-2"))?)
}

/// The `server.N` lines in the configuration file of a member that has been started.
fn server_lines(ensemble: &Ensemble, n: usize) -> Result<Vec<String>> {
    let file = ensemble.data_directory(n).with_extension("cfg");
    let text = fs::read_to_string(file)?;
    Ok(text.lines().filter(|line| line.starts_with("server.")).map(str::to_owned).collect())
}

/// Member 1 has missed `/late`, member 2 has a new disk, and member 3 is down.
fn with_a_lagging_and_an_empty_member() -> Result<Ensemble> {
    let mut ensemble = prepared(3)?;
    ensemble.start_led_by_last_voter()?;
    create(ensemble.address(0), "/early")?;
    ensemble.kill(0)?;
    create(ensemble.address(2), "/late")?;
    [1, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
    ensemble.replace_disk(1)?;
    Ok(ensemble)
}

#[test]
fn an_empty_member_and_a_lagging_one_wait_for_the_third() -> Result<()> {
    let mut ensemble = with_a_lagging_and_an_empty_member()?;
    [0, 1].into_iter().try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_for_log(1, "its data directory was empty, and the ensemble has data")?;
    thread::sleep(OBSERVATION_TIME);
    ensure!(ensemble.leader().is_none(), "the lagging member leads");
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/early", "/late"])
}

#[test]
fn the_file_initialize_lets_an_empty_member_vote() -> Result<()> {
    let mut ensemble = with_a_lagging_and_an_empty_member()?;
    fs::write(ensemble.data_directory(1).join("initialize"), "")?;
    [0, 1].into_iter().try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_until_all_serve()?;
    ensemble.check_all_have_znodes(&["/early"])
}

#[test]
fn a_member_keeps_a_copy_of_the_writes_that_its_leader_lacks() -> Result<()> {
    let mut ensemble = with_a_lagging_and_an_empty_member()?;
    fs::write(ensemble.data_directory(1).join("initialize"), "")?;
    [0, 1].into_iter().try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_until_all_serve()?;
    create(ensemble.address(0), "/later")?;
    ensemble.start_all()?;
    ensemble.wait_for_log(2, "keeps a copy in version-2.dropped")?;
    let mut shown = Vec::new();
    for dir in fs::read_dir(ensemble.data_directory(2))? {
        let dir = dir?.path();
        if dir.to_string_lossy().contains("version-2.dropped.") {
            for file in fs::read_dir(dir)? {
                let mut inspect = e2e::servers::quorate_command("inspect")?;
                shown.extend(inspect.arg("log").arg(file?.path()).output()?.stdout);
            }
        }
    }
    let shown = String::from_utf8(shown)?;
    ensure!(shown.contains("/late") && !shown.contains("/early"), "{shown}");
    Ok(())
}

#[test]
fn members_that_were_emptied_one_after_the_other_vote_again() -> Result<()> {
    let mut ensemble = prepared(3)?;
    ensemble.start_led_by_last_voter()?;
    create(ensemble.address(2), "/kept")?;
    ensemble.stop(0)?;
    fs::remove_dir_all(ensemble.data_directory(0).join("version-2"))?;
    ensemble.start_all()?;
    ensemble.stop(1)?;
    ensemble.replace_disk(1)?;
    ensemble.start_all()?;
    ensemble.kill(2)?;
    create(ensemble.address(0), "/new")?;
    ensemble.check_all_have_znodes(&["/kept", "/new"])
}

#[test]
fn a_member_of_another_ensemble_at_a_reused_address_is_refused() -> Result<()> {
    let (mut ours, mut theirs) = (prepared(3)?, prepared(3)?);
    for (ensemble, paths) in [(&mut ours, &["/ours"][..]), (&mut theirs, &["/x", "/y", "/z"])] {
        ensemble.start_led_by_last_voter()?;
        paths.iter().try_for_each(|path| create(ensemble.address(2), path))?;
        (0..3).try_for_each(|n| ensemble.wait_for_log(n, "identity="))?;
        (0..3).try_for_each(|n| ensemble.stop(n))?;
    }
    // The foreign member has the longest history and the highest id, so it would win the election.
    ours.replace_disk(2)?;
    move_data(&theirs.data_directory(2), &ours.data_directory(2))?;
    (0..3).try_for_each(|n| ours.start(n))?;
    (0..3).try_for_each(|n| ours.wait_for_log(n, "the peer belongs to ensemble"))?;
    (0..2).try_for_each(|n| ours.wait_until_serving(n))?;
    ensure!(raw::four_letter_word(ours.address(2), "srvr")?.contains("not currently serving"));
    ours.stop(2)?;
    ours.check_all_have_znodes(&["/ours"])
}

#[test]
fn an_ensemble_founded_by_empty_members_does_not_overwrite_standalone_data() -> Result<()> {
    let mut server = Server::start(ServerKind::QUORATE, faults::config())?;
    create(server.address(), "/kept")?;
    server.stop()?;
    let mut ensemble = prepared(3)?;
    ensemble.found_with_quorum();
    move_data(&server.data_directory(), &ensemble.data_directory(0))?;
    [1, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_until_all_serve()?;
    ensemble.start(0)?;
    ensemble.wait_for_log(0, "data may be the only copy")?;
    [1, 2].into_iter().try_for_each(|n| ensemble.wait_for_log(n, FOUNDED_WITHOUT))?;

    // Apply the remedy from "Two histories" in the manual.
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    [1, 2].into_iter().try_for_each(|n| ensemble.replace_disk(n))?;
    [0, 1].into_iter().try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_until_all_serve()?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/kept"])
}

#[test]
fn founders_stay_stopped_until_a_late_voter_of_the_first_epoch_is_empty() -> Result<()> {
    let mut ensemble = prepared(3)?;
    ensemble.start_led_by_last_voter()?;
    create(ensemble.address(0), "/old")?;
    (0..3).try_for_each(|n| ensemble.stop(n))?;
    for name in ["ensembleId", "ensembleState"] {
        // ZooKeeper writes neither file.
        fs::remove_file(ensemble.data_directory(0).join("version-2").join(name))?;
    }
    [1, 2].into_iter().try_for_each(|n| ensemble.replace_disk(n))?;
    [1, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_until_all_serve()?;
    create(ensemble.address(1), "/new")?;
    ensemble.start(0)?;
    let state = |n| ensemble.data_directory(n).join("version-2/ensembleState");
    let is_stopped = |n| fs::read_to_string(state(n)).is_ok_and(|it| it.contains("conflicts=1"));
    e2e::operator::wait_until("the founders stop", || Ok(is_stopped(1) && is_stopped(2)))?;
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    [1, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    thread::sleep(OBSERVATION_TIME);
    ensure!(ensemble.leader().is_none(), "a founder leads");
    ensemble.replace_disk(0)?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/new"])
}

#[test]
fn with_never_only_init_founds_an_ensemble_and_empty_members_wait_for_a_survivor() -> Result<()> {
    let mut ensemble = prepared(3)?;
    (0..3).for_each(|n| ensemble.add_config_line(n, "quorate.bootstrap=never"));
    (0..3).try_for_each(|n| ensemble.start(n))?;
    thread::sleep(OBSERVATION_TIME);
    ensure!(ensemble.leader().is_none(), "a member leads without the permission");
    let file = ensemble.data_directory(0).with_extension("cfg");
    ensure!(e2e::servers::quorate_command("init")?.arg(file).output()?.status.success());
    ensemble.wait_until_all_serve()?;
    create(ensemble.address(0), "/kept")?;
    (0..3).try_for_each(|n| ensemble.stop(n))?;
    [1, 2].into_iter().try_for_each(|n| ensemble.replace_disk(n))?;
    for started in [&[1, 2][..], &[0]] {
        started.iter().try_for_each(|n| ensemble.start(*n))?;
        thread::sleep(OBSERVATION_TIME);
        ensure!(ensemble.leader().is_none(), "an empty member votes");
    }
    // The replaced disks may have had writes that the survivor lacks, so the operator must decide.
    ensemble.stop(1)?;
    ensemble.replace_disk(1)?;
    std::fs::write(ensemble.data_directory(1).join("initialize"), "")?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/kept"])
}

#[test]
fn shrinking_to_the_member_that_restarts_first_keeps_one_leader() -> Result<()> {
    let mut ensemble = prepared(3)?;
    ensemble.start_led_by_last_voter()?;
    let observers = [1, 2].map(|n| ensemble.server_line(n) + ":observer");
    for n in 0..3 {
        ensemble.stop(n)?;
        observers.iter().for_each(|line| ensemble.add_config_line(n, line));
        ensemble.add_config_line(n, "standaloneEnabled=false");
        ensemble.start_all()?;
        create(ensemble.address(n), &format!("/{n}"))?;
        ensure!(ensemble.leaders().len() == 1, "{:?} lead", ensemble.leaders());
    }
    [1, 2].into_iter().try_for_each(|n| ensemble.stop(n))?;
    create(ensemble.address(0), "/alone")?;
    ensemble.check_all_have_znodes(&["/0", "/1", "/2", "/alone"])
}

/// Follows the order in which a Kubernetes StatefulSet scales up: the new members start first, and
/// then the old members restart, beginning with the highest id.
#[test]
fn growing_from_three_voters_to_five_by_edited_files_keeps_one_leader() -> Result<()> {
    // The old configuration files list the new members as observers. The set of voters is the same
    // as if the files omitted them.
    let roles = [Participant, Participant, Participant, Observer, Observer];
    let config = faults::long_timeout_config(&ServerKind::QUORATE);
    let mut ensemble =
        Ensemble::with_roles(&roles.map(|role| (ServerKind::QUORATE, role)), config)?;
    (0..3).try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_until_all_serve()?;
    let added = server_lines(&ensemble, 2)?.split_off(3);
    let added: Vec<_> = added.iter().map(|line| line.replace(":observer", "")).collect();
    for n in [3, 4] {
        added.iter().for_each(|line| ensemble.add_config_line(n, line));
        ensemble.add_config_line(n, "peerType=participant");
    }
    ensemble.start_all()?;
    for n in (0..3).rev() {
        ensemble.stop(n)?;
        added.iter().for_each(|line| ensemble.add_config_line(n, line));
        ensemble.start_all()?;
        create(ensemble.address(n), &format!("/{n}"))?;
        ensure!(ensemble.leaders().len() == 1, "{:?} lead", ensemble.leaders());
    }
    ensemble.check_all_have_znodes(&["/0", "/1", "/2"])
}

/// Recreates the files of a member that crashed just after it stored a snapshot. The snapshot
/// replaced a history that contained an uncommitted reconfiguration. The file with that pending
/// configuration still exists.
#[test]
fn a_reconfiguration_that_is_not_in_the_history_is_not_activated() -> Result<()> {
    let mut ensemble = prepared(3)?;
    (0..3).for_each(|n| ensemble.add_config_line(n, "reconfigEnabled=true"));
    ensemble.start_led_by_last_voter()?;
    let read = async |client: &Client| Ok(String::from_utf8(client.config().await?.0.to_vec())?);
    let before = with_client(ensemble.address(2), read)?;
    (0..3).try_for_each(|n| ensemble.stop(n))?;
    let without_first = before.lines().filter(|line| line.starts_with("server.")).skip(1);
    let next = without_first.collect::<Vec<_>>().join("\n") + "\nversion=100000001\n";
    fs::write(ensemble.data_directory(2).with_extension("cfg.dynamic.next"), next)?;
    // `Ensemble::start_member` would overwrite the `zoo.cfg` that points to the dynamic
    // configuration file.
    let file = ensemble.data_directory(2).with_extension("cfg");
    let _third = KilledOnDrop(
        e2e::servers::quorate_command("serve")?.arg(file).stdin(Stdio::null()).spawn()?,
    );
    ensemble.start(1)?;
    ensemble.wait_until_serving(1)?;
    ensure!(ensemble.leader().is_none(), "member 2 leads, and not member 3");
    let after = with_client(ensemble.address(1), read)?;
    ensure!(after.contains("server.1="), "{after}");
    Ok(())
}
