//! Tests the report of the heaviest clients, ending a session, and rate limits.

use super::TestServer;
use super::client::{Client, create, get, put_multi_of_sets};
use crate::{AdminCaller, ServerHandle};
use base::SessionId;
use jute::{Encode, put_buffer, put_int};
use member_status::{ServerDataSource, TopSortColumn, TopUsageReport, TopUsageRow};
use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU32;
use std::time::{Duration, Instant};
use wire::{CreateRequest, DeleteRequest, OpCode};

const OPERATOR: AdminCaller<'_> = AdminCaller {
    address: IpAddr::V4(Ipv4Addr::LOCALHOST),
    scheme: "ip",
    credentials: None,
    subject: None,
};

fn handle(server: &TestServer) -> ServerHandle {
    server.server.as_ref().unwrap().handle()
}

fn limit(server: &TestServer, client: &str, rate: u32) {
    handle(server)
        .set_rate_limit(&client.parse().unwrap(), NonZeroU32::new(rate), OPERATOR)
        .unwrap();
}

/// A new report. Those of the last second are reused, so this advances the clock.
fn report(server: &TestServer) -> TopUsageReport {
    server.server.as_ref().unwrap().skip_time(Duration::from_secs(1));
    handle(server).server_view().unwrap().top_usage()
}

fn row<'a>(rows: &'a [TopUsageRow], name: &str) -> &'a TopUsageRow {
    rows.iter().find(|row| row.name == name).unwrap_or_else(|| panic!("no {name} in {rows:?}"))
}

impl Client {
    fn send_digest(&mut self, credentials: &str) {
        self.send(OpCode::Auth, |out| {
            put_int(out, 0);
            put_buffer(out, Some(b"digest"));
            put_buffer(out, Some(credentials.as_bytes()));
        });
    }

    fn send_reads(&mut self, count: usize) {
        for _ in 0..count {
            self.send(OpCode::GetData, |out| get("/", false).encode(out));
        }
    }

    fn expect_replies(&mut self, count: usize) {
        (0..count).for_each(|_| assert_eq!(self.answer().unwrap().header.err, 0));
    }

    fn create_member(&mut self, path: &str, data: &[u8]) {
        let request = CreateRequest { flags: 1, ..create(path, data) };
        assert_eq!(self.call(OpCode::Create, |out| request.encode(out)).header.err, 0);
    }
}

#[test]
fn a_report_attributes_watches_and_znodes_and_shows_no_credentials() {
    let server = TestServer::start(&[]);
    let mut key = Client::dial(server.address);
    let session = SessionId(key.handshake(0, &[0; 16]).unwrap().session_id);
    key.send_digest("app:secret");
    key.send_digest("secret");
    for path in ["/a", "/ab", "/a/b"] {
        key.create(path, &[0; 1_000]);
    }
    key.create_member("/a/b/c", &[0; 100]);
    key.get("/a/b", true).unwrap();
    key.get("/ab", true).unwrap();
    let mut top = report(&server);
    while top.is_scanning {
        key.get("/", false).unwrap();
        top = report(&server);
    }
    let held = |row: &TopUsageRow| (row.watches, row.ephemerals, row.stored_bytes);
    assert_eq!(held(row(&top.sessions, &session.to_string())), (2, 1, 106));
    assert_eq!(held(row(&top.addresses, "127.0.0.1")), (2, 1, 106));
    assert_eq!(held(row(&top.identities, "digest:app")), (2, 1, 106));
    assert_eq!(held(row(&top.paths, "/a")), (1, 1, 1_002 + 1_004 + 106));
    assert_eq!(held(row(&top.paths, "/ab")), (1, 0, 1_003));
    assert!(!format!("{top:?}").contains("secret"));
}

#[test]
fn a_report_counts_the_requests_of_clients_that_have_left() {
    let server = TestServer::start(&[]);
    Client::open(server.address).create("/hot", &[0; 1_000]);
    report(&server);
    for _ in 0..10 {
        let mut key = Client::open(server.address);
        key.send_digest("batch:secret");
        key.get("/hot", false).unwrap();
        key.call(OpCode::CloseSession, |_| {});
        key.rest();
    }
    let top = report(&server);
    let rate = |count: u64| (count * 1_000).div_ceil(top.interval_ms);
    assert_eq!(row(&top.identities, "digest:batch").requests, rate(40));
    assert!(row(&top.addresses, "127.0.0.1").bytes > rate(10_000));
    assert_eq!(row(&top.paths, "/hot").requests, rate(10));
    assert!(row(&top.paths, "/hot").bytes > rate(10_000));
}

fn open_with_id(server: &TestServer) -> (Client, String) {
    let mut client = Client::dial(server.address);
    let session = SessionId(client.handshake(0, &[0; 16]).unwrap().session_id);
    (client, session.to_string())
}

fn ranked(mut top: TopUsageReport, by: TopSortColumn) -> TopUsageReport {
    top.omit_ancestors(by);
    top.sort_by_column(by);
    top
}

#[test]
fn one_large_multi_is_more_work_than_many_reads() {
    let server = TestServer::start(&[]);
    let ((mut culprit, session), mut reader) =
        (open_with_id(&server), Client::open(server.address));
    culprit.create("/hot", b"");
    report(&server);
    reader.send_reads(500);
    reader.expect_replies(500);
    culprit.call(OpCode::Multi, |out| put_multi_of_sets(&["/hot"; 3_000], out));
    let top = ranked(report(&server), TopSortColumn::Work);
    assert_eq!([&top.sessions[0].name, &top.writers[0].name], [&session; 2]);
    assert_eq!([top.paths[0].subtree(), top.writers[0].subtree()], ["/hot"; 2]);
    assert!(top.sessions[0].requests < top.sessions[1].requests);
}

#[test]
fn growth_finds_the_client_that_creates_persistent_znodes() {
    let server = TestServer::start(&[]);
    let ((mut culprit, session), mut busy) = (open_with_id(&server), Client::open(server.address));
    busy.create_member("/member", &[0; 5_000]);
    culprit.create("/jobs", b"");
    culprit.send_digest("batch:secret");
    while report(&server).is_scanning {
        culprit.get("/", false).unwrap();
        busy.get("/", false).unwrap();
    }
    for number in 0..10 {
        culprit.create(&format!("/jobs/{number}"), &[0; 93]);
        busy.create("/lock", &[0; 5_000]);
        busy.call(OpCode::Delete, |out| {
            DeleteRequest { path: "/lock".into(), version: -1 }.encode(out)
        });
        busy.call(OpCode::Create, |out| create("/member", &[0; 5_000]).encode(out));
    }
    culprit.call(OpCode::CloseSession, |_| {});
    culprit.rest();
    let top = report(&server);
    let growth = (1_000 * 1_000_u64).div_ceil(top.interval_ms).cast_signed();
    for (rows, name) in [(&top.identities, "digest:batch"), (&top.paths, "/")] {
        assert_eq!(row(rows, name).growth, growth);
    }
    assert!(top.paths.iter().all(|row| !row.name.starts_with("/jobs/")), "{top:?}");
    for by in [TopSortColumn::Growth, TopSortColumn::Stored] {
        let TopUsageReport { sessions, writers, .. } = ranked(top.clone(), by);
        assert_eq!(
            (&sessions[0].name, sessions[0].growth, sessions[1].growth),
            (&session, growth, 0)
        );
        assert_eq!((&writers[0].name, writers[0].subtree()), (&session, "/jobs"));
        assert!(writers[0].address.is_some());
    }
}

#[test]
fn each_watch_counts_once_toward_its_path() {
    let server = TestServer::start(&[]);
    let mut client = Client::open(server.address);
    for number in 0..3_000 {
        let path = format!("/w/{}/{number}", number % 3);
        client.call(OpCode::Exists, |out| get(&path, true).encode(out));
    }
    let mut top = report(&server);
    while top.is_scanning {
        client.get("/", false).unwrap();
        top = report(&server);
    }
    for row in top.paths.iter().filter(|row| row.name.starts_with("/w")) {
        assert_eq!(row.watches, [3_000, 1_000, 1][row.name.matches('/').count() - 1], "{row:?}");
    }
    assert_eq!(row(&top.paths, "/w/2").watches, 1_000);
}

#[test]
fn an_operator_ends_a_session() {
    let server = TestServer::start(&[]);
    let mut key = Client::dial(server.address);
    let opened = key.handshake(0, &[0; 16]).unwrap();
    key.create_member("/member", b"");
    let end = |id| handle(&server).end_session(SessionId(id), OPERATOR).unwrap();
    assert_eq!([opened.session_id, opened.session_id, 0].map(end), [true, false, false]);
    assert_eq!(Client::open(server.address).get("/member", false), Err(super::NO_NODE));
    assert!(key.answer().is_none());
    let resumed = Client::dial(server.address).handshake(opened.session_id, &opened.password);
    assert_eq!(resumed.unwrap().timeout_ms, 0);
}

#[test]
fn the_connections_of_an_identity_share_its_rate_limit() {
    let server = TestServer::start(&[]);
    limit(&server, "digest:app", 50);
    let mut other = Client::open(server.address);
    other.send_reads(100);
    other.expect_replies(100);
    assert_eq!(handle(&server).rate_limits()[0].delayed, 0);
    let started = Instant::now();
    let mut keys = [(); 3].map(|()| Client::open(server.address));
    for key in &mut keys {
        key.send_digest("app:secret");
        key.send_reads(12);
    }
    keys.iter_mut().for_each(|key| key.expect_replies(13));
    // The last of 36 slots is 700 ms after the first, and may be used 100 ms early.
    assert!(started.elapsed() >= Duration::from_millis(600));
}

#[test]
fn a_rate_limit_does_not_end_the_sessions_of_a_client_with_a_backlog() {
    let server = TestServer::start(&[("tickTime", "100")]); // sessions expire after 2 s
    let mut keys = [(); 5].map(|()| Client::open(server.address));
    limit(&server, "127.0.0.1", 1);
    keys.iter_mut().for_each(|key| key.send_reads(1_000));
    keys.iter_mut().for_each(|key| key.expect_replies(6));
    limit(&server, "127.0.0.1", 0);
    keys.iter_mut().for_each(|key| key.expect_replies(994));
    assert!(handle(&server).rate_limits().is_empty());
}
