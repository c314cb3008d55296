//! A serving quorum refuses a member. Neither `ensemble status` nor a log may then advise anything
//! that touches the quorum's data, and the advice heals the ensemble without losing a write.

use super::observers::site_with_observers;
use super::restores::{back_up, kill_all, restore_first};
use super::site::{expect, on_all_engines, run, running_hosts, running_site, zoo_cfg};
use super::write;
use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::ServerKind;
use serde_json::Value;
use std::fs;

on_all_engines!(a_member_that_was_restored_without_the_token_gives_way);
on_all_engines!(
    #[ignore = "slow"]
    a_volume_of_another_ensemble_gives_way
);
on_all_engines!(
    #[ignore = "slow"]
    an_observer_with_an_earlier_history_gives_way
);

/// Waits until the status protects the members 1 and 2, and has `step` for the refused one. Checks
/// that nothing else in the status or in the logs advises on data.
fn check_advice(ensemble: &Ensemble, step: &str) -> Result<()> {
    let hosts = running_hosts(ensemble);
    let mut status = Value::Null;
    wait_until(&format!("the status advises {step:?}"), || {
        status =
            serde_json::from_str(&run(&["ensemble", "status", "--json", "--server", &hosts])?.1)?;
        let advice = status["next_step"].as_str().unwrap_or_default();
        ensure!(advice.starts_with(&format!("{QUORUM_STAYS} {step}")), "{status}");
        Ok(true)
    })?;
    let mut texts = vec![status["problems"].to_string(), status["members"].to_string()];
    for n in ensemble.running_members() {
        texts.push(ensemble.log_text(n)?);
    }
    for line in texts.iter().flat_map(|text| text.lines()) {
        ensure!(ACTIONS_ON_DATA.iter().all(|action| !line.contains(action)), "{line}");
    }
    Ok(())
}

/// Checks the advice for member `n`, which has other data, and follows it.
fn follow_advice(ensemble: &mut Ensemble, n: usize, expected: &[&str]) -> Result<()> {
    check_advice(ensemble, &format!("The members {} have other data.", n + 1))?;
    ensemble.wait_for_log(n, "Keep the data of all members")?;
    ensemble.stop(n)?;
    ensemble.replace_disk(n)?;
    ensemble.start(n)?;
    ensemble.check_all_have_znodes(expected)
}

fn a_member_that_was_restored_without_the_token_gives_way(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3], &[])?;
    write(&ensemble, 0, "/a")?;
    let file = back_up(&ensemble, "backup")?;
    kill_all(&mut ensemble)?;
    let token = restore_first(&ensemble, &file, &["--no-wait"])?;
    expect(&["restore", &file, &zoo_cfg(&ensemble, 1)?, "--token", &token], 0, "Restored")?;
    [0, 1].into_iter().try_for_each(|n| ensemble.start(n))?;
    write(&ensemble, 0, "/new")?;

    let without_token = ["restore", &file, &zoo_cfg(&ensemble, 2)?, "--no-wait"];
    expect(&without_token, 1, "This member can join it without a restore")?;
    [0, 1].into_iter().try_for_each(|n| ensemble.stop(n))?;
    expect(&without_token, 0, "Restored")?;
    (0..3).try_for_each(|n| ensemble.start(n))?;
    follow_advice(&mut ensemble, 2, &["/a", "/new"])
}

fn a_volume_of_another_ensemble_gives_way(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3], &[])?;
    write(&ensemble, 2, "/old")?;
    wait_for_identity(&ensemble)?;
    (0..3).try_for_each(|n| ensemble.stop(n))?;
    let (own, kept) = (ensemble.data_directory(2), ensemble.log_path(2).with_extension("old"));
    fs::rename(&own, &kept)?;
    fs::create_dir(&own)?;
    (0..3).try_for_each(|n| ensemble.replace_disk(n))?;
    ensemble.start_all()?;
    write(&ensemble, 2, "/new")?;
    wait_for_identity(&ensemble)?;
    ensemble.stop(2)?;
    fs::remove_dir_all(&own)?;
    fs::rename(&kept, &own)?;
    ensemble.start(2)?;
    follow_advice(&mut ensemble, 2, &["/new"])
}

fn wait_for_identity(ensemble: &Ensemble) -> Result<()> {
    let has_identity = |n| Ok(ensemble.metric(n, "ensemble_identity")? != "0");
    (0..3).try_for_each(|n| wait_until("the member has an identity", || has_identity(n)))
}

/// Founders stop for a voter with another history, but not for an observer.
fn an_observer_with_an_earlier_history_gives_way(kind: &ServerKind) -> Result<()> {
    let mut ensemble = site_with_observers(kind)?;
    (0..4).try_for_each(|n| ensemble.start(n))?;
    write(&ensemble, 3, "/old")?;
    (0..4).try_for_each(|n| ensemble.stop(n))?;
    ensemble.found_with_quorum();
    for n in [0, 1] {
        ensemble.replace_disk(n)?;
        ensemble.start(n)?;
    }
    write(&ensemble, 0, "/new")?;
    ensemble.start(3)?;
    follow_advice(&mut ensemble, 3, &["/new"])
}

#[test]
fn a_member_that_was_migrated_from_older_data_gives_way() -> Result<()> {
    let mut ensemble = super::three(&ServerKind::QUORATE)?;
    ensemble.stop(2)?;
    write(&ensemble, 0, "/new")?;
    ensemble.check_all_have_znodes(&["/a", "/new"])?;
    [0, 1].into_iter().try_for_each(|n| ensemble.stop(n))?;
    let source = ensemble.data_directory(0).display().to_string();
    ensemble.migrate(1, &["--to", "raft", "--from-data", &source])?;
    for n in [0, 2] {
        ensemble.migrate(n, &["--to", "raft"])?;
    }
    (0..3).try_for_each(|n| ensemble.start_as(n, ServerKind::RAFT))?;
    ensemble.wait_for_log(2, "its log began with another state")?;
    follow_advice(&mut ensemble, 2, &["/a", "/new"])
}

#[test]
fn a_member_with_another_cluster_name_is_corrected() -> Result<()> {
    let mut ensemble = super::three(&ServerKind::RAFT)?;
    ensemble.stop(2)?;
    ensemble.replace_disk(2)?;
    ensemble.add_config_line(2, "quorate.cluster=other");
    ensemble.start(2)?;
    check_advice(&ensemble, "On the members 3, correct")
}

#[test]
fn a_member_with_swapped_server_lines_is_corrected() -> Result<()> {
    let mut ensemble = super::three(&ServerKind::RAFT)?;
    ensemble.stop(2)?;
    ensemble.replace_disk(2)?;
    let swapped = [
        ensemble.server_line(0).replace("server.1", "server.2"),
        ensemble.server_line(1).replace("server.2", "server.1"),
        ensemble.server_line(2),
    ];
    ensemble.edit_config(2, &swapped)?;
    ensemble.start(2)?;
    check_advice(&ensemble, "On the members 3, correct")
}

const QUORUM_STAYS: &str =
    "The members 1, 2 serve, and alone have the latest writes: leave their data as it is.";
const ACTIONS_ON_DATA: [&str; 6] =
    ["aside", "move all", "move every", "--token", "quorate recover", "quorate migrate"];
