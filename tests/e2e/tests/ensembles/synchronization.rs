//! Checks which method synchronizes a returning member with the leader's history: DIFF, TRUNC or
//! SNAP.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::{Ensemble, SERVE_TIME_MAX};
use e2e::faults;
use e2e::load::{create_open_znode, read_synced_tree, superuser_session};
use e2e::operator::wait_within;
use e2e::raw;
use e2e::servers::{Config, ServerKind, reference_kind};
use jute::Encode;
use std::fs::{self, File};
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use wire::{CreateKind, CreateTxn, EncodedAclList, Txn, TxnHeader, TxnRecord};

const OURS: ServerKind = ServerKind::QUORATE;
/// More writes than a leader keeps in memory with the smallest `commitLogCount`.
const MANY: usize = 600;

/// The usual test configuration, without two of its settings. As a result the leader keeps only the
/// minimum number of entries in memory, and applies the default limit to the amount of log that it
/// sends.
fn config() -> Config {
    let mut config = faults::config();
    config.lines.retain(|line| !line.starts_with("commitLogCount"));
    config.lines.retain(|line| !line.starts_with("snapCount"));
    config
}

/// The log messages of ZooKeeper and Quorate learners for each method.
const SIGNS: [(&str, &str); 6] = [
    ("method=DIFF", "DIFF"),
    ("method=TRUNC", "TRUNC"),
    ("method=SNAP", "SNAP"),
    ("Getting a diff from the leader", "DIFF"),
    ("Truncating log to get in sync with the leader", "TRUNC"),
    ("Getting a snapshot from leader", "SNAP"),
];

/// The methods of synchronization in a learner's log, in order.
fn methods(log: &str) -> Vec<&'static str> {
    let method = |line: &str| SIGNS.iter().find(|(sign, _)| line.contains(sign));
    let learner = log.lines().filter(|line| !line.contains("synchronizing a learner"));
    learner.filter_map(method).map(|(_, method)| *method).collect()
}

/// Starts a member that is down, and checks in its log that it received the leader's history by the
/// method `wanted`.
fn come_back(ensemble: &mut Ensemble, n: usize, wanted: &str) -> Result<()> {
    let before = ensemble.log_text(n)?.len();
    ensemble.start(n)?;
    ensemble.wait_until_serving(n)?;
    let text = ensemble.log_text(n)?;
    let mut methods = methods(&text[before..]);
    // On a busy machine the leader may time out the member, which then reconnects before it has
    // stored anything.
    methods.dedup();
    ensure!(methods == [wanted], "{methods:?} and not {wanted}: {}", &text[before..]);
    Ok(())
}

fn write(ensemble: &Ensemble, n: usize, names: &str, count: usize) -> Result<()> {
    let mut client = superuser_session(ensemble.address(n))?;
    for i in 0..count {
        create_open_znode(&mut client, &format!("/{names}{i}"), "some data of a node")?;
    }
    client.close()?;
    Ok(())
}

/// Kills a member once its log has the leader's last transaction. A member may apply a transaction
/// before it has logged it, so the zxid that it reports does not show that.
fn kill_when_equal(ensemble: &mut Ensemble, n: usize, leader: usize) -> Result<()> {
    let (mut own, mut leaders) = (String::new(), String::new());
    wait_within(SERVE_TIME_MAX, "the zxids are equal", || {
        let log = fs::read(newest_log(&ensemble.data_directory(n))?)?;
        // The member may be in the middle of a write.
        let Ok((last, _)) = last_record(&log) else { return Ok(false) };
        own = format!("{:#x}", last.zxid);
        leaders = raw::four_letter_field(ensemble.address(leader), "srvr", "Zxid: ")?;
        Ok(own == leaders)
    })
    .with_context(|| format!("member {} is at {own:?}, and the leader at {leaders:?}", n + 1))?;
    ensemble.kill(n)
}

fn newest_log(directory: &Path) -> Result<PathBuf> {
    let zxid = |path: &PathBuf| {
        let name = path.file_name()?.to_str()?.strip_prefix("log.")?.to_owned();
        i64::from_str_radix(&name, 16).ok()
    };
    let files = fs::read_dir(directory.join("version-2"))?;
    let paths: Vec<PathBuf> = files.map(|file| Ok(file?.path())).collect::<Result<_>>()?;
    let logs = paths.into_iter().filter(|path| zxid(path).is_some());
    logs.max_by_key(zxid).context("no log")
}

/// The header of the last record in a log, and the position where the record ends.
fn last_record(log: &[u8]) -> Result<(TxnHeader, usize)> {
    const HEADER: usize = 16;
    let (mut at, mut last) = (HEADER, None);
    while let Some(head) = log.get(at..at + 12) {
        let len = i32::from_be_bytes(head[8..12].try_into()?);
        let Some(len) = usize::try_from(len).ok().filter(|len| *len > 0) else { break };
        let Some(payload) = log.get(at + 12..at + 12 + len) else { break };
        at += 12 + len + 1;
        last = Some(payload);
    }
    let record = TxnRecord::decode(last.context("no record")?);
    Ok((record.map_err(|error| anyhow::anyhow!("{error}"))?.header, at))
}

/// Appends a transaction that no other member has to the log of a member that is down.
fn log_one_more(ensemble: &Ensemble, n: usize, path: &str) -> Result<()> {
    let log = newest_log(&ensemble.data_directory(n))?;
    let bytes = fs::read(&log)?;
    let (before, end) = last_record(&bytes)?;
    let txn = Txn::Create(CreateTxn {
        kind: CreateKind::Create,
        path: path.into(),
        data: Some(b"void"),
        acl: EncodedAclList::OPEN,
        ephemeral: false,
        parent_cversion: -1,
    });
    let header = TxnHeader { zxid: before.zxid + 1, op: txn.op().number(), ..before };
    let mut payload = Vec::new();
    TxnRecord { header, txn, digest: None }.encode(&mut payload);
    let mut record = storage::record_checksum(&payload).to_be_bytes().to_vec();
    record.extend(i32::try_from(payload.len())?.to_be_bytes());
    record.extend(&payload);
    record.push(b'B');
    let mut file = File::options().write(true).open(&log)?;
    file.seek(SeekFrom::Start(u64::try_from(end)?))?;
    file.write_all(&record)?;
    Ok(())
}

/// Restarts the first of three members three times. At the first restart its history is slightly
/// behind the leader's, at the second ahead, and at the third far behind. Either this member or the
/// leader runs ZooKeeper, and the other runs Quorate.
fn all_ways(learner: ServerKind, leader: ServerKind) -> Result<()> {
    let mut ensemble = Ensemble::new(&[learner, leader.clone(), leader], config())?;
    ensemble.start_led_by_last_voter()?;
    ensure!(ensemble.leader() == Some(2), "another member leads");
    write(&ensemble, 2, "first", 3)?;
    ensemble.check_trees(0, [2])?;
    ensemble.kill(0)?;
    write(&ensemble, 2, "missed", 3)?;
    come_back(&mut ensemble, 0, "DIFF").context("three writes behind")?;
    ensemble.check_trees(0, [2])?;
    kill_when_equal(&mut ensemble, 0, 2)?;
    log_one_more(&ensemble, 0, "/void")?;
    come_back(&mut ensemble, 0, "TRUNC").context("one write ahead")?;
    let tree = read_synced_tree(ensemble.address(0))?;
    ensure!(!tree.contains_key("/void"), "the write that no other member has was kept");
    ensemble.check_trees(0, [2])?;
    write(&ensemble, 0, "behind-the-cut", 2)?;
    ensemble.kill(0)?;
    write(&ensemble, 2, "many", MANY)?;
    let data = ensemble.data_directory(0).join("version-2");
    fs::remove_dir_all(data)?;
    come_back(&mut ensemble, 0, "SNAP").context("all is lost")?;
    ensemble.check_trees(0, [2])?;
    // The snapshot that the member received must be on its disk.
    ensemble.kill(0)?;
    write(&ensemble, 2, "last", 1)?;
    come_back(&mut ensemble, 0, "DIFF").context("one write behind its state")?;
    ensemble.check_trees(0, [2])
}

#[test]
#[ignore = "needs ZooKeeper"]
fn zookeeper_synchronizes_with_a_quorate_leader() {
    all_ways(reference_kind(), OURS).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn quorate_synchronizes_with_a_zookeeper_leader() {
    all_ways(OURS, reference_kind()).unwrap();
}

/// Restarts members that lack only a few writes. Returns the synchronization methods that they
/// logged.
fn restarts(kind: &ServerKind) -> Result<Vec<(&'static str, Vec<&'static str>)>> {
    let mut ensemble = Ensemble::new(&[kind.clone(), kind.clone(), kind.clone()], config())?;
    ensemble.start_led_by_last_voter()?;
    let mut found = Vec::new();
    let mut seen = [0; 3];
    let mut take = |what, ensemble: &Ensemble| -> Result<()> {
        let mut all = Vec::new();
        for (n, seen) in seen.iter_mut().enumerate() {
            let text = ensemble.log_text(n)?;
            all.extend(methods(&text[*seen..]));
            *seen = text.len();
        }
        found.push((what, all));
        Ok(())
    };
    take("the first start", &ensemble)?;
    write(&ensemble, 2, "first", 10)?;
    for what in ["all", "all again, idle", "all a third time, idle"] {
        (0..3).try_for_each(|n| ensemble.kill(n))?;
        ensemble.start_all()?;
        take(what, &ensemble)?;
    }
    for what in ["the leader, idle", "the next leader, idle"] {
        let leader = ensemble.wait_for_leader()?;
        ensemble.kill(leader)?;
        ensemble.wait_for_leader()?;
        ensemble.wait_until_all_serve()?;
        ensemble.start(leader)?;
        ensemble.wait_until_all_serve()?;
        take(what, &ensemble)?;
    }
    let leader = ensemble.wait_for_leader()?;
    let follower = (leader + 1) % 3;
    ensemble.kill(follower)?;
    write(&ensemble, leader, "missed", 3)?;
    for what in ["the others, one write behind", "the others, three writes behind"] {
        let rest: Vec<usize> = ensemble.running_members();
        rest.iter().try_for_each(|n| ensemble.kill(*n))?;
        rest.iter().try_for_each(|n| ensemble.start(*n))?;
        ensemble.wait_until_all_serve()?;
        take(what, &ensemble)?;
    }
    ensemble.start(follower)?;
    ensemble.wait_until_all_serve()?;
    take("the one behind", &ensemble)?;
    Ok(found)
}

#[test]
#[ignore = "needs ZooKeeper; slow"]
fn a_member_that_lacks_a_few_writes_is_not_sent_the_whole_state() {
    let ours = restarts(&OURS).unwrap();
    println!("ours: {ours:?}");
    println!("theirs: {:?}", restarts(&reference_kind()).unwrap());
    let states = ours.iter().filter(|(_, methods)| methods.contains(&"SNAP"));
    let states: Vec<&str> = states.map(|(what, _)| *what).collect();
    assert!(states.is_empty(), "{states:?} of {ours:?}");
}
