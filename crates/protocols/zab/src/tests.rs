//! Scripted scenarios that run whole ensembles of engines in one test harness.
//!
//! Names like `zk_3911` mark regression tests for the ZooKeeper bug with that number.

mod bad_input;
mod basics;
mod broadcast;
mod crashes;
mod defects;
mod discovery;
mod dropped;
mod election;
mod forced_recovery;
mod founding;
mod generations;
#[expect(clippy::wildcard_enum_match_arm, reason = "it looks at a few of many events")]
mod harness;
mod identity;
mod masters;
mod observers;
mod operators;
mod oracle;
mod pending;
mod reads;
mod reconfiguration;
mod replaced_hosts;
mod scripts;
mod stalls;
mod synchronization;
mod voters;

use ::broadcast::LinkId;
use base::Zxid;
use harness::{Cluster, ClusterHarness, ensemble_text, packet};
use jute::Encode;
use sim_kit::cluster::ms;
use wire::quorum::{LearnerInfo, PacketKind};

/// A zxid as a number.
const fn z(epoch: i64, counter: i64) -> i64 {
    epoch << 32 | counter
}

/// A zxid.
const fn at(epoch: i64, counter: i64) -> Zxid {
    Zxid(z(epoch, counter))
}

/// An ensemble whose members have the safeguards against operators' mistakes. None is running yet.
fn guarded(size: u64) -> Cluster {
    let mut cluster = Cluster::empty(&ensemble_text(size, 0));
    cluster.setup.guarded = true;
    cluster
}

/// All orders of three members.
const ORDERS: [[u64; 3]; 6] = [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]];

/// Guarded members that have "a", and are led by the last of them.
fn serving(size: u64) -> Cluster {
    let mut cluster = guarded(size);
    cluster.start_all();
    assert_eq!(cluster.elect(), size);
    cluster.propose(size, &["a"]);
    cluster
}

/// Runs for half a minute and asserts that there are never two leaders.
fn run_until_one_leader(cluster: &mut Cluster) {
    for _ in 0..300 {
        cluster.advance_time(ms(100));
        assert!(cluster.leaders().len() <= 1, "{:?} lead", cluster.leaders());
    }
}

/// An ensemble, led by its last member, whose configuration has been assigned its first version.
fn changeable(size: u64) -> Cluster {
    let cluster = Cluster::elected_with(size, 0, |setup| setup.reconfig = true);
    assert_eq!(cluster.leader(), Some(size));
    cluster
}

/// A real member among scripted peers.
fn alone(id: u64, size: u64) -> Cluster {
    let mut cluster = Cluster::empty(&ensemble_text(size, 0));
    (1..=size).filter(|other| *other != id).for_each(|other| cluster.play(other));
    cluster.start_all();
    cluster.run_until_idle();
    cluster
}

/// A real member 1 that follows the scripted peer 3, which has offered epoch 1 and sent the given
/// packets.
fn following(offered: &[(PacketKind, i64, Option<&[u8]>)]) -> (Cluster, LinkId) {
    let mut cluster = alone(1, 3);
    let link = cluster.lead(3, 1, 0, 0);
    cluster.offer(3, link, 1);
    for (kind, zxid, data) in offered {
        cluster.send(3, link, &packet(*kind, *zxid, *data));
    }
    (cluster, link)
}

/// The FOLLOWERINFO of a member that has promised this epoch.
fn follower_info(id: i64, epoch: i64, config_version: i64) -> Vec<u8> {
    let mut data = Vec::new();
    LearnerInfo::new(id, config_version).encode(&mut data);
    packet(PacketKind::FollowerInfo, z(epoch, 0), Some(&data))
}
