//! Directed tests: one behaviour at a time, against scripted responses.

use super::{Input, LinkId, Output, RequestId, Session, State};
use crate::{
    ANY_VERSION, Config, ConnectString, Error, EventKind, Host, LINEARIZABLE_READS, MultiWriteOp,
    OpResult, READS_SCHEME, Reply, Request, WatcherId, ZnodeMode,
};
use base::{Machine, Time};
use bytes::Bytes;
use jute::{Decode, Encode, Reader, put_int, put_string};
use std::time::Duration;
use wire::{
    Acl, AddWatchMode, ConnectRequest, ConnectResponse, ErrorCode, EventType, MULTI_END,
    MultiHeader, OpCode, ReplyHeader, RequestHeader, SetWatchesRequest, Stat, WatcherType,
    encode_event, xid,
};

mod logins;

const T: u64 = 6000;

/// A session, its clock, and its latest outputs.
struct SessionFixture {
    session: Session,
    now: Time,
    out: Vec<Output>,
}

/// A frame that the session sent.
struct SentFrame {
    xid: i32,
    op: OpCode,
    body: Vec<u8>,
}

impl SessionFixture {
    fn new(servers: &str) -> SessionFixture {
        SessionFixture::with(servers, |_| ())
    }

    fn connected(servers: &str) -> (SessionFixture, LinkId) {
        let mut fixture = SessionFixture::new(servers);
        let link = fixture.connect();
        (fixture, link)
    }

    fn with(servers: &str, change: impl FnOnce(&mut Config)) -> SessionFixture {
        let mut config = Config::new(servers.parse::<ConnectString>().unwrap());
        config.session_timeout = Duration::from_millis(T);
        change(&mut config);
        SessionFixture {
            session: Session::new(config, Time::ZERO),
            now: Time::ZERO,
            out: Vec::new(),
        }
    }

    fn give(&mut self, input: Input) -> &mut SessionFixture {
        self.session.handle(self.now, input, &mut self.out);
        self
    }

    /// Lets time pass up to the next deadline, which must be within `ms`.
    fn wait(&mut self, ms: u64) -> &mut SessionFixture {
        let at = self.session.deadline().unwrap();
        assert!(at <= self.now + Duration::from_millis(ms), "{at:?} is too late");
        self.now = self.now.max(at);
        self.give(Input::TimerExpired)
    }

    fn take(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    /// Takes the outputs, and returns those that `select` maps to a value.
    fn take_some<T>(&mut self, select: impl Fn(Output) -> Option<T>) -> Vec<T> {
        self.take().into_iter().filter_map(select).collect()
    }

    /// The single dial that the session requested.
    fn dialed(&mut self) -> (LinkId, Host) {
        let mut dials = self.take_some(|output| {
            let Output::Dial { link, host } = output else { return None };
            Some((link, host))
        });
        assert_eq!(dials.len(), 1);
        dials.remove(0)
    }

    /// Waits up to `ms` for the next dial, and opens the connection.
    fn open(&mut self, ms: u64) -> (LinkId, Host) {
        let (link, host) = self.wait(ms).dialed();
        self.give(Input::Connected { link });
        (link, host)
    }

    fn sent(&mut self) -> Vec<SentFrame> {
        let bytes = self.take_some(|output| {
            let Output::Send { bytes, .. } = output else { return None };
            Some(bytes)
        });
        let bytes = bytes.concat();
        let mut r = Reader::new(&bytes);
        let mut frames = Vec::new();
        while !r.is_empty() {
            let mut frame = Reader::new(r.buffer().unwrap().unwrap());
            let header = RequestHeader::decode(&mut frame).unwrap();
            frames.push(SentFrame {
                xid: header.xid,
                op: OpCode::from_number(header.op).unwrap(),
                body: frame.rest().to_vec(),
            });
        }
        frames
    }

    fn ops(&mut self) -> Vec<OpCode> {
        self.sent().iter().map(|sent| sent.op).collect()
    }

    fn answer(&mut self, link: LinkId, response: &ConnectResponse) {
        let mut frame = Vec::new();
        response.encode(&mut frame);
        self.give(Input::Received { link, frame: frame.into() });
    }

    /// Dials and completes the handshake. Later outputs stay in `out`.
    fn connect(&mut self) -> LinkId {
        let (link, _) = self.open(2000);
        self.take();
        self.answer(link, &welcome());
        link
    }

    fn reply(&mut self, link: LinkId, xid: i32, zxid: i64, err: i32, body: &[u8]) {
        let mut frame = Vec::new();
        ReplyHeader { xid, zxid, err }.encode(&mut frame);
        frame.extend_from_slice(body);
        self.give(Input::Received { link, frame: frame.into() });
    }

    fn event(&mut self, link: LinkId, zxid: i64, event: EventType, path: &str) {
        let mut frame = Vec::new();
        encode_event(&mut frame, zxid, event, path);
        self.give(Input::Received { link, frame: frame.into() });
    }

    fn submit(&mut self, ctx: u64, request: Request) {
        self.give(Input::Submitted { ctx: RequestId(ctx), request, deadline: None });
    }

    fn completed(&mut self) -> Vec<(u64, Result<Reply, Error>)> {
        self.take_some(|output| {
            let Output::Completed { ctx: request_id, outcome } = output else { return None };
            Some((request_id.0, outcome))
        })
    }

    fn events(&mut self) -> Vec<(u64, EventKind, String)> {
        self.take_some(|output| {
            let Output::Event { watcher, event } = output else { return None };
            Some((watcher.0, event.kind, event.path))
        })
    }
}

fn welcome() -> ConnectResponse {
    ConnectResponse {
        timeout_ms: T as i32,
        session_id: 77,
        password: [7; 16],
        read_only: Some(false),
    }
}

fn get(path: &str, watch: Option<u64>) -> Request {
    Request::GetData { path: path.to_owned(), watch: watch.map(WatcherId) }
}

fn exists(path: &str, watch: u64) -> Request {
    Request::Exists { path: path.to_owned(), watch: Some(WatcherId(watch)) }
}

fn set(path: &str) -> Request {
    Request::Write(MultiWriteOp::SetData {
        path: path.to_owned(),
        data: None,
        version: ANY_VERSION,
    })
}

fn lasting(path: &str, watcher: u64) -> Request {
    let mode = AddWatchMode::Persistent;
    Request::AddWatch { path: path.to_owned(), mode, watcher: WatcherId(watcher) }
}

fn stat_bytes() -> Vec<u8> {
    let mut bytes = Vec::new();
    Stat::default().encode(&mut bytes);
    bytes
}

fn data_bytes(data: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    jute::put_buffer(&mut bytes, Some(data));
    Stat::default().encode(&mut bytes);
    bytes
}

#[test]
fn a_session_is_resumed_with_its_id_password_and_zxid() {
    let mut fixture = SessionFixture::new("a,b");
    let (link, _) = fixture.open(0);
    let Output::Send { bytes, .. } = &fixture.take()[0] else { panic!("no handshake") };
    let request = ConnectRequest::decode(&mut Reader::new(&bytes[4..])).unwrap();
    assert_eq!((request.session_id, request.last_zxid_seen, request.timeout_ms), (0, 0, T as i32));
    fixture.answer(link, &welcome());
    assert_eq!(fixture.take(), [Output::State(State::Connected)]);
    fixture.submit(1, get("/a", None));
    fixture.take();
    fixture.reply(link, 1, 0x50, 0, &data_bytes(b"x"));
    let data = Some(Bytes::from_static(b"x"));
    assert_eq!(fixture.completed(), [(1, Ok(Reply::Data(data, Stat::default())))]);

    fixture.give(Input::Disconnected { link });
    assert_eq!(fixture.take(), [Output::State(State::Suspended)]);
    fixture.open(2000);
    let Output::Send { bytes, .. } = &fixture.take()[0] else { panic!("no handshake") };
    let request = ConnectRequest::decode(&mut Reader::new(&bytes[4..])).unwrap();
    assert_eq!((request.session_id, request.last_zxid_seen), (77, 0x50));
    assert_eq!(request.password, [7; 16]);
}

#[test]
fn nothing_is_sent_before_the_handshake_is_answered_and_a_refusal_fails_all() {
    let mut fixture = SessionFixture::new("a");
    fixture.submit(1, set("/a"));
    let (link, _) = fixture.open(0);
    assert_eq!(fixture.take().len(), 1);
    fixture.answer(link, &ConnectResponse::refused(Some(false)));
    let out = fixture.take();
    let failed = Output::Completed { ctx: RequestId(1), outcome: Err(Error::SessionExpired) };
    assert_eq!(out, [Output::Hangup { link }, failed, Output::State(State::Expired)]);
    fixture.submit(2, get("/a", None));
    assert_eq!(fixture.completed(), [(2, Err(Error::SessionExpired))]);
    assert_eq!(fixture.session.deadline(), None);
}

#[test]
fn connection_loss_leaves_writes_unknown_and_retries_reads_first() {
    let (mut fixture, link) = SessionFixture::connected("a");
    fixture.submit(1, get("/1", None));
    fixture.submit(2, set("/2"));
    fixture.submit(3, get("/3", None));
    assert_eq!(fixture.sent().iter().map(|s| s.xid).collect::<Vec<_>>(), [1, 2, 3]);
    fixture.give(Input::Disconnected { link });
    assert_eq!(fixture.completed(), [(2, Err(Error::Unknown))]);
    fixture.submit(4, set("/4"));
    let link = fixture.connect();
    let sent = fixture.sent();
    let ops: Vec<_> = sent.iter().map(|s| s.op).collect();
    assert_eq!(ops, [OpCode::GetData, OpCode::GetData, OpCode::SetData]);
    fixture.reply(link, sent[0].xid, 1, 0, &data_bytes(b"1"));
    fixture.reply(link, sent[1].xid, 1, ErrorCode::NoNode.number(), &[]);
    fixture.reply(link, sent[2].xid, 2, 0, &stat_bytes());
    let outcomes = fixture.completed();
    assert_eq!(outcomes.iter().map(|o| o.0).collect::<Vec<_>>(), [1, 3, 4]);
    assert_eq!(outcomes[1].1, Err(Error::Refused(ErrorCode::NoNode)));
}

#[test]
fn read_retries_are_limited() {
    let mut fixture = SessionFixture::with("a", |config| config.read_attempts = 2);
    let link = fixture.connect();
    fixture.submit(1, get("/1", None));
    fixture.give(Input::Disconnected { link });
    assert_eq!(fixture.completed(), []);
    let link = fixture.connect();
    fixture.give(Input::Disconnected { link });
    assert_eq!(fixture.completed(), [(1, Err(Error::ConnectionLost))]);
}

#[test]
fn an_unexpected_xid_closes_the_connection() {
    let (mut fixture, link) = SessionFixture::connected("a");
    fixture.submit(1, set("/1"));
    fixture.take();
    fixture.reply(link, 9, 1, 0, &stat_bytes());
    let out = fixture.take();
    assert_eq!(out[0], Output::Hangup { link });
    assert_eq!(out[1], Output::Completed { ctx: RequestId(1), outcome: Err(Error::Unknown) });
    // Frames on the old connection are ignored.
    fixture.reply(link, 1, 1, 0, &stat_bytes());
    assert_eq!(fixture.take(), []);
}

#[test]
fn an_answer_that_cannot_be_read_fails_its_request_and_the_link() {
    let (mut fixture, link) = SessionFixture::connected("a");
    fixture.submit(1, get("/1", None));
    fixture.take();
    fixture.reply(link, 1, 1, 0, &[0, 0]);
    let out = fixture.take();
    assert_eq!(out[0], Output::Completed { ctx: RequestId(1), outcome: Err(Error::BadReply) });
    assert_eq!(out[1], Output::Hangup { link });
}

#[test]
fn xids_wrap_to_one_and_skip_reserved_values() {
    let mut fixture = SessionFixture::new("a");
    fixture.session.next_xid = i32::MAX;
    let link = fixture.connect();
    fixture.submit(1, set("/1"));
    fixture.submit(2, set("/2"));
    assert_eq!(fixture.sent().iter().map(|s| s.xid).collect::<Vec<_>>(), [i32::MAX, 1]);
    fixture.reply(link, i32::MAX, 1, 0, &stat_bytes());
    fixture.reply(link, 1, 2, 0, &stat_bytes());
    assert_eq!(fixture.completed().len(), 2);
}

#[test]
fn an_idle_client_pings_and_disconnects_from_a_silent_server() {
    let (mut fixture, link) = SessionFixture::connected("a");
    fixture.take();
    fixture.wait(2000);
    assert_eq!(fixture.now, Time::from_millis(2000));
    let sent = fixture.sent();
    assert_eq!((sent[0].xid, sent[0].op), (xid::PING, OpCode::Ping));
    fixture.reply(link, xid::PING, 0, 0, &[]);
    fixture.wait(2000);
    fixture.wait(2000);
    assert_eq!(fixture.now, Time::from_millis(6000));
    // The last response arrived at 2 s, two thirds of the timeout ago.
    assert!(fixture.take().contains(&Output::Hangup { link }));
}

#[test]
fn hosts_share_the_time_to_connect_and_are_tried_in_turn() {
    let mut fixture = SessionFixture::new("a,b,c");
    fixture.wait(0);
    let (first, host) = fixture.dialed();
    fixture.wait(T / 3);
    assert_eq!(fixture.now, Time::from_millis(T / 3));
    assert_eq!(fixture.out[0], Output::Hangup { link: first });
    let (second, other) = fixture.dialed();
    assert_ne!(host, other);
    // The session has abandoned the first connection attempt, and ignores its result.
    fixture.give(Input::Connected { link: first });
    assert_eq!(fixture.take(), []);
    fixture.give(Input::ConnectFailed { link: second });
    fixture.wait(0);
    let (third, _) = fixture.dialed();
    fixture.give(Input::ConnectFailed { link: third });
    assert!(fixture.session.deadline().unwrap() > fixture.now, "a round is followed by a wait");
}

/// Loses a stable connection that took `dial_ms` to open, and begins the next dial.
fn redialing_after(dial_ms: u64) -> (SessionFixture, LinkId) {
    let mut fixture = SessionFixture::new("a,b");
    let (link, _) = fixture.wait(0).dialed();
    fixture.now += Duration::from_millis(dial_ms);
    fixture.give(Input::Connected { link });
    fixture.answer(link, &welcome());
    fixture.now += Duration::from_secs(1);
    fixture.give(Input::Disconnected { link }).take();
    let (link, _) = fixture.wait(0).dialed();
    (fixture, link)
}

fn ms_until_deadline(fixture: &SessionFixture) -> u128 {
    fixture.session.deadline().unwrap().since(fixture.now).as_millis()
}

#[test]
fn a_reconnecting_client_soon_gives_up_a_vanished_host_and_then_grows_patient() {
    let (mut fixture, vanished) = redialing_after(5);
    assert!(fixture.wait(1000).take().contains(&Output::Hangup { link: vanished }));
    assert_eq!(ms_until_deadline(&fixture), 2000);
}

#[test]
fn a_slow_network_and_a_slow_server_keep_their_time_to_connect() {
    assert_eq!(ms_until_deadline(&redialing_after(600).0), 2400);
    let (mut fixture, link) = redialing_after(5);
    fixture.give(Input::Connected { link });
    assert_eq!(ms_until_deadline(&fixture), u128::from(T / 2));
}

#[test]
fn watches_are_restored_before_queued_requests_and_report_missed_changes() {
    let (mut fixture, link) = SessionFixture::connected("a/app");
    fixture.submit(1, get("/d", Some(1)));
    fixture.submit(2, exists("/e", 2));
    let children =
        |path: &str, w| Request::Children { path: path.into(), watch: Some(WatcherId(w)) };
    fixture.submit(3, children("/", 3));
    fixture.submit(4, lasting("/p", 4));
    fixture.take();
    fixture.reply(link, 1, 10, 0, &data_bytes(b""));
    fixture.reply(link, 2, 11, ErrorCode::NoNode.number(), &[]);
    fixture.reply(link, 3, 12, 0, &[0; 4]);
    fixture.reply(link, 4, 12, 0, &[0; 4]);
    assert_eq!(fixture.completed().len(), 4);
    fixture.give(Input::Disconnected { link });
    fixture.submit(5, set("/x"));
    let link = fixture.connect();
    let sent = fixture.sent();
    assert_eq!((sent[0].xid, sent[0].op), (xid::SET_WATCHES, OpCode::SetWatches2));
    assert_eq!(sent[1].op, OpCode::SetData);
    let again = SetWatchesRequest::decode2(&mut Reader::new(&sent[0].body)).unwrap();
    let list = |s: wire::EncodedStringList<'_>| s.iter().collect::<Vec<_>>().join(" ");
    assert_eq!(again.relative_zxid, 12);
    assert_eq!(list(again.data), "/app/d");
    assert_eq!(list(again.exist), "/app/e");
    assert_eq!(list(again.child), "/app");
    assert_eq!(list(again.persistent), "/app/p");
    fixture.event(link, -1, EventType::NodeChildrenChanged, "/app");
    fixture.event(link, -1, EventType::NodeCreated, "/app/e");
    fixture.reply(link, xid::SET_WATCHES, 20, 0, &[]);
    assert_eq!(
        fixture.events(),
        [
            (3, EventKind::ChildrenChanged, "/".to_owned()),
            (2, EventKind::Created, "/e".to_owned()),
            (4, EventKind::Resumed, "/p".to_owned()),
        ]
    );
}

#[test]
fn watches_are_restored_from_a_zxid_that_misses_no_event() {
    let (mut fixture, link) = SessionFixture::connected("a");
    fixture.submit(1, get("/a", Some(1)));
    fixture.submit(2, get("/b", Some(2)));
    fixture.take();
    fixture.reply(link, 1, 10, 0, &data_bytes(b""));
    fixture.reply(link, 2, 10, 0, &data_bytes(b""));
    // A multi at zxid 15 changed both znodes, and the connection is lost between its two events.
    fixture.event(link, 15, EventType::NodeDataChanged, "/a");
    fixture.give(Input::Disconnected { link });
    let link = fixture.connect();
    let zxid = |sent: &SentFrame| i64::from_be_bytes(*sent.body.first_chunk().unwrap());
    assert_eq!(zxid(&fixture.sent()[0]), 14);
    // Until the watches are re-registered, an event does not prove that earlier events have
    // arrived.
    fixture.event(link, 25, EventType::NodeCreated, "/c");
    fixture.give(Input::Disconnected { link });
    let link = fixture.connect();
    assert_eq!(zxid(&fixture.sent()[0]), 14);
    fixture.reply(link, xid::SET_WATCHES, 30, 0, &[]);
    fixture.give(Input::Disconnected { link });
    fixture.connect();
    assert_eq!(zxid(&fixture.sent()[0]), 30);
}

#[test]
fn a_shared_server_watch_is_removed_with_its_last_watcher() {
    let (mut fixture, link) = SessionFixture::connected("a");
    for (ctx, watcher) in [(1, 1), (2, 2), (3, 3)] {
        fixture.submit(ctx, get("/a", Some(watcher)));
    }
    fixture.take();
    for xid in 1..=3 {
        fixture.reply(link, xid, 10, 0, &data_bytes(b""));
    }
    fixture.take();
    fixture.submit(4, Request::RemoveWatcher(WatcherId(1)));
    assert_eq!(fixture.sent()[0].op, OpCode::CheckWatches);
    fixture.reply(link, 4, 10, 0, &[]);
    assert_eq!(fixture.events(), [(1, EventKind::Removed, "/a".to_owned())]);
    fixture.give(Input::Unwatched { watcher: WatcherId(2) });
    assert_eq!(fixture.sent().len(), 0);
    fixture.give(Input::Unwatched { watcher: WatcherId(3) });
    assert_eq!(fixture.sent()[0].op, OpCode::RemoveWatches);
    fixture.reply(link, 5, 10, 0, &[]);
    fixture.submit(6, Request::RemoveWatcher(WatcherId(3)));
    assert_eq!(fixture.completed(), [(6, Err(Error::Refused(ErrorCode::NoWatcher)))]);
}

#[test]
fn a_watch_that_a_request_is_about_to_share_is_not_taken_off() {
    let (mut fixture, link) = SessionFixture::connected("a");
    fixture.submit(1, get("/a", Some(1)));
    fixture.take();
    fixture.reply(link, 1, 10, 0, &data_bytes(b""));
    fixture.submit(2, get("/a", Some(2)));
    fixture.take();
    fixture.give(Input::Unwatched { watcher: WatcherId(1) });
    assert_eq!(fixture.sent().len(), 0);
    // The second request fails, so no watcher remains, and the server's event is dropped.
    fixture.reply(link, 2, 10, ErrorCode::NoAuth.number(), &[]);
    fixture.take();
    fixture.event(link, 11, EventType::NodeDataChanged, "/a");
    assert_eq!(fixture.take(), []);
}

#[test]
fn a_removal_keeps_its_type_only_if_the_path_is_watched_otherwise() {
    let (mut fixture, link) = SessionFixture::connected("a");
    fixture.submit(1, get("/a", Some(1)));
    fixture.submit(2, lasting("/a", 2));
    fixture.take();
    fixture.reply(link, 1, 10, 0, &data_bytes(b""));
    fixture.reply(link, 2, 10, 0, &[0; 4]);
    fixture.take();
    let remove = |which| Request::RemoveWatches { path: "/a".into(), which };
    let wire_type = |sent: &SentFrame| i32::from_be_bytes(*sent.body.last_chunk().unwrap());
    fixture.submit(3, remove(WatcherType::Persistent));
    assert_eq!(wire_type(&fixture.sent()[0]), WatcherType::Persistent as i32);
    fixture.reply(link, 3, 10, 0, &[]);
    assert_eq!(fixture.events(), [(2, EventKind::Removed, "/a".to_owned())]);
    fixture.submit(4, remove(WatcherType::Data));
    assert_eq!(wire_type(&fixture.sent()[0]), WatcherType::Any as i32);
    // The watch ends with the connection, so the removal still succeeds.
    fixture.give(Input::Disconnected { link });
    assert!(fixture.completed().contains(&(4, Ok(Reply::Done))));
    fixture.connect();
    assert_eq!(fixture.sent().len(), 0);
}

#[test]
fn a_cancelled_watch_is_taken_off_the_server() {
    let (mut fixture, link) = SessionFixture::connected("a");
    fixture.submit(1, lasting("/a", 1));
    fixture.give(Input::Cancelled { ctx: RequestId(1) });
    fixture.take();
    fixture.reply(link, 1, 10, 0, &[0; 4]);
    let out = fixture.sent();
    assert_eq!(out[0].op, OpCode::RemoveWatches);
    fixture.event(link, 11, EventType::NodeCreated, "/a");
    assert_eq!(fixture.take(), []);
}

#[test]
fn credentials_go_first_on_every_link_and_a_refusal_is_final() {
    let mut fixture = SessionFixture::new("a");
    let auth = || Request::Auth { scheme: "digest".into(), credentials: Bytes::from("u:p") };
    fixture.submit(1, auth());
    fixture.submit(2, get("/a", Some(1)));
    let link = fixture.connect();
    assert_eq!(fixture.ops(), [OpCode::Auth, OpCode::GetData]);
    fixture.reply(link, xid::AUTH, 0, 0, &[]);
    fixture.reply(link, 1, 5, 0, &data_bytes(b""));
    assert_eq!(fixture.completed()[0], (1, Ok(Reply::Done)));
    fixture.submit(3, auth());
    assert_eq!(fixture.completed(), [(3, Ok(Reply::Done))]);
    fixture.give(Input::Disconnected { link });
    let link = fixture.connect();
    assert_eq!(fixture.ops(), [OpCode::Auth, OpCode::SetWatches]);
    fixture.submit(4, set("/a"));
    fixture.take();
    fixture.reply(link, xid::AUTH, 0, ErrorCode::AuthFailed.number(), &[]);
    assert!(fixture.out.contains(&Output::State(State::AuthFailed)));
    assert_eq!(fixture.completed(), [(4, Err(Error::Unknown))]);
}

#[test]
fn missing_linearizable_reads_are_not_reported_as_bad_credentials() {
    let mut fixture = SessionFixture::new("a");
    let credentials = Bytes::from(LINEARIZABLE_READS);
    fixture.submit(1, Request::Auth { scheme: READS_SCHEME.into(), credentials });
    fixture.submit(2, get("/a", None));
    let link = fixture.connect();
    assert_eq!(fixture.ops(), [OpCode::Auth, OpCode::GetData], "it goes before what it is for");
    fixture.reply(link, xid::AUTH, 0, ErrorCode::AuthFailed.number(), &[]);
    assert!(fixture.out.contains(&Output::State(State::AuthFailed)));
    let refused = || Err(Error::LinearizableReadsRefused);
    let mut completed = fixture.completed();
    completed.sort_by_key(|(ctx, _)| *ctx);
    assert_eq!(completed, [(1, refused()), (2, refused())]);
}

#[test]
fn deadlines_tell_whether_a_write_may_have_been_done() {
    let mut fixture = SessionFixture::new("a");
    let at = |ms| Some(Time::from_millis(ms));
    let timed =
        |ctx, request, deadline| Input::Submitted { ctx: RequestId(ctx), request, deadline };
    fixture.give(timed(1, set("/1"), at(0)));
    fixture.wait(0);
    let Output::Dial { link, .. } = fixture.out[0] else { panic!("no dial") };
    assert_eq!(fixture.completed(), [(1, Err(Error::TimedOut { outcome_unknown: false }))]);
    fixture.give(Input::Connected { link }).take();
    fixture.answer(link, &welcome());
    fixture.give(timed(2, set("/2"), at(5)));
    fixture.give(timed(3, get("/3", None), at(5)));
    assert_eq!(fixture.sent().len(), 2, "the first was never sent");
    fixture.wait(5);
    assert_eq!(
        fixture.completed(),
        [
            (2, Err(Error::TimedOut { outcome_unknown: true })),
            (3, Err(Error::TimedOut { outcome_unknown: false })),
        ]
    );
    // The late responses are still matched in order.
    fixture.submit(4, set("/4"));
    fixture.take();
    fixture.reply(link, 1, 1, 0, &stat_bytes());
    fixture.reply(link, 2, 1, 0, &data_bytes(b""));
    fixture.reply(link, 3, 2, 0, &stat_bytes());
    assert_eq!(fixture.completed(), [(4, Ok(Reply::Stat(Stat::default())))]);
}

#[test]
fn close_completes_sent_requests_and_rejects_new_ones() {
    let (mut fixture, link) = SessionFixture::connected("a");
    fixture.submit(1, set("/1"));
    fixture.give(Input::CloseRequested);
    assert_eq!(fixture.ops(), [OpCode::SetData, OpCode::CloseSession]);
    fixture.submit(2, set("/2"));
    assert_eq!(fixture.completed(), [(2, Err(Error::Closed))]);
    fixture.reply(link, 1, 1, 0, &stat_bytes());
    assert_eq!(fixture.completed().len(), 1);
    fixture.reply(link, 2, 2, 0, &[]);
    assert_eq!(fixture.take(), [Output::Hangup { link }, Output::State(State::Closed)]);
}

#[test]
fn a_read_only_server_serves_until_a_probe_finds_a_better_one() {
    let read_only = ConnectResponse { read_only: Some(true), ..welcome() };
    let mut fixture = SessionFixture::new("a,b");
    let (link, _) = fixture.open(0);
    fixture.take();
    fixture.answer(link, &read_only);
    assert_eq!(fixture.take(), [Output::Hangup { link }], "it was not asked for");

    let mut fixture = SessionFixture::with("a,b", |config| config.read_only = true);
    let (link, host) = fixture.open(0);
    fixture.take();
    fixture.answer(link, &read_only);
    assert_eq!(fixture.take(), [Output::State(State::ReadOnly)]);
    fixture.wait(100);
    let out = fixture.take();
    let Output::Probe { host: other } = &out[0] else { panic!("no probe: {out:?}") };
    assert_ne!(*other, host);
    fixture.give(Input::Probed { host: other.clone(), read_write: false });
    assert_eq!(fixture.take(), []);
    fixture.give(Input::Probed { host: other.clone(), read_write: true });
    assert!(fixture.take().contains(&Output::Hangup { link }));
    assert_eq!(fixture.open(0).1, *other);
    let Output::Send { bytes, .. } = &fixture.take()[0] else { panic!("no handshake") };
    let request = ConnectRequest::decode(&mut Reader::new(&bytes[4..])).unwrap();
    assert_eq!(request.session_id, 0, "a session of read-only servers is not renewed");
}

#[test]
fn a_session_can_expire_locally_when_no_server_responds() {
    let limit = Duration::from_millis(T);
    let mut fixture = SessionFixture::with("a", |config| config.expire_unheard_after = Some(limit));
    let link = fixture.connect();
    fixture.give(Input::Disconnected { link }).take();
    while fixture.session.state() == State::Suspended {
        fixture.wait(T);
        for output in fixture.take() {
            if let Output::Dial { link, .. } = output {
                fixture.give(Input::ConnectFailed { link });
            }
        }
    }
    assert_eq!((fixture.session.state(), fixture.now), (State::Expired, Time::from_millis(T)));
}

#[test]
fn bad_arguments_and_overload_are_refused_and_nothing_is_sent() {
    let mut fixture = SessionFixture::with("a", |config| {
        config.outstanding_max = 1;
        config.frame_size_max_bytes = 1000;
    });
    fixture.connect();
    fixture.take();
    let create = |path: &str, data: usize, acl: Vec<Acl>, mode| {
        let data = Some(Bytes::from(vec![0; data]));
        Request::Write(MultiWriteOp::Create { path: path.into(), data, acl, mode })
    };
    let refused = |fixture: &mut SessionFixture, request| {
        fixture.submit(1, request);
        let out = fixture.take();
        assert_eq!(out.len(), 1, "{out:?}");
        let Output::Completed { outcome: Err(error), .. } = &out[0] else { panic!("{out:?}") };
        error.clone()
    };
    let open = Acl::open;
    let path = |p: &str| Error::InvalidPath(p.to_owned());
    assert_eq!(refused(&mut fixture, get("a", None)), path("a"));
    assert_eq!(refused(&mut fixture, create("/a/", 0, open(), ZnodeMode::Persistent)), path("/a/"));
    let no_acl = refused(&mut fixture, create("/a", 0, vec![], ZnodeMode::Persistent));
    assert!(matches!(no_acl, Error::InvalidArgument(_)));
    let no_ttl = create("/a", 0, open(), ZnodeMode::PersistentWithTtl(Duration::ZERO));
    assert!(matches!(refused(&mut fixture, no_ttl), Error::InvalidArgument(_)));
    let large = refused(&mut fixture, create("/a", 1000, open(), ZnodeMode::Persistent));
    assert!(matches!(large, Error::TooLarge { limit: 1000, .. }));
    fixture.submit(2, create("/a/", 0, open(), ZnodeMode::PersistentSequential));
    assert_eq!(fixture.sent().len(), 1);
    assert_eq!(refused(&mut fixture, get("/a", None)), Error::Overloaded);
    fixture.submit(crate::RecipeRunner::NUMBERS, get("/a", None));
    assert_eq!(fixture.sent().len(), 1, "a recipe must be able to give back what it holds");
}

#[test]
fn a_multi_returns_all_results_or_the_failed_operation() {
    let (mut fixture, link) = SessionFixture::connected("a/app");
    let ops = || {
        let create = MultiWriteOp::Create {
            path: "/a".into(),
            data: None,
            acl: Acl::open(),
            mode: ZnodeMode::Container,
        };
        vec![create, MultiWriteOp::Check { path: "/".into(), version: 3 }]
    };
    fixture.submit(1, Request::Multi(ops()));
    fixture.submit(2, Request::Multi(ops()));
    let sent = fixture.sent();
    let mut multi = wire::MultiIter::new(Reader::new(&sent[0].body));
    assert_eq!(multi.next_op().unwrap(), Some(OpCode::CreateContainer.number()));
    let create = wire::CreateRequest::decode(&mut multi.reader).unwrap();
    assert_eq!((&*create.path, create.flags), ("/app/a", 4));
    assert_eq!(multi.next_op().unwrap(), Some(OpCode::Check.number()));
    let check = wire::CheckVersionRequest::decode(&mut multi.reader).unwrap();
    assert_eq!((&*check.path, check.version), ("/app", 3));
    assert_eq!(multi.next_op().unwrap(), None);

    let mut body = Vec::new();
    MultiHeader { op: 15, done: false, err: 0 }.encode(&mut body);
    put_string(&mut body, "/app/a");
    Stat::default().encode(&mut body);
    MultiHeader { op: 13, done: false, err: 0 }.encode(&mut body);
    MULTI_END.encode(&mut body);
    fixture.reply(link, 1, 1, 0, &body);
    let mut body = Vec::new();
    for code in [0, -103] {
        MultiHeader { op: -1, done: false, err: code }.encode(&mut body);
        put_int(&mut body, code);
    }
    MULTI_END.encode(&mut body);
    fixture.reply(link, 2, 2, 0, &body);
    let created = OpResult::Created("/a".into(), Stat::default());
    assert_eq!(
        fixture.completed(),
        [
            (1, Ok(Reply::Multi(vec![created, OpResult::Checked]))),
            (2, Err(Error::MultiRefused { index: 1, code: -103 })),
        ]
    );
}
