//! Two members and an oracle (`oraclePath`), which lets one of them continue without the other.

use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::load::create_open_znode;
use e2e::play::Client;
use e2e::servers::ServerKind;
use e2e::tree;
use std::fs;
use std::thread;
use std::time::Duration;

/// Revokes the oracle's permission from the other member, waits, and grants it to member `n`.
fn move_to(ensemble: &Ensemble, n: usize) -> Result<()> {
    fs::write(ensemble.oracle_path(1 - n), "0")?;
    thread::sleep(Duration::from_millis(500));
    Ok(fs::write(ensemble.oracle_path(n), "1")?)
}

fn write(ensemble: &Ensemble, n: usize, path: &str) -> Result<()> {
    create_open_znode(&mut Client::open(ensemble.address(n))?, path, "")?;
    Ok(())
}

fn check(kinds: &[ServerKind; 2]) -> Result<()> {
    let mut ensemble = Ensemble::new(kinds, faults::single_kind_config(&kinds[0]))?.with_oracles();
    let written = ["/both", "/second", "/again", "/first"];
    move_to(&ensemble, 1)?;
    ensemble.start_all()?;
    write(&ensemble, 1, written[0])?;
    ensemble.kill(0)?;
    write(&ensemble, 1, written[1])?;
    ensemble.start(0)?;
    ensemble.wait_until_all_serve()?;
    write(&ensemble, 0, written[2])?;
    ensemble.kill(1)?;
    move_to(&ensemble, 0)?;
    ensemble.wait_until_serving(0)?;
    write(&ensemble, 0, written[3])?;
    ensemble.start(1)?;
    ensemble.wait_until_all_serve()?;
    for n in [0, 1] {
        let tree = tree::read(&mut Client::open(ensemble.address(n))?)?;
        let missing: Vec<_> = written.iter().filter(|path| !tree.contains_key(**path)).collect();
        ensure!(missing.is_empty(), "member {} lacks {missing:?}", n + 1);
    }
    Ok(())
}

#[test]
fn either_member_continues_alone_when_the_oracle_permits() {
    check(&[ServerKind::QUORATE, ServerKind::QUORATE]).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn the_oracle_works_in_a_mixed_ensemble() {
    check(&[ServerKind::Reference38, ServerKind::QUORATE]).unwrap();
}
