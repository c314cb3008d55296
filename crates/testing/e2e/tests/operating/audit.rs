//! Compares the audit log with the reference's. Clients of different servers in one ensemble send
//! the same requests, and their servers must write the same lines.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::load::supervisor;
use e2e::play::{Client, SUPER_DIGEST};
use e2e::program::{Hello, Request, Value};
use e2e::servers::{Config, Kind, reference};
use std::time::{Duration, Instant};
use wire::{Acl, Id, OpCode};

const REFERENCE: usize = 0;
const OURS: usize = 1;

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

fn access(acls: &[Acl]) -> Value {
    let mut bytes = Vec::new();
    jute::Writer::new(&mut bytes).vector(acls);
    Value::Raw(bytes)
}

fn create(op: OpCode, path: &str, flags: i32) -> Request {
    let mut values = vec![text(path), Value::Null, access(&Acl::open()), Value::Int(flags)];
    values.extend((op == OpCode::CreateTtl).then_some(Value::Long(3_600_000)));
    Request::new(op, values)
}

fn delete(path: &str) -> Request {
    Request::new(OpCode::Delete, vec![text(path), Value::Int(-1)])
}

fn set_data(path: &str, version: i32) -> Request {
    Request::new(
        OpCode::SetData,
        vec![text(path), Value::Bytes(b"x".to_vec()), Value::Int(version)],
    )
}

fn multi(parts: Vec<Request>) -> Request {
    Request::new(OpCode::Multi, vec![Value::Operations(parts)])
}

/// Requests for every audited operation, and for some that are not audited. All use paths below
/// `root`.
fn requests(root: &str) -> Vec<Request> {
    let at = |name: &str| format!("{root}/{name}");
    let credentials = Value::Bytes(b"alice:secret".to_vec());
    let auth = vec![Value::Int(0), text("digest"), credentials];
    let all = |scheme: &str, id: &str, perms| Acl { perms, id: Id::new(scheme, id) };
    let acls = [all("world", "anyone", 31), all("ip", "127.0.0.1", 5)];
    let reconfig = vec![text("server.9=nonsense"), Value::Null, Value::Null, Value::Long(-1)];
    vec![
        create(OpCode::Create, root, 0),
        Request::new(OpCode::Auth, auth).with_xid(wire::xid::AUTH),
        create(OpCode::Create, root, 0),
        create(OpCode::Create2, &at("s-"), 2),
        create(OpCode::Create, &at("e"), 1),
        create(OpCode::Create, &at("es-"), 3),
        create(OpCode::CreateContainer, &at("c"), 4),
        create(OpCode::CreateTtl, &at("t"), 5),
        create(OpCode::CreateTtl, &at("ts-"), 6),
        create(OpCode::Create, &at("no/parent"), 0),
        create(OpCode::Create, &at("bad flags"), 9),
        Request { cut: 3, ..create(OpCode::Create, &at("cut"), 0) },
        set_data(root, -1),
        set_data(root, 77),
        set_data(&at("nothing"), -1),
        Request::new(OpCode::SetAcl, vec![text(&at("t")), access(&acls), Value::Int(-1)]),
        Request::new(OpCode::SetAcl, vec![text(&at("t")), access(&acls), Value::Int(9)]),
        Request::new(OpCode::GetData, vec![text(root), Value::Bool(false)]),
        delete(&at("c")),
        delete(&at("c")),
        delete(root),
        multi(vec![
            create(OpCode::Create, &at("m"), 0),
            create(OpCode::Create, &at("ms-"), 2),
            Request::new(OpCode::Check, vec![text(&at("m")), Value::Int(0)]),
            set_data(&at("m"), -1),
            delete(&at("m")),
        ]),
        multi(vec![create(OpCode::Create, &at("f"), 0), delete(&at("nothing"))]),
        multi(vec![]),
        Request::new(OpCode::Reconfig, reconfig),
    ]
}

/// The lines of a server's audit log that contain `part`, without the fields that differ between
/// sessions.
fn audit(ensemble: &Ensemble, server: usize, part: &str, root: &str) -> Result<Vec<String>> {
    let log = ensemble.log_text(server)?;
    let line = |line: &str| {
        let start = line.find("session=0x")?;
        let (_, rest) = line[start..].split_once('\t')?;
        let (users, rest) = rest.strip_prefix("user=")?.split_once('\t')?;
        // The reference lists the users in hash table order.
        let mut users: Vec<&str> = users.split(',').collect();
        users.sort_unstable();
        Some(format!("{users:?} {}", rest.replace(root, "/ROOT")))
    };
    Ok(log.lines().filter(|line| line.contains(part)).filter_map(line).collect())
}

/// Waits until the server has written `count` lines that contain `part`. A server responds to
/// clients before it writes the lines.
fn wait_for(
    count: usize,
    part: &str,
    ensemble: &Ensemble,
    server: usize,
    root: &str,
) -> Result<Vec<String>> {
    let until = Instant::now() + Duration::from_mins(1);
    loop {
        let lines = audit(ensemble, server, part, root)?;
        if lines.len() >= count {
            return Ok(lines);
        }
        ensure!(Instant::now() < until, "server {server} writes no {part}: {lines:?}");
        std::thread::sleep(Duration::from_millis(20)); // another process writes
    }
}

#[test]
#[ignore = "needs ZooKeeper"]
fn the_audit_log_has_the_lines_of_the_reference_on_the_same_servers() -> Result<()> {
    let lines = [
        "tickTime=500",
        "initLimit=20",
        "syncLimit=10",
        "audit.enable=true",
        "extendedTypesEnabled=true",
        "reconfigEnabled=true",
        SUPER_DIGEST,
    ];
    // ZooKeeper logs successful operations at a log level that the tests normally suppress.
    let levels =
        ["reference.log=info", "org.slf4j.simpleLogger.log.org.apache.zookeeper.audit=info"];
    let config = Config {
        lines: lines.map(str::to_owned).into(),
        properties: levels.map(str::to_owned).into(),
    };
    let mut ensemble = Ensemble::new(&[reference(), Kind::QUORATE, Kind::QUORATE], config)?;
    ensemble.start_all()?;
    let mut found = Vec::new();
    for (server, root) in [(REFERENCE, "/theirs"), (OURS, "/ours")] {
        let mut client = Client::default();
        client.connect(ensemble.address(server), &Hello::new_session(), &[])?;
        client.exchange(&requests(root)).context(root)?;
        client.exchange_to_end(&[Request::new(OpCode::CloseSession, vec![])])?;
        // This removes a server that does not exist, so the membership is unchanged.
        let reconfig = vec![Value::Null, text("9"), Value::Null, Value::Long(-1)];
        let reconfig = Request::new(OpCode::Reconfig, reconfig);
        supervisor(ensemble.address(server))?.exchange(&[reconfig])?;
        let end = format!("OnSessionCloseOrExpire\tznode={root}");
        let ends = (0..3).map(|server| wait_for(2, &end, &ensemble, server, root));
        let ends = ends.collect::<Result<Vec<_>>>()?;
        ensure!(ends.iter().all(|lines| *lines == ends[0]), "not the same ends: {ends:#?}");
        wait_for(1, "znode=/zookeeper/config\tresult=success", &ensemble, server, root)?;
        let mut lines = audit(&ensemble, server, "ip=127.0.0.1", root)?;
        // ZooKeeper 3.8 does not record TTL nodes.
        let is_old = reference() == Kind::Reference38;
        lines.retain(|line| !(is_old && line.contains("_with_ttl")));
        found.push((lines, ends));
    }
    let [theirs, ours] = found.as_slice() else { unreachable!("there are two") };
    ensure!(theirs == ours, "theirs {theirs:#?}\nours {ours:#?}");
    ensure!(theirs.0.len() > 20, "{theirs:#?}");
    Ok(())
}
