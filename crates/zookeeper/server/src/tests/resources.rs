//! Clients that hold too much of the server's memory, and the effect on other clients.

use super::TestServer;
use super::client::{Client, get, set, word};
use jute::Encode;
use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use wire::{MultiHeader, OpCode, RequestHeader, xid};

fn metric(server: &TestServer, name: &str) -> usize {
    let (text, name) = (word(server.address, b"mntr"), format!("zk_{name}\t"));
    text.lines().find_map(|line| line.strip_prefix(&name)).unwrap().parse().unwrap()
}

fn await_metric(server: &TestServer, name: &str, is_reached: impl Fn(usize) -> bool) {
    let start = Instant::now();
    while !is_reached(metric(server, name)) {
        assert!(start.elapsed() < Duration::from_mins(1), "{name} is {}", metric(server, name));
    }
}

fn watch(key: &mut Client, path: &str) -> i32 {
    key.call(OpCode::Exists, |out| get(path, true).encode(out)).header.err
}

#[test]
fn client_with_the_most_watches_is_disconnected_and_its_watches_are_freed() {
    let limits = [("quorate.maxWatchBytes", "600k"), ("quorate.maxWatchBytesPerSession", "590k")];
    let server = TestServer::start(&limits);
    let (mut greedy, mut modest) = (Client::open(server.address), Client::open(server.address));
    let refused = (0..10_000).find(|n| watch(&mut greedy, &format!("/g{n}")) == -125);
    assert!(refused.is_some_and(|n| n > 3000), "{refused:?}");
    assert!(metric(&server, "watch_memory_bytes") <= 590 << 10);
    assert!((0..2800).all(|n| watch(&mut modest, &format!("/m{n}")) == super::NO_NODE));
    assert_eq!(greedy.rest(), b"");
    await_metric(&server, "watch_count", |count| count == 2800);
    assert_eq!(metric(&server, "client_limit_refusals"), 2);
}

#[test]
fn a_list_of_shared_watches_that_would_exhaust_the_memory_is_refused() {
    let server = TestServer::start(&[("quorate.memoryBudget", "64m")]);
    let long = "x".repeat(10_000);
    let mut clients = Vec::new();
    for count in 1..=40 {
        let mut client = Client::open(server.address);
        assert!((0..40).all(|n| watch(&mut client, &format!("/{long}{n}")) == super::NO_NODE));
        clients.push(client);
        if count == 2 {
            assert_eq!(word(server.address, b"wchc").matches(&long).count(), 80);
        }
    }
    assert!(metric(&server, "watch_memory_bytes") < 500_000);
    for listing in [b"wchc", b"wchp"] {
        assert!(word(server.address, listing).starts_with("The server has no room"));
    }
}

#[test]
fn quiet_server_updates_its_limits_as_watches_grow() {
    // No timer of the member may expire, because that also causes a review.
    let hour = "3600000";
    let server = TestServer::start(&[
        ("quorate.memoryBudget", "1g"),
        ("minSessionTimeout", hour),
        ("maxSessionTimeout", hour),
        ("znode.container.checkIntervalMs", hour),
    ]);
    let mut key = Client::open(server.address);
    let before = metric(&server, "max_tree_bytes");
    assert_eq!(watch(&mut key, "/missing"), super::NO_NODE);
    await_metric(&server, "max_tree_bytes", |limit| limit < before);
}

#[test]
fn client_that_is_disconnected_for_not_reading_leaves_nothing_in_the_kernel() {
    let limits = [("quorate.maxBufferBytes", "2m"), ("quorate.maxReplyBytes", "100m")];
    let server = TestServer::start(&limits);
    let mut stalled = Client::open(server.address);
    ask_for_60_megabytes(&server, &mut stalled);
    await_metric(&server, "client_limit_refusals", |count| count == 1);
    let end = std::io::copy(&mut stalled.stream, &mut std::io::sink());
    assert_eq!(end.map_err(|error| error.kind()), Err(std::io::ErrorKind::ConnectionReset));
}

#[test]
#[cfg(target_os = "linux")]
fn replies_that_wait_only_in_sockets_count_and_their_clients_are_disconnected() {
    let server = TestServer::start(&[("quorate.maxBufferBytes", "100k")]);
    let mut reader = Client::open(server.address);
    reader.create("/small", &vec![7; 28_000]);
    let mut stalled: Vec<_> = (0..8).map(|_| open_with_small_window(&server)).collect();
    for client in &mut stalled {
        client.send(OpCode::GetData, |out| get("/small", false).encode(out));
    }
    await_metric(&server, "client_limit_refusals", |count| count >= 2);
    assert_eq!(reader.get("/small", false).map(|data| data.len()), Ok(28_000));
    drop(stalled);
    await_metric(&server, "connection_buffer_bytes", |bytes| bytes == 0);
}

#[test]
#[cfg(target_os = "linux")]
fn reply_in_a_socket_stops_counting_when_the_client_reads_it() {
    let server = TestServer::start(&[]);
    let mut client = open_with_small_window(&server);
    client.create("/small", &vec![7; 28_000]);
    client.send(OpCode::GetData, |out| get("/small", false).encode(out));
    await_metric(&server, "connection_buffer_bytes", |bytes| bytes > 0);
    assert_eq!(client.answer().map(|answer| answer.header.err), Some(0));
    await_metric(&server, "connection_buffer_bytes", |bytes| bytes == 0);
    assert_eq!(client.get("/missing", false), Err(super::NO_NODE));
}

/// A client whose kernel accepts only a few kilobytes that the client has not read.
#[cfg(target_os = "linux")]
fn open_with_small_window(server: &TestServer) -> Client {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    socket.set_recv_buffer_size(2048).unwrap();
    socket.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
    let address = std::net::SocketAddr::from(([127, 0, 0, 1], server.address.port()));
    socket.connect(&address.into()).unwrap();
    let mut client = Client::on(socket.into());
    client.handshake(0, &[0; 16]).expect("a session");
    client
}

/// The numbers depend on `platform::limit_unsent_bytes`: elsewhere, sockets take whole replies.
#[test]
#[cfg(target_os = "linux")]
fn clients_that_do_not_read_are_disconnected_and_a_fast_reader_is_not() {
    let server = TestServer::start(&[("quorate.maxBufferBytes", "4m")]);
    let mut fast = Client::open(server.address);
    fast.create("/big", &vec![7; 1_000_000]);
    let ask = |key: &mut Client| {
        (0..40).for_each(|_| _ = key.send(OpCode::GetData, |out| get("/big", false).encode(out)));
    };
    let mut stalled: Vec<_> = (0..8).map(|_| Client::open(server.address)).collect();
    stalled.iter_mut().for_each(ask);
    await_metric(&server, "client_limit_refusals", |count| count >= 4);
    ask(&mut fast);
    for _ in 0..40 {
        assert_eq!(fast.answer().unwrap().header.err, 0);
        // Each of the two workers may add a reply, and fill a socket with it, before it sees that
        // the buffers are full.
        let bytes = metric(&server, "connection_buffer_bytes");
        assert!(bytes <= ((4 + 2) << 20) + 2 * (96 << 10), "{bytes}");
    }
    drop(stalled);
    await_metric(&server, "connection_buffer_bytes", |bytes| bytes == 0);
}

#[test]
fn readers_of_large_replies_wait_for_each_other_and_none_is_disconnected() {
    let server = TestServer::start(&[("quorate.maxBufferBytes", "2m")]);
    Client::open(server.address).create("/big", &vec![7; 1_000_000]);
    let mut keys: Vec<_> = (0..12).map(|_| Client::open(server.address)).collect();
    std::thread::scope(|scope| {
        for (n, key) in keys.iter_mut().enumerate() {
            scope.spawn(move || {
                // After a write, it is the member that runs the read.
                for _ in 0..12 {
                    if n % 2 == 0 {
                        key.send(OpCode::SetData, |out| set("/", b"").encode(out));
                    }
                    key.send(OpCode::GetData, |out| get("/big", false).encode(out));
                }
                assert!((0..24 - n % 2 * 12).all(|_| key.answer().unwrap().header.err == 0));
            });
        }
    });
    assert_eq!(metric(&server, "client_limit_refusals"), 0);
}

fn open_for(server: &TestServer, timeout_ms: i32) -> Client {
    let (mut key, mut connect) = (Client::dial(server.address), Vec::new());
    wire::ConnectRequest::new_session(timeout_ms).encode(&mut connect);
    key.send_frame(&connect);
    assert!(key.frame().is_some());
    key
}

fn ping(key: &mut Client) {
    let mut frame = Vec::new();
    RequestHeader { xid: xid::PING, op: OpCode::Ping.number() }.encode(&mut frame);
    key.send_frame(&frame);
}

fn ask_for_60_megabytes(server: &TestServer, key: &mut Client) {
    key.create("/big", &vec![7; 1_000_000]);
    key.send(OpCode::MultiRead, |out| {
        for _ in 0..60 {
            MultiHeader { op: OpCode::GetData.number(), done: false, err: -1 }.encode(out);
            get("/big", false).encode(out);
        }
        MultiHeader { op: -1, done: true, err: -1 }.encode(out);
    });
    await_metric(server, "connection_buffer_bytes", |bytes| bytes > 50 << 20);
}

#[test]
fn silent_client_loses_its_session_although_its_read_waits_for_room() {
    let limits = [("quorate.maxBufferBytes", "2m"), ("quorate.maxReplyBytes", "100m")];
    let ticks = [("tickTime", "50"), ("maxSessionTimeout", "60000")];
    let server = TestServer::start(&[limits, ticks].concat());
    let mut holder = Client::open(server.address);
    ask_for_60_megabytes(&server, &mut holder);
    let mut keys = [0, 600].map(|pipelined| {
        let mut silent = open_for(&server, 300);
        silent.send(OpCode::GetData, |out| get("/big", false).encode(out));
        for _ in 0..pipelined {
            silent.send(OpCode::Exists, |out| get("/missing", false).encode(out));
        }
        silent
    });
    assert!(keys.iter_mut().all(|silent| silent.answer().is_none()));
}

#[test]
fn pings_keep_a_session_alive_while_a_large_reply_is_unread() {
    let server = TestServer::start(&[("tickTime", "100"), ("maxSessionTimeout", "60000")]);
    let mut keys = [3000, 6000].map(|timeout| open_for(&server, timeout));
    let [reader, clock] = &mut keys;
    ask_for_60_megabytes(&server, reader);
    assert_eq!(clock.get("/missing", false), Err(super::NO_NODE));
    // The silent session with the longer timeout marks the time.
    while metric(&server, "global_sessions") == 2 {
        ping(reader);
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(clock.rest(), b"");
    assert_eq!(reader.answer().map(|answer| answer.header.err), Some(0));
    assert_eq!(reader.get("/missing", false), Err(super::NO_NODE));
}

#[test]
fn slow_reader_of_a_huge_reply_gives_way_and_the_waiting_client_gets_its_pings_answered() {
    let limits = [("quorate.maxBufferBytes", "2m"), ("quorate.maxReplyBytes", "100m")];
    let server = TestServer::start(&limits);
    let (mut slow, mut waiting) = (Client::open(server.address), Client::open(server.address));
    ask_for_60_megabytes(&server, &mut slow);
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut part = vec![0; 300_000];
            while !is_done.load(Ordering::Relaxed) && slow.stream.read_exact(&mut part).is_ok() {
                std::thread::sleep(Duration::from_millis(100)); // 3 MB/s, and 3.75 would suffice
            }
        });
        let read = waiting.send(OpCode::GetData, |out| get("/big", false).encode(out));
        ping(&mut waiting);
        let xids = [(); 2].map(|()| waiting.answer().map(|answer| answer.header.xid));
        is_done.store(true, Ordering::Relaxed);
        assert_eq!(xids, [Some(xid::PING), Some(read)]);
    });
    assert_eq!(metric(&server, "client_limit_refusals"), 1);
}

#[test]
fn one_event_for_many_watchers_stays_within_the_sum() {
    let server = TestServer::start(&[("quorate.maxBufferBytes", "4m")]);
    let mut watchers: Vec<_> = (0..20).map(|_| Client::open(server.address)).collect();
    for watcher in &mut watchers {
        watcher.call(OpCode::AddWatch, |out| {
            jute::Writer::new(out).string("/").int(1);
        });
    }
    assert_eq!(Client::open(server.address).create(&format!("/{}", "x".repeat(500_000)), b""), 0);
    await_metric(&server, "client_limit_refusals", |count| count >= 10);
}

#[test]
fn unfinished_large_requests_give_way_to_a_complete_one() {
    let server = TestServer::start(&[("quorate.maxBufferBytes", "4m")]);
    let mut stalled = Client::open(server.address);
    stalled
        .stream
        .write_all(&[&1_000_000_i32.to_be_bytes()[..], &vec![0; 900_000]].concat())
        .unwrap();
    await_metric(&server, "connection_buffer_bytes", |bytes| bytes > 800_000);
    assert_eq!(Client::open(server.address).create("/big", &vec![7; 1_000_000]), 0);
    assert_eq!(stalled.rest(), b"");
}

#[test]
fn large_writes_of_many_clients_wait_for_each_other_and_all_succeed() {
    let limits = [("quorate.maxBufferBytes", "4m"), ("quorate.maxInFlightBytes", "100k")];
    let server = TestServer::start(&limits);
    let write = || {
        let (mut key, data) = (Client::open(server.address), vec![7; 400_000]);
        for _ in 0..4 {
            key.send(OpCode::SetData, |out| set("/", &data).encode(out));
            key.send(OpCode::Exists, |out| get("/", false).encode(out));
        }
        assert!((0..8).all(|_| key.answer().unwrap().header.err == 0));
    };
    std::thread::scope(|scope| (0..12).for_each(|_| _ = scope.spawn(write)));
    await_metric(&server, "in_flight_write_bytes", |bytes| bytes == 0);
}

#[test]
fn paused_reads_are_answered_after_the_client_has_closed_its_side() {
    let server = TestServer::start(&[]);
    let mut key = Client::open(server.address);
    key.send(OpCode::SetData, |out| set("/", &vec![7; 200_000]).encode(out));
    (0..50).for_each(|_| _ = key.send(OpCode::GetData, |out| get("/", false).encode(out)));
    key.stream.shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(std::iter::from_fn(|| key.answer()).count(), 51);
}

#[test]
fn address_that_abandons_sessions_gets_no_new_one_but_can_resume() {
    let server = TestServer::start(&[("quorate.maxAbandonedSessions", "3")]);
    for _ in 0..5 {
        Client::open(server.address).call(OpCode::CloseSession, |_| {});
    }
    let open = || Client::dial(server.address).handshake(0, &[0; 16]);
    let sessions = [(); 3].map(|()| open().unwrap());
    await_metric(&server, "num_alive_connections", |count| count == 1);
    assert!(open().is_none());
    let mut resumed = Client::dial(server.address);
    assert!(resumed.handshake(sessions[0].session_id, &sessions[0].password).is_some());
    assert!(open().is_some());
}

#[test]
fn frame_above_the_limit_counts_as_a_refusal() {
    let server = TestServer::start(&[]);
    let mut key = Client::open(server.address);
    key.stream.write_all(&2_000_000_i32.to_be_bytes()).unwrap();
    assert_eq!(key.rest(), b"");
    assert_eq!(metric(&server, "client_limit_refusals"), 1);
}
