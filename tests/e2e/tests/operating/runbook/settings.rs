//! Settings that differ between members, and the `synced_followers` metric that a rolling restart
//! waits for.

use super::{prepared, three, write};
use crate::on_each_engine;
use anyhow::{Result, ensure};
use e2e::operator::wait_until;
use e2e::servers::ServerKind;

on_each_engine!(a_setting_that_differs_is_logged_and_shown, a_paused_follower_is_not_synced);

fn a_setting_that_differs_is_logged_and_shown(kind: &ServerKind) -> Result<()> {
    let mut ensemble = three(kind)?;
    ensemble.add_config_line(2, "syncLimit=9");
    ensemble.restart(2)?;
    ensemble.wait_for_log(0, "peer=3 setting=syncLimit here=\"4\" there=\"9\"")?;
    wait_until("mntr names it", || Ok(ensemble.metric(0, "differing_settings_syncLimit")? == "1"))?;
    for n in [0, 1] {
        ensemble.add_config_line(n, "syncLimit=9");
        ensemble.restart(n)?;
    }
    wait_until("none differs", || Ok(ensemble.metric(2, "differing_settings_count")? == "0"))
}

fn a_paused_follower_is_not_synced(kind: &ServerKind) -> Result<()> {
    let mut ensemble = three(kind)?;
    let wait_for = |ensemble: &e2e::ensemble::Ensemble, count: &str| {
        let synced = || ensemble.metric(ensemble.wait_for_leader()?, "synced_followers");
        wait_until(&format!("{count} followers are synced"), || Ok(synced()? == count))
    };
    wait_for(&ensemble, "2")?;
    let follower = (ensemble.wait_for_leader()? + 1) % 3;
    ensemble.pause(follower)?;
    wait_for(&ensemble, "1")?;
    ensemble.resume(follower)?;
    wait_for(&ensemble, "2")
}

#[test]
fn the_largest_write_quorum_counts() -> Result<()> {
    let mut ensemble = prepared(&ServerKind::PAXOS, 3)?;
    ensemble.add_config_line(0, "quorate.paxos.priority=9");
    ensemble.add_config_line(0, "quorate.paxos.writeQuorum=1");
    ensemble.start_all()?;
    wait_until("member 1 leads", || Ok(ensemble.leader() == Some(0)))?;
    write(&ensemble, 0, "/a")?;
    ensemble.wait_for_log(0, "setting=quorate.paxos.writeQuorum")?;
    [1, 2].into_iter().try_for_each(|n| ensemble.kill(n))?;
    ensure!(ensemble.create_znode(0, "/alone").is_err(), "one disk was enough");
    Ok(())
}

#[test]
fn a_setting_that_differs_is_logged_and_shown_over_zab() -> Result<()> {
    a_setting_that_differs_is_logged_and_shown(&ServerKind::QUORATE)
}
