//! Tests how connections start and end: which worker gets a new connection, and what a client still
//! receives when its connection ends.

use super::TestServer;
use super::client::{Client, get, word};
use jute::{Encode, put_buffer};
use std::time::{Duration, Instant};
use wire::{ErrorCode, OpCode};

#[test]
fn no_worker_has_clearly_more_connections_than_another() {
    let server = TestServer::start(&[]);
    let mut keys: Vec<Client> = (0..40).map(|_| Client::open(server.address)).collect();
    let shares = server.server.as_ref().unwrap().connections_per_worker();
    assert_eq!(shares.iter().sum::<usize>(), 40);
    assert!(shares.iter().all(|share| (18..=22).contains(share)), "{shares:?}");
    assert!(keys.iter_mut().all(|key| key.get("/", false).is_ok()));
    drop(keys);
    while server.server.as_ref().unwrap().connections_per_worker().iter().any(|share| *share > 0) {}
}

#[test]
fn last_reply_arrives_despite_unread_requests() {
    let server = TestServer::start(&[]);
    for _ in 0..20 {
        let mut key = Client::open(server.address);
        let close = key.send(OpCode::CloseSession, |_| {});
        key.send(OpCode::GetData, |out| get("/", false).encode(out));
        assert_eq!(key.answer().expect("the reply of the close").header.xid, close);
        assert_eq!(key.rest(), b"");
    }
}

/// A client that has seen its connection close can reconnect immediately, and the old connection is
/// no longer listed.
#[test]
fn closed_connection_no_longer_counts_toward_limits() {
    let server = TestServer::start(&[("maxClientCnxns", "1")]);
    for _ in 0..1000 {
        let mut key = Client::dial(server.address);
        let opened = key.handshake(0, &[0; 16]);
        assert!(opened.is_some(), "the connection before it is still counted");
        assert!(key.get("/", true).is_ok());
        key.send(OpCode::CloseSession, |_| {});
        assert!(!key.rest().is_empty());
        assert_eq!(word(server.address, b"wchp").trim(), "", "its watches are still there");
    }
}

#[test]
fn failed_authentication_is_rejected_after_a_delay() {
    let server = TestServer::start(&[]);
    let mut key = Client::open(server.address);
    let start = Instant::now();
    let refusal = loop {
        key.send(OpCode::Sasl, |out| put_buffer(out, Some(b"a token")));
        let answer = key.answer().expect("a challenge or the refusal");
        if answer.header.err != 0 {
            break answer.header.err;
        }
    };
    assert_eq!(refusal, ErrorCode::AuthFailed.number());
    assert!(start.elapsed() >= Duration::from_millis(100), "{:?}", start.elapsed());
    assert_eq!(key.rest(), b"");
}
