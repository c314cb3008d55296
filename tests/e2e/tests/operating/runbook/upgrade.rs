//! A rolling upgrade from earlier releases, under load.

use super::prepared;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::{ServerKind, tool_cache_dir};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

#[test]
#[ignore = "needs the previous release"]
fn no_write_is_lost_in_a_rolling_upgrade_from_7b95caa() -> Result<()> {
    upgrade_each_engine("7b95caa")
}

#[test]
#[ignore = "needs the previous release"]
fn no_write_is_lost_in_a_rolling_upgrade_from_19ecdff3() -> Result<()> {
    upgrade_each_engine("19ecdff3")
}

#[test]
#[ignore = "needs the previous release"]
fn no_write_is_lost_in_a_rolling_upgrade_from_1_0_and_a_rollback() -> Result<()> {
    upgrade_each_engine(RELEASE_1_0)
}

#[test]
#[ignore = "needs the previous release"]
fn no_write_is_lost_in_a_rolling_upgrade_from_1_1_and_a_rollback() -> Result<()> {
    upgrade_each_engine(RELEASE_1_1)
}

#[test]
#[ignore = "needs the previous release"]
fn state_transfers_work_between_this_release_and_1_x_in_both_directions() -> Result<()> {
    for kind in [ServerKind::QUORATE, ServerKind::RAFT, ServerKind::PAXOS, ServerKind::TOTEM] {
        for release in [RELEASE_1_0, RELEASE_1_1] {
            transfer_both_ways(&kind, release).with_context(|| format!("{kind}, {release}"))?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs the previous release"]
fn large_ids_survive_an_upgrade_from_1_0_and_a_rollback() -> Result<()> {
    for kind in [ServerKind::RAFT, ServerKind::PAXOS, ServerKind::TOTEM] {
        upgrade_large_ids(&kind).with_context(|| kind.to_string())?;
    }
    Ok(())
}

/// 1.0 founds an ensemble while member 100 has older data. After an upgrade, a rollback and another
/// upgrade, the founders still know that this voter is missing.
fn upgrade_large_ids(kind: &ServerKind) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    let previous = Some(previous_binary(RELEASE_1_0)?);
    for (n, id) in [1, 25, 100].into_iter().enumerate() {
        ensemble.set_id(n, id)?;
        ensemble.set_binary(n, previous.clone());
    }
    ensemble.start_all()?;
    super::write(&ensemble, 2, "/old")?;
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    ensemble.found_with_quorum();
    for n in [0, 1] {
        ensemble.replace_disk(n)?;
        ensemble.start(n)?;
    }
    super::write(&ensemble, 0, "/new")?;
    for (round, binary) in [None, previous, None].into_iter().enumerate() {
        for n in [0, 1] {
            ensemble.kill(n)?;
            ensemble.set_binary(n, binary.clone());
            ensemble.start(n)?;
            super::write(&ensemble, n, &format!("/{round}-{n}"))?;
        }
    }
    ensemble.start(2)?;
    (0..3).try_for_each(|n| ensemble.wait_for_log(n, "two histories"))?;
    ensemble.kill(2)?;
    ensemble.replace_disk(2)?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/0-0", "/0-1", "/1-0", "/1-1", "/2-0", "/2-1", "/new"])
}

/// A member that lags is upgraded first, and after the others it is rolled back.
fn transfer_both_ways(kind: &ServerKind, release: &str) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    let previous = Some(previous_binary(release)?);
    for n in 0..3 {
        ensemble.set_binary(n, previous.clone());
        ensemble.add_config_line(n, "commitLogCount=500");
        ensemble.add_config_line(n, "forceSnapshotSync=true");
    }
    ensemble.start_all()?;
    let (acknowledged, stop, address) =
        (Mutex::new(Vec::new()), AtomicBool::new(false), ensemble.address(0));
    let count = || acknowledged.lock().expect("no writer panics").len();
    let mut lag_and_join = |others: Option<PathBuf>, late: Option<PathBuf>| {
        for n in 0..2 {
            ensemble.set_binary(n, others.clone());
            ensemble.restart(n)?;
        }
        ensemble.kill(2)?;
        let before = count();
        wait_until("the member lags", || Ok(count() > before + 300))?;
        ensemble.set_binary(2, late);
        ensemble.start(2)?;
        super::write(&ensemble, 2, &format!("/joined-{before}"))
    };
    std::thread::scope(|scope| {
        scope.spawn(|| write_until(0, address, &acknowledged, &stop));
        let joined = lag_and_join(previous.clone(), None)
            .and_then(|()| lag_and_join(None, previous.clone()));
        stop.store(true, Ordering::SeqCst);
        joined
    })?;
    let paths = ensemble.wait_for_znode_paths(0)?;
    ensemble.check_all_have_znodes(&Vec::from_iter(paths.iter().map(String::as_str)))
}

fn previous_binary(release: &str) -> Result<PathBuf> {
    Ok(tool_cache_dir()?.join(format!("releases/{release}/quorate")))
}

fn upgrade_each_engine(release: &str) -> Result<()> {
    for kind in [ServerKind::QUORATE, ServerKind::RAFT, ServerKind::PAXOS, ServerKind::TOTEM] {
        for order in [[0, 1, 2], [2, 1, 0]] {
            upgrade(&kind, release, order).with_context(|| format!("{kind}, {order:?}"))?;
        }
    }
    Ok(())
}

fn upgrade(kind: &ServerKind, release: &str, order: [usize; 3]) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    let previous = previous_binary(release)?;
    (0..3).for_each(|n| ensemble.set_binary(n, Some(previous.clone())));
    ensemble.start_all()?;
    // Since 1.0: the upgrade, a rollback, and the upgrade again.
    let can_roll_back = [RELEASE_1_0, RELEASE_1_1].contains(&release);
    let binaries: &[_] = if can_roll_back { &[None, Some(previous), None] } else { &[None] };
    let (acknowledged, stop) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    std::thread::scope(|scope| {
        for (n, address) in ensemble.addresses().into_iter().enumerate() {
            let (acknowledged, stop) = (&acknowledged, &stop);
            scope.spawn(move || write_until(n, address, acknowledged, stop));
        }
        let rolled = binaries
            .iter()
            .try_for_each(|binary| roll(&mut ensemble, order, binary.as_ref(), &acknowledged));
        stop.store(true, Ordering::SeqCst);
        rolled
    })?;
    (0..3).try_for_each(|n| ensemble.kill(n))?;
    ensemble.start_all()?;
    let (acknowledged, paths) = (acknowledged.into_inner()?, ensemble.wait_for_znode_paths(0)?);
    let lost: Vec<_> =
        acknowledged.iter().filter(|path| paths.binary_search(path).is_err()).collect();
    ensure!(lost.is_empty(), "{lost:?} of {} are lost", acknowledged.len());
    ensemble.check_all_have_znodes(&paths.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Restarts one member at a time with `binary`, or without one with this release. At each stage,
/// every member must acknowledge writes.
fn roll(
    ensemble: &mut Ensemble,
    order: [usize; 3],
    binary: Option<&PathBuf>,
    acknowledged: &Mutex<Vec<String>>,
) -> Result<()> {
    let all_write = || {
        let before = acknowledged.lock().expect("no writer panics").len();
        wait_until("writes go on at all members", || {
            let all = acknowledged.lock().expect("no writer panics");
            let at =
                |n| all[before..].iter().filter(|path| path.starts_with(&format!("/{n}-"))).count();
            Ok((0..3).all(|n| at(n) >= WRITES_PER_STAGE))
        })
    };
    for n in order {
        all_write()?;
        ensemble.set_binary(n, binary.cloned());
        ensemble.restart(n)?;
    }
    all_write()?;
    if ensemble.kind(0).uses_zookeeper_protocol() {
        return Ok(());
    }
    wait_until("all have one identity", || {
        let first = ensemble.metric(0, "ensemble_identity")?;
        Ok(ensemble.metric(1, "ensemble_identity")? == first
            && ensemble.metric(2, "ensemble_identity")? == first)
    })
}

fn write_until(
    n: usize,
    address: SocketAddr,
    acknowledged: &Mutex<Vec<String>>,
    stop: &AtomicBool,
) {
    for number in (0..).take_while(|_| !stop.load(Ordering::SeqCst)) {
        let path = format!("/{n}-{number}");
        match e2e::operator::create_znode(address, &path) {
            Ok(()) => acknowledged.lock().expect("no writer panics").push(path),
            Err(_) => std::thread::sleep(e2e::writers::RETRY_INTERVAL),
        }
    }
}

/// Enough writes to make the members take snapshots during the upgrade. Each write takes three
/// transactions.
const WRITES_PER_STAGE: usize = 100;
const RELEASE_1_0: &str = "f15539c9";
const RELEASE_1_1: &str = "1bce80c0";
