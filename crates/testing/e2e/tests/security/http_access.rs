//! TLS, tokens, and the checks of `Host` and `Origin`, on the HTTP ports of every command.

use crate::operating::admin::ask;
use anyhow::{Context, Result, ensure};
use e2e::operator::{create_znode, wait_until};
use e2e::servers::{Config, Server, ServerKind, quorate_command};
use e2e::signals::KilledOnDrop;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Stdio;
use tempfile::TempDir;
use test_env::free_port;

/// A directory with `ca.crt`, `tls.crt` and `tls.key` for 127.0.0.1, and `tokens`.
pub(crate) fn secrets() -> Result<TempDir> {
    let (dir, mut ca) = (tempfile::tempdir()?, CertificateParams::default());
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.distinguished_name.push(DnType::CommonName, "ca");
    let (ca, key) = (CertifiedIssuer::self_signed(ca, KeyPair::generate()?)?, KeyPair::generate()?);
    let own = CertificateParams::new(["127.0.0.1".to_owned()])?.signed_by(&key, &ca)?;
    let files = [ca.pem(), own.pem(), key.serialize_pem(), "first\n".to_owned()];
    for (name, text) in ["ca.crt", "tls.crt", "tls.key", "tokens"].into_iter().zip(files) {
        fs::write(dir.path().join(name), text)?;
    }
    Ok(dir)
}

/// Runs our binary in `dir`. Returns its error output if it fails.
pub(crate) fn run(dir: &Path, line: &str) -> Result<Result<(), String>> {
    let (command, words) = line.split_once(' ').context("a command with arguments")?;
    let output =
        quorate_command(command)?.args(words.split_whitespace()).current_dir(dir).output()?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    Ok(if output.status.success() { Ok(()) } else { Err(errors) })
}

pub(crate) fn is_refused(dir: &Path, line: &str, cause: &str) -> Result<()> {
    let outcome = run(dir, line)?;
    ensure!(outcome.as_ref().is_err_and(|text| text.contains(cause)), "{line}: {outcome:?}");
    Ok(())
}

/// A process of our binary with an HTTP port.
struct Daemon {
    _process: KilledOnDrop,
    address: SocketAddr,
}

impl Daemon {
    fn start(dir: &Path, line: &str) -> Result<Daemon> {
        let (command, words) = line.split_once(' ').context("a command with arguments")?;
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let mut command = quorate_command(command)?;
        command.args(words.split_whitespace()).args(["--http", &address.to_string()]);
        let _process = KilledOnDrop(command.current_dir(dir).stdout(Stdio::null()).spawn()?);
        wait_until(line, || Ok(TcpStream::connect(address).is_ok()))?;
        Ok(Daemon { _process, address })
    }

    fn agent(dir: &Path, flags: &str) -> Result<Daemon> {
        Daemon::start(dir, &format!("agent --bind 127.0.0.1 --port 0 --dns 127.0.0.1:0 {flags}"))
    }
}

/// The status of a keep-alive GET.
fn status(address: SocketAddr, path: &str, headers: &str) -> Result<u16> {
    let mut socket = TcpStream::connect(address)?;
    write!(socket, "GET {path} HTTP/1.1\r\n{headers}\r\n\r\n")?;
    let line = BufReader::new(socket).lines().next().context("no response")??;
    Ok(line.split(' ').nth(1).context("no status")?.parse()?)
}

fn server_with_ports(lines: &[String]) -> Result<(Server, [SocketAddr; 2])> {
    let (admin, metrics) = (free_port(), free_port());
    let mut lines = lines.to_vec();
    lines.extend([
        format!("admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={admin}"),
        format!("metricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort={metrics}"),
        "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
            .to_owned(),
    ]);
    let server = Server::start(ServerKind::QUORATE, Config { lines, properties: Vec::new() })?;
    Ok((server, [admin, metrics].map(|port| SocketAddr::from(([127, 0, 0, 1], port)))))
}

#[test]
fn every_port_rejects_foreign_hosts_and_origins() -> Result<()> {
    let dir = secrets()?;
    let allowed = ["quorate.http.allowedHosts=zk.example.com".to_owned()];
    let (server, [admin, metrics]) = server_with_ports(&allowed)?;
    let agent = Daemon::agent(dir.path(), "--allow-host zk.example.com")?;
    let tx = format!(
        "tx serve --databases /dev/null --server {} --allow-host zk.example.com",
        server.address()
    );
    let tx = Daemon::start(dir.path(), &tx)?;
    for (address, path) in [
        (admin, "/commands/ruok"),
        (metrics, "/metrics"),
        (agent.address, "/v1/health/service/web"),
        (tx.address, "/v1/tx"),
    ] {
        for (headers, is_served) in [
            ("Host: localhost", true),
            ("Host: zk.example.com", true),
            ("Host: other.example.com", false),
            ("Host: localhost\r\nOrigin: http://other.example.com", false),
            ("Host: localhost\r\nSec-Fetch-Site: cross-site", false),
        ] {
            let status = status(address, path, headers)?;
            ensure!((status != 403) == is_served, "{path} with {headers:?}: {status}");
        }
    }
    Ok(())
}

#[test]
fn every_port_requires_a_token_from_the_current_file() -> Result<()> {
    let dir = secrets()?;
    let file = dir.path().join("tokens");
    let (server, [admin, metrics]) =
        server_with_ports(&[format!("quorate.http.tokenFile={}", file.display())])?;
    let agent = Daemon::agent(dir.path(), "--token-file tokens")?;
    fs::write(dir.path().join("auth"), "digest tx:secret")?;
    let flags = "--no-databases --token-file tokens --auth-file auth";
    let tx = format!("tx serve --server {} {flags}", server.address());
    let tx = Daemon::start(dir.path(), &tx)?;
    let ports = [
        (admin, "/commands"),
        (metrics, "/metrics"),
        (agent.address, "/v1/health/service/web"),
        (tx.address, "/v1/tx"),
    ];
    let refusals = |token: &str| -> Result<usize> {
        let header = format!("Authorization: Bearer {token}");
        ports.iter().map(|(at, path)| Ok(usize::from(status(*at, path, &header)? == 401))).sum()
    };
    ensure!((refusals("first")?, refusals("second")?) == (0, 4));
    ensure!(ask(admin, "GET", "/livez", "", &[])?.status == 200, "probes need no token");
    is_refused(
        dir.path(),
        &format!("agent members --http {}", agent.address),
        "token is required",
    )?;
    fs::write(&file, "second\n")?;
    wait_until("the new file counts", || Ok((refusals("first")?, refusals("second")?) == (4, 0)))
}

#[test]
fn an_agent_with_tls_requires_a_client_certificate() -> Result<()> {
    let secrets = secrets()?;
    let (dir, own) = (secrets.path(), "--tls-cert tls.crt --tls-key tls.key");
    let agent = Daemon::agent(dir, &format!("{own} --tls-client-ca ca.crt --token-file tokens"))?;
    let members = format!("agent members --token-file tokens --http {}", agent.address);
    ensure!(run(dir, &format!("{members} {own} --tls-ca ca.crt"))? == Ok(()));
    is_refused(dir, &members, "no agent responds")?;
    is_refused(dir, &format!("{members} --tls-ca ca.crt"), "no agent responds")?;
    is_refused(dir, "agent --tls-cert tls.crt", "it has no private key")?;
    is_refused(dir, "agent --token-file missing", "the token file missing")
}

#[test]
fn backup_works_over_https_with_a_token() -> Result<()> {
    let secrets = secrets()?;
    let (dir, path) = (secrets.path(), secrets.path().display());
    let (server, [admin, metrics]) = server_with_ports(&[
        format!("ssl.quorum.keyStore.location={path}/tls.crt,{path}/tls.key"),
        format!("admin.forceHttps=true\nquorate.http.tokenFile={path}/tokens"),
    ])?;
    create_znode(server.address(), "/kept")?;
    let backup = format!("backup file --admin https://{admin}");
    is_refused(dir, &format!("{backup} --tls-ca tls.key"), "no usable trusted certificate")?;
    is_refused(dir, &format!("{backup} --tls-ca ca.crt"), "--token-file")?;
    ensure!(run(dir, &format!("{backup} --tls-ca ca.crt --token-file tokens"))? == Ok(()));
    ensure!(fs::read(dir.join("file"))?.windows(5).any(|bytes| bytes == b"/kept"));
    let page = ask(metrics, "GET", "/metrics", "Authorization: Bearer first\r\n", &[])?.body;
    ensure!(String::from_utf8(page)?.contains("\nhttp_cert_expiry_timestamp_seconds "));
    Ok(())
}
