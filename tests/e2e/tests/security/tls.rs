//! TLS between Quorate and ZooKeeper servers, and with ZooKeeper's client.
//!
//! All sides use the same certificate, which is in the trust store. The files are in the test data
//! of the `tls` crate.

use crate::operating::admin::ask;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults::{self, Fault, FaultCampaign};
use e2e::load::create_open_znode;
use e2e::play::Client;
use e2e::servers::{Config, Server, ServerKind, quorate_command, reference_kind, repository_root};
use std::path::Path;
use std::process::Command;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use wire::quorum::PeerType::Participant;

/// The key store and trust store settings, with this key prefix.
fn stores(prefix: &str) -> Vec<String> {
    let directory = repository_root().join("crates/security/tls/testdata");
    let stores = [("keyStore", "ec.jks"), ("trustStore", "trust.jks")];
    let lines = stores.iter().flat_map(|(store, file)| {
        let location = format!("{prefix}.{store}.location={}", directory.join(file).display());
        [location, format!("{prefix}.{store}.password=quorate")]
    });
    lines.collect()
}

fn check(kinds: &[ServerKind; 3]) -> Result<()> {
    let mut config = faults::single_kind_config(&kinds[0]);
    config.lines.extend(stores("ssl.quorum"));
    config.lines.push("sslQuorum=true".to_owned());
    let mut ensemble = Ensemble::new(kinds, config)?;
    ensemble.start_led_by_last_voter()?;
    for n in 0..3 {
        create_open_znode(&mut Client::open(ensemble.address(n))?, &format!("/{n}"), "")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn members_of_both_kinds_work_together_over_tls() {
    check(&[reference_kind(), reference_kind(), ServerKind::QUORATE]).unwrap();
    check(&[ServerKind::QUORATE, ServerKind::QUORATE, reference_kind()]).unwrap();
}

#[test]
fn members_over_raft_work_together_over_tls() {
    check(&[ServerKind::RAFT, ServerKind::RAFT, ServerKind::RAFT]).unwrap();
}

#[test]
fn links_of_paxos_are_encrypted() {
    check(&[ServerKind::PAXOS, ServerKind::PAXOS, ServerKind::PAXOS]).unwrap();
}

/// The steps from ZooKeeper's manual: all members accept both TLS and plaintext, then all connect
/// with TLS, then none accepts plaintext.
#[test]
#[ignore = "needs ZooKeeper; slow"]
fn an_ensemble_changes_to_tls_under_load() {
    let kinds = [reference_kind(), ServerKind::QUORATE, ServerKind::QUORATE];
    let members = kinds.clone().map(|kind| (kind, Participant));
    let mut campaign = FaultCampaign::start(&members, &[], 1).unwrap();
    for n in 0..kinds.len() {
        stores("ssl.quorum").iter().for_each(|line| campaign.ensemble.add_config_line(n, line));
    }
    for step in ["portUnification=true", "sslQuorum=true", "portUnification=false"] {
        for (n, kind) in kinds.iter().enumerate() {
            campaign.run_round(Fault::Kill(n)).unwrap();
            campaign.ensemble.add_config_line(n, step);
            campaign.run_round(Fault::Start(n, kind.clone())).unwrap();
        }
    }
    campaign.finish().unwrap();
}

/// Runs one command of ZooKeeper's shell over TLS, and returns what it prints.
fn shell(port: u16, command: &[&str]) -> Result<String> {
    let java = Path::new("/usr/share/java");
    let jars = ["zookeeper", "slf4j-simple", "netty-codec", "netty-resolver", "commons-cli"];
    let jars = jars.map(|name| java.join(format!("{name}.jar")).display().to_string());
    let native = java.join("netty-transport-native-unix-common.jar").display().to_string();
    let flags = stores("zookeeper.ssl").into_iter().map(|line| format!("-D{line}"));
    let output = Command::new("java")
        .args(flags)
        .arg("-Dzookeeper.client.secure=true")
        .arg("-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty")
        .arg("-Dzookeeper.ssl.hostnameVerification=false")
        .args(["-cp", &format!("{}:{native}", jars.join(":"))])
        .args(["org.apache.zookeeper.ZooKeeperMain", "-server", &format!("127.0.0.1:{port}")])
        .args(command)
        .output()
        .context("java")?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    ensure!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    Ok(text(&output.stdout))
}

#[test]
#[ignore = "needs ZooKeeper"]
fn zookeeper_client_authenticates_with_its_tls_certificate() {
    let port = test_env::free_port();
    let mut lines = stores("ssl");
    lines.push(format!("secureClientPort={port}"));
    let config = Config { lines, properties: Vec::new() };
    let _server = Server::start(ServerKind::QUORATE, config).unwrap();
    shell(port, &["create", "/a", "data", "auth::cdrwa"]).unwrap();
    assert!(shell(port, &["get", "/a"]).unwrap().contains("data"));
    let list = shell(port, &["getAcl", "/a"]).unwrap();
    assert!(list.contains("'x509,'CN=ec.example%2CO=Quorate"), "{list}");
}

#[test]
fn the_admin_server_authenticates_a_client_by_its_certificate() -> Result<()> {
    let testdata = |name| {
        let path = repository_root().join("crates/security/tls/testdata").join(name);
        tls::KeyOrTrustStore {
            password: tls::PasswordSource::Text("quorate".to_owned()),
            ..tls::KeyOrTrustStore::at(path)
        }
    };
    let admin = std::net::SocketAddr::from(([127, 0, 0, 1], test_env::free_port()));
    let mut lines = stores("ssl.quorum");
    lines.extend([
        format!("admin.serverPort={}", admin.port()),
        "admin.enableServer=true\nadmin.serverAddress=127.0.0.1".to_owned(),
        "admin.portUnification=true\nadmin.needClientAuth=true".to_owned(),
        "authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider".to_owned(),
        "X509AuthenticationProvider.superUser=CN=ec.example,O=Quorate".to_owned(),
    ]);
    let server = Server::start(ServerKind::QUORATE, Config { lines, properties: Vec::new() })?;
    let mut shell = quorate_command("shell")?;
    shell.args(["-server", &server.address().to_string()]);
    ensure!(shell.args(["setAcl", "/", "world:anyone:r"]).status()?.success());
    let (path, login) = ("/commands/snapshot?streaming=false", "Authorization: x509\r\n");
    ensure!(ask(admin, "GET", path, login, &[])?.status == 401, "no certificate was shown");
    for (store, status) in [("rsa.pem", "403"), ("ec.jks", "200")] {
        let (key_store, trust_store) = (Some(testdata(store)), Some(testdata("trust.jks")));
        let options = tls::Options { key_store, trust_store, ..tls::Options::default() };
        let answer = tokio::runtime::Runtime::new()?.block_on(async {
            let socket = tokio::net::TcpStream::connect(admin).await?;
            let mut stream = tls::Client::open(options)?.connect(socket, "ec.example").await?;
            let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\n{login}\r\n");
            stream.write_all(request.as_bytes()).await?;
            let mut begin = [0; 12];
            stream.read_exact(&mut begin).await?;
            anyhow::Ok(String::from_utf8_lossy(&begin).into_owned())
        })?;
        ensure!(answer.ends_with(status), "{store}: {answer}");
    }
    Ok(())
}
