//! A failover and a restart without load. This is light enough for the unoptimized binaries of
//! other platforms, also in an emulator (`xtask/scripts/target`).

use anyhow::Result;
use e2e::ensemble::Ensemble;
use e2e::faults::long_timeout_config;
use e2e::servers::ServerKind;

#[test]
fn writes_survive_kills_with_each_engine() -> Result<()> {
    for kind in [ServerKind::QUORATE, ServerKind::RAFT, ServerKind::PAXOS, ServerKind::TOTEM] {
        let mut ensemble = Ensemble::new(&vec![kind.clone(); 3], long_timeout_config(&kind))?;
        ensemble.start_all()?;
        ensemble.create_znode(0, "/a")?;
        let leader = ensemble.wait_for_leader()?;
        ensemble.kill(leader)?;
        ensemble.wait_for_leader()?;
        ensemble.wait_until_all_serve()?;
        ensemble.create_znode((leader + 1) % 3, "/b")?;
        (0..3).try_for_each(|n| ensemble.kill(n))?;
        ensemble.start_all()?;
        ensemble.check_all_have_znodes(&["/a", "/b"])?;
    }
    Ok(())
}
