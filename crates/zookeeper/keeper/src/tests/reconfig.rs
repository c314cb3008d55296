//! Tests of reconfiguration: the order of checks, the transaction, and the reply.

use super::ensemble::{Cluster, Ensemble};
use super::get;
use super::harness::{Fixture, ReceivedFrame, request};
use crate::{Config, ReconfigContext};
use jute::Reader;
use wire::quorum::{Membership, MembershipRules};
use wire::{ErrorCode, EventType, OpCode, Stat, Txn, TxnRecord};

const TEXT: &str = "server.1=a:1:2;3\nserver.2=b:1:2;3\nserver.3=c:1:2;3\nversion=100000000";
const JOINER: &str = "server.4=d:1:2:participant;0.0.0.0:3";

fn members(synced: &[i64]) -> ReconfigContext {
    let last_seen = Membership::parse(TEXT, &MembershipRules::DEFAULT).unwrap();
    let synced = synced.iter().copied().collect();
    ReconfigContext { committed: last_seen.version(), last_seen, synced, knows_groups: true }
}

fn changeable(config: &mut Config) {
    config.reconfig_enabled = true;
    config.auth.skip_acl = true;
}

fn fixture() -> Fixture {
    let mut fixture = Fixture::with(changeable);
    fixture.members = Some(members(&[1, 2, 3]));
    fixture
}

#[derive(Clone, Copy, Default)]
struct Change<'a> {
    joining: Option<&'a str>,
    leaving: Option<&'a str>,
    members: Option<&'a str>,
    version: Option<i64>,
}

fn change(xid: i32, change: Change<'_>) -> Vec<u8> {
    request(xid, OpCode::Reconfig, |out| {
        for text in [change.joining, change.leaving, change.members] {
            jute::put_buffer(out, text.map(str::as_bytes));
        }
        jute::put_long(out, change.version.unwrap_or(-1));
    })
}

fn outcome(fixture: &mut Fixture, client: usize, asked: Change<'_>) -> i32 {
    fixture.send(client, change(1, asked));
    fixture.deliver_all();
    fixture.got(client)[0].err()
}

fn text_and_stat(frame: &ReceivedFrame) -> (String, Stat) {
    let mut body = Reader::new(frame.body());
    let text = body.buffer().unwrap().unwrap();
    (String::from_utf8(text.to_vec()).unwrap(), jute::Decode::decode(&mut body).unwrap())
}

#[test]
fn reconfig_logs_and_returns_the_next_configuration() {
    let mut fixture = fixture();
    let client = fixture.session();
    fixture.send(client, request(1, OpCode::GetData, get("/zookeeper/config", true)));
    assert_eq!(fixture.got(client)[0].data(), b"");
    fixture.wall.0 = 77;
    fixture.send(client, change(2, Change { joining: Some(JOINER), ..Change::default() }));
    let record = TxnRecord::decode(&fixture.order[0].item).unwrap().txn;
    let zxid = fixture.order[0].at;
    assert!(matches!(record, Txn::SetData { version: -1, reconfig: true, .. }), "{record:?}");
    fixture.deliver_all();
    let frame = fixture.got(client);
    assert_eq!(
        frame[0].event(),
        Some((EventType::NodeDataChanged as i32, "/zookeeper/config".to_owned()))
    );
    assert_eq!((frame[1].xid(), frame[1].err()), (2, 0));
    let (text, stat) = text_and_stat(&frame[1]);
    let expected = members(&[]).last_seen.to_string().replace("version=100000000", "");
    assert_eq!(text, format!("{expected}{JOINER}\nversion={:x}", zxid.0));
    assert_eq!((stat.mzxid, stat.mtime, stat.version, stat.aversion), (zxid.0, 77, -1, -1));
    fixture.send(client, request(3, OpCode::GetData, get("/zookeeper/config", false)));
    assert_eq!(text_and_stat(&fixture.got(client)[0]), (text, stat));
    assert_eq!(fixture.tree.digest_mismatches(), 0);
}

#[test]
fn checks_run_in_zookeepers_order() {
    // Each of these requests would also fail all later checks.
    let bad = Change { members: Some("server.1=a"), version: Some(5), ..Change::default() };
    let mut disabled = Fixture::new();
    let client = disabled.session();
    assert_eq!(outcome(&mut disabled, client, bad), ErrorCode::ReconfigDisabled.number());
    let mut alone = Fixture::with(|config| config.reconfig_enabled = true);
    let client = alone.session();
    assert_eq!(outcome(&mut alone, client, bad), ErrorCode::Unimplemented.number());
    let mut fixture = Fixture::with(|config| config.reconfig_enabled = true);
    let client = fixture.session();
    let mut in_progress = members(&[]);
    in_progress.committed = 7;
    fixture.members = Some(in_progress);
    assert_eq!(outcome(&mut fixture, client, bad), ErrorCode::ReconfigInProgress.number());
    fixture.members = Some(members(&[]));
    assert_eq!(outcome(&mut fixture, client, bad), ErrorCode::BadVersion.number());
    let bad = Change { version: Some(0x1_0000_0000), ..bad };
    assert_eq!(outcome(&mut fixture, client, bad), ErrorCode::BadArguments.number());
    let unknown = Change { leaving: Some("x"), ..Change::default() };
    assert_eq!(outcome(&mut fixture, client, unknown), ErrorCode::MarshallingError.number());
    let few = Change { leaving: Some("2,3"), ..Change::default() };
    assert_eq!(outcome(&mut fixture, client, few), ErrorCode::BadArguments.number());
    let unsynced = Change { leaving: Some("3"), ..Change::default() };
    assert_eq!(outcome(&mut fixture, client, unsynced), ErrorCode::NewConfigNoQuorum.number());
    fixture.members = Some(members(&[1, 2]));
    assert_eq!(outcome(&mut fixture, client, unsynced), ErrorCode::NoAuth.number());
    fixture.members = Some(members(&[1]));
    assert_eq!(outcome(&mut fixture, client, unsynced), ErrorCode::NewConfigNoQuorum.number());
    let observers = Change {
        joining: Some("server.2=b:1:2:observer;3,server.3=c:1:2:observer;3"),
        ..Change::default()
    };
    assert_eq!(outcome(&mut fixture, client, observers), ErrorCode::BadArguments.number());
}

#[test]
fn one_change_at_a_time() {
    let mut fixture = fixture();
    let client = fixture.session();
    fixture.send(client, change(1, Change { leaving: Some("3"), ..Change::default() }));
    fixture.send(client, change(2, Change { leaving: Some("3"), ..Change::default() }));
    fixture.deliver_all();
    let frame = fixture.got(client);
    let errors: Vec<i32> = frame.iter().map(ReceivedFrame::err).collect();
    assert_eq!(errors, [0, ErrorCode::ReconfigInProgress.number()]);
    // A failed reconfiguration does not block the next one.
    let unknown = Change { joining: Some("server.4=d"), ..Change::default() };
    assert_eq!(outcome(&mut fixture, client, unknown), ErrorCode::BadArguments.number());
    let next = Change { leaving: Some("3,9"), ..Change::default() };
    assert_eq!(outcome(&mut fixture, client, next), 0);
}

#[test]
fn replica_forwards_a_reconfiguration_to_the_primary() {
    let mut ensemble = Ensemble::with(changeable);
    ensemble[0].members = Some(members(&[1, 2, 3]));
    let client = ensemble.session(2);
    let whole = Change {
        members: Some("server.1=a:1:2;3,server.2=b:1:2;3,server.9=i:1:2:observer"),
        ..Change::default()
    };
    ensemble.send(client, change(1, whole));
    ensemble.run();
    let frame = ensemble[2].got(client.slot);
    let (text, _) = text_and_stat(&frame[0]);
    assert!(text.contains("server.9=i:1:2:observer\nversion="), "{text}");
    ensemble.check_agreement();
    for of in 0..3 {
        let tree = &ensemble[of].tree;
        let node = tree.find("/zookeeper/config").unwrap();
        assert_eq!(tree.data(node), Some(text.as_bytes()));
    }
}
