//! SASL authentication of third-party clients, and between ZooKeeper and Quorate members.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults::single_kind_config;
use e2e::load::{create_open_znode, read_synced_tree, superuser_session};
use e2e::servers::{Config, Server, ServerKind, reference_kind, tool_cache_dir};
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use tempfile::NamedTempFile;

/// Connects with kazoo, authenticates with DIGEST-MD5, and prints the root's children or the error.
const KAZOO: &str = r#"
import os, sys
from kazoo.client import KazooClient
address, user, password = sys.argv[1:]
login = dict(mechanism="DIGEST-MD5", username=user, password=password)
client = KazooClient(address, sasl_options=login, timeout=10)
try:
    client.start(timeout=20)
    print(*sorted(client.get_children("/")))
except Exception as error:
    print(type(error).__name__)
sys.stdout.flush()
os._exit(0)
"#;

const JAAS: &str = r#"
Server {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    user_bob="secret";
};
Client {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    username="bob"
    password="secret";
};
QuorumServer {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    user_member="shared";
};
QuorumLearner {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    username="member"
    password="shared";
};
"#;

fn jaas(text: &str) -> Result<NamedTempFile> {
    let mut file = NamedTempFile::new()?;
    file.write_all(text.as_bytes())?;
    Ok(file)
}

/// The configuration of a server with the users from this JAAS file.
fn with_jaas(file: &Path, lines: &[&str]) -> Config {
    Config { properties: vec![jaas_property(file)], ..Config::from_lines(lines) }
}

fn jaas_property(file: &Path) -> String {
    format!("java.security.auth.login.config={}", file.display())
}

/// Runs the kazoo script and returns its output.
fn kazoo(address: SocketAddr, user: &str, password: &str) -> Result<String> {
    let output = Command::new(tool_cache_dir()?.join("kazoo-suite/venv-2.11.0/bin/python"))
        .args(["-c", KAZOO, &address.to_string(), user, password])
        .output()
        .context("kazoo, which .ci/install installs")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// The Java client's identities on the server, as printed by zkCli's `whoami`.
fn java(address: SocketAddr, file: &Path) -> Result<String> {
    let classes = match reference_kind() {
        ServerKind::Reference39 => format!("{}/zookeeper-3.9.5/*", tool_cache_dir()?.display()),
        ServerKind::Reference38 | ServerKind::Ours(_) => "/usr/share/java/*".to_owned(),
    };
    let output = Command::new("java")
        .args(["-XX:TieredStopAtLevel=1", "-cp", &classes, "-Dzookeeper.fips-mode=false"])
        .arg(format!("-Djava.security.auth.login.config={}", file.display()))
        .args(["org.apache.zookeeper.ZooKeeperMain", "-server", &address.to_string()])
        .args(["-waitforconnection", "whoami"])
        .output()?;
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
#[ignore = "needs kazoo"]
fn kazoo_gets_auth_failed_from_a_server_without_sasl() -> Result<()> {
    let server = Server::start(ServerKind::QUORATE, Config::default())?;
    ensure!(kazoo(server.address(), "bob", "secret")? == "AuthFailedError");
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper, kazoo"]
fn kazoo_and_java_clients_authenticate() -> Result<()> {
    let file = jaas(JAAS)?;
    let provider = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
    let server = Server::start(ServerKind::QUORATE, with_jaas(file.path(), &[provider]))?;
    ensure!(kazoo(server.address(), "bob", "secret")? == "zookeeper");
    ensure!(kazoo(server.address(), "bob", "guess")? == "AuthFailedError");
    ensure!(server.log_tail().contains("wrong password for user"), "{}", server.log_tail());
    let told = java(server.address(), file.path())?;
    ensure!(told.contains("sasl: bob"), "{told}");
    Ok(())
}

/// Settings with which members authenticate to each other and reject unauthenticated peers.
const DEMANDED: [&str; 3] = [
    "quorum.auth.enableSasl=true",
    "quorum.auth.learnerRequireSasl=true",
    "quorum.auth.serverRequireSasl=true",
];

/// Writes at each member, and checks that all members have all writes.
fn write_everywhere(ensemble: &mut Ensemble, round: usize) -> Result<()> {
    ensemble.wait_until_all_serve()?;
    for n in 0..ensemble.size() {
        create_open_znode(
            &mut superuser_session(ensemble.address(n))?,
            &format!("/{round}-{n}"),
            "",
        )?;
    }
    for n in 0..ensemble.size() {
        let tree = read_synced_tree(ensemble.address(n))?;
        let has = |of: usize| tree.contains_key(&format!("/{round}-{of}"));
        ensure!((0..ensemble.size()).all(has), "member {} lacks a write", n + 1);
    }
    Ok(())
}

fn members(kinds: [ServerKind; 3], file: Option<&Path>, lines: &[&str]) -> Result<Ensemble> {
    let mut config = single_kind_config(&kinds[0]);
    config.lines.push("fips-mode=false".to_owned());
    config.lines.extend(lines.iter().map(|line| (*line).to_owned()));
    config.properties.extend(file.map(jaas_property));
    Ensemble::new(&kinds, config)
}

#[test]
#[ignore = "needs ZooKeeper"]
fn members_of_both_kinds_authenticate_each_other() -> Result<()> {
    let file = jaas(JAAS)?;
    for kinds in [
        [ServerKind::QUORATE, ServerKind::QUORATE, reference_kind()],
        [reference_kind(), ServerKind::QUORATE, ServerKind::QUORATE],
    ] {
        let mut ensemble = members(kinds, Some(file.path()), &DEMANDED)?;
        ensemble.start_led_by_last_voter()?;
        write_everywhere(&mut ensemble, 0)?;
        ensemble.kill(2)?;
        ensemble.wait_until_all_serve()?;
        ensemble.start(2)?;
        write_everywhere(&mut ensemble, 1)?;
    }
    Ok(())
}

#[test]
fn members_over_raft_authenticate_each_other() -> Result<()> {
    let file = jaas(JAAS)?;
    let mut ensemble = members(
        [ServerKind::RAFT, ServerKind::RAFT, ServerKind::RAFT],
        Some(file.path()),
        &DEMANDED,
    )?;
    ensemble.start_all()?;
    write_everywhere(&mut ensemble, 0)
}

/// The three steps from ZooKeeper's manual, each as a rolling restart. A quorum exists throughout.
#[test]
fn rolling_restarts_enable_quorum_sasl() -> Result<()> {
    let file = jaas(JAAS)?;
    let ours = [ServerKind::QUORATE, ServerKind::QUORATE, ServerKind::QUORATE];
    let mut ensemble = members(ours, Some(file.path()), &[])?;
    ensemble.start_all()?;
    for (round, line) in DEMANDED.into_iter().enumerate() {
        for n in 0..ensemble.size() {
            ensemble.add_config_line(n, line);
            ensemble.restart(n)?;
        }
        write_everywhere(&mut ensemble, round)?;
    }
    Ok(())
}

/// Partway through a rolling restart that enables SASL, some members authenticate and others do not
/// yet.
#[test]
#[ignore = "needs ZooKeeper"]
fn members_with_and_without_sasl_work_together() -> Result<()> {
    let file = jaas(JAAS)?;
    for first in [0, 1] {
        let kinds = [ServerKind::QUORATE, reference_kind(), ServerKind::QUORATE];
        let mut ensemble = members(kinds, Some(file.path()), &DEMANDED[..1])?;
        (first..ensemble.size()).step_by(2).for_each(|n| ensemble.add_config_line(n, DEMANDED[1]));
        ensemble.start_all()?;
        write_everywhere(&mut ensemble, 0)?;
    }
    Ok(())
}

#[test]
fn a_member_with_a_wrong_password_is_refused() -> Result<()> {
    let (right, wrong) = (jaas(JAAS)?, jaas(&JAAS.replace("\"shared\"", "\"guess\""))?);
    let mut ensemble =
        members([ServerKind::QUORATE, ServerKind::QUORATE, ServerKind::QUORATE], None, &DEMANDED)?;
    ensemble.found_with_quorum();
    for (n, file) in [&right, &right, &wrong].into_iter().enumerate() {
        ensemble.add_config_line(n, &jaas_property(file.path()));
        ensemble.start(n)?;
    }
    ensemble.wait_until_serving(0)?;
    ensemble.wait_until_serving(1)?;
    create_open_znode(&mut superuser_session(ensemble.address(0))?, "/x", "")?;
    ensemble.wait_for_log(0, "wrong password for user \"member\"")
}
