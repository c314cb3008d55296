//! `quorate serve --check`.

use crate::security::http_access::{is_refused, secrets};
use anyhow::{Result, ensure};
use e2e::servers::ours;
use std::fs;

#[test]
fn a_check_reads_every_file_and_changes_nothing() -> Result<()> {
    let secrets = secrets()?;
    let (dir, taken) = (secrets.path(), std::net::TcpListener::bind("127.0.0.1:0")?);
    let port = taken.local_addr()?.port();
    let file = format!(
        "dataDir=data\nsecureClientPort={port}\nssl.keyStore.location=tls.crt,tls.key\n\
         ssl.trustStore.location=ca.crt\nssl.keyStore.password=hidden\ntickTime=100\nsnapCuont=5\n"
    );
    fs::write(dir.join("zoo.cfg"), file)?;
    let mut check = ours("serve")?;
    check.args(["--check", "zoo.cfg", "--set", "maxClientCnxns=7"]).current_dir(dir);
    let output = check.env("JVMFLAGS", "-Dzookeeper.snapCount=9").output()?;
    let (listed, log) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
    ensure!(output.status.success() && log.contains("did you mean snapCount"), "{log}");
    let listed = listed.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    for line in [
        "tickTime=100 # zoo.cfg line 6",
        "maxClientCnxns=7 # command line",
        "snapCount=9 # JVMFLAGS",
        "maxSessionTimeout=2000 # default",
        "ssl.keyStore.password=*** # zoo.cfg line 5",
    ] {
        ensure!(listed.lines().any(|it| it == line), "{line} is not in:\n{listed}");
    }
    ensure!(!dir.join("data").exists());
    for (setting, cause) in [
        ("tickTime=x", "tickTime"),
        ("ssl.keyStore.location=ca.crt,tls.key", "matches its private key"),
        ("ssl.trustStore.location=missing.jks", "missing.jks"),
        ("java.security.auth.login.config=tokens", "tokens"),
        ("quorate.http.tokenFile=missing", "the token file missing"),
        ("admin.forceHttps=true", "the admin server cannot use"),
        ("dataDir=tokens/data", "not a directory"),
    ] {
        is_refused(dir, &format!("serve --check zoo.cfg --set {setting}"), cause)?;
    }
    Ok(())
}
