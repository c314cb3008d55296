//! Tests files, flags, arguments and server lines: what is accepted, and the text of errors.

use super::*;

#[test]
fn debians_file_is_accepted_without_warnings() {
    let text = "\
# http://hadoop.apache.org/zookeeper/docs/current/zookeeperAdmin.html

# The number of milliseconds of each tick
tickTime=2000
initLimit=10
syncLimit=5
dataDir=/var/lib/zookeeper
# dataLogDir=/disk2/zookeeper
clientPort=2181
#server.1=zookeeper1:2888:3888
#server.2=zookeeper2:2888:3888
#preAllocSize=65536
#snapCount=1000
# leaderServes=yes
";
    let loaded = parse("zoo.cfg", text.as_bytes()).expect("Debian's file is valid");
    assert_eq!(loaded.warnings, []);
    assert_eq!(loaded.config.storage.data_dir, Path::new("/var/lib/zookeeper"));
    assert_eq!(loaded.config.sessions.timeout_max, seconds(40));
}

#[test]
fn the_file_of_kazoos_harness_is_accepted() {
    let text = "\
tickTime=2000
dataDir=/tmp/kazoo/data
clientPort=20000
secureClientPort=20001
maxClientCnxns=0
admin.serverPort=20002
serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
ssl.keyStore.location=/tmp/kazoo/server.jks
ssl.keyStore.password=apassword
ssl.trustStore.location=/tmp/kazoo/truststore.jks
ssl.trustStore.password=apassword
4lw.commands.whitelist=*
reconfigEnabled=true
localSessionsEnabled=true
localSessionsUpgradingEnabled=true
";
    let sources = from_jvm_flags(
        "-Dreadonlymode.enabled=true -Djava.security.auth.login.config=/tmp/jaas.conf -Xmx256m",
    );
    let jaas = b"Server { org.apache.zookeeper.server.auth.DigestLoginModule required
        user_jaasuser=\"jaas_password\"; };";
    let sources = sources.file("zoo.cfg", text.as_bytes());
    let result = sources.config_with_files(&|_| Ok(Some(jaas.to_vec())));
    expect![[r#"
        accepted
        zoo.cfg line 7: serverCnxnFactory: has no effect: Quorate has its own network layer
    "#]]
    .assert_eq(&outcome(result.clone()));
    let config = result.expect("the harness's file is valid").config;
    assert_eq!((config.listen.port, config.limits.connections_per_address), (20_000, None));
    assert_eq!(config.words, EnabledFourLetterWords::All);
    assert!(config.features.reconfig && config.features.read_only_mode);
}

#[test]
fn the_images_file_takes_the_port_from_its_only_server() {
    let text = "\
dataDir=/data
dataLogDir=/datalog
tickTime=2000
initLimit=5
syncLimit=2
autopurge.snapRetainCount=3
autopurge.purgeInterval=0
maxClientCnxns=60
standaloneEnabled=true
admin.enableServer=true
server.1=localhost:2888:3888;2182
";
    let result = parse("zoo.cfg", text.as_bytes());
    expect![[r#"
        accepted
        zoo.cfg line 11: server.1: this is the only server listed, so it runs standalone; its peer ports stay closed
    "#]].assert_eq(&outcome(result.clone()));
    let listen = result.expect("the image's file is valid").config.listen;
    assert_eq!((listen.address, listen.port), (None, 2182));
}

#[test]
fn every_error_of_a_file_is_reported_in_the_order_of_its_lines() {
    let text = "tickTime=abc\nclientPort=70000\nreconfigEnabled=yes\nbad=\\u1\nclientPort=x\n\
        minSessionTimeout=\nserver.1=a:1:2\nserver.2=b:1:2\nsnapCount=0x10\npreAllocSize=010\n";
    expect![[r#"
        refused
        zoo.cfg line 1: tickTime=abc: not a whole number of milliseconds (allowed: 1 to 2147483647 milliseconds)
        zoo.cfg line 3: reconfigEnabled=yes: neither true nor false (allowed: true or false)
        zoo.cfg line 4: malformed \uXXXX escape (allowed: \u with 4 hex digits, or \\ for a backslash)
        zoo.cfg line 5: clientPort=x: not a port number (allowed: 0 to 65535)
        zoo.cfg line 6: minSessionTimeout=: not a whole number of milliseconds (allowed: -1 to 2147483647 milliseconds)
        ./quorate-data/myid: no such file, so this server does not know its id; if it has run before, check dataDir and its mount before you create one (allowed: the N of this server's server.N, and nothing else)
    "#]].assert_eq(&outcome(parse("zoo.cfg", text.as_bytes())));
}

#[test]
fn a_file_must_set_data_dir_and_client_port() {
    expect![[r#"
        refused
        zoo.cfg: dataDir is not set (allowed: a path, such as dataDir=/var/lib/zookeeper)
        zoo.cfg: clientPort is not set (allowed: a port, such as clientPort=2181)
    "#]]
    .assert_eq(&outcome(parse("zoo.cfg", b"")));
    expect![[r#"
        refused
        zoo.cfg line 1: dataDir=: the path is empty (allowed: a path)
        zoo.cfg line 2: secureClientPort=2182: ssl.keyStore.location is not set (allowed: the same, and a file in ssl.keyStore.location)
        zoo.cfg line 2: secureClientPort=2182: ssl.trustStore.location is not set (allowed: the same, and a file in ssl.trustStore.location)
    "#]].assert_eq(&outcome(parse("zoo.cfg", b"dataDir=\nsecureClientPort=2182")));
    expect![[r#"
        refused
        zoo.cfg: dataDir is not set (allowed: a path, such as dataDir=/var/lib/zookeeper; line 1 has DataDir)
        zoo.cfg: clientPort is not set (allowed: a port, such as clientPort=2181; line 2 has clientport)
    "#]].assert_eq(&outcome(parse("zoo.cfg", b"DataDir=/d\nclientport=5")));
    let from_command_line = ConfigSources::new().option("clientPort", "0").option("dataDir", "d");
    let loaded = from_command_line.file("zoo.cfg", b"").config().expect("both are given");
    assert_eq!((loaded.config.listen.port, loaded.warnings), (0, Vec::new()));
}

#[test]
fn the_last_duplicate_entry_wins_with_a_warning() {
    check(
        "tickTime=x\nsnapCount=7\ntickTime=5\nsnapCount=8",
        expect![[r#"
            accepted
            zoo.cfg line 5: tickTime: already set in line 3; the last value is used
            zoo.cfg line 5: tickTime=5: the unit is milliseconds, not seconds
            zoo.cfg line 6: snapCount: already set in line 4; the last value is used
        "#]],
    );
    let config = config("tickTime=x\nsnapCount=7\ntickTime=5\nsnapCount=8");
    assert_eq!(config.sessions.tick, Duration::from_millis(5));
    assert_eq!(config.storage.snapshot_after_txns, 8);
}

#[test]
fn unknown_keys_are_accepted_with_one_warning_and_a_guess() {
    check(
        "tickTimes=1\nzookeeper.dataDir=/x\nmy.own.key=1\nsnapcount=5\nforcesync=no\n",
        expect![[r#"
            accepted
            zoo.cfg line 3: tickTimes: unknown key, ignored; did you mean tickTime?
            zoo.cfg line 4: zookeeper.dataDir: has no effect: ZooKeeper adds that prefix to the keys of this file itself; write dataDir instead
            zoo.cfg line 5: my.own.key: unknown key, ignored
            zoo.cfg line 6: snapcount: unknown key, ignored; did you mean snapCount?
            zoo.cfg line 7: forcesync: unknown key, ignored; did you mean forceSync?
        "#]],
    );
}

#[test]
fn one_server_runs_alone_and_more_make_an_ensemble() {
    for server in ["localhost:2888:3888", "localhost:2888:3888:participant;[::]:2181", "a:1:2;"] {
        let expected = "accepted\nzoo.cfg line 3: server.1: this is the only server listed, so it \
                        runs standalone; its peer ports stay closed\n";
        assert_eq!(outcome(load_lines(&format!("server.1={server}"))), expected, "{server}");
    }
    check(
        "server.1=localhost:2888:3888:observer",
        expect![[r#"
            refused
            zoo.cfg line 3: server.1=localhost:2888:3888:observer: there are no participants (allowed: at least one participant)
        "#]],
    );
    for more in ["server.2=b:2888:3888\nserver.3=c:2888:3888", "standaloneEnabled=false"] {
        check(
            &format!("server.1=a:2888:3888\n{more}"),
            expect![[r#"
                refused
                zoo.cfg: initLimit is not set (allowed: a number of ticks, such as initLimit=10)
                zoo.cfg: syncLimit is not set (allowed: a number of ticks, such as syncLimit=5)
                /d/myid: no such file, so this server does not know its id; if it has run before, check dataDir and its mount before you create one (allowed: the N of this server's server.N, and nothing else)
            "#]],
        );
    }
    check(
        "server.1=a:2888:3888;2182",
        expect![[r#"
        refused
        zoo.cfg line 3: server.1=a:2888:3888;2182: clientPort says 0.0.0.0:2181 (allowed: the same client address in both, or in one of them only)
    "#]],
    );
    check(
        "clientPortAddress=127.0.0.1\nserver.1=a:2888:3888;127.0.0.2:2181",
        expect![[r#"
        refused
        zoo.cfg line 4: server.1=a:2888:3888;127.0.0.2:2181: clientPort says 127.0.0.1:2181 (allowed: the same client address in both, or in one of them only)
    "#]],
    );
    let listen =
        config("clientPortAddress=h\nmultiAddress.enabled=true\nserver.1=a:1:2|[::1]:1:2;h:2181");
    assert_eq!(listen.listen.address.as_deref(), Some("h"));
}

#[test]
fn server_lines_are_read_strictly() {
    let malformed =
        |text| format!("{text:?} is not host:port:port[:role][;[host:]port[;[host:]port]]");
    for (line, wrong) in [
        ("server.x=a:1:2", r#""x" is not a server id"#),
        ("server.1=a", &malformed("a")),
        ("server.1=a:1", &malformed("a:1")),
        ("server.1=:1:2", &malformed(":1:2")),
        ("server.1=a:1:b", r#""b" is not a port"#),
        ("server.1=a:1:2:leader", r#""leader" is neither participant nor observer"#),
        ("server.1=a:1:2:observer:x", &malformed("a:1:2:observer:x")),
        ("server.1=a:1:2;h:65536", "65536 is not a port: the range is 0 to 65535"),
    ] {
        assert_refused(load_lines(line), &format!("zoo.cfg line 3: {line}: {wrong} {SERVER_LINE}"));
    }
}

#[test]
fn client_address_must_be_valid_and_needs_a_port() {
    let text = b"dataDir=/d\nclientPortAddress=127.0.0.1";
    expect![[r#"
        refused
        zoo.cfg line 2: clientPortAddress=127.0.0.1: clientPort is not set (allowed: an address together with clientPort)
    "#]].assert_eq(&outcome(parse("zoo.cfg", text)));
    check(
        "clientPortAddress=not an address",
        expect![[r#"
        refused
        zoo.cfg line 3: clientPortAddress=not an address: not an address (allowed: a host name or an IP address)
    "#]],
    );
    let address = |text: &str| config(&format!("clientPortAddress={text}")).listen.address;
    assert_eq!(address("[::1]"), Some("::1".to_owned()));
    assert_eq!(address("0.0.0.0"), None);
}

#[test]
fn ports_are_on_loopback_unless_a_source_says_otherwise() {
    let addresses = |sources: ConfigSources| {
        let ports = [
            ("secureClientPort", "2281"),
            ("ssl.keyStore.location", "/k"),
            ("ssl.trustStore.location", "/t"),
            ("admin.enableServer", "true"),
            ("quorate.jmxExporterNames", "true"),
        ];
        let sources = ports.iter().fold(sources, |all, (key, value)| all.option(key, value));
        let LoadedConfig { config, effective, .. } = sources.config().expect("it is valid");
        let [plain, secure] = [config.listen, config.tls.listen.expect("it is set")]
            .map(|port| port.address.unwrap_or_else(|| "0.0.0.0".to_owned()));
        let admin = config.web.admin.expect("it is set").address;
        let bound = [plain, secure, admin, config.web.metrics.expect("it is set").address];
        let listed = KEYS.map(|key| effective.iter().find(|it| it.name == key).expect(key));
        assert_eq!(listed.map(|it| it.value.clone()), bound, "serve --check");
        bound
    };
    const KEYS: [&str; 4] = [
        "clientPortAddress",
        "secureClientPortAddress",
        "admin.serverAddress",
        "metricsProvider.httpHost",
    ];
    let (none, local, all) = (ConfigSources::new, "127.0.0.1", "0.0.0.0");
    assert_eq!(addresses(none().option("clientPort", "7")), [local; 4]);
    assert_eq!(addresses(none().option("server.1", "a:1:2")), [local; 4]);
    assert_eq!(addresses(none().option("server.1", "a:1:2;2181;2281")), [all, all, local, local]);
    assert_eq!(addresses(none().option(KEYS[0], all)), [all, local, local, local]);
    assert_eq!(addresses(KEYS.iter().fold(none(), |it, key| it.option(key, all))), [all; 4]);
    assert_eq!(addresses(none().positional(&["2181", "data"])), [all; 4]);
    assert_eq!(addresses(none().file("zoo.cfg", complete("").as_bytes())), [all; 4]);
}

#[test]
fn positional_arguments_start_a_server() {
    let start = |arguments: &[&str]| ConfigSources::new().positional(arguments).config();
    let config = start(&["2182", "data"]).expect("two are enough").config;
    assert_eq!((config.listen.port, config.limits.connections_per_address), (2182, None));
    assert_eq!(config.storage.data_dir, Path::new("data"));
    let config = start(&["2182", "data", "100", "7"]).expect("four are allowed").config;
    assert_eq!(config.sessions.tick, Duration::from_millis(100));
    assert_eq!(config.limits.connections_per_address, Some(7));
    expect![[r#"
        refused
        command line: 1 arguments (allowed: <clientPort> <dataDir> [tickTime] [maxClientCnxns])
    "#]]
    .assert_eq(&outcome(start(&["2182"])));
    expect![[r#"
        refused
        command line: clientPort=port: not a port number (allowed: 0 to 65535)
        command line: tickTime=0: out of range (allowed: 1 to 2147483647 milliseconds)
    "#]]
    .assert_eq(&outcome(start(&["port", "data", "0"])));
}

#[test]
fn flags_are_properties_and_the_file_overrides_them() {
    let flags = "-Dzookeeper.snapCount=5 -Djute.maxbuffer=4096 '-Dzookeeper.superUser=a b' \
        -Dzookeeper.tickTime=1 -DsnapCount=9 -Dzookeeper.foo=1 -Djava.net.secret=x -XX:+UseG1GC \
        -Dzookeeper.admin.enableServer";
    let sources = from_jvm_flags(flags);
    let result = sources.clone().file("zoo.cfg", complete("snapCount=6").as_bytes()).config();
    expect![[r#"
        accepted
        JVM flags: no effect, because there is no JVM: -Djava.net.secret
        JVM flags: zookeeper.tickTime: unknown key, ignored; tickTime is a key of the file, not a flag
        JVM flags: snapCount: unknown key, ignored; did you mean zookeeper.snapCount?
        JVM flags: zookeeper.foo: unknown key, ignored
        JVM flags: zookeeper.admin.enableServer=: read as false, because any value other than true means false
    "#]].assert_eq(&outcome(result.clone()));
    let config = result.expect("flags and file are valid").config;
    assert_eq!(config.storage.snapshot_after_txns, 6);
    assert_eq!(config.limits.frame_size_max_bytes, 4096);
    let alone = sources.option("snapCount", "7").config().expect("flags are valid").config;
    assert_eq!((alone.storage.snapshot_after_txns, alone.listen.port), (7, 2181));
    for flags in ["-Dzookeeper.snapCount=x 'open", "-Dzookeeper.snapCount=x"] {
        let expected = "accepted\nJVM flags: zookeeper.snapCount=x: not a whole number, so it is \
                        treated as unset (default 100000)\n";
        assert_eq!(outcome(from_jvm_flags(flags).config()), expected, "{flags}");
    }
}

#[test]
fn secrets_are_never_shown() {
    let lines =
        "DigestAuthenticationProvider.superDigest=super:S3cret\nssl.keyStore.password=S3cret\n";
    let loaded = load_lines(lines).expect("the file is valid");
    assert!(!format!("{loaded:?}").contains("S3cret"));
    let digest = loaded.config.auth.super_digest.expect("it is set");
    assert_eq!(digest.reveal(), "super:S3cret");
}

#[test]
fn long_values_are_cut_in_messages() {
    check(
        &format!("tickTime={}\\n\\tx", "1".repeat(90)),
        expect![[r#"
        refused
        zoo.cfg line 3: tickTime=11111111111111111111111111111111111111111111111111111111111111111111111111111111...: not a whole number of milliseconds (allowed: 1 to 2147483647 milliseconds)
    "#]],
    );
    check(
        "tickTime=a\\nb",
        expect![[r#"
        refused
        zoo.cfg line 3: tickTime=a\nb: not a whole number of milliseconds (allowed: 1 to 2147483647 milliseconds)
    "#]],
    );
}
