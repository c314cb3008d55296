//! Tests that the limit on the log fills no disk with snapshots, and costs no history.

use super::{Ensemble, PAXOS, RAFT, ZAB};
use crate::settings::Settings;
use crate::tests::client::Client;
use crate::tests::{TestServer, config, options};
use crate::{Server, StdDisk};
use base::Zxid;
use node::migration::PointInTimeReader;
use node::{EngineKind, RecentEntryLimits};
use std::net::SocketAddr;
use storage::{DataDirs, list_snapshots};
use tree::Tree;

/// With this budget, a snapshot is due after every 3 MB of log.
const BUDGET: (&str, &str) = ("quorate.memoryBudget", "20m");
const WRITES: u8 = 120;

/// Writes 30 MB to one znode. Each write fills it with its own number.
fn write(address: SocketAddr) {
    let mut client = Client::open(address);
    assert_eq!(client.create("/a", b""), 0);
    for number in 1..=WRITES {
        assert_eq!(client.set("/a", &vec![number; 250_000]), 0);
    }
}

fn number_in(tree: &Tree) -> u8 {
    tree.data(tree.find("/a").unwrap()).unwrap()[0]
}

fn state_after(settings: &Settings, zxid: Zxid) -> Tree {
    let (dirs, engine) = (settings.dirs(), settings.engine());
    let (tree, recovery) = (settings.tree_config(), settings.recovery_options());
    if engine == EngineKind::Zab {
        let recent = RecentEntryLimits::NONE;
        return node::reload_tree_at(&StdDisk, &dirs, recovery, tree, zxid, recent).unwrap().0;
    }
    let reader = PointInTimeReader { disk: &StdDisk, dirs, engine, tree, recovery };
    reader.state_after_zxid(zxid).unwrap().expect("the state is covered")
}

#[test]
fn interim_snapshots_do_not_pile_up_and_earlier_states_can_be_rebuilt() {
    for engine in [ZAB, RAFT, PAXOS, &[("engine", "totem")]] {
        let mut ensemble = Ensemble::start(&[engine, &[BUDGET, ("tickTime", "2000")]].concat());
        let (leader, _) = ensemble.await_all();
        write(ensemble.members[leader].address);
        ensemble.stop(leader);
        let config = ensemble.config(leader, ensemble.members[leader].dir.path());
        let settings = Settings::new(config, String::new());
        let snapshots = list_snapshots(&StdDisk, &settings.dirs().snapshots()).unwrap();
        // The first one, two interim ones, and one that the shutdown may have interrupted.
        assert!((3..=4).contains(&snapshots.len()), "{engine:?}: {snapshots:?}");

        let newest = snapshots[0].zxid;
        let number_at = |zxid| number_in(&state_after(&settings, zxid));
        let last = number_at(newest);
        assert!(last > WRITES / 2, "{engine:?}: {last}");
        for back in [1, last / 2, last - 1] {
            assert_eq!(number_at(Zxid(newest.0 - i64::from(back))), last - back, "{engine:?}");
        }
    }
}

#[test]
fn a_server_falls_back_from_a_damaged_snapshot_to_a_recent_one() {
    let mut server = TestServer::start(&[BUDGET]);
    write(server.address);
    server.stop();
    let snapshots = list_snapshots(&StdDisk, &DataDirs::single(server.dir.path()).snapshots());
    let snapshots = snapshots.unwrap();
    assert!((3..=4).contains(&snapshots.len()), "{snapshots:?}");
    assert!(snapshots[1].zxid > Zxid(i64::from(WRITES / 2)), "{snapshots:?}");
    let mut bytes = std::fs::read(&snapshots[0].path).unwrap();
    bytes[100_000] ^= 1;
    std::fs::write(&snapshots[0].path, bytes).unwrap();
    let server = Server::start(config(server.dir.path(), &[BUDGET]), options()).unwrap();
    assert_eq!(Client::open(server.address()).get("/a", false), Ok(vec![WRITES; 250_000]));
    server.stop();
}

#[test]
fn snap_count_gets_its_snapshots_between_interim_ones() {
    let mut server = TestServer::start(&[BUDGET, ("snapCount", "40")]);
    write(server.address);
    server.stop();
    let dirs = DataDirs::single(server.dir.path());
    let snapshots = list_snapshots(&StdDisk, &dirs.snapshots()).unwrap();
    // A regular snapshot is due within 41 writes, and interim ones delay it by at most 26 more.
    assert!(snapshots.iter().any(|it| (1..=70).contains(&it.zxid.0)), "{snapshots:?}");
}
