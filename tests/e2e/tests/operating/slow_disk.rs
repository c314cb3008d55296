//! One of three disks stops syncing. A stall without an end needs no timing: whatever completes
//! during it has not waited for that disk.

use super::full_disk::wait_for_probe;
use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults::long_timeout_config;
use e2e::load::create_open_znode;
use e2e::operator::wait_until;
use e2e::play::Client;
use e2e::servers::ServerKind;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

const KINDS: [ServerKind; 3] = [ServerKind::QUORATE, ServerKind::RAFT, ServerKind::PAXOS];

fn flag(ensemble: &Ensemble, n: usize) -> PathBuf {
    ensemble.log_path(n).with_extension("stall")
}

fn slow_flag(ensemble: &Ensemble, n: usize) -> PathBuf {
    ensemble.log_path(n).with_extension("slow")
}

/// Returns the running ensemble and its leader.
fn three(kind: &ServerKind) -> Result<(Ensemble, usize)> {
    three_with_admin_addresses(kind).map(|(ensemble, leader, _)| (ensemble, leader))
}

fn three_with_admin_addresses(kind: &ServerKind) -> Result<(Ensemble, usize, Vec<SocketAddr>)> {
    let mut config = long_timeout_config(kind);
    config.lines.retain(|line| !line.starts_with("snapCount="));
    config.lines.push("snapCount=40".to_owned());
    let (mut ensemble, admins) =
        Ensemble::new(&vec![kind.clone(); 3], config)?.with_admin_servers();
    for n in 0..3 {
        ensemble.preload_fault_library(n)?;
        ensemble.set_env_var(n, "STALL_WHILE", &flag(&ensemble, n).to_string_lossy());
        ensemble.set_env_var(n, "SLOW_WHILE", &slow_flag(&ensemble, n).to_string_lossy());
    }
    ensemble.start_all()?;
    let leader = ensemble.wait_for_leader()?;
    Ok((ensemble, leader, admins))
}

/// Stalls a member's disk, and writes through that member: often enough for a snapshot. Returns the
/// client and the paths.
fn write_during_stall(ensemble: &Ensemble, n: usize) -> Result<(Client, Vec<String>)> {
    let mut client = Client::open(ensemble.address(n))?;
    fs::write(flag(ensemble, n), "")?;
    let paths: Vec<String> = (0..40).map(|number| format!("/n{number}")).collect();
    paths.iter().try_for_each(|path| create_open_znode(&mut client, path, "").map(drop))?;
    Ok((client, paths))
}

fn all_have(ensemble: &Ensemble, paths: &[String]) -> Result<()> {
    for n in 0..3 {
        wait_until("the member has all writes", || {
            let found = ensemble.znode_paths(n)?;
            Ok(paths.iter().all(|path| found.contains(path)))
        })?;
    }
    ensemble.check_trees(0, 1..3)
}

fn wait_for_disconnect(client: &mut Client) -> Result<()> {
    wait_until("a ping fails", || Ok(client.exchange(&[]).is_err() || !client.is_connected()))
}

fn for_each_engine(test: fn(&ServerKind) -> Result<()>) -> Result<()> {
    KINDS.iter().try_for_each(|kind| test(kind).map_err(|it| it.context(format!("{kind:?}"))))
}

#[test]
fn a_follower_serves_during_a_stall_and_then_sends_its_clients_elsewhere() -> Result<()> {
    for_each_engine(|kind| {
        let (mut ensemble, leader) = three(kind)?;
        let follower = (leader + 1) % 3;
        let (mut client, paths) = write_during_stall(&ensemble, follower)?;
        ensemble.wait_for_log(follower, "Snapshotting")?;
        ensemble.wait_for_log(follower, "sends its clients to other members")?;
        ensemble.wait_for_log(follower, "disk_slow")?;
        ensure!(create_open_znode(&mut client, "/refused", "").is_err());
        ensure!(Client::open(ensemble.address(follower)).is_err());
        ensure!(!ensemble.log_text(follower)?.contains("Snapshot taken"), "it is ahead of the log");
        ensemble.create_znode(leader, "/elsewhere")?;

        fs::remove_file(flag(&ensemble, follower))?;
        ensemble.wait_for_log(follower, "accepts clients again")?;
        ensemble.wait_for_log(follower, "Snapshot taken")?;
        ensemble.wait_until_all_serve()?;
        all_have(&ensemble, &paths)
    })
}

#[test]
fn a_leader_serves_during_a_stall_and_then_lets_another_member_lead() -> Result<()> {
    for_each_engine(|kind| {
        let (mut ensemble, leader) = three(kind)?;
        let (_client, paths) = write_during_stall(&ensemble, leader)?;
        ensemble.wait_for_log(leader, "lets another member lead")?;
        wait_until("a new leader", || Ok(ensemble.leaders().iter().any(|it| *it != leader)))?;
        wait_until("a write", || ensemble.create_znode((leader + 1) % 3, "/after").map(|()| true))?;

        // The process loses the records that waited for the stalled sync.
        ensemble.kill(leader)?;
        fs::remove_file(flag(&ensemble, leader))?;
        ensemble.start(leader)?;
        ensemble.wait_until_all_serve()?;
        all_have(&ensemble, &paths)
    })
}

/// Otherwise its clients would keep their locks after the other members have expired the sessions.
#[test]
fn a_totem_member_sends_its_clients_elsewhere_during_a_stall() -> Result<()> {
    let (mut ensemble, stalled) = three(&ServerKind::TOTEM)?;
    let mut client = Client::open(ensemble.address(stalled))?;
    fs::write(flag(&ensemble, stalled), "")?;
    let other = (stalled + 1) % 3;
    wait_until("a session", || Client::open(ensemble.address(other)).map(|_| true))?;
    wait_for_disconnect(&mut client)?;
    ensemble.create_znode(other, "/after")?;
    ensemble.wait_for_log(stalled, "sends its clients to other members")?;
    ensure!(!ensemble.leaders().contains(&stalled));
    ensure!(Client::open(ensemble.address(stalled)).is_err());

    fs::remove_file(flag(&ensemble, stalled))?;
    ensemble.wait_until_all_serve()?;
    all_have(&ensemble, &["/after".to_owned()])
}

/// Its disk never lags, because the ring waits for it.
#[test]
fn a_totem_member_that_withdraws_raises_the_alarm() -> Result<()> {
    let (mut ensemble, slow) = three(&ServerKind::TOTEM)?;
    fs::write(slow_flag(&ensemble, slow), "")?;
    wait_until("a session", || Client::open(ensemble.address((slow + 1) % 3)).map(|_| true))?;
    ensemble.wait_for_log(slow, "leaves the ring")?;
    ensemble.wait_for_log(slow, "disk_slow")?;

    fs::remove_file(slow_flag(&ensemble, slow))?;
    ensemble.wait_for_log(slow, "alarm cleared")?;
    ensemble.wait_until_all_serve().map(drop)
}

/// `can-stop` relies on the alarm.
#[test]
fn the_alarm_stays_raised_without_writes_until_the_disk_recovers() -> Result<()> {
    let (ensemble, leader) = three(&ServerKind::QUORATE)?;
    let follower = (leader + 1) % 3;
    fs::write(flag(&ensemble, follower), "")?;
    ensemble.create_znode(leader, "/n")?;
    ensemble.wait_for_log(follower, "disk_slow")?;
    fs::rename(flag(&ensemble, follower), slow_flag(&ensemble, follower))?;
    std::thread::sleep(Duration::from_secs(12)); // well beyond the 5 s for which a lag counts
    ensure!(!ensemble.log_text(follower)?.contains("alarm cleared"));

    fs::remove_file(slow_flag(&ensemble, follower))?;
    ensemble.wait_for_log(follower, "alarm cleared")
}

/// No write shows the stall. The first sync that hangs belongs to the election.
fn stall_while_idle_and_restart_the_leader(kind: &ServerKind) -> Result<()> {
    let (mut ensemble, leader) = three(kind)?;
    let stalled = (leader + 1) % 3;
    let mut client = Client::open_with_timeout(ensemble.address(stalled), 60_000)?;
    fs::write(flag(&ensemble, stalled), "")?;
    wait_until("the alarm", || {
        client.exchange(&[])?; // an expiry would be a write
        Ok(ensemble.log_text(stalled)?.contains("disk_slow"))
    })?;
    ensemble.kill(leader)?;
    ensemble.start(leader)?;
    wait_for_disconnect(&mut client)?;
    fs::remove_file(flag(&ensemble, stalled))?;
    ensemble.wait_until_all_serve().map(drop)
}

#[test]
fn a_stall_without_writes_is_noticed() -> Result<()> {
    stall_while_idle_and_restart_the_leader(&ServerKind::TOTEM)?;
    for_each_engine(stall_while_idle_and_restart_the_leader)
}

/// Nothing is committed then, so no disk lags behind the commits.
#[test]
fn members_are_not_ready_while_a_quorum_of_disks_stalls() -> Result<()> {
    let (ensemble, leader, admins) = three_with_admin_addresses(&ServerKind::RAFT)?;
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    followers.iter().try_for_each(|n| fs::write(flag(&ensemble, *n), ""))?;
    for n in followers {
        wait_for_probe(admins[n], "/readyz", 503, "slow or hangs")?;
        fs::remove_file(flag(&ensemble, n))?;
        wait_for_probe(admins[n], "/readyz", 200, "serving")?;
    }
    Ok(())
}
