//! `quorate serve --check`, and `quorate inspect verify` on the data of running ensembles.

use crate::on_each_engine;
use crate::security::http_access::{is_refused, run, secrets};
use anyhow::{Context, Result, bail, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults::long_timeout_config;
use e2e::servers::{Config, Server, ServerKind, quorate_command, reference_kind};
use std::fs;
use std::path::Path;
use storage::StdDisk;
use storage::journal::list_segments;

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
    let mut check = quorate_command("serve")?;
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

#[test]
fn a_check_refuses_ports_that_cannot_be_opened() -> Result<()> {
    let secrets = secrets()?;
    let dir = secrets.path();
    let file = "dataDir=data\ninitLimit=5\nsyncLimit=5\nclientPort=2181\nsecureClientPort=2281\n\
                ssl.keyStore.location=tls.crt,tls.key\nssl.trustStore.location=ca.crt\n\
                admin.enableServer=true\nadmin.serverPort=8080\nobserverMasterPort=2191\n\
                metricsProvider.className=org.apache.zookeeper.metrics.prometheus.\
                PrometheusMetricsProvider\nmetricsProvider.httpPort=7000\n\
                server.1=127.0.0.1:2888:3888\nserver.2=127.0.0.2:2888:3888\n";
    fs::write(dir.join("zoo.cfg"), file)?;
    let line = |settings: &str| {
        format!("serve --check zoo.cfg --id 1 --set {}", settings.replace(' ', " --set "))
    };
    let keys = ["clientPort", "secureClientPort", "admin.serverPort", "metricsProvider.httpPort"];
    let ports = [2181, 2281, 8080, 7000, 2191, 2888, 3888];
    for (n, key) in keys.into_iter().enumerate() {
        for port in &ports[n + 1..] {
            is_refused(dir, &line(&format!("{key}={port}")), &format!("both use port {port}"))?;
        }
    }
    for (settings, cause) in [
        ("observerMasterPort=3888", "the election port and observerMasterPort"),
        ("engine=raft observerMasterPort=0 clientPort=2888", "clientPort and the quorum port"),
        ("clientPortAddress=127.0.0.3 clientPort=3888 quorumListenOnAllIPs=true", "both use"),
        ("clientPortAddress=localhost clientPort=3888", "both use"),
        ("clientPortAddress=203.0.113.1", "clientPort: cannot listen on 203.0.113.1:2181"),
        ("metricsProvider.httpHost=203.0.113.1", "cannot listen on 203.0.113.1:7000"),
    ] {
        is_refused(dir, &line(settings), cause)?;
    }
    for settings in [
        "clientPortAddress=127.0.0.3 clientPort=3888",
        "clientPort=0 admin.serverPort=0",
        "admin.enableServer=false clientPort=8080",
        "admin.serverAddress=203.0.113.1",
        "engine=raft observerMasterPort=0 clientPort=3888",
        "observerMasterPort=2888",
    ] {
        let outcome = run(dir, &line(settings))?;
        ensure!(outcome.is_ok(), "{settings}: {outcome:?}");
    }
    Ok(())
}

fn verify_tells_sound_data_from_damaged_data(kind: &ServerKind) -> Result<()> {
    let kinds = [kind.clone(), kind.clone(), kind.clone()];
    let mut ensemble = Ensemble::new(&kinds, long_timeout_config(kind))?;
    ensemble.start_all()?;
    (0..20).try_for_each(|n| ensemble.create_znode(0, &format!("/marker-{n}")))?;
    let ServerKind::Ours(engine) = kind else { bail!("{kind} has no journal") };
    let (data, engine) = (ensemble.data_directory(0), engine.name());
    let verify = |words: &str| -> Result<String> {
        let mut command = quorate_command("inspect")?;
        let output = command.arg("verify").args(words.split(' ')).current_dir(&data).output()?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(output.status.success() == text.ends_with("\ngood\n"), "{text}");
        Ok(text)
    };
    let expect = |words: &str, part: &str| -> Result<()> {
        let text = verify(words)?;
        ensure!(text.contains(part), "{words}: no {part:?} in:\n{text}");
        Ok(())
    };
    expect(". --live", "\ngood\n")?;
    ensemble.stop(0)?;
    for path in [".", engine, &format!("{engine}/version-2")] {
        expect(path, "ok   replay: 25 nodes")?;
        expect(path, "\ngood\n")?;
    }
    let (files, logs) = (data.join(engine).join("version-2"), format!("log/{engine}/version-2"));
    let segment = list_segments(&StdDisk, &files)?.pop().context("a segment")?.path;
    let moved = data.join(&logs).join(segment.file_name().context("a name")?);
    fs::create_dir_all(data.join(&logs))?;
    fs::rename(&segment, &moved)?;
    expect(".", "no journal")?;
    expect(".", "\nunknown\n")?;
    fs::create_dir(data.join("empty"))?;
    expect(". --log-dir empty", &format!("BAD  empty/{engine}/version-2: no journal"))?;
    expect(". --log-dir log", "\ngood\n")?;
    let mut bytes = fs::read(&moved)?;
    let at = bytes.windows(9).position(|part| part == b"/marker-3").context("an entry")?;
    bytes[at] ^= 1;
    fs::write(&moved, bytes)?;
    expect(". --log-dir log", "\nNOT good\n")
}

on_each_engine!(verify_tells_sound_data_from_damaged_data);

#[test]
#[ignore = "needs ZooKeeper"]
fn a_check_compares_the_jvm_flags_of_a_running_zookeeper() -> Result<()> {
    let properties = vec!["jute.maxbuffer=4000000".to_owned()];
    let config = Config { properties, ..Config::from_lines(&["4lw.commands.whitelist=*"]) };
    let server = Server::start(reference_kind(), config)?;
    let file = server.data_directory().with_file_name("zoo.cfg");
    let check = |file: &Path, flags: &str| -> Result<String> {
        let mut check = quorate_command("serve")?;
        check.args(["--check", "--running", &server.address().to_string()]).arg(file);
        Ok(String::from_utf8(check.env("SERVER_JVMFLAGS", flags).output()?.stderr)?)
    };
    let log = check(&file, "")?;
    ensure!(
        log.contains("flags give jute.maxbuffer=4000000") && !log.contains("is valid"),
        "{log}"
    );
    let log = check(&file, "-Djute.maxbuffer=4000000")?;
    ensure!(log.contains("is valid") && !log.contains("JVM flags"), "{log}");
    let copy = file.with_file_name("copy.cfg");
    fs::copy(&file, &copy)?;
    let log = check(&copy, "")?;
    ensure!(log.contains("not checked: ZooKeeper's JVM flags"), "{log}");
    ensure!(log.ends_with("has further settings in its JVM flags\n"), "{log}");
    Ok(())
}
