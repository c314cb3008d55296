//! The state of agents and embedded servers, their keys, sessions and ACLs, and exports of Consul.

use super::fixture::{Fixture, Query, wait_for_responses};
use anyhow::{Context, Result, ensure};
use e2e::http;
use e2e::operator::wait_until;
use e2e::signals::KilledOnDrop;
use serde::Deserialize;
use serde_json::Value;
use test_env::free_port;

/// An agent with an external ensemble.
pub(super) fn check_agent(fixture: &Fixture) -> Result<()> {
    let recorded: RecordedRegistry = fixture.expected()?;
    let mut ensemble = fixture.ensemble("zab", &[1])?;
    let mut agent = Agent::new("agent");
    agent.flags.push(format!("--ensemble={}", ensemble.address(0)));
    agent.start(fixture)?;
    wait_for_responses(&agent.http, &recorded.local).context("without the ensemble")?;
    ensemble.start_all()?;
    wait_for_responses(&agent.http, &recorded.stored)?;
    agent.write_service()?;
    agent.write_key()?;

    agent.kill();
    ensemble.kill(0)?;
    ensemble.start_all()?;
    agent.start(fixture)?;
    wait_for_responses(&agent.http, &recorded.local).context("after a restart")?;
    wait_for_responses(&agent.http, &recorded.stored).context("after a restart")?;
    agent.check_written_service()?;
    agent.check_written_key()?;
    agent.end_stored_session()
}

/// Three servers, and an agent that forwards to them.
pub(super) fn check_servers(fixture: &Fixture) -> Result<()> {
    let recorded: RecordedRegistry = fixture.expected()?;
    let mut servers = ["server-1", "server-2", "server-3"].map(Agent::server);
    let mut agent = Agent::new("agent");
    let joins = servers.each_ref().map(|it| format!("--join=127.0.0.1:{}", it.gossip_port));
    for member in servers.iter_mut().chain([&mut agent]) {
        member.flags.extend(joins.clone());
    }
    agent.start(fixture)?;
    // Once its saved catalog is days old, an agent serves it only after it has reached another one.
    let own = recorded.local.iter().filter(|query| query.request.starts_with("GET /v1/agent/"));
    wait_for_responses(&agent.http, own).context("without the servers")?;
    servers.iter_mut().try_for_each(|server| server.start(fixture))?;
    wait_for_responses(&agent.http, &recorded.local)?;
    wait_for_responses(&agent.http, &recorded.stored)?;
    agent.write_service()?;
    agent.write_key()?;

    servers.iter_mut().chain([&mut agent]).for_each(Agent::kill);
    servers.iter_mut().chain([&mut agent]).try_for_each(|member| member.start(fixture))?;
    wait_for_responses(&agent.http, &recorded.local).context("after a restart")?;
    for member in servers.iter().chain([&agent]) {
        wait_for_responses(&member.http, &recorded.stored).context("after a restart")?;
    }
    agent.check_written_service()?;
    agent.check_written_key()?;
    agent.end_stored_session()
}

/// A new server imports the file.
pub(super) fn check_consul_export(fixture: &Fixture) -> Result<()> {
    let recorded: RecordedRegistry = fixture.expected()?;
    let mut server = Agent::server("server-1");
    server.start(fixture)?;
    server.wait_for("GET /v1/kv/app/lock", "", 404)?;
    let target = ["--http", &server.http, "--token-file", "token"];
    fixture.run(&[&["agent", "import-consul", "export.json"], &target[..]].concat())?;
    wait_for_responses(&server.http, &recorded.stored)?;
    server.write_key()?;

    server.kill();
    server.start(fixture)?;
    wait_for_responses(&server.http, &recorded.stored).context("after a restart")?;
    server.check_written_key()?;
    server.end_stored_session()
}

#[derive(Deserialize)]
struct RecordedRegistry {
    /// The queries that an agent answers from its own files.
    #[serde(default)]
    local: Vec<Query>,
    /// The queries that need a quorum.
    stored: Vec<Query>,
}

/// An agent with the fixture's file `NAME.json`, on new ports.
struct Agent {
    flags: Vec<String>,
    gossip_port: u16,
    http: String,
    process: Option<KilledOnDrop>,
}

impl Agent {
    fn new(name: &str) -> Agent {
        let gossip_port = free_port();
        let http = format!("127.0.0.1:{}", free_port());
        let flags = vec![
            format!("-config-file={name}.json"),
            "--bind=127.0.0.1".to_owned(),
            format!("--port={gossip_port}"),
            format!("--http={http}"),
            format!("--dns=127.0.0.1:{}", free_port()),
        ];
        Agent { flags, gossip_port, http, process: None }
    }

    fn server(name: &str) -> Agent {
        let mut agent = Agent::new(name);
        agent.flags.push("--embedded-ensemble".to_owned());
        agent.flags.push(format!("-hcl=ports {{ server = {} }}", free_port()));
        agent
    }

    fn start(&mut self, fixture: &Fixture) -> Result<()> {
        self.process = Some(fixture.spawn(&[&["agent".to_owned()], &self.flags[..]].concat())?);
        Ok(())
    }

    /// A graceful stop would end the agent's sessions.
    fn kill(&mut self) {
        self.process = None;
    }

    /// Repeats a request until it gets this status, and returns the body.
    fn wait_for(&self, request: &str, body: &str, status: u16) -> Result<String> {
        let mut response = (0, String::new());
        wait_until(&format!("{request} gets the status {status}"), || {
            let token = [("X-Consul-Token", MANAGEMENT_TOKEN)];
            response = http::send(&*self.http, request, &token, body)?;
            ensure!(response.0 == status, "{response:?}");
            Ok(true)
        })?;
        Ok(response.1)
    }

    /// Also reports to the stored TTL check, which works only if the agent has its definition.
    fn write_service(&self) -> Result<()> {
        self.wait_for("PUT /v1/agent/service/register", r#"{"Name": "today"}"#, 200)?;
        self.wait_for("PUT /v1/agent/check/pass/service:shop", "", 200).map(drop)
    }

    fn check_written_service(&self) -> Result<()> {
        self.wait_for("GET /v1/agent/service/today", "", 200).map(drop)
    }

    fn write_key(&self) -> Result<()> {
        self.wait_for("PUT /v1/kv/today", "written", 200).map(drop)
    }

    fn check_written_key(&self) -> Result<()> {
        assert_eq!(self.wait_for("GET /v1/kv/today?raw", "", 200)?, "written");
        Ok(())
    }

    /// The session deletes the key that it has locked.
    fn end_stored_session(&self) -> Result<()> {
        let lock: Value = serde_json::from_str(&self.wait_for("GET /v1/kv/app/lock", "", 200)?)?;
        let session = lock[0]["Session"].as_str().context("the lock has no holder")?;
        self.wait_for(&format!("PUT /v1/session/destroy/{session}"), "", 200)?;
        self.wait_for("GET /v1/kv/app/lock", "", 404).map(drop)
    }
}

/// The `initial_management` token in the agents' files.
const MANAGEMENT_TOKEN: &str = "0c2b6e1c-5f0a-4d57-9b1e-3a7d4c8e9f10";
