//! Tests that a snapshot which an operator posts to one member is restored on all members, even if
//! members are killed during the restore. The tests run over ZAB, over Raft, and in a mixed
//! ensemble with ZooKeeper.

use crate::operating::admin::{ask, create, kept_snapshot};
use anyhow::{Context, Result, anyhow, ensure};
use base::Zxid;
use e2e::ensemble::Ensemble;
use e2e::play::Client;
use e2e::program::Request;
use e2e::raw;
use e2e::servers::{Config, ServerKind, reference_kind};
use e2e::tree::{self, Tree};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};
use storage::{Compression, SnapshotWriter, StdDisk};
use wire::{Acl, AuthId, CONTAINER_OWNER, NodeRecord, OPEN_ACL_ID, StatPersisted};

const AUTHORIZATION: &str = "Authorization: digest any:body\r\n";
/// The sequence counter of the queue in the snapshot.
const COUNTER: i32 = 1000;

fn ensemble(kinds: &[ServerKind]) -> Result<(Ensemble, Vec<SocketAddr>)> {
    let lines = [
        "tickTime=500",
        "initLimit=20",
        "syncLimit=10",
        "maxSessionTimeout=600000",
        "admin.rateLimiterIntervalInMS=0",
        "4lw.commands.whitelist=*",
        "audit.enable=true",
    ];
    Ok(Ensemble::new(kinds, Config::from_lines(&lines))?.with_admin_servers())
}

/// A snapshot that contains a queue, and `count` nodes below `/many`.
fn snapshot(count: usize, lists: &[(i64, Vec<Acl>)]) -> Result<Vec<u8>> {
    let dir = tempfile::tempdir()?;
    let mut writer = SnapshotWriter::create(StdDisk, dir.path(), Zxid(9), Compression::None)?;
    writer.sessions([].into_iter())?;
    writer.acls(lists.iter().map(|(id, list)| (*id, &list[..])))?;
    let mut node = |path: &str, data: Option<&[u8]>, acl_id, owner, cversion| {
        let stat = StatPersisted { ephemeral_owner: owner, cversion, ..StatPersisted::default() };
        writer.node(&NodeRecord { path: path.into(), data, acl_id, stat })
    };
    for path in ["", "/zookeeper", "/zookeeper/config", "/zookeeper/quota", "/many"] {
        node(path, Some(b""), OPEN_ACL_ID, 0, 1)?;
    }
    for n in 0..count {
        node(&format!("/many/{n}"), Some(&[b'x'; 100]), OPEN_ACL_ID, 0, 0)?;
    }
    node("/container", None, OPEN_ACL_ID, CONTAINER_OWNER, 0)?;
    node("/queue", None, OPEN_ACL_ID, 0, COUNTER)?;
    node("/queue/n-0000000999", Some(b"last"), OPEN_ACL_ID, 0, 0)?;
    for (id, _) in lists {
        // Give this node a child. If the node's ACL is read-only, only the superuser may create
        // that child.
        node(&format!("/list-{id}"), Some(b"closed"), *id, 0, 0)?;
        node(&format!("/list-{id}/below"), None, OPEN_ACL_ID, 0, 0)?;
    }
    Ok(std::fs::read(writer.finish(None, Some(Zxid(9)))?.path)?)
}

/// An ACL with an identity that no client can authenticate as here.
fn foreign_list() -> Vec<Acl> {
    let mut list = Acl::read_only();
    list.push(Acl { perms: 31, id: AuthId::new("sasl", "somebody@ELSEWHERE") });
    list
}

/// The tree as a client sees it on a member that has applied all writes.
fn see(ensemble: &Ensemble, n: usize) -> Result<Tree> {
    let mut client = Client::open(ensemble.address(n))?;
    client.call(Request::sync("/"))?;
    let mut tree = tree::read(&mut client)?;
    tree.retain(|path, _| !path.starts_with("/zookeeper"));
    Ok(tree)
}

fn restore(admin: SocketAddr, snapshot: &[u8]) -> Result<()> {
    let answer = ask(admin, "POST", "/commands/restore", AUTHORIZATION, snapshot)?;
    let json = answer.json()?;
    ensure!(answer.status == 200 && json["error"].is_null(), "{} {json:?}", answer.status);
    ensure!(json["last_zxid"].is_number() && json["command"] == "restore", "{json:?}");
    Ok(())
}

/// One POST restores the snapshot on all members. Later concurrent POSTs to the other members
/// change nothing.
fn restores(kind: ServerKind) -> Result<()> {
    let (mut ensemble, admin) = ensemble(&[kind.clone(), kind.clone(), kind])?;
    ensemble.start_all()?;
    // This client sends no pings, and its session must outlast the restores on a busy machine.
    let mut other = Client::open_with_timeout(ensemble.address(2), 600_000)?;
    for (path, flags) in [("/old", 0), ("/old/below", 0), ("/live", 0), ("/live/lock", 1)] {
        other.call_ok(create(path, flags))?;
    }
    let before = see(&ensemble, 0)?;
    let taken = snapshot(1000, &[(1, foreign_list()), (2, Acl::read_only())])?;
    let bad = ask(admin[1], "POST", "/commands/restore", AUTHORIZATION, &taken[..taken.len() - 9])?;
    ensure!(bad.status == 500 && bad.json()?["error"].to_string().contains("refused"));
    ensure!(see(&ensemble, 0)? == before, "a bad snapshot has changed something");
    restore(admin[0], &taken)?;
    let after = see(&ensemble, 0)?;
    ensure!(after.keys().filter(|path| path.starts_with("/many/")).count() == 1000);
    let text = |path: &str| after.get(path).map(|node| String::from_utf8_lossy(&node.acl));
    ensure!(text("/list-1").context("a node")?.contains("somebody@ELSEWHERE"));
    ensure!(!after.contains_key("/old") && after.contains_key("/live/lock"), "{:?}", after.keys());
    thread::scope(|scope| {
        let posts = admin[1..].iter().map(|admin| scope.spawn(|| restore(*admin, &taken)));
        let posts: Vec<_> = posts.collect();
        posts.into_iter().try_for_each(|post| post.join().expect("it does not panic"))
    })?;
    for n in 0..3 {
        tree::check_equal(&after, &see(&ensemble, n)?)
            .with_context(|| format!("member {}", n + 1))?;
    }
    let log = ensemble.log_text(0)?;
    let record = log.lines().find(|line| line.contains("znode=/many/7\t"));
    let record = record.context("no audit record")?;
    ensure!(record.contains("user=127.0.0.1,any\t") && record.contains("=create\t"), "{record}");
    // The client has kept its session, and the queue has kept its order.
    let (_, name) = other.call_ok(create("/queue/n-", 2))?;
    ensure!(name.ends_with(b"/queue/n-0000001000"), "{:?}", String::from_utf8_lossy(&name));
    restore(admin[1], &kept_snapshot(&ensemble.data_directory(0))?)?;
    ensure!(see(&ensemble, 0)?.keys().eq(before.keys()), "the kept snapshot undoes the restore");
    Ok(())
}

#[test]
fn one_post_restores_an_ensemble_over_zab() -> Result<()> {
    restores(ServerKind::QUORATE)
}

#[test]
fn restore_of_many_long_acls_fits_the_log() -> Result<()> {
    let (mut ensemble, admin) =
        ensemble(&[ServerKind::QUORATE, ServerKind::QUORATE, ServerKind::QUORATE])?;
    ensemble.start_all()?;
    let entry = |n| Acl { perms: 1, id: AuthId::new("digest", format!("user{n:060}:hash")) };
    let list: Vec<Acl> = Acl::open().into_iter().chain((0..150).map(entry)).collect();
    let lists: Vec<_> = (1..=600).map(|id| (id, list.clone())).collect();
    restore(admin[0], &snapshot(0, &lists)?)?;
    ensure!(see(&ensemble, 2)?.keys().filter(|path| path.starts_with("/list-")).count() == 1200);
    Ok(())
}

#[test]
fn full_tree_can_be_replaced_by_a_restore() -> Result<()> {
    let config = Config::from_lines(&[
        "tickTime=500",
        "initLimit=20",
        "syncLimit=10",
        "quorate.maxTreeBytes=400k",
    ]);
    let kinds = [ServerKind::QUORATE, ServerKind::QUORATE, ServerKind::QUORATE];
    let (mut ensemble, admin) = Ensemble::new(&kinds, config)?.with_admin_servers();
    ensemble.start_all()?;
    let mut client = Client::open(ensemble.address(1))?;
    client.call_ok(create("/full", 0))?;
    client.call_ok(Request::set_data("/full", e2e::program::RequestField::Filled(900_000), -1))?;
    ensure!(client.call_ok(create("/more", 0)).is_err());
    restore(admin[1], &snapshot(1000, &[])?)?;
    let restored = see(&ensemble, 2)?;
    ensure!(restored.contains_key("/many/999") && !restored.contains_key("/full"));
    Ok(())
}

#[test]
fn one_post_restores_an_ensemble_over_raft() -> Result<()> {
    restores(ServerKind::RAFT)
}

/// Enough nodes for a restore to take a moment.
const MANY: usize = 20_000;

/// Posts the snapshot, and calls `interrupt` as soon as another member has part of it.
fn interrupted<T>(
    ensemble: &mut Ensemble,
    (admin, witness): (SocketAddr, usize),
    snapshot: &[u8],
    interrupt: impl FnOnce(&mut Ensemble) -> Result<T>,
) -> Result<Result<()>> {
    let (had, address) = (nodes(ensemble.address(witness))?, ensemble.address(witness));
    thread::scope(|scope| {
        let post = scope.spawn(|| restore(admin, snapshot));
        let until = Instant::now() + Duration::from_secs(60);
        while nodes(address)? < had + 1000 {
            ensure!(!post.is_finished() && Instant::now() < until, "there is no restore");
            thread::sleep(Duration::from_millis(2));
        }
        interrupt(ensemble)?;
        let has = nodes(address).unwrap_or_default();
        ensure!(has < MANY, "the restore was over before");
        post.join().map_err(|_| anyhow!("a panic"))
    })
}

fn nodes(address: SocketAddr) -> Result<usize> {
    Ok(raw::four_letter_field(address, "srvr", "Node count: ")?.trim().parse()?)
}

#[test]
#[ignore = "needs ZooKeeper; slow"]
fn a_restore_beside_zookeeper_survives_the_loss_of_members() -> Result<()> {
    let (mut ensemble, admin) =
        ensemble(&[ServerKind::QUORATE, ServerKind::QUORATE, reference_kind()])?;
    ensemble.start_led_by_last_voter()?;
    Client::open(ensemble.address(1))?.call_ok(create("/old", 0))?;
    // The leader is a ZooKeeper server, which rejects an ACL whose scheme it does not know.
    let refused = restore(admin[0], &snapshot(1, &[(1, foreign_list())])?);
    ensure!(refused.is_err_and(|error| error.to_string().contains("/list-1: its ACL exceeds")));
    let taken = snapshot(MANY, &[(1, Acl::read_only())])?;
    // The restoring member is killed. The same POST to another member resumes the restore.
    let first = interrupted(&mut ensemble, (admin[0], 1), &taken, |ensemble| ensemble.kill(0))?;
    ensure!(first.is_err(), "an answer of a dead member");
    ensemble.start(0)?;
    ensemble.wait_until_all_serve()?;
    // Then the ZooKeeper leader is killed. The restore continues under the next leader.
    let second = interrupted(&mut ensemble, (admin[1], 0), &taken, |ensemble| {
        ensure!(ensemble.leader() == Some(2), "ZooKeeper does not lead");
        ensemble.kill(2)
    })?;
    second.context("with another leader")?;
    ensemble.start(2)?;
    ensemble.wait_until_all_serve()?;
    let all = see(&ensemble, 0)?;
    ensure!(all.len() == MANY + 7, "{} nodes", all.len());
    for n in 1..3 {
        tree::check_equal(&all, &see(&ensemble, n)?)
            .with_context(|| format!("member {}", n + 1))?;
    }
    Ok(())
}
