//! TLS, tokens, and the checks of `Host` and `Origin`, on the HTTP ports of every command.

use crate::operating::admin::{SUPER, ask};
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
fn only_a_configured_credential_lets_a_proxied_client_touch_data() -> Result<()> {
    let dir = secrets()?;
    let (server, [admin, _]) = server_with_ports(&[SUPER.to_owned()])?;
    let proxied = |admin, head: &str, command: &str| {
        let head = format!("X-Forwarded-For: 192.0.2.1\r\n{head}");
        ask(admin, "GET", &format!("/commands/{command}"), &head, &[])
    };
    check_admin_access(|head, command| Ok(proxied(admin, head, command)?.status))?;
    let error = |admin, head: &str| -> Result<String> {
        Ok(String::from_utf8_lossy(&proxied(admin, head, "snapshot")?.body).into_owned())
    };
    ensure!(error(admin, ANY)?.contains("are not the superuser's"));
    ensure!(!error(admin, "")?.contains("are not the superuser's"));
    // While `/` is open, any client can do this.
    let claim = "setAcl / digest:any:r/5UaRiHdnRoYXWMSTGK5Km4t54=:cdrwa";
    ensure!(run(dir.path(), &format!("shell --server {} {claim}", server.address()))? == Ok(()));
    ensure!(proxied(admin, ANY, "snapshot")?.status == 403);
    ensure!(ask(admin, "GET", "/commands/snapshot", ANY, &[])?.status == 200, "loopback");
    let tokens = format!("quorate.http.tokenFile={}", dir.path().join("tokens").display());
    let (_server, [admin, _]) = server_with_ports(&[tokens])?;
    wait_until("the server is ready", || Ok(ask(admin, "GET", "/readyz", "", &[])?.status == 200))?;
    for head in ["Authorization: Bearer first\r\n", "X-Quorate-Token: first\r\n"] {
        ensure!(error(admin, head)?.contains("`X-Quorate-Token: TOKEN`, and `Authorization: ip`"));
    }
    for command in ["snapshot", "dump"] {
        let head = format!("{ANY}X-Quorate-Token: first\r\n");
        ensure!(proxied(admin, &head, command)?.status == 200, "{command}");
    }
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn only_a_configured_credential_lets_another_host_touch_data() -> Result<()> {
    let (dir, network) = (secrets()?, e2e::network::Network::new(2)?);
    let [here, there] = &network.namespaces[..] else { unreachable!() };
    let config = Config::from_lines(&["admin.enableServer=true", SUPER]);
    let _server = here.run(|| Server::start(ServerKind::QUORATE, config))?;
    let admin = SocketAddr::from((here.address, 8080));
    fs::write(dir.path().join("auth"), "digest super:pw\n")?;
    there.run(|| {
        check_admin_access(|head, command| {
            Ok(ask(admin, "GET", &format!("/commands/{command}"), head, &[])?.status)
        })?;
        ensure!(ask(admin, "GET", "/readyz", "", &[])?.status == 200);
        ensure!(run(dir.path(), &format!("ensemble status --admin {admin}"))? == Ok(()));
        let backup = format!("backup file --admin {admin}");
        is_refused(dir.path(), &backup, "quorate.http.tokenFile: give one of them")?;
        let top = quorate_command("top")?.args(["--once", &format!("--admin={admin}")]).output()?;
        ensure!(String::from_utf8_lossy(&top.stdout).contains("superuser"), "{top:?}");
        for line in [backup, format!("top --once --admin {admin}")] {
            ensure!(run(dir.path(), &format!("{line} --auth-file auth"))? == Ok(()), "{line}");
        }
        Ok(())
    })
}

/// Checks the statuses that `ask` gets, with these headers and this command, from a server whose
/// root has an open ACL.
fn check_admin_access(ask: impl Fn(&str, &str) -> Result<u16>) -> Result<()> {
    // Until the admin server has a running server, it gives the status 200 and an error.
    wait_until("the admin server is ready", || Ok(ask("", "snapshot")? != 200))?;
    for command in
        ["snapshot", "rest", "end_session", "shed", "limit_rate", "dump", "wchc", "wchp", "top"]
    {
        for head in [ANY, "", "Authorization: ip\r\n", "Authorization: digest super:wrong\r\n"] {
            let status = ask(head, command)?;
            ensure!(status == 403, "{command} with {head:?}: {status}");
        }
        // A command that needs POST gets this far only if it is authorized.
        let status = ask("Authorization: digest super:pw\r\n", command)?;
        ensure!(matches!(status, 200 | 405), "{command}: {status}");
    }
    for command in ["ruok", "mntr", "srvr", "stat", "cons", "wchs", "leader"] {
        ensure!(ask("", command)? == 200, "{command}");
    }
    Ok(())
}

const ANY: &str = "Authorization: digest any:thing\r\n";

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
