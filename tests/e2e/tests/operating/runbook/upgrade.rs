//! A rolling upgrade from the last release under load, and a rollback to it.

use super::prepared;
use super::site::on_all_engines;
use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::ServerKind;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use test_env::previous_release_binary;

on_all_engines!(
    #[ignore = "needs the previous release"]
    no_write_is_lost_in_an_upgrade_and_a_rollback
);
on_all_engines!(
    #[ignore = "needs the previous release"]
    no_write_is_lost_in_an_upgrade_in_descending_order
);
on_all_engines!(
    #[ignore = "needs the previous release"]
    state_transfers_work_between_the_releases
);

fn no_write_is_lost_in_an_upgrade_and_a_rollback(kind: &ServerKind) -> Result<()> {
    roll_under_load(kind, [1, 2, 3], &[None, Some(previous_release_binary()?), None])
}

/// Members exchange ids of 24 or more in another form.
fn no_write_is_lost_in_an_upgrade_in_descending_order(kind: &ServerKind) -> Result<()> {
    roll_under_load(kind, [100, 25, 1], &[None])
}

/// A member that lags is upgraded first, and after the others it is rolled back.
fn state_transfers_work_between_the_releases(kind: &ServerKind) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    let previous = Some(previous_release_binary()?);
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

/// Founds an ensemble with the last release, and gives it each of the binaries in a rolling
/// restart, in the order of `ids`. `None` is this release.
fn roll_under_load(kind: &ServerKind, ids: [u64; 3], binaries: &[Option<PathBuf>]) -> Result<()> {
    let mut ensemble = prepared(kind, 3)?;
    for (n, id) in ids.into_iter().enumerate() {
        ensemble.set_id(n, id)?;
        ensemble.set_binary(n, Some(previous_release_binary()?));
    }
    ensemble.start_all()?;
    let (acknowledged, stop) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    std::thread::scope(|scope| {
        for (n, address) in ensemble.addresses().into_iter().enumerate() {
            let (acknowledged, stop) = (&acknowledged, &stop);
            scope.spawn(move || write_until(n, address, acknowledged, stop));
        }
        let rolled = binaries
            .iter()
            .try_for_each(|binary| roll(&mut ensemble, binary.as_ref(), &acknowledged));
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

/// Restarts one member at a time. At each stage, every member must acknowledge writes.
fn roll(
    ensemble: &mut Ensemble,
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
    for n in 0..3 {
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
