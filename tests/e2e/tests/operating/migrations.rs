//! Ensembles whose data is migrated from one engine to another and back.
//!
//! The tree must be the same before and after, including every stat, session and ACL. Members that
//! were migrated from different states must never form an ensemble.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::load::create_open_znode;
use e2e::operator::{copy_directory, wait_within};
use e2e::play::Client;
use e2e::program::{ConnectParams, Request, RequestField};
use e2e::servers::ServerKind;
use e2e::tree::{self, Tree};
use std::fs;
use std::time::Duration;
use wire::{Acl, AuthId, OpCode};

const ZAB: ServerKind = ServerKind::QUORATE;
const RAFT: ServerKind = ServerKind::RAFT;
/// The session timeout in ms. It is longer than the time for which all members are down at once.
const TIMEOUT_MS: i32 = 60_000;
const EPHEMERAL: i32 = 1;
const PERSISTENT_SEQUENTIAL: i32 = 2;
const NO_AUTH: i32 = -102;
/// The maximum time until members reject each other.
const REFUSAL_TIME_MAX: Duration = Duration::from_secs(20);

fn engine(kind: &ServerKind) -> &'static str {
    if let ServerKind::Ours(engine) = kind { engine.name() } else { "zab" }
}

/// Starts three members, of which the last one leads.
fn ensemble() -> Result<Ensemble> {
    let mut ensemble = Ensemble::new(&[ZAB, ZAB, ZAB], faults::single_kind_config(&RAFT))?;
    ensemble.start_led_by_last_voter()?;
    Ok(ensemble)
}

fn open(ensemble: &Ensemble, n: usize) -> Result<Client> {
    Client::open_with_timeout(ensemble.address(n), TIMEOUT_MS)
}

/// Renews the session at a member.
fn renew(client: &mut Client, ensemble: &Ensemble, n: usize) -> Result<()> {
    client.resume_session(
        ensemble.address(n),
        &ConnectParams { timeout_ms: TIMEOUT_MS, ..ConnectParams::resume_session() },
    )
}

fn create_with(client: &mut Client, at: &str, acl: &[Acl], mode: i32) -> Result<()> {
    let fields = vec![
        at.into(),
        RequestField::Bytes(vec![7; 300]),
        RequestField::acl(acl),
        RequestField::Int(mode),
    ];
    client.call_ok(Request::new(OpCode::Create, fields)).map(drop)
}

/// Writes data, and returns the error.
fn set(client: &mut Client, at: &str, data: &str) -> Result<i32> {
    Ok(client.call(Request::set_data(at, RequestField::Bytes(data.into()), -1))?.0.err)
}

/// An ACL that lets all clients read and one identity write.
fn guarded() -> [Acl; 2] {
    let hash = "u:AAAAAAAAAAAAAAAAAAAAAAAAAAA=";
    [Acl { perms: 1, ..Acl::open()[0].clone() }, Acl { perms: 31, id: AuthId::new("digest", hash) }]
}

/// Reads the whole tree at a member, after a sync.
fn read(ensemble: &Ensemble, n: usize) -> Result<Tree> {
    let mut client = open(ensemble, n)?;
    client.call(Request::sync("/"))?;
    let mut tree = tree::read(&mut client)?;
    // Ignore this node's modification time: each member writes the first configuration itself when
    // it starts, and takes the time from its own clock.
    tree.get_mut("/zookeeper/config").context("no configuration")?.stat.mtime = 0;
    client.close()?;
    Ok(tree)
}

/// Reads the tree at all members, where it must be the same.
fn agreed(ensemble: &Ensemble) -> Result<Tree> {
    let first = read(ensemble, 0)?;
    for n in 1..ensemble.size() {
        tree::check_equal(&first, &read(ensemble, n)?)
            .with_context(|| format!("member {}", n + 1))?;
    }
    Ok(first)
}

fn check_unchanged(ensemble: &Ensemble, before: &Tree) -> Result<()> {
    tree::check_equal(before, &agreed(ensemble)?).context("moved data")
}

/// Stops the leader last, so that no other member starts a new epoch or term.
fn stop_all(ensemble: &mut Ensemble) -> Result<()> {
    let leader = ensemble.wait_for_leader()?;
    let others = ensemble.running_members().into_iter().filter(|n| *n != leader);
    others.chain([leader]).collect::<Vec<_>>().into_iter().try_for_each(|n| ensemble.stop(n))
}

/// The fields of a `quorate migrate` output line that describe the data rather than the engine.
fn data_summary(line: &str) -> Result<String> {
    let words = line.lines().next().context("no line")?.split(' ');
    let is_of_data = |word: &&str| {
        ["zxid=", "digest=", "nodes=", "sessions=", "voters="].iter().any(|k| word.starts_with(k))
    };
    let found: Vec<&str> = words.filter(is_of_data).collect();
    ensure!(found.len() == 5, "{line}");
    Ok(found.join(" "))
}

/// Migrates the data of all members, and starts them. The members must be down when this is called.
/// Checks that all members have the same data, both before and after the migration.
fn move_all(ensemble: &mut Ensemble, to: &ServerKind) -> Result<()> {
    let checked: Vec<String> =
        (0..3).map(|n| ensemble.migrate(n, &["--check"])).collect::<Result<_>>()?;
    ensure!(checked.iter().all(|line| *line == checked[0]), "{checked:?}");
    for n in 0..3 {
        let moved = ensemble.migrate(n, &["--to", engine(to)])?;
        ensure!(moved.starts_with(&checked[0]), "{moved} is not {}", checked[0]);
        ensure!(moved.contains(&format!("moved to engine={}", engine(to))), "{moved}");
        let after = ensemble.migrate(n, &["--check"])?;
        ensure!(after.starts_with(&format!("engine={} ", engine(to))), "{after}");
        ensure!(data_summary(&after)? == data_summary(&checked[0])?, "{after} was {}", checked[0]);
        let again = ensemble.expect_migration_refusal(n, &["--to", engine(to)])?;
        ensure!(again.contains("already"), "{again}");
    }
    (0..3).try_for_each(|n| ensemble.start_as(n, to.clone()))?;
    ensemble.wait_until_all_serve()
}

#[test]
fn an_ensemble_moves_between_all_engines() -> Result<()> {
    let mut ensemble = ensemble()?;
    let mut owner = open(&ensemble, 0)?;
    create_open_znode(&mut owner, "/kept", "data")?;
    for n in 0..200 {
        create_open_znode(&mut owner, &format!("/kept/{n}"), &"x".repeat(n))?;
    }
    create_with(&mut owner, "/kept/seq-", &Acl::open(), PERSISTENT_SEQUENTIAL)?;
    create_with(&mut owner, "/guarded", &guarded(), 0)?;
    create_with(&mut owner, "/mine", &Acl::open(), EPHEMERAL)?;
    ensure!(set(&mut owner, "/kept/3", "other")? == 0);
    owner.call_ok(Request::delete("/kept/4"))?;
    let mut closing = open(&ensemble, 1)?;
    create_with(&mut closing, "/closing", &Acl::open(), EPHEMERAL)?;

    let way = [RAFT, ServerKind::PAXOS, ZAB, ServerKind::PAXOS, RAFT, ServerKind::TOTEM, ZAB];
    for (round, to) in way.iter().enumerate() {
        let before = agreed(&ensemble)?;
        owner.drop_connection()?;
        stop_all(&mut ensemble)?;
        move_all(&mut ensemble, to).with_context(|| format!("move {round}"))?;
        check_unchanged(&ensemble, &before).with_context(|| format!("move {round}"))?;
        // The session and its ephemeral node still exist, even at another member, and the ACL still
        // denies other clients.
        renew(&mut owner, &ensemble, (round + 1) % 3)?;
        ensure!(set(&mut owner, "/mine", "still")? == 0, "the ephemeral node is gone");
        ensure!(set(&mut owner, "/guarded", "")? == NO_AUTH, "the ACL is lost");
        let last = before.values().map(|node| node.stat.mzxid).max().context("no node")?;
        let written = create_open_znode(&mut owner, &format!("/written-{round}"), "")?;
        ensure!(written > last, "{written:#x} is not behind {last:#x}");
        create_with(&mut owner, "/kept/seq-", &Acl::open(), PERSISTENT_SEQUENTIAL)?;
        // A member that restarts has all the data without another migration.
        let before = agreed(&ensemble)?;
        ensemble.kill(round % 3)?;
        ensemble.start(round % 3)?;
        ensemble.wait_until_all_serve()?;
        check_unchanged(&ensemble, &before)?;
        renew(&mut owner, &ensemble, round % 3)?;
    }

    renew(&mut closing, &ensemble, 2)?;
    closing.close()?;
    owner.close()?;
    let after = agreed(&ensemble)?;
    ensure!(!after.contains_key("/mine") && !after.contains_key("/closing"), "sessions ended");
    ensure!(after.contains_key("/kept/seq-0000000205"), "the counter did not go on");
    Ok(())
}

/// The operator goes from host to host, and the leader comes first, so the others elect a new one.
#[test]
fn idle_paxos_members_print_the_same_line() -> Result<()> {
    let mut ensemble = Ensemble::new(&[ServerKind::PAXOS; 3], e2e::faults::config())?;
    ensemble.start_all()?;
    ensemble.create_znode(0, "/a")?;
    ensemble.check_all_have_znodes(&["/a"])?;
    ensemble.stop(ensemble.wait_for_leader()?)?;
    stop_all(&mut ensemble)?;
    move_all(&mut ensemble, &ZAB)?;
    ensemble.check_all_have_znodes(&["/a"])
}

#[test]
fn members_that_were_moved_at_different_states_refuse_each_other() -> Result<()> {
    let mut ensemble = ensemble()?;
    let mut client = open(&ensemble, 2)?;
    create_open_znode(&mut client, "/everywhere", "")?;
    agreed(&ensemble)?;
    ensemble.stop(0)?;
    create_open_znode(&mut client, "/not-everywhere", "")?;
    client.close()?;
    stop_all(&mut ensemble)?;
    let checked: Vec<String> =
        (0..3).map(|n| ensemble.migrate(n, &["--check"])).collect::<Result<_>>()?;
    ensure!(checked[1] == checked[2] && checked[0] != checked[1], "{checked:?}");
    // The operator overlooks the difference and migrates anyway.
    for n in 0..3 {
        ensemble.migrate(n, &["--to", "raft"])?;
        ensemble.start_as(n, RAFT)?;
    }
    (1..3).try_for_each(|n| ensemble.wait_until_serving(n))?;
    let is_refused = || Ok(ensemble.log_text(0)?.contains("its log began with another state"));
    wait_within(REFUSAL_TIME_MAX, "member 1 is refused", is_refused)?;
    let mut client = Client::default();
    client.connect(ensemble.address(0), &ConnectParams::new_session(), &[])?;
    ensure!(!client.is_connected(), "the member with other data serves clients");
    let mut client = open(&ensemble, 1)?;
    create_open_znode(&mut client, "/without-it", "")?;
    client.close()?;

    // The operator moves the member's wrong data aside, and replaces it with a copy of the data
    // that another member had before the migration.
    ensemble.stop(0)?;
    let (own, others) = (ensemble.data_directory(0), ensemble.data_directory(1));
    let copy = own.with_file_name("copy");
    copy_directory(&others.join("version-2.moved-1"), &copy.join("version-2"))?;
    let from_copy = ["--to", "raft", "--from-data", copy.to_str().context("a path")?];
    let refused = ensemble.expect_migration_refusal(0, &from_copy)?;
    ensure!(refused.contains("move them away"), "{refused}");
    fs::rename(own.join("raft/version-2"), own.join("raft/version-2.wrong"))?;
    let moved = ensemble.migrate(0, &from_copy)?;
    ensure!(moved.starts_with(&checked[1]), "{moved} is not {}", checked[1]);
    ensemble.start(0)?;
    ensemble.wait_until_all_serve()?;
    let tree = agreed(&ensemble)?;
    for node in ["/everywhere", "/not-everywhere", "/without-it"] {
        ensure!(tree.contains_key(node), "{node} is gone");
    }
    let mut client = open(&ensemble, 0)?;
    create_open_znode(&mut client, "/again", "")?;
    client.close().map(drop)
}
