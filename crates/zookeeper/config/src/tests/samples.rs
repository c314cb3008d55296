//! Tests realistic files (`testdata/zoo-cfg`). Quorate must accept every file that ZooKeeper
//! accepts, and must warn about each setting in the file that it does not honour.

use std::path::PathBuf;

use wire::quorum::{Membership, MembershipRules};

use super::*;

macro_rules! sample {
    ($name:literal) => {
        include_bytes!(concat!("../../testdata/zoo-cfg/", $name)).as_slice()
    };
}

fn load_as_server_1(file: &[u8]) -> Result<LoadedConfig, Errors> {
    load_files(file, &[("/var/lib/zookeeper/myid", b"1")])
}

fn members(result: Result<LoadedConfig, Errors>) -> Membership {
    result.expect("valid").config.ensemble.expect("an ensemble").committed
}

#[test]
fn weights_need_no_other_line_when_each_is_checked() {
    let file = sample!("weights-without-standalone.cfg");
    let result = load_as_server_1(file);
    assert_eq!(outcome(result.clone()), "accepted\n");
    let members = members(result);
    assert!(members.is_quorum([1]) && !members.is_quorum([2, 3]));

    let text = std::str::from_utf8(file).expect("text");
    let is_of_members = |line: &&str| Membership::is_key(line);
    let dynamic: Vec<&str> = text.lines().filter(is_of_members).collect();
    let rest: Vec<&str> = text.lines().filter(|line| !is_of_members(line)).collect();
    let rest = format!("{}\ndynamicConfigFile=/c/d", rest.join("\n"));
    let files =
        [("/var/lib/zookeeper/myid", b"1".as_slice()), ("/c/d", &dynamic.join("\n").into_bytes())];
    assert_eq!(self::members(load_files(rest.as_bytes(), &files)), members);
}

#[test]
fn duplicate_server_lines_are_accepted() {
    let file = sample!("server-lines-twice.cfg");
    let result = load_as_server_1(file);
    expect![[r#"
        accepted
        zoo.cfg line 9: server.1: already set in line 6, to the same value
        zoo.cfg line 10: server.2: already set in line 7, to the same value
        zoo.cfg line 11: server.3: already set in line 8, to the same value
    "#]]
    .assert_eq(&outcome(result.clone()));
    assert_eq!(members(result).servers().len(), 3);
    let text = std::str::from_utf8(file).expect("text");
    let contradiction = text.replacen("zoo3", "zoo4", 1);
    expect![[r#"
        refused
        zoo.cfg line 11: server.3=zoo3.example:2888:3888: already set in line 8 to a different value (allowed: one line per key)
    "#]].assert_eq(&outcome(load_as_server_1(contradiction.as_bytes())));
    let dynamic =
        text.lines().filter(|line| Membership::is_key(line)).collect::<Vec<_>>().join("\n");
    let static_file = b"dataDir=/d\nclientPort=1\ninitLimit=5\nsyncLimit=5\ndynamicConfigFile=/c/d";
    let files = [("/d/myid", b"1".as_slice()), ("/c/d", dynamic.as_bytes())];
    assert_eq!(members(load_files(static_file, &files)).servers().len(), 3);
}

#[test]
fn prefixed_keys_in_the_file_are_ignored_as_in_zookeeper() {
    let result = load_files(sample!("prefixed-skipacl.cfg"), &[]);
    expect![[r#"
        accepted
        zoo.cfg line 6: zookeeper.skipACL: has no effect: ZooKeeper adds that prefix to the keys of this file itself; write skipACL instead
    "#]].assert_eq(&outcome(result.clone()));
    assert!(!result.expect("valid").config.auth.skip_acl);
    let lines = "zookeeper.readonlymode.enabled=true\nzookeeper.jute.maxbuffer=5\njute.maxbuffer=7";
    check(
        lines,
        expect![[r#"
            accepted
            zoo.cfg line 3: zookeeper.readonlymode.enabled: has no effect: ZooKeeper adds that prefix to the keys of this file itself; write readonlymode.enabled instead
            zoo.cfg line 4: zookeeper.jute.maxbuffer: has no effect: ZooKeeper adds that prefix to the keys of this file itself; write jute.maxbuffer instead
            zoo.cfg line 5: jute.maxbuffer=7: the unit is bytes, so all but the smallest requests are refused
        "#]],
    );
    let config = config(lines);
    assert!(!config.features.read_only_mode);
    assert_eq!(config.limits.frame_size_max_bytes, 7);
}

#[test]
fn digest_algorithm_names_are_recognized() {
    let algorithm = |name: &str| {
        let text = String::from_utf8_lossy(sample!("digest-sha3.cfg")).replace("SHA3-256", name);
        let loaded = load_files(text.as_bytes(), &[]).expect(name);
        assert_eq!(loaded.warnings, [], "{name}");
        loaded.config.auth.digest_algorithm
    };
    assert_eq!(algorithm("SHA3-224"), DigestAlgorithm::Sha3_224);
    assert_eq!(algorithm("SHA3-256"), DigestAlgorithm::Sha3_256);
    assert_eq!(algorithm("SHA3-384"), DigestAlgorithm::Sha3_384);
    assert_eq!(algorithm("sha3-512"), DigestAlgorithm::Sha3_512);
    assert_eq!(algorithm("SHA-512/256"), DigestAlgorithm::Sha512_256);
    assert_eq!(algorithm("SHA512/224"), DigestAlgorithm::Sha512_224);
    assert_eq!(algorithm("SHA256"), DigestAlgorithm::Sha256);
}

#[test]
fn invalid_ensemble_keys_do_not_stop_a_standalone_server() {
    expect![[r#"
        accepted
        zoo.cfg line 6: server.1: this is the only server listed, so it runs standalone; its peer ports stay closed
    "#]].assert_eq(&outcome(load_files(sample!("ssl-quorum-alone.cfg"), &[])));
    let lines = "quorum.auth.enableSasl=true\noraclePath=/o\ncnxTimeout=x\n\
        leader.maxConcurrentSnapSyncs=0";
    check(
        lines,
        expect![[r#"
            accepted
            zoo.cfg line 5: cnxTimeout: has no effect: this server is standalone
            zoo.cfg line 6: leader.maxConcurrentSnapSyncs: has no effect: this server is standalone
        "#]],
    );
    check(
        "sslQuorum=perhaps",
        expect![[r#"
            refused
            zoo.cfg line 3: sslQuorum=perhaps: neither true nor false (allowed: true or false)
        "#]],
    );
    let servers = "initLimit=5\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n";
    let ensemble = complete(&format!("{servers}{lines}"));
    expect![[r#"
        refused
        zoo.cfg line 8: quorum.auth.enableSasl=true: java.security.auth.login.config is not set (allowed: true with a JAAS file that has the section QuorumServer)
        zoo.cfg line 10: cnxTimeout=x: not a whole number of milliseconds (allowed: 1 to 2147483647 milliseconds)
        zoo.cfg line 11: leader.maxConcurrentSnapSyncs=0: out of range (allowed: 1 to 2147483647)
    "#]].assert_eq(&outcome(load_files(ensemble.as_bytes(), &[("/d/myid", b"1")])));
}

#[test]
fn unparsable_numeric_properties_use_the_default() {
    let result = load_files(sample!("properties-without-numbers.cfg"), &[]);
    expect![[r#"
        accepted
        zoo.cfg line 6: snapCount=: not a whole number, so it is treated as unset (default 100000)
        zoo.cfg line 7: preAllocSize=64M: not a whole number of KiB, so it is treated as unset (default 65536)
        zoo.cfg line 8: jute.maxbuffer=: not a whole number of bytes, so it is treated as unset (default 1048575)
        zoo.cfg line 10: admin.serverPort=: not a port number, so it is treated as unset (default 8080)
    "#]].assert_eq(&outcome(result.clone()));
    let config = result.expect("valid").config;
    let defaults = Config::default();
    assert_eq!(config.storage.snapshot_after_txns, defaults.storage.snapshot_after_txns);
    assert_eq!(config.storage.log_preallocate_bytes, defaults.storage.log_preallocate_bytes);
    assert_eq!(config.limits, defaults.limits);
    let lines = "snapCount=99999999999\ncommitLogCount=0x800\nmaxCnxns=010\nmaxResponseCacheSize=a\n\
        ssl.keyStore.location=\nsnapshotSizeFactor=much\nmetricsProvider.httpPort=x";
    check(
        lines,
        expect![[r#"
            accepted
            zoo.cfg line 3: snapCount=99999999999: out of range, so it is treated as unset (default 100000)
            zoo.cfg line 4: commitLogCount=0x800: not a whole number, so it is treated as unset (default 500)
            zoo.cfg line 5: maxCnxns=010: read as an octal number, because it starts with 0
            zoo.cfg line 6: maxResponseCacheSize: has no effect: Quorate has no such component
            zoo.cfg line 8: snapshotSizeFactor=much: not a decimal number, so it is treated as unset (default 0.33)
            zoo.cfg line 9: metricsProvider.httpPort=x: not a port number, so it is treated as unset (default: 7000 without httpsPort)
        "#]],
    );
    assert_eq!(self::config(lines).limits.connections, Some(8));
    check(
        "connection_throttle_drop_increase=x\nsecureClientPort=x",
        expect![[r#"
        refused
        zoo.cfg line 3: connection_throttle_drop_increase=x: not a decimal number (allowed: 0.0 to 1.0)
        zoo.cfg line 4: secureClientPort=x: not a port number (allowed: 0 to 65535)
    "#]],
    );
}

#[test]
fn a_backslash_that_joins_the_next_entry_is_named() {
    expect![[r#"
        refused
        zoo.cfg line 1: the backslash that ends line 1 joins line 2 to it (allowed: \\ for a backslash, / in a path, or no backslash at the end of the line)
    "#]].assert_eq(&outcome(load_files(sample!("backslash-at-line-end.cfg"), &[])));
    let with_comment = b"clientPort=1\ndataDir=C:\\zk\\\r\n# more\r\ntickTime=5\r\n";
    expect![[r#"
        refused
        zoo.cfg line 2: the backslash that ends line 2 joins line 3 to it (allowed: \\ for a backslash, / in a path, or no backslash at the end of the line)
    "#]].assert_eq(&outcome(load_files(with_comment, &[])));
    let meant =
        b"dataDir=\\\n  /var/lib/\\\n  zookeeper\nclientPort=1\n4lw.commands.whitelist=a,\\\n  b";
    let config = load_files(meant, &[]).expect("valid").config;
    assert_eq!(config.storage.data_dir, Path::new("/var/lib/zookeeper"));
}

#[test]
fn files_of_windows_editors_are_read() {
    let result = load_files(sample!("utf16le.cfg"), &[]);
    assert_eq!(outcome(result.clone()), "accepted\n");
    assert_eq!(result.expect("valid").config.storage.data_dir, Path::new("/var/lib/zookeeper"));

    let ensemble =
        b"dataDir=/d\nclientPort=2181\nstandaloneEnabled=false\ninitLimit=5\nsyncLimit=5\n\
        dynamicConfigFile=/c/d\n";
    for my_id in [sample!("myid-bom"), sample!("myid-utf16le")] {
        let files = [("/d/myid", my_id), ("/c/d", sample!("zoo.cfg.dynamic-utf16le"))];
        assert_eq!(members(load_files(ensemble, &files)).servers().len(), 1);
    }
    let half = [("/d/myid", b"\xff\xfe1".as_slice()), ("/c/d", b"\xff\xfes\0e")];
    expect![[r#"
        refused
        /c/d: the file starts as UTF-16 but is not valid UTF-16 (allowed: a file that is entirely UTF-8 or UTF-16)
    "#]].assert_eq(&outcome(load_files(ensemble, &half)));
}

#[test]
fn a_configuration_is_written_where_zookeeper_can_read_it() {
    let text = "# für uns\r\ndataDir=/d\u{e4}ten\r\nserver.1=a:1:2\r\nserver.2=b:1:2\r\n";
    let units = std::iter::once('\u{feff}').chain(text.chars()).collect::<String>();
    let file: Vec<u8> = units.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(dynamic::has_server_lines(&file) && !dynamic::has_server_lines(b"# server.1=a:1:2"));
    let rules = MembershipRules { multi_address: false, standalone: false };
    let members = Membership::parse("server.1=a:1:2;5\nversion=a", &rules).expect("valid");
    let files =
        dynamic::files_after_commit(&PathBuf::from("/k\u{f6}nf/zoo.cfg"), &file, &members, 1);
    let expected = "# f\\u00fcr uns\r\ndataDir=/d\\u00e4ten\r\n\
        dynamicConfigFile=/k\\u00f6nf/zoo.cfg.dynamic.a\n";
    assert_eq!(String::from_utf8_lossy(&files.static_text), expected);
}
