//! Ensembles over Totem: the ring metrics that members report, and the UDP transport.

use super::{Client, Ensemble, QUORUM, Server, TIMEOUT, metric, options};
use keyring::Keyring;
use std::fs;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

const TOTEM: (&str, &str) = ("engine", "totem");
const UDP: (&str, &str) = ("quorate.totem.transport", "udp");

/// Every member proposes its own clients' writes, and counts token events.
#[test]
fn over_totem_every_member_reports_ring_metrics() {
    let ensemble = Ensemble::start(&[TOTEM]);
    let (leader, [one, _]) = ensemble.await_all();
    let mut key = Client::open(ensemble.members[one].address);
    assert_eq!(key.create("/a", b"one"), 0);
    // The commit count includes the transactions for the session, the znode, and the settings
    // record. Each of the three members may have proposed its own settings record.
    let await_commits = |index, name| {
        let until = Instant::now() + TIMEOUT;
        loop {
            let report = ensemble.ask(index, b"mntr");
            if (2..=5).contains(&metric(&report, name)) {
                return report;
            }
            assert!(Instant::now() < until, "{name} in {report}");
        }
    };
    let report = await_commits(leader, "zk_commit_count");
    assert!(report.contains("zk_peer_state\tleading - broadcast\n"), "{report}");
    assert!(metric(&report, "zk_cnt_quorum_ack_latency") > 0, "{report}");
    let report = await_commits(one, "zk_learner_commit_received_count");
    assert!(report.contains("zk_peer_state\tfollowing - broadcast\n"), "{report}");
    assert!(metric(&report, "zk_cnt_commit_propagation_latency") > 0, "{report}");
    assert!(metric(&report, "zk_ring_rotations") > 0, "{report}");
    assert!(metric(&report, "zk_ring_changes") > 0, "{report}");
}

#[test]
fn writes_travel_by_unicast_multicast_and_broadcast() {
    let port = test_env::free_port();
    let group = |address| ("quorate.totem.group", &*format!("{address}:{port}").leak());
    let multicast = [TOTEM, UDP, group("239.192.0.1"), ("quorate.totem.interface", "lo")];
    let broadcast = [TOTEM, UDP, group("127.255.255.255")];
    for (options, copies) in [(&[TOTEM, UDP][..], 2), (&multicast, 1), (&broadcast, 1)] {
        if options == multicast && !has_multicast() {
            continue;
        }
        let ensemble = Ensemble::start(options);
        ensemble.await_all();
        for index in 0..3 {
            ensemble.await_count(index, "datagrams_sent", 10);
        }
        ensemble.write(0, "/large", &vec![7; 1_000_000]);
        let packets = 1_000_000 / 1344;
        let sent = ensemble.await_count(0, "datagrams_sent", packets * copies);
        assert_eq!(sent / packets, copies, "{sent} datagrams with {options:?}");
        ensemble.await_count(2, "datagrams_received", packets);
    }
}

/// False only with the portable implementations.
fn has_multicast() -> bool {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap().into();
    let joined = platform::join_multicast(&socket, &socket, [239, 192, 0, 1].into(), Some("lo"));
    !joined.is_err_and(|error| error.kind() == std::io::ErrorKind::Unsupported)
}

#[test]
fn transport_can_be_changed_by_a_rolling_restart() {
    let mut ensemble = Ensemble::start(&[TOTEM]);
    ensemble.await_all();
    ensemble.options.push(UDP);
    for index in 0..3 {
        ensemble.stop(index);
        ensemble.start_one(index);
        ensemble.await_all();
        (0..3).for_each(|at| ensemble.write(at, &format!("/{index}-{at}"), &[7; 100_000]));
    }
    for index in 0..3 {
        ensemble.await_count(index, "datagrams_received", 100);
    }
}

#[test]
fn a_member_whose_port_is_taken_uses_connections_until_it_is_free() {
    let mut ensemble = Ensemble::start(&[TOTEM, UDP]);
    ensemble.await_all();
    ensemble.stop(2);
    let taken = UdpSocket::bind((ensemble.members[2].ip, QUORUM)).unwrap();
    ensemble.start_one(2);
    ensemble.await_all();
    ensemble.write(2, "/a", b"one");
    assert_eq!(ensemble.await_count(2, "datagrams_sent", 0), 0);
    drop(taken);
    ensemble.await_count(2, "datagrams_received", 1);
}

#[test]
fn garbage_and_other_keys_are_counted_and_keys_change_without_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let [old, new] = [(); 2].map(|()| Keyring::generate().unwrap());
    let keys = |name: &str, text: &str| {
        let path = dir.path().join(name);
        fs::write(&path, text).unwrap();
        ("quorate.totem.keyFile", &*path.display().to_string().leak())
    };
    let mut ensemble = Ensemble::start(&[TOTEM, UDP, keys("shared", &old)]);
    ensemble.await_all();
    let stranger = UdpSocket::bind("127.0.0.1:0").unwrap();
    for length in 1..=100 {
        stranger.send_to(&vec![7; length], (ensemble.members[1].ip, QUORUM)).unwrap();
    }
    ensemble.await_count(1, "datagrams_refused", 100);
    ensemble.stop(2);

    ensemble.options[2] = keys("own", "no key");
    let config = ensemble.config(2, ensemble.members[2].dir.path());
    let refused = Server::start(config, options()).err().unwrap();
    assert!(refused.to_string().contains("own: line 1: a key must be 16, 24 or 32"), "{refused}");
    assert_eq!(refused.exit_code(), 2);

    keys("own", &new);
    ensemble.start_one(2);
    ensemble.await_count(0, "datagrams_refused", 1);
    ensemble.await_answer(2, b"srvr", "not currently serving");
    ensemble.await_answer(0, b"mntr", "zk_synced_followers\t1\n");
    keys("shared", &format!("{new}\r\n{old}\r\n"));
    ensemble.await_all();
    ensemble.write(2, "/a", b"one");
}

impl Ensemble {
    /// Creates a znode on one member, and reads it on the next.
    fn write(&self, index: usize, path: &str, data: &[u8]) {
        assert_eq!(Client::open(self.members[index].address).create(path, data), 0);
        let read = Client::open(self.members[(index + 1) % 3].address).get(path, false);
        assert!(read.is_ok_and(|read| read == data), "{path} differs");
    }

    /// Waits until a member's ring counter `name` reaches `least`, and returns its value.
    fn await_count(&self, index: usize, name: &str, least: u64) -> u64 {
        let (name, until) = (format!("zk_ring_{name}"), Instant::now() + TIMEOUT);
        loop {
            let count = metric(&self.await_answer(index, b"mntr", &name), &name);
            if count >= least {
                return count;
            }
            assert!(Instant::now() < until, "{name} is {count}, and not {least}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
