//! The servers' data directories, backups, and the console's exports.

use super::fixture::{Fixture, empty_ensemble};
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::play::{Client, SessionCredentials};
use e2e::program::ConnectParams;
use e2e::tree::{self, Tree, Znode};
use e2e::{http, load};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use test_env::free_port;
use wire::{Acl, AuthId, Stat};

/// The members start, and the session that was open can be resumed.
pub(super) fn check_ensemble(fixture: &Fixture) -> Result<()> {
    let recorded: RecordedEnsemble = fixture.expected()?;
    let mut ensemble = fixture.ensemble(&recorded.engine, &recorded.ids)?;
    let members = Vec::from_iter(0..ensemble.size());
    recorded.check(&mut ensemble, &members)
}

/// The two founders still know that the third voter has not joined them, and may have other data.
pub(super) fn check_missing_founder(fixture: &Fixture) -> Result<()> {
    let recorded: RecordedEnsemble = fixture.expected()?;
    let mut ensemble = fixture.ensemble(&recorded.engine, &recorded.ids)?;
    recorded.check(&mut ensemble, &[0, 1])?;
    ensemble.start(2)?;
    (0..2).try_for_each(|n| ensemble.wait_for_log(n, "two histories"))
}

/// The archived segment of a journal still leads to an earlier state.
pub(super) fn check_long_log(fixture: &Fixture) -> Result<()> {
    let recorded: RecordedEnsemble = fixture.expected()?;
    let mut ensemble = fixture.ensemble(&recorded.engine, &recorded.ids)?;
    recorded.check(&mut ensemble, &[0])?;
    let earlier = recorded.earlier.context("the fixture has no earlier state")?;
    let zoo_cfg = ensemble.write_config(0)?.display().to_string();
    fixture.run(&["backup", "--from-data", &zoo_cfg, "--at", &earlier.zxid, "backup.gz"])?;
    check_restore(fixture, &earlier.tree)
}

pub(super) fn check_backup(fixture: &Fixture) -> Result<()> {
    let recorded: RecordedFile = fixture.expected()?;
    check_restore(fixture, &recorded.tree)
}

/// An import creates the znodes with their data and ACLs.
pub(super) fn check_console_export(fixture: &Fixture) -> Result<()> {
    let recorded: RecordedFile = fixture.expected()?;
    let mut ensemble = empty_ensemble("zab", 1)?;
    ensemble.start_all()?;
    let (server, address) = (ensemble.address(0).to_string(), format!("127.0.0.1:{}", free_port()));
    let _console =
        fixture.spawn(&["console", "--allow-writes", "--server", &server, "--http", &address])?;
    let call = |name: &str, arguments: &Value| {
        let body = json!({ "credentials": {}, "arguments": arguments }).to_string();
        let headers = [("Content-Type", "application/json")];
        let (_, text) = http::send(&*address, &format!("POST /api/{name}"), &headers, &body)?;
        let response: Value = serde_json::from_str(&text).context(text.clone())?;
        response.get("ok").cloned().context(text)
    };
    let file = fs::read_to_string(fixture.path("export.json"))?;
    let mut import = json!({ "path": "/app", "file": file, "overwrite": false });
    wait_until("the console shows a preview", || call("planImport", &import).map(|_| true))?;
    import["fingerprint"] = call("planImport", &import)?["fingerprint"].take();
    call("import", &import)?;

    let mut imported = read_tree(&ensemble, 0)?;
    imported.retain(|path, _| path.starts_with("/app"));
    let mut expected = recorded.tree.decode()?;
    for znode in imported.values_mut().chain(expected.values_mut()) {
        znode.stat = Stat::default();
    }
    tree::check_equal(&expected, &imported)
}

/// Restores the fixture's `backup.gz` as the data of a standalone server.
fn check_restore(fixture: &Fixture, recorded: &RecordedTree) -> Result<()> {
    let mut ensemble = empty_ensemble("zab", 1)?;
    let zoo_cfg = ensemble.write_config(0)?.display().to_string();
    fixture.run(&["restore", "backup.gz", &zoo_cfg, "--no-wait"])?;
    open_write_and_reopen(&mut ensemble, &[0], recorded)
}

fn open_write_and_reopen(
    ensemble: &mut Ensemble,
    members: &[usize],
    recorded: &RecordedTree,
) -> Result<()> {
    let old = recorded.decode()?;
    start_and_compare(ensemble, members, &old).context("at the first start")?;
    wait_until("a write is acknowledged", || {
        Ok(ensemble.create_znode(0, NEW_ZNODE).is_ok()
            || read_tree(ensemble, 0)?.contains_key(NEW_ZNODE))
    })?;
    let new = read_tree(ensemble, 0)?;
    let zxid = new.get(NEW_ZNODE).context("the new znode is missing")?.stat.czxid;
    let is_later = old.values().all(|znode| zxid > znode.stat.mzxid.max(znode.stat.pzxid));
    ensure!(is_later, "the zxid {zxid:#x} does not follow the stored ones");
    members.iter().try_for_each(|n| ensemble.kill(*n))?;
    start_and_compare(ensemble, members, &new).context("after a restart")
}

fn start_and_compare(ensemble: &mut Ensemble, members: &[usize], expected: &Tree) -> Result<()> {
    members.iter().try_for_each(|n| ensemble.start(*n))?;
    ensemble.wait_until_all_serve()?;
    for n in members {
        let found = read_tree(ensemble, *n)?;
        tree::check_equal(expected, &found).context(format!("member {}", ensemble.id(*n)))?;
    }
    Ok(())
}

/// An election may interrupt the read, which is then repeated.
fn read_tree(ensemble: &Ensemble, n: usize) -> Result<Tree> {
    let mut tree = Tree::new();
    wait_until("the member returns its tree", || {
        tree = load::read_synced_tree(ensemble.address(n))?;
        Ok(true)
    })?;
    // Each member writes this znode itself when it starts.
    tree.remove("/zookeeper/config");
    Ok(tree)
}

#[derive(Deserialize)]
struct RecordedEnsemble {
    engine: String,
    ids: Vec<u64>,
    /// Standalone servers and the first two releases have none.
    identity: Option<i64>,
    /// It owns the znode `/ephemeral`.
    session: RecordedSession,
    tree: RecordedTree,
    earlier: Option<EarlierState>,
}

impl RecordedEnsemble {
    fn check(&self, ensemble: &mut Ensemble, members: &[usize]) -> Result<()> {
        open_write_and_reopen(ensemble, members, &self.tree)?;
        if let Some(identity) = self.identity {
            for n in members {
                let found: i64 = ensemble.metric(*n, "ensemble_identity")?.parse()?;
                ensure!(found == identity, "the identity is {found:x} instead of {identity:x}");
            }
        }
        let password = hex::decode(&self.session.password)?;
        let session = SessionCredentials { id: self.session.id, password };
        let mut client = Client::default();
        wait_until("the stored session is resumed", || {
            client = Client::from_session(session.clone());
            client.resume_session(ensemble.address(0), &ConnectParams::resume_session())?;
            Ok(true)
        })?;
        client.close()?;
        wait_until("the ephemeral znode has ended with its session", || {
            Ok(!read_tree(ensemble, 0)?.contains_key("/ephemeral"))
        })
    }
}

#[derive(Deserialize)]
struct RecordedSession {
    id: i64,
    password: String,
}

#[derive(Deserialize)]
struct EarlierState {
    zxid: String,
    tree: RecordedTree,
}

/// The znodes from which a backup or an export was made.
#[derive(Deserialize)]
struct RecordedFile {
    tree: RecordedTree,
}

#[derive(Deserialize)]
struct RecordedTree(BTreeMap<String, RecordedZnode>);

impl RecordedTree {
    fn decode(&self) -> Result<Tree> {
        self.0.iter().map(|(path, znode)| Ok((path.clone(), znode.decode()?))).collect()
    }
}

#[derive(Deserialize)]
struct RecordedZnode {
    /// In hexadecimal.
    data: Option<String>,
    /// The permissions, the scheme and the id of each entry.
    acl: Vec<(i32, String, String)>,
    #[serde(with = "RecordedStat")]
    stat: Stat,
}

impl RecordedZnode {
    fn decode(&self) -> Result<Znode> {
        let mut entries = Vec::new();
        for (perms, scheme, id) in self.acl.clone() {
            entries.push(Acl { perms, id: AuthId { scheme, id } });
        }
        let mut acl = Vec::new();
        jute::Writer::new(&mut acl).vector(&entries);
        Ok(Znode { data: self.data.as_ref().map(hex::decode).transpose()?, acl, stat: self.stat })
    }
}

/// A list of these numbers, in this order.
#[derive(Deserialize)]
#[serde(remote = "Stat")]
struct RecordedStat {
    czxid: i64,
    mzxid: i64,
    ctime: i64,
    mtime: i64,
    version: i32,
    cversion: i32,
    aversion: i32,
    ephemeral_owner: i64,
    data_length: i32,
    num_children: i32,
    pzxid: i64,
}

const NEW_ZNODE: &str = "/written-today";
