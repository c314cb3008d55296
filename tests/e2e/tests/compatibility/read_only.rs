//! Read-only mode: a member without a quorum serves reads, and closes its connections when it
//! rejoins a quorum. ZooKeeper and Quorate members must behave the same.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::load::create_open_znode;
use e2e::operator::wait_within;
use e2e::play::{Client, ReceivedItem};
use e2e::program::{ConnectParams, Form, Request, RequestField};
use e2e::raw;
use e2e::servers::ServerKind;
use jute::Reader;
use std::net::SocketAddr;
use std::time::Duration;
use wire::{ConnectResponse, OpCode};

const JAVA: ServerKind = ServerKind::Reference38;
const OURS: ServerKind = ServerKind::QUORATE;
const RAFT: ServerKind = ServerKind::RAFT;
/// The maximum time until read-only mode begins. A leader takes a few ticks to detect the loss of
/// its quorum, and the mode begins two seconds later.
const BEGIN_TIME_MAX: Duration = Duration::from_secs(30);

fn hello(form: Form) -> ConnectParams {
    ConnectParams { form, ..ConnectParams::new_session() }
}

/// Sends a connect request, and returns the outcome as text.
fn connect(client: &mut Client, address: SocketAddr, params: &ConnectParams) -> Result<String> {
    let items = client.connect(address, params, &[])?;
    Ok(match items.first() {
        Some(ReceivedItem::Hello(frame)) => {
            let answer = ConnectResponse::decode(&mut Reader::new(frame))?;
            let granted = if answer.session_id == 0 { "refused" } else { "granted" };
            format!("{granted}, read-only {:?}", answer.read_only)
        }
        Some(ReceivedItem::Closed) => "closed".to_owned(),
        other => format!("{other:?}"),
    })
}

/// One request of each kind that a client can send about a node.
fn requests() -> Vec<Request> {
    let acl = || RequestField::acl(&wire::Acl::open());
    let create = |op, flags| Request::create(op, "/new", RequestField::Bytes(Vec::new()), flags);
    let ttl = vec![
        "/new".into(),
        RequestField::Bytes(Vec::new()),
        acl(),
        RequestField::Int(5),
        RequestField::Long(1000),
    ];
    let null = || RequestField::Null;
    vec![
        Request::read(OpCode::GetData, "/kept", true),
        Request::read(OpCode::Exists, "/none", true),
        Request::read(OpCode::GetChildren, "/kept", true),
        Request::read(OpCode::GetChildren2, "/kept", false),
        Request::new(OpCode::GetAcl, vec!["/kept".into()]),
        Request::new(OpCode::AddWatch, vec!["/kept".into(), RequestField::Int(0)]),
        Request::new(OpCode::CheckWatches, vec!["/kept".into(), RequestField::Int(3)]),
        Request::new(OpCode::GetEphemerals, vec!["/".into()]),
        Request::new(OpCode::GetAllChildrenNumber, vec!["/kept".into()]),
        Request::new(OpCode::WhoAmI, Vec::new()),
        create(OpCode::Create, 0),
        create(OpCode::Create, 1),
        create(OpCode::Create2, 0),
        create(OpCode::CreateContainer, 4),
        Request::new(OpCode::CreateTtl, ttl),
        Request::delete("/kept"),
        Request::set_data("/kept", RequestField::Bytes(b"new".to_vec()), -1),
        Request::new(OpCode::SetAcl, vec!["/kept".into(), acl(), RequestField::Int(-1)]),
        Request::multi(vec![Request::delete("/kept")]),
        Request::new(OpCode::Reconfig, vec![null(), null(), null(), RequestField::Long(-1)]),
        Request::sync("/kept"),
    ]
}

/// The output of four-letter words about the mode and the sessions.
fn words(address: SocketAddr) -> Result<Vec<String>> {
    let mut found = Vec::new();
    let shown = ["READ-ONLY", "Mode:", "zk_server_state", "zk_peer_state", "zk_quorum_size"];
    let sessions = ["zk_global_sessions", "zk_local_sessions", "Local ", "Global ", "\t0x"];
    for word in ["srvr", "mntr", "stat", "dump"] {
        let answer = raw::four_letter_word(address, word)?;
        let is_shown =
            |line: &&str| shown.iter().chain(&sessions).any(|part| line.starts_with(part));
        let mut lines: Vec<&str> = answer.lines().filter(is_shown).collect();
        lines.sort_unstable();
        found.extend(lines.into_iter().map(|line| {
            let line = line.split_once("\t0x").map_or(line, |_| "a session");
            // The number of expiry buckets is not compared: it depends on when clients last sent a
            // request.
            let line = line.split_once("Sets (").map_or(line, |_| "the sets of local sessions");
            format!("{word} {line}")
        }));
    }
    let conf = raw::four_letter_word(address, "conf")?;
    let keys = conf.lines().map(|line| line.split_once('=').map_or(line, |(key, _)| key));
    found.push(keys.collect::<Vec<_>>().join(" "));
    Ok(found)
}

/// Waits until a member responds to `isro` with `answer`.
fn wait_for(address: SocketAddr, answer: &str) -> Result<()> {
    wait_within(BEGIN_TIME_MAX, &format!("isro says {answer}"), || {
        Ok(raw::four_letter_word(address, "isro")? == answer)
    })
}

/// Records everything that clients see at a member, from the loss of its quorum until it has one
/// again.
fn observe(ensemble: &mut Ensemble, of: usize) -> Result<Vec<String>> {
    let address = ensemble.address(of);
    let mut writer = Client::open(address)?;
    create_open_znode(&mut writer, "/kept", "")?;
    let ephemeral = Request::create(OpCode::Create, "/mine", RequestField::Bytes(Vec::new()), 1);
    writer.call_ok(ephemeral).context("the session is not upgraded")?;
    let global_session = writer.session.clone().context("no session")?;
    for other in (0..3).filter(|other| *other != of) {
        ensemble.kill(other)?;
    }
    let mut seen = vec![format!("{:?}", writer.drain()?)];
    ensure!(raw::four_letter_word(address, "isro")? == "null", "the member is read-only at once");
    wait_for(address, "ro")?;
    for form in [Form::New, Form::Old] {
        let outcome = connect(&mut Client::default(), address, &hello(form))?;
        seen.push(format!("{form:?} {outcome}"));
    }
    let again = |form| ConnectParams { resumes_session: true, ..hello(form) };
    let outcome =
        connect(&mut Client::from_session(global_session), address, &again(Form::ReadOnly))?;
    seen.push(format!("a global session {outcome}"));
    let mut client = Client::default();
    let outcome = connect(&mut client, address, &hello(Form::ReadOnly))?;
    seen.push(format!("a new session {outcome}"));
    for request in requests() {
        let name = OpCode::from_number(request.op);
        let (header, body) = client.call(request)?;
        seen.push(format!("{name:?} {:?}", (header.err, body.len())));
    }
    seen.extend(words(address)?);
    let session = client.session.clone().context("no session")?;
    client.drop_connection()?;
    let outcome = connect(&mut client, address, &again(Form::ReadOnly))?;
    seen.push(format!("the same session {outcome}"));
    ensure!(client.session.as_ref() == Some(&session), "another session");
    let mut closing = Client::default();
    connect(&mut closing, address, &hello(Form::ReadOnly))?;
    let items = closing.close()?;
    seen.push(match &items[..] {
        [ReceivedItem::Reply { header, .. }, ReceivedItem::Closed] => {
            format!("closed {}", header.err)
        }
        _ => format!("{items:?}"),
    });
    ensemble.start((of + 1) % 3)?;
    seen.push(format!("{:?}", client.drain()?));
    wait_for(address, "rw")?;
    let outcome = connect(&mut client, address, &again(Form::ReadOnly))?;
    seen.push(format!("the same session there {outcome}"));
    let outcome = connect(&mut client, address, &hello(Form::ReadOnly))?;
    seen.push(format!("a new session there {outcome}"));
    create_open_znode(&mut client, "/written", "")?;
    Ok(seen)
}

/// What clients must see at both ZooKeeper and Quorate members.
const EXPECTED: &[&str] = &[
    "[Closed]",
    "New closed",
    "Old closed",
    "a global session closed",
    "a new session granted, read-only Some(true)",
    "Some(GetData) (0, 72)",
    "Some(Exists) (-101, 0)",
    "Some(GetChildren) (0, 4)",
    "Some(GetChildren2) (0, 72)",
    "Some(GetAcl) (0, 95)",
    "Some(AddWatch) (0, 4)",
    "Some(CheckWatches) (0, 0)",
    "Some(GetEphemerals) (0, 4)",
    "Some(GetAllChildrenNumber) (0, 4)",
    "Some(WhoAmI) (0, 23)",
    "Some(Create) (-119, 0)",
    "Some(Create) (-119, 0)",
    "Some(Create2) (-119, 0)",
    "Some(CreateContainer) (-119, 0)",
    "Some(CreateTtl) (-119, 0)",
    "Some(Delete) (-119, 0)",
    "Some(SetData) (-119, 0)",
    "Some(SetAcl) (-119, 0)",
    "Some(Multi) (-119, 0)",
    "Some(Reconfig) (-119, 0)",
    "Some(Sync) (-119, 0)",
    "srvr Mode: read-only",
    "srvr READ-ONLY mode; serving only read-only clients",
    "mntr zk_global_sessions\t1",
    "mntr zk_local_sessions\t1",
    "mntr zk_server_state\tread-only",
    "stat Mode: read-only",
    "stat READ-ONLY mode; serving only read-only clients",
    "dump a session",
    "dump Global Sessions(1):",
    "dump the sets of local sessions",
    "clientPort secureClientPort dataDir dataDirSize dataLogDir dataLogSize tickTime maxClientCnxns \
        minSessionTimeout maxSessionTimeout clientPortListenBacklog serverId initLimit syncLimit \
        electionAlg electionPort quorumPort peerType",
    "the same session granted, read-only Some(true)",
    "closed 0",
    "[Closed]",
    "the same session there refused, read-only Some(false)",
    "a new session there granted, read-only Some(false)",
];

fn check(kinds: [ServerKind; 3], of: usize) -> Result<()> {
    let mut config = faults::long_timeout_config(&kinds[0]);
    config.lines.push("localSessionsEnabled=true".to_owned());
    config.lines.push("localSessionsUpgradingEnabled=true".to_owned());
    config.properties.push("readonlymode.enabled=true".to_owned());
    let mut ensemble = Ensemble::new(&kinds, config)?;
    ensemble.start_led_by_last_voter()?;
    let seen = observe(&mut ensemble, of)?;
    ensure!(seen == EXPECTED, "{} shows {seen:#?}", ensemble.kind(of));
    Ok(())
}

#[test]
fn a_follower_serves_reads_without_a_quorum() {
    check([OURS, OURS, OURS], 0).unwrap();
}

#[test]
fn a_leader_serves_reads_without_a_quorum() {
    check([OURS, OURS, OURS], 2).unwrap();
}

#[test]
fn a_raft_leader_serves_reads_without_a_quorum() {
    check([RAFT, RAFT, RAFT], 2).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn zookeeper_has_the_same_read_only_behaviour() {
    check([JAVA, OURS, OURS], 0).unwrap();
}
