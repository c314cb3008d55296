//! Tests what `quorate serve --check` says of the data and the clients of a running server.

use crate::{ServerProcess, command};
use base::Rng;
use quorate_client::{Acl, AuthId, Client, Transaction, ZnodeMode};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::runtime::Runtime;

/// A running server, which is the only member of its ensemble if an engine is given.
struct Fixture {
    process: ServerProcess,
    dir: tempfile::TempDir,
    runtime: Runtime,
    address: String,
    admin_url: String,
}

impl Fixture {
    fn start(engine: Option<&str>, lines: &str) -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let [client, admin, quorum, election] = [(); 4].map(|()| test_env::free_port());
        let member = engine.map(|engine| {
            format!(
                "engine={engine}\nstandaloneEnabled=false\ninitLimit=10\nsyncLimit=5\n\
                 server.1=127.0.0.1:{quorum}:{election}\n"
            )
        });
        let (root, member) = (dir.path().display(), member.unwrap_or_default());
        let text = format!(
            "dataDir={root}/data\ndataLogDir={root}/log\nclientPort={client}\nforceSync=no\n\
             clientPortAddress=127.0.0.1\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={admin}\n\
             preAllocSize=64\n{member}{lines}\n"
        );
        std::fs::write(dir.path().join("zoo.cfg"), text).unwrap();
        std::fs::create_dir(dir.path().join("data")).unwrap();
        std::fs::write(dir.path().join("data/myid"), "1").unwrap();
        let mut serve = command(&["serve", "zoo.cfg"]);
        let ready = if engine.is_some() { "listening" } else { "serving" };
        let process = ServerProcess::spawn_until(serve.current_dir(&dir), ready);
        // The clients need threads of their own, to keep pinging while a check runs.
        let runtime = Runtime::new().unwrap();
        let (address, admin_url) =
            (format!("127.0.0.1:{client}"), format!("http://127.0.0.1:{admin}"));
        Fixture { process, dir, runtime, address, admin_url }
    }

    async fn connect(&self) -> Client {
        Client::connect(&self.address).await.unwrap()
    }

    /// The log of a check, which must succeed.
    fn check(&self, arguments: &str) -> String {
        let mut check = command(&["serve", "--check", "zoo.cfg"]);
        let output =
            check.args(arguments.split_whitespace()).current_dir(&self.dir).output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{log}");
        let is_valid = log.ends_with("the configuration is valid\n");
        let doubts = [
            "does not fit",
            "may not fit",
            "not checked: the",
            "watches are not checked",
            "files are not checked",
            "the log is not checked",
            "from the running server's metrics",
            "the tree and the ephemeral znodes are not checked",
            "connections are not checked: 127.0.0.1",
        ];
        assert_eq!(is_valid, !doubts.iter().any(|doubt| log.contains(doubt)), "{log}");
        let listed = String::from_utf8(output.stdout).unwrap();
        assert!(listed.lines().all(|line| line.contains('=') && line.contains(" # ")), "{listed}");
        log
    }

    /// The output of a check, which must fail as a start does with damaged files.
    fn refusal(&self) -> String {
        let mut check = command(&["serve", "--check", "zoo.cfg"]);
        let output = check.current_dir(&self.dir).output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(1) && !log.contains("is valid\n"), "{log}");
        log
    }

    fn config(&self) -> config::Config {
        let file = std::fs::read(self.dir.path().join("zoo.cfg")).unwrap();
        config::ConfigSources::new().file("zoo.cfg", &file).my_id(1).config().unwrap().config
    }

    fn metric(&self, name: &str) -> usize {
        let (mut stream, mut text) = (TcpStream::connect(&self.address).unwrap(), String::new());
        stream.write_all(b"mntr").unwrap();
        stream.read_to_string(&mut text).unwrap();
        let value = text.lines().find_map(|line| line.strip_prefix(&format!("zk_{name}\t")));
        value.unwrap().parse().unwrap()
    }

    /// One session with 500 ephemeral znodes of 2 kB, and two watches on each; and an idle one.
    fn fill(&self) -> impl Sized + use<> {
        self.runtime.block_on(async {
            let (client, mut watches) = (self.connect().await, Vec::new());
            for path in (0..500).map(|n| format!("/node-{n:03}")) {
                client.create(&path, vec![0; 2000]).mode(ZnodeMode::Ephemeral).await.unwrap();
                watches.push(client.get_watched(&path).await.unwrap().2);
                watches.push(client.children_watched(&path).await.unwrap().1);
            }
            (client, watches, self.connect().await)
        })
    }

    fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let (mut files, mut dirs) = (BTreeMap::new(), vec![self.dir.path().to_owned()]);
        while let Some(path) = dirs.pop() {
            if path.is_dir() {
                dirs.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            }
            files.insert(path.clone(), std::fs::read(path).unwrap_or_default());
        }
        files
    }

    fn kill(&mut self) {
        self.process.child.kill().unwrap();
        self.process.child.wait().unwrap();
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.kill();
    }
}

#[track_caller]
fn assert_line(log: &str, parts: &[&str]) {
    let is_match = |line: &str| parts.iter().all(|part| line.contains(part));
    assert!(log.lines().any(is_match), "no line with {parts:?} in:\n{log}");
}

/// Random writes of every kind, of which many fail. Returns the session that is left open.
async fn write_randomly(fixture: &Fixture, rng: &mut Rng, count: usize) -> Client {
    let mut client = fixture.connect().await;
    for _ in 0..count {
        let mut below = |bound: u64| rng.below(bound);
        let parent = format!("/p{}", below(12));
        let path = if below(5) == 0 { parent.clone() } else { format!("{parent}/c{}", below(4)) };
        let (data, queued) = (vec![1; below(3000) as usize], format!("{parent}/q-"));
        let version = below(3) as i32;
        let version = (below(3) == 0).then_some(version);
        let acl = [
            Acl::open(),
            vec![Acl { perms: 1, id: AuthId::new("ip", format!("10.0.0.{}", below(9))) }],
        ];
        let _ = match below(41) {
            0 => {
                std::mem::replace(&mut client, fixture.connect().await).close().await;
                Ok(())
            }
            1..8 => client.create(&path, data).await.map(drop),
            8..12 => client.create(&path, data).mode(ZnodeMode::Ephemeral).await.map(drop),
            12..16 => {
                client.create(&queued, data).mode(ZnodeMode::PersistentSequential).await.map(drop)
            }
            16..21 => match client.children(&parent).await.unwrap_or_default().iter().max() {
                Some(child) => client.delete(&format!("{parent}/{child}"), None).await,
                None => Ok(()),
            },
            21..26 => client.delete(&path, version).await,
            26..33 => client.set(&path, data, version).await.map(drop),
            33..36 => client.set_acl(&path, acl.concat(), None).await.map(drop),
            _ => {
                let multi =
                    Transaction::new().create(&queued, data, ZnodeMode::EphemeralSequential);
                client.multi(multi.set(&path, "multi", version)).await.map(drop)
            }
        };
    }
    client
}

#[test]
fn estimate_equals_the_metric_with_every_engine() {
    for engine in [None, Some("zab"), Some("raft"), Some("paxos"), Some("totem")] {
        let lines = "4lw.commands.whitelist=mntr\nsnapCount=700";
        let fixture = Fixture::start(engine, lines);
        let (mut rng, mut clients, mut log_entries) = (Rng::new(1), Vec::new(), 0);
        for _ in 0..4 {
            clients.push(fixture.runtime.block_on(write_randomly(&fixture, &mut rng, 300)));
            let data = server::estimate_stored_data(&fixture.config()).unwrap().unwrap();
            let counts = (data.size.znodes, data.size.sessions);
            assert_eq!(counts, (fixture.metric("znode_count"), clients.len()), "{engine:?}");
            // A member writes its server lines to /zookeeper/config without logging them.
            let unlogged = if engine.is_some() { 100 } else { 0 };
            let difference = data.size.tree_bytes.abs_diff(fixture.metric("tree_bytes"));
            assert!(difference <= unlogged, "{engine:?}: {difference}");
            log_entries += data.log_entries;
        }
        assert!(log_entries > 300, "{engine:?}");
    }
}

#[test]
fn files_are_read_while_the_server_writes_and_purges_them() {
    for engine in [None, Some("raft"), Some("paxos"), Some("totem")] {
        let fixture = Fixture::start(engine, "snapCount=100\nautopurge.purgeInterval=20ms");
        let (config, is_done) = (fixture.config(), AtomicBool::new(false));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    let estimate = server::estimate_stored_data(&config);
                    assert!(matches!(estimate, Ok(Some(_))), "{engine:?}: {estimate:?}");
                }
            });
            let written = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                fixture.runtime.block_on(write_randomly(&fixture, &mut Rng::new(2), 1500))
            }));
            is_done.store(true, Ordering::Relaxed);
            assert!(written.is_ok());
        });
    }
}

#[test]
fn damage_in_a_journal_is_not_taken_for_a_write_in_progress() {
    let mut fixture = Fixture::start(Some("raft"), "forceSync=yes");
    let _client = fixture.runtime.block_on(write_randomly(&fixture, &mut Rng::new(3), 100));
    fixture.kill();
    let dir = fixture.dir.path().join("log/raft/version-2");
    let segment = storage::journal::list_segments(&storage::StdDisk, &dir).unwrap().remove(0).path;
    let mut bytes = std::fs::read(&segment).unwrap();
    let at = bytes.windows(2).position(|part| part == b"/p").unwrap();
    bytes[at] ^= 1;
    std::fs::write(segment, bytes).unwrap();
    assert_line(&fixture.refusal(), &["quorate: ", "journal."]);
}

#[test]
fn damage_in_a_log_fails_the_check_but_a_torn_tail_does_not() {
    let mut fixture = Fixture::start(None, "");
    let _clients = fixture.fill();
    fixture.kill();
    let log = fixture.dir.path().join("log/version-2/log.1");
    let mut bytes = std::fs::read(&log).unwrap();
    // ZooKeeper's logs have no durable mark.
    bytes[8..16].fill(0);
    std::fs::write(&log, &bytes[..100_000]).unwrap();
    fixture.check("");
    bytes[100..104].copy_from_slice(b"XXXX");
    std::fs::write(&log, bytes).unwrap();
    assert_line(&fixture.refusal(), &["quorate: ", "log.1: checksum mismatch"]);
}

#[test]
fn the_last_line_says_whether_a_member_can_join() {
    let dir = tempfile::tempdir().unwrap();
    let authority = |name| {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    };
    let (ours, other) = (authority("ours"), authority("other"));
    std::fs::write(dir.path().join("ca.pem"), ours.pem()).unwrap();
    for (name, issuer, year) in
        [("good", &ours, 2999), ("expired", &ours, 2020), ("foreign", &other, 2999)]
    {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let key = KeyPair::generate().unwrap();
        let pem = params.signed_by(&key, issuer).unwrap().pem() + &key.serialize_pem();
        std::fs::write(dir.path().join(format!("{name}.pem")), pem).unwrap();
    }
    let base = "dataDir=data\nclientPort=2181\ninitLimit=5\nsyncLimit=2\nsslQuorum=true\n\
                server.1=127.0.0.1:2888:3888\nserver.2=127.0.0.2:2888:3888\n\
                ssl.quorum.keyStore.location=good.pem\nssl.quorum.trustStore.location=ca.pem\n";
    let for_clients =
        "secureClientPort=2281\nssl.trustStore.location=ca.pem\nssl.keyStore.location";
    let unknown = "it is unknown whether the other members accept the certificate";
    for (zoo_cfg, verdict) in [
        (base.to_owned(), "the configuration is valid"),
        (base.replace("good", "expired"), "but its certificate would be refused"),
        (base.replace("good", "expired").replace("ca.pem", "expired.pem"), "is valid"),
        (base.replace("good", "foreign"), unknown),
        (base.replace("127.0.0.1", "0.0.0.0"), unknown),
        (format!("{base}{for_clients}=foreign.pem"), "is valid"),
        (format!("{base}{for_clients}=expired.pem"), "but its certificate would be refused"),
        (format!("{base}admin.enableServer=true\nadmin.serverAddress=203.0.113.1"), "its ports"),
    ] {
        std::fs::write(dir.path().join("zoo.cfg"), &zoo_cfg).unwrap();
        let mut check = command(&["serve", "--check", "zoo.cfg", "--id", "1"]);
        let log = String::from_utf8(check.current_dir(&dir).output().unwrap().stderr).unwrap();
        assert!(log.trim_end().ends_with(verdict), "{zoo_cfg}\n{log}");
    }
}

#[test]
fn each_limit_that_the_workload_exceeds_is_named() {
    let fixture = Fixture::start(None, "4lw.commands.whitelist=*");
    let _clients = fixture.fill();
    for address in [&fixture.address, &fixture.admin_url] {
        let check = |more: &str| fixture.check(&format!("--running {address} {more}"));
        let log = check("--set quorate.memoryBudget=1g");
        assert!(!log.contains("WARN"), "{log}");
        assert_line(&log, &["505 znodes and 2 sessions"]);
        assert_line(&log, &["1000 watches: "]);
        assert_line(&log, &["connections from 127.0.0.1: 2 of 60"]);
        for (key, value) in [
            ("quorate.maxTreeBytes", "900k"),
            ("quorate.maxAclBytes", "16"),
            ("quorate.maxEphemeralBytes", "50k"),
            ("quorate.maxEphemeralBytesPerSession", "50k"),
            ("quorate.maxWatchBytes", "20k"),
            ("quorate.maxWatchBytesPerSession", "20k"),
            ("quorate.maxReplyBytes", "1k"),
            ("maxClientCnxns", "1"),
            ("maxCnxns", "1"),
        ] {
            let log = check(&format!("--set {key}={value}"));
            assert_line(&log, &["WARN", &format!("({key}): does not fit"), &format!(" {key}")]);
        }
        // Without the files, the server's own report serves.
        let log =
            check("--data-dir none --set dataLogDir=none --set quorate.maxEphemeralBytes=50k");
        assert_line(&log, &["505 znodes and 2 sessions, from the running server"]);
        assert_line(&log, &["WARN", "500 ephemeral znodes: ", "does not fit"]);
    }
}

#[test]
fn data_that_needs_other_settings_is_not_called_valid() {
    let provider = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
    let fixture = Fixture::start(None, &format!("jute.maxbuffer=200000\n{provider}"));
    let client = fixture.runtime.block_on(fixture.connect());
    fixture.runtime.block_on(async {
        client.create("/large", vec![0; 150_000]).await.unwrap();
        let acl = [Acl::open(), vec![Acl { perms: 31, id: AuthId::new("sasl", "alice") }]];
        client.set_acl("/large", acl.concat(), None).await.unwrap();
    });
    let mut check = command(&["serve", "--check", "zoo.cfg", "--set", "jute.maxbuffer=150025"]);
    let log = String::from_utf8(check.current_dir(&fixture.dir).output().unwrap().stderr).unwrap();
    assert_line(&log, &["WARN", "could not be written again", "at least 150026"]);
    assert_line(&log, &["WARN", "the scheme sasl", "java.security.auth.login.config"]);
    assert!(!log.contains("is valid"), "{log}");

    fixture.check("--set jute.maxbuffer=150026 --set skipACL=yes");
    fixture.runtime.block_on(async { client.delete("/large", None).await.unwrap() });
    fixture.check("--set jute.maxbuffer=100000");
}

#[test]
fn advised_memory_suffices_and_the_files_stay_unchanged() {
    let mut fixture = Fixture::start(None, "");
    let _clients = fixture.fill();
    fixture.kill();
    let before = fixture.files();
    let log = fixture.check("--set quorate.memoryBudget=1m");
    let line = log.lines().find(|line| line.contains("tree: ")).unwrap();
    assert_line(line, &["WARN", "does not fit"]);
    let (_, advice) = line.split_once("at least ").unwrap();
    let mib = advice.strip_suffix(" MiB of memory").unwrap();
    assert_line(&fixture.check(&format!("--set quorate.memoryBudget={mib}m")), &["INFO", "tree: "]);
    assert!(fixture.files() == before);
}

#[test]
fn what_cannot_be_checked_is_named_and_changes_no_exit_code() {
    let mut fixture = Fixture::start(None, "4lw.commands.whitelist=srvr");
    drop(fixture.runtime.block_on(fixture.connect()));
    let running = format!("--running {}", fixture.address);
    let log = fixture.check(&running);
    for word in ["mntr", "cons", "wchs"] {
        assert_line(&log, &["WARN", "not checked", &format!("add {word} to")]);
    }
    assert_line(&log, &["watches are not checked"]);
    assert!(log.ends_with("it is unknown whether the clients fit the limits\n"), "{log}");
    assert_line(&log, &["memory: ", "add --set quorate.memoryBudget"]);
    assert_line(&fixture.check(""), &["not checked: add --running"]);
    // ZooKeeper's data does not record that it has a log.
    std::fs::remove_file(fixture.dir.path().join("data/version-2/quorate.has-log")).unwrap();
    assert_line(&fixture.check("--set dataLogDir=none"), &["WARN", "the log is not checked"]);
    fixture.kill();
    let log = fixture.check(&running);
    assert_line(&log, &["WARN", "watches and connections are not checked", &fixture.address]);
    assert_line(&log, &["needs http://", "needs --client-configuration"]);
    std::fs::write(fixture.dir.path().join("data/version-2/snapshot.0"), b"damaged\0\0\0\x01/")
        .unwrap();
    assert_line(&fixture.refusal(), &["quorate: ", "snapshot.0"]);
}
