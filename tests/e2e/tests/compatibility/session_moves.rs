//! Sessions that move between ZooKeeper and Quorate members, with their ephemeral nodes and
//! watches.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::load::create_open_znode;
use e2e::play::{Client, ReceivedItem};
use e2e::program::{ConnectParams, Request, RequestField};
use e2e::servers::{ServerKind, reference_kind};
use e2e::tree;
use jute::Reader;
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};
use wire::OpCode;

const OURS: ServerKind = ServerKind::QUORATE;
/// The flags of a create request for an ephemeral node.
const EPHEMERAL: i32 = 1;
const NO_NODE: i32 = -101;
const SESSION_MOVED: i32 = -118;
/// The timeout of sessions that have to expire, in ms.
const SHORT_TIMEOUT_MS: i32 = 1_000;
/// How long the client of such a session sends pings.
const PING_TIME: Duration = Duration::from_millis(1_600);
/// The maximum time for which such a session may survive its client's last ping. A leader checks
/// for expired sessions once per tick, and its followers report sessions every half tick.
const EXPIRY_TIME_MAX: Duration = Duration::from_secs(6);
/// The time between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Starts three members, of which the last one leads.
fn ensemble(kinds: [ServerKind; 3]) -> Result<Ensemble> {
    let mut ensemble = Ensemble::new(&kinds, faults::long_timeout_config(&kinds[0]))?;
    ensemble.start_led_by_last_voter()?;
    ensure!(ensemble.leader() == Some(2), "another member leads");
    Ok(ensemble)
}

fn create_ephemeral(client: &mut Client, path: &str) -> Result<()> {
    client.call_ok(Request::create(
        OpCode::Create,
        path,
        RequestField::Bytes(Vec::new()),
        EPHEMERAL,
    ))?;
    Ok(())
}

/// Whether the node exists on a server, after a sync.
fn exists(address: SocketAddr, path: &str) -> Result<bool> {
    let mut client = Client::open_with_timeout(address, 10_000)?;
    let requests = [Request::sync(path), Request::read(OpCode::Exists, path, false)];
    let (header, _) = tree::send_requests(&mut client, &requests)?.remove(1);
    client.close()?;
    ensure!(header.err == 0 || header.err == NO_NODE, "exists {path}: {}", header.err);
    Ok(header.err == 0)
}

fn wait_until_gone(ensemble: &Ensemble, path: &str) -> Result<()> {
    let start = Instant::now();
    for address in ensemble.addresses() {
        while exists(address, path)? {
            ensure!(start.elapsed() < EXPIRY_TIME_MAX, "{path} stays at {address}");
            thread::sleep(POLL_INTERVAL);
        }
    }
    Ok(())
}

fn events(items: &[ReceivedItem]) -> Result<Vec<(i32, String)>> {
    let mut events = Vec::new();
    for item in items {
        if let ReceivedItem::Event { body, .. } = item {
            let mut reader = Reader::new(body);
            let kind = reader.int()?;
            reader.int()?;
            events.push((kind, reader.string()?.context("no path")?.into_owned()));
        }
    }
    Ok(events)
}

/// Moves a session from member to member, and checks that it keeps its ephemeral node and its
/// watches.
fn visit(ensemble: &Ensemble) -> Result<()> {
    let addresses = ensemble.addresses();
    let mut writer = Client::open_with_timeout(addresses[2], 30_000)?;
    create_open_znode(&mut writer, "/watched", "")?;
    let mut client = Client::open_with_timeout(addresses[0], 30_000)?;
    create_ephemeral(&mut client, "/mine")?;
    for (version, address) in (0..6).zip(addresses.iter().cycle().skip(1)) {
        client.call_ok(Request::read(OpCode::GetData, "/watched", true))?;
        let since = client.last_zxid;
        client.drop_connection()?;
        writer.call_ok(Request::set_data(
            "/watched",
            RequestField::Bytes(b"new".to_vec()),
            version,
        ))?;
        client.resume_session(*address, &ConnectParams::resume_session())?;
        let path = RequestField::Text("/watched".to_owned());
        let watches = vec![
            RequestField::Long(since),
            RequestField::Int(1),
            path,
            RequestField::Int(0),
            RequestField::Int(0),
        ];
        let watches = Request::new(OpCode::SetWatches, watches).with_xid(wire::xid::SET_WATCHES);
        let items = client.exchange(&[Request::sync("/"), watches])?;
        let found = events(&items)?;
        ensure!(found == [(3, "/watched".to_owned())], "events at {address}: {found:?}");
        ensure!(exists(*address, "/mine")?, "the ephemeral node is gone at {address}");
    }
    client.close()?;
    wait_until_gone(ensemble, "/mine")?;
    for address in &addresses {
        let mut ended = Client::from_session(client.session.clone().context("no session")?);
        ended.connect(*address, &ConnectParams::resume_session(), &[])?;
        ensure!(!ended.is_connected(), "the session is back at {address}");
    }
    Ok(())
}

/// Checks that nothing can be written on the old connection of a session that has moved.
fn write_after_a_move(ensemble: &Ensemble) -> Result<()> {
    let addresses = ensemble.addresses();
    for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0)] {
        let mut old = Client::open_with_timeout(addresses[from], 30_000)?;
        let mut new = Client::from_session(old.session.clone().context("no session")?);
        new.resume_session(addresses[to], &ConnectParams::resume_session())?;
        let path = format!("/moved-{from}-{to}");
        // The server either returns an error or closes the connection.
        let outcome = create_open_znode(&mut old, &path, "");
        ensure!(outcome.is_err(), "from {from} to {to}: the old connection still writes");
        let text = format!("{outcome:?}");
        let said = text.contains(&SESSION_MOVED.to_string()) || text.contains("0 replies");
        ensure!(said, "from {from} to {to}: {text}");
        ensure!(!exists(addresses[to], &path)?, "from {from} to {to}: it was written");
        create_open_znode(&mut new, &path, "").with_context(|| format!("from {from} to {to}"))?;
    }
    Ok(())
}

/// Checks at each member that a session lives while its client sends pings, and expires after that.
fn expire(ensemble: &Ensemble) -> Result<()> {
    for (n, address) in ensemble.addresses().into_iter().enumerate() {
        let path = format!("/mortal-{n}");
        let mut client = Client::open_with_timeout(address, SHORT_TIMEOUT_MS)?;
        create_ephemeral(&mut client, &path)?;
        let start = Instant::now();
        while start.elapsed() < PING_TIME {
            client.exchange(&[])?;
            ensure!(client.is_connected(), "member {}: the session is lost despite pings", n + 1);
            thread::sleep(POLL_INTERVAL);
        }
        ensure!(exists(address, &path)?, "member {}: {path} is gone too early", n + 1);
        wait_until_gone(ensemble, &path).with_context(|| format!("member {}", n + 1))?;
        let mut ended = Client::from_session(client.session.clone().context("no session")?);
        ended.connect(address, &ConnectParams::resume_session(), &[])?;
        ensure!(!ended.is_connected(), "member {}: the session is back", n + 1);
    }
    Ok(())
}

fn all(kinds: [ServerKind; 3]) -> Result<()> {
    let ensemble = ensemble(kinds)?;
    visit(&ensemble)?;
    write_after_a_move(&ensemble)?;
    expire(&ensemble)
}

#[test]
#[ignore = "needs ZooKeeper"]
fn sessions_move_under_a_quorate_leader() {
    all([reference_kind(), OURS, OURS]).unwrap();
}

#[test]
fn sessions_move_over_raft() {
    all([ServerKind::RAFT, ServerKind::RAFT, ServerKind::RAFT]).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn sessions_move_under_a_zookeeper_leader() {
    all([reference_kind(), OURS, reference_kind()]).unwrap();
}
