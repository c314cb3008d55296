//! Tests `quorate top` and its actions against ensembles of every engine, and beside ZooKeeper.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::{Config, ServerKind, quorate_command, reference_kind};
use quorate_client::{Acl, AuthId, Client, Error, ZnodeMode};
use serde_json::Value;
use std::net::SocketAddr;
use tokio::runtime::Runtime;

struct Fixture {
    ensemble: Ensemble,
    admin: String,
    runtime: Runtime,
}

fn list(addresses: &[SocketAddr]) -> String {
    Vec::from_iter(addresses.iter().map(SocketAddr::to_string)).join(",")
}

/// Runs `quorate top`. Returns whether it has succeeded, and all of its output.
fn top(arguments: &[&str]) -> Result<(bool, String)> {
    let output = quorate_command("top")?.args(arguments).output()?;
    Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

fn json(arguments: &[&str]) -> Result<Value> {
    let (_, text) = top(&[arguments, &["--json"]].concat())?;
    serde_json::from_str(&text).context(text)
}

impl Fixture {
    fn start(kinds: &[ServerKind]) -> Result<Fixture> {
        let lines = [
            "tickTime=2000",
            "initLimit=20",
            "syncLimit=10",
            "4lw.commands.whitelist=*",
            "localSessionsEnabled=true",
            "localSessionsUpgradingEnabled=true",
        ];
        let (mut ensemble, mut admin) =
            Ensemble::new(kinds, Config::from_lines(&lines))?.with_admin_servers();
        admin.truncate(kinds.iter().filter(|kind| kind.is_ours()).count());
        if admin.len() < kinds.len() {
            ensemble.add_config_line(2, "admin.enableServer=false");
            ensemble.start_led_by_last_voter()?;
        } else {
            ensemble.start_all()?;
        }
        ensemble.wait_until_all_serve()?;
        Ok(Fixture { ensemble, admin: list(&admin), runtime: Runtime::new()? })
    }

    /// Connects to a member. The session is local, unless it owns an ephemeral znode.
    fn connect(&self, n: usize, ephemeral: Option<&str>) -> Result<Client> {
        self.runtime.block_on(async {
            let builder = Client::builder(&self.ensemble.address(n).to_string());
            let client = builder.auth("digest", "app:secret").connect().await?;
            if let Some(path) = ephemeral {
                client.create(path, "data").mode(ZnodeMode::Ephemeral).await?;
            }
            Ok(client)
        })
    }

    fn act(&self, arguments: &[&str]) -> Result<(bool, String)> {
        top(&[arguments, &["--admin", &self.admin]].concat())
    }

    fn end(&self, client: &Client) -> Result<()> {
        let session = session_of(client);
        let (succeeded, text) = self.act(&["end-session", &session])?;
        ensure!(succeeded, "{text}");
        wait_until("the client sees that its session has expired", || {
            let read = self.runtime.block_on(async { client.exists("/").await });
            Ok(matches!(read, Err(Error::SessionExpired)))
        })?;
        let (succeeded, text) = self.act(&["end-session", &session])?;
        ensure!(!succeeded && text.contains("no member knows"), "{text}");
        Ok(())
    }

    /// The members must be measuring already.
    fn finds_who_fills_a_subtree(&self, client: &Client, servers: &str) -> Result<()> {
        self.runtime.block_on(async { client.create("/jobs", "").await })?;
        wait_until("a report shows the writer and its growth", || {
            let job = client.create("/jobs/job-", "data").mode(ZnodeMode::PersistentSequential);
            self.runtime.block_on(async { job.await })?;
            let report = json(&["--server", servers, "--sort", "growth", "--path", "/jobs"])?;
            let rows = ["sessions", "writers"].map(|table| &report[table][0]);
            let is_culprit = |row: &&Value| {
                row["name"] == session_of(client)
                    && row["growth_bytes_per_second"].as_i64() > Some(0)
            };
            Ok(rows.iter().all(is_culprit) && rows[1]["path"] == "/jobs")
        })
    }

    fn ends_the_sessions_of_every_member(&self) -> Result<()> {
        for n in 0..3 {
            self.end(&self.connect(n, Some("/member"))?)?;
            if self.ensemble.kind(n).is_ours() {
                self.end(&self.connect(n, None)?)?;
            }
        }
        self.ensemble.wait_for_log(0, "an operator has ended a session")
    }
}

fn session_of(client: &Client) -> String {
    format!("{:#x}", client.status().identity.session_id)
}

fn finds_and_stops_a_client(kind: &ServerKind) -> Result<()> {
    let mut fixture = Fixture::start(&[kind.clone(), kind.clone(), kind.clone()])?;
    fixture.ends_the_sessions_of_every_member()?;
    let client = fixture.connect(2, Some("/member"))?;
    let servers = list(&fixture.ensemble.addresses());
    for source in [["--server", &servers], ["--admin", &fixture.admin]] {
        let report = json(&[&source[..], &["--sort", "ephemerals"]].concat())?;
        let [session, identity, path] =
            ["sessions", "identities", "paths"].map(|it| &report[it][0]);
        ensure!(
            session["name"] == session_of(&client) && session["member"].is_string(),
            "{report}"
        );
        ensure!(identity["name"] == "digest:app" && path["name"] == "/member", "{report}");
        ensure!([session, identity, path].iter().all(|row| row["ephemerals"] == 1), "{report}");
    }

    fixture.finds_who_fills_a_subtree(&client, &servers)?;

    ensure!(fixture.act(&["limit", "digest:app", "5"])?.0);
    let limits = || Ok(json(&["limits", "--admin", &fixture.admin])?["rate_limits"].take());
    wait_until("the limit delays a request", || {
        fixture.runtime.block_on(async {
            tokio::try_join!(async { client.exists("/").await }, async { client.exists("/").await })
        })?;
        limits().map(|limits: Value| limits[2]["delayed"].as_u64() > Some(0))
    })?;
    fixture.ensemble.wait_for_log(2, "delayed a request")?;
    ensure!(fixture.act(&["unlimit", "digest:app"])?.0 && limits()? == Value::Array(Vec::new()));

    // The client cannot reconnect, because it knows only the member that is killed.
    fixture.ensemble.kill(2)?;
    wait_until("the session ends", || Ok(fixture.act(&["end-session", &session_of(&client)])?.0))?;
    let (succeeded, text) = top(&["--server", &servers])?;
    ensure!(succeeded && text.contains("2 of 3") && text.contains("unreachable"), "{text}");
    let (succeeded, text) = fixture.act(&["limit", "127.0.0.9", "5"])?;
    ensure!(!succeeded && text.contains("1 of 3 members are unchanged"), "{text}");
    fixture.connect(0, Some("/member")).map(drop)
}

#[test]
fn over_zab_an_operator_finds_and_stops_a_client() -> Result<()> {
    finds_and_stops_a_client(&ServerKind::QUORATE)
}

#[test]
fn over_raft_an_operator_finds_and_stops_a_client() -> Result<()> {
    finds_and_stops_a_client(&ServerKind::RAFT)
}

#[test]
fn over_paxos_an_operator_finds_and_stops_a_client() -> Result<()> {
    finds_and_stops_a_client(&ServerKind::PAXOS)
}

#[test]
fn over_totem_an_operator_finds_and_stops_a_client() -> Result<()> {
    finds_and_stops_a_client(&ServerKind::TOTEM)
}

#[test]
fn actions_need_all_permissions_on_the_root() -> Result<()> {
    let fixture = Fixture::start(&[ServerKind::QUORATE, ServerKind::QUORATE, ServerKind::QUORATE])?;
    let client = fixture.connect(0, None)?;
    let acl = vec![Acl { perms: 31, id: AuthId::new("auth", "") }];
    fixture.runtime.block_on(async { client.set_acl("/", acl, None).await })?;
    let admin = fixture.admin.split(',').next().context("no admin server")?;
    let (dir, session) = (tempfile::tempdir()?, session_of(&client));
    let file = dir.path().join("identity").display().to_string();
    std::fs::write(&file, "digest app:secret\n")?;
    for action in [&["limit", "127.0.0.9", "5"][..], &["end-session", &session]] {
        let (succeeded, text) = top(&[action, &["--admin", admin]].concat())?;
        ensure!(!succeeded && text.contains("--auth-file"), "{text}");
        let (succeeded, text) = top(&[action, &["--admin", admin, "--auth-file", &file]].concat())?;
        ensure!(succeeded, "{text}");
    }
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn under_a_zookeeper_leader_an_operator_ends_sessions() -> Result<()> {
    let fixture = Fixture::start(&[ServerKind::QUORATE, ServerKind::QUORATE, reference_kind()])?;
    fixture.ends_the_sessions_of_every_member()?;
    let (succeeded, text) = top(&["--server", &list(&fixture.ensemble.addresses())])?;
    ensure!(succeeded && text.contains("runs ZooKeeper"), "{text}");
    Ok(())
}
