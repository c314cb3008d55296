//! Tests what a server reports after a failed write, and that it resumes after a full disk.

use super::client::{Client, create, word};
use super::{config, member_config, options};
use crate::{Health, Server};
use config::Config;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};
use storage::simulated::{DiskOperation, SimulatedDisk};
use wire::OpCode;

pub(super) fn start(disk: &SimulatedDisk, config: &Config) -> Server {
    Server::start_on(disk.clone(), config.clone(), options()).unwrap()
}

fn wait_until(is_done: impl Fn() -> bool) {
    let until = Instant::now() + TIMEOUT;
    while !is_done() {
        assert!(Instant::now() < until, "timed out");
        std::thread::yield_now();
    }
}

pub(super) fn connect(server: &Server) -> Client {
    connect_unless_full(server).expect("the disk has space")
}

fn connect_unless_full(server: &Server) -> Option<Client> {
    let until = Instant::now() + TIMEOUT;
    let is_serving = || matches!(server.handle().health(), Health::Serving(_));
    loop {
        wait_until(|| is_serving() || waits_for_space(server));
        if waits_for_space(server) {
            return None;
        }
        let mut key = Client::dial(server.address());
        if key.handshake(0, &[0; 16]).is_some() {
            return Some(key);
        }
        assert!(Instant::now() < until, "no session");
    }
}

/// Writes until a member reports a full disk, and returns the znodes that it has acknowledged.
fn fill_disk(server: &Server) -> Vec<usize> {
    let mut nodes = 0..;
    let mut acknowledged = Vec::new();
    // An election also fails a write, and leaves space on the disk.
    while let Some(mut key) = connect_unless_full(server) {
        acknowledged.extend(nodes.by_ref().take_while(|node| write(&mut key, *node)));
    }
    acknowledged
}

/// Creates a large znode, and returns whether that was acknowledged.
fn write(key: &mut Client, node: usize) -> bool {
    let path = format!("/n{node}");
    let answer = key.try_call(OpCode::Create, |out| create(&path, &[7; SIZE]).encode(out));
    answer.is_some_and(|answer| answer.header.err == 0)
}

fn assert_has(key: &mut Client, nodes: impl IntoIterator<Item = usize>) {
    for node in nodes {
        assert_eq!(key.get(&format!("/n{node}"), false).map(|data| data.len()), Ok(SIZE));
    }
}

fn waits_for_space(server: &Server) -> bool {
    matches!(server.handle().health(), Health::Waiting(why) if why.contains("enough space"))
}

/// Frees the disk, and restarts the server when it asks for that.
fn resume(server: Server, disk: &SimulatedDisk, config: &Config) -> Server {
    disk.set_capacity(None);
    let freed = async { tokio::time::timeout(TIMEOUT, server.wait_for_disk_space()).await };
    crate::process::build_worker_runtime().unwrap().block_on(freed).unwrap();
    server.stop();
    start(disk, config)
}

#[test]
fn a_standalone_server_reports_a_full_disk_and_resumes_with_its_sessions() {
    let (disk, config) = (SimulatedDisk::default(), config(Path::new("/data"), &[]));
    let server = start(&disk, &config);
    let mut key = Client::dial(server.address());
    let session = key.handshake(0, &[0; 16]).unwrap();
    disk.set_capacity(Some(256 << 10));
    let made = (0..).take_while(|node| write(&mut key, *node)).count();
    assert!(made > 0 && waits_for_space(&server));
    assert_eq!(word(server.address(), b"isro"), "ro");
    assert!(word(server.address(), b"mntr").contains("zk_alarm_disk_failure\t1\n"));
    assert!(word(server.address(), b"qsts").contains(r#""name":"disk_failure""#));
    let server = resume(server, &disk, &config);
    let mut key = Client::dial(server.address());
    let renewed = key.handshake(session.session_id, &session.password).unwrap();
    assert_eq!(renewed.session_id, session.session_id);
    assert_has(&mut key, 0..made);
    assert_eq!(key.create("/after", b""), 0);
    assert_eq!(word(server.address(), b"isro"), "rw");
    assert_eq!(server.handle().alarms(), []);
    server.stop();
}

#[test]
fn a_failed_sync_fails_the_liveness_check() {
    let disk = SimulatedDisk::default();
    let server = start(&disk, &config(Path::new("/data"), &[("preAllocSize", "0")]));
    let mut key = Client::open(server.address());
    disk.fail_after(DiskOperation::Sync, 0);
    assert!(!write(&mut key, 0));
    let health = server.handle().health();
    assert!(matches!(&health, Health::Failed(why) if why.contains("os error 5")), "{health:?}");
    assert_eq!(word(server.address(), b"isro"), "ro");
    server.stop();
}

/// The configurations of three members, each with its own IP address.
pub(super) fn members(engine: &str) -> [Config; 3] {
    static GIVEN: AtomicU8 = AtomicU8::new(200);
    let [.., high, low] = std::process::id().to_be_bytes();
    let ip = || Ipv4Addr::new(127, high, low, GIVEN.fetch_add(1, Ordering::Relaxed));
    let servers = [ip(), ip(), ip()].map(|ip| format!("{ip}:12788:12789"));
    // Some tests start the first member late.
    let settings = [("engine", engine), ("quorate.bootstrap", "quorum")];
    [1, 2, 3].map(|id| member_config(Path::new("/data"), id, &servers, &settings))
}

#[test]
fn a_member_whose_disk_fills_rejoins_on_every_engine() {
    for engine in ENGINES {
        let configs = members(engine);
        let disks = [(); 3].map(|()| SimulatedDisk::default());
        disks[0].set_capacity(Some(1 << 20));
        let [full, second, third] = [0, 1, 2].map(|n| start(&disks[n], &configs[n]));
        let made = fill_disk(&full);
        assert!(!made.is_empty(), "{engine}");
        assert_eq!(word(full.address(), b"isro"), "null", "{engine}");
        let resumed = resume(full, &disks[0], &configs[0]);
        let mut key = connect(&resumed);
        assert_has(&mut key, made);
        assert_eq!(key.create("/after", b""), 0, "{engine}");
        [resumed, second, third].into_iter().for_each(Server::stop);
    }
}

#[test]
fn a_member_without_room_for_a_received_state_waits_for_space() {
    ENGINES.into_iter().for_each(waits_with_a_received_state);
}

fn waits_with_a_received_state(engine: &str) {
    let configs = members(engine);
    let disks = [(); 3].map(|()| SimulatedDisk::default());
    let [second, third] = [1, 2].map(|n| start(&disks[n], &configs[n]));
    let mut key = connect(&third);
    assert!((0..20).all(|node| write(&mut key, node)));
    let [second, third] = leave_first_member_behind([second, third], &disks, &configs);
    disks[0].set_capacity(Some(256 << 10));
    let full = start(&disks[0], &configs[0]);
    wait_until(|| waits_for_space(&full));
    let alarm = full.handle().alarms().pop().unwrap();
    assert!(alarm.message.contains("snapshot"), "{engine}: {alarm}");
    let resumed = resume(full, &disks[0], &configs[0]);
    assert_has(&mut connect(&resumed), 0..20);
    [resumed, second, third].into_iter().for_each(Server::stop);
}

/// Makes the first member need a state transfer.
pub(super) fn leave_first_member_behind(
    [second, third]: [Server; 2],
    disks: &[SimulatedDisk],
    configs: &[Config],
) -> [Server; 2] {
    let mut key = connect(&third);
    assert!((0..600).all(|_| key.set("/", b"") == 0));
    // Members that have restarted from a snapshot no longer have the entries before it.
    let [second, third] = [(1, second), (2, third)].map(|(n, server)| {
        drop(connect(&server));
        // This writes the snapshot, but then fails to open it on the real file system.
        drop(server.handle().write_local_snapshot());
        server.stop();
        start(&disks[n], &configs[n])
    });
    drop([connect(&second), connect(&third)]);
    [second, third]
}

const ENGINES: [&str; 4] = ["zab", "raft", "paxos", "totem"];
const SIZE: usize = 20_000;
const TIMEOUT: Duration = Duration::from_mins(1);
