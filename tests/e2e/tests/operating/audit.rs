//! Compares the audit log with the reference's. Clients of different servers in one ensemble send
//! the same requests, and their servers must write the same lines.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::load::superuser_session;
use e2e::operator::wait_within;
use e2e::play::{Client, SUPER_DIGEST};
use e2e::program::{Request, RequestField};
use e2e::servers::{Config, ServerKind, reference_kind};
use std::time::Duration;
use wire::{Acl, AuthId, OpCode};

const REFERENCE: usize = 0;
const OURS: usize = 1;

/// Requests for every audited operation, and for some that are not audited. All use paths below
/// `root`.
fn requests(root: &str) -> Vec<Request> {
    let at = |name: &str| format!("{root}/{name}");
    let create = |op, path: &str, flags| Request::create(op, path, RequestField::Null, flags);
    let set_data =
        |path: &str, version| Request::set_data(path, RequestField::Bytes(b"x".to_vec()), version);
    let all = |scheme: &str, id: &str, perms| Acl { perms, id: AuthId::new(scheme, id) };
    let acls = [all("world", "anyone", 31), all("ip", "127.0.0.1", 5)];
    let reconfig = vec![
        "server.9=nonsense".into(),
        RequestField::Null,
        RequestField::Null,
        RequestField::Long(-1),
    ];
    vec![
        create(OpCode::Create, root, 0),
        Request::auth("digest", "alice:secret"),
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
        Request::new(
            OpCode::SetAcl,
            vec![RequestField::Text(at("t")), RequestField::acl(&acls), RequestField::Int(-1)],
        ),
        Request::new(
            OpCode::SetAcl,
            vec![RequestField::Text(at("t")), RequestField::acl(&acls), RequestField::Int(9)],
        ),
        Request::read(OpCode::GetData, root, false),
        Request::delete(&at("c")),
        Request::delete(&at("c")),
        Request::delete(root),
        Request::multi(vec![
            create(OpCode::Create, &at("m"), 0),
            create(OpCode::Create, &at("ms-"), 2),
            Request::new(OpCode::Check, vec![RequestField::Text(at("m")), RequestField::Int(0)]),
            set_data(&at("m"), -1),
            Request::delete(&at("m")),
        ]),
        Request::multi(vec![create(OpCode::Create, &at("f"), 0), Request::delete(&at("nothing"))]),
        Request::multi(vec![]),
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
    let mut lines = Vec::new();
    wait_within(Duration::from_mins(1), &format!("server {server} writes {part}"), || {
        lines = audit(ensemble, server, part, root)?;
        Ok(lines.len() >= count)
    })
    .with_context(|| format!("the lines so far: {lines:?}"))?;
    Ok(lines)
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
    let config =
        Config { properties: levels.map(str::to_owned).into(), ..Config::from_lines(&lines) };
    let mut ensemble =
        Ensemble::new(&[reference_kind(), ServerKind::QUORATE, ServerKind::QUORATE], config)?;
    ensemble.start_all()?;
    let mut found = Vec::new();
    for (server, root) in [(REFERENCE, "/theirs"), (OURS, "/ours")] {
        let mut client = Client::open(ensemble.address(server))?;
        client.exchange(&requests(root)).context(root)?;
        client.close()?;
        // This removes a server that does not exist, so the membership is unchanged.
        let reconfig =
            vec![RequestField::Null, "9".into(), RequestField::Null, RequestField::Long(-1)];
        let reconfig = Request::new(OpCode::Reconfig, reconfig);
        superuser_session(ensemble.address(server))?.exchange(&[reconfig])?;
        let end = format!("OnSessionCloseOrExpire\tznode={root}");
        let ends = (0..3).map(|server| wait_for(2, &end, &ensemble, server, root));
        let ends = ends.collect::<Result<Vec<_>>>()?;
        ensure!(ends.iter().all(|lines| *lines == ends[0]), "not the same ends: {ends:#?}");
        wait_for(1, "znode=/zookeeper/config\tresult=success", &ensemble, server, root)?;
        let mut lines = audit(&ensemble, server, "ip=127.0.0.1", root)?;
        // ZooKeeper 3.8 does not record TTL nodes.
        let is_old = reference_kind() == ServerKind::Reference38;
        lines.retain(|line| !(is_old && line.contains("_with_ttl")));
        found.push((lines, ends));
    }
    let [theirs, ours] = found.as_slice() else { unreachable!("there are two") };
    ensure!(theirs == ours, "theirs {theirs:#?}\nours {ours:#?}");
    ensure!(theirs.0.len() > 20, "{theirs:#?}");
    Ok(())
}
