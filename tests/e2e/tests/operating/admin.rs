//! Compares our admin server with ZooKeeper's. The responses to every command are compared field by
//! field, and a snapshot taken by one server is restored by the other.

use anyhow::{Context, Result, bail, ensure};
use e2e::ensemble::Ensemble;
use e2e::http::{self, Response};
use e2e::operator::{wait_until, wait_within};
use e2e::play::Client;
use e2e::program::{Request, RequestField};
use e2e::servers::{Config, Server, ServerKind, reference_kind};
use serde_json::Value as Json;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use test_env::free_port;
use wire::OpCode;
use wire::quorum::PeerType;

const OURS: ServerKind = ServerKind::QUORATE;
/// `super:pw`, hashed as ZooKeeper's `superDigest`.
pub(crate) const SUPER: &str =
    "DigestAuthenticationProvider.superDigest=super:0bX78nEegDzJM3ju0iLBEJdWzjg=";
const AUTHORIZATION: &str = "Authorization: digest super:pw\r\n";

pub(crate) fn ask(
    address: SocketAddr,
    method: &str,
    path: &str,
    head: &str,
    body: &[u8],
) -> Result<Response> {
    let head = format!("{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{head}");
    http::exchange(address, &head, body)
}

fn get(address: SocketAddr, command: &str) -> Result<Response> {
    ask(address, "GET", &format!("/commands/{command}"), "", &[])
}

/// Starts a server with an admin server that has no rate limit. Also returns the admin address.
pub(crate) fn with_admin_server(
    kind: ServerKind,
    mut config: Config,
) -> Result<(Server, SocketAddr)> {
    let port = free_port();
    let lines = [
        "enableServer=true",
        "serverAddress=127.0.0.1",
        &format!("serverPort={port}"),
        "rateLimiterIntervalInMS=0",
    ];
    config.lines.extend(lines.map(|line| format!("admin.{line}")));
    Ok((Server::start(kind, config)?, SocketAddr::from((Ipv4Addr::LOCALHOST, port))))
}

fn start(kind: ServerKind) -> Result<(Server, SocketAddr)> {
    with_admin_server(kind, Config::from_lines(&["4lw.commands.whitelist=*", SUPER]))
}

pub(crate) fn create(path: &str, flags: i32) -> Request {
    Request::create(OpCode::Create, path, RequestField::Bytes(b"x".to_vec()), flags)
}

/// A client that has created some nodes and watches one.
fn client(address: SocketAddr) -> Result<Client> {
    let mut client = Client::open(address)?;
    for (path, flags) in [("/a", 0), ("/a/\"<b>\u{20ac}", 0), ("/e", 1)] {
        client.call_ok(create(path, flags))?;
    }
    client.call(Request::read(OpCode::GetData, "/a", true))?;
    Ok(client)
}

/// Extracts the parts of a response that must match: all keys, the types of their values, and the
/// values themselves. Values that always differ between servers are left out.
fn comparable(field: &Json, key: &str) -> Json {
    match field {
        Json::Object(entries) => {
            let by_number = |key: &String| key.parse::<i64>().is_ok();
            let entries = entries.iter().map(|(key, field)| {
                let shown = if by_number(key) { "(number)".to_owned() } else { key.clone() };
                (shown, comparable(field, key))
            });
            Json::Object(entries.collect())
        }
        Json::Array(fields) => fields.iter().map(|field| comparable(field, key)).collect(),
        Json::Number(number) if VARIES.iter().any(|part| key.contains(part)) => {
            Json::from(if number.is_f64() { "(decimal)" } else { "(number)" })
        }
        Json::Number(_) if key.parse::<i64>().is_ok() || key == "path_to_session_ids" => {
            Json::from("(session)")
        }
        Json::String(text)
            if text.contains(".0.0.") && text.contains(':') || VARIES.contains(&key) =>
        {
            Json::from("(text)")
        }
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => field.clone(),
    }
}

/// Checks that two responses match. ZooKeeper 3.8 may lack some of our keys, but must have no key
/// that we lack.
fn compare(reference: &ServerKind, command: &str, theirs: &Json, ours: &Json) {
    if *reference == ServerKind::Reference39 {
        assert_eq!(comparable(theirs, ""), comparable(ours, ""), "{command}");
    } else {
        assert!(keys(theirs).is_subset(&keys(ours)), "{command}: {theirs} {ours}");
    }
}

/// The value of a key always differs between servers if the key contains one of these strings.
const VARIES: &[&str] = &[
    "latency",
    "packets",
    "myid",
    "server_id",
    "size",
    "time",
    "established",
    "session_id",
    "port",
    "data_dir",
    "data_log_dir",
    "version",
    "/a",
    "initial_configuration",
    "buffer",
    "sid",
    // ZooKeeper counts connections without TLS only with Netty, and the reference runs with NIO.
    "non_mtls",
];

/// Commands whose keys depend on the process: its platform and its settings.
const OF_THE_PROCESS: [&str; 2] = ["environment", "system_properties"];

fn keys(answer: &Json) -> BTreeSet<&str> {
    answer.as_object().into_iter().flatten().map(|(key, _)| key.as_str()).collect()
}

fn names(page: &[u8]) -> Vec<String> {
    let page = String::from_utf8_lossy(page).into_owned();
    let name =
        |line: &str| Some(line.strip_prefix("<a href=\"/commands/")?.split('"').next()?.to_owned());
    page.lines().filter_map(name).collect()
}

#[test]
#[ignore = "needs ZooKeeper"]
fn admin_commands_match_zookeeper() -> Result<()> {
    let reference = reference_kind();
    let ((java, java_admin), (ours, our_admin)) = (start(reference.clone())?, start(OURS)?);
    let _clients = [client(java.address())?, client(ours.address())?];
    let commands = names(&ask(java_admin, "GET", "/commands", "", &[])?.body);
    ensure!(commands.len() > 20, "{commands:?}");
    let own = names(&ask(our_admin, "GET", "/commands/", "", &[])?.body);
    ensure!(commands.iter().all(|command| own.contains(command)), "{own:?}");
    for command in
        commands.iter().map(String::as_str).chain(["nope", "srvr", "a%3Cb%22%E2%82%AC/x"])
    {
        let (theirs, ours) = (get(java_admin, command)?, get(our_admin, command)?);
        ensure!(theirs.status == ours.status, "{command}: {} {}", theirs.status, ours.status);
        let (theirs, ours) = (theirs.json()?, ours.json()?);
        if command == "monitor" {
            // Compare only the keys. The values of the metrics are checked by the tests of the code
            // that produces them.
            assert!(keys(&theirs).is_subset(&keys(&ours)), "{theirs} {ours}");
            continue;
        }
        if OF_THE_PROCESS.contains(&command) {
            ensure!(theirs["error"] == ours["error"] && theirs["command"] == ours["command"]);
            continue;
        }
        compare(&reference, command, &theirs, &ours);
    }
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn admin_commands_of_members_match_zookeeper() -> Result<()> {
    let reference = reference_kind();
    let config = Config::from_lines(&["tickTime=500", "initLimit=20", "syncLimit=10"]);
    let members = [
        (OURS, PeerType::Participant),
        (reference.clone(), PeerType::Participant),
        (OURS, PeerType::Observer),
        (reference.clone(), PeerType::Observer),
    ];
    let (mut ensemble, admin) = Ensemble::with_roles(&members, config)?.with_admin_servers();
    ensemble.start_all()?;
    ensemble.wait_until_all_serve()?;
    for command in ["leader", "voting_view", "zabstate", "configuration", "observers", "monitor"] {
        let answers: Vec<Json> =
            admin.iter().map(|address| get(*address, command)?.json()).collect::<Result<_>>()?;
        if command == "monitor" {
            let role = |answer: &Json| answer["peer_state"].clone();
            ensure!(role(&answers[2]) == role(&answers[3]), "{answers:?}");
            continue;
        }
        // The two observers have the same role, so their responses are compared in full. For the
        // leader and the follower only the keys are compared.
        compare(&reference, command, &answers[3], &answers[2]);
        assert!(keys(&answers[1]).is_subset(&keys(&answers[0])), "{command}: {answers:?}");
    }
    let leader = get(admin[0], "leader")?.json()?;
    assert_eq!(leader["leader_id"], get(admin[1], "leader")?.json()?["leader_id"]);
    let ready = ask(admin[2], "GET", "/readyz", "", &[])?;
    assert_eq!(
        (ready.status, &*ready.body),
        (200, &b"serving clients; server state: observer\n"[..])
    );
    // Without a quorum the process stays live, but reports that it is not ready.
    ensemble.stop(1)?;
    let is_unready = || Ok(ask(admin[0], "GET", "/readyz", "", &[])?.status == 503);
    wait_within(Duration::from_secs(30), "it is not ready", is_unready)?;
    assert_eq!(ask(admin[0], "GET", "/livez", "", &[])?.status, 200);
    Ok(())
}

#[test]
fn monitor_reports_an_error_without_a_quorum() -> Result<()> {
    let members = [(); 3].map(|()| (OURS, PeerType::Participant));
    let config = Config::from_lines(&["tickTime=500", "initLimit=20", "syncLimit=10"]);
    let (mut ensemble, admin) = Ensemble::with_roles(&members, config)?.with_admin_servers();
    ensemble.start(0)?;
    let monitor = || get(admin[0], "monitor")?.json();
    wait_until("it has recovered its data", || Ok(monitor()?["znode_count"].is_number()))?;
    let alone = monitor()?;
    ensure!(alone["server_state"] == "looking" && alone["error"].is_string(), "{alone}");
    ensure!(alone["uptime"].is_null(), "{alone}");
    ensemble.start(1)?;
    ensemble.start(2)?;
    ensemble.wait_until_all_serve()?;
    let serving = monitor()?;
    ensure!(serving["error"].is_null() && serving["uptime"].is_number(), "{serving}");
    Ok(())
}

fn snapshot(admin: SocketAddr) -> Result<Vec<u8>> {
    let answer = ask(admin, "GET", "/commands/snapshot", AUTHORIZATION, &[])?;
    ensure!(answer.status == 200, "{}", answer.head);
    ensure!(answer.head.contains("last_zxid: 0x"), "{}", answer.head);
    ensure!(
        answer.head.contains(&format!("snapshot_size: {}", answer.body.len())),
        "{}",
        answer.head
    );
    Ok(answer.body)
}

fn restore(admin: SocketAddr, snapshot: &[u8]) -> Result<Response> {
    ask(admin, "POST", "/commands/restore", AUTHORIZATION, snapshot)
}

fn nodes(address: SocketAddr) -> Result<BTreeMap<String, String>> {
    let mut client = Client::open(address)?;
    let mut found = BTreeMap::new();
    for path in ["/a", "/a/\"<b>\u{20ac}", "/late"] {
        let (header, body) = client.call(Request::read(OpCode::GetData, path, false))?;
        found.insert(path.to_owned(), format!("{} {body:?}", header.err));
    }
    Ok(found)
}

#[test]
fn a_restore_is_durable_and_a_bad_snapshot_changes_nothing() -> Result<()> {
    let (mut server, admin) = start(OURS)?;
    drop(client(server.address())?);
    let before = nodes(server.address())?;
    let taken = snapshot(admin)?;
    let mut later = Client::open(server.address())?;
    later.call_ok(create("/late", 0))?;
    ensure!(nodes(server.address())? != before);
    for bad in [&[][..], b"x", &taken[..taken.len() - 1], &taken[..taken.len() / 2]] {
        let changed = nodes(server.address())?;
        let answer = restore(admin, bad)?;
        ensure!(answer.status == 500, "{}", answer.head);
        ensure!(answer.json()?["error"].to_string().contains("refused"), "{:?}", answer.json()?);
        ensure!(nodes(server.address())? == changed);
    }
    let answer = restore(admin, &taken)?;
    ensure!(answer.status == 200, "{:?}", answer.json()?);
    // Kill the server immediately: an acknowledged restore must be durable.
    server.kill()?;
    server.start_again()?;
    assert_eq!(nodes(server.address())?, before);
    Client::open(server.address())?.call_ok(create("/late", 0)).context("after a restore")?;
    Ok(())
}

/// The first snapshot that a restore has kept in this data directory.
pub(crate) fn kept_snapshot(data_dir: &Path) -> Result<Vec<u8>> {
    let kept =
        storage::list_snapshots(&storage::StdDisk, &data_dir.join("quorate.before-restore"))?;
    Ok(std::fs::read(&kept.iter().min_by_key(|it| it.zxid).context("nothing was kept")?.path)?)
}

#[test]
fn a_restore_keeps_what_it_replaces() -> Result<()> {
    let (server, admin) = start(OURS)?;
    // The admin port opens before the server serves.
    drop(Client::open(server.address())?);
    let taken = snapshot(admin)?;
    drop(client(server.address())?);
    let before = nodes(server.address())?;
    for _ in 0..2 {
        ensure!(restore(admin, &taken)?.status == 200);
    }
    ensure!(nodes(server.address())? != before);
    ensure!(restore(admin, &kept_snapshot(&server.data_directory())?)?.status == 200);
    assert_eq!(nodes(server.address())?, before);
    let kept = server.data_directory().join("quorate.before-restore");
    std::fs::remove_dir_all(&kept)?;
    std::fs::write(kept, "not a directory")?;
    ensure!(restore(admin, &taken)?.status == 500);
    assert_eq!(nodes(server.address())?, before);
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper 3.9"]
fn snapshots_go_from_zookeeper_to_us_and_back() -> Result<()> {
    let ((java, java_admin), (ours, our_admin)) = (start(ServerKind::Reference39)?, start(OURS)?);
    drop(client(java.address())?);
    let there = nodes(java.address())?;
    let answer = restore(our_admin, &snapshot(java_admin)?)?;
    ensure!(answer.status == 200, "{:?}", answer.json()?);
    assert_eq!(nodes(ours.address())?, there);
    let (fresh, fresh_admin) = start(ServerKind::Reference39)?;
    let back = snapshot(our_admin)?;
    let answer = restore(fresh_admin, &back)?;
    if answer.status != 200 {
        bail!("ZooKeeper refuses our snapshot of {} bytes: {}", back.len(), answer.head);
    }
    assert_eq!(nodes(fresh.address())?, there);
    Ok(())
}
