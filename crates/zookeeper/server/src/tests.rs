//! Starts whole servers on loopback, and sends them raw bytes.

mod admin_access;
pub(crate) mod certificates;
pub(crate) mod client;
mod ends;
mod ensemble;
mod estimates;
mod full_disk;
mod limits;
mod moving;
mod reconfiguration;
mod resources;
mod secure;
mod slow_disk;
mod space;
mod state_transfer;
mod top;
mod watch_estimates;

use crate::{LockError, Options, Server, StartError};
use client::{Client, create, get, set, word};
use config::{Config, ConfigSources};
use std::net::SocketAddr;
use std::path::Path;
use storage::simulated::{DiskOperation, SimulatedDisk};
use wire::{ErrorCode, OpCode, xid};

#[global_allocator]
static METER: allocator::meter::Meter = allocator::meter::Meter;

const NO_NODE: i32 = -101;

/// A configuration on any free port.
pub(crate) fn config(dir: &Path, options: &[(&str, &str)]) -> Config {
    add_options(sources(dir), options).config().unwrap().config
}

/// The same for the member `id` of an ensemble. `servers` are the values of `server.1` and so on.
fn member_config(dir: &Path, id: u64, servers: &[String], options: &[(&str, &str)]) -> Config {
    let ticks = [("tickTime", "500"), ("initLimit", "20"), ("syncLimit", "10")];
    let mut sources = add_options(sources(dir), &ticks).my_id(id);
    for (number, line) in (1..).zip(servers) {
        sources = sources.option(&format!("server.{number}"), line);
    }
    add_options(sources, options).config().unwrap().config
}

fn sources(dir: &Path) -> ConfigSources {
    ConfigSources::new()
        .option("clientPort", "0")
        .option("clientPortAddress", "127.0.0.1")
        .option("dataDir", dir.to_str().unwrap())
        .option("4lw.commands.whitelist", "*")
        .option("preAllocSize", "64")
}

fn add_options(sources: ConfigSources, options: &[(&str, &str)]) -> ConfigSources {
    options.iter().fold(sources, |sources, (key, value)| sources.option(key, value))
}

/// Held while a test starts a child process. Until the child calls `exec`, it has copies of all our
/// sockets and locked files. During that time, another test could not restart a server that it has
/// just stopped.
static SPAWNING: std::sync::Mutex<()> = std::sync::Mutex::new(());

/// The options for starting a server. Waits until no child process is being started.
fn options() -> Options {
    drop(SPAWNING.lock());
    Options { workers: 2, version: "3.9.5-test, built on today".to_owned(), dialer: None }
}

/// A server with its own temporary directory.
struct TestServer {
    server: Option<Server>,
    address: SocketAddr,
    dir: tempfile::TempDir,
}

impl TestServer {
    fn start(options: &[(&str, &str)]) -> TestServer {
        let dir = tempfile::tempdir().unwrap();
        let server = Server::start(config(dir.path(), options), self::options()).unwrap();
        TestServer { address: server.address(), server: Some(server), dir }
    }

    fn stop(&mut self) {
        self.server.take().unwrap().stop();
    }

    fn restart(&mut self) {
        self.stop();
        let server = Server::start(config(self.dir.path(), &[]), options()).unwrap();
        self.address = server.address();
        self.server = Some(server);
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        if let Some(server) = self.server.take() {
            server.stop();
        }
    }
}

#[test]
fn acknowledged_writes_and_sessions_survive_a_restart() {
    let mut server = TestServer::start(&[]);
    let mut key = Client::dial(server.address);
    let session = key.handshake(0, &[0; 16]).unwrap();
    assert_eq!(key.create("/a", b"one"), 0);
    assert_eq!(key.set("/a", b"two"), 0);
    assert_eq!(key.create("/a", b"again"), ErrorCode::NodeExists.number());
    server.restart();
    let mut key = Client::dial(server.address);
    let renewed = key.handshake(session.session_id, &session.password).unwrap();
    assert_eq!(renewed.session_id, session.session_id);
    assert_eq!(key.get("/a", false), Ok(b"two".to_vec()));
    assert_eq!(key.delete("/a"), 0);
    assert_eq!(key.get("/a", false), Err(NO_NODE));
}

#[test]
fn a_watch_fires_on_another_connection() {
    let server = TestServer::start(&[]);
    let mut watcher = Client::open(server.address);
    let mut writer = Client::open(server.address);
    writer.create("/w", b"1");
    watcher.get("/w", true).unwrap();
    writer.set("/w", b"2");
    let event = watcher.answer().unwrap();
    assert_eq!(event.header.xid, xid::NOTIFICATION);
    assert!(event.body.ends_with(b"/w"));
}

#[test]
fn pipelined_reads_see_only_earlier_writes() {
    let server = TestServer::start(&[]);
    let mut key = Client::open(server.address);
    key.create("/p", b"");
    for round in 0..200u8 {
        key.send(OpCode::SetData, |out| jute::Encode::encode(&set("/p", &[round]), out));
        key.send(OpCode::GetData, |out| jute::Encode::encode(&get("/p", false), out));
    }
    for round in 0..200u8 {
        assert_eq!(key.answer().unwrap().header.err, 0);
        let read = key.answer().unwrap();
        assert_eq!(jute::Reader::new(&read.body).buffer(), Ok(Some(&[round][..])));
    }
}

#[test]
fn idle_session_expires_and_loses_its_ephemeral_nodes() {
    let options = [("tickTime", "50"), ("minSessionTimeout", "100"), ("maxSessionTimeout", "200")];
    let server = TestServer::start(&options);
    let mut silent = Client::open(server.address);
    let made = silent.call(OpCode::Create, |out| {
        wire::CreateRequest { flags: 1, ..create("/gone", b"") }.encode(out);
    });
    assert_eq!(made.header.err, 0);
    // This session stays active until the other session's ephemeral znode is deleted.
    let mut watcher = Client::open(server.address);
    while watcher.get("/gone", false).is_ok() {}
    assert_eq!(watcher.get("/gone", false), Err(NO_NODE));
    assert_eq!(silent.rest(), b"");
}

#[test]
fn four_letter_words_report_the_server_state() {
    let server = TestServer::start(&[]);
    let mut key = Client::open(server.address);
    key.create("/x", b"12345");
    key.get("/x", true).unwrap();
    assert_eq!(word(server.address, b"ruok"), "imok");
    assert_eq!(word(server.address, b"isro"), "rw");
    assert_eq!(word(server.address, b"stmk\0\0\0\0\0\0\x01\x02"), "258");
    assert_eq!(word(server.address, b"gtmk"), "258");
    assert_eq!(word(server.address, b"wchs"), "1 connections watching 1 paths\nTotal watches:1\n");
    assert!(word(server.address, b"wchp").starts_with("/x\n\t0x"));
    let mntr = word(server.address, b"mntr");
    for line in [
        "zk_server_state\tstandalone\n",
        "zk_znode_count\t6\n",
        "zk_watch_count\t1\n",
        "zk_global_sessions\t1\n",
        "zk_num_alive_connections\t2\n",
        "zk_cnt_fsynctime\t2\n",
        "zk_cnt_updatelatency\t2\n", // opening the session counts as one
        "zk_cnt_readlatency\t1\n",
        "zk_connection_request_count\t1\n",
    ] {
        assert!(mntr.contains(line), "{line} in {mntr}");
    }
    let cons = word(server.address, b"cons");
    assert!(cons.contains("lop=GETD") && cons.contains("to=20000"), "{cons}");
    // The server stops reading a connection that has sent a four-letter word.
    assert!(cons.contains("[1](queued=0,recved=3,"), "{cons}");
    assert!(cons.contains("[0](queued=0,recved=1,sent=0)\n"), "{cons}");
    let stat = word(server.address, b"stat");
    assert!(stat.contains("[1](queued=0,recved=3,"), "{stat}");
    assert!(stat.contains("[0](queued=0,recved=1,sent=0)\n"), "{stat}");
    assert_eq!(word(server.address, b"crst"), "Connection stats reset.\n");
    let cons = word(server.address, b"cons");
    assert!(cons.contains("[1](queued=0,recved=0,sent=0,sid="), "{cons}");
    assert!(cons.contains("lop=NA,") && cons.contains(",lzxid=0xffffffffffffffff,"), "{cons}");
    assert!(word(server.address, b"dump").contains("Session Sets (1)/(1):"));
    assert!(word(server.address, b"srvr").contains("Node count: 6\n"));
    assert_eq!(word(server.address, b"srst"), "Server stats reset.\n");
    assert!(word(server.address, b"mntr").contains("zk_cnt_fsynctime\t0\n"));
    let _new = Client::open(server.address);
    let cons = word(server.address, b"cons");
    assert!(cons.contains("lop=SESS,") && cons.contains(",lcxid=0x0,lzxid=0x3,"), "{cons}");
}

#[test]
fn cons_keeps_the_last_xid_after_a_ping() {
    let server = TestServer::start(&[]);
    let mut client = Client::open(server.address);
    client.create("/a", b"");
    client.send_frame(&[(-2_i32).to_be_bytes(), OpCode::Ping.number().to_be_bytes()].concat());
    client.answer().unwrap();
    let cons = word(server.address, b"cons");
    assert!(cons.contains("lop=PING,") && cons.contains(",lcxid=0x1,"), "{cons}");
}

#[test]
fn metrics_reflect_client_activity() {
    let server = TestServer::start(&[]);
    let mut key = Client::open(server.address);
    key.create("/app", b"12345");
    key.create("/app/node", b"");
    key.get("/app", true).unwrap();
    key.set("/app", b"1234567");
    key.delete("/app/node");
    let mut liar = Client::open(server.address);
    liar.send(OpCode::Auth, |out| {
        jute::put_int(out, 0);
        jute::put_string(out, "no such scheme");
        jute::put_buffer(out, Some(b"proof"));
    });
    liar.rest();
    let mntr = word(server.address, b"mntr");
    for line in [
        "zk_auth_failed_count\t1\n",
        // The reply to a delete is a bare header; the largest reply is the one to getData.
        "zk_min_client_response_size\t16\n",
        "zk_max_client_response_size\t93\n",
        "zk_cnt_node_changed_watch_count\t1\n",
        "zk_sum_node_changed_watch_count\t1\n",
        "zk_cnt_node_created_watch_count\t0\n",
        "zk_cnt_app_read_per_namespace\t1\n",
        "zk_sum_app_read_per_namespace\t77\n",
        "zk_cnt_app_write_per_namespace\t4\n",
        "zk_sum_app_write_per_namespace\t38\n",
        "zk_cnt_startup_snap_load_time\t1\n",
        "zk_cnt_startup_txns_load_time\t1\n",
        "zk_sync_processor_request_queued\t6\n",
    ] {
        assert!(mntr.contains(line), "{line} in {mntr}");
    }
    for line in ["zk_watch_bytes\t0\n", "zk_cnt_prep_processor_queue_size\t0\n"] {
        assert!(!mntr.contains(line), "{line} in {mntr}");
    }
    word(server.address, b"srst");
    let mntr = word(server.address, b"mntr");
    assert!(mntr.contains("zk_auth_failed_count\t0\n"), "{mntr}");
    assert!(!mntr.contains("app_read_per_namespace"), "{mntr}");
}

#[test]
fn next_log_is_preallocated_and_removed_on_shutdown() {
    let mut test_server = TestServer::start(&[("snapCount", "4")]);
    let dir = test_server.dir.path().join("version-2");
    let file_names = || -> Vec<String> {
        let entries = std::fs::read_dir(&dir).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    };
    let mut key = Client::open(test_server.address);
    // A log file begins with each snapshot, and many writes can happen during one snapshot.
    let mut count = 0;
    while file_names().iter().filter(|name| name.starts_with("log.")).count() <= 5 {
        assert_eq!(key.create(&format!("/n{count}"), b""), 0);
        count += 1;
        assert!(count < 100_000, "{:?}", file_names());
    }
    test_server.stop();
    let names = file_names();
    assert!(!names.contains(&"new-log.tmp".to_owned()), "{names:?}");
    let server = Server::start(config(test_server.dir.path(), &[]), options()).unwrap();
    let mut key = Client::open(server.address());
    for node in 0..count {
        assert!(key.get(&format!("/n{node}"), false).is_ok(), "{node}");
    }
    server.stop();
}

#[test]
fn words_outside_the_whitelist_are_refused() {
    let server = TestServer::start(&[("4lw.commands.whitelist", "srvr")]);
    let refusal = "ruok is not executed because it is not in the whitelist.\n";
    assert_eq!(word(server.address, b"ruok"), refusal);
    assert_eq!(word(server.address, b"stmk"), refusal.replace("ruok", "stmk"));
    assert!(word(server.address, b"srvr").contains("Mode: standalone\n"));
}

#[test]
fn after_a_failed_sync_writes_are_refused_and_reads_continue() {
    let disk = SimulatedDisk::default();
    // Preallocation is off, so the failing sync belongs to a commit.
    let config = config(Path::new("/data"), &[("preAllocSize", "0")]);
    let server = Server::start_on(disk.clone(), config.clone(), options()).unwrap();
    let mut key = Client::open(server.address());
    assert_eq!(key.create("/a", b"safe"), 0);
    let mut reader = Client::open(server.address());
    disk.fail_after(DiskOperation::Sync, 0);
    // The outcome of this write is unknown, so the connection is closed without a reply.
    key.send(OpCode::SetData, |out| jute::Encode::encode(&set("/a", b"lost"), out));
    assert_eq!(key.rest(), b"");
    assert_eq!(reader.get("/a", false), Ok(b"safe".to_vec()));
    assert_eq!(reader.set("/a", b"late"), ErrorCode::SystemError.number());
    assert_eq!(reader.get("/a", false), Ok(b"safe".to_vec()));
    assert!(word(server.address(), b"mntr").contains("zk_unrecoverable_error_count\t1\n"));
    assert_eq!(word(server.address(), b"ruok"), "imok");
    server.stop();
    let server = Server::start_on(disk, config, options()).unwrap();
    let data = Client::open(server.address()).get("/a", false).unwrap();
    assert!([&b"safe"[..], b"lost"].contains(&&data[..]), "{data:?}");
    server.stop();
}

#[test]
fn a_full_disk_refuses_writes_and_keeps_what_was_acknowledged() {
    let disk = SimulatedDisk::default();
    let config = config(Path::new("/data"), &[("preAllocSize", "64")]);
    let server = Server::start_on(disk.clone(), config.clone(), options()).unwrap();
    let mut key = Client::open(server.address());
    disk.set_capacity(Some(256 << 10));
    let mut reader = Client::open(server.address());
    let mut made = 0;
    loop {
        key.send(OpCode::Create, |out| create(&format!("/n{made}"), &[7; 20_000]).encode(out));
        match key.answer() {
            Some(answer) if answer.header.err == 0 => made += 1,
            Some(answer) => panic!("{answer:?}"),
            None => break,
        }
    }
    assert!(made > 5, "{made}");
    assert_eq!(reader.create("/late", b""), ErrorCode::SystemError.number());
    assert_eq!(reader.get("/n0", false).map(|data| data.len()), Ok(20_000));
    server.stop();
    disk.set_capacity(None);
    let server = Server::start_on(disk, config, options()).unwrap();
    let mut key = Client::open(server.address());
    for node in 0..made {
        assert_eq!(key.get(&format!("/n{node}"), false).map(|data| data.len()), Ok(20_000));
    }
    assert_eq!(key.create("/now", b""), 0);
    server.stop();
}

#[test]
fn shutdown_answers_and_persists_accepted_requests() {
    let mut test_server = TestServer::start(&[]);
    let mut key = Client::open(test_server.address);
    for node in 0..500 {
        key.send(OpCode::Create, |out| create(&format!("/s{node}"), b"").encode(out));
    }
    test_server.stop();
    let mut answered = 0;
    while let Some(answer) = key.answer() {
        assert_eq!(answer.header.err, 0);
        answered += 1;
    }
    let server = Server::start(config(test_server.dir.path(), &[]), options()).unwrap();
    let mut key = Client::open(server.address());
    for node in 0..answered {
        assert!(key.get(&format!("/s{node}"), false).is_ok(), "{node} of {answered}");
    }
    // The server has replied to every request that it read, so no other znodes exist.
    assert_eq!(key.get(&format!("/s{answered}"), false), Err(NO_NODE));
    server.stop();
}

#[test]
fn directory_or_port_in_use_is_reported_with_its_exit_code() {
    let server = TestServer::start(&[]);
    let same_dir = Server::start(config(server.dir.path(), &[]), options()).err().unwrap();
    assert!(matches!(same_dir, StartError::DataDir(LockError::InUse(_))), "{same_dir}");
    assert_eq!(same_dir.exit_code(), 3);
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path(), &[]);
    config.listen.port = server.address.port();
    let same_port = Server::start(config, options()).err().unwrap();
    assert_eq!(same_port.exit_code(), 1);
    assert!(same_port.to_string().contains("choose another clientPort"), "{same_port}");
}
