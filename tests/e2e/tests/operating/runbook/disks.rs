//! Wiped, restored and foreign data directories, and loss of quorum.

use super::{prepared, three, wait_for_voters, write};
use crate::on_each_engine;
use anyhow::{Result, ensure};
use e2e::ensemble::{Ensemble, SERVE_TIME_MAX};
use e2e::operator::{copy_directory, wait_until, wait_within};
use e2e::servers::{ServerKind, quorate_command};
use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};

on_each_engine!(
    emptied_members_get_their_votes_back,
    an_emptied_member_and_a_lagging_one_wait_for_the_third,
    a_restored_member_and_a_lagging_one_wait_for_the_third,
    an_earlier_disk_and_a_lagging_member_wait_for_the_third,
    a_copy_that_is_started_elsewhere_does_not_dial_the_ensemble,
    a_copy_with_the_same_file_does_not_dial_the_ensemble,
    a_single_voter_with_an_observer_resumes_when_its_volume_is_back,
    a_disk_from_before_the_growth_does_not_lead_alone,
    a_member_with_another_history_stops_and_keeps_its_files,
    a_restarted_member_keeps_the_writes_that_its_leader_lacks,
    a_member_keeps_the_writes_that_a_state_transfer_replaces,
    copies_of_all_members_are_restored_with_recover,
    a_member_of_another_ensemble_is_refused,
    a_survivor_starts_a_new_ensemble,
);

/// With their sessions, these are more entries than `commitLogCount=500` keeps in memory.
const WRITES_BEYOND_THE_LOG: usize = 250;
const NO_QUORUM: &str = "see \"Recover from a lost quorum\" in docs/operating/runbook.md";

fn emptied_members_get_their_votes_back(kind: &ServerKind) -> Result<()> {
    let mut ensemble = three(kind)?;
    for n in 0..3 {
        ensemble.restart(n)?; // which takes a snapshot
        ensemble.wait_for_log(n, "Snapshot taken")?;
        ensemble.kill(n)?;
        let files = ensemble.data_directory(n).join(kind.to_string()).join("version-2");
        match n {
            0 => fs::remove_dir_all(files)?,
            1 => ensemble.replace_disk(n)?,
            _ => remove_journal(&files)?,
        }
        ensemble.start_all()?;
    }
    (0..3).try_for_each(|n| ensemble.stop(n))?;
    [0, 1].into_iter().try_for_each(|n| ensemble.start(n))?;
    write(&ensemble, 0, "/b")?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

fn remove_journal(directory: &Path) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with("journal.") {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Checks that members 2 and 3 form no quorum until member 1 returns. `/b` is written while member
/// 2 is down, and then `forget` changes the files of member 3.
fn they_wait_for_the_third(
    mut ensemble: Ensemble,
    forget: impl FnOnce(&Ensemble) -> Result<()>,
) -> Result<()> {
    ensemble.stop(1)?;
    write(&ensemble, 0, "/b")?;
    [0, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
    forget(&ensemble)?;
    let logged = ensemble.log_text(1)?.len();
    [1, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_for_log(2, "this member does not vote until")?;
    wait_until("it has no quorum", || Ok(ensemble.log_text(1)?[logged..].contains(NO_QUORUM)))?;
    ensure!(ensemble.leaders().is_empty(), "they are a quorum");
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

fn an_emptied_member_and_a_lagging_one_wait_for_the_third(kind: &ServerKind) -> Result<()> {
    they_wait_for_the_third(three(kind)?, |ensemble| ensemble.replace_disk(2))
}

/// Waits until member 2 has stored that member 3 has started again.
fn wait_until_the_start_is_stored(ensemble: &Ensemble) -> Result<()> {
    ensemble.check_all_have_znodes(&["/a"])?;
    if ensemble.kind(1).uses_zookeeper_protocol() {
        wait_for_generation(ensemble, (1, 2), 2)?;
    }
    Ok(())
}

/// Waits until the member at index `n` of a ZAB ensemble has stored this generation of `other`.
fn wait_for_generation(
    ensemble: &Ensemble,
    (n, other): (usize, usize),
    generation: u64,
) -> Result<()> {
    let file = ensemble.data_directory(n).join("version-2/ensembleState");
    let line = format!("seen={},{generation}\n", other + 1);
    wait_until(&line, || Ok(fs::read_to_string(&file)?.contains(&line)))
}

#[test]
fn an_earlier_disk_and_a_lagging_member_wait_for_the_third_over_zab() -> Result<()> {
    an_earlier_disk_and_a_lagging_member_wait_for_the_third(&ServerKind::QUORATE)
}

fn a_restored_member_and_a_lagging_one_wait_for_the_third(kind: &ServerKind) -> Result<()> {
    let (mut ensemble, copy) = (three(kind)?, tempfile::tempdir()?);
    ensemble.stop(2)?;
    copy_directory(&ensemble.data_directory(2), copy.path())?;
    ensemble.start_all()?;
    wait_until_the_start_is_stored(&ensemble)?;
    they_wait_for_the_third(ensemble, |ensemble| {
        ensemble.replace_disk(2)?;
        copy_directory(copy.path(), &ensemble.data_directory(2))
    })
}

fn an_earlier_disk_and_a_lagging_member_wait_for_the_third(kind: &ServerKind) -> Result<()> {
    let (mut ensemble, volume) = (three(kind)?, tempfile::tempdir()?);
    if kind.uses_zookeeper_protocol() {
        wait_for_generation(&ensemble, (1, 2), 1)?;
    }
    ensemble.stop(2)?;
    copy_directory(&ensemble.data_directory(2), volume.path())?;
    ensemble.replace_disk(2)?;
    ensemble.start_all()?;
    wait_until_the_start_is_stored(&ensemble)?;
    they_wait_for_the_third(ensemble, |ensemble| {
        ensemble.replace_disk(2)?;
        copy_directory(volume.path(), &ensemble.data_directory(2))
    })
}

fn a_copy_that_is_started_elsewhere_does_not_dial_the_ensemble(kind: &ServerKind) -> Result<()> {
    let (mut ensemble, mut test) = (three(kind)?, prepared(kind, 1)?);
    ensemble.stop(0)?;
    copy_directory(&ensemble.data_directory(0), &test.data_directory(0))?;
    ensemble.start_all()?;
    test.start(0)?;
    test.wait_for_log(0, NO_QUORUM)?;
    write(&ensemble, 0, "/b")?;
    for log in [ensemble.log_text(0)?, test.log_text(0)?] {
        ensure!(!log.contains("a peer has seen a later start"), "{log}");
    }
    ensure!(test.znode_paths(0).is_err(), "the copy has joined");
    Ok(())
}

/// The copy cannot bind its address. Here that is because the original has the port.
fn a_copy_with_the_same_file_does_not_dial_the_ensemble(kind: &ServerKind) -> Result<()> {
    let (mut ensemble, mut test) = (three(kind)?, prepared(kind, 3)?);
    ensemble.stop(0)?;
    copy_directory(&ensemble.data_directory(0), &test.data_directory(0))?;
    ensemble.start_all()?;
    for n in 0..3 {
        let line = ensemble.server_line(n);
        test.add_config_line(0, line.split(';').next().unwrap_or_default());
    }
    test.start(0)?;
    test.wait_for_log(0, "cannot bind the quorum or election port")?;
    test.wait_for_log(0, NO_QUORUM)?;
    ensure!(!test.log_text(0)?.contains("a peer has seen a later start"), "it has met a peer");
    write(&ensemble, 0, "/b")
}

fn a_single_voter_with_an_observer_resumes_when_its_volume_is_back(
    kind: &ServerKind,
) -> Result<()> {
    let (mut ensemble, volume) = (prepared(kind, 2)?, tempfile::tempdir()?);
    let observer = ensemble.server_line(1) + ":observer";
    (0..2).for_each(|n| ensemble.add_config_line(n, &observer));
    ensemble.start_all()?;
    write(&ensemble, 0, "/a")?;
    ensemble.stop(0)?;
    copy_directory(&ensemble.data_directory(0), volume.path())?;
    ensemble.replace_disk(0)?;
    ensemble.add_config_line(0, "quorate.bootstrap=never");
    ensemble.start(0)?;
    ensemble.wait_for_log(0, "its data directory was empty, and the ensemble has data")?;
    ensemble.stop(0)?;
    ensemble.replace_disk(0)?;
    copy_directory(volume.path(), &ensemble.data_directory(0))?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a"])
}

/// Three stopped members. Member 1 has its disk from the time when it was the only voter.
fn with_disk_from_before_the_growth(kind: &ServerKind) -> Result<Ensemble> {
    let (mut ensemble, copy) = (prepared(kind, 3)?, tempfile::tempdir()?);
    ensemble.set_listed_members(0, &[0]);
    ensemble.start(0)?;
    write(&ensemble, 0, "/a")?;
    ensemble.stop(0)?;
    copy_directory(&ensemble.data_directory(0), copy.path())?;
    ensemble.set_listed_members(0, &[0, 1, 2]);
    (1..3).for_each(|n| ensemble.add_config_line(n, "quorate.bootstrap=never"));
    ensemble.start_all()?;
    wait_for_voters(&ensemble, &[1, 2, 3])?;
    write(&ensemble, 1, "/b")?;
    (0..3).try_for_each(|n| ensemble.stop(n))?;
    ensemble.replace_disk(0)?;
    copy_directory(copy.path(), &ensemble.data_directory(0))?;
    Ok(ensemble)
}

/// Paxos cannot tell the two histories apart by their ballots.
#[test]
fn a_disk_that_has_led_alone_with_its_old_file_diverges_over_paxos() -> Result<()> {
    let mut ensemble = with_disk_from_before_the_growth(&ServerKind::PAXOS)?;
    ensemble.set_listed_members(0, &[0]);
    ensemble.start(0)?;
    write(&ensemble, 0, "/stale")?;
    [1, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_for_log(0, "this member has diverged")?;
    ensemble.kill(0)?;
    ensemble.set_listed_members(0, &[0, 1, 2]);
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

fn a_disk_from_before_the_growth_does_not_lead_alone(kind: &ServerKind) -> Result<()> {
    let mut ensemble = with_disk_from_before_the_growth(kind)?;
    let logged = ensemble.log_text(0)?.len();
    ensemble.start(0)?;
    wait_until("it has no quorum", || Ok(ensemble.log_text(0)?[logged..].contains(NO_QUORUM)))?;
    ensure!(ensemble.leaders().is_empty(), "it leads alone");
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

/// Members 2 and 3 are restored from copies of their disks. Each copy was taken after the member's
/// latest start, so no peer can detect the restore. Member 1 is paused, and has a write that
/// the other two have lost, followed by `more` writes.
fn with_forgotten_write(kind: &ServerKind, more: usize) -> Result<Ensemble> {
    let (mut ensemble, copies) = (prepared(kind, 3)?, tempfile::tempdir()?);
    (0..3).for_each(|n| ensemble.add_config_line(n, "commitLogCount=500"));
    ensemble.start_all()?;
    write(&ensemble, 0, "/a")?;
    let copy = |n: usize| copies.path().join(n.to_string());
    for n in [1, 2] {
        ensemble.pause(n)?;
        copy_directory(&ensemble.data_directory(n), &copy(n))?;
        ensemble.resume(n)?;
    }
    write(&ensemble, 0, "/forgotten")?;
    // A Raft or Paxos member answers once any quorum has the write, even if its own disk lags.
    let journal = ensemble.data_directory(0).join(format!("{kind}/version-2"));
    wait_until("member 1 has stored it", || Ok(has_forgotten_write(&inspect_journal(&journal)?)))?;
    (0..more).try_for_each(|n| write(&ensemble, 0, &format!("/forgotten/{n}")))?;
    ensemble.pause(0)?;
    for n in [1, 2] {
        ensemble.kill(n)?;
        ensemble.replace_disk(n)?;
        copy_directory(&copy(n), &ensemble.data_directory(n))?;
    }
    [1, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    write(&ensemble, 1, "/b")?;
    // The pauses can cause elections. If member 1 had a later term, its history could win.
    wait_within(SERVE_TIME_MAX, "the restored members reach member 1's term", || {
        if last_served_epoch(&ensemble, 1)? >= last_served_epoch(&ensemble, 0)? {
            return Ok(true);
        }
        [1, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
        [1, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
        write(&ensemble, 1, "/b").map(|()| false)
    })?;
    Ok(ensemble)
}

fn inspect_journal(directory: &Path) -> Result<String> {
    let output = quorate_command("inspect")?.arg("journal").arg(directory).output()?;
    Ok(String::from_utf8(output.stdout)?)
}

/// Totem's entries are requests, which `inspect` shows without their paths.
fn has_forgotten_write(journal: &str) -> bool {
    journal.contains("create /forgotten") || journal.contains("request Create ")
}

/// The epoch or term in which member `n` has last led or followed, according to its log.
fn last_served_epoch(ensemble: &Ensemble, n: usize) -> Result<Option<u64>> {
    let log = ensemble.log_text(n)?;
    let line = log.lines().rfind(|it| it.contains(" leading: ") || it.contains(" following: "));
    let digits = line.and_then(|it| it.split(' ').find_map(|word| word.strip_prefix("epoch=0x")));
    Ok(digits.map(|digits| u64::from_str_radix(digits, 16)).transpose()?)
}

fn a_restarted_member_keeps_the_writes_that_its_leader_lacks(kind: &ServerKind) -> Result<()> {
    let mut ensemble = with_forgotten_write(kind, 0)?;
    ensemble.kill(0)?;
    ensemble.start(0)?;
    wait_until("it says that it drops the write, or stops", || {
        // If the restored members have reused a term, only the digest of a new session shows that.
        ensemble.znode_paths(1)?;
        let log = ensemble.log_text(0)?;
        Ok(log.contains("keeps a copy in version-2.dropped")
            || log.contains("A member has diverged"))
    })?;
    ensemble.kill(0)?;
    ensemble.start_all()?;
    let directories = ["dropped", "diverged"]
        .map(|name| ensemble.data_directory(0).join(format!("{kind}/version-2.{name}.1")));
    let mut shown = String::new();
    for directory in directories.iter().filter(|directory| directory.exists()) {
        shown += &inspect_journal(directory)?;
    }
    ensure!(has_forgotten_write(&shown), "{shown}");
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

/// The restored members have moved on so far that no entries are left to compare.
fn a_member_keeps_the_writes_that_a_state_transfer_replaces(kind: &ServerKind) -> Result<()> {
    let mut ensemble = with_forgotten_write(kind, 0)?;
    ensemble.kill(0)?;
    (0..WRITES_BEYOND_THE_LOG).try_for_each(|n| write(&ensemble, 1, &format!("/b/{n}")))?;
    ensemble.start_all()?;
    ensemble.wait_for_log(0, "a copy is kept until the next transfer")?;
    ensure!(!ensemble.wait_for_znode_paths(0)?.iter().any(|path| path == "/forgotten"));
    let copy = ensemble.data_directory(0).join("quorate.replaced");
    let backup = quorate_command("backup")?.arg("--from-data").arg(&copy).arg("-").output()?;
    let has_write = String::from_utf8_lossy(&backup.stdout).contains("/forgotten");
    ensure!(has_write, "{}", String::from_utf8_lossy(&backup.stderr));
    ensure!(inspect_journal(&copy)?.contains("1 segments"));
    // The gap in the member's own history is no damage.
    let mut earlier = quorate_command("backup")?;
    earlier.args(["--at", "0x2", "-", "--from-data"]).arg(ensemble.data_directory(0));
    let error = String::from_utf8(earlier.output()?.stderr)?;
    ensure!(error.contains("do not cover that point"), "{error}");
    Ok(())
}

/// Each copy knows of a later start of the members that were copied before it.
fn copies_of_all_members_are_restored_with_recover(kind: &ServerKind) -> Result<()> {
    let (mut ensemble, copies) = (three(kind)?, tempfile::tempdir()?);
    let copy = |n: usize| copies.path().join(n.to_string());
    for n in 0..3 {
        ensemble.stop(n)?;
        copy_directory(&ensemble.data_directory(n), &copy(n))?;
        ensemble.start_all()?;
        ensemble.check_all_have_znodes(&["/a"])?;
    }
    for n in 0..3 {
        ensemble.kill(n)?;
        ensemble.replace_disk(n)?;
        ensemble.add_config_line(n, "quorate.bootstrap=never");
    }
    copy_directory(&copy(2), &ensemble.data_directory(2))?;
    ensemble.add_config_line(2, &format!("engine={kind}"));
    let done = recover(&ensemble, 2, &["--yes"])?;
    ensure!(done.status.success(), "{done:?}");
    ensemble.start_all()?;
    super::wait_for_voters(&ensemble, &[1, 2, 3])?;
    ensemble.check_all_have_znodes(&["/a"])
}

fn a_member_with_another_history_stops_and_keeps_its_files(kind: &ServerKind) -> Result<()> {
    check_first_member_stops(kind, with_forgotten_write(kind, 0)?)?;
    check_first_member_stops(kind, with_forgotten_write(kind, WRITES_BEYOND_THE_LOG)?)
}

fn check_first_member_stops(kind: &ServerKind, mut ensemble: Ensemble) -> Result<()> {
    ensemble.resume(0)?;
    ensemble.wait_for_log(0, "A member has diverged")?;
    ensure!(ensemble.znode_paths(0).is_err(), "it still serves");
    ensemble.kill(0)?;
    ensemble.start_all()?;
    ensure!(ensemble.data_directory(0).join(format!("{kind}/version-2.diverged.1")).exists());
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

fn a_member_of_another_ensemble_is_refused(kind: &ServerKind) -> Result<()> {
    let (mut ensemble, mut other) = (three(kind)?, three(kind)?);
    write(&other, 0, "/other")?;
    let identity = ensemble.metric(0, "ensemble_identity")?;
    ensure!(identity != other.metric(0, "ensemble_identity")?, "both are {identity}");
    let identity = format!("{:016x}", identity.parse::<i64>()?);
    ensemble.kill(2)?;
    let line = ensemble.server_line(2);
    for n in 0..3 {
        other.stop(n)?;
        other.add_config_line(n, &line);
    }
    other.start_all()?;
    other.wait_for_log(2, &identity)?;
    ensemble.wait_for_log(0, &identity)?;
    ensemble.wait_for_log(0, "to another one, ensemble")?;
    write(&ensemble, 0, "/b")?;
    ensemble.check_all_have_znodes(&["/a", "/b"])?;
    other.check_all_have_znodes(&["/a", "/other"])
}

fn recover(ensemble: &Ensemble, n: usize, flags: &[&str]) -> Result<Output> {
    let mut command = quorate_command("recover")?;
    command.arg("--no-wait");
    Ok(command.arg(ensemble.write_config(n)?).args(flags).stdin(Stdio::null()).output()?)
}

fn a_survivor_starts_a_new_ensemble(kind: &ServerKind) -> Result<()> {
    let mut ensemble = three(kind)?;
    ensemble.check_all_have_znodes(&["/a"])?;
    ensemble.add_config_line(0, &format!("engine={kind}"));
    ensure!(recover(&ensemble, 0, &["--yes"])?.status.code() == Some(3), "the server runs");
    ensemble.stop(0)?;
    write(&ensemble, 1, "/lost")?;
    [1, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
    let asked = recover(&ensemble, 0, &[])?;
    let shown = String::from_utf8(asked.stdout)?;
    ensure!(asked.status.code() == Some(1) && shown.contains("will be lost"), "{shown}");
    let done = recover(&ensemble, 0, &["--yes"])?;
    ensure!(done.status.success(), "{done:?}");
    ensemble.start(0)?;
    write(&ensemble, 0, "/b")?;
    ensemble.start(1)?;
    ensemble.wait_for_log(1, "to another one, ensemble")?;
    ensemble.kill(1)?;
    [1, 2].into_iter().try_for_each(|n| ensemble.replace_disk(n))?;
    ensemble.start_all()?;
    wait_until("all three vote", || Ok(ensemble.voters(1)? == [1, 2, 3]))?;
    ensemble.stop(0)?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

#[test]
fn a_survivor_starts_a_new_ensemble_over_zab() -> Result<()> {
    let mut ensemble = three(&ServerKind::QUORATE)?;
    ensemble.stop(0)?;
    write(&ensemble, 1, "/lost")?;
    [1, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
    ensure!(recover(&ensemble, 0, &["--yes"])?.status.code() == Some(2), "its file lists three");
    ensemble.set_listed_members(0, &[0]);
    let done = recover(&ensemble, 0, &["--yes"])?;
    ensure!(done.status.success(), "{done:?}");
    ensemble.start(0)?;
    write(&ensemble, 0, "/b")?;
    [1, 2].into_iter().try_for_each(|n| ensemble.replace_disk(n))?;
    ensemble.start_all()?;
    ensemble.stop(0)?;
    ensemble.set_listed_members(0, &[0, 1, 2]);
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

#[test]
fn a_standalone_server_refuses_the_data_of_an_ensemble() -> Result<()> {
    let mut ensemble = three(&ServerKind::QUORATE)?;
    ensemble.stop(0)?;
    let data = ensemble.data_directory(0);
    let mut serve = quorate_command("serve")?;
    let refused = serve.arg(test_env::free_port().to_string()).arg(&data).output()?;
    let text = String::from_utf8([refused.stdout, refused.stderr].concat())?;
    ensure!(!refused.status.success() && text.contains("ensemble of the voters 1,2,3"), "{text}");
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a"])
}
