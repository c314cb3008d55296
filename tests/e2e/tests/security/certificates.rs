//! Certificates and key stores created by `openssl` and `keytool`, tested against ZooKeeper and
//! Quorate.

mod chains;

use anyhow::{Context, Result, ensure};
use chains::{CHAINS, Certificate, Verdict};
use e2e::operator::wait_until;
use e2e::servers::{Config, Server, ServerKind, reference_kind};
use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use test_env::free_port;

fn shell(dir: &Path, line: &str) -> Result<Output> {
    Ok(Command::new("sh").args(["-ec", line]).current_dir(dir).output()?)
}

fn run(dir: &Path, line: &str) -> Result<()> {
    let output = shell(dir, line)?;
    ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Writes `NAME.key` and `NAME.crt`. Without an issuer the certificate is self-signed.
fn make(dir: &Path, name: &str, issuer: Option<&str>, kind: &Certificate) -> Result<()> {
    let Certificate { key, extensions, options } = kind;
    let signer =
        issuer.map_or(format!("-key {name}.key"), |it| format!("-CA {it}.crt -CAkey {it}.key"));
    // Without extensions, OpenSSL before 3.2 writes an X.509 version 1 certificate.
    let file = if extensions.is_empty() { String::new() } else { format!("-extfile {name}.ext") };
    fs::write(dir.join(format!("{name}.ext")), extensions.replace("; ", "\n"))?;
    run(
        dir,
        &format!(
            "{key} > {name}.key; openssl req -new -key {name}.key -subj /CN={name} | \
             openssl x509 -req {signer} -days 30 {file} {options} -out {name}.crt"
        ),
    )
}

/// Creates a chain. Returns the name of its last certificate, and writes the others to
/// `NAME.chain`.
fn make_chain(dir: &Path, name: &str, chain: &[Certificate]) -> Result<String> {
    let names: Vec<String> = (0..chain.len()).map(|depth| format!("{name}-{depth}")).collect();
    for (depth, kind) in chain.iter().enumerate().rev() {
        make(dir, &names[depth], names.get(depth + 1).map(String::as_str), kind)?;
    }
    let presented = &names[..(names.len() - 1).max(1)];
    run(dir, &format!("cat {}.crt > {name}.chain", presented.join(".crt ")))?;
    names.last().cloned().context("a chain has a certificate")
}

/// A server with a secure port, whose stores are in `dir`.
fn start(kind: ServerKind, dir: &Path, key_store: &str, lines: &[&str]) -> Result<(Server, u16)> {
    let (port, in_dir) = (free_port(), |file: &str| dir.join(file).display().to_string());
    let key_store: Vec<String> = key_store.split(',').map(in_dir).collect();
    let mut lines: Vec<String> = lines.iter().map(ToString::to_string).collect();
    lines.extend([
        format!("secureClientPort={port}\nssl.keyStore.location={}", key_store.join(",")),
        format!("ssl.trustStore.location={}", in_dir("trust.pem")),
        "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory".to_owned(),
    ]);
    Ok((Server::start(kind, Config { lines, properties: Vec::new() })?, port))
}

/// Whether the OpenSSL client gets a response over TLS. The client's security level is lowered, so
/// that it can present weak certificates too.
fn is_served(dir: &Path, port: u16, options: &str) -> Result<bool> {
    let client = "timeout 60 openssl s_client -quiet -cipher DEFAULT:@SECLEVEL=0";
    let output =
        shell(dir, &format!("printf srvr | {client} -connect 127.0.0.1:{port} {options}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(!errors.contains("error setting") && !errors.contains("Could not"), "{errors}");
    Ok(String::from_utf8_lossy(&output.stdout).contains("Mode: standalone"))
}

#[test]
#[ignore = "needs ZooKeeper; slow"]
fn chains_get_the_verdict_that_zookeeper_gives() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let dir = directory.path();
    make(dir, "server", None, &chains::PEER)?;
    run(dir, "cat server.key server.crt > server.pem")?;
    for (name, chain, _) in CHAINS {
        let top = make_chain(dir, name, chain)?;
        if *name != "stranger" {
            run(dir, &format!("cat {top}.crt >> trust.pem"))?;
        }
    }
    let protocols = [
        "ssl.enabledProtocols=TLSv1.2,TLSv1.3",
        "ssl.ciphersuites=TLS_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    ];
    let (_theirs, their_port) = start(reference_kind(), dir, "server.pem", &protocols)?;
    let (ours, our_port) = start(ServerKind::QUORATE, dir, "server.pem", &protocols)?;
    let mut wrong = Vec::new();
    for (name, _, verdict) in CHAINS {
        for version in ["-tls1_3", "-tls1_2"] {
            let expected = match verdict {
                Verdict::Accepted => [true, true],
                Verdict::Refused(_) => [false, false],
                Verdict::OnlyOursRefuses(_) => [true, false],
                Verdict::OnlyOursAccepts => [false, true],
                Verdict::OursNeedsTls13 => [true, version == "-tls1_3"],
            };
            let files =
                format!("{version} -key {name}-0.key -cert {name}.chain -cert_chain {name}.chain");
            let found = [is_served(dir, their_port, &files)?, is_served(dir, our_port, &files)?];
            if found != expected {
                wrong.push(format!("{name} {version}: ZooKeeper and ours serve it: {found:?}"));
            }
        }
    }
    ensure!(wrong.is_empty(), "{}\n{}", wrong.join("\n"), ours.log_tail());
    causes_are_named(dir)
}

/// Gets the cause of each refusal from the `tls` library, because the server logs only one refusal
/// per second.
fn causes_are_named(dir: &Path) -> Result<()> {
    let store = |name| Some(tls::KeyOrTrustStore::at(dir.join(name)));
    let (key_store, trust_store) = (store("server.pem"), store("trust.pem"));
    let server = tls::Server::open(tls::Options { key_store, trust_store, ..Default::default() })?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))?;
    let port = listener.local_addr()?.port();
    for (name, _, verdict) in CHAINS {
        let (Verdict::Refused(cause) | Verdict::OnlyOursRefuses(cause)) = verdict else { continue };
        let files = format!("-key {name}-0.key -cert {name}.chain -cert_chain {name}.chain");
        let refusal = std::thread::scope(|scope| {
            scope.spawn(|| is_served(dir, port, &files));
            runtime.block_on(async {
                let (socket, address) = listener.accept().await?;
                server.accept(socket, address.ip()).await.map(drop)
            })
        });
        let refusal = refusal.err().map_or_default(|error| error.to_string());
        ensure!(refusal.contains(cause), "{name}: {refusal:?} lacks {cause:?}");
    }
    Ok(())
}

/// The names of the key stores. Each comes with the command that creates the store from a chain's
/// `NAME-0.*` files.
const KEY_STORES: [(&str, &str); 14] = [
    ("p521.pem", "cat p521-0.key p521.chain > p521.pem"),
    (
        "sec1.pem",
        "(openssl ecparam -name secp521r1; openssl ec -in p521-0.key; cat p521.chain) > sec1.pem",
    ),
    ("pss.pem", "cat pss-key-0.key pss-key.chain > pss.pem"),
    (
        "pbe.pem",
        "openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in rsa-0.key -passout pass:secret | cat - rsa.chain > pbe.pem",
    ),
    (
        "des3.pem",
        "openssl pkcs8 -topk8 -v2 des3 -v2prf hmacWithSHA1 -in rsa-0.key -passout pass:secret | cat rsa.chain - > des3.pem",
    ),
    (
        "reversed.pem",
        "cat intermediate-2.crt intermediate-1.crt intermediate-0.key intermediate-0.crt intermediate-1.crt > reversed.pem",
    ),
    ("glued.pem", "printf %s \"$(cat rsa-0.key)\" \"$(cat rsa-0.crt)\" > glued.pem"),
    (
        "windows.pem",
        "(printf '\\357\\273\\277'; cat rsa-0.key; printf 'caf\\351\\n'; openssl x509 -text -in rsa-0.crt) | sed 's/$/\\r/' > windows.pem",
    ),
    (
        "trusted.pem",
        "openssl x509 -in rsa-0.crt -addtrust serverAuth | cat - rsa-0.key > trusted.pem",
    ),
    ("tls.crt,tls.key", "cp intermediate.chain tls.crt; cp intermediate-0.key tls.key"),
    (
        "p521.pfx",
        "openssl pkcs12 -export -inkey p521-0.key -in p521.chain -passout pass:secret -out p521.pfx",
    ),
    (
        "p521.jks",
        "keytool -genkeypair $K -storetype JKS -keyalg EC -groupname secp521r1 -keystore p521.jks",
    ),
    ("pss.p12", "keytool -genkeypair $K -keyalg RSASSA-PSS -keystore pss.p12"),
    ("rsa.p12", "keytool -genkeypair $K -keyalg RSA -sigalg RSASSA-PSS -keystore rsa.p12"),
];

#[test]
#[ignore = "needs ZooKeeper"]
fn servers_start_with_common_key_store_formats() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let dir = directory.path();
    let is_used = |name: &str| ["p521", "pss-key", "rsa", "intermediate"].contains(&name);
    for (name, chain, _) in CHAINS.iter().filter(|(name, ..)| is_used(name)) {
        run(dir, &format!("cat {}.crt >> trust.pem", make_chain(dir, name, chain)?))?;
    }
    for (store, command) in KEY_STORES {
        run(dir, &format!("K='-storepass secret -keypass secret -dname CN={store}'; {command}"))?;
        if command.starts_with("keytool") {
            run(
                dir,
                &format!(
                    "keytool -exportcert -rfc -storepass secret -keystore {store} >> trust.pem"
                ),
            )?;
        }
        let lines = ["ssl.clientAuth=none", "ssl.keyStore.password=secret"];
        let (server, port) = start(ServerKind::QUORATE, dir, store, &lines).context(store)?;
        let is_served = is_served(dir, port, "-CAfile trust.pem -verify_return_error")?;
        ensure!(is_served, "{store}: {}", server.log_tail());
    }
    Ok(())
}

#[test]
fn an_expired_certificate_is_named_in_the_log_and_in_a_metric() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let dir = directory.path();
    let write = |year| -> Result<()> {
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let key = rcgen::KeyPair::generate()?;
        fs::write(dir.join("tls.key"), key.serialize_pem())?;
        Ok(fs::write(dir.join("tls.crt"), params.self_signed(&key)?.pem())?)
    };
    write(2020)?;
    let lines = ["ssl.clientAuth=none", "client.certReload=true", "4lw.commands.whitelist=*"];
    let (server, _) = start(ServerKind::QUORATE, dir, "tls.crt,tls.key", &lines)?;
    let shows = |time: &str| {
        let line = format!("zk_client_cert_expiry_timestamp_seconds\t{time}\n");
        Ok(e2e::raw::four_letter_word(server.address(), "mntr")?.contains(&line))
    };
    wait_until("the warning", || {
        Ok(server.log_tail().contains("expired at 2020-01-01T00:00:00Z"))
    })?;
    ensure!(shows("1577836800")?);
    write(2100)?;
    wait_until("the metric follows the new certificate", || shows("4102444800"))
}
