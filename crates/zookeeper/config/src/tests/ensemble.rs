//! Tests which server lines form an ensemble, which settings the ensemble gets, and what is
//! refused.

use std::path::PathBuf;

use base::NodeId;
use wire::quorum::PeerType;

use super::*;

const THREE: &str = "initLimit=10\nsyncLimit=5\n\
    server.1=a:2888:3888\nserver.2=b:2888:3888\nserver.3=c:2888:3888\n";

fn load_with(lines: &str, files: &[(&str, &str)]) -> Result<LoadedConfig, Errors> {
    let files: Vec<_> = files.iter().map(|(name, text)| (*name, text.as_bytes())).collect();
    load_files(complete(lines).as_bytes(), &files)
}

fn load(lines: &str) -> Result<LoadedConfig, Errors> {
    load_with(lines, &[("/d/myid", "1\n")])
}

fn ensemble(lines: &str) -> EnsembleConfig {
    load(lines).expect("valid").config.ensemble.expect("an ensemble")
}

fn check(lines: &str, expected: Expect) {
    expected.assert_eq(&outcome(load(lines)));
}

fn check_with(lines: &str, files: &[(&str, &str)], expected: Expect) {
    expected.assert_eq(&outcome(load_with(lines, files)));
}

#[test]
fn three_servers_make_an_ensemble() {
    let loaded = load(THREE).expect("valid");
    assert_eq!(loaded.warnings, []);
    let ensemble = loaded.config.ensemble.expect("an ensemble");
    assert_eq!((ensemble.me, ensemble.role()), (NodeId(1), PeerType::Participant));
    assert_eq!(ensemble.committed.version(), 0);
    assert_eq!(ensemble.committed.voters().collect::<Vec<_>>(), [1, 2, 3]);
    assert_eq!((ensemble.last_seen, ensemble.force_snapshot), (None, false));
    assert!(ensemble.leader_serves);
    assert_eq!(ensemble.log_per_snapshot, Some(0.33));
    assert_eq!(
        ensemble.files,
        Some(ConfigFilePaths { static_file: PathBuf::from("zoo.cfg"), dynamic_file: None })
    );
    let timeouts = ensemble.times;
    assert_eq!((timeouts.init_ticks, timeouts.sync_ticks), (10, 5));
    assert_eq!((timeouts.election_connect, timeouts.election_handshake), (seconds(5), seconds(15)));
}

#[test]
fn election_handshake_timeout_defaults_to_the_sync_limit() {
    let timeouts = |lines: &str| ensemble(&format!("{THREE}tickTime=100\n{lines}")).times;
    assert_eq!(timeouts("quorumCnxnTimeoutMs=-1").election_handshake.as_millis(), 500);
    assert_eq!(timeouts("quorumCnxnTimeoutMs=30").election_handshake.as_millis(), 30);
}

#[test]
fn a_negative_factor_sends_no_log() {
    assert_eq!(ensemble(&format!("{THREE}snapshotSizeFactor=-1")).log_per_snapshot, None);
    assert_eq!(ensemble(&format!("{THREE}snapshotSizeFactor=33")).log_per_snapshot, Some(0.33));
}

#[test]
fn standalone_enabled_decides_about_a_single_participant() {
    let one = "initLimit=10\nsyncLimit=5\nserver.1=a:2888:3888\n";
    let alone = load(one).expect("valid");
    assert_eq!(alone.config.ensemble, None);
    let ensemble = ensemble(&format!("{one}standaloneEnabled=false"));
    assert!(!ensemble.rules.standalone);
    check(
        &format!("{one}server.2=b:2888:3888:observer"),
        expect![[r#"
        refused
        zoo.cfg line 5: server.1=a:2888:3888: an ensemble with observers needs more than one participant (allowed: two participants or more, or standaloneEnabled=false with one)
    "#]],
    );
    check(
        "initLimit=1\nsyncLimit=1\nstandaloneEnabled=false\nserver.2=b:2888:3888:observer\nserver.1=a:1:2:observer",
        expect![[r#"
            refused
            zoo.cfg line 6: server.2=b:2888:3888:observer: there are no participants (allowed: at least one participant)
        "#]],
    );
    check(
        "standaloneEnabled=false",
        expect![[r#"
        refused
        zoo.cfg line 3: standaloneEnabled=false: there is no server.N, and a quorum needs one (allowed: true, or server.N)
    "#]],
    );
    check(
        "initLimit=1\nsyncLimit=1\nserver.1=a:1:2\nserver.2=b:1:2",
        expect![[r#"
        accepted
        zoo.cfg line 5: 2 participants cannot tolerate a failure: at least 3 are needed
    "#]],
    );
    check(
        &format!("{THREE}server.4=d:1:2"),
        expect![[r#"
        accepted
        zoo.cfg line 5: 4 participants tolerate no more failures than 3
    "#]],
    );
}

#[test]
fn every_invalid_line_is_reported() {
    let lines = "server.1=a:2888:3888\nserver.01=b:2888:3888\nserver.x=a:1:2\nserver.-3=c:1:2\n\
        server.4=d:0:2\nserver.5=a:1:3888\nserver.6=f:7:7\nserver.7=g:1:70000\nserver.8=h:1:2|i:1:2\n\
        group.1=1:x\ngroup.2=2:2\nweight.1=-1\nserver.1=z:1:2\nserver.9=i:1:2:leader";
    check(
        lines,
        expect![[r#"
            refused
            zoo.cfg line 5: server.x=a:1:2: "x" is not a server id (allowed: server.N=host:port:port[:role][;[host:]port])
            zoo.cfg line 6: server.-3=c:1:2: "-3" is not a server id (allowed: server.N=host:port:port[:role][;[host:]port])
            zoo.cfg line 7: server.4=d:0:2: other servers cannot connect to port 0 (allowed: server.N=host:port:port[:role][;[host:]port])
            zoo.cfg line 9: server.6=f:7:7: 7 cannot be both the quorum and the election port (allowed: server.N=host:port:port[:role][;[host:]port])
            zoo.cfg line 10: server.7=g:1:70000: 70000 is not a port: the range is 0 to 65535 (allowed: server.N=host:port:port[:role][;[host:]port])
            zoo.cfg line 11: server.8=h:1:2|i:1:2: multiple addresses require multiAddress.enabled (allowed: server.N=host:port:port[:role][;[host:]port])
            zoo.cfg line 12: group.1=1:x: "x" is not a number (allowed: group.G=N:N:..., each server in one group)
            zoo.cfg line 13: group.2=2:2: server 2 is already in another group (allowed: group.G=N:N:..., each server in one group)
            zoo.cfg line 14: weight.1=-1: each weight and the sum of all weights must be between 0 and 2^63 - 1 (allowed: weight.N=a whole number, at least 0)
            zoo.cfg line 15: server.1=z:1:2: already set in line 3 to a different value (allowed: one line per key)
            zoo.cfg line 15: server.1=z:1:2: duplicate entry: zoo.cfg line 4 has server.01 (allowed: server.N=host:port:port[:role][;[host:]port])
            zoo.cfg line 16: server.9=i:1:2:leader: "leader" is neither participant nor observer (allowed: server.N=host:port:port[:role][;[host:]port])
            zoo.cfg: initLimit is not set (allowed: a number of ticks, such as initLimit=10)
            zoo.cfg: syncLimit is not set (allowed: a number of ticks, such as syncLimit=5)
        "#]],
    );
}

#[test]
fn groups_hold_every_participant_once() {
    let groups = "group.1=1:2\ngroup.2=3\nweight.3=0\n";
    let ensemble = ensemble(&format!("{THREE}{groups}"));
    assert!(ensemble.committed.has_groups() && ensemble.committed.weight(3) == 0);
    check(
        &format!("{THREE}group.1=1:2"),
        expect![[r#"
        refused
        zoo.cfg line 7: server.3=c:2888:3888: the server is a participant but is not in any group (allowed: every participant in a group, or no groups)
    "#]],
    );
    check(
        &format!("{THREE}group.1=1:2:3\ngroup.2=3"),
        expect![[r#"
        refused
        zoo.cfg line 9: group.2=3: server 3 is already in another group (allowed: group.G=N:N:..., each server in one group)
    "#]],
    );
    check(
        &format!("{THREE}group.1=1:2:3:4"),
        expect![[r#"
        refused
        zoo.cfg line 8: group.1=1:2:3:4: server 4 is not a participant and has no weight (allowed: group.G=N:N:..., each server in one group)
    "#]],
    );
}

#[test]
fn an_ensemble_needs_tick_limits_and_a_server_id() {
    let servers = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n";
    check_with(
        servers,
        &[],
        expect![[r#"
        refused
        zoo.cfg: initLimit is not set (allowed: a number of ticks, such as initLimit=10)
        zoo.cfg: syncLimit is not set (allowed: a number of ticks, such as syncLimit=5)
        /d/myid: no such file, so this server does not know its id; if it has run before, check dataDir and its mount before you create one (allowed: the N of this server's server.N, and nothing else)
    "#]],
    );
    check(
        &format!("initLimit=0\nsyncLimit=x\n{servers}"),
        expect![[r#"
        refused
        zoo.cfg line 3: initLimit=0: must be greater than 0 in an ensemble (allowed: a number of ticks, such as initLimit=10)
        zoo.cfg line 4: syncLimit=x: not a whole number of ticks (allowed: 0 to 2147483647 ticks)
    "#]],
    );
    let error = |wrong| {
        format!("/d/myid: {wrong} (allowed: the N of this server's server.N, and nothing else)")
    };
    for (my_id, wrong) in [
        ("", r#""" is not a server id"#),
        ("one", r#""one" is not a server id"#),
        ("-1", r#""-1" is not a server id"#),
        ("4", "this server's id is 4, but the configured servers are 1, 2, 3"),
        ("18446744073709551615", r#""18446744073709551615" is not a server id"#),
    ] {
        assert_refused(load_with(THREE, &[("/d/myid", my_id)]), &error(wrong));
    }
    let first_line = load_with(THREE, &[("/d/myid", " 2 \nmore")]).expect("valid").config;
    assert_eq!(first_line.ensemble.map(|ensemble| ensemble.me), Some(NodeId(2)));
    let unreadable = ConfigSources::new().file("zoo.cfg", complete(THREE).as_bytes());
    let unreadable = unreadable.config_with_files(&|_| Err("permission denied".to_owned()));
    assert_refused(unreadable, &error("permission denied"));
}

#[test]
fn the_command_line_can_give_the_number_and_the_servers() {
    let sources = || {
        let servers = [("server.1", "a:1:2;2191"), ("server.2", "b:1:2"), ("server.3", "c:1:2")];
        servers
            .into_iter()
            .fold(ConfigSources::new(), |sources, (key, value)| sources.option(key, value))
    };
    let config = sources().my_id(1).config().expect("valid").config;
    assert_eq!(config.listen.port, 2191);
    let ensemble = config.ensemble.expect("an ensemble");
    assert_eq!((ensemble.times.init_ticks, ensemble.times.sync_ticks), (10, 5));
    assert_eq!(ensemble.files, None);
    expect![[r#"
        refused
        command line: this server's id is 4, but the configured servers are 1, 2, 3 (allowed: the N of this server's server.N, and nothing else)
    "#]].assert_eq(&outcome(sources().my_id(4).config()));
    let other = sources().my_id(1).config_with_files(&|_| Ok(Some(b"2".to_vec())));
    expect![[r#"
        refused
        ./quorate-data/myid: the file says 2, but the command line says 1 (allowed: the N of this server's server.N, and nothing else)
    "#]].assert_eq(&outcome(other));
}

#[test]
fn client_address_is_taken_from_the_server_line() {
    let lines = |own: &str| THREE.replace("a:2888:3888", &format!("a:2888:3888;{own}"));
    let listen = |own: &str| load(&lines(own)).expect("valid").config.listen;
    assert_eq!(listen("2181").address, None);
    assert_eq!(listen("h:2181").address.as_deref(), Some("h"));
    check(
        &lines("2182"),
        expect![[r#"
        refused
        zoo.cfg line 5: server.1=a:2888:3888;2182: clientPort says 0.0.0.0:2181 (allowed: the same client address in both, or in one of them only)
    "#]],
    );
    check(
        &lines("2181;2281"),
        expect![[r#"
        accepted
        zoo.cfg line 5: server.1: its TLS client port stays closed: ssl.keyStore.location is not set
    "#]],
    );
    let without = |lines: &str| {
        let text = format!("dataDir=/d\n{lines}");
        ConfigSources::new().file("zoo.cfg", text.as_bytes()).my_id(1).config()
    };
    let config = without(&lines("2182")).expect("the line has the port").config;
    assert_eq!(config.listen.port, 2182);
    expect![[r#"
        refused
        zoo.cfg: clientPort is not set (allowed: a port, such as clientPort=2181)
    "#]]
    .assert_eq(&outcome(without(THREE)));
}

#[test]
fn the_line_says_whether_a_server_votes() {
    let lines = format!("{THREE}server.4=d:2888:3888:observer\n");
    let of = |lines: &str| load_with(lines, &[("/d/myid", "4")]);
    let ensemble = of(&lines).expect("valid").config.ensemble.expect("an ensemble");
    assert_eq!(ensemble.role(), PeerType::Observer);
    assert_eq!(of(&format!("{lines}peerType=observer")).expect("valid").warnings, []);
    check(
        &format!("{lines}peerType=observer"),
        expect![[r#"
        accepted
        zoo.cfg line 9: peerType=observer: server.1 says participant, which takes precedence
    "#]],
    );
    check(
        "peerType=observer",
        expect![[r#"
        accepted
        zoo.cfg line 3: peerType=observer: has no effect on a standalone server
    "#]],
    );
}

#[test]
fn server_ids_must_fit_into_session_ids() {
    let lines = format!("{THREE}server.257=d:1:2\nserver.300=e:1:2\nextendedTypesEnabled=true\n");
    let without_types = lines.replace("true", "false");
    check(
        &without_types,
        expect![[r#"
        accepted
        zoo.cfg line 5: the server ids 1 and 257 have the same low 8 bits, so their session ids may collide
    "#]],
    );
    check_with(
        &lines,
        &[("/d/myid", "300")],
        expect![[r#"
        refused
        zoo.cfg line 10: extendedTypesEnabled=true: this server's id is 300 (allowed: false, or server ids up to 254)
    "#]],
    );
}

#[test]
fn no_two_servers_have_one_address() {
    let clients = "server.4=d:1:2;h:5\nserver.5=e:1:2;h:5\nserver.6=f:1:2;5\nserver.7=g:1:2;5";
    for (lines, entry, address, owner) in [
        (THREE.replace("=b:", "=A:"), "line 6: server.2=A:2888:3888", "A:2888", 1),
        (THREE.replace("=c:2888:3888", "=b:1:2888"), "line 7: server.3=b:1:2888", "b:2888", 2),
        (format!("{THREE}{clients}"), "line 9: server.5=e:1:2;h:5", "h:5", 4),
    ] {
        let wrong = format!("{address} is already an address of server {owner}");
        assert_refused(load(&lines), &format!("zoo.cfg {entry}: {wrong} {SERVER_LINE}"));
    }
}

#[test]
fn dynamic_files_hold_the_servers() {
    let lines = "initLimit=10\nsyncLimit=5\nreconfigEnabled=true\ndynamicConfigFile=/c/zoo.cfg.dynamic.10000000a\n";
    let servers = "server.1=a:1:2:participant;0.0.0.0:2181\nserver.2=b:1:2\nserver.3=c:1:2";
    let file = "/c/zoo.cfg.dynamic.10000000a";
    let load = |next: Option<&str>, lines: &str| {
        let mut files = vec![("/d/myid", "1"), (file, servers)];
        files.extend(next.map(|next| ("zoo.cfg.dynamic.next", next)));
        load_with(lines, &files).expect("valid").config.ensemble.expect("an ensemble")
    };
    let read = load(None, lines);
    assert_eq!((read.committed.version(), read.last_seen), (0x1_0000_000a, None));
    assert_eq!(read.files.and_then(|files| files.dynamic_file), Some(PathBuf::from(file)));
    let next = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2\nversion=10000000b";
    let seen = load(Some(next), lines).last_seen.expect("a later one");
    assert_eq!((seen.version(), seen.servers().len()), (0x1_0000_000b, 4));
    assert_eq!(load(Some(&next.replace("10000000b", "9")), lines).last_seen, None);
    assert_eq!(load(Some(next), &lines.replace("true", "false")).last_seen, None);

    let one = |text| [("/d/myid", "1"), (file, text)];
    // The write quorum was set to 4, and one of the four voters was removed later.
    check_with(
        &format!("{lines}engine=paxos\nquorate.paxos.writeQuorum=4\n"),
        &one(servers),
        expect![[r#"
            accepted
            zoo.cfg line 8: quorate.paxos.writeQuorum: there are 3 voters, so all of them must accept each write
        "#]],
    );
    check_with(
        lines,
        &[("/d/myid", "1")],
        expect![[r#"
        refused
        zoo.cfg line 6: dynamicConfigFile=/c/zoo.cfg.dynamic.10000000a: no such file (allowed: a file with server.N)
    "#]],
    );
    check_with(
        &format!("{lines}server.1=a:1:2\ngroup.1=1\n"),
        &one(servers),
        expect![[r#"
        refused
        zoo.cfg line 7: server.1=a:1:2: dynamicConfigFile is set (allowed: server.1 in the file that dynamicConfigFile names)
        zoo.cfg line 8: group.1=1: dynamicConfigFile is set (allowed: group.1 in the file that dynamicConfigFile names)
    "#]],
    );
    check_with(
        lines,
        &one("server.1=a:1:2\nversion=5\nclientPort=7"),
        expect![[r#"
        refused
        /c/zoo.cfg.dynamic.10000000a line 2: version=5: the version belongs in the file name (allowed: server.N, group.G and weight.N)
        /c/zoo.cfg.dynamic.10000000a line 3: clientPort=7: not allowed in a dynamic configuration file (allowed: server.N, group.G and weight.N)
    "#]],
    );
    check_with(
        lines,
        &one("# nothing"),
        expect![[r#"
        refused
        zoo.cfg line 6: dynamicConfigFile=/c/zoo.cfg.dynamic.10000000a: the file names no servers (allowed: a file with server.N)
    "#]],
    );
    check_with(
        lines,
        &one("server.1=a\nserver.2=b:1:2\nbad=\\u1"),
        expect![[r#"
        refused
        /c/zoo.cfg.dynamic.10000000a line 3: malformed \uXXXX escape (allowed: \u with 4 hex digits, or \\ for a backslash)
    "#]],
    );
    check_with(
        lines,
        &one("server.1=a:1:2;7\nserver.2=b:1:2\nserver.3=c:1:2"),
        expect![[r#"
        refused
        /c/zoo.cfg.dynamic.10000000a line 1: server.1=a:1:2;7: clientPort says 0.0.0.0:2181 (allowed: the same client address in both, or in one of them only)
    "#]],
    );
    let broken = [("/d/myid", "1"), (file, servers), ("zoo.cfg.dynamic.next", "server.1=a")];
    check_with(
        lines,
        &broken,
        expect![[r#"
        refused
        zoo.cfg.dynamic.next line 1: server.1=a: "a" is not host:port:port[:role][;[host:]port[;[host:]port]] (allowed: server.N=host:port:port[:role][;[host:]port])
    "#]],
    );
}

#[test]
fn invalid_peer_settings_are_refused() {
    let lines = "sslQuorum=true\nquorum.auth.enableSasl=true\nobserverMasterPort=-1\n\
        localSessionsEnabled=true\nelectionPortBindRetry=3\nfastleader.maxNotificationInterval=100\n";
    check(
        &format!("{THREE}{lines}"),
        expect![[r#"
            refused
            zoo.cfg line 8: sslQuorum=true: ssl.quorum.keyStore.location is not set (allowed: the same, and a file in ssl.quorum.keyStore.location)
            zoo.cfg line 8: sslQuorum=true: ssl.quorum.trustStore.location is not set (allowed: the same, and a file in ssl.quorum.trustStore.location)
            zoo.cfg line 9: quorum.auth.enableSasl=true: java.security.auth.login.config is not set (allowed: true with a JAAS file that has the section QuorumServer)
            zoo.cfg line 10: observerMasterPort=-1: out of range (allowed: 0 to 65535)
            zoo.cfg line 13: fastleader.maxNotificationInterval=100: less than fastleader.minNotificationInterval, which is 200 milliseconds (allowed: 200 or more)
        "#]],
    );
}

/// Checks the outcome for server 1 of three. `more` begins in line 8.
fn check_member(more: &str, expected: Expect) {
    let lines = "initLimit=10\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n";
    let text = complete(&format!("{lines}{more}"));
    let result = ConfigSources::new().file("zoo.cfg", text.as_bytes()).my_id(1).config();
    expected.assert_eq(&outcome(result));
}

#[test]
fn settings_unsupported_by_the_engine_are_reported() {
    check_member(
        "engine=raft\nquorate.cluster=blue",
        expect![[r#"
        accepted
    "#]],
    );
    check_member(
        "engine=raft\ngroup.1=1:2:3",
        expect![[r#"
        refused
        zoo.cfg line 8: engine=raft: Raft uses majority quorums, but groups are configured (allowed: zab, or no group.G and weight.N)
    "#]],
    );
    check_member(
        "engine=raft\nobserverMasterPort=2191\nforceSync=no",
        expect![[r#"
        accepted
        zoo.cfg line 9: observerMasterPort: has no effect: with Raft observers replicate from the leader
        zoo.cfg line 10: forceSync: has no effect: Raft has its own journal, in segments of 64 MiB, and always syncs it
    "#]],
    );
    check_member(
        "quorate.cluster=blue",
        expect![[r#"
        accepted
        zoo.cfg line 8: quorate.cluster: has no effect: engine is zab
    "#]],
    );
    check_member(
        "engine=paxos\nquorate.paxos.writeQuorum=3\nquorate.paxos.priority=7",
        expect![[r#"
        accepted
    "#]],
    );
    check_member(
        "engine=raft\nquorate.paxos.writeQuorum=3\nquorate.paxos.priority=7",
        expect![[r#"
        accepted
        zoo.cfg line 9: quorate.paxos.writeQuorum: has no effect: engine is raft
        zoo.cfg line 10: quorate.paxos.priority: has no effect: engine is raft
    "#]],
    );
    check_member(
        "engine=paxos\nquorate.paxos.writeQuorum=0",
        expect![[r#"
        refused
        zoo.cfg line 9: quorate.paxos.writeQuorum=0: out of range (allowed: 1 to 2147483647)
    "#]],
    );
    check_member(
        "engine=paxos\nquorate.paxos.writeQuorum=4",
        expect![[r#"
        refused
        zoo.cfg line 9: quorate.paxos.writeQuorum=4: there are 3 voters (allowed: 1 to 3)
    "#]],
    );
    check(
        "engine=raft",
        expect![[r#"
        refused
        zoo.cfg line 3: engine=raft: this server is standalone (allowed: zab, or the servers of an ensemble (a single one with standaloneEnabled=false))
    "#]],
    );
    check(
        "engine=gossip",
        expect![[r#"
        refused
        zoo.cfg line 3: engine=gossip: not one of the allowed values (allowed: zab, raft, paxos, totem)
    "#]],
    );
}

#[test]
fn udp_needs_a_valid_group_and_keys_if_peers_use_tls() {
    let check_transport = |more: &str, expected| {
        check_member(&format!("engine=totem\nquorate.totem.transport={more}"), expected);
    };
    let tls =
        "udp\nsslQuorum=true\nssl.quorum.keyStore.location=/k\nssl.quorum.trustStore.location=/t";
    check_transport(
        "UDP\nquorate.totem.group=[ff15::1]:2889 ",
        expect![[r#"
        accepted
    "#]],
    );
    check_transport(
        "udp\nquorate.totem.group=239.192.0.1",
        expect![[r#"
        refused
        zoo.cfg line 10: quorate.totem.group=239.192.0.1: not an address with a port (allowed: a multicast or broadcast address with its own port, such as 239.192.0.1:2889)
    "#]],
    );
    check_transport(
        "udp\nquorate.totem.group=239.192.0.1:1",
        expect![[r#"
        refused
        zoo.cfg line 10: quorate.totem.group=239.192.0.1:1: a server already uses this port (allowed: a multicast or broadcast address with its own port, such as 239.192.0.1:2889)
    "#]],
    );
    check_transport(
        "udp\nquorate.totem.group=[::1]:2889",
        expect![[r#"
        refused
        zoo.cfg line 10: quorate.totem.group=[::1]:2889: IPv6 has no broadcast (allowed: a multicast or broadcast address with its own port, such as 239.192.0.1:2889)
    "#]],
    );
    check_transport(
        "udp\nquorate.totem.interface=eth0",
        expect![[r#"
        accepted
        zoo.cfg line 10: quorate.totem.interface: has no effect: quorate.totem.group is not a multicast address
    "#]],
    );
    check_transport(
        "tcp\nquorate.totem.keyFile=/keys",
        expect![[r#"
        accepted
        zoo.cfg line 10: quorate.totem.keyFile: has no effect: quorate.totem.transport is tcp
    "#]],
    );
    check_transport(
        tls,
        expect![[r#"
        refused
        zoo.cfg line 9: quorate.totem.transport=udp: sslQuorum does not protect datagrams (allowed: tcp, or udp with quorate.totem.keyFile)
    "#]],
    );
    check_transport(
        &format!("{tls}\nquorate.totem.keyFile=/keys"),
        expect![[r#"
        accepted
    "#]],
    );
}
