//! Clients that exceed their limits, and the effect on other clients.

use super::TestServer;
use super::client::{Client, create, get, word};
use jute::Encode;
use std::io::{Read, Write};
use std::process::Stdio;
use wire::{OpCode, RequestHeader};

#[test]
fn connections_per_address_are_limited() {
    let server = TestServer::start(&[("maxClientCnxns", "2")]);
    let mut first = Client::open(server.address);
    let second = Client::open(server.address);
    assert_eq!(Client::dial(server.address).rest(), b"");
    assert!(first.get("/", false).is_ok());
    drop(second);
    // The connection stops counting toward the limit as soon as the server has seen it close.
    while Client::dial(server.address).handshake(0, &[0; 16]).is_none() {}
}

#[test]
fn total_connections_are_limited() {
    let server = TestServer::start(&[("maxCnxns", "1")]);
    let mut first = Client::open(server.address);
    assert_eq!(Client::dial(server.address).rest(), b"");
    assert!(first.get("/", false).is_ok());
}

#[test]
fn a_connection_without_a_session_is_closed_after_a_while() {
    let server = TestServer::start(&[("nio.sessionlessCnxnTimeout", "100")]);
    let mut silent = Client::dial(server.address);
    assert_eq!(silent.rest(), b"");
}

#[test]
fn partial_frame_does_not_block_other_clients() {
    let server = TestServer::start(&[]);
    let mut slow = Client::open(server.address);
    let mut frame = Vec::new();
    RequestHeader { xid: 77, op: OpCode::GetData.number() }.encode(&mut frame);
    get("/", false).encode(&mut frame);
    let length = i32::try_from(frame.len()).unwrap().to_be_bytes();
    slow.stream.write_all(&[&length[..], &frame[..7]].concat()).unwrap();
    assert!(Client::open(server.address).get("/", false).is_ok());
    slow.stream.write_all(&frame[7..]).unwrap();
    assert_eq!(slow.answer().unwrap().header.xid, 77);
}

#[test]
fn invalid_frame_length_closes_only_that_connection() {
    let server = TestServer::start(&[]);
    let mut good = Client::open(server.address);
    for length in [-1, 0, i32::MAX, 0x10_0000] {
        let mut bad = Client::open(server.address);
        bad.stream.write_all(&length.to_be_bytes()).unwrap();
        assert_eq!(bad.rest(), b"", "{length}");
        let mut fresh = Client::dial(server.address);
        fresh.stream.write_all(&length.to_be_bytes()).unwrap();
        assert_eq!(fresh.rest(), b"", "{length}");
    }
    assert!(good.get("/", false).is_ok());
}

#[test]
fn malformed_requests_do_not_affect_other_clients() {
    let server = TestServer::start(&[]);
    let mut good = Client::open(server.address);
    for op in OpCode::ALL {
        for filler in [0x00, 0x01, 0x7f, 0xff] {
            let mut bad = Client::open(server.address);
            bad.send(*op, |out| out.extend([filler; 64]));
            bad.stream.shutdown(std::net::Shutdown::Write).unwrap();
            bad.rest();
        }
    }
    // Nested multis, as deep as a frame allows.
    let mut deep = Client::open(server.address);
    deep.send(OpCode::Multi, |out| {
        for _ in 0..50_000 {
            wire::MultiHeader { op: OpCode::Multi.number(), done: false, err: -1 }.encode(out);
        }
    });
    deep.stream.shutdown(std::net::Shutdown::Write).unwrap();
    deep.rest();
    assert_eq!(good.create("/still", b"here"), 0);
}

#[test]
fn stalled_reader_blocks_no_other_client_and_uses_little_memory() {
    const READS: usize = 200;
    if !is_alone_in_process() {
        return run_alone();
    }
    let server = TestServer::start(&[]);
    let mut slow = Client::open(server.address);
    let data = vec![9; 900_000];
    slow.create("/big", &data);
    let before = resident();
    for _ in 0..READS {
        slow.send(OpCode::GetData, |out| get("/big", false).encode(out));
    }
    let mut other = Client::open(server.address);
    for node in 0..100 {
        assert_eq!(other.create(&format!("/o{node}"), b""), 0);
    }
    // 180 MB of replies are waiting to be read.
    let grown = resident().saturating_sub(before);
    assert!(grown < 32 << 20, "{grown} bytes");
    assert!(word(server.address, b"cons").contains("/127.0.0.1:"));
    for read in 0..READS {
        let answer = slow.answer().unwrap();
        assert_eq!((answer.header.err, answer.body.len()), (0, 4 + data.len() + 68), "{read}");
    }
}

#[test]
fn tight_limits_on_requests_slow_clients_down_and_lose_nothing() {
    let server = TestServer::start(&[
        ("globalOutstandingLimit", "1"),
        ("request_throttle_max_requests", "2"),
        ("request_throttle_stall_time", "1"),
    ]);
    let mut keys: Vec<Client> = (0..4).map(|_| Client::open(server.address)).collect();
    for (number, key) in keys.iter_mut().enumerate() {
        for node in 0..300 {
            let path = format!("/c{number}-{node}");
            key.send(OpCode::Create, |out| create(&path, b"").encode(out));
        }
    }
    for key in &mut keys {
        for _ in 0..300 {
            assert_eq!(key.answer().unwrap().header.err, 0);
        }
    }
}

#[test]
fn large_requests_have_a_common_limit() {
    let server =
        TestServer::start(&[("largeRequestThreshold", "1000"), ("largeRequestMaxBytes", "5000")]);
    let mut key = Client::open(server.address);
    for node in 0..20 {
        assert_eq!(key.create(&format!("/l{node}"), &[1; 3000]), 0);
    }
    key.send(OpCode::Create, |out| create("/too-large", &[1; 6000]).encode(out));
    assert_eq!(key.rest(), b"");
    assert!(word(server.address, b"mntr").contains("zk_large_requests_rejected\t1\n"));
}

#[test]
fn connect_requests_beyond_the_bucket_are_closed() {
    let server = TestServer::start(&[
        ("connection_throttle_tokens", "1"),
        ("connection_throttle_fill_time", "100000"),
    ]);
    let _first = Client::open(server.address);
    assert_eq!(Client::dial(server.address).handshake(0, &[0; 16]).map(|r| r.session_id), None);
    assert!(word(server.address, b"mntr").contains("zk_connection_drop_count\t1\n"));
}

fn is_alone_in_process() -> bool {
    std::env::args().any(|argument| argument == "--exact")
}

/// Runs the current test in its own process, where no other tests allocate memory.
fn run_alone() {
    let thread = std::thread::current();
    let mut command = std::process::Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", thread.name().unwrap()]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let spawning = super::SPAWNING.lock();
    let mut child = command.spawn().unwrap();
    // Once the child prints something, it has already closed its copies of our descriptors.
    child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    drop(spawning);
    let output = child.wait_with_output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    assert!(output.status.success() && text.contains(" 1 passed;"), "{text}");
}

/// The resident memory of the process, in bytes.
fn resident() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches("kB").trim().parse::<usize>().unwrap() * 1024
}
