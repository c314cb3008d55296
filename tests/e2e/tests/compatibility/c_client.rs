//! ZooKeeper's C client, built with TLS and SASL support.

use anyhow::{Context, Result, ensure};
use e2e::servers::{Config, Server, ServerKind, repository_root, tool_cache_dir};
use std::process::{Command, Output};
use test_env::free_port;

const JAAS: &str = r#"
Server {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    user_bob="secret";
};
"#;

/// Runs one command in the C client's shell.
fn run(address: &str, options: &[&str], command: &str) -> Result<String> {
    let mut shell = Command::new(tool_cache_dir()?.join("c-client-3.8.0/cli"));
    shell.args(["--host", address, "--cmd", command]).args(options);
    let Output { status, stdout, stderr } = shell.output().context("run .ci/install")?;
    let text = format!("{}{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    ensure!(status.success(), "{text}");
    Ok(text)
}

#[test]
#[ignore = "needs the C client"]
fn c_client_connects_over_tls() -> Result<()> {
    let directory = repository_root().join("crates/security/tls/testdata");
    let file = |name: &str| directory.join(name).display().to_string();
    let port = free_port();
    let lines = vec![
        format!("secureClientPort={port}"),
        format!("ssl.keyStore.location={}", file("ec.jks")),
        format!("ssl.trustStore.location={}", file("trust.jks")),
        "ssl.keyStore.password=quorate".to_owned(),
        "ssl.trustStore.password=quorate".to_owned(),
    ];
    let _server = Server::start(ServerKind::QUORATE, Config { lines, properties: Vec::new() })?;
    let key = file("rsa.pem");
    let files = format!("{},{key},{key},quorate", file("trust.pem"));
    let said = run(&format!("127.0.0.1:{port}"), &["--ssl", &files], "create /by-tls data")?;
    ensure!(said.contains("name = /by-tls"), "{said}");
    Ok(())
}

#[test]
#[ignore = "needs the C client"]
fn c_client_authenticates_with_digest_md5() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = |name: &str, text: &str| -> Result<String> {
        let path = directory.path().join(name);
        std::fs::write(&path, text)?;
        Ok(path.display().to_string())
    };
    let property = format!("java.security.auth.login.config={}", file("jaas.conf", JAAS)?);
    let provider = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
    let lines = vec![
        "sessionRequireClientSASLAuth=true".to_owned(),
        format!("authProvider.sasl={provider}"),
    ];
    let server = Server::start(ServerKind::QUORATE, Config { lines, properties: vec![property] })?;
    let address = server.address().to_string();
    let password = file("password", "secret")?;
    let login = ["--mechlist", "DIGEST-MD5", "--server-fqdn", "zk-sasl-md5", "--user", "bob"];
    let options = [&login[..], &["--password-file", &password]].concat();
    let said = run(&address, &options, "ls /")?;
    ensure!(said.contains("/: rc = 0"), "{said}");
    Ok(())
}
