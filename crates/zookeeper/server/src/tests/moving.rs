//! How members find each other: over IPv6, and after all their addresses have changed.

use super::client::{Client, word};
use super::member_config;
use crate::Server;
use std::time::{Duration, Instant};
use test_env::free_port;

/// Three members, initially stopped. Each keeps its directory across restarts.
struct Members {
    dirs: [tempfile::TempDir; 3],
    running: Vec<Server>,
}

impl Members {
    fn new() -> Members {
        Members { dirs: [(); 3].map(|()| tempfile::tempdir().unwrap()), running: Vec::new() }
    }

    /// Starts all members on `host`, on unused ports.
    fn start(&mut self, host: &str, options: &[(&str, &str)]) {
        let servers = [(); 3].map(|()| format!("{host}:{}:{}", free_port(), free_port()));
        for (id, dir) in (1..).zip(&self.dirs) {
            let config = member_config(dir.path(), id, &servers, options);
            self.running.push(Server::start(config, super::options()).unwrap());
        }
    }

    fn stop(&mut self) {
        self.running.drain(..).for_each(Server::stop);
    }

    /// Opens a session on each member, once all are serving.
    fn clients(&self) -> Vec<Client> {
        let until = Instant::now() + TIMEOUT;
        let serves = |server: &Server| word(server.address(), b"srvr").contains("Mode: ");
        while !self.running.iter().all(serves) {
            assert!(Instant::now() < until, "there is no leader");
            std::thread::sleep(PAUSE);
        }
        self.running.iter().map(|server| Client::open(server.address())).collect()
    }
}

#[test]
#[ignore = "needs IPv6 on loopback"]
fn members_with_ipv6_addresses_that_listen_on_all_of_them_find_each_other() {
    for engine in ["zab", "raft"] {
        let mut members = Members::new();
        members.start("[::1]", &[("engine", engine), ("quorumListenOnAllIPs", "true")]);
        assert_eq!(members.clients()[0].create("/x", b""), 0, "{engine}");
        members.stop();
    }
}

#[test]
fn over_raft_members_that_have_all_moved_find_each_other_by_their_files() {
    for reconfig in ["false", "true"] {
        let options = [("engine", "raft"), ("reconfigEnabled", reconfig)];
        let mut members = Members::new();
        members.start("127.0.0.1", &options);
        assert_eq!(members.clients()[0].create("/kept", b"1"), 0);
        members.stop();
        members.start("127.0.0.1", &options);
        for mut key in members.clients() {
            assert_eq!(key.set("/kept", b"2"), 0, "reconfigEnabled={reconfig}");
        }
        members.stop();
    }
}

/// A timeout that no test should reach.
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);
